"""What a caller may be told of a commit, from what came back of which copies (C2, C3, F1 to F4, M4)."""

import pytest

from argosy.node.protocol.messages import Busy, Done, NotLeader, Refused
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.placement.protocol.messages import GetRoutes
from argosy.txn.client import committer as module
from argosy.txn.client.committer import (
    AVOID_COORDINATOR_SECONDS,
    ONE_PHASE_KEYS_MAX,
    CommitSet,
    TxnCommitter,
    TxnIdGenerator,
    coalesce_spans,
    split_into_chunks,
)
from argosy.txn.protocol.commit_request import CHUNK_BYTES_MAX, CHUNKS_MAX, AmbiguousCommit, CommitChunk, CommitRequest
from argosy.txn.protocol.config import COMMIT_SECONDS_MAX, OPERATION_TIMEOUT_SECONDS, TXN_LIVENESS_SECONDS
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from argosy.txn.protocol.replies import (
    Committed,
    Locked,
    OnePhaseRejected,
    QueryIntentResponse,
    ReadConflict,
    RollbackRefused,
    RolledBack,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
    TxnStatusResponse,
)
from argosy.txn.requests.read import CheckTxnStatus, QueryIntent
from argosy.txn.requests.resolve import RollbackKey
from argosy.txn.requests.write import OnePhaseCommit
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder

S, C = 20 << 16, 21 << 16
A, B, Z = b"\x10a", b"\x10b", b"\x10z"
LEFT, RIGHT = make_range(1, end=b"\x10c", range_version=2), make_range(2, b"\x10c", range_version=2)
LOCKED = Locked(Intent(A, bytes(16), 1, 1, 1, A, (A,), True))


def load(*keys: bytes, reads: tuple[bytes, ...] = ()) -> CommitSet:
    return CommitSet(S, S, reads, (), tuple((key, b"v") for key in keys))


def committed(stage: RouterHarness, what: CommitSet, seconds: float = 10.0):
    return stage.run(TxnCommitter(stage.router, TxnIdGenerator(lambda: 0.5)).commit(what, seconds))


def one_range(*replies, keys=(A, B), seconds: float = 10.0):
    stage = RouterHarness(scripted_responder(*replies))
    return stage, lambda: committed(stage, load(*keys), seconds)


def ids(stage: RouterHarness) -> int:
    return len({each.txn_id for each in stage.messages() if type(each) in (OnePhaseCommit, CommitRequest)})


# -- one range ---------------------------------------------------------------------------------------------------


def test_one_range_is_one_write():
    stage, commit = one_range(Committed(C))
    assert commit() == C
    (write,) = stage.messages()
    assert (write.start_ts, write.priority, write.min_commit_ts, [key for key, _ in write.writes]) == (S, S, S, [A, B])
    assert stage.router.latest_ts == C


def test_a_large_write_is_given_time_before_it_is_sent_again():
    stage, commit = one_range(Committed(C), keys=tuple(b"\x10%05d" % number for number in range(20_000)))
    assert commit() == C
    assert stage.sent[0].timeout > 2.0


def test_what_writes_too_many_keys_for_one_step_goes_in_pieces():
    stage, commit = one_range(
        Committed(C), keys=tuple(b"\x10%05d" % number for number in range(ONE_PHASE_KEYS_MAX + 1))
    )
    assert commit() == C
    assert [type(each) for each in stage.messages()] == [CommitRequest]


def test_locks_and_pushes_are_sent_again_with_the_same_id_and_a_fresh_a():
    stage, commit = one_range(LOCKED, TimestampPushed(), None, Committed(C))
    assert commit() == C
    assert ids(stage) == 1
    assert [each.min_commit_ts for each in stage.messages(OnePhaseCommit)] == [S, S, 10 << 16, 10 << 16]


def test_what_is_barred_is_aborted_whatever_is_open():
    _, commit = one_range(None, TxnAborted())
    with pytest.raises(Aborted):
        commit()


def test_silence_to_the_end_is_unknown():
    _, commit = one_range(*[None] * 20, seconds=3.0)
    with pytest.raises(OutcomeUnknown):
        commit()


def test_refusals_to_the_end_are_unavailable():
    stage = RouterHarness(lambda send: NotLeader(1, 0) if type(send.message) is OnePhaseCommit else None)
    with pytest.raises(Unavailable):
        committed(stage, load(A), 1.0)


@pytest.mark.parametrize(("silent", "error"), [(0, Aborted), (1, OutcomeUnknown)])
def test_locks_to_the_end_are_aborted_only_if_no_copy_is_open(silent, error):
    stage = RouterHarness(lambda send: None)

    def answer(send):
        stage.coroutines.now += 0.3
        return LOCKED if type(send.message) is OnePhaseCommit and len(stage.messages(OnePhaseCommit)) > silent else None

    stage.responder = answer
    with pytest.raises(error):
        committed(stage, load(A), 3.0)


@pytest.mark.parametrize("refusal", [ReadConflict(A), StartTsTooOld(0)])
def test_a_refusal_aborts_if_every_copy_was_answered(refusal):
    stage, commit = one_range(refusal)
    with pytest.raises(Aborted):
        commit()
    assert not stage.messages(RollbackKey)


@pytest.mark.parametrize("refusal", [ReadConflict(A), StartTsTooOld(0)])
def test_a_refusal_with_an_open_copy_aborts_only_behind_a_bar(refusal):
    stage, commit = one_range(None, refusal, RolledBack())
    with pytest.raises(Aborted):
        commit()
    (bar,) = stage.messages(RollbackKey)
    assert (bar.key, bar.start_ts, bar.is_primary) == (A, S, False)
    _, commit = one_range(None, refusal, RollbackRefused(C))
    assert commit() == C
    _, commit = one_range(None, refusal, StartTsTooOld(0))
    with pytest.raises(OutcomeUnknown):
        commit()


def test_above_goes_on_over_ranges_with_the_same_id_if_every_copy_was_answered():
    stage, commit = one_range(OnePhaseRejected(), Committed(C))
    assert commit() == C
    assert ids(stage) == 1 and type(stage.messages()[-1]) is CommitRequest


def test_above_with_an_open_copy_goes_on_behind_a_bar_with_another_id():
    stage, commit = one_range(None, OnePhaseRejected(), RolledBack(), Committed(C))
    assert commit() == C
    assert ids(stage) == 2 and stage.messages(RollbackKey)[0].txn_id == stage.messages(OnePhaseCommit)[0].txn_id
    stage, commit = one_range(None, OnePhaseRejected(), RollbackRefused(C))
    assert commit() == C and not stage.messages(CommitRequest)


# -- M4 ------------------------------------------------------------------------------------------------------------


def test_a_write_whose_range_was_split_is_asked_for_under_a_newer_span_version():
    stage, commit = one_range(None, EpochNotMatch((LEFT, RIGHT)), QueryIntentResponse(C, False), keys=(A, B))
    assert commit() == C
    asked = stage.sent[-1]
    assert type(asked.message) is QueryIntent and asked.range_version == 2 and asked.message.key == A


def test_a_write_that_is_not_there_goes_on_over_ranges_with_the_same_id():
    stage, commit = one_range(
        None, EpochNotMatch((LEFT, RIGHT)), QueryIntentResponse(0, False), Committed(C), keys=(A, B)
    )
    assert commit() == C
    assert [type(each) for each in stage.messages()][-2:] == [QueryIntent, CommitRequest] and ids(stage) == 1


def test_a_question_of_m4_waits_for_a_newer_span_version_than_every_write_had():
    stage, commit = one_range(None, EpochNotMatch(()), QueryIntentResponse(C, False), keys=(A, B))

    def answer(send, scripted=stage.responder):
        if len([each for each in stage.sent if type(each.message) is GetRoutes]) == 3:
            stage.catalog = [LEFT, RIGHT]
        return scripted(send)

    stage.responder = answer
    assert commit() == C
    assert stage.sent[-1].range_version == 2


def test_a_write_that_nobody_can_tell_of_is_unknown():
    _, commit = one_range(None, EpochNotMatch((LEFT, RIGHT)), *[None] * 20, keys=(A, B), seconds=5.0)
    with pytest.raises(OutcomeUnknown):
        commit()
    _, commit = one_range(None, EpochNotMatch((LEFT, RIGHT)), StartTsTooOld(0), keys=(A, B))
    with pytest.raises(OutcomeUnknown):
        commit()


def test_a_write_whose_copies_were_all_refused_begins_anew_after_a_split():
    stage, commit = one_range(EpochNotMatch((LEFT, RIGHT)), Committed(C), keys=(A, B))
    assert commit() == C
    assert [type(each) for each in stage.messages()] == [OnePhaseCommit, OnePhaseCommit] and stage.sent[
        -1
    ].range_version == 2
    stage, commit = one_range(EpochNotMatch((LEFT, RIGHT)), Committed(C), keys=(A, Z))
    assert commit() == C
    assert [type(each) for each in stage.messages()] == [OnePhaseCommit, CommitRequest] and ids(stage) == 1


# -- several ranges ------------------------------------------------------------------------------------------------


def several(*replies, seconds: float = 10.0):
    stage = RouterHarness(scripted_responder(*replies), LEFT, RIGHT)
    stage.range_cache.set_leader(1, 2)
    return stage, lambda: committed(stage, load(A, Z, reads=(B,)), seconds)


def test_several_ranges_are_handed_to_the_node_that_leads_the_primarys():
    stage, commit = several(Committed(C))
    assert commit() == C
    (sent,) = stage.sent
    order = sent.message
    assert (sent.node, order.chunk_count, order.reads, [key for key, _ in order.writes]) == (2, 0, (B,), [A, Z])
    assert 0 < order.timeout < 10.0


@pytest.mark.parametrize(
    ("reply", "why"),
    [
        (ReadConflict(A), "was changed outside"),
        (TxnAborted(), "not done in its time, or"),
        (StartTsTooOld(0), "still kept"),
    ],
)
def test_what_the_coordinator_tells_is_told(reply, why):
    _, commit = several(reply)
    with pytest.raises(Aborted, match=why):
        commit()


def test_what_was_not_begun_is_handed_out_again():
    stage, commit = several(Busy(), Refused("no"), NotLeader(0, 0), Committed(C))
    assert commit() == C
    assert ids(stage) == 1


@pytest.mark.parametrize("part_bytes", [40, module.CHUNK_BYTES_MAX])
def test_who_takes_neither_a_commit_nor_a_part_of_it_is_not_asked_for_ever(monkeypatch, part_bytes):
    """The node of the first voter is dead, and who only writes hears of no other leader."""
    monkeypatch.setattr(module, "CHUNK_BYTES_MAX", part_bytes)
    taken = {CommitChunk: Done(), CommitRequest: Committed(C)}
    stage = RouterHarness(
        lambda send: NotLeader(0, 0) if send.node == 1 else taken.get(type(send.message)), LEFT, RIGHT
    )
    assert committed(stage, load(A, B, Z, b"\x10zz")) == C
    assert len({send.node for send in stage.sent}) == 2


def test_nobody_who_takes_it_is_unavailable():
    stage = RouterHarness(lambda send: Busy() if type(send.message) is CommitRequest else None, LEFT, RIGHT)
    with pytest.raises(Unavailable):
        committed(stage, load(A, Z), 1.0)


@pytest.mark.parametrize("reply", [None, AmbiguousCommit()])
def test_a_silent_coordinator_is_never_replaced_but_the_fate_is_asked(reply):
    stage, commit = several(reply, TxnStatusResponse(C, None))
    assert commit() == C
    assert [type(each) for each in stage.messages()] == [CommitRequest, CheckTxnStatus]
    stage, commit = several(reply, TxnStatusResponse(0, None))
    with pytest.raises(Aborted):
        commit()
    stage, commit = several(reply, *[None] * 30)
    with pytest.raises(OutcomeUnknown):
        commit()
    assert len(stage.messages(CommitRequest)) == 1
    assert stage.coroutines.now < 12.0


def test_the_fate_is_not_asked_of_a_coordinator_that_stands_still():
    stage = RouterHarness(lambda send: None if send.node == 2 else TxnStatusResponse(0, None), LEFT, RIGHT)
    stage.range_cache.set_leader(1, 2)
    with pytest.raises(Aborted):
        committed(stage, load(A, Z))
    assert stage.coroutines.now < OPERATION_TIMEOUT_SECONDS / 2, "there is time left for another try"


def test_a_coordinator_is_not_disturbed_before_many_keys_can_be_written():
    stage, commit = one_range(
        Committed(C), keys=tuple(b"\x10%05d" % number for number in range(ONE_PHASE_KEYS_MAX + 1))
    )
    assert commit() == C
    assert stage.sent[0].timeout > 5.0


def test_a_coordinator_that_is_slow_but_alive_is_given_its_time():
    def answer(send):
        if type(send.message) is not CheckTxnStatus:
            return RolledBack() if type(send.message) is RollbackKey else None
        stage.coroutines.now += send.message.wait_seconds
        return TxnStatusResponse(C if stage.coroutines.now >= 8.0 else None, None)

    stage = RouterHarness(answer, LEFT, RIGHT)
    stage.range_cache.set_leader(1, 2)
    committing = TxnCommitter(stage.router, TxnIdGenerator(lambda: 0.5))
    for _ in range(2):
        assert stage.run(committing.commit(load(A, Z), 10.0)) == C
    assert {send.node for send in stage.sent if type(send.message) is CommitRequest} == {2} and not stage.messages(
        RollbackKey
    )


def test_who_came_to_no_end_in_time_does_not_coordinate_for_a_while():
    def answer(send):
        if type(send.message) is not CommitRequest:
            return None
        if send.node != 1:
            return Committed(C)
        stage.coroutines.now += TXN_LIVENESS_SECONDS
        return TxnAborted()

    stage = RouterHarness(answer, LEFT, RIGHT)
    committing = TxnCommitter(stage.router, TxnIdGenerator(lambda: 0.5))
    for _ in range(2):
        with pytest.raises(Aborted):
            stage.run(committing.commit(load(A, Z), 10.0))
        assert stage.run(committing.commit(load(A, Z), 10.0)) == C
        stage.coroutines.now += AVOID_COORDINATOR_SECONDS


def test_who_is_lost_does_not_coordinate_in_place_of_who_is_spared():
    """The dead stay in a range's descriptor, and the link to them is lost at once."""
    dead = 1

    def answer(send):
        if type(send.message) is not CommitRequest:
            return TxnStatusResponse(0, None)
        if send.node == dead:
            return stage.coroutines.on_disconnect(dead)
        if send.node == 3:
            return Committed(C)
        stage.coroutines.now += TXN_LIVENESS_SECONDS
        return TxnAborted()

    stage = RouterHarness(answer, LEFT, RIGHT)
    stage.range_cache.set_leader(1, 2)
    committing = TxnCommitter(stage.router, TxnIdGenerator(lambda: 0.5))
    for _ in range(2):
        with pytest.raises(Aborted):
            stage.run(committing.commit(load(A, Z), 10.0))
        stage.range_cache.set_leader(1, 2)
    assert stage.run(committing.commit(load(A, Z), 10.0)) == C


def test_who_is_out_of_reach_is_not_asked_to_coordinate_again():
    def answer(send):
        if type(send.message) is not CommitRequest:
            return None
        return NotLeader(0, 0) if send.node == 1 else Committed(C)

    stage = RouterHarness(answer, LEFT, RIGHT)
    committing = TxnCommitter(stage.router, TxnIdGenerator(lambda: 0.5))
    for _ in range(2):
        stage.range_cache.set_leader(1, 1)
        assert stage.run(committing.commit(load(A, Z), 10.0)) == C
    assert [each.node for each in stage.sent if type(each.message) is CommitRequest].count(1) == 1


def test_a_long_deadline_is_the_callers_and_not_the_coordinators():
    stage, commit = several(Committed(C), seconds=600.0)
    assert commit() == C
    assert stage.messages()[0].timeout <= 10.0


# -- pieces --------------------------------------------------------------------------------------------------------


def test_a_large_load_goes_ahead_in_parts(monkeypatch):
    monkeypatch.setattr(module, "ONE_PHASE_BYTES_MAX", 50)
    monkeypatch.setattr(module, "CHUNK_BYTES_MAX", 60)
    keys = tuple(b"\x10%02d" % number for number in range(10))
    stage = RouterHarness(lambda send: {CommitChunk: Done(), CommitRequest: Committed(C)}.get(type(send.message)))
    assert committed(stage, load(*keys, reads=(A, B))) == C
    *parts, order = stage.messages()
    assert [each.index for each in parts] == list(range(order.chunk_count)) and order.chunk_count > 2
    assert tuple(key for each in (*parts, order) for key, _ in each.writes) == keys
    assert tuple(key for each in (*parts, order) for key in each.reads) == (A, B)
    assert 10.0 < order.timeout < COMMIT_SECONDS_MAX, "what is large may take longer"


def test_the_largest_commit_has_a_deadline_that_its_message_may_name():
    longest = (
        OPERATION_TIMEOUT_SECONDS + module.LARGE_COMMIT_EXTRA_SECONDS + (CHUNKS_MAX + 1) * module.CHUNK_EXTRA_SECONDS
    )
    assert longest <= COMMIT_SECONDS_MAX


def test_parts_that_are_not_taken_are_sent_again(monkeypatch):
    monkeypatch.setattr(module, "ONE_PHASE_BYTES_MAX", 50)
    monkeypatch.setattr(module, "CHUNK_BYTES_MAX", 40)
    stage, commit = one_range(Done(), Busy(), Done(), Done(), Committed(C), keys=(A, B, Z, b"\x10zz", b"\x10zzz"))
    assert commit() == C
    assert [each.index for each in stage.messages(CommitChunk)] == [0, 1, 0, 1]
    assert len({each.node for each in stage.sent}) == 1, "whoever has too much to do is not silent"
    assert len(stage.messages(CommitRequest)) == 1


def test_a_single_value_is_a_piece_however_large():
    what = CommitSet(S, S, (), (), ((A, b"x" * (CHUNK_BYTES_MAX // 2)), (B, b"x" * CHUNK_BYTES_MAX), (Z, b"")))
    assert [len(writes) for _, _, writes in split_into_chunks(what)] == [1, 1, 1]


def test_spans_that_touch_are_one():
    assert coalesce_spans([(b"c", b"d"), (b"a", b"b"), (b"b", b"bb"), (b"a", b"aa")]) == ((b"a", b"bb"), (b"c", b"d"))
    many = [(bytes([number, 1]), bytes([number, 2])) for number in range(9)]
    joined = coalesce_spans(many, 4)
    assert len(joined) <= 4
    assert all(any(a <= start and end <= b for a, b in joined) for start, end in many)


def test_names_differ():
    one, other = TxnIdGenerator(lambda: 0.1), TxnIdGenerator(lambda: 0.2)
    assert len({one.next(), one.next(), other.next()}) == 3 and len(one.next()) == 16
