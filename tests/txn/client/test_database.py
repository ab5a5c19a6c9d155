"""Outcomes of autocommit operations (rules C2a and F2 to F4), and database operations across several ranges."""

import pytest

from argosy.node.protocol.messages import Busy, NotLeader, Refused
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.ranges.routing.router import TIMESTAMP_STALE_SECONDS
from argosy.txn.client.database import BULK_BATCH_ROWS, KvDatabase
from argosy.txn.client.retries.loop import backoff_seconds
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, BadInput, OutcomeUnknown, Unavailable
from argosy.txn.protocol.replies import (
    BelowSafePoint,
    Committed,
    Locked,
    ReadResponse,
    RollbackRefused,
    RolledBack,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
)
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.resolve import RollbackKey
from tests.ranges.support.router_harness import RouterHarness, scripted_responder
from tests.txn.support.in_memory_cluster import FaultRates, InMemoryCluster


def scripted_database(*replies, **options) -> tuple[RouterHarness, KvDatabase]:
    harness = RouterHarness(scripted_responder(*replies))
    return harness, KvDatabase(harness.router, **options)


def puts(harness: RouterHarness) -> list[Put]:
    return harness.messages(Put)


def with_leader(harness: RouterHarness) -> RouterHarness:
    harness.range_cache.set_leader(1, 1)
    return harness


def test_with_keyspace_shares_the_router_and_timeout():
    harness, database = scripted_database(Committed(77 << 16), timeout=3.0)
    other = database.with_keyspace(b"\x20")
    assert with_leader(harness).run(other.put(b"k", b"v")) == 77 << 16
    assert puts(harness)[0].key == b"\x20k"
    assert (other.router, other.timeout) == (database.router, 3.0)
    assert database.keyspace.prefix == b"\x10"


def test_put_with_a_cached_route_is_one_message():
    harness, database = scripted_database(Committed(77 << 16))
    harness.router.observe_timestamp(5 << 16)
    assert with_leader(harness).run(database.put(b"k", b"v")) == 77 << 16
    assert len(harness.sent) == 1 and harness.sent[0].node == 1
    assert (puts(harness)[0].key, puts(harness)[0].value) == (b"\x10k", b"v")
    assert harness.router.latest_ts == 77 << 16


def test_point_read_needs_a_cached_leader():
    harness, database = scripted_database()
    assert database.point_read(b"a") is None
    with_leader(harness)
    assert KvDatabase(harness.router, nearest=True).point_read(b"a") is None
    assert database.with_keyspace(b"\x20").point_read(b"a").message == ReadRequest((b"\x20a",), 0)


@pytest.mark.parametrize("refusal", [None, NotLeader(1, 3), BelowSafePoint(5)])
def test_router_learns_from_a_failed_point_read(refusal):
    harness, database = scripted_database()
    with_leader(harness)
    database.record_failure(database.point_read(b"a"), refusal)
    assert (harness.range_cache.leaders[1] == 1) is (type(refusal) is BelowSafePoint)


def test_put_attempts_share_txn_id_and_created_ts():
    harness, database = scripted_database(None, TimestampPushed(), NotLeader(1, 3), Busy(), Committed(9 << 16))
    harness.router.observe_timestamp(5 << 16)
    assert with_leader(harness).run(database.put(b"k", b"v")) == 9 << 16
    assert len({(each.txn_id, each.created_ts) for each in puts(harness)}) == 1 and len(puts(harness)) == 5
    assert puts(harness)[0].created_ts == 5 << 16


@pytest.mark.parametrize("latest_ts", [0, 5 << 16])
def test_new_or_idle_client_fetches_a_timestamp_before_a_put(latest_ts: int):
    """With an old created_ts the put could not be rolled back, and replicas would scan all versions since then."""
    harness, database = scripted_database(Committed(20 << 16), Committed(30 << 16))
    harness.router.observe_timestamp(latest_ts)
    with_leader(harness).coroutines.step(TIMESTAMP_STALE_SECONDS + 0.5)
    harness.run(database.put(b"k", b"v"))
    harness.run(database.put(b"k", b"v"))
    assert [each.created_ts for each in puts(harness)] == [10 << 16, 20 << 16]
    assert [type(each.message) for each in harness.sent] == [GetTimestamps, Put, Put]


def test_idle_client_without_a_timestamp_sends_no_put():
    harness = RouterHarness(lambda send: Busy() if type(send.message) is GetTimestamps else None)
    harness.router.observe_timestamp(5 << 16)
    harness.coroutines.step(60.0)
    with pytest.raises(Unavailable):
        harness.run(KvDatabase(harness.router, timeout=3.0).put(b"k", b"v"))
    assert not puts(harness)


def test_each_put_gets_its_own_txn_id():
    harness, database = scripted_database(Committed(1), Committed(2))
    with_leader(harness).run(database.put(b"k", b"v"))
    harness.run(database.delete(b"k"))
    assert len({each.txn_id for each in puts(harness)}) == 2
    assert puts(harness)[1].value is None


def test_f4_too_old_put_restarts_with_the_returned_timestamp():
    harness, database = scripted_database(StartTsTooOld(49 << 16), StartTsTooOld(50 << 16), Committed(51 << 16))
    assert with_leader(harness).run(database.put(b"k", b"v")) == 51 << 16
    first, second = puts(harness)[0], puts(harness)[-1]
    assert first.txn_id != second.txn_id and second.created_ts == 50 << 16


def test_f4_too_old_ambiguous_put_is_rolled_back_first():
    harness, database = scripted_database(None, StartTsTooOld(50 << 16), RolledBack(), Committed(51 << 16))
    assert with_leader(harness).run(database.put(b"k", b"v")) == 51 << 16
    (rollback,) = harness.messages(RollbackKey)
    assert (rollback.txn_id, rollback.start_ts, rollback.is_primary) == (
        puts(harness)[0].txn_id,
        puts(harness)[0].created_ts,
        False,
    )


def test_refused_rollback_means_the_put_committed():
    harness, database = scripted_database(None, StartTsTooOld(50 << 16), RollbackRefused(40 << 16))
    assert with_leader(harness).run(database.put(b"k", b"v")) == 40 << 16


def test_unanswered_rollback_raises_outcome_unknown():
    harness, database = scripted_database(None, StartTsTooOld(50 << 16), *[None] * 20)
    with pytest.raises(OutcomeUnknown):
        with_leader(harness).run(database.put(b"k", b"v"))
    assert len({each.txn_id for each in puts(harness)}) == 1


def test_no_reply_by_the_deadline_raises_outcome_unknown():
    harness, database = scripted_database(*[None] * 20, timeout=3.0)
    with pytest.raises(OutcomeUnknown):
        with_leader(harness).run(database.put(b"k", b"v"))
    assert harness.coroutines.now < 5.0


def refusing_responder(refusal, first=None):
    """Return a responder that answers every put with `refusal`, except that the first gets `first` if given."""
    count = iter(range(10**6))
    return lambda send: (refusal if next(count) or first is None else first) if type(send.message) is Put else None


def test_put_that_is_always_rejected_raises_unavailable():
    harness = with_leader(RouterHarness(refusing_responder(NotLeader(1, 0))))
    with pytest.raises(Unavailable):
        harness.run(KvDatabase(harness.router, timeout=1.0).put(b"k", b"v"))


def test_refused_read_reports_the_reason():
    harness = with_leader(
        RouterHarness(lambda send: Refused("ask for less") if type(send.message) in (GetRequest, ScanRequest) else None)
    )
    database = KvDatabase(harness.router)
    for read in (database.get(b"k"), database.get_many([b"k"]), database.scan()):
        with pytest.raises(Unavailable, match="ask for less"):
            harness.run(read)


def locked() -> Locked:
    return Locked(Intent(b"\x10k", bytes(16), 1, 1, 1, b"\x10k", (b"\x10k",), True))


def slow_responder(harness: RouterHarness, reply):
    def respond(send):
        harness.coroutines.now += 0.3
        return reply(send) if type(send.message) is Put else None

    return respond


def test_busy_leader_is_reported_as_overloaded():
    harness = with_leader(
        RouterHarness(lambda send: Busy() if type(send.message) in (GetRequest, ScanRequest, Put) else None)
    )
    database = KvDatabase(harness.router, timeout=1.0)
    for operation in (database.get(b"k"), database.scan(), database.put(b"k", b"v")):
        with pytest.raises(Unavailable, match="overloaded"):
            harness.run(operation)


def test_put_locked_until_the_deadline_is_aborted():
    harness = with_leader(RouterHarness(lambda send: None))
    harness.responder = slow_responder(harness, lambda send: locked())
    with pytest.raises(Aborted, match="on key b'k'") as caught:
        harness.run(KvDatabase(harness.router, timeout=2.0).put(b"k", b"v"))
    assert caught.value.key == b"k"


def test_ambiguous_put_locked_until_the_deadline_raises_outcome_unknown():
    harness = with_leader(RouterHarness(lambda send: None))
    harness.router.observe_timestamp(5 << 16)
    harness.responder = slow_responder(harness, lambda send: locked() if len(harness.sent) > 1 else None)
    with pytest.raises(OutcomeUnknown):
        harness.run(KvDatabase(harness.router, timeout=2.0).put(b"k", b"v"))


def test_rolled_back_put_is_aborted():
    harness, database = scripted_database(TxnAborted(), TxnAborted())
    with pytest.raises(Aborted):
        with_leader(harness).run(database.put(b"k", b"v"))


def test_get_with_a_cached_route_is_one_message():
    harness, database = scripted_database(ReadResponse(3 << 16, (b"v",)))
    assert with_leader(harness).run(database.get(b"k")) == b"v"
    assert harness.messages() == [GetRequest((b"\x10k",))]
    assert harness.router.latest_ts == 3 << 16


def test_get_many_starts_again_in_a_transaction_after_a_partial_reply():
    harness, database = scripted_database(ReadResponse(0, (b"old",)), ReadResponse(3 << 16, (b"1", b"2")))
    assert with_leader(harness).run(database.get_many([b"b", b"a", b"b"])) == [b"2", b"1", b"2"]


def test_get_below_the_safe_point_is_retried():
    harness, database = scripted_database(BelowSafePoint(9), BelowSafePoint(9), ReadResponse(3 << 16, (None,)))
    assert with_leader(harness).run(database.get(b"k")) is None


def test_unanswered_get_raises_unavailable():
    harness, database = scripted_database(*[None] * 20, timeout=2.0)
    with pytest.raises(Unavailable):
        with_leader(harness).run(database.get(b"k"))


def test_next_operation_avoids_a_dead_leader():
    harness, database = scripted_database(None, ReadResponse(1, (b"a",)), ReadResponse(2, (b"b",)))
    with_leader(harness).run(database.get(b"k"))
    harness.run(database.get(b"k"))
    nodes = [each.node for each in harness.sent if type(each.message) is GetRequest]
    assert nodes[0] == 1 and nodes[2] == nodes[1] != 1


@pytest.mark.parametrize("key", [b"x" * 4097, b"\0" * 4097, "text", 7])
def test_invalid_key_raises_bad_input(key):
    harness, database = scripted_database()
    for operation in (database.get, database.delete, lambda key: database.put(key, b"")):
        with pytest.raises(BadInput, match=r"key too long|a key must be bytes"):
            harness.run(operation(key))
    assert not harness.sent


def test_invalid_value_is_rejected():
    _, database = scripted_database()
    with pytest.raises(BadInput, match="16777216"):
        database.put(b"k", b"x" * ((16 << 20) + 1))
    with pytest.raises(TypeError):
        database.put(b"k", 7)


# -- Several ranges --------------------------------------------------------------------------------------------------


def make_cluster(seed: int = 1, faults: FaultRates | None = None) -> tuple[InMemoryCluster, KvDatabase]:
    cluster = InMemoryCluster(seed, (b"\x10c", b"\x10e"), faults)
    client = cluster.add_client()
    cluster.wait_for = lambda coroutine: cluster.run_until_done(coroutine, client)
    return cluster, KvDatabase(client.client.router)


def filled_cluster(**options) -> tuple[InMemoryCluster, KvDatabase]:
    cluster, database = make_cluster(**options)
    for name in "abcdef":
        cluster.wait_for(database.put(name.encode(), name.upper().encode()))
    return cluster, database


def test_scan_crosses_ranges_in_both_directions():
    cluster, database = filled_cluster()
    rows = [(name.encode(), name.upper().encode()) for name in "abcdef"]
    assert cluster.wait_for(database.scan()) == rows
    assert cluster.wait_for(database.scan(reverse=True)) == rows[::-1]
    assert cluster.wait_for(database.scan(b"b", b"e")) == rows[1:4]
    assert cluster.wait_for(database.scan(b"b", b"e\0", reverse=True)) == rows[4:0:-1]
    assert cluster.wait_for(database.scan(b"b", limit=3)) == rows[1:4]
    assert cluster.wait_for(database.scan(end=b"e", limit=3, reverse=True)) == rows[3:0:-1]
    assert cluster.wait_for(database.scan(b"e", b"b")) == []


def test_get_many_returns_values_in_request_order():
    cluster, database = filled_cluster()
    assert cluster.wait_for(database.get_many([b"f", b"a", b"x", b"a"])) == [b"F", b"A", None, b"A"]
    assert cluster.wait_for(database.get_many([])) == []


def test_keyspaces_are_isolated():
    cluster, database = filled_cluster()
    other = KvDatabase(database.router, b"\x20")
    cluster.wait_for(other.put(b"a", b"other"))
    assert cluster.wait_for(other.scan()) == [(b"a", b"other")]
    assert cluster.wait_for(database.get(b"a")) == b"A"


def test_bulk_load_writes_all_rows():
    cluster, database = make_cluster()
    rows = [(b"%c%05d" % (97 + number % 6, number), b"v") for number in range(2 * BULK_BATCH_ROWS)]
    assert cluster.wait_for(database.bulk_load(iter(rows))) == len(rows)
    assert cluster.wait_for(database.scan()) == sorted(rows)


def test_bulk_load_fails_on_an_invalid_row():
    cluster, database = make_cluster()
    with pytest.raises(BadInput):
        cluster.wait_for(database.bulk_load([(b"a", b"v"), (b"x" * 5000, b"v")]))


def test_snapshot_reads_the_past_and_rejects_the_future():
    cluster, database = make_cluster()
    first = cluster.wait_for(database.put(b"a", b"1"))
    cluster.wait_for(database.put(b"a", b"2"))
    past = cluster.wait_for(database.snapshot(first))
    assert first | LOGICAL_MAX == past.start_ts
    assert cluster.wait_for(past.get(b"a")) == b"1"
    with pytest.raises(BadInput, match="in the future"):
        cluster.wait_for(database.snapshot(1 << 60))


def test_snapshot_rounds_up_to_the_maximum_logical_timestamp():
    cluster, database = make_cluster()
    writer, reader = database.begin(), database.begin()
    cluster.wait_for(writer.get(b"b"))
    cluster.wait_for(reader.get(b"a"))
    writer.put(b"a", b"1")
    cluster.wait_for(writer.commit())
    past = cluster.wait_for(database.snapshot(reader.timestamp))
    assert reader.timestamp < writer.timestamp <= past.timestamp == reader.timestamp | LOGICAL_MAX
    assert (cluster.wait_for(reader.get(b"a")), cluster.wait_for(past.get(b"a"))) == (None, b"1")


def test_run_retries_aborts_and_keeps_the_priority():
    cluster, database = filled_cluster()
    attempts: list[KvTransaction] = []

    def body(transaction):
        value = yield from transaction.get(b"a")
        attempts.append(transaction)
        if len(attempts) < 3:
            yield from database.put(b"a", b"%d" % len(attempts))
        transaction.put(b"a", value + b"!")
        return value

    assert cluster.wait_for(database.run(body)) == b"2"
    assert len({each.priority for each in attempts}) == 1 and len({each.start_ts for each in attempts}) == 3
    assert cluster.wait_for(database.get(b"a")) == b"2!"


@pytest.mark.parametrize("error", [OutcomeUnknown("?"), Unavailable("-"), KeyError("mine")])
def test_run_does_not_retry_other_errors(error):
    cluster, database = make_cluster()
    attempts = []

    def body(transaction):
        attempts.append(transaction)
        yield from ()
        raise error

    with pytest.raises(type(error)):
        cluster.wait_for(database.run(body))
    assert len(attempts) == 1


def test_run_stops_retrying_at_the_deadline():
    cluster, database = make_cluster()

    def body(transaction):
        yield from ()
        raise Aborted("always")

    before = cluster.now
    with pytest.raises(Aborted):
        cluster.wait_for(database.run(body, 2.0))
    assert 2.0 <= cluster.now - before < 4.0


def test_backoff_grows_to_a_limit():
    waits = [backoff_seconds(failures, lambda: 0.5) for failures in range(40)]
    assert waits == sorted(waits) and waits[-1] == waits[-2] <= 0.5
    assert backoff_seconds(3, lambda: 0.0) < backoff_seconds(3, lambda: 0.9)
