"""`argosy bench bank`: transfers between ranges with leaders on different nodes, optionally compared with etcd.

A transfer reads and writes two keys in two ranges, or adds to them. etcd's transaction does less: it compares the value
of one key and puts the same key. Argosy's clients share `connections` connections, while h2load opens one per client.
"""

import random
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial

from argosy.bench.harness import etcd, runner
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster, wait_for
from argosy.bench.harness.concurrency import Concurrency, System, compare_at_best
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, shape_of, summary_row
from argosy.bench.scenarios import kv
from argosy.bench.workloads.transfers import TransferWorkload, bank_split_keys
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica

CONCURRENCIES = (Concurrency(64, 1), Concurrency(1, 64), Concurrency(1, 256), Concurrency(1, 1024))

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
        transfer = partial(bank.measure, Concurrency(params.connections, params.clients // params.connections))
        shape = shape_of(params, "best", "add", "hot")
        summarize = partial(summary_row, "argosy", params.operation, shape, leaders=leaders)
        if baseline == "etcd":
            members = stack.enter_context(etcd.EtcdCluster())
            peer = System("etcd", "compare-and-put", partial(_compare_and_put, members, params.seconds))
            systems.append(peer)
            ours, theirs = _alternate(transfer, partial(peer.measure, Concurrency(params.clients, 1)), params.runs)
            etcd_shape = {"clients": params.clients, "connections": params.clients}
            rows = [summarize(ours), summary_row("etcd", peer.operation, etcd_shape, theirs, leader=members.leader)]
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


def _compare_and_put(members: etcd.EtcdCluster, seconds: float, concurrency: Concurrency) -> RunResult:
    return members.run_for("txn", concurrency.connections, concurrency.inflight, seconds)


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
