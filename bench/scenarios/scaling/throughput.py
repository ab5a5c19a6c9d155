"""`argosy bench scaling`: throughput by cluster size, with the same CPU share for every node, beside etcd.

The ranges and the requests in flight grow with the cluster, so that each node has the same load at every size. Clusters
start and load their data without the cap. They all stay up, and take turns in short runs, because the speed of a
machine can change by a third within minutes.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from random import Random

from argosy.bench.harness import etcd
from argosy.bench.harness.closed_loop import FAILURE_PREFIX
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.harness.cpu_cap.cap import default_share
from argosy.bench.harness.postgres import unmet_requirement
from argosy.bench.harness.steady.rounds import Trial
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.harness.wire.etcd_transfers import verify_total
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.intervals import ratio_interval
from argosy.bench.results.statistics import BASE_NODES, ResultRow
from argosy.bench.scenarios.kv import with_routes
from argosy.bench.scenarios.scaling import realistic, sql
from argosy.bench.scenarios.scaling.measurement import (
    ETCD_INFLIGHT_DIVISORS,
    ScalingParams,
    load_rows,
    result_row,
    run_rounds,
    verify_rows,
)
from argosy.bench.scenarios.scaling.placement import spread_evenly
from argosy.bench.scenarios.scaling.saturation import require_free_cores
from argosy.bench.workloads.spread import SPREAD_WORKLOADS, Transfers
from argosy.node.storage.state.writer_process import COMMIT_DUE_SECONDS

WIRE_WORKLOADS = ("put", "get")
# Go's advice for a CPU limit below one core. More threads would spend the share on spinning.
ETCD_ENVIRONMENT = {"GOMAXPROCS": "1"}
PLACEMENT_SECONDS_MAX = 600.0


def run(
    params: ScalingParams, progress: ProgressFn, end_stage: Callable[[], None] = lambda: None
) -> Generator[list[ResultRow]]:
    """Yield, for each workload, a row for each size, then those of etcd, then the ratios.

    `end_stage` is called after each of `duration.stages`.
    """
    params = replace(params, share=params.share or default_share())
    workloads = [each for each in params.workloads if each not in sql.WORKLOADS]
    sql_workloads = [each for each in params.workloads if each in sql.WORKLOADS]
    etcd_sizes = params.etcd_sizes if set(params.etcd_workloads) & set(workloads) else ()
    if etcd_sizes:
        etcd.require_etcd()
    if sql_workloads and (reason := unmet_requirement(with_server=False)):
        raise BenchFailed(reason)
    if not params.keep_going:
        sizes = (*(params.sizes if workloads else ()), *etcd_sizes, *(params.sql_sizes if sql_workloads else ()))
        require_free_cores(params.share, max(sizes))
    with ExitStack() as stack:
        ours = [stack.enter_context(split_cluster(params, nodes, progress)) for nodes in params.sizes if workloads]
        theirs = []
        for members in etcd_sizes:
            progress(f"scaling: starting {members} etcd members")
            theirs.append(stack.enter_context(etcd.EtcdCluster(members, ETCD_ENVIRONMENT)))
        end_stage()
        for workload in workloads:
            rows = _measure(params, workload, ours, theirs if workload in params.etcd_workloads else [], progress)
            end_stage()
            yield rows + ratio_rows(rows)
    for rows in sql.run(params, progress):
        end_stage()
        yield rows + ratio_rows(rows)


@contextmanager
def split_cluster(params: ScalingParams, nodes: int, progress: ProgressFn) -> Iterator[ProcessCluster]:
    """Yield a healthy cluster with the ranges of the key layout."""
    layout = params.layout(nodes)
    progress(f"scaling: starting {nodes} nodes with {layout.ranges} ranges")
    with ProcessCluster() as cluster:
        cluster.start(1, realistic.SETTINGS if params.realistic else CLUSTER_SETTINGS)
        cluster.split_at(layout.split_keys())  # On more nodes, each split would wait for the scheduler's moves.
        for _ in range(nodes - 1):
            cluster.add_node()
        cluster.wait_healthy(nodes, PLACEMENT_SECONDS_MAX)
        if params.realistic:
            report = partial(progress, f"scaling: waiting until {nodes} nodes have placed their ranges")
            report()
            cluster.wait_settled(layout.ranges, PLACEMENT_SECONDS_MAX, report)
        yield cluster


def _measure(
    params: ScalingParams, workload: str, ours: Sequence[ProcessCluster], theirs: Sequence[etcd.EtcdCluster],
    progress: ProgressFn,
) -> list[ResultRow]:  # fmt: skip
    progress(f"scaling: loading the rows for {workload}")
    trials = [_trial(params, workload, cluster) for cluster in ours]
    etcd_trials = [_etcd_trials(params, workload, cluster) for cluster in theirs]
    if params.realistic and workload != "put":
        time.sleep(2 * COMMIT_DUE_SECONDS)  # Under the cap, the flush of the loaded rows would fill the first run.
    before = [realistic.count_disruptions(cluster) for cluster in ours if params.realistic]
    run_rounds([trials], [each for pair in etcd_trials for each in pair], params, progress)
    rows = []
    for index, (cluster, trial) in enumerate(zip(ours, trials, strict=True)):
        leaders = Counter(cluster.leaders())
        by_address = {each.address: leaders[each.node] for each in cluster.nodes()}
        row = _row(params, trial) | {"leaders_per_node": [by_address[each] for each in cluster.addresses]}
        if params.realistic:
            row |= {name: total - before[index][name] for name, total in realistic.count_disruptions(cluster).items()}
            row |= realistic.half_load_latency(trial, params, progress)
        else:
            row["best_case"] = True
        if trial.counts:
            row["failures"] = {name.removeprefix(FAILURE_PREFIX): count for name, count in trial.counts.items()}
        rows.append(row)
        verify_rows(cluster, workload, params.layout(len(cluster.addresses)))
    for members in theirs if workload == "transfer" else ():
        accounts = Transfers(params.layout(len(members.processes)), Random(0)).keys
        asyncio.run(verify_total(members.leader_address, accounts))
    return rows + [_better_row([_row(params, each) for each in pair]) for pair in etcd_trials]


def _row(params: ScalingParams, trial: Trial) -> ResultRow:
    row = result_row(trial.spec, len(trial.servers), params.share, trial.samples)
    if params.realistic:
        row["shape"]["realistic"] = True
    return row


def _trial(params: ScalingParams, workload: str, cluster: ProcessCluster) -> Trial:
    nodes = len(cluster.processes)
    layout, inflight = params.layout(nodes), params.total_inflight(workload, nodes)
    if not params.realistic:
        spread_evenly(cluster, layout.ranges)
    load_rows(cluster, workload, layout)
    spec = LoadSpec("library", workload, cluster.address(), inflight, layout.ranges, seed=params.seed)
    label = f"scaling: {workload} on {nodes} nodes"
    if params.realistic:
        return Trial(label, cluster.processes, spec, params.run_seconds(workload))
    return Trial(label, cluster.processes, spec, params.seconds, partial(_prepare, cluster))


def _prepare(cluster: ProcessCluster, spec: LoadSpec) -> LoadSpec:
    spread_evenly(cluster, spec.ranges)  # An election during the previous run may have moved a leader.
    return with_routes(cluster, spec, spec.ranges) if spec.workload in WIRE_WORKLOADS else spec


def _etcd_trials(params: ScalingParams, workload: str, cluster: etcd.EtcdCluster) -> list[Trial]:
    """Load Argosy's rows, and return a trial for each of two concurrencies. Each is half as long as Argosy's.

    The requests go to all members. That is faster than using only the leader, because the members share the gRPC work.
    """
    members, seconds = len(cluster.processes), params.etcd_seconds(workload)
    layout, addresses = params.layout(members), ",".join(cluster.addresses)
    if rows := list(SPREAD_WORKLOADS[workload](layout, Random(0)).initial_rows()):
        cluster.load(rows)
    inflight = min(params.inflight, params.total_inflight(workload, 1))  # More transfers would conflict more often.
    specs = (
        LoadSpec("etcd", workload, addresses, max(1, inflight // divisor) * members, layout.ranges, seed=params.seed)
        for divisor in ETCD_INFLIGHT_DIVISORS
    )
    return [Trial(f"scaling: {workload} on {members} etcd members", cluster.processes, each, seconds) for each in specs]


def _better_row(rows: Sequence[ResultRow]) -> ResultRow:
    rates = {str(row["shape"]["inflight"]): row["per_second"] for row in rows}
    best = max(rows, key=lambda row: row["per_second"])
    best["best_inflight"] = best["shape"].pop("inflight")
    return best | {"per_second_by_inflight": rates}


def ratio_rows(rows: Sequence[ResultRow]) -> list[ResultRow]:
    """Return, for each workload, the largest size against three nodes, and the ratios to a baseline at each size."""
    ratios = []
    for operation in dict.fromkeys(row["operation"] for row in rows):
        ours, theirs = (
            {row["shape"]["nodes"]: row for row in rows if (row["peer"], row["operation"]) == (peer, operation)}
            for peer in ("argosy", "etcd")
        )
        large, small = max(ours), BASE_NODES if BASE_NODES in ours else min(ours)
        if large != small:
            ratios.append(_ratio(f"{large}/{small} nodes", ours[large], ours[small]))
        ratios += [_ratio(f"argosy/etcd, {size} nodes", ours[size], theirs[size]) for size in ours if size in theirs]
    by_hand = {row["shape"]["nodes"]: row for row in rows if row["operation"] == "scaling-tpcc"}
    for row in rows:
        if row["operation"] == "scaling-tpcc-auto" and (size := row["shape"]["nodes"]) in by_hand:
            ratios.append(_ratio(f"automatic/by hand, {size} nodes", row, by_hand[size]))
    return ratios


def _ratio(name: str, over: ResultRow, under: ResultRow) -> ResultRow:
    """Return the ratio of two means, with the lowest and the highest ratio within a round."""
    shape = {key: value for key, value in over["shape"].items() if key in ("share", "realistic")}
    row: ResultRow = {"ratio": name, "operation": over["operation"], "shape": shape}
    pairs = zip(over["runs"]["per_second"], under["runs"]["per_second"], strict=True)
    ratios = [round(one / other, 2) for one, other in pairs]
    row["per_second"] = round(over["per_second"] / under["per_second"], 2)
    interval = ratio_interval(over["runs"]["per_second"], under["runs"]["per_second"])
    if len(ratios) > 1:
        row["per_second_margin"] = round(interval.margin, 2)
    return row | {"per_second_min": min(ratios), "per_second_max": max(ratios), "runs": {"per_second": ratios}}
