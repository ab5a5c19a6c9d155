"""What a caller is told of one-shots (C2a, F2 to F4), and what database operations do over several ranges."""

import pytest

from argosy.node.protocol.messages import Busy, NotLeader, Refused
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.ranges.routing.router import TIMESTAMP_STALE_SECONDS
from argosy.txn.client.database import BULK_BATCH_ROWS, KvDatabase, backoff_seconds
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
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.resolve import RollbackKey
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder
from tests.txn.support.in_memory_cluster import FaultRates, InMemoryCluster


def played(*replies, **options) -> tuple[RouterHarness, KvDatabase]:
    stage = RouterHarness(scripted_responder(*replies))
    return stage, KvDatabase(stage.router, **options)


def puts(stage: RouterHarness) -> list[Put]:
    return stage.messages(Put)


def led(stage: RouterHarness) -> RouterHarness:
    stage.range_cache.set_leader(1, 1)
    return stage


def test_the_same_on_another_space_asks_as_the_first_one_does():
    stage, database = played(Committed(77 << 16), timeout=3.0)
    other = database.with_keyspace(b"\x20")
    assert led(stage).run(other.put(b"k", b"v")) == 77 << 16
    assert puts(stage)[0].key == b"\x20k"
    assert (other.router, other.timeout) == (database.router, 3.0)
    assert database.keyspace.prefix == b"\x10"


def test_a_put_with_a_known_route_is_one_message():
    stage, database = played(Committed(77 << 16))
    stage.router.observe_timestamp(5 << 16)
    assert led(stage).run(database.put(b"k", b"v")) == 77 << 16
    assert len(stage.sent) == 1 and stage.sent[0].node == 1
    assert (puts(stage)[0].key, puts(stage)[0].value) == (b"\x10k", b"v")
    assert stage.router.latest_ts == 77 << 16


def test_two_keys_of_one_range_are_one_message():
    stage, database = played(ReadResponse(77 << 16, (b"1", None)))
    assert led(stage).run(database.get_pair(b"b", b"a")) == (b"1", None)
    assert [(each.write_keys, each.read_ts) for each in stage.messages()] == [((b"\x10b", b"\x10a"), 0)]
    assert stage.router.latest_ts == 77 << 16


def test_two_keys_of_two_ranges_or_without_a_known_leader_are_no_message():
    stage = RouterHarness(scripted_responder(), make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    assert stage.run(KvDatabase(stage.router).get_pair(b"a", b"b")) is None
    for group in (1, 2):
        stage.range_cache.set_leader(group, 2)
    assert stage.run(KvDatabase(stage.router).get_pair(b"a", b"c")) is None
    assert stage.run(KvDatabase(stage.router).get_pair(b"c", b"a")) is None
    assert stage.run(KvDatabase(stage.router, nearest=True).get_pair(b"a", b"b")) is None


@pytest.mark.parametrize("refusal", [None, NotLeader(1, 3), BelowSafePoint(5)])
def test_two_keys_that_one_message_does_not_bring_are_not_asked_for_again(refusal):
    stage, database = played(refusal)
    assert led(stage).run(database.get_pair(b"a", b"b")) is None
    assert (stage.range_cache.leaders[1] == 1) is (type(refusal) is BelowSafePoint)


def test_every_copy_has_the_same_id_and_born():
    stage, database = played(None, TimestampPushed(), NotLeader(1, 3), Busy(), Committed(9 << 16))
    stage.router.observe_timestamp(5 << 16)
    assert led(stage).run(database.put(b"k", b"v")) == 9 << 16
    assert len({(each.txn_id, each.created_ts) for each in puts(stage)}) == 1 and len(puts(stage)) == 5
    assert puts(stage)[0].created_ts == 5 << 16


@pytest.mark.parametrize("told", [0, 5 << 16])
def test_who_has_rested_or_begins_asks_for_a_tick_before_it_makes_an_id(told: int):
    """With an old one nobody could bar the put, and a replica would look through all versions of the key since then."""
    stage, database = played(Committed(20 << 16), Committed(30 << 16))
    stage.router.observe_timestamp(told)
    led(stage).coroutines.step(TIMESTAMP_STALE_SECONDS + 0.5)
    stage.run(database.put(b"k", b"v"))
    stage.run(database.put(b"k", b"v"))
    assert [each.created_ts for each in puts(stage)] == [10 << 16, 20 << 16]
    assert [type(each.message) for each in stage.sent] == [GetTimestamps, Put, Put]


def test_who_has_rested_and_is_given_no_tick_has_written_nothing():
    stage = RouterHarness(lambda send: Busy() if type(send.message) is GetTimestamps else None)
    stage.router.observe_timestamp(5 << 16)
    stage.coroutines.step(60.0)
    with pytest.raises(Unavailable):
        stage.run(KvDatabase(stage.router, timeout=3.0).put(b"k", b"v"))
    assert not puts(stage)


def test_two_puts_have_two_ids():
    stage, database = played(Committed(1), Committed(2))
    led(stage).run(database.put(b"k", b"v"))
    stage.run(database.delete(b"k"))
    assert len({each.txn_id for each in puts(stage)}) == 2
    assert puts(stage)[1].value is None


def test_a_put_that_f4_refuses_is_made_anew_from_the_tick_it_is_told():
    stage, database = played(StartTsTooOld(49 << 16), StartTsTooOld(50 << 16), Committed(51 << 16))
    assert led(stage).run(database.put(b"k", b"v")) == 51 << 16
    first, second = puts(stage)[0], puts(stage)[-1]
    assert first.txn_id != second.txn_id and second.created_ts == 50 << 16


def test_a_put_that_f4_refuses_while_a_copy_is_open_is_barred_first():
    stage, database = played(None, StartTsTooOld(50 << 16), RolledBack(), Committed(51 << 16))
    assert led(stage).run(database.put(b"k", b"v")) == 51 << 16
    (bar,) = stage.messages(RollbackKey)
    assert (bar.txn_id, bar.start_ts, bar.is_primary) == (puts(stage)[0].txn_id, puts(stage)[0].created_ts, False)


def test_an_open_copy_that_cannot_be_barred_was_carried_out():
    stage, database = played(None, StartTsTooOld(50 << 16), RollbackRefused(40 << 16))
    assert led(stage).run(database.put(b"k", b"v")) == 40 << 16


def test_an_open_copy_that_nobody_bars_is_unknown():
    stage, database = played(None, StartTsTooOld(50 << 16), *[None] * 20)
    with pytest.raises(OutcomeUnknown):
        led(stage).run(database.put(b"k", b"v"))
    assert len({each.txn_id for each in puts(stage)}) == 1


def test_silence_at_the_deadline_is_unknown():
    stage, database = played(*[None] * 20, timeout=3.0)
    with pytest.raises(OutcomeUnknown):
        led(stage).run(database.put(b"k", b"v"))
    assert stage.coroutines.now < 5.0


def refusing(refusal, first=None):
    """Answers every put like this, but for the first."""
    count = iter(range(10**6))
    return lambda send: (refusal if next(count) or first is None else first) if type(send.message) is Put else None


def test_refusals_alone_say_that_nothing_was_written():
    stage = led(RouterHarness(refusing(NotLeader(1, 0))))
    with pytest.raises(Unavailable):
        stage.run(KvDatabase(stage.router, timeout=1.0).put(b"k", b"v"))


def test_who_is_refused_a_read_is_told_why():
    stage = led(
        RouterHarness(
            lambda send: Refused("ask for less") if type(send.message) in (ReadRequest, ScanRequest) else None
        )
    )
    database = KvDatabase(stage.router)
    for reading in (database.get(b"k"), database.get_many([b"k"]), database.scan()):
        with pytest.raises(Unavailable, match="ask for less"):
            stage.run(reading)


def locked() -> Locked:
    return Locked(Intent(b"\x10k", bytes(16), 1, 1, 1, b"\x10k", (b"\x10k",), True))


def slowly(stage: RouterHarness, reply):
    def answer(send):
        stage.coroutines.now += 0.3
        return reply(send) if type(send.message) is Put else None

    return answer


def test_who_meets_a_busy_leader_to_the_end_is_told_so():
    stage = led(RouterHarness(lambda send: Busy() if type(send.message) in (ReadRequest, ScanRequest, Put) else None))
    database = KvDatabase(stage.router, timeout=1.0)
    for work in (database.get(b"k"), database.scan(), database.put(b"k", b"v")):
        with pytest.raises(Unavailable, match="too much to do"):
            stage.run(work)


def test_locks_to_the_end_are_aborted_if_every_copy_was_answered():
    stage = led(RouterHarness(lambda send: None))
    stage.responder = slowly(stage, lambda send: locked())
    with pytest.raises(Aborted):
        stage.run(KvDatabase(stage.router, timeout=2.0).put(b"k", b"v"))


def test_locks_to_the_end_are_unknown_while_a_copy_is_open():
    stage = led(RouterHarness(lambda send: None))
    stage.router.observe_timestamp(5 << 16)
    stage.responder = slowly(stage, lambda send: locked() if len(stage.sent) > 1 else None)
    with pytest.raises(OutcomeUnknown):
        stage.run(KvDatabase(stage.router, timeout=2.0).put(b"k", b"v"))


def test_a_barred_put_is_aborted():
    stage, database = played(TxnAborted(), TxnAborted())
    with pytest.raises(Aborted):
        led(stage).run(database.put(b"k", b"v"))


def test_a_get_with_a_known_route_is_one_message():
    stage, database = played(ReadResponse(3 << 16, (b"v",)))
    assert led(stage).run(database.get(b"k")) == b"v"
    assert stage.messages() == [ReadRequest((b"\x10k",), 0)]
    assert stage.router.latest_ts == 3 << 16


def test_a_get_whose_time_was_collected_is_sent_again():
    stage, database = played(BelowSafePoint(9), BelowSafePoint(9), ReadResponse(3 << 16, (None,)))
    assert led(stage).run(database.get(b"k")) is None


def test_a_get_that_nobody_answers_is_unavailable():
    stage, database = played(*[None] * 20, timeout=2.0)
    with pytest.raises(Unavailable):
        led(stage).run(database.get(b"k"))


def test_a_dead_leader_is_not_asked_again_by_the_next_operation():
    stage, database = played(None, ReadResponse(1, (b"a",)), ReadResponse(2, (b"b",)))
    led(stage).run(database.get(b"k"))
    stage.run(database.get(b"k"))
    asked = [each.node for each in stage.sent if type(each.message) is ReadRequest]
    assert asked[0] == 1 and asked[2] == asked[1] != 1


@pytest.mark.parametrize("key", [b"x" * 401, b"\0" * 201, "text", 7])
def test_a_key_beyond_the_limit_is_named(key):
    stage, database = played()
    for operation in (database.get, database.delete, lambda key: database.put(key, b"")):
        with pytest.raises(BadInput, match="a key"):
            stage.run(operation(key))
    assert not stage.sent


def test_a_value_beyond_the_limit_is_named():
    _, database = played()
    with pytest.raises(BadInput, match="1048576"):
        database.put(b"k", b"x" * ((1 << 20) + 1))
    with pytest.raises(TypeError):
        database.put(b"k", 7)


# -- over several ranges -----------------------------------------------------------------------------------------------


def cluster(seed: int = 1, faults: FaultRates | None = None) -> tuple[InMemoryCluster, KvDatabase]:
    world = InMemoryCluster(seed, (b"\x10c", b"\x10e"), faults)
    person = world.add_client()
    world.wait_for = lambda flow: world.run_until_done(flow, person)
    return world, KvDatabase(person.client.router)


def filled(**options) -> tuple[InMemoryCluster, KvDatabase]:
    world, database = cluster(**options)
    for name in "abcdef":
        world.wait_for(database.put(name.encode(), name.upper().encode()))
    return world, database


def test_scans_walk_over_ranges_in_both_directions():
    world, database = filled()
    rows = [(name.encode(), name.upper().encode()) for name in "abcdef"]
    assert world.wait_for(database.scan()) == rows
    assert world.wait_for(database.scan(reverse=True)) == rows[::-1]
    assert world.wait_for(database.scan(b"b", b"e")) == rows[1:4]
    assert world.wait_for(database.scan(b"b", b"e\0", reverse=True)) == rows[4:0:-1]
    assert world.wait_for(database.scan(b"b", limit=3)) == rows[1:4]
    assert world.wait_for(database.scan(end=b"e", limit=3, reverse=True)) == rows[3:0:-1]
    assert world.wait_for(database.scan(b"e", b"b")) == []


def test_many_keys_come_in_the_order_asked():
    world, database = filled()
    assert world.wait_for(database.get_many([b"f", b"a", b"x", b"a"])) == [b"F", b"A", None, b"A"]
    assert world.wait_for(database.get_many([])) == []


def test_spaces_do_not_see_each_other():
    world, database = filled()
    other = KvDatabase(database.router, b"\x20")
    world.wait_for(other.put(b"a", b"other"))
    assert world.wait_for(other.scan()) == [(b"a", b"other")]
    assert world.wait_for(database.get(b"a")) == b"A"


def test_a_load_writes_everything():
    world, database = cluster()
    rows = [(b"%c%05d" % (97 + number % 6, number), b"v") for number in range(2 * BULK_BATCH_ROWS)]
    assert world.wait_for(database.bulk_load(iter(rows))) == len(rows)
    assert world.wait_for(database.scan()) == sorted(rows)


def test_a_load_ends_with_what_it_cannot_write():
    world, database = cluster()
    with pytest.raises(BadInput):
        world.wait_for(database.bulk_load([(b"a", b"v"), (b"x" * 500, b"v")]))


def test_a_past_time_is_read_as_it_was_and_a_future_one_refused():
    world, database = cluster()
    first = world.wait_for(database.put(b"a", b"1"))
    world.wait_for(database.put(b"a", b"2"))
    past = world.wait_for(database.snapshot(first))
    assert first | LOGICAL_MAX == past.start_ts
    assert world.wait_for(past.get(b"a")) == b"1"
    with pytest.raises(BadInput, match="not come"):
        world.wait_for(database.snapshot(1 << 60))


def test_a_snapshot_shows_a_later_commit_of_the_same_tick_and_says_where_it_stands():
    world, database = cluster()
    writer, reader = database.begin(), database.begin()
    world.wait_for(writer.get(b"b"))
    world.wait_for(reader.get(b"a"))
    writer.put(b"a", b"1")
    world.wait_for(writer.commit())
    past = world.wait_for(database.snapshot(reader.timestamp))
    assert reader.timestamp < writer.timestamp <= past.timestamp == reader.timestamp | LOGICAL_MAX
    assert (world.wait_for(reader.get(b"a")), world.wait_for(past.get(b"a"))) == (None, b"1")


def test_only_what_was_aborted_is_tried_again_and_keeps_its_age():
    world, database = filled()
    tried: list[KvTransaction] = []

    def body(transaction):
        value = yield from transaction.get(b"a")
        tried.append(transaction)
        if len(tried) < 3:
            yield from database.put(b"a", b"%d" % len(tried))
        transaction.put(b"a", value + b"!")
        return value

    assert world.wait_for(database.run(body)) == b"2"
    assert len({each.priority for each in tried}) == 1 and len({each.start_ts for each in tried}) == 3
    assert world.wait_for(database.get(b"a")) == b"2!"


@pytest.mark.parametrize("error", [OutcomeUnknown("?"), Unavailable("-"), KeyError("mine")])
def test_nothing_else_is_tried_again(error):
    world, database = cluster()
    tried = []

    def body(transaction):
        tried.append(transaction)
        yield from ()
        raise error

    with pytest.raises(type(error)):
        world.wait_for(database.run(body))
    assert len(tried) == 1


def test_trying_again_ends_at_the_deadline():
    world, database = cluster()

    def body(transaction):
        yield from ()
        raise Aborted("for ever")

    before = world.now
    with pytest.raises(Aborted):
        world.wait_for(database.run(body, 2.0))
    assert 2.0 <= world.now - before < 4.0


def test_backoff_grows_to_a_limit():
    waits = [backoff_seconds(failures, lambda: 0.5) for failures in range(40)]
    assert waits == sorted(waits) and waits[-1] == waits[-2] <= 0.5
    assert backoff_seconds(3, lambda: 0.0) < backoff_seconds(3, lambda: 0.9)
