"""`bench bank`: money between ranges that are led from several nodes, alone or beside etcd's transactions in turns.

Owns the run. A transfer reads two keys in two ranges and writes both; etcd's transaction compares the value of one key
and puts the same key, which is less. Our clients share `connections`, h2load has one for each client.
Read next: bench/workloads/transfers.py.
"""

import random
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass

from argosy.bench.harness import etcd as peers
from argosy.bench.harness import runner
from argosy.bench.harness.cluster import RULES, ProcessCluster, wait_for
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.workloads.transfers import TransferWorkload, bank_split_keys
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica


@dataclass(frozen=True, slots=True)
class BankParams:
    """What to measure. `accounts` are in each range."""

    nodes: int = 3
    clients: int = 64
    connections: int = 1
    ranges: int = 2
    accounts: int = 10_000
    seconds: float = 5.0
    runs: int = 3
    seed: int = 1

    def to_json(self) -> dict[str, int]:
        """As a row has it: what makes two rows comparable."""
        shape = asdict(self)
        for name in ("seconds", "runs", "seed"):
            del shape[name]
        return shape


def run(params: BankParams, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """All rows of one measurement."""
    if baseline != "etcd":
        progress(f"{params.nodes} nodes start")
        ours, leaders = _measure(params, progress, lambda: None)
        return [summary_row("argosy", "transfer", params.to_json(), ours, leaders=leaders)]
    peers.require_etcd()
    theirs: list[RunResult] = []
    progress(f"{params.nodes} nodes and {peers.MEMBERS} members of etcd start")
    with peers.EtcdCluster() as etcd:
        etcd.warm_up("txn", params.clients, 1)

        def turn() -> None:
            progress("bank: etcd compares and puts")
            theirs.append(etcd.run_for("txn", params.clients, 1, params.seconds))

        ours, leaders = _measure(params, progress, turn)
    first = summary_row("argosy", "transfer", params.to_json(), ours, leaders=leaders)
    widths = {"clients": params.clients, "connections": params.clients}
    second = summary_row("etcd", "compare-and-put", widths, theirs, leader=etcd.leader)
    return [first, second, ratio_row(first, second)]


def _measure(
    params: BankParams, progress: ProgressFn, after_run: Callable[[], None]
) -> tuple[list[RunResult], list[int]]:
    """The runs, after each of which `between` is called; and the places of the ranges' leaders, from 0."""
    workload = TransferWorkload(random.Random(params.seed), time.perf_counter, params.ranges, params.accounts)
    runs = []
    with ProcessCluster() as cluster:
        cluster.start(params.nodes, RULES)
        cluster.split_at(bank_split_keys(params.ranges))
        cluster.wait_healthy(params.nodes)
        leaders = spread_leaders(cluster, min(params.nodes, params.ranges))
        runner.prepare(cluster, workload)
        load = runner.LoadConfig(params.connections, params.clients // params.connections, params.seconds)
        for _ in range(params.runs):
            runs.append(runner.measure(cluster, workload, load, progress))
            after_run()
        progress("bank: the accounts are added up, now and in the past")
        runner.finish(cluster, workload)
    workload.check()
    return runs, leaders


def spread_leaders(cluster: ProcessCluster, node_count: int) -> list[int]:
    """Let the ranges be led from so many nodes; the places of their leaders, from 0."""

    def apart() -> list[int]:
        leaders = cluster.leaders()
        if not all(leaders):
            return []
        if len(set(leaders)) >= node_count:
            return leaders
        crowded, _ = Counter(leaders).most_common(1)[0]
        found = next(each for each in cluster.ranges() if each.leader == crowded and each.descriptor.end > USER_SPACE)
        group, idle = found.descriptor.group_id, {each.node for each in cluster.nodes()} - set(leaders)
        holders = idle.intersection(each.node for each in found.descriptor.replicas)
        order = MoveLeader(group, min(holders)) if holders else MoveReplica(group, crowded, min(idle))
        with suppress(BenchFailed):  # the range may have been changed a moment ago
            cluster.request(order)
        return []

    return [cluster.slot_of(node) - 1 for node in wait_for(f"ranges led from {node_count} nodes", apart)]
