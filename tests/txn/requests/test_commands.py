"""What the scripts cannot show of commands: hand-made timestamps, limits, bytes from outside, one walk for a put."""

from collections.abc import Callable
from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.state_machine import Answer, ApplyResult, Request, Wait
from argosy.ranges.base.config import INTENT_WAIT_SECONDS, KEY_BYTES_MAX, VALUE_BYTES_MAX
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_STEP
from argosy.txn.protocol import replies
from argosy.txn.protocol.config import WAIT_DIE_GRACE_SECONDS
from argosy.txn.requests.gc import CollectGarbage, RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.put import Put
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.ranges.support.fakes import FakeView, standalone_range
from tests.txn.support.range_leader import (
    KEY,
    NOW_TS,
    OTHER_KEY,
    TXN_1,
    TXN_2,
    admit,
    apply_admitted,
    apply_directly,
    class_tag,
    execute,
    make_leader,
    make_request,
)


def write(name: bytes = TXN_1, start: int = NOW_TS, **fields: Any) -> OnePhaseCommit:
    whole: dict[str, Any] = {"reads": (), "spans": (), "writes": ((KEY, b"v"),)} | fields
    return OnePhaseCommit(name, start, start, start, **whole)


def prewrite(name: bytes = TXN_1, start: int = NOW_TS, read: bool = False) -> Prewrite:
    return Prewrite(name, start, start, start, ((KEY, b"v", read),), KEY, (KEY,), True)


# -- Pushed --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("message", [Put(TXN_1, 1, KEY, b"v"), write(), prewrite()])
def test_a_version_at_or_above_the_timestamp_is_pushed_at_application(message: Any) -> None:
    """No leader proposes such an entry, unless it did not know: the state machine decides alone (C2, C3)."""
    for newest, expected in ((NOW_TS, True), (NOW_TS + 1, True), (NOW_TS - 1, False)):
        machine = make_leader()
        machine.mvcc.put_version(encode_key(KEY), newest, TXN_2, b"other")
        assert (type(apply_directly(machine, message, NOW_TS)) is replies.TimestampPushed) == expected
        assert len(machine.mvcc.view.values) == 1 + (not expected)


@pytest.mark.parametrize("message", [Put(TXN_1, 1, KEY, b"v"), write(), prewrite()])
def test_where_the_substeps_are_used_up_the_answer_is_pushed(message: Any) -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(KEY, NOW_TS + LOGICAL_MAX)
    assert admit(machine, message) == Answer(replies.TimestampPushed())
    assert not machine.active_leader_state.in_flight


@pytest.mark.parametrize("message", [Put(TXN_1, NOW_TS, KEY, b"v"), write(reads=(KEY,)), prewrite(read=True)])
def test_every_check_comes_before_the_next_one(message: Any) -> None:
    """C2, C2a, C3: its own version, a bar, a lock, a conflict, pushed. Taken away one by one, the next one shows."""
    machine = make_leader()
    rows, commit = machine.mvcc, NOW_TS + 5
    intent = Intent(KEY, TXN_2, NOW_TS, NOW_TS, NOW_TS + 1, KEY, (KEY,), True)
    rows.put_version(encode_key(KEY), commit, TXN_2, b"")
    rows.put_intent(intent, b"")
    rows.put_rollback_record(KEY, TXN_1, NOW_TS)
    rows.put_version(encode_key(KEY), NOW_TS, TXN_1, b"")
    read = type(message) is not Put
    seen = []
    for take_away in (
        lambda: rows.view.delete(encode_key(KEY), b"\3" + (2**64 - 1 - NOW_TS).to_bytes(8, "big")),
        lambda: rows.view.delete(encode_key(KEY), b"\2\2" + TXN_1),
        lambda: rows.resolve_intent(KEY, TXN_2, 0),
        lambda: None,
    ):
        seen.append(type(apply_directly(machine, message, commit)))
        take_away()
    own = replies.PrewriteResponse if type(message) is Prewrite else replies.Committed
    last = replies.ReadConflict if read else replies.TimestampPushed
    assert seen == [own, replies.TxnAborted, replies.Locked, last]


def test_a_fresh_tick_goes_on_after_pushed() -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(KEY, NOW_TS + LOGICAL_MAX)
    again = OnePhaseCommit(TXN_1, NOW_TS, NOW_TS, NOW_TS + TIMESTAMP_STEP, (), (), ((KEY, b"v"),))
    assert execute(machine, again) == replies.Committed(NOW_TS + TIMESTAMP_STEP)


def test_a_conflict_is_told_before_pushed() -> None:
    machine = make_leader()
    machine.mvcc.put_version(encode_key(KEY), NOW_TS + 5, TXN_2, b"")
    message = write(reads=(KEY,))
    assert message.apply(machine, NOW_TS + 5, 0, ()).reply == replies.ReadConflict(KEY)
    assert prewrite(read=True).apply(machine, NOW_TS + 5, 0, (NOW_TS + 5,)).reply == replies.ReadConflict(KEY)


# -- V -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("read", [KEY, OTHER_KEY])
def test_the_largest_timestamp_over_w_is_that_of_all(read: bytes) -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(read, NOW_TS + 7)
    assert execute(machine, write(writes=((KEY, b"v"), (OTHER_KEY, None)))) == replies.Committed(NOW_TS + 8)
    assert {tail for _, tail in machine.mvcc.view.values} == {b"\3" + (2**64 - 1 - NOW_TS - 8).to_bytes(8, "big")}


@pytest.mark.parametrize("fields", [{"reads": (OTHER_KEY,)}, {"spans": ((OTHER_KEY, OTHER_KEY + b"x"),)}])
def test_a_write_above_s_raises_the_floors_of_what_it_read(fields: Any) -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(KEY, NOW_TS + 7)
    admit(machine, write(**fields))
    assert machine.active_leader_state.max_read_ts(OTHER_KEY) == NOW_TS + 8
    assert machine.active_leader_state.max_read_ts(KEY) == NOW_TS + 7, "what it writes is pending, not read"


@pytest.mark.parametrize("fields", [{"reads": (OTHER_KEY,)}, {"spans": ((USER_SPACE + b"a", USER_SPACE + b"z"),)}])
@pytest.mark.parametrize(
    ("at", "conflicts"), [(NOW_TS, False), (NOW_TS + 1, True), (NOW_TS + 8, True), (NOW_TS + 9, False)]
)
def test_only_versions_between_s_and_c_are_conflicts(fields: Any, at: int, conflicts: bool) -> None:
    machine = make_leader()
    machine.mvcc.put_version(encode_key(OTHER_KEY), at, TXN_2, b"")
    reply = write(**fields).apply(machine, NOW_TS + 8, 0, ()).reply
    assert reply == (replies.ReadConflict(OTHER_KEY) if conflicts else replies.Committed(NOW_TS + 8))


@pytest.mark.parametrize("fields", [{"reads": (OTHER_KEY,)}, {"spans": ((USER_SPACE + b"a", USER_SPACE + b"z"),)}])
@pytest.mark.parametrize(("at", "locks"), [(NOW_TS + 8, True), (NOW_TS + 9, False)])
def test_only_intents_up_to_c_lock_what_was_read(fields: Any, at: int, locks: bool) -> None:
    machine = make_leader()
    intent = Intent(OTHER_KEY, TXN_2, NOW_TS, NOW_TS, at, OTHER_KEY, (OTHER_KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    reply = write(**fields).apply(machine, NOW_TS + 8, 0, ()).reply
    assert reply == (replies.Locked(intent) if locks else replies.Committed(NOW_TS + 8))


@pytest.mark.parametrize("fields", [{"reads": (b"\x01",)}, {"spans": ((OTHER_KEY, b"\xff\xff"),)}])
def test_a_write_above_s_with_reads_elsewhere_is_never_proposed(fields: Any) -> None:
    machine = standalone_range(USER_SPACE)
    with pytest.raises(AssertionError, match="the answer is Above"):
        write(**fields).apply(machine, NOW_TS + 1, 0, ())
    assert write(**fields).apply(machine, NOW_TS, 0, ()).reply == replies.Committed(NOW_TS)


def test_at_exactly_s_nothing_of_v_is_looked_at() -> None:
    """C1."""
    machine = make_leader()
    view = machine.mvcc.view
    assert type(view) is FakeView
    machine.mvcc.put_version(encode_key(OTHER_KEY), NOW_TS - 1, TXN_2, b"")
    message = write(reads=(OTHER_KEY,), spans=((OTHER_KEY, OTHER_KEY + b"x"),))
    assert message.apply(machine, NOW_TS, 0, ()).reply == replies.Committed(NOW_TS)
    assert view.row_iterations == 1, "the first key of W"


@pytest.mark.parametrize("place", [KEY, OTHER_KEY])
def test_an_intent_on_any_key_of_w_locks_all_of_it_at_both_doors(place: bytes) -> None:
    machine = make_leader()
    intent = Intent(place, TXN_2, NOW_TS, NOW_TS, NOW_TS + 9, place, (place,), True)
    machine.mvcc.put_intent(intent, b"")
    message = write(writes=((KEY, b"v"), (OTHER_KEY, b"v")))
    assert admit(machine, message).token == ("intent", place, TXN_2)
    assert message.apply(machine, NOW_TS, 0, ()).reply == replies.Locked(intent)
    assert len(machine.mvcc.view.values) == 1


def test_a_conflict_in_v_is_told_after_a_lock_in_v() -> None:
    machine = make_leader()
    machine.mvcc.put_version(encode_key(KEY), NOW_TS + 1, TXN_2, b"")
    intent = Intent(OTHER_KEY, TXN_2, NOW_TS, NOW_TS, NOW_TS + 2, OTHER_KEY, (OTHER_KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    third = ((USER_SPACE + b"z", b""),)
    for fields in ({"reads": (KEY, OTHER_KEY)}, {"spans": ((USER_SPACE, OTHER_KEY + b"\0"),)}):
        message = write(writes=third, **fields)
        assert message.apply(machine, NOW_TS + 8, 0, ()).reply == replies.Locked(intent)


# -- the hot path --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("keys", [[], [3, 2, 1]])
def test_a_put_walks_over_its_key_once_at_each_door(keys: list[int]) -> None:
    machine = make_leader()
    view = machine.mvcc.view
    assert type(view) is FakeView
    for at in keys:
        machine.mvcc.put_version(encode_key(KEY), at, TXN_2, b"")
    request = make_request(machine, Put(TXN_1, TIMESTAMP_STEP, KEY, b"v"))
    proposal = machine.admit(request, 0.0)
    assert view.row_iterations == 1
    apply_admitted(machine, [(proposal, request)])
    assert view.row_iterations == 2


def test_nothing_is_closed_before_the_first_collection_for_whoever_knows_no_tick() -> None:
    machine = make_leader()
    assert execute(machine, Put(TXN_1, 0, KEY, b"v")) == replies.Committed(NOW_TS)
    machine.raise_min_start_ts(1)
    assert execute(machine, Put(TXN_2, 0, KEY, b"v")) == replies.StartTsTooOld(NOW_TS)
    assert apply_directly(machine, Put(TXN_2, 0, KEY, b"v"), NOW_TS + 1) == replies.StartTsTooOld(NOW_TS)


def test_a_follower_gives_no_wait_with_locked() -> None:
    machine = make_leader()
    intent = Intent(KEY, TXN_2, NOW_TS, NOW_TS, NOW_TS, KEY, (KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    assert write().apply(machine, NOW_TS, 0, ()).wait is not None
    machine.on_step_down()
    assert write().apply(machine, NOW_TS, 0, ()) == ApplyResult(replies.Locked(intent))


@pytest.mark.parametrize(
    ("age", "name", "older"), [(NOW_TS - 1, TXN_2, True), (NOW_TS, TXN_1, True), (NOW_TS, b"3" * 16, False)]
)
def test_a_prewrite_waits_long_for_a_younger_and_a_grace_for_an_older_attempt(
    age: int, name: bytes, older: bool
) -> None:
    """C6; of one age, the id decides. The grace is counted from the arrival of the copy."""
    machine = make_leader()
    intent = Intent(KEY, TXN_2 if name != TXN_2 else b"9" * 16, NOW_TS, NOW_TS, NOW_TS, KEY, (KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    message = Prewrite(name, NOW_TS, age, NOW_TS, ((KEY, b"v", False),), KEY, (KEY,), True)
    request = Request(0, 1, 1, 1, encode(message), message, 5.0, 0)
    wait = machine.admit(request, 5.01)
    assert wait.timeout == (INTENT_WAIT_SECONDS if older else pytest.approx(WAIT_DIE_GRACE_SECONDS - 0.01))
    late = machine.admit(request, 5.0 + WAIT_DIE_GRACE_SECONDS)
    assert type(late) is Wait if older else late == Answer(replies.Locked(intent))
    applied = message.apply(machine, 0, 0, (NOW_TS + 1,))
    assert applied.wait is not None and applied.wait.timeout == (
        INTENT_WAIT_SECONDS if older else WAIT_DIE_GRACE_SECONDS
    )


# -- collection ----------------------------------------------------------------------------------------------------


def test_a_collection_goes_on_where_its_limit_ended_it() -> None:
    machine = make_leader()
    for text in (b"a", b"b", b"c"):
        for at in range(1, 6):
            machine.mvcc.put_version(encode_key(USER_SPACE + text), at, TXN_2, b"")
    machine.raise_safe_point(4)
    start: bytes | None = b""
    steps = []
    while start is not None:
        reply = execute(machine, CollectGarbage(start, 2))
        start = reply.resume_key
        steps.append((reply.removed, start))
    assert [removed for removed, _ in steps] == [2, 2, 2, 2, 1]
    assert len(machine.mvcc.view.values) == 6, "of each key the newest at or below 4, and the one above"


def test_a_collection_of_keys_with_nothing_to_remove_moves_on() -> None:
    machine = make_leader()
    for number in range(5):
        machine.mvcc.put_version(encode_key(USER_SPACE + bytes([65 + number])), NOW_TS, TXN_2, b"")
    assert execute(machine, CollectGarbage(b"", 2)) == replies.GcResponse(USER_SPACE + b"C", 0)
    assert execute(machine, CollectGarbage(USER_SPACE + b"C", 2)) == replies.GcResponse(USER_SPACE + b"E", 0)
    assert execute(machine, CollectGarbage(USER_SPACE + b"E", 2)) == replies.GcResponse(None, 0)
    assert not machine.mvcc.view.walks, "that a key is a single value is seen in passing"


# -- bytes from outside --------------------------------------------------------------------------------------------

GOOD: list[Any] = [
    Put(TXN_1, 1, KEY, None),
    Put(TXN_1, 1, KEY, b"v"),
    OnePhaseCommit(TXN_1, 1, 2, 3, (KEY,), ((KEY, OTHER_KEY),), ((KEY, b"v"), (OTHER_KEY, None))),
    Prewrite(TXN_1, 1, 2, 3, ((KEY, b"v", True), (OTHER_KEY, None, False)), KEY, (KEY, OTHER_KEY), True),
    Prewrite(TXN_1, 1, 2, 3, ((OTHER_KEY, None, False),), KEY, (), True),
    RollbackKey(KEY, TXN_1, 1, True),
    PutTxnRecord(KEY, TXN_1, 1, 0, False),
    ResolveIntents((KEY, OTHER_KEY), TXN_1 * 2, (0, 0), 1),
    RaiseMinStartTs(5),
    RaiseSafePoint(5),
    CollectGarbage(b"", 7),
    replies.Committed(5),
    replies.TxnAborted(),
    replies.Locked(Intent(KEY, TXN_1, 1, 2, 3, KEY, (KEY, OTHER_KEY), True)),
    replies.ReadConflict(KEY),
    replies.TimestampPushed(),
    replies.OnePhaseRejected(),
    replies.RefreshResume(KEY),
    replies.StartTsTooOld(5),
    replies.PrewriteResponse((5, 6)),
    replies.RolledBack(),
    replies.RollbackRefused(5),
    replies.TxnRecordResponse(5),
    replies.IntentMissing(),
    replies.GcResponse(None, 5),
]


@pytest.mark.parametrize("message", GOOD, ids=lambda message: type(message).__name__)
def test_messages_survive_the_wire(message: Any) -> None:
    assert decode(encode(message)) == message


BAD: list[tuple[Callable[..., Any], tuple[Any, ...]]] = [
    (Put, (b"short", 1, KEY, None)),
    (Put, (TXN_1, -1, KEY, None)),
    (Put, (TXN_1, "1", KEY, None)),
    (Put, ("1" * 16, 1, KEY, None)),
    (Put, (TXN_1, 1, b"", None)),
    (Put, (TXN_1, 1, "k", None)),
    (Put, (TXN_1, 1, USER_SPACE + b"k" * (KEY_BYTES_MAX + 1), None)),
    (Put, (TXN_1, 1, USER_SPACE + b"\0" * KEY_BYTES_MAX, None)),
    (Put, (TXN_1, 1, KEY, b"v" * (VALUE_BYTES_MAX + 1))),
    (Put, (TXN_1, 1, KEY, 5)),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (), ())),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (), ((OTHER_KEY, b""), (KEY, b"")))),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (), ((KEY, b""), (KEY, b"")))),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (), {(KEY, b""): 1})),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (), ({KEY: 1, b"v": 2},))),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (), ((KEY, 5),))),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (5,), (), ((KEY, b""),))),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), (KEY,), ((KEY, b""),))),
    (OnePhaseCommit, (TXN_1, 1, 1, 1, (), ((KEY, b""),), ((KEY, b""),))),
    (OnePhaseCommit, (TXN_1, 1, None, 1, (), (), ((KEY, b""),))),
    (Prewrite, (TXN_1, 1, 1, 1, ((KEY, b"", 1),), KEY, (KEY,), True)),
    (Prewrite, (TXN_1, 1, 1, 1, ((KEY, b""),), KEY, (KEY,), True)),
    (Prewrite, (TXN_1, 1, 1, 1, ((KEY, b"", True),), KEY, (), True)),
    (Prewrite, (TXN_1, 1, 1, 1, ((OTHER_KEY, b"", True),), KEY, (KEY, OTHER_KEY), True)),
    (Prewrite, (TXN_1, 1, 1, 1, ((KEY, b"", True),), KEY, (OTHER_KEY,), True)),
    (RollbackKey, (KEY, TXN_1, 1, 1)),
    (PutTxnRecord, (KEY, TXN_1, 1, -1, True)),
    (ResolveIntents, ((), TXN_1, 1, 1)),
    (ResolveIntents, ((OTHER_KEY, KEY), TXN_1, 1, 1)),
    (RaiseMinStartTs, ("5",)),
    (RaiseSafePoint, (-1,)),
    (CollectGarbage, (b"", 0)),
    (CollectGarbage, (b"", 10**9)),
]


@pytest.mark.parametrize(("make", "fields"), BAD)
def test_what_nobody_should_send_is_malformed(make: Any, fields: tuple[Any, ...]) -> None:
    with pytest.raises(Malformed):
        decode(encode((class_tag(make), *fields)))


def test_a_message_beyond_a_limit_is_refused() -> None:
    with pytest.raises(ValueError, match="a key and value within their limits"):
        Put(TXN_1, 1, KEY, b"v" * (VALUE_BYTES_MAX + 1)).check()
    with pytest.raises(ValueError, match="keys and values within the limits"):
        write(writes=((KEY, b"v" * (VALUE_BYTES_MAX + 1)),)).check()
