"""`argosy bench bank`: transfers between ranges with leaders on different nodes, optionally compared with etcd.

A transfer reads and writes two keys in two ranges, or adds to them. etcd has no adds, so it always reads and
writes. It gets the same accounts, clients and connections, and its leader gets all requests, which saves forwarding.
"""

import asyncio
import random
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    best_option,
    json_option,
    nodes_option,
    runs_option,
    seed_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.command.section import (
    CLIENT_COLUMNS,
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
    available_baseline,
)
from argosy.bench.harness import etcd, runner
from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster, wait_for
from argosy.bench.harness.concurrency import Concurrency, System, compare_at_best
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.harness.wire import etcd_transfers
from argosy.bench.harness.wire.grpc_client import GrpcConnection, connect_grpc
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, shape_of, summary_row
from argosy.bench.scenarios import kv
from argosy.bench.workloads.transfers import TransferWorkload, bank_split_keys
from argosy.node.base.clock import Clock
from argosy.node.drivers.gc_tuning import GcTuner
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica

CONCURRENCIES = (Concurrency(64, 1), Concurrency(1, 64), Concurrency(1, 256), Concurrency(1, 1024))
BEST_ACCOUNTS_MIN = 10_000  # The search runs up to 2,048 transfers at once, and an aborted one fails the benchmark.

RunFn = Callable[[], RunResult]


@dataclass(frozen=True, slots=True)
class BankParams:
    """Parameters of the bank benchmark. `accounts` is per range."""

    nodes: int = 3
    clients: int = 64
    connections: int = 1
    ranges: int = 2
    accounts: int = 10_000
    seconds: float = 5.0
    runs: int = 3
    seed: int = 1
    best: bool = False  # Whether to add rows for each system's best concurrency.
    add: bool = False
    hot: bool = False

    @property
    def operation(self) -> str:
        """The name of this form of a transfer in the results."""
        return "hot-" * self.hot + "add-" * self.add + "transfer"


def run(params: BankParams, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """Run the benchmark and return Argosy's row. With a baseline, add its row and the ratios."""
    if baseline == "etcd":
        etcd.require_etcd()
    progress(f"starting {params.nodes} nodes")
    rng = random.Random(params.seed)
    workload = TransferWorkload(rng, time.perf_counter, params.ranges, params.accounts, params.add, params.hot)
    with _bank(params, workload, progress) as (bank, leaders), ExitStack() as stack:
        systems = [bank]
        concurrency = Concurrency(params.connections, params.clients // params.connections)
        transfer = partial(bank.measure, concurrency)
        shape = shape_of(params, "best", "add", "hot")
        summarize = partial(summary_row, "argosy", params.operation, shape, leaders=leaders)
        if baseline == "etcd":
            peer, leader = stack.enter_context(_etcd_bank(params, workload, progress))
            systems.append(peer)
            ours, theirs = _alternate(transfer, partial(peer.measure, concurrency), params.runs)
            etcd_shape = {"clients": params.clients, "connections": params.connections}
            rows = [summarize(ours), summary_row("etcd", peer.operation, etcd_shape, theirs, leader=leader)]
            rows.append(ratio_row(*rows))
        elif baseline == "puts":
            puts = kv.KvParams(params.nodes, params.clients, 1, 1, "put", params.seconds, params.runs, params.seed)
            ours, theirs = _alternate_with_puts(transfer, puts)
            rows = [summarize(ours), summary_row("argosy", "put", puts.to_json(), theirs)]
            rows.append(ratio_row(*rows) | {"ratio": "transfer/put"})
        elif baseline == "reads":
            ours, theirs = _alternate(transfer, partial(_with_reads, workload, transfer), params.runs)
            rows = [summarize(ours), summary_row("argosy", replace(params, add=False).operation, shape, theirs)]
            rows.append(ratio_row(*rows) | {"ratio": "adds/reads"})
        else:
            ours = []
            for number in range(1, params.runs + 1):
                progress(f"bank: run {number} of {params.runs}")
                ours.append(transfer())
            rows = [summarize(ours)]
        if params.best:
            shape = shape_of(params, "clients", "connections", "add", "hot")
            rows += compare_at_best(systems, CONCURRENCIES, shape, params.runs, progress)
    return rows


@contextmanager
def _bank(params: BankParams, workload: TransferWorkload, progress: ProgressFn) -> Iterator[tuple[System, list[int]]]:
    """Yield a cluster at rest with its accounts, and the result of `spread_leaders`. Verify the balances afterwards."""

    def measure(concurrency: Concurrency) -> RunResult:
        load = runner.LoadConfig(concurrency.connections, concurrency.inflight, params.seconds)
        return runner.measure(cluster, workload, load, progress)

    with ProcessCluster() as cluster:
        cluster.start(params.nodes, CLUSTER_SETTINGS)
        cluster.split_at(bank_split_keys(params.ranges))
        cluster.wait_healthy(params.nodes)
        if params.ranges > params.nodes > 1:
            cluster.wait_settled(params.ranges)
        leaders = spread_leaders(cluster, min(params.nodes, params.ranges))
        with runner.loaded(cluster, workload):
            yield System("argosy", params.operation, measure), leaders
            progress("bank: verifying the current and past total balances")
    workload.check()


def _with_reads(workload: TransferWorkload, transfer: RunFn) -> RunResult:
    workload.adds = False
    result = transfer()
    workload.adds = True
    return result


@contextmanager
def _etcd_bank(params: BankParams, workload: TransferWorkload, progress: ProgressFn) -> Iterator[tuple[System, int]]:
    """Yield etcd with the same accounts, and the index of its leader. Verify the total balance afterwards."""

    def measure(concurrency: Concurrency) -> RunResult:
        progress("transfers on etcd")
        gc_tuner = GcTuner(Clock())  # Argosy's client has it too.
        gc_tuner.install()
        try:
            return asyncio.run(_measure_etcd(members, workload, concurrency, params.seconds))
        finally:
            gc_tuner.uninstall()

    progress(f"starting {etcd.MEMBERS} etcd members")
    with etcd.EtcdCluster() as members:
        members.load(workload.initial_rows())
        yield System("etcd", replace(params, add=False).operation, measure), members.leader
        progress("bank: verifying etcd's total balance")
        asyncio.run(etcd_transfers.verify_total(members.leader_address, sorted(workload.keys)))


async def _measure_etcd(
    members: etcd.EtcdCluster, workload: TransferWorkload, concurrency: Concurrency, seconds: float
) -> RunResult:
    """Measure one run, after the same warm-up as in `runner.measure`."""
    loop = ClosedLoop()

    async def run_client(connection: GrpcConnection) -> None:
        for _ in loop.steps():
            await etcd_transfers.transfer(connection, *workload.pick_pair())

    async def run_for(least_seconds: float, least_steps: int) -> list[float]:
        await asyncio.sleep(least_seconds)
        while len(loop.latencies) < least_steps:  # noqa: ASYNC110 - an event would cost every step
            await asyncio.sleep(runner.WARMUP_SECONDS / 4)
        return loop.take()

    with ExitStack() as stack:
        async with asyncio.TaskGroup() as clients:
            for _ in range(concurrency.connections):
                connection = stack.enter_context(closing(await connect_grpc(members.leader_address)))
                for _ in range(concurrency.inflight):
                    clients.create_task(run_client(connection))
            await run_for(runner.WARMUP_SECONDS, concurrency.connections * concurrency.inflight)
            meter = CpuMeter(members.pids)
            latencies = await run_for(seconds, 1)
            loop.stopped, usage = True, meter.usage()
    return usage.as_run(len(latencies), latencies)


def _alternate(ours: RunFn, theirs: RunFn, runs: int) -> tuple[list[RunResult], list[RunResult]]:
    results = [measure() for _ in range(runs) for measure in (ours, theirs)]
    return results[::2], results[1::2]


def _alternate_with_puts(transfer: RunFn, params: kv.KvParams) -> tuple[list[RunResult], list[RunResult]]:
    with ProcessCluster() as cluster:
        kv.start_cluster(cluster, params)
        with kv.closed_loop(cluster, params) as measure:
            measure(min(params.seconds, kv.WARMUP_SECONDS))
            return _alternate(transfer, partial(measure, params.seconds), params.runs)


def spread_leaders(cluster: ProcessCluster, node_count: int) -> list[int]:
    """Spread the range leaders over `node_count` nodes. Returns the zero-based process index of each range's leader."""

    def try_spread() -> list[int]:
        leaders = cluster.leaders()
        if not all(leaders):
            return []
        if len(set(leaders)) >= node_count:
            return leaders
        busiest_node, _ = Counter(leaders).most_common(1)[0]
        status = next(
            each for each in cluster.ranges() if each.leader == busiest_node and each.descriptor.end > USER_SPACE
        )
        group_id, idle_nodes = status.descriptor.group_id, {each.node for each in cluster.nodes()} - set(leaders)
        candidates = idle_nodes.intersection(each.node for each in status.descriptor.replicas)
        move = (
            MoveLeader(group_id, min(candidates))
            if candidates
            else MoveReplica(group_id, busiest_node, min(idle_nodes))
        )
        with suppress(BenchFailed):  # The range may be in its cooldown after another change.
            cluster.request(move)
        return []

    return [cluster.slot_of(node) - 1 for node in wait_for(f"range leaders on {node_count} nodes", try_spread)]


@click.command("bank", short_help="Measure transactions that span two ranges.")
@nodes_option
@click.option("--clients", default=64, type=click.IntRange(1, 1024), help="Run this many concurrent clients.")
@click.option(
    "--connections",
    default=1,
    type=click.IntRange(1, 1024),
    help="Share this many connections among the clients.",
)
@click.option("--ranges", default=2, type=click.IntRange(2, 1000), help="Spread the accounts over this many ranges.")
@click.option(
    "--accounts", default=10_000, type=click.IntRange(10, 1_000_000), help="Create this many accounts per range."
)
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@click.option("--add", is_flag=True, help="Change the accounts with tx.add, instead of reading and writing them.")
@click.option("--hot", is_flag=True, help="Let every transfer touch one and the same account.")
@click.option(
    "--peer",
    type=click.Choice(["etcd", "puts", "reads"]),
    help="Alternate with etcd, with Argosy's puts or with transfers that read, and print the ratios.",
)
@seed_option
@best_option
@json_option
def bank_command(as_json: bool, peer: str | None, **shape: Any) -> None:
    """Measure bank transfers between ranges whose leaders are on different nodes.

    Each transfer is a strictly serializable transaction that reads and writes two keys in two ranges. At the end, the
    total balance must equal the initial total, both in the latest state and at the commit timestamps of some transfers.

    With --peer etcd, the runs alternate with the same transfers on etcd, which reads both accounts and then writes both
    if they are unchanged, also with --add. With --peer puts, they alternate with puts to one range of another cluster.
    The ratio of `cpu_us_per_request_all` is then the nodes' cost of a transfer, in puts. With --add and --peer reads,
    they alternate with transfers that read the same accounts.
    """
    if shape["clients"] % shape["connections"]:
        raise click.UsageError("--clients must be a multiple of --connections")
    if peer == "reads" and not shape["add"]:
        raise click.UsageError("--peer reads needs --add")
    if shape["best"] and shape["hot"]:
        raise click.UsageError("--best cannot be combined with --hot, where more clients only wait longer")
    if shape["best"] and shape["ranges"] * shape["accounts"] < BEST_ACCOUNTS_MIN:
        raise click.UsageError(f"--best needs {BEST_ACCOUNTS_MIN:,} accounts in all; raise --accounts or --ranges")
    run_and_print(as_json, lambda progress: run(BankParams(**shape), peer, progress))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    yield run(BankParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), available_baseline(), progress)


SECTION = Section(
    "bank",
    "Transactions over two ranges, compared with etcd",
    (
        "64 clients transfer money between accounts. Each transfer is a strictly serializable "
        "transaction that reads and writes two keys in two ranges, whose leaders are on different "
        "nodes. At the end, the total balance is verified in the latest state and at several timestamps "
        "during the run. etcd does the same transfers: it reads both accounts, and then writes both in a "
        "transaction that compares their revisions. The two systems are measured in alternating runs.",
        "Each system's client is a Python program with one connection: Argosy's library, and a minimal gRPC "
        "client for etcd. The table includes their CPU usage.",
    ),
    ID_COLUMNS
    | {"clients": "clients", "connections": "connections"}
    | THROUGHPUT_COLUMNS
    | LATENCY_COLUMNS
    | CPU_COLUMNS
    | CLIENT_COLUMNS,
    30.0,
    _run_section,
    "beside",
    baselines=("etcd",),
)
