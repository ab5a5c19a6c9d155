"""`argosy bench metrics`: puts on a cluster that is scraped every second, against a cluster without gateways.

Both clusters stay up, and their runs alternate. The monitored one is scraped only during its own runs.
"""

import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException

from argosy.bench.harness.cluster import START_SECONDS_MAX, GatewayCluster, ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, RunResult, ratio_row, summary_row
from argosy.bench.scenarios.kv import WARMUP_SECONDS, KvParams, closed_loop, start_cluster
from argosy.gateway.process.protocols import PROTOCOLS

SCRAPE_SECONDS = 1.0


class MonitoredCluster(GatewayCluster):
    """A cluster that serves its metrics."""

    listen_option = "--http"

    def scrape(self) -> bool:
        """Fetch every node's metrics, and return whether all nodes have answered."""
        for port in self.ports.values():
            with closing(HTTPConnection("127.0.0.1", port, timeout=START_SECONDS_MAX)) as connection:
                try:
                    connection.request("GET", "/metrics")
                    if b"\nargosy_node_up 1" not in connection.getresponse().read():
                        return False
                except OSError, HTTPException:
                    return False
        return True


@contextmanager
def _scraping(cluster: MonitoredCluster, results: list[bool]) -> Iterator[None]:
    """Scrape all nodes at the start of the block and then every second, and append the results."""
    done = threading.Event()

    def scrape_until_done() -> None:
        results.append(cluster.scrape())
        while not done.wait(SCRAPE_SECONDS):
            results.append(cluster.scrape())

    thread = threading.Thread(target=scrape_until_done, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
    thread.join()


def run(params: KvParams, progress: ProgressFn) -> list[ResultRow]:
    """Return the rows of both clusters, and their ratios. Raises BenchFailed if a scrape fails."""
    PROTOCOLS["http"].require_installed()
    plain_runs: list[RunResult] = []
    scraped_runs: list[RunResult] = []
    scrapes: list[bool] = []
    with ProcessCluster() as plain, MonitoredCluster() as monitored:
        progress(f"starting two clusters of {params.nodes} nodes")
        plain_leader, leader = start_cluster(plain, params), start_cluster(monitored, params)
        monitored.scrape()  # This waits for the gateways to start.
        with closed_loop(plain, params) as measure_plain, closed_loop(monitored, params) as measure:
            measure_plain(WARMUP_SECONDS)
            measure(WARMUP_SECONDS)
            for number in range(params.runs):
                progress(f"metrics: pair {number + 1} of {params.runs}")
                plain_runs.append(measure_plain(params.seconds))
                with _scraping(monitored, scrapes):
                    scraped_runs.append(measure(params.seconds))
        if not all(scrapes):
            raise BenchFailed(f"{scrapes.count(False)} of {len(scrapes)} scrapes failed")
    scraped = summary_row("scraped", params.operation, params.to_json(), scraped_runs, leader=leader)
    unmonitored = summary_row("unmonitored", params.operation, params.to_json(), plain_runs, leader=plain_leader)
    return [scraped, unmonitored, ratio_row(scraped, unmonitored)]
