"""A thread that shards a real cluster with an admin's requests. The nodes can be of any release."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from threading import Event

from argosy.bench.harness.admin import ClusterAdmin
from argosy.runtime.remote import open_connection
from argosy.txn.protocol.errors import Unavailable
from tests.sharding.layout import require_sharded
from tests.sharding.sharder import Sharder

PAUSE_SECONDS = 0.5
MOVES_PER_ROUND = 2
SEARCH_SHARE = 0.1  # of the time. A search visits every range, and must not crowd out the test.
SEARCH_SECONDS_MAX = 20.0  # between two searches, even if one has waited for a stopped node


@contextmanager
def keep_sharded(cluster: ClusterAdmin, moves_leaders: bool = True) -> Iterator[None]:
    """Split new data and spread its leaders during the block, and assert afterwards that this has happened."""
    stop = Event()
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(_run, cluster, moves_leaders, stop)
        try:
            yield
        finally:
            stop.set()
    moves = result.result().moves
    ranges = cluster.ranges()
    require_sharded(ranges)
    assert moves or len(ranges[0].descriptor.replicas) == 1, "no leader has moved"
    print(f"The cluster had {len(ranges)} ranges, and {moves} leaders were moved.", flush=True)


def _run(cluster: ClusterAdmin, moves_leaders: bool, stop: Event) -> Sharder:
    with open_connection(cluster.address(), cluster.tls_dir) as (connection, driver):
        sharder = Sharder(connection.core.router)
        driver.run(sharder.stop_merges())
        next_search_at = 0.0
        while not stop.wait(PAUSE_SECONDS):
            with suppress(Unavailable):  # The test may have stopped nodes.
                if (started_at := time.monotonic()) >= next_search_at:
                    driver.run(sharder.split_stored())
                    seconds = time.monotonic() - started_at
                    next_search_at = started_at + min(seconds / SEARCH_SHARE, SEARCH_SECONDS_MAX)
                driver.run(sharder.split_around(()))
                driver.run(sharder.spread_leaders())
                if moves_leaders:
                    driver.run(sharder.move_leaders(MOVES_PER_ROUND))
        return sharder
