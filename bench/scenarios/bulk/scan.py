"""`argosy bench scan`: the rate of one `db.scan` over all rows of several ranges on three nodes.

With a baseline, each release has its own cluster. Both stay up, and their scans take turns.
"""

from contextlib import ExitStack
from dataclasses import asdict, dataclass

from argosy.bench.harness.release import ReleaseCluster, releases
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.bulk.run import (
    CLIENT,
    NODES,
    BulkParams,
    Metrics,
    cpu_of_nodes,
    result_rows,
    started_cluster,
)


@dataclass(frozen=True, slots=True)
class ScanParams:
    """The rows to scan, which are divided evenly among the ranges."""

    rows: int
    value_bytes: int
    ranges: int
    reverse: bool


def _measure(cluster: ReleaseCluster, params: ScanParams) -> Metrics:
    cpu_before = cpu_of_nodes(cluster)
    result = cluster.run_script(CLIENT, step="scan", rows=params.rows, reverse=params.reverse)
    cpu = cpu_of_nodes(cluster) - cpu_before + result["cpu_seconds"]
    rates = BulkParams(params.rows, params.value_bytes).rates(result["seconds"], cpu)
    return rates | {"client_cpu_us_per_row": round(1e6 * result["cpu_seconds"] / params.rows, 2)}


def run(params: ScanParams, runs: int, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """Return a row of medians for each release, and their ratio if there is a baseline."""
    compared, clusters, rounds = releases(baseline), [], []
    with ExitStack() as stack:
        for release in compared:
            progress(f"{release.name}: starting {NODES} nodes with {params.ranges} ranges")
            cluster = stack.enter_context(started_cluster(release))
            cluster.run_script(CLIENT, step="split", rows=params.rows, ranges=params.ranges)
            progress(f"{release.name}: loading {params.rows:,} rows")
            cluster.run_script(CLIENT, step="load", rows=params.rows, value_bytes=params.value_bytes, order="sorted")
            clusters.append(cluster)
        for cluster in clusters:
            progress("waiting for the ranges to settle, and warming up")
            cluster.run_script(CLIENT, step="wait_healthy", nodes=NODES, settle=True)
            _measure(cluster, params)
        for number in range(1, runs + 1):
            progress(f"scan: run {number} of {runs}")
            rounds.append([_measure(cluster, params) for cluster in clusters])
    return result_rows("scan", asdict(params), compared, rounds)
