"""C3 to C6 and F1 to F3 at the coordinator: what it sends, when it tells, what it does behind the caller's back."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.routing.batching import FIRST_BATCH_DELAY_SECONDS, KEYS_IN_FLIGHT
from argosy.txn.coordinator import coordinator as module
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import QUERY_INTENT_CONCURRENCY, IntentResolver
from argosy.txn.protocol.commit_request import AmbiguousCommit, CommitRequest
from argosy.txn.protocol.replies import (
    Committed,
    IntentMissing,
    Locked,
    PrewriteResponse,
    ReadConflict,
    RefreshResume,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.read import CheckTxnStatus, Refresh
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents
from argosy.txn.requests.write import Prewrite
from tests.ranges.support.router_harness import RouterHarness, make_range

S, C = 20 << 16, (20 << 16) + 7
A, B, Z = b"\x10a", b"\x10b", b"\x10z"
NAME = b"n" * 16
SIDES = (make_range(1, end=b"\x10m"), make_range(2, b"\x10m"))


class Ranges:
    """Answers by the class of a message and its first key; `None` for silence, a list for one reply after another."""

    leaders_known = True

    def __init__(self, **replies) -> None:
        self.replies = {
            "ResolveIntents": Done(),
            "Refresh": Done(),
            "CheckTxnStatus": TxnStatusResponse(None, None),
            "VerdictC": TxnRecordResponse(C),
            "Verdict0": TxnRecordResponse(0),
            **replies,
        }
        self.stage = RouterHarness(self.answer, *SIDES)
        for each in SIDES if self.leaders_known else ():
            self.stage.range_cache.set_leader(each.group_id, 1)
        self.coordinator = TxnCoordinator(self.stage.router, IntentResolver(self.stage.router))

    def answer(self, send):
        message, name = send.message, type(send.message).__name__
        key = message.writes[0][0] if name == "Prewrite" else b""
        name += {A: "A", Z: "Z"}.get(key, "")
        if name == "PutTxnRecord":
            name += "C" if message.commit_ts else "0"
        reply = self.replies.get(name)
        if isinstance(reply, list):
            reply = reply.pop(0)
        return reply(send) if callable(reply) else reply

    def serve(self, message):
        service = self.coordinator.services()[type(message)]
        body = encode(message)
        return self.stage.run(service(Request(1, 1, 0, 0, body, message, 0.0)))

    def commit(self, reads=(), spans=(), keys=(A, Z), start: int = S, seconds: float = 8.0, name: bytes = NAME):
        return self.serve(
            CommitRequest(name, start, start, seconds, 0, reads, spans, tuple((key, b"v") for key in keys))
        )

    def sent(self, kind):
        return self.stage.messages(kind)


def intents(first: int = S, second: int = C) -> dict[str, object]:
    return {"PrewriteA": PrewriteResponse((first,)), "PrewriteZ": PrewriteResponse((second,))}


@pytest.fixture(autouse=True, params=(True, False), ids=("leaders known", "leaders not known"))
def leaders_known(request, monkeypatch):
    """Where all are known, the first copies of a small attempt take a way of their own."""
    monkeypatch.setattr(Ranges, "leaders_known", request.param)


def test_c3_one_message_a_range_and_all_keys_on_the_primary_alone():
    ranges = Ranges(PrewriteA=PrewriteResponse((S, S)), PrewriteZ=PrewriteResponse((C,)))
    assert ranges.commit(reads=(B,), keys=(A, B, Z)) == Committed(C)
    first, second = ranges.sent(Prewrite)
    assert (first.write_keys, second.write_keys) == ((A, B, Z), ())
    assert (first.writes, second.writes) == (((A, b"v", False), (B, b"v", True)), ((Z, b"v", False),))
    assert first.primary == second.primary == A and first.reads_in_write_set and second.reads_in_write_set


def test_c4_an_implicit_commit_is_told_before_it_is_settled_and_takes_no_verdict():
    ranges = Ranges(**intents(), Settle=None)
    assert ranges.commit() == Committed(C)
    assert {each.write_keys for each in ranges.sent(ResolveIntents)} == {(Z,)}, (
        "the primary is not settled before all others are"
    )
    ranges.replies["ResolveIntents"] = Done()
    ranges.stage.run_until_idle()
    assert ranges.sent(ResolveIntents)[-2:] == [
        ResolveIntents((Z,), NAME, (C,), S),
        ResolveIntents((A,), NAME, (C,), S),
    ]
    assert not ranges.sent(PutTxnRecord)


def test_what_is_decided_meanwhile_is_settled_together():
    ranges = Ranges(**intents(), Settle=None)
    many = module.RESOLVE_WORKERS_MAX + 3
    for place in range(many):
        name = bytes([place]) * 16
        assert ranges.commit(name=name) == Committed(C)
    ranges.replies["ResolveIntents"] = Done()
    ranges.stage.run_until_idle()
    together = [each for each in ranges.sent(ResolveIntents) if len(each.write_keys) == 3]
    assert [each.write_keys for each in together] == [(Z,) * 3, (A,) * 3]
    assert together[0].txn_ids == b"".join(bytes([place]) * 16 for place in range(many - 3, many))


@pytest.mark.parametrize(
    "refusal",
    [StartTsTooOld(0), EpochNotMatch((make_range(1, end=b"\x10m"), make_range(2, b"\x10m", range_version=2)))],
)
def test_one_that_is_refused_does_not_keep_others_from_being_settled(refusal):
    ranges = Ranges(**intents(), Settle=None)
    many = module.RESOLVE_WORKERS_MAX + 2
    for place in range(many):
        ranges.commit(name=bytes([place]) * 16, start=S - place)
    ranges.replies["ResolveIntents"] = lambda send: refusal if len(send.message.write_keys) > 1 else Done()
    ranges.stage.run_until_idle()
    alone = {(each.write_keys[0], each.txn_ids) for each in ranges.sent(ResolveIntents) if len(each.write_keys) == 1}
    assert alone == {(key, bytes([place]) * 16) for key in (A, Z) for place in range(many)}


def test_c4_at_its_start_an_attempt_is_implicit_wherever_it_read():
    ranges = Ranges(**intents(S, S), VerdictC=TxnRecordResponse(S))
    assert ranges.commit(reads=(B,)) == Committed(S)
    assert not ranges.sent(Refresh)


def test_c4_at_its_start_takes_a_verdict_where_a_copy_was_not_answered():
    """Somebody may have aborted it between the two copies, and removed an intent that stood above S."""
    ranges = Ranges(
        PrewriteA=PrewriteResponse((S,)), PrewriteZ=[None, PrewriteResponse((S,))], VerdictC=TxnRecordResponse(0)
    )
    assert ranges.commit(reads=(B,)) == TxnAborted()
    assert ranges.sent(PutTxnRecord) == [PutTxnRecord(A, NAME, S, S, True)]


def test_c5_otherwise_v_outside_w_is_checked_and_the_verdict_is_the_commit():
    ranges = Ranges(**intents())
    assert ranges.commit(reads=(A, B), spans=((b"\x10c", b"\x10p"),)) == Committed(C)
    assert {(each.reads, each.spans) for each in ranges.sent(Refresh)} == {
        ((B,), ()),
        ((), ((b"\x10c", b"\x10m"),)),
        ((), ((b"\x10m", b"\x10p"),)),
    }
    assert all(each.commit_ts == C for each in ranges.sent(Refresh))
    kinds = [type(each) for each in ranges.stage.messages()]
    assert kinds.index(PutTxnRecord) > max(place for place, kind in enumerate(kinds) if kind is Refresh)
    assert ranges.sent(PutTxnRecord) == [PutTxnRecord(A, NAME, S, C, True)]


def test_c5_a_long_span_is_checked_a_part_at_a_time():
    ranges = Ranges(**intents(), Check=[RefreshResume(b"\x10d"), RefreshResume(b"\x10f"), Done()])
    assert ranges.commit(spans=((b"\x10c", b"\x10k"),)) == Committed(C)
    assert [each.spans[0][0] for each in ranges.sent(Refresh)] == [b"\x10c", b"\x10d", b"\x10f"]
    assert {each.spans[0][1] for each in ranges.sent(Refresh)} == {b"\x10k"}


def test_c5_a_span_over_a_key_of_w_puts_it_into_v_and_is_never_inside():
    ranges = Ranges(**intents())
    ranges.commit(spans=((A, B),))
    assert [each.writes[0][2] for each in ranges.sent(Prewrite)] == [True, False]
    assert not ranges.sent(Prewrite)[0].reads_in_write_set
    assert ranges.sent(PutTxnRecord)[0].explicit


@pytest.mark.parametrize(
    ("reply", "told"),
    [
        (TxnRecordResponse(0), TxnAborted()),
        (IntentMissing(), AmbiguousCommit()),
        (None, AmbiguousCommit()),
        (StartTsTooOld(0), AmbiguousCommit()),
    ],
)
def test_c5_what_is_told_is_what_the_verdict_says(reply, told):
    ranges = Ranges(**intents(), VerdictC=reply)
    assert ranges.commit(reads=(B,)) == told


def test_c5_a_conflict_aborts():
    ranges = Ranges(**intents(), Check=ReadConflict(B))
    assert ranges.commit(reads=(B,)) == ReadConflict(B)
    ranges.stage.run_until_idle()
    assert ranges.sent(PutTxnRecord) == [PutTxnRecord(A, NAME, S, 0, False)]


def locked_by(age: int) -> Locked:
    return Locked(Intent(Z, b"o" * 16, age, age, age, Z, (Z,), True))


def test_c5_a_check_held_up_by_an_older_attempt_gives_way():
    ranges = Ranges(**intents(), Check=locked_by(S - 1))
    assert ranges.commit(reads=(B,)) == TxnAborted()
    assert ranges.sent(PutTxnRecord) == [PutTxnRecord(A, NAME, S, 0, False)]


def test_c6_an_older_one_that_has_an_end_is_waited_for_until_it_is_settled():
    """Else the next transaction after a large one would be aborted, though nobody else is there."""
    ranges = Ranges(
        PrewriteA=PrewriteResponse((C,)),
        PrewriteZ=[*[locked_by(S - 1)] * 3, PrewriteResponse((C,))],
        Fate=TxnStatusResponse(C, None),
    )
    assert ranges.commit() == Committed(C)


def test_c6_who_is_in_the_way_does_not_hide_a_conflict():
    ranges = Ranges(PrewriteA=ReadConflict(A), PrewriteZ=locked_by(S - 1))
    assert ranges.commit() == ReadConflict(A)


def test_c6_one_that_this_coordinator_has_ended_is_waited_for_without_a_question():
    """Where ranges are far apart, settling takes longer than the grace: the next transaction would be aborted."""
    some = [PrewriteResponse((C,)), locked_by(S), PrewriteResponse((C,))]
    ranges = Ranges(PrewriteA=PrewriteResponse((C,)), PrewriteZ=some, Settle=None)
    assert ranges.commit(name=b"o" * 16) == ranges.commit(start=S + 1) == Committed(C)
    assert not ranges.sent(CheckTxnStatus)


def test_c6_one_that_could_not_be_settled_in_many_tries_is_waited_for_no_more():
    ranges = Ranges(PrewriteA=PrewriteResponse((C,)), PrewriteZ=[PrewriteResponse((C,)), locked_by(S)], Settle=None)
    assert ranges.commit(name=b"o" * 16) == Committed(C)
    ranges.stage.run_until_idle()
    assert ranges.commit(start=S + 1) == TxnAborted()
    assert ranges.sent(CheckTxnStatus)


def test_c4_of_a_large_attempt_the_verdict_is_written_before_it_is_settled():
    ranges = Ranges(Prewrite=lambda send: PrewriteResponse((C,) * len(send.message.writes)))
    ranges.commit(keys=tuple(b"\x10a%05d" % number for number in range(QUERY_INTENT_CONCURRENCY + 1)))
    ranges.stage.run_until_idle()
    assert [type(each) for each in ranges.stage.messages()] == [Prewrite, PutTxnRecord, ResolveIntents, ResolveIntents]


def test_c4_where_a_range_of_w_is_away_the_verdict_is_written_for_those_who_meet_the_rest():
    """They cannot see that all intents were there, and would wait until that range is back."""
    ranges = Ranges(**intents(), Settle=lambda send: None if Z in send.message.write_keys else Done())
    assert ranges.commit() == Committed(C)
    ranges.stage.run_until_idle()
    assert ranges.sent(PutTxnRecord) == [PutTxnRecord(A, NAME, S, C, False)]


def test_c6_an_older_one_in_the_way_makes_it_give_up_a_younger_one_does_not():
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=locked_by(S - 1))
    assert ranges.commit() == TxnAborted()
    ranges.stage.run_until_idle()
    assert {each.key_commit_ts for each in ranges.sent(ResolveIntents)} == {(0,)}
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=[locked_by(S + 1), PrewriteResponse((C,))])
    assert ranges.commit() == Committed(C)


def test_f1_pushed_is_sent_again_with_a_fresh_a():
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=[TimestampPushed(), PrewriteResponse((C,))])
    assert ranges.commit() == Committed(C)
    assert [each.min_commit_ts for each in ranges.sent(Prewrite) if each.writes[0][0] == Z] == [S, 10 << 16]


def test_f1_where_no_tick_is_late_enough_it_is_over_in_time():
    """A client may have left a read or a write at a time that never comes; the node has others to serve."""

    def pushed(_):
        assert len(ranges.sent(Prewrite)) < 1_000, "it is sent again and again without a wait"
        return TimestampPushed()

    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=pushed)
    assert ranges.commit(seconds=1.0) == TxnAborted()


def test_an_id_that_was_committed_before_is_left_alone():
    """Only a client that makes up its messages uses one twice."""
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=ReadConflict(Z), Verdict0=TxnRecordResponse(C))
    assert ranges.commit() == ReadConflict(Z)
    ranges.stage.run_until_idle()
    assert not ranges.sent(ResolveIntents)


def test_f2_silence_is_sent_again_with_the_same_id():
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=[None, PrewriteResponse((C,))])
    assert ranges.commit() == Committed(C)


def test_f2_a_large_attempt_is_given_time_before_any_of_it_is_sent_again():
    """Each copy is as much work as the first, which only comes later by it; and all of them may be for one range."""
    ranges = Ranges(Prewrite=lambda send: PrewriteResponse((S,) * len(send.message.writes)))
    ranges.commit(keys=tuple(b"\x10a%05d" % number for number in range(20_000)))
    assert all(each.timeout > 2.0 for each in ranges.stage.sent if type(each.message) is Prewrite)
    assert len(ranges.sent(Prewrite)) > 1


def test_a_large_attempt_is_written_a_few_keys_at_a_time_in_all_of_its_ranges():
    """A node does nothing else while it takes or applies those that have come together."""
    under_way: list[list[int]] = []

    def answer(send):
        under_way.append([len(each.writes) for each in (send.message, *ranges.stage.in_flight_messages())])
        return PrewriteResponse((S,) * len(send.message.writes))

    ranges = Ranges(Prewrite=answer, PrewriteA=answer)
    ranges.commit(keys=tuple(b"\x10%c%05d" % (side, number) for side in b"az" for number in range(10_000)))
    assert max(map(sum, under_way)) <= KEYS_IN_FLIGHT
    assert len(under_way[0]) == 2
    assert [each.group_id for each in ranges.stage.sent[:2]] == [1, 2]
    first = [place for place, each in enumerate(ranges.sent(Prewrite)) if each.write_keys]
    assert first[0] >= len(under_way) - 2, "others wait for as long as the intent of the primary stands"


def test_the_primary_of_a_large_attempt_does_not_wait_for_long():
    """Who meets another key would miss it, and abort the attempt in the middle of its work."""

    def answer(send):
        ranges.stage.coroutines.now += FIRST_BATCH_DELAY_SECONDS / 3
        return PrewriteResponse((S,) * len(send.message.writes))

    ranges = Ranges(Prewrite=answer)
    ranges.commit(keys=tuple(b"\x10a%05d" % number for number in range(20_000)))
    first = [bool(each.write_keys) for each in ranges.sent(Prewrite)].index(True)
    assert 2 <= first <= 4 < len(ranges.sent(Prewrite))


@pytest.mark.parametrize("refusal", [ReadConflict(Z), TxnAborted(), StartTsTooOld(0)])
def test_f3_what_is_for_ever_is_told_at_once_and_cleared_behind(refusal):
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=refusal, Verdict0=None)
    assert ranges.commit() == refusal
    ranges.replies["Verdict0"] = TxnRecordResponse(0)
    ranges.stage.run_until_idle()
    assert [each.write_keys for each in ranges.sent(ResolveIntents)] == [(Z,), (A,)]


@pytest.mark.parametrize(
    ("reply", "told"),
    [(TxnRecordResponse(0), TxnAborted()), (TxnRecordResponse(C), Committed(C)), (None, AmbiguousCommit())],
)
@pytest.mark.parametrize("later", [None, StartTsTooOld(0)])
def test_f3_giving_up_believes_only_the_verdict(reply, told, later):
    first = iter([None])
    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), PrewriteZ=lambda _: next(first, later), Verdict0=reply)
    assert ranges.commit(seconds=2.0) == told


def test_a_split_on_the_way_cuts_the_message_in_two():
    sides = (SIDES[0], make_range(2, b"\x10m", b"\x10y", range_version=2), make_range(3, b"\x10y", range_version=2))

    def apart(send):
        keys = [key for key, _, _ in send.message.writes]
        return EpochNotMatch(sides[1:]) if len(keys) > 1 else PrewriteResponse((C,))

    ranges = Ranges(PrewriteA=PrewriteResponse((S,)), Prewrite=apart, PrewriteZ=apart)
    assert ranges.commit(keys=(A, b"\x10x", Z)) == Committed(C)
    assert [len(each.writes) for each in ranges.sent(Prewrite)] == [1, 2, 1, 1]
