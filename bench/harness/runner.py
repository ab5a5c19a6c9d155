"""Runs a workload against a cluster through the client library, in one trio loop, and records its latencies.

Each client starts its next step when the previous one has finished. The client is written in Python too, so the result
includes its CPU usage.
"""

import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import trio
from trio.lowlevel import enable_ki_protection

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult
from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro
from argosy.node.drivers.gc_tuning import GcTuner
from argosy.runtime import remote
from argosy.runtime.aio.lifetime import connected_runner
from argosy.runtime.aio.trio import TrioHost
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase

WARMUP_SECONDS = 0.5  # Unmeasured time at the start of each run, which fills the range cache.
PROGRESS_INTERVAL_SECONDS = 1.0
FINISH_SECONDS_MAX = 60.0

Operation = Callable[[KvDatabase], Coro[Any]]
ExecuteFn = Callable[[Operation], Awaitable[Any]]


@asynccontextmanager
@enable_ki_protection
async def _connect_client(address: str) -> AsyncIterator[ExecuteFn]:
    """Connect to the cluster and yield a function that runs operations. Ctrl-C is delivered only between steps."""
    connection = remote.ClusterConnection(address, None)
    async with connected_runner(connection, TrioHost()) as runner:
        yield lambda operation: runner.run(operation(connection.core))


@asynccontextmanager
@enable_ki_protection
async def _connect_clients(cluster: ProcessCluster, count: int) -> AsyncIterator[list[ExecuteFn]]:
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(_connect_client(cluster.address())) for _ in range(count)]


@contextmanager
def loaded(cluster: ProcessCluster, workload: Workload) -> Iterator[None]:
    """Load the workload's initial data, and run its final reads if the block succeeds."""
    trio.run(_run_once, cluster.address(), workload.prepare)
    yield
    trio.run(_run_once, cluster.address(), workload.finish)


async def _run_once(address: str, operation: Operation) -> None:
    async with _connect_client(address) as execute:
        with trio.move_on_after(FINISH_SECONDS_MAX) as deadline:
            await execute(operation)
    if deadline.cancelled_caught:
        raise BenchFailed(f"loading or verifying the data took over {FINISH_SECONDS_MAX:.0f} s; use less data")


@dataclass(frozen=True, slots=True)
class LoadConfig:
    """The concurrency and duration of a run.

    For a mixed workload, `current_operations` maps each client to the operation that it is running.
    """

    connections: int
    inflight: int
    seconds: float
    current_operations: Mapping[int, str] = field(default_factory=dict)


def measure(cluster: ProcessCluster, workload: Workload, load: LoadConfig, progress: ProgressFn) -> RunResult:
    """Measure one closed-loop run. Raises BenchFailed if a step fails, which must not happen in a healthy cluster."""
    # Tune the garbage collector as nodes do; otherwise it takes a tenth of the client's time.
    gc_tuner = GcTuner(Clock())
    gc_tuner.install()
    try:
        return trio.run(_measure, cluster, workload, load, progress)
    finally:
        gc_tuner.uninstall()


async def _measure(cluster: ProcessCluster, workload: Workload, load: LoadConfig, progress: ProgressFn) -> RunResult:
    loop = ClosedLoop()
    operations: list[str] = []  # The operation of each latency.

    def steps(client: int) -> Iterator[None]:
        for _ in loop.steps():
            yield
            operations.append(load.current_operations.get(client, ""))

    async with running_clients(cluster, workload, load.connections, load.connections * load.inflight, steps):
        await trio.sleep(WARMUP_SECONDS)
        while len(loop.latencies) < load.connections * load.inflight:  # The first steps all start at once.
            progress(f"{workload.name}: warming up")
            await trio.sleep(WARMUP_SECONDS / 4)
        meter, warmup_steps = CpuMeter(cluster.pids), len(loop.take())
        while (elapsed := time.perf_counter() - meter.started) < load.seconds or not loop.latencies:
            progress(f"{workload.name}: {elapsed:.1f} of {load.seconds:g} s, {len(loop.latencies):,} operations")
            await trio.sleep(min(PROGRESS_INTERVAL_SECONDS, max(0.01, load.seconds - elapsed)))
        loop.stopped, usage, latencies = True, meter.usage(), loop.take()
    _require_success(workload)
    by_operation: dict[str, list[float]] = {}
    for name, latency in zip(operations[warmup_steps:], latencies, strict=False):
        by_operation.setdefault(name, []).append(latency)
    return replace(
        usage.as_run(len(latencies), latencies), by_operation=by_operation if load.current_operations else {}
    )


@asynccontextmanager
@enable_ki_protection
async def running_clients(
    cluster: ProcessCluster,
    workload: Workload,
    connections: int,
    clients: int,
    steps: Callable[[int], Iterable[object]],
) -> AsyncIterator[None]:
    """Run clients 1 to `clients`, each with one step for every item of `steps(client)`. The block waits for them."""

    async def run_client(execute: ExecuteFn, client: int) -> None:
        step = partial(workload.step, client)
        for _ in steps(client):
            await execute(step)

    async with _connect_clients(cluster, connections) as executors, trio.open_nursery() as nursery:
        for number in range(clients):
            nursery.start_soon(run_client, executors[number % connections], number + 1)
        yield


def _require_success(workload: Workload) -> None:
    failed = {name: count for name, count in workload.outcomes.items() if name != "committed"}
    if failed:
        raise BenchFailed(f"{workload.name}: some operations failed although no fault was injected: {failed}")
