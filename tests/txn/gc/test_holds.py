"""Holds on garbage collection, and their expiry by the collector's clock (rule F6)."""

from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc.holds import HOLDS_END, HOLDS_START, Hold
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.protocol.config import Retention
from tests.txn.gc.test_safe_point import FakeGcWorker
from tests.txn.support.in_memory_cluster import InMemoryCluster


def test_a_hold_stops_collection_until_it_is_no_longer_renewed():
    cluster = InMemoryCluster(3)
    client = cluster.add_client()
    router = client.client.router
    database = KvDatabase(router, SYSTEM_SPACE)

    def run(coroutine):
        return cluster.run_until_done(coroutine, client)

    def safe_points_at(time):
        worker = FakeGcWorker()
        run(SafePointTracker(router, worker, Retention(100.0, 10.0), lambda: time)._run_pass())
        return worker.safe_points

    safe_points_at(1_000.0)
    held = run(router.get_timestamps())
    run(database.put(HOLDS_START + b"malformed", b"\xff"))
    run(database.put(HOLDS_START + b"id", Hold(held, 150).encode()))
    (below,) = safe_points_at(1_100.0)
    assert below < held and safe_points_at(1_200.0) == []
    run(database.put(HOLDS_START + b"id", Hold(held, 150).encode()))
    assert safe_points_at(1_300.0) == safe_points_at(1_450.0) == []
    (above,) = safe_points_at(1_452.0)
    assert above > held and run(database.scan(HOLDS_START, HOLDS_END)) == []
