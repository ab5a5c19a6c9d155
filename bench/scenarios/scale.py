"""`bench scale`: throughput and what it costs against the size of the cluster.

Owns the runs: for each size a cluster with some ranges for each node, three replicas each (one, where there is one
node), leaders spread, and as many clients for each node as in any other size. All nodes and the load share this
machine's cores, so throughput itself cannot grow with the nodes. What can be seen is whether a request costs more where
there are more nodes: so the axis that counts is requests for each CPU second of the nodes. Each row says what else used
the cores, and what set the limit. Read next: bench/scenarios/kv.py.
"""

import os
from collections import Counter
from collections.abc import Generator
from dataclasses import dataclass
from statistics import median
from typing import Any

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, RunResult, summary_row
from argosy.bench.scenarios import kv

SATURATION_FRACTION = 0.9  # of the cores in use: then they are what limits
OTHER_LOAD_FRACTION = 0.2  # of the cores, used by somebody else
BOTTLENECKS = {
    "cores": "the cores of this machine are full with the nodes and the load",
    "others": "the cores are full, and programs that do not belong to the bench took more than a fifth of them",
    "waiting": "the cores are not full: requests wait for the disk and for rounds between nodes",
}


@dataclass(frozen=True, slots=True)
class ScaleParams:
    """What to measure. `connections` and `ranges` are for each node."""

    sizes: tuple[int, ...] = (1, 3, 5, 7, 9)
    connections: int = 16
    inflight: int = 16
    ranges: int = 2
    operation: str = "put"
    seconds: float = 3.0
    runs: int = 3
    seed: int = 1

    def for_size(self, nodes: int) -> kv.KvParams:
        """The shape of one size."""
        width, ranges = nodes * self.connections, nodes * self.ranges
        return kv.KvParams(nodes, width, self.inflight, ranges, self.operation, self.seconds, self.runs, self.seed)


def run(params: ScaleParams, progress: ProgressFn) -> Generator[ResultRow, None, None]:
    """A row for each size, then the ratio of the largest to the one of three nodes."""
    rows = []
    for nodes in params.sizes:
        rows.append(_measure_size(params, nodes, progress))
        yield rows[-1]
    base = next((row for row in rows if row["shape"]["nodes"] == 3), rows[0])
    if rows[-1] is not base:
        yield scaling_ratio(rows[-1], base)


def scaling_ratio(large: ResultRow, small: ResultRow) -> ResultRow:
    """Requests for each CPU second, the larger cluster's over the smaller one's; the ends of its spread too."""
    sizes = large["shape"]["nodes"], small["shape"]["nodes"]
    more, less = large["runs"]["per_cpu_second"], small["runs"]["per_cpu_second"]
    return {
        "ratio": f"{sizes[0]}/{sizes[1]} nodes",
        "operation": large["operation"],
        "shape": {name: value for name, value in large["shape"].items() if name != "nodes"},
        "per_cpu_second": round(median(more) / median(less), 2),
        "per_cpu_second_min": round(min(more) / max(less), 2),
        "per_cpu_second_max": round(max(more) / min(less), 2),
    }


def _measure_size(params: ScaleParams, nodes: int, progress: ProgressFn) -> ResultRow:
    kv_params = params.for_size(nodes)
    progress(f"scale: {nodes} nodes start, {kv_params.ranges} ranges")
    with ProcessCluster() as cluster:
        kv.start_cluster(cluster, kv_params)
        leaders = Counter(cluster.leaders())
        runs = kv.measure_runs(cluster, kv_params, lambda text: progress(f"scale: {nodes} nodes, {text}"))
    return _result_row(params, nodes, runs, sorted(leaders.values(), reverse=True))


def _result_row(params: ScaleParams, nodes: int, runs: list[RunResult], leaders: list[int]) -> ResultRow:
    cores = len(os.sched_getaffinity(0))
    per_cpu_second = [round(1e6 / each.cpu_total) for each in runs]
    used, load = median(each.server_cores for each in runs), median(each.generator_share for each in runs)
    others = median(each.other_cores for each in runs)
    shape_json = {"nodes": nodes, "connections_per_node": params.connections, "inflight": params.inflight}
    shape_json |= {"ranges_per_node": params.ranges}
    more: dict[str, Any] = {
        "per_cpu_second": round(median(per_cpu_second)),
        "cores_of_nodes": round(used, 2),
        "cores_of_load": round(load, 2),
        "cores_of_others": round(others, 2),
        "cores": cores,
        "leaders_per_node": leaders,
        "limit": bottleneck(used, load, others, cores),
    }
    row = summary_row("argosy", f"scale-{params.operation}", shape_json, runs, **more)
    row["runs"]["per_cpu_second"] = per_cpu_second
    return row


def bottleneck(node_cores: float, load_cores: float, other_cores: float, cores: int) -> str:
    """What sets the limit of a closed loop: a word for each of the cases that `LIMITS` explains."""
    if node_cores + load_cores + other_cores < SATURATION_FRACTION * cores:
        return "waiting"
    return "others" if other_cores > OTHER_LOAD_FRACTION * cores else "cores"
