"""Holds on garbage collection, and their expiry by the collector's clock (rules F6 and F7)."""

import pytest

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.node.base.config import DISK_STALL_TEXT, NO_SNAPSHOT_ROOM_TEXT
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.placement.controller.heartbeat_sender import LocalReplicas
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.gc import hold_service
from argosy.txn.gc.holds import HOLDS_END, HOLDS_START, Hold, HoldMonitor
from argosy.txn.gc.safe_point import SafePointTracker
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.holds import HOLDER_BYTES_MAX, ReleaseHold, RenewHold
from tests.txn.gc.safe_point_support import FakeGcWorker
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

    # Holds that overlap are each older than the retention period, but collection must still follow them.
    timestamps = []
    advances = []
    for time in range(1_500, 2_500, 100):
        timestamps.append(run(router.get_timestamps()))
        run(database.put(HOLDS_START + b"id", Hold(timestamps[-3:][0], 150).encode()))
        advances += safe_points_at(float(time))
    assert max(advances) > timestamps[3]


class HeldDatabase:
    """A database with a hold service and a monitor, whose clock the test sets."""

    def __init__(self, db):
        self.now = 1_000.0
        self.run = db.runner.run
        self.router = db.router
        self.timestamp = db.put("a", "1")
        self.service = hold_service.HoldService(db.router, Retention(100.0, 10.0, 500.0), lambda: self.now)
        self.monitor = HoldMonitor(KvDatabase(db.router, SYSTEM_SPACE), lambda: self.now)

    def renew(self, user=0, hold_id=1):
        return type(self.run(self.service.write(RenewHold(user, hold_id, self.timestamp, 0.0, "test"))))

    def is_held(self):
        return self.run(self.monitor.limit()) != TIMESTAMP_MAX


@pytest.fixture
def held():
    with argosy.open(":memory:") as db:
        yield HeldDatabase(db)


def test_the_number_of_holds_and_their_names_are_limited(held, monkeypatch):
    monkeypatch.setattr(hold_service, "HOLDS_MAX", 3)
    monkeypatch.setattr(hold_service, "HOLDS_PER_USER_MAX", 1)
    assert [held.renew(7, each) for each in (1, 2, 1)] == [Done, Refused, Done]
    assert [held.renew(0, each) for each in (1, 2, 3)] == [Done, Done, Refused]
    held.run(held.service.write(ReleaseHold(7, 1)))
    assert held.renew(0, 3) is Done
    with pytest.raises(ValueError, match="at most 200 bytes"):
        RenewHold(0, 1, 1, 0.0, "é" * HOLDER_BYTES_MAX).check()


def test_new_holds_cannot_keep_one_timestamp_beyond_the_limit(held):
    held.renew(hold_id=1)
    assert held.is_held()
    held.now += 501
    held.renew(hold_id=2)
    assert not held.is_held()


@pytest.mark.parametrize(
    ("reason", "stays"), [("the disk is almost full", False), (DISK_STALL_TEXT, True), (NO_SNAPSHOT_ROOM_TEXT, True)]
)
def test_a_full_disk_ends_holds_but_a_slow_one_does_not(held, monkeypatch, reason, stays):
    held.renew()
    monkeypatch.setattr(LocalReplicas, "write_stall_reason", lambda _: reason)
    wait_for("a heartbeat", lambda: held.run(held.router.call_pd(GetClusterStatus(), 10.0)).write_stall_reasons)
    assert held.is_held() == stays
