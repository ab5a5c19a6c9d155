"""Replica selection for reads, the fallback to the leader, and the choice of a snapshot's timestamp."""

from fractions import Fraction

import pytest

from argosy.node.protocol.messages import GroupNotFound, NotLeader, Refused
from argosy.node.protocol.state_machine import Request
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_STEP
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.messages import (
    GetStaleTimestamp,
    GetTimestamps,
    StaleTimestampResponse,
    TimestampsResponse,
)
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.replica_selector import AVOID_SECONDS
from argosy.txn.protocol.errors import SNAPSHOT_TOO_OLD_MESSAGE, Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, ReadResponse, ScanResponse
from argosy.txn.requests.follower_read import POINT_KEYS_MAX, FollowerQuery, FollowerReadIndex
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.read import ReadRequest, ScanRequest
from tests.ranges.support.fakes import FakeView, standalone_range
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder

NEAREST_NODE = 2
STALENESS_SECONDS_MAX = 600.0  # the maximum staleness that the placement driver reports


def scripted_database(*replies, nearest=True) -> tuple[RouterHarness, KvDatabase]:
    """Return a database where node 1 is the leader, node 2 is nearest, and the stale timestamp is just below 50."""
    range_responder = scripted_responder(*replies)

    def respond(send):
        if type(send.message) is GetStaleTimestamp:
            return StaleTimestampResponse(50 * TIMESTAMP_STEP - 1, STALENESS_SECONDS_MAX)
        return range_responder(send)

    harness = RouterHarness(respond)
    harness.range_cache.set_leader(1, 1)
    harness.router.nearest_node = lambda nodes: NEAREST_NODE if NEAREST_NODE in nodes else 0
    return harness, KvDatabase(harness.router, nearest=nearest)


def reads_sent(harness: RouterHarness) -> list[tuple[int, type]]:
    return [
        (send.node, type(send.message))
        for send in harness.sent
        if type(send.message) in (FollowerQuery, GetRequest, ReadRequest)
    ]


def test_read_goes_to_the_nearest_replica():
    harness, database = scripted_database(ReadResponse(7, (b"v",)))
    assert harness.run(database.get(b"k")) == b"v"
    assert reads_sent(harness) == [(NEAREST_NODE, FollowerQuery)] and harness.router.latest_ts == 7
    assert harness.messages()[0] == FollowerQuery(ReadRequest((b"\x10k",), 0), stale_read=False)


def test_read_goes_to_the_leader_by_default():
    harness, database = scripted_database(ReadResponse(7, (b"v",)), nearest=False)
    assert harness.run(database.get(b"k")) == b"v"
    assert reads_sent(harness) == [(1, GetRequest)]


def test_nearest_replica_that_is_leader_gets_a_plain_read():
    harness, database = scripted_database(ReadResponse(7, (b"v",)))
    harness.range_cache.set_leader(1, NEAREST_NODE)
    assert harness.run(database.get(b"k")) == b"v"
    assert reads_sent(harness) == [(NEAREST_NODE, ReadRequest)]


def test_follower_read_sets_the_transaction_start_ts():
    harness, database = scripted_database(
        ReadResponse(7 * TIMESTAMP_STEP, (b"v",)), ReadResponse(7 * TIMESTAMP_STEP, (None,))
    )
    transaction = database.begin()
    assert harness.run(transaction.get(b"k")) == b"v"
    assert harness.run(transaction.get(b"l")) is None
    assert transaction.timestamp == 7 * TIMESTAMP_STEP
    assert [each.query.read_ts for each in harness.messages(FollowerQuery)] == [0, 7 * TIMESTAMP_STEP]


@pytest.mark.parametrize("reply", [None, NotLeader(1, 1), GroupNotFound(1)])
def test_failed_follower_is_temporarily_avoided(reply):
    harness, database = scripted_database(
        reply, ReadResponse(7, (b"v",)), ReadResponse(8, (b"v",)), ReadResponse(9, (b"v",))
    )
    assert harness.run(database.get(b"k")) == b"v"
    assert harness.run(database.get(b"k")) == b"v"
    assert reads_sent(harness) == [(NEAREST_NODE, FollowerQuery), (1, ReadRequest), (1, ReadRequest)]
    harness.coroutines.now += AVOID_SECONDS
    assert harness.run(database.get(b"k")) == b"v"
    assert reads_sent(harness)[-1] == (NEAREST_NODE, FollowerQuery)


def test_range_not_ready_sends_only_that_read_to_the_leader():
    harness, database = scripted_database(RangeNotReady(), ReadResponse(7, (b"v",)), ReadResponse(8, (b"w",)))
    assert harness.run(database.get(b"k")) == b"v"
    assert harness.run(database.get(b"k")) == b"w"
    assert reads_sent(harness) == [(NEAREST_NODE, FollowerQuery), (1, ReadRequest), (NEAREST_NODE, FollowerQuery)]


def test_epoch_not_match_from_a_follower_updates_the_range_cache():
    left, right = make_range(1, end=b"\x10m", range_version=2), make_range(2, start=b"\x10m", range_version=2)
    harness, database = scripted_database(EpochNotMatch((left, right)), ReadResponse(7, (b"v",)))
    assert harness.run(database.get(b"z")) == b"v"
    assert harness.sent[-1].group_id == 2


def test_snapshot_uses_one_timestamp_for_all_reads():
    harness, database = scripted_database(
        ReadResponse(50 * TIMESTAMP_STEP - 1, (b"v",)), ScanResponse(50 * TIMESTAMP_STEP - 1, ((b"\x10k", b"v"),), None)
    )
    snapshot = harness.run(database.snapshot(staleness=10.0))
    assert harness.run(snapshot.get(b"k")) == b"v"
    assert harness.run(snapshot.scan()) == [(b"k", b"v")]
    assert snapshot.timestamp == 50 * TIMESTAMP_STEP - 1
    assert {(each.query.read_ts, each.stale_read) for each in harness.messages(FollowerQuery)} == {
        (50 * TIMESTAMP_STEP - 1, True)
    }


def test_current_snapshot_does_not_use_stale_reads():
    harness, database = scripted_database(ReadResponse(50 * TIMESTAMP_STEP - 1, (b"v",)))
    snapshot = harness.run(database.snapshot())
    assert harness.run(snapshot.get(b"k")) == b"v"
    assert harness.messages(FollowerQuery)[0].stale_read is False


def test_snapshot_is_read_only():
    harness, database = scripted_database()
    snapshot = harness.run(database.snapshot(staleness=1.0))
    for write in (lambda: snapshot.put(b"k", b"v"), lambda: snapshot.delete(b"k")):
        with pytest.raises(BadInput, match="read-only"):
            write()
    snapshot.rollback()
    with pytest.raises(BadInput, match="already ended"):
        harness.run(snapshot.get(b"k"))


def test_snapshot_too_old_error_names_the_retention_setting():
    harness, database = scripted_database(BelowSafePoint(99 * TIMESTAMP_STEP))
    snapshot = harness.run(database.snapshot(staleness=10.0))
    with pytest.raises(Aborted) as caught:
        harness.run(snapshot.get(b"k"))
    assert str(caught.value) == SNAPSHOT_TOO_OLD_MESSAGE and "retention_seconds" in SNAPSHOT_TOO_OLD_MESSAGE


def test_placement_driver_refuses_follower_reads():
    """A buggy or malicious client may send a follower read to a replica of the placement driver."""
    request = Request(
        1, 1, 0, 0, b"", FollowerQuery(ReadRequest((b"\x10k",), 0), stale_read=False), 0.0, TIMESTAMP_STEP
    )
    assert type(request.message.try_answer(ClusterCatalog(FakeView()), request, None)) is Refused


def test_stale_read_requires_a_timestamp():
    with pytest.raises(ValueError, match="must specify its timestamp"):
        FollowerQuery(ReadRequest((b"\x10k",), 0), stale_read=True).check()


def test_read_index_request_for_many_keys_uses_their_span():
    machine = standalone_range(b"\x10", b"\x11")
    keys = tuple(b"\x10%02d" % number for number in range(POINT_KEYS_MAX + 1))

    def read_index_request(*queries):
        requests = [Request(1, 1, 1, 1, b"", FollowerQuery(query, stale_read=False), 0.0) for query in queries]
        return requests[0].message.read_index_request(machine, requests)

    assert read_index_request(ReadRequest(keys, 5)).spans == ((keys[0], keys[-1] + b"\x00", 5),)
    assert read_index_request(ReadRequest(keys[1:], 5), ReadRequest(keys[:2], 7), ReadRequest(keys[:2], 6)).keys == (
        (keys[1], 7), *((key, 5) for key in keys[2:]), (keys[0], 7),
    )  # fmt: skip
    scan = ScanRequest(b"\x01", b"\x10k", 5, 0, 0, True)
    assert read_index_request(scan, scan) == FollowerReadIndex((), ((b"\x10", b"\x10k", 5),), 0)


def staleness_requests(harness: RouterHarness) -> list[float]:
    return [send.message.seconds for send in harness.sent if type(send.message) is GetStaleTimestamp]


def test_stale_timestamp_is_reused_while_fresh_enough():
    harness, database = scripted_database()
    harness.coroutines.now = 100.0
    first = harness.run(database.snapshot(staleness=10.0))
    harness.coroutines.now = 105.0
    assert harness.run(database.snapshot(staleness=10.0)).start_ts == first.start_ts
    assert staleness_requests(harness) == [5.0]
    harness.run(database.snapshot(staleness=9.9))
    assert staleness_requests(harness) == [5.0, 4.95]
    harness.coroutines.now = 111.0
    harness.run(database.snapshot(staleness=10.0))
    assert staleness_requests(harness) == [5.0, 4.95, 5.0]
    harness.run(database.snapshot())
    harness.run(database.snapshot())
    assert staleness_requests(harness)[3:] == [0.0, 0.0]
    harness.coroutines.now = 200.0
    harness.run(database.snapshot(staleness=Fraction(8)))
    assert [(type(each), each) for each in staleness_requests(harness)[5:]] == [(float, 4.0)], (
        "other numeric types, such as NumPy's, must be converted to float"
    )


def test_staleness_is_capped_well_within_the_retention_period():
    harness, database = scripted_database()
    harness.run(database.snapshot(staleness=86_400.0))
    harness.coroutines.now = STALENESS_SECONDS_MAX / 2
    harness.run(database.snapshot(staleness=86_400.0))
    assert staleness_requests(harness) == [43_200.0]
    harness.coroutines.now += 1.0
    harness.run(database.snapshot(staleness=86_400.0))
    assert staleness_requests(harness) == [43_200.0, STALENESS_SECONDS_MAX / 2]


def test_snapshot_timestamp_is_checked_with_the_oracle_only_if_needed():
    harness, database = scripted_database()
    harness.router.observe_timestamp(30 * TIMESTAMP_STEP + 5)
    assert harness.run(database.snapshot(29 * TIMESTAMP_STEP + 3)).start_ts == 29 * TIMESTAMP_STEP | LOGICAL_MAX
    assert not [send for send in harness.sent if type(send.message) is GetTimestamps]
    harness.last_ts = 30
    assert harness.run(database.snapshot(30 * TIMESTAMP_STEP + 5)).start_ts == 30 * TIMESTAMP_STEP | LOGICAL_MAX
    with pytest.raises(BadInput, match="is in the future"):
        harness.run(database.snapshot(40 * TIMESTAMP_STEP))


@pytest.mark.parametrize("read_ts", [0, -1, 1 << 70, "now", True])
def test_invalid_snapshot_timestamp_raises_bad_input(read_ts):
    harness, database = scripted_database()
    with pytest.raises(BadInput, match="timestamp"):
        harness.run(database.snapshot(read_ts))


@pytest.mark.parametrize("staleness", [-1.0, float("nan"), float("inf"), "10", None])
def test_invalid_staleness_raises_bad_input(staleness):
    harness, database = scripted_database()
    with pytest.raises(BadInput, match="staleness"):
        harness.run(database.snapshot(staleness=staleness))
    with pytest.raises(BadInput, match="not both"):
        harness.run(database.snapshot(5, 1.0))


def test_stale_snapshot_is_unavailable_without_the_placement_driver():
    harness = RouterHarness(lambda send: TimestampsResponse(0) if type(send.message) is GetStaleTimestamp else None)
    with pytest.raises(Unavailable):
        harness.run(KvDatabase(harness.router, timeout=1.0).snapshot(staleness=1.0))
