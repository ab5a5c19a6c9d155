"""Counts the requests that the ranges and the placement driver answer, under the loads of the scaling benchmark."""

from collections import Counter
from collections.abc import Generator, Sequence

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.cpu_cap.cap import CpuCap, default_share
from argosy.bench.harness.steady.load import steady_load
from argosy.bench.harness.steady.rounds import WARMUP_SECONDS
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.planes import outages
from argosy.bench.scenarios.scaling.measurement import ScalingParams, load_rows, verify_rows
from argosy.bench.scenarios.scaling.placement import spread_evenly
from argosy.bench.scenarios.scaling.throughput import split_cluster
from argosy.runtime.monitoring.messages import NodeMetricsResponse

WORKLOADS = ("put", "transfer")


def run(params: ScalingParams, progress: ProgressFn) -> Generator[list[ResultRow]]:
    """Yield the rows of each cluster size, and then those of the outages."""
    for nodes in params.sizes:
        with split_cluster(params, nodes, progress) as cluster:
            spread_evenly(cluster, params.layout(nodes).ranges)
            progress(f"planes: counting the requests on {nodes} nodes")
            rows = [_measure(cluster, workload, params) for workload in WORKLOADS]
        yield rows
    yield outages.run(params.seconds, progress)


def _measure(cluster: ProcessCluster, workload: str, params: ScalingParams) -> ResultRow:
    nodes = len(cluster.processes)
    layout = params.layout(nodes)
    share = params.share or default_share()
    load_rows(cluster, workload, layout)
    inflight = params.total_inflight(workload, nodes)
    spec = LoadSpec("library", workload, cluster.address(), inflight, layout.ranges, seed=params.seed)
    cluster.metrics()  # A node starts its meters at the first query.
    with steady_load(spec) as load, CpuCap(share, cluster.processes):
        load.sample(WARMUP_SECONDS, until_success=True)
        before = cluster.metrics()
        sample = load.sample(params.seconds, until_success=True)
        after = cluster.metrics()
    verify_rows(cluster, workload, layout)
    row: ResultRow = {"peer": "argosy", "operation": f"planes-{workload}", "shape": {"nodes": nodes, "share": share}}
    return row | request_rates(before, after) | {"failed": sample.failed}


def request_rates(before: Sequence[NodeMetricsResponse], after: Sequence[NodeMetricsResponse]) -> dict[str, int]:
    """Return the requests per second between two readings of all nodes. `control` leaves out the timestamps."""
    rates: dict[str, float] = {}
    for first, last in zip(before, after, strict=True):
        earlier = _counts(first)
        for name, count in _counts(last).items():
            rates[name] = rates.get(name, 0) + (count - earlier[name]) / (last.now - first.now)
    return {f"{name}_per_second": round(rate) for name, rate in rates.items()}


def _counts(metrics: NodeMetricsResponse) -> dict[str, float]:
    kinds: Counter[str] = Counter()
    for kind, _, count in metrics.requests:
        kinds[kind] += count
    placement = metrics.values["placement_requests"]
    return {
        "data": kinds.total() - placement,
        "timestamps": kinds["timestamp"],
        "control": placement - kinds["timestamp"],
    }
