"""`argosy bench load` and `argosy bench repair`: the rates of `db.batch`, and of copying a dead node's replicas.

Every run has a new cluster of three nodes with the default settings. With a baseline, the releases take turns.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median

from argosy.bench.harness.processes import cpu_seconds
from argosy.bench.harness.release import Release, ReleaseCluster, releases
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.scenarios.bulk.client import KEY_BYTES

NODES = 3
CLIENT = Path(__file__).with_name("client.py")
Metrics = dict[str, float]


@dataclass(frozen=True, slots=True)
class BulkParams:
    """The rows to load. `order` is "random" or "sorted"."""

    rows: int
    value_bytes: int
    order: str = "sorted"

    def rates(self, seconds: float, cpu: float) -> Metrics:
        """Return the rows and the MiB of keys and values per second, and the CPU microseconds per row."""
        return {
            "per_second": round(self.rows / seconds),
            "mib_per_second": round(self.rows * (KEY_BYTES + self.value_bytes) / seconds / (1 << 20), 1),
            "seconds": round(seconds, 2),
            "cpu_us_per_request_all": round(1e6 * cpu / self.rows, 1),
        }


@contextmanager
def started_cluster(release: Release) -> Iterator[ReleaseCluster]:
    """Yield a healthy cluster of the release."""
    with ReleaseCluster(release) as cluster:
        cluster.add_node()
        cluster.run_script(CLIENT, step="wait_healthy", nodes=1)
        for _ in range(NODES - 1):
            cluster.add_node()
        cluster.run_script(CLIENT, step="wait_healthy", nodes=NODES)
        yield cluster


def cpu_of_nodes(cluster: ReleaseCluster) -> float:
    """Return the CPU seconds that the running nodes have used."""
    return sum(cpu_seconds(process.pid) for process in cluster.processes if process.poll() is None)


def measure_load(release: Release, params: BulkParams, progress: ProgressFn) -> Metrics:
    """Load the rows into a new cluster. The CPU time covers the client, the nodes and their child processes."""
    with started_cluster(release) as cluster:
        progress(f"{release.name}: loading {params.rows:,} rows")
        cpu_before = cpu_of_nodes(cluster)
        result = cluster.run_script(CLIENT, step="load", **asdict(params))
        return params.rates(result["seconds"], cpu_of_nodes(cluster) - cpu_before + result["cpu_seconds"])


def measure_repair(release: Release, params: BulkParams, progress: ProgressFn) -> Metrics:
    """Load the rows, kill a node, and start an empty one once the cluster counts the first as dead."""
    with started_cluster(release) as cluster:
        progress(f"{release.name}: loading {params.rows:,} rows")
        cluster.run_script(CLIENT, step="load", **asdict(params))
        progress(f"{release.name}: waiting for the ranges to split")
        cluster.run_script(CLIENT, step="wait_healthy", nodes=NODES, settle=True)
        cluster.kill(NODES)
        cluster.run_script(CLIENT, step="wait_dead")
        progress(f"{release.name}: replacing the dead node")
        cpu_before = cpu_of_nodes(cluster)
        cluster.add_node()
        result = cluster.run_script(CLIENT, step="repair", new_node=NODES + 1)
        rates = params.rates(result["seconds"], cpu_of_nodes(cluster) - cpu_before)
        return rates | {"ranges": result["ranges"], "slowest_put_and_get_ms": round(1e3 * result["slowest_seconds"])}


MEASURES: dict[str, Callable[[Release, BulkParams, ProgressFn], Metrics]] = {
    "load": measure_load,
    "repair": measure_repair,
}


def run(operation: str, params: BulkParams, runs: int, baseline: str | None, progress: ProgressFn) -> list[ResultRow]:
    """Return a row of medians for each release, and their ratio if there is a baseline."""
    compared = releases(baseline)
    rounds = [[MEASURES[operation](release, params, progress) for release in compared] for _ in range(runs)]
    return result_rows(operation, asdict(params), compared, rounds)


def result_rows(
    operation: str, shape: ResultRow, compared: list[Release], rounds: list[list[Metrics]]
) -> list[ResultRow]:
    """Return the medians of each release over the rounds, and the ratio of two releases."""
    rows: list[ResultRow] = []
    for release, results in zip(compared, zip(*rounds, strict=True), strict=True):
        per_run = {name: [each[name] for each in results] for name in results[0]}
        row: ResultRow = {"peer": release.name, "operation": operation, "shape": {"nodes": NODES} | shape}
        rows.append(row | {name: median(values) for name, values in per_run.items()} | {"runs": per_run})
    return rows if len(rows) == 1 else [*rows, ratio_row(*rows)]
