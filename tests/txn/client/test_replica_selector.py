"""Whom a reader asks first, where it goes when that is in vain, and at which time a snapshot stands."""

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
from argosy.txn.client.replica_selector import AVOID_SECONDS
from argosy.txn.protocol.errors import SNAPSHOT_TOO_OLD_MESSAGE, Aborted, BadInput, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, ReadResponse, ScanResponse
from argosy.txn.requests.follower_read import POINT_KEYS_MAX, FollowerQuery, FollowerReadIndex
from argosy.txn.requests.read import ReadRequest, ScanRequest
from tests.ranges.support.fakes import FakeView, standalone_range
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder

NEAR = 2
MOST_SECONDS = 600.0  # that a moment may lie back, as group 0 says


def played(*replies, nearest=True) -> tuple[RouterHarness, KvDatabase]:
    """Node 1 leads the range, node 2 is near; group 0 names the moment 50."""
    ranges = scripted_responder(*replies)

    def answer(send):
        if type(send.message) is GetStaleTimestamp:
            return StaleTimestampResponse(50 * TIMESTAMP_STEP - 1, MOST_SECONDS)
        return ranges(send)

    stage = RouterHarness(answer)
    stage.range_cache.set_leader(1, 1)
    stage.router.nearest_node = lambda nodes: NEAR if NEAR in nodes else 0
    return stage, KvDatabase(stage.router, nearest=nearest)


def asked(stage: RouterHarness) -> list[tuple[int, type]]:
    return [
        (send.node, type(send.message)) for send in stage.sent if type(send.message) in (FollowerQuery, ReadRequest)
    ]


def test_a_read_goes_to_the_nearest_replica():
    stage, database = played(ReadResponse(7, (b"v",)))
    assert stage.run(database.get(b"k")) == b"v"
    assert asked(stage) == [(NEAR, FollowerQuery)] and stage.router.latest_ts == 7
    assert stage.messages()[0] == FollowerQuery(ReadRequest((b"\x10k",), 0), stale_read=False)


def test_by_default_it_goes_to_the_leader():
    stage, database = played(ReadResponse(7, (b"v",)), nearest=False)
    assert stage.run(database.get(b"k")) == b"v"
    assert asked(stage) == [(1, ReadRequest)]


def test_where_the_nearest_leads_it_is_asked_as_a_leader():
    stage, database = played(ReadResponse(7, (b"v",)))
    stage.range_cache.set_leader(1, NEAR)
    assert stage.run(database.get(b"k")) == b"v"
    assert asked(stage) == [(NEAR, ReadRequest)]


def test_a_transaction_stands_where_the_nearest_read():
    stage, database = played(ReadResponse(7 * TIMESTAMP_STEP, (b"v",)), ReadResponse(7 * TIMESTAMP_STEP, (None,)))
    transaction = database.begin()
    assert stage.run(transaction.get(b"k")) == b"v"
    assert stage.run(transaction.get(b"l")) is None
    assert transaction.timestamp == 7 * TIMESTAMP_STEP
    assert [each.query.read_ts for each in stage.messages(FollowerQuery)] == [0, 7 * TIMESTAMP_STEP]


@pytest.mark.parametrize("reply", [None, NotLeader(1, 1), GroupNotFound(1)])
def test_who_did_not_answer_is_passed_over_for_a_while(reply):
    stage, database = played(reply, ReadResponse(7, (b"v",)), ReadResponse(8, (b"v",)), ReadResponse(9, (b"v",)))
    assert stage.run(database.get(b"k")) == b"v"
    assert stage.run(database.get(b"k")) == b"v"
    assert asked(stage) == [(NEAR, FollowerQuery), (1, ReadRequest), (1, ReadRequest)]
    stage.coroutines.now += AVOID_SECONDS
    assert stage.run(database.get(b"k")) == b"v"
    assert asked(stage)[-1] == (NEAR, FollowerQuery)


def test_not_yet_sends_one_read_to_the_leader():
    stage, database = played(RangeNotReady(), ReadResponse(7, (b"v",)), ReadResponse(8, (b"w",)))
    assert stage.run(database.get(b"k")) == b"v"
    assert stage.run(database.get(b"k")) == b"w"
    assert asked(stage) == [(NEAR, FollowerQuery), (1, ReadRequest), (NEAR, FollowerQuery)]


def test_a_newer_span_is_learnt_from_anybody():
    left, right = make_range(1, end=b"\x10m", range_version=2), make_range(2, start=b"\x10m", range_version=2)
    stage, database = played(EpochNotMatch((left, right)), ReadResponse(7, (b"v",)))
    assert stage.run(database.get(b"z")) == b"v"
    assert stage.sent[-1].group_id == 2


def test_a_snapshot_reads_everything_at_one_time():
    stage, database = played(
        ReadResponse(50 * TIMESTAMP_STEP - 1, (b"v",)), ScanResponse(50 * TIMESTAMP_STEP - 1, ((b"\x10k", b"v"),), None)
    )
    snapshot = stage.run(database.snapshot(staleness=10.0))
    assert stage.run(snapshot.get(b"k")) == b"v"
    assert stage.run(snapshot.scan()) == [(b"k", b"v")]
    assert snapshot.timestamp == 50 * TIMESTAMP_STEP - 1
    assert {(each.query.read_ts, each.stale_read) for each in stage.messages(FollowerQuery)} == {
        (50 * TIMESTAMP_STEP - 1, True)
    }


def test_a_snapshot_of_now_asks_for_no_more_than_it_reads():
    stage, database = played(ReadResponse(50 * TIMESTAMP_STEP - 1, (b"v",)))
    snapshot = stage.run(database.snapshot())
    assert stage.run(snapshot.get(b"k")) == b"v"
    assert stage.messages(FollowerQuery)[0].stale_read is False


def test_a_snapshot_writes_nothing():
    stage, database = played()
    snapshot = stage.run(database.snapshot(staleness=1.0))
    for write in (lambda: snapshot.put(b"k", b"v"), lambda: snapshot.delete(b"k")):
        with pytest.raises(BadInput, match="for reading only"):
            write()
    snapshot.rollback()
    with pytest.raises(BadInput, match="over"):
        stage.run(snapshot.get(b"k"))


def test_what_is_kept_no_longer_is_told_with_how_long_that_is():
    stage, database = played(BelowSafePoint(99 * TIMESTAMP_STEP))
    snapshot = stage.run(database.snapshot(staleness=10.0))
    with pytest.raises(Aborted) as caught:
        stage.run(snapshot.get(b"k"))
    assert str(caught.value) == SNAPSHOT_TOO_OLD_MESSAGE and "retention_seconds" in SNAPSHOT_TOO_OLD_MESSAGE


def test_only_ranges_are_read_nearby():
    """Group 0's follower is asked by mistake, or by somebody who means harm."""
    request = Request(
        1, 1, 0, 0, b"", FollowerQuery(ReadRequest((b"\x10k",), 0), stale_read=False), 0.0, TIMESTAMP_STEP
    )
    assert type(request.message.try_answer(ClusterCatalog(FakeView()), request, None)) is Refused


def test_the_past_is_a_stated_time():
    with pytest.raises(ValueError, match="stated"):
        FollowerQuery(ReadRequest((b"\x10k",), 0), stale_read=True).check()


def test_a_read_of_many_keys_asks_for_their_span():
    machine = standalone_range(b"\x10", b"\x11")
    keys = tuple(b"\x10%02d" % number for number in range(POINT_KEYS_MAX + 1))

    def asked(*queries):
        requests = [Request(1, 1, 1, 1, b"", FollowerQuery(query, stale_read=False), 0.0) for query in queries]
        return requests[0].message.read_index_request(machine, requests)

    assert asked(ReadRequest(keys, 5)).spans == ((keys[0], keys[-1] + b"\x00", 5),)
    assert asked(ReadRequest(keys[1:], 5), ReadRequest(keys[:2], 7), ReadRequest(keys[:2], 6)).write_keys == (
        (keys[1], 7), *((key, 5) for key in keys[2:]), (keys[0], 7),
    )  # fmt: skip
    scan = ScanRequest(b"\x01", b"\x10k", 5, 0, 0, True)
    assert asked(scan, scan) == FollowerReadIndex((), ((b"\x10", b"\x10k", 5),), 0)


def moments(stage: RouterHarness) -> list[float]:
    return [send.message.seconds for send in stage.sent if type(send.message) is GetStaleTimestamp]


def test_a_moment_serves_as_long_as_it_is_fresh_enough():
    stage, database = played()
    stage.coroutines.now = 100.0
    first = stage.run(database.snapshot(staleness=10.0))
    stage.coroutines.now = 105.0
    assert stage.run(database.snapshot(staleness=10.0)).start_ts == first.start_ts
    assert moments(stage) == [5.0]
    stage.run(database.snapshot(staleness=9.9))
    assert moments(stage) == [5.0, 4.95]
    stage.coroutines.now = 111.0
    stage.run(database.snapshot(staleness=10.0))
    assert moments(stage) == [5.0, 4.95, 5.0]
    stage.run(database.snapshot())
    stage.run(database.snapshot())
    assert moments(stage)[3:] == [0.0, 0.0]
    stage.coroutines.now = 200.0
    stage.run(database.snapshot(staleness=Fraction(8)))
    assert [(type(each), each) for each in moments(stage)[5:]] == [(float, 4.0)], "NumPy's numbers are no floats either"


def test_however_stale_a_snapshot_may_be_its_time_is_kept_for_long_after():
    stage, database = played()
    stage.run(database.snapshot(staleness=86_400.0))
    stage.coroutines.now = MOST_SECONDS / 2
    stage.run(database.snapshot(staleness=86_400.0))
    assert moments(stage) == [43_200.0]
    stage.coroutines.now += 1.0
    stage.run(database.snapshot(staleness=86_400.0))
    assert moments(stage) == [43_200.0, MOST_SECONDS / 2]


def test_a_stated_time_is_compared_with_a_tick_only_where_nothing_later_was_told():
    stage, database = played()
    stage.router.observe_timestamp(30 * TIMESTAMP_STEP + 5)
    assert stage.run(database.snapshot(29 * TIMESTAMP_STEP + 3)).start_ts == 29 * TIMESTAMP_STEP | LOGICAL_MAX
    assert not [send for send in stage.sent if type(send.message) is GetTimestamps]
    stage.last_ts = 30
    assert stage.run(database.snapshot(30 * TIMESTAMP_STEP + 5)).start_ts == 30 * TIMESTAMP_STEP | LOGICAL_MAX
    with pytest.raises(BadInput, match="not come yet"):
        stage.run(database.snapshot(40 * TIMESTAMP_STEP))


@pytest.mark.parametrize("at", [0, -1, 1 << 70, "now", True])
def test_a_time_is_a_timestamp(at):
    stage, database = played()
    with pytest.raises(BadInput, match="timestamp"):
        stage.run(database.snapshot(at))


@pytest.mark.parametrize("staleness", [-1.0, float("nan"), float("inf"), "10", None])
def test_a_staleness_is_some_seconds(staleness):
    stage, database = played()
    with pytest.raises(BadInput, match="staleness"):
        stage.run(database.snapshot(staleness=staleness))
    with pytest.raises(BadInput, match="not both"):
        stage.run(database.snapshot(5, 1.0))


def test_without_group_0_there_is_no_time():
    stage = RouterHarness(lambda send: TimestampsResponse(0) if type(send.message) is GetStaleTimestamp else None)
    with pytest.raises(Unavailable):
        stage.run(KvDatabase(stage.router, timeout=1.0).snapshot(staleness=1.0))
