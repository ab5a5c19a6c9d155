"""`argosy bench scaling`: throughput by cluster size, with the same CPU share for every node, beside etcd.

The ranges and the requests in flight grow with the cluster, so that each node has the same load at every size. Clusters
start and load their data without the cap.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Sequence
from dataclasses import replace
from random import Random

from argosy.bench.harness import etcd
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.harness.cpu_cap.cap import CpuCap, default_share
from argosy.bench.harness.steady.load import steady_load
from argosy.bench.harness.steady.sources import LoadSpec, etcd_put
from argosy.bench.harness.wire.grpc_client import connect_grpc
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, unpaired_ratio
from argosy.bench.scenarios.kv import with_routes
from argosy.bench.scenarios.scaling.measurement import ScalingParams, load_rows, result_row, sample_runs, verify_rows
from argosy.bench.scenarios.scaling.placement import spread_evenly
from argosy.bench.workloads.spread import Gets
from argosy.txn.client.transaction import Row

WIRE_WORKLOADS = ("put", "get")
BASE_NODES = 3  # Sizes are compared with the smallest cluster that replicates.
# Go's advice for a CPU limit below one core. More threads would spend the share on spinning.
ETCD_ENVIRONMENT = {"GOMAXPROCS": "1"}
ETCD_INFLIGHT_DIVISORS = (1, 4)  # Too many requests in flight slow a capped etcd down.
ETCD_LOADERS = 256
ETCD_PROBES = 10  # The load goes to all members, so it does not matter which one leads.


def run(params: ScalingParams, progress: ProgressFn) -> Generator[ResultRow, None, None]:
    """Yield a row for each size and workload, then those of etcd, then the ratios."""
    params = replace(params, share=params.share or default_share())
    if params.etcd_sizes:
        etcd.require_etcd()
    rows = []
    measurements: list[tuple[Callable[..., list[ResultRow]], int]] = [
        (_measure_argosy, nodes) for nodes in params.sizes
    ]
    if set(params.etcd_workloads) & set(params.workloads):
        measurements += [(_measure_etcd, members) for members in params.etcd_sizes]
    for measure, size in measurements:
        for row in measure(params, size, progress):
            rows.append(row)
            yield row
    yield from ratio_rows(rows)


def _measure_argosy(params: ScalingParams, nodes: int, progress: ProgressFn) -> list[ResultRow]:
    layout, rows = params.layout(nodes), []
    progress(f"scaling: starting {nodes} nodes with {layout.ranges} ranges")
    with ProcessCluster() as cluster:
        cluster.start(1, CLUSTER_SETTINGS)
        cluster.split_at(layout.split_keys())  # On more nodes, each split would wait for the scheduler's moves.
        for _ in range(nodes - 1):
            cluster.add_node()
        cluster.wait_healthy(nodes)
        for workload in params.workloads:
            spread_evenly(cluster, layout.ranges)  # An election during the previous workload may have moved a leader.
            load_rows(cluster, workload, layout)
            inflight = params.total_inflight(workload, nodes)
            spec = LoadSpec("library", workload, cluster.address(), inflight, layout.ranges, seed=params.seed)
            if workload in WIRE_WORKLOADS:
                spec = with_routes(cluster, spec, layout.ranges)
            rows.append(_measure_capped(cluster, spec, params, progress))
            leaders = Counter(cluster.leaders())
            by_address = {each.address: leaders[each.node] for each in cluster.nodes()}
            rows[-1]["leaders_per_node"] = [by_address[address] for address in cluster.addresses]
            verify_rows(cluster, workload, layout)
    return rows


def _measure_capped(
    cluster: ProcessCluster | etcd.EtcdCluster, spec: LoadSpec, params: ScalingParams, progress: ProgressFn
) -> ResultRow:
    pids = [process.pid for process in cluster.processes]
    label = f"scaling: {spec.workload} on {len(pids)} {'etcd members' if spec.client == 'etcd' else 'nodes'}"
    with steady_load(spec, params.processes, pids) as load, CpuCap(params.share, cluster.processes):
        samples = sample_runs(load, params, label, progress)
    return result_row(spec, len(pids), params.share, samples)


def _measure_etcd(params: ScalingParams, members: int, progress: ProgressFn) -> list[ResultRow]:
    """Measure etcd with Argosy's keys, and keep the better of two concurrencies.

    The requests go to all members. That is faster than using only the leader, because the members share the gRPC work.
    """
    layout, rows = params.layout(members), []
    params = replace(params, seconds=max(params.seconds / 2, min(params.seconds, 1.0)))  # There are two trials.
    progress(f"scaling: starting {members} etcd members")
    with etcd.EtcdCluster(members, ETCD_ENVIRONMENT, probes=ETCD_PROBES) as cluster:
        asyncio.run(_load_etcd(cluster.leader_address, Gets(layout, Random(0)).initial_rows()))
        for workload in (each for each in params.workloads if each in params.etcd_workloads):
            trials = []
            for divisor in ETCD_INFLIGHT_DIVISORS:
                inflight = max(1, params.inflight // divisor) * members
                spec = LoadSpec(
                    "etcd", workload, ",".join(cluster.addresses), inflight, layout.ranges, seed=params.seed
                )
                trials.append(_measure_capped(cluster, spec, params, progress))
            rates = {str(row["shape"]["inflight"]): row["per_second"] for row in trials}
            best = max(trials, key=lambda row: row["per_second"])
            best["best_inflight"] = best["shape"].pop("inflight")
            rows.append(best | {"per_second_by_inflight": rates})
    return rows


async def _load_etcd(address: str, rows: Iterable[Row]) -> None:
    connection, remaining = await connect_grpc(address), iter(rows)

    async def load() -> None:
        for key, value in remaining:
            await etcd_put(connection, key, value)

    try:
        await asyncio.gather(*(load() for _ in range(ETCD_LOADERS)))
    finally:
        connection.close()


def ratio_rows(rows: Sequence[ResultRow]) -> list[ResultRow]:
    """Return, for each workload, the largest size against three nodes, and Argosy against etcd at each common size."""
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
    return ratios


def _ratio(name: str, over: ResultRow, under: ResultRow) -> ResultRow:
    row: ResultRow = {"ratio": name, "operation": over["operation"], "shape": {"share": over["shape"]["share"]}}
    ratio, lowest, highest = unpaired_ratio("per_second", over, under)
    return row | {"per_second": ratio, "per_second_min": lowest, "per_second_max": highest}
