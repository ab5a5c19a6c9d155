"""Command behavior that golden scripts cannot show: crafted timestamps, limits, malformed input and lookup counts."""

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
from argosy.txn.requests.clear import ClearSpan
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


def write(txn_id: bytes = TXN_1, start_ts: int = NOW_TS, **fields: Any) -> OnePhaseCommit:
    all_fields: dict[str, Any] = {"reads": (), "spans": (), "writes": ((KEY, b"v"),)} | fields
    return OnePhaseCommit(txn_id, start_ts, start_ts, start_ts, **all_fields)


def prewrite(txn_id: bytes = TXN_1, start_ts: int = NOW_TS, read: bool = False) -> Prewrite:
    return Prewrite(txn_id, start_ts, start_ts, start_ts, ((KEY, b"v", read),), KEY, (KEY,), True)


# -- TimestampPushed -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("message", [Put(TXN_1, 1, KEY, b"v"), write(), prewrite()])
def test_version_at_or_above_commit_ts_pushes_at_apply(message: Any) -> None:
    """A leader that knew of the version would not propose this entry, but apply must decide alone (rules C2, C3)."""
    for newest, expected in ((NOW_TS, True), (NOW_TS + 1, True), (NOW_TS - 1, False)):
        machine = make_leader()
        machine.mvcc.put_version(encode_key(KEY), newest, TXN_2, b"other")
        assert (type(apply_directly(machine, message, NOW_TS)) is replies.TimestampPushed) == expected
        assert len(machine.mvcc.view.values) == 1 + (not expected)


@pytest.mark.parametrize("message", [Put(TXN_1, 1, KEY, b"v"), write(), prewrite()])
def test_exhausted_logical_timestamps_push_at_admission(message: Any) -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(KEY, NOW_TS + LOGICAL_MAX)
    assert admit(machine, message) == Answer(replies.TimestampPushed())
    assert not machine.active_leader_state.in_flight


@pytest.mark.parametrize("message", [Put(TXN_1, NOW_TS, KEY, b"v"), write(reads=(KEY,)), prewrite(read=True)])
def test_apply_checks_run_in_the_specified_order(message: Any) -> None:
    """The order is own version, rollback record, foreign intent, read conflict, push (rules C2, C2a, C3).

    Removing each cause in turn reveals the next.
    """
    machine = make_leader()
    mvcc, commit_ts = machine.mvcc, NOW_TS + 5
    intent = Intent(KEY, TXN_2, NOW_TS, NOW_TS, NOW_TS + 1, KEY, (KEY,), True)
    mvcc.put_version(encode_key(KEY), commit_ts, TXN_2, b"")
    mvcc.put_intent(intent, b"")
    mvcc.put_rollback_record(KEY, TXN_1, NOW_TS)
    mvcc.put_version(encode_key(KEY), NOW_TS, TXN_1, b"")
    read = type(message) is not Put
    seen = []
    for remove_cause in (
        lambda: mvcc.view.delete(encode_key(KEY), b"\3" + (2**64 - 1 - NOW_TS).to_bytes(8, "big")),
        lambda: mvcc.view.delete(encode_key(KEY), b"\2\2" + TXN_1),
        lambda: mvcc.resolve_intent(KEY, TXN_2, 0),
        lambda: None,
    ):
        seen.append(type(apply_directly(machine, message, commit_ts)))
        remove_cause()
    own = replies.PrewriteResponse if type(message) is Prewrite else replies.Committed
    last = replies.ReadConflict if read else replies.TimestampPushed
    assert seen == [own, replies.TxnAborted, replies.Locked, last]


def test_fresh_min_commit_ts_succeeds_after_a_push() -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(KEY, NOW_TS + LOGICAL_MAX)
    retry = OnePhaseCommit(TXN_1, NOW_TS, NOW_TS, NOW_TS + TIMESTAMP_STEP, (), (), ((KEY, b"v"),))
    assert execute(machine, retry) == replies.Committed(NOW_TS + TIMESTAMP_STEP)


def test_read_conflict_takes_precedence_over_a_push() -> None:
    machine = make_leader()
    machine.mvcc.put_version(encode_key(KEY), NOW_TS + 5, TXN_2, b"")
    message = write(reads=(KEY,))
    assert message.apply(machine, NOW_TS + 5, 0, ()).reply == replies.ReadConflict(KEY)
    assert prewrite(read=True).apply(machine, NOW_TS + 5, 0, (NOW_TS + 5,)).reply == replies.ReadConflict(KEY)


# -- Read set --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("read", [KEY, OTHER_KEY])
def test_all_keys_commit_at_the_highest_key_commit_ts(read: bytes) -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(read, NOW_TS + 7)
    assert execute(machine, write(writes=((KEY, b"v"), (OTHER_KEY, None)))) == replies.Committed(NOW_TS + 8)
    assert {tail for _, tail in machine.mvcc.view.values} == {b"\3" + (2**64 - 1 - NOW_TS - 8).to_bytes(8, "big")}


@pytest.mark.parametrize("fields", [{"reads": (OTHER_KEY,)}, {"spans": ((OTHER_KEY, OTHER_KEY + b"x"),)}])
def test_commit_above_start_ts_records_its_reads_in_timestamp_cache(fields: Any) -> None:
    machine = make_leader()
    machine.active_leader_state.record_read(KEY, NOW_TS + 7)
    admit(machine, write(**fields))
    assert machine.active_leader_state.max_read_ts(OTHER_KEY) == NOW_TS + 8
    assert machine.active_leader_state.max_read_ts(KEY) == NOW_TS + 7, (
        "a written key is registered as in flight, not as read"
    )


@pytest.mark.parametrize("fields", [{"reads": (OTHER_KEY,)}, {"spans": ((USER_SPACE + b"a", USER_SPACE + b"z"),)}])
@pytest.mark.parametrize(
    ("ts", "conflicts"), [(NOW_TS, False), (NOW_TS + 1, True), (NOW_TS + 8, True), (NOW_TS + 9, False)]
)
def test_only_versions_between_start_ts_and_commit_ts_conflict(fields: Any, ts: int, conflicts: bool) -> None:
    machine = make_leader()
    machine.mvcc.put_version(encode_key(OTHER_KEY), ts, TXN_2, b"")
    reply = write(**fields).apply(machine, NOW_TS + 8, 0, ()).reply
    assert reply == (replies.ReadConflict(OTHER_KEY) if conflicts else replies.Committed(NOW_TS + 8))


@pytest.mark.parametrize("fields", [{"reads": (OTHER_KEY,)}, {"spans": ((USER_SPACE + b"a", USER_SPACE + b"z"),)}])
@pytest.mark.parametrize(("ts", "locks"), [(NOW_TS + 8, True), (NOW_TS + 9, False)])
def test_only_intents_up_to_commit_ts_lock_the_read_set(fields: Any, ts: int, locks: bool) -> None:
    machine = make_leader()
    intent = Intent(OTHER_KEY, TXN_2, NOW_TS, NOW_TS, ts, OTHER_KEY, (OTHER_KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    reply = write(**fields).apply(machine, NOW_TS + 8, 0, ()).reply
    assert reply == (replies.Locked(intent) if locks else replies.Committed(NOW_TS + 8))


@pytest.mark.parametrize("fields", [{"reads": (b"\x01",)}, {"spans": ((OTHER_KEY, b"\xff\xff"),)}])
def test_applying_a_pushed_commit_with_remote_reads_fails_an_assertion(fields: Any) -> None:
    machine = standalone_range(USER_SPACE)
    with pytest.raises(AssertionError, match="must be rejected at admission"):
        write(**fields).apply(machine, NOW_TS + 1, 0, ())
    assert write(**fields).apply(machine, NOW_TS, 0, ()).reply == replies.Committed(NOW_TS)


def test_commit_at_start_ts_skips_the_read_set() -> None:
    """If commit_ts equals start_ts, the read set needs no check (rule C1)."""
    machine = make_leader()
    view = machine.mvcc.view
    assert type(view) is FakeView
    machine.mvcc.put_version(encode_key(OTHER_KEY), NOW_TS - 1, TXN_2, b"", replaced_bytes=0)
    message = write(reads=(OTHER_KEY,), spans=((OTHER_KEY, OTHER_KEY + b"x"),))
    assert message.apply(machine, NOW_TS, 0, ()).reply == replies.Committed(NOW_TS)
    assert view.row_iterations == 1, "only the first key of the write set is looked up"


@pytest.mark.parametrize("key", [KEY, OTHER_KEY])
def test_intent_on_any_written_key_blocks_admission_and_apply(key: bytes) -> None:
    machine = make_leader()
    intent = Intent(key, TXN_2, NOW_TS, NOW_TS, NOW_TS + 9, key, (key,), True)
    machine.mvcc.put_intent(intent, b"")
    message = write(writes=((KEY, b"v"), (OTHER_KEY, b"v")))
    assert admit(machine, message).token == ("intent", key, TXN_2)
    assert message.apply(machine, NOW_TS, 0, ()).reply == replies.Locked(intent)
    assert len(machine.mvcc.view.values) == 1


def test_intent_in_the_read_set_takes_precedence_over_a_conflict() -> None:
    machine = make_leader()
    machine.mvcc.put_version(encode_key(KEY), NOW_TS + 1, TXN_2, b"")
    intent = Intent(OTHER_KEY, TXN_2, NOW_TS, NOW_TS, NOW_TS + 2, OTHER_KEY, (OTHER_KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    third = ((USER_SPACE + b"z", b""),)
    for fields in ({"reads": (KEY, OTHER_KEY)}, {"spans": ((USER_SPACE, OTHER_KEY + b"\0"),)}):
        message = write(writes=third, **fields)
        assert message.apply(machine, NOW_TS + 8, 0, ()).reply == replies.Locked(intent)


# -- Hot path --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("keys", [[], [3, 2, 1]])
def test_put_iterates_its_key_once_at_admission_and_at_apply(keys: list[int]) -> None:
    machine = make_leader()
    view = machine.mvcc.view
    assert type(view) is FakeView
    for ts in keys:
        machine.mvcc.put_version(encode_key(KEY), ts, TXN_2, b"", replaced_bytes=0)
    request = make_request(machine, Put(TXN_1, TIMESTAMP_STEP, KEY, b"v"))
    proposal = machine.admit(request, 0.0)
    assert view.row_iterations == 1
    apply_admitted(machine, [(proposal, request)])
    assert view.row_iterations == 2


def test_created_ts_zero_is_accepted_until_the_first_gc_pass() -> None:
    machine = make_leader()
    assert execute(machine, Put(TXN_1, 0, KEY, b"v")) == replies.Committed(NOW_TS)
    machine.raise_min_start_ts(1)
    assert execute(machine, Put(TXN_2, 0, KEY, b"v")) == replies.StartTsTooOld(NOW_TS)
    assert apply_directly(machine, Put(TXN_2, 0, KEY, b"v"), NOW_TS + 1) == replies.StartTsTooOld(NOW_TS)


def test_prewrite_is_refused_if_the_gc_bound_rises_after_its_admission() -> None:
    machine = make_leader()
    request = make_request(machine, Prewrite(TXN_1, NOW_TS, NOW_TS, NOW_TS, ((KEY, b"v", False),), KEY, (KEY,), True))
    proposal = machine.admit(request, 0.0)
    machine.raise_min_start_ts(NOW_TS)
    assert [each.reply for each in apply_admitted(machine, [(proposal, request)])] == [replies.StartTsTooOld(0)]
    assert machine.mvcc.get_intent(KEY) is None


def test_follower_returns_locked_without_a_wait() -> None:
    machine = make_leader()
    intent = Intent(KEY, TXN_2, NOW_TS, NOW_TS, NOW_TS, KEY, (KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    assert write().apply(machine, NOW_TS, 0, ()).wait is not None
    machine.on_step_down()
    assert write().apply(machine, NOW_TS, 0, ()) == ApplyResult(replies.Locked(intent))


@pytest.mark.parametrize(
    ("priority", "txn_id", "older"), [(NOW_TS - 1, TXN_2, True), (NOW_TS, TXN_1, True), (NOW_TS, b"3" * 16, False)]
)
def test_older_prewrite_waits_and_younger_gets_a_grace_period(priority: int, txn_id: bytes, older: bool) -> None:
    """The id breaks ties in priority, and the grace period starts when the attempt arrives (rule C6)."""
    machine = make_leader()
    intent = Intent(KEY, TXN_2 if txn_id != TXN_2 else b"9" * 16, NOW_TS, NOW_TS, NOW_TS, KEY, (KEY,), True)
    machine.mvcc.put_intent(intent, b"")
    message = Prewrite(txn_id, NOW_TS, priority, NOW_TS, ((KEY, b"v", False),), KEY, (KEY,), True)
    request = Request(0, 1, 1, 1, encode(message), message, 5.0, 0)
    wait = machine.admit(request, 5.01)
    assert wait.timeout == (INTENT_WAIT_SECONDS if older else pytest.approx(WAIT_DIE_GRACE_SECONDS - 0.01))
    late = machine.admit(request, 5.0 + WAIT_DIE_GRACE_SECONDS)
    assert type(late) is Wait if older else late == Answer(replies.Locked(intent))
    applied = message.apply(machine, 0, 0, (NOW_TS + 1,))
    assert applied.wait is not None and applied.wait.timeout == (
        INTENT_WAIT_SECONDS if older else WAIT_DIE_GRACE_SECONDS
    )


# -- Garbage collection ----------------------------------------------------------------------------------------------


def test_gc_resumes_where_its_limit_stopped_it() -> None:
    machine = make_leader()
    for text in (b"a", b"b", b"c"):
        for ts in range(1, 6):
            machine.mvcc.put_version(encode_key(USER_SPACE + text), ts, TXN_2, b"")
    machine.raise_safe_point(4)
    start: bytes | None = b""
    steps = []
    while start is not None:
        reply = execute(machine, CollectGarbage(start, 2))
        start = reply.resume_key
        steps.append((reply.removed, start))
    assert [removed for removed, _ in steps] == [2, 2, 2, 2, 1]
    assert len(machine.mvcc.view.values) == 6, "each key keeps its newest version at or below 4, and the version above"


def test_gc_advances_over_keys_without_garbage() -> None:
    machine = make_leader()
    for number in range(5):
        machine.mvcc.put_version(encode_key(USER_SPACE + bytes([65 + number])), NOW_TS, TXN_2, b"", replaced_bytes=0)
    assert execute(machine, CollectGarbage(b"", 2)) == replies.GcResponse(USER_SPACE + b"C", 0)
    assert execute(machine, CollectGarbage(USER_SPACE + b"C", 2)) == replies.GcResponse(USER_SPACE + b"E", 0)
    assert execute(machine, CollectGarbage(USER_SPACE + b"E", 2)) == replies.GcResponse(None, 0)
    assert not machine.mvcc.view.row_iterations, "the scan alone shows that a key has a single version"


# -- Encoding and validation -----------------------------------------------------------------------------------------

VALID: list[Any] = [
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
    ClearSpan(KEY, OTHER_KEY, 5, 7),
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


@pytest.mark.parametrize("message", VALID, ids=lambda message: type(message).__name__)
def test_messages_round_trip_through_the_codec(message: Any) -> None:
    assert decode(encode(message)) == message


INVALID: list[tuple[Callable[..., Any], tuple[Any, ...]]] = [
    (Put, (b"short", 1, KEY, None)),
    (Put, (TXN_1, -1, KEY, None)),
    (Put, (TXN_1, "1", KEY, None)),
    (Put, ("1" * 16, 1, KEY, None)),
    (Put, (TXN_1, 1, b"", None)),
    (Put, (TXN_1, 1, "k", None)),
    (Put, (TXN_1, 1, USER_SPACE + b"k" * (KEY_BYTES_MAX + 1), None)),
    (Put, (TXN_1, 1, USER_SPACE + b"\0" * (KEY_BYTES_MAX + 1), None)),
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
    (ClearSpan, (KEY, KEY, 5, 7)),
    (ClearSpan, (KEY, OTHER_KEY, 5, 0)),
    (CollectGarbage, (b"", 0)),
    (CollectGarbage, (b"", 10**9)),
]


@pytest.mark.parametrize(("message_class", "fields"), INVALID)
def test_invalid_commands_are_malformed(message_class: Any, fields: tuple[Any, ...]) -> None:
    with pytest.raises(Malformed):
        decode(encode((class_tag(message_class), *fields)))


def test_oversized_value_fails_validation() -> None:
    with pytest.raises(ValueError, match="a key and value within the size limits"):
        Put(TXN_1, 1, KEY, b"v" * (VALUE_BYTES_MAX + 1)).check()
    with pytest.raises(ValueError, match="writes that are within the size limits"):
        write(writes=((KEY, b"v" * (VALUE_BYTES_MAX + 1)),)).check()
