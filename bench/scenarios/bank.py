"""`argosy bench bank`: transfers between ranges with leaders on different nodes, optionally compared with etcd.

A transfer reads and writes two keys in two ranges. etcd's transaction does less: it compares the value of one key and
puts the same key. Argosy's clients share `connections` connections, while h2load opens one per client.
"""

import random
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from argosy.bench.harness import etcd, runner
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster, wait_for
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, shape_of, summary_row
from argosy.bench.scenarios import kv
from argosy.bench.workloads.transfers import TransferWorkload, bank_split_keys
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveLeader, MoveReplica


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


def run(params: BankParams, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """Run the benchmark and return Argosy's row. With a baseline, add its row and the ratios."""
    if baseline == "puts":
        return _compare_with_puts(params, progress)
    if baseline != "etcd":
        progress(f"starting {params.nodes} nodes")
        argosy_runs, leaders = _measure(params, progress, lambda: None)
        return [summary_row("argosy", "transfer", shape_of(params), argosy_runs, leaders=leaders)]
    etcd.require_etcd()
    etcd_runs: list[RunResult] = []
    progress(f"starting {params.nodes} nodes and {etcd.MEMBERS} etcd members")
    with etcd.EtcdCluster() as etcd_cluster:
        etcd_cluster.warm_up("txn", params.clients, 1)

        def run_etcd() -> None:
            progress("bank: measuring etcd's compare-and-put")
            etcd_runs.append(etcd_cluster.run_for("txn", params.clients, 1, params.seconds))

        argosy_runs, leaders = _measure(params, progress, run_etcd)
    argosy_row = summary_row("argosy", "transfer", shape_of(params), argosy_runs, leaders=leaders)
    etcd_shape = {"clients": params.clients, "connections": params.clients}
    etcd_row = summary_row("etcd", "compare-and-put", etcd_shape, etcd_runs, leader=etcd_cluster.leader)
    return [argosy_row, etcd_row, ratio_row(argosy_row, etcd_row)]


def _compare_with_puts(params: BankParams, progress: ProgressFn) -> list[ResultRow]:
    """Alternate with the default load of `argosy bench kv`, from as many clients."""
    put_params = kv.KvParams(params.nodes, params.clients, 1, 1, "put", params.seconds, params.runs, params.seed)
    put_runs: list[RunResult] = []
    progress(f"starting two clusters of {params.nodes} nodes")
    with ProcessCluster() as cluster:
        kv.start_cluster(cluster, put_params)
        with kv.closed_loop(cluster, put_params) as measure:
            measure(min(params.seconds, kv.WARMUP_SECONDS))
            runs, leaders = _measure(params, progress, lambda: put_runs.append(measure(params.seconds)))
    transfers = summary_row("argosy", "transfer", shape_of(params), runs, leaders=leaders)
    puts = summary_row("argosy", "put", put_params.to_json(), put_runs)
    return [transfers, puts, ratio_row(transfers, puts) | {"ratio": "transfer/put"}]


def _measure(
    params: BankParams, progress: ProgressFn, after_run: Callable[[], None]
) -> tuple[list[RunResult], list[int]]:
    """Measure the runs, calling `after_run` after each. Returns them and the result of `spread_leaders`."""
    workload = TransferWorkload(random.Random(params.seed), time.perf_counter, params.ranges, params.accounts)
    runs = []
    with ProcessCluster() as cluster:
        cluster.start(params.nodes, CLUSTER_SETTINGS)
        cluster.split_at(bank_split_keys(params.ranges))
        cluster.wait_healthy(params.nodes)
        leaders = spread_leaders(cluster, min(params.nodes, params.ranges))
        load = runner.LoadConfig(params.connections, params.clients // params.connections, params.seconds)
        with runner.loaded(cluster, workload):
            for _ in range(params.runs):
                runs.append(runner.measure(cluster, workload, load, progress))
                after_run()
            progress("bank: verifying the current and past total balances")
    workload.check()
    return runs, leaders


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
