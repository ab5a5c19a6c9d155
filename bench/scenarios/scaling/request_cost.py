"""`argosy bench scale`: throughput and CPU cost by cluster size.

Every size has the same number of ranges and clients per node, with three replicas per range (one in a single-node
cluster) and balanced leaders. All nodes and the load share this machine's cores, so throughput cannot grow with the
cluster. The main metric is therefore requests per CPU second of the nodes, which shows whether a request costs more in
a larger cluster. Each row also reports the use of the cores and the bottleneck.
"""

import os
from collections import Counter
from collections.abc import Generator
from dataclasses import dataclass
from statistics import median
from typing import Any

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, RunResult, summary_row, unpaired_ratio
from argosy.bench.scenarios import kv

SATURATION_FRACTION = 0.9  # The cores are the bottleneck if at least this fraction of them is busy.
OTHER_LOAD_FRACTION = 0.2  # Other programs are the bottleneck if they use more than this fraction.
BOTTLENECKS = {
    "cores": "the nodes and the load generator saturate the machine's cores",
    "others": "the cores are saturated, and other programs use more than a fifth of them",
    "waiting": "the cores are not saturated; requests wait for the disk and for round trips between nodes",
}


@dataclass(frozen=True, slots=True)
class ScaleParams:
    """Parameters of the scaling benchmark. `connections` and `ranges` are per node."""

    sizes: tuple[int, ...] = (1, 3, 5, 7, 9)
    connections: int = 16
    inflight: int = 16
    ranges: int = 2
    operation: str = "put"
    seconds: float = 3.0
    runs: int = 3
    seed: int = 1

    def for_size(self, nodes: int) -> kv.KvParams:
        """Return the key-value benchmark parameters for a cluster of `nodes` nodes."""
        connections, ranges = nodes * self.connections, nodes * self.ranges
        return kv.KvParams(
            nodes, connections, self.inflight, ranges, self.operation, self.seconds, self.runs, self.seed
        )


def run(params: ScaleParams, progress: ProgressFn) -> Generator[ResultRow]:
    """Yield one row per size, then the ratio of the last size to three nodes (or to the first size)."""
    rows = []
    for nodes in params.sizes:
        rows.append(_measure_size(params, nodes, progress))
        yield rows[-1]
    base = next((row for row in rows if row["shape"]["nodes"] == 3), rows[0])
    if rows[-1] is not base:
        yield scaling_ratio(rows[-1], base)


def scaling_ratio(large: ResultRow, small: ResultRow) -> ResultRow:
    """Return the ratio `large` / `small` of requests per CPU second, with its minimum and maximum over the runs."""
    sizes = large["shape"]["nodes"], small["shape"]["nodes"]
    ratio, lowest, highest = unpaired_ratio("per_cpu_second", large, small)
    return {
        "ratio": f"{sizes[0]}/{sizes[1]} nodes",
        "operation": large["operation"],
        "shape": {name: value for name, value in large["shape"].items() if name != "nodes"},
        "per_cpu_second": ratio,
        "per_cpu_second_min": lowest,
        "per_cpu_second_max": highest,
    }


def _measure_size(params: ScaleParams, nodes: int, progress: ProgressFn) -> ResultRow:
    kv_params = params.for_size(nodes)
    progress(f"scale: starting {nodes} nodes with {kv_params.ranges} ranges")
    with ProcessCluster() as cluster:
        kv.start_cluster(cluster, kv_params)
        leaders = Counter(cluster.leaders())
        runs = kv.measure_runs(cluster, kv_params, lambda text: progress(f"scale: {nodes} nodes, {text}"))
    return _result_row(params, nodes, runs, sorted(leaders.values(), reverse=True))


def _result_row(params: ScaleParams, nodes: int, runs: list[RunResult], leaders: list[int]) -> ResultRow:
    cores = len(os.sched_getaffinity(0))
    per_cpu_second = [round(1e6 / each.cpu_total) for each in runs]
    node_cores, load_cores = median(each.server_cores for each in runs), median(each.generator_share for each in runs)
    other_cores = median(each.other_cores for each in runs)
    shape_json = {"nodes": nodes, "connections_per_node": params.connections, "inflight": params.inflight}
    shape_json |= {"ranges_per_node": params.ranges}
    extra: dict[str, Any] = {
        "per_cpu_second": round(median(per_cpu_second)),
        "cores_of_nodes": round(node_cores, 2),
        "cores_of_load": round(load_cores, 2),
        "cores_of_others": round(other_cores, 2),
        "cores": cores,
        "leaders_per_node": leaders,
        "limit": bottleneck(node_cores, load_cores, other_cores, cores),
    }
    row = summary_row("argosy", f"scale-{params.operation}", shape_json, runs, **extra)
    row["runs"]["per_cpu_second"] = per_cpu_second
    return row


def bottleneck(node_cores: float, load_cores: float, other_cores: float, cores: int) -> str:
    """Return the key in `BOTTLENECKS` that describes what limits a closed loop."""
    if node_cores + load_cores + other_cores < SATURATION_FRACTION * cores:
        return "waiting"
    return "others" if other_cores > OTHER_LOAD_FRACTION * cores else "cores"
