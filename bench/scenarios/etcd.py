"""`argosy bench etcd`: puts and linearizable gets through etcd's API, on Argosy's gateways and on etcd."""

import asyncio
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Any

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    best_option,
    json_option,
    peer_option,
    runs_option,
    seed_option,
)
from argosy.bench.command.output import rows_of, run_and_print
from argosy.bench.command.section import (
    CLIENT_COLUMNS,
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    LOAD_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
    available_baseline,
)
from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, EtcdGatewayCluster
from argosy.bench.harness.concurrency import Concurrency, System, compare_at_best
from argosy.bench.harness.etcd import EtcdCluster, require_etcd
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc, encode_fields
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.ranges.base.keys import ETCD_SPACE

NODES = 3
WARM_UP_SECONDS = 0.2
FINISH_SECONDS_MAX = 60.0
VALUE_BYTES = 100
LOADERS = 64
CONCURRENCIES = (Concurrency(64, 1), Concurrency(3, 64), Concurrency(12, 64), Concurrency(48, 64))
METHODS = {"put": "/etcdserverpb.KV/Put", "get": "/etcdserverpb.KV/Range"}


@dataclass(frozen=True, slots=True)
class EtcdApiParams:
    """The shape of the load. `ranges` concerns only Argosy."""

    connections: int = 64
    inflight: int = 1
    ranges: int = 1
    keys: int = 10_000
    seconds: float = 3.0
    runs: int = 3
    seed: int = 1
    best: bool = False  # Whether to add rows for each system's best concurrency.


class Meter(ClosedLoop):
    """The duration, CPU time and latencies of one run against the server processes `pids`."""

    def __init__(self, seconds: float, pids: Sequence[int]) -> None:
        super().__init__()
        self._seconds, self._pids = seconds, pids

    def start(self) -> None:
        """Begin the measured time."""
        self._cpu = CpuMeter(self._pids)

    def is_running(self) -> bool:
        """Return whether the load should go on. A run has at least one operation."""
        return time.perf_counter() - self._cpu.started < self._seconds or not self.latencies

    def finish(self) -> RunResult:
        """End the measured time."""
        return self._cpu.usage().as_run(len(self.latencies), self.latencies)


def _key(number: int) -> bytes:
    return b"key-%012d" % number


def _requests(operation: str, keys: int) -> list[tuple[bytes, bytes]]:
    """Return the request for each key, with bytes that its reply must contain. Each key has a value of its own."""
    rows = [(key, key.ljust(VALUE_BYTES, b"v")) for key in map(_key, range(keys))]
    if operation == "put":
        return [(encode_fields((1, key), (2, value)), b"") for key, value in rows]
    return [(encode_fields((1, key)), value) for key, value in rows]


def run(params: EtcdApiParams, peer: str | None, progress: ProgressFn) -> Generator[list[ResultRow]]:
    """Yield the rows of the puts, and then those of the gets."""
    if not PROTOCOLS["etcd"].is_installed:
        raise BenchFailed("the `etcd` extra is not installed; run pip install '.[etcd]' in a clone of Argosy")
    if peer:
        require_etcd()
    with ExitStack() as stack:
        progress(f"starting {NODES} nodes")
        cluster = stack.enter_context(EtcdGatewayCluster())
        cluster.start(NODES, CLUSTER_SETTINGS)
        bounds = [_key(params.keys * each // params.ranges) for each in range(1, params.ranges)]
        cluster.split_at(bounds, key_space=ETCD_SPACE)
        cluster.wait_settled(params.ranges)
        systems = {"argosy": (cluster.endpoints, [each.pid for each in cluster.processes])}
        if peer:
            etcd = stack.enter_context(EtcdCluster())
            systems["etcd"] = etcd.addresses, etcd.pids
        for name, (addresses, _) in systems.items():
            progress(f"{name}: loading {params.keys:,} keys")
            asyncio.run(_load(addresses[0], _requests("put", params.keys)))
        shape = {"nodes": NODES} | {name: getattr(params, name) for name in ("connections", "inflight", "ranges")}
        for operation in METHODS:
            results: dict[str, list[RunResult]] = {name: [] for name in systems}
            for number in range(params.runs + 1):  # Round 0 warms up.
                for name, (addresses, pids) in systems.items():
                    progress(f"{operation}: {name}, run {number} of {params.runs}")
                    meter = Meter(params.seconds if number else min(WARM_UP_SECONDS, params.seconds), pids)
                    results[name].append(asyncio.run(_measure(operation, addresses, params, meter)))
            rows = [summary_row(name, f"etcd-{operation}", shape, runs[1:]) for name, runs in results.items()]
            yield rows + [ratio_row(rows[0], theirs) for theirs in rows[1:]]
            if params.best:
                contenders = [
                    System(name, f"etcd-{operation}", partial(_run_at, operation, addresses, pids, params))
                    for name, (addresses, pids) in systems.items()
                ]
                layout = {"nodes": NODES, "ranges": params.ranges}
                yield compare_at_best(contenders, CONCURRENCIES, layout, params.runs, progress)


def _run_at(
    operation: str, addresses: Sequence[str], pids: Sequence[int], params: EtcdApiParams, concurrency: Concurrency
) -> RunResult:
    params = replace(params, connections=concurrency.connections, inflight=concurrency.inflight)
    return asyncio.run(_measure(operation, addresses, params, Meter(params.seconds, pids)))


async def _load(address: str, requests: Sequence[tuple[bytes, bytes]]) -> None:
    remaining = iter(requests)

    async def send() -> None:
        for request, _ in remaining:
            await connection.call(METHODS["put"], request)

    with closing(await connect_grpc(address)) as connection:
        async with asyncio.TaskGroup() as tasks:
            for _ in range(LOADERS):
                tasks.create_task(send())


async def _measure(operation: str, addresses: Sequence[str], params: EtcdApiParams, meter: Meter) -> RunResult:
    """Send requests for uniformly chosen keys. As with etcd's own client, every member gets an equal share."""
    requests, method, rng = _requests(operation, params.keys), METHODS[operation], Random(params.seed)

    async def send(connection: GrpcConnection) -> None:
        for _ in meter.steps():
            request, expected = rng.choice(requests)
            if expected not in await connection.call(method, request):
                raise BenchFailed("a get did not return the value of its key")

    with ExitStack() as stack:
        connections = [
            stack.enter_context(closing(await connect_grpc(addresses[number % len(addresses)])))
            for number in range(params.connections)
        ]
        meter.start()
        try:
            async with asyncio.timeout(params.seconds + FINISH_SECONDS_MAX), asyncio.TaskGroup() as tasks:
                for connection in connections * params.inflight:
                    tasks.create_task(send(connection))
        except TimeoutError:
            raise BenchFailed(f"a {operation} got no reply within {FINISH_SECONDS_MAX:.0f} s") from None
        return meter.finish()


@click.command("etcd", short_help="Measure puts and gets through the etcd gateway.")
@click.option("--connections", default=64, type=click.IntRange(1, 512), help="Open this many TCP connections.")
@click.option(
    "--inflight", default=1, type=click.IntRange(1, 64), help="Keep this many requests in flight per connection."
)
@click.option("--ranges", default=1, type=click.IntRange(1, 100), help="Spread Argosy's keys over this many ranges.")
@click.option("--keys", default=10_000, type=click.IntRange(100, 1_000_000), help="Load this many keys first.")
@click.option("--seconds", default=3.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@peer_option
@seed_option
@best_option
@json_option
def etcd_command(as_json: bool, peer: str | None, **options: Any) -> None:
    """Measure puts of 100 bytes and linearizable gets through etcd's API, on three nodes with gateways.

    One minimal gRPC client spreads its connections over all nodes, picks keys uniformly, and checks the value of every
    get. With --peer etcd, it sends the same requests to three etcd members.
    """
    run_and_print(as_json, lambda progress: rows_of(run(EtcdApiParams(**options), peer, progress)))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    params = EtcdApiParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed)
    yield from run(params, available_baseline(), progress)


SECTION = Section(
    "etcd",
    "The etcd gateway, compared with etcd",
    (
        "One minimal gRPC client sends the same requests to three nodes of each system, in alternating runs. Its "
        "64 connections are spread over all nodes, and each has one request in flight. Each put writes 100 bytes "
        "to one of 10,000 keys. Each get is linearizable, and its value is verified.",
        "Argosy's keys are in one range. Its CPU time includes that of the three gateway processes.",
    ),
    ID_COLUMNS | LOAD_COLUMNS | THROUGHPUT_COLUMNS | LATENCY_COLUMNS | CPU_COLUMNS | CLIENT_COLUMNS,
    45.0,
    _run_section,
    "beside",
    baselines=("etcd",),
)
