"""The coordinator's requests, replies and background cleanup (rules C3 to C6 and F1 to F3)."""

import pytest

from argosy.node.protocol.messages import Done
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.routing.fanout import FIRST_BATCH_DELAY_SECONDS, KEYS_IN_FLIGHT
from argosy.txn.coordinator import coordinator
from argosy.txn.coordinator.intent_resolver import QUERY_INTENT_CONCURRENCY
from argosy.txn.protocol.commit_request import AmbiguousCommit, GetConflictKey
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
from tests.ranges.support.router_harness import make_range
from tests.txn.coordinator.coordinator_support import COMMIT_TS, RANGES, START_TS, TXN_ID, A, B, CoordinatorHarness, Z


def prewrite_replies(first: int = START_TS, second: int = COMMIT_TS) -> dict[str, object]:
    return {"PrewriteA": PrewriteResponse((first,)), "PrewriteZ": PrewriteResponse((second,))}


@pytest.fixture(autouse=True, params=(True, False), ids=("leaders known", "leaders unknown"))
def leaders_known(request, monkeypatch):
    """Run each test twice, because a small transaction's first prewrites take a fast path if all leaders are known."""
    monkeypatch.setattr(CoordinatorHarness, "leaders_known", request.param)


def test_c3_one_prewrite_per_range_and_primary_lists_write_set():
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS, START_TS)), PrewriteZ=PrewriteResponse((COMMIT_TS,))
    )
    assert harness.commit(reads=(B,), keys=(A, B, Z)) == Committed(COMMIT_TS)
    first, second = harness.sent(Prewrite)
    assert (first.write_keys, second.write_keys) == ((A, B, Z), ())
    assert (first.writes, second.writes) == (((A, b"v", False), (B, b"v", True)), ((Z, b"v", False),))
    assert first.primary == second.primary == A and first.reads_in_write_set and second.reads_in_write_set


def test_c4_implicit_commit_replies_before_resolution_without_txn_record():
    harness = CoordinatorHarness(**prewrite_replies(), ResolveIntents=None)
    assert harness.commit() == Committed(COMMIT_TS)
    assert {each.keys for each in harness.sent(ResolveIntents)} == {(A,), (Z,)}
    harness.replies["ResolveIntents"] = Done()
    harness.network.run_until_idle()
    assert harness.sent(ResolveIntents)[-2:] == [
        ResolveIntents((A,), TXN_ID, (COMMIT_TS,), START_TS),
        ResolveIntents((Z,), TXN_ID, (COMMIT_TS,), START_TS),
    ]
    assert not harness.sent(PutTxnRecord)


def test_queued_transactions_are_resolved_in_one_batch():
    harness = CoordinatorHarness(**prewrite_replies(), ResolveIntents=None)
    count = coordinator.RESOLVE_WORKERS_MAX + 3
    for index in range(count):
        txn_id = bytes([index]) * 16
        assert harness.commit(txn_id=txn_id) == Committed(COMMIT_TS)
    harness.replies["ResolveIntents"] = Done()
    harness.network.run_until_idle()
    batched = [each for each in harness.sent(ResolveIntents) if len(each.keys) == 3]
    assert [each.keys for each in batched] == [(A,) * 3, (Z,) * 3]
    assert batched[0].txn_ids == b"".join(bytes([index]) * 16 for index in range(count - 3, count))


@pytest.mark.parametrize(
    "refusal",
    [StartTsTooOld(0), EpochNotMatch((make_range(1, end=b"\x10m"), make_range(2, b"\x10m", range_version=2)))],
)
def test_rejected_resolution_batch_is_retried_per_transaction(refusal):
    harness = CoordinatorHarness(**prewrite_replies(), ResolveIntents=None)
    count = coordinator.RESOLVE_WORKERS_MAX + 2
    for index in range(count):
        harness.commit(txn_id=bytes([index]) * 16, start_ts=START_TS - index)
    harness.replies["ResolveIntents"] = lambda send: refusal if len(send.message.keys) > 1 else Done()
    harness.network.run_until_idle()
    retried = {(each.keys[0], each.txn_ids) for each in harness.sent(ResolveIntents) if len(each.keys) == 1}
    assert retried == {(key, bytes([index]) * 16) for key in (A, Z) for index in range(count)}


def test_c4_commit_at_start_ts_needs_no_refresh():
    harness = CoordinatorHarness(**prewrite_replies(START_TS, START_TS), CommitRecord=TxnRecordResponse(START_TS))
    assert harness.commit(reads=(B,)) == Committed(START_TS)
    assert not harness.sent(Refresh)


def test_c4_ambiguous_prewrite_at_start_ts_needs_a_txn_record():
    """A resolver may have aborted the transaction between the two attempts, and removed an intent above start_ts."""
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)),
        PrewriteZ=[None, PrewriteResponse((START_TS,))],
        CommitRecord=TxnRecordResponse(0),
    )
    assert harness.commit(reads=(B,)) == TxnAborted()
    assert harness.sent(PutTxnRecord) == [PutTxnRecord(A, TXN_ID, START_TS, START_TS, True)]


def test_c5_reads_are_refreshed_before_the_txn_record():
    harness = CoordinatorHarness(**prewrite_replies())
    assert harness.commit(reads=(A, B), spans=((b"\x10c", b"\x10p"),)) == Committed(COMMIT_TS)
    assert {(each.reads, each.spans) for each in harness.sent(Refresh)} == {
        ((B,), ()),
        ((), ((b"\x10c", b"\x10m"),)),
        ((), ((b"\x10m", b"\x10p"),)),
    }
    assert all(each.commit_ts == COMMIT_TS for each in harness.sent(Refresh))
    kinds = [type(each) for each in harness.network.messages()]
    assert kinds.index(PutTxnRecord) > max(index for index, kind in enumerate(kinds) if kind is Refresh)
    assert harness.sent(PutTxnRecord) == [PutTxnRecord(A, TXN_ID, START_TS, COMMIT_TS, True)]


def test_c5_long_span_is_refreshed_in_steps():
    harness = CoordinatorHarness(
        **prewrite_replies(), Refresh=[RefreshResume(b"\x10d"), RefreshResume(b"\x10f"), Done()]
    )
    assert harness.commit(spans=((b"\x10c", b"\x10k"),)) == Committed(COMMIT_TS)
    assert [each.spans[0][0] for each in harness.sent(Refresh)] == [b"\x10c", b"\x10d", b"\x10f"]
    assert {each.spans[0][1] for each in harness.sent(Refresh)} == {b"\x10k"}


def test_c5_scanned_span_marks_written_keys_and_forces_explicit_commit():
    harness = CoordinatorHarness(**prewrite_replies())
    harness.commit(spans=((A, B),))
    assert [each.writes[0][2] for each in harness.sent(Prewrite)] == [True, False]
    assert not harness.sent(Prewrite)[0].reads_in_write_set
    assert harness.sent(PutTxnRecord)[0].explicit


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        (TxnRecordResponse(0), TxnAborted()),
        (IntentMissing(), AmbiguousCommit()),
        (None, AmbiguousCommit()),
        (StartTsTooOld(0), AmbiguousCommit()),
    ],
)
def test_c5_outcome_follows_the_txn_record(reply, expected):
    harness = CoordinatorHarness(**prewrite_replies(), CommitRecord=reply)
    assert harness.commit(reads=(B,)) == expected


def test_c5_refresh_conflict_aborts():
    harness = CoordinatorHarness(**prewrite_replies(), Refresh=ReadConflict(B))
    assert harness.commit(reads=(B,)) == ReadConflict(B)
    harness.network.run_until_idle()
    assert harness.sent(PutTxnRecord) == [PutTxnRecord(A, TXN_ID, START_TS, 0, False)]


def locked_by(priority: int) -> Locked:
    return Locked(Intent(Z, b"o" * 16, priority, priority, priority, Z, (Z,), True))


def test_c5_refresh_blocked_by_an_older_transaction_aborts():
    harness = CoordinatorHarness(**prewrite_replies(), Refresh=locked_by(START_TS - 1))
    assert harness.commit(reads=(B,)) == TxnAborted()
    assert harness.sent(PutTxnRecord) == [PutTxnRecord(A, TXN_ID, START_TS, 0, False)]


@pytest.mark.parametrize("blocked", ["Refresh", "PrewriteZ"])
def test_c6_remembers_the_keys_of_recent_aborts(blocked, monkeypatch):
    monkeypatch.setattr("argosy.txn.coordinator.coordinator.CONFLICT_KEYS_MAX", 1)
    harness = CoordinatorHarness(**prewrite_replies() | {blocked: locked_by(START_TS - 1)})
    assert harness.commit(reads=(B,), txn_id=b"m" * 16) == harness.commit(reads=(B,)) == TxnAborted()
    assert [harness.serve(GetConflictKey(each)).key for each in (b"m" * 16, TXN_ID)] == [None, Z]


def test_c6_waits_for_an_older_transaction_that_is_decided():
    """Otherwise the transaction that follows a large one would be aborted even without any concurrency."""
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((COMMIT_TS,)),
        PrewriteZ=[*[locked_by(START_TS - 1)] * 3, PrewriteResponse((COMMIT_TS,))],
        CheckTxnStatus=TxnStatusResponse(COMMIT_TS, None),
    )
    assert harness.commit() == Committed(COMMIT_TS)


def test_c6_locked_reply_does_not_hide_a_read_conflict():
    harness = CoordinatorHarness(PrewriteA=ReadConflict(A), PrewriteZ=locked_by(START_TS - 1))
    assert harness.commit() == ReadConflict(A)


def test_c6_waits_for_a_locally_decided_transaction_without_status_check():
    """With distant ranges, resolution takes longer than the grace period, which would abort the next transaction."""
    replies = [PrewriteResponse((COMMIT_TS,)), locked_by(START_TS), PrewriteResponse((COMMIT_TS,))]
    harness = CoordinatorHarness(PrewriteA=PrewriteResponse((COMMIT_TS,)), PrewriteZ=replies, ResolveIntents=None)
    assert harness.commit(txn_id=b"o" * 16) == harness.commit(start_ts=START_TS + 1) == Committed(COMMIT_TS)
    assert not harness.sent(CheckTxnStatus)


def test_c6_stops_waiting_once_resolution_is_abandoned():
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((COMMIT_TS,)),
        PrewriteZ=[PrewriteResponse((COMMIT_TS,)), locked_by(START_TS)],
        ResolveIntents=None,
    )
    assert harness.commit(txn_id=b"o" * 16) == Committed(COMMIT_TS)
    harness.network.run_until_idle()
    assert harness.commit(start_ts=START_TS + 1) == TxnAborted()
    assert harness.sent(CheckTxnStatus)


def test_c4_large_transaction_writes_txn_record_before_resolution():
    harness = CoordinatorHarness(Prewrite=lambda send: PrewriteResponse((COMMIT_TS,) * len(send.message.writes)))
    harness.commit(keys=tuple(b"\x10a%05d" % number for number in range(QUERY_INTENT_CONCURRENCY + 1)))
    harness.network.run_until_idle()
    assert [type(each) for each in harness.network.messages()] == [
        Prewrite,
        PutTxnRecord,
        ResolveIntents,
        ResolveIntents,
    ]


def test_c4_txn_record_is_written_when_resolution_fails():
    """Without the record, resolvers could not verify all intents and would wait for the unavailable range."""
    harness = CoordinatorHarness(
        **prewrite_replies(), ResolveIntents=lambda send: None if Z in send.message.keys else Done()
    )
    assert harness.commit() == Committed(COMMIT_TS)
    harness.network.run_until_idle()
    assert harness.sent(PutTxnRecord) == [PutTxnRecord(A, TXN_ID, START_TS, COMMIT_TS, False)]


def test_c6_aborts_for_older_and_waits_for_younger_transaction():
    harness = CoordinatorHarness(PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=locked_by(START_TS - 1))
    assert harness.commit() == TxnAborted()
    harness.network.run_until_idle()
    assert {each.key_commit_ts for each in harness.sent(ResolveIntents)} == {(0,)}
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=[locked_by(START_TS + 1), PrewriteResponse((COMMIT_TS,))]
    )
    assert harness.commit() == Committed(COMMIT_TS)


def test_f1_pushed_prewrite_is_resent_with_fresh_min_commit_ts():
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=[TimestampPushed(), PrewriteResponse((COMMIT_TS,))]
    )
    assert harness.commit() == Committed(COMMIT_TS)
    assert [each.min_commit_ts for each in harness.sent(Prewrite) if each.writes[0][0] == Z] == [START_TS, 10 << 16]


def test_f1_endlessly_pushed_prewrite_backs_off_and_aborts():
    """A client may have read or written at a timestamp far in the future. That must not keep the node busy."""

    def pushed(_):
        assert len(harness.sent(Prewrite)) < 1_000, "the prewrite is resent without a backoff"
        return TimestampPushed()

    harness = CoordinatorHarness(PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=pushed)
    assert harness.commit(seconds=1.0) == TxnAborted()


def test_reused_id_of_a_committed_transaction_is_not_resolved():
    """Only a client that forges its messages uses a transaction id twice."""
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=ReadConflict(Z), AbortRecord=TxnRecordResponse(COMMIT_TS)
    )
    assert harness.commit() == ReadConflict(Z)
    harness.network.run_until_idle()
    assert not harness.sent(ResolveIntents)


def test_f2_unanswered_prewrite_is_resent():
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=[None, PrewriteResponse((COMMIT_TS,))]
    )
    assert harness.commit() == Committed(COMMIT_TS)


def test_f2_large_transaction_gets_a_longer_prewrite_timeout():
    """A resent prewrite costs as much as the first and only delays it, and all batches may go to one range."""
    harness = CoordinatorHarness(Prewrite=lambda send: PrewriteResponse((START_TS,) * len(send.message.writes)))
    harness.commit(keys=tuple(b"\x10a%05d" % number for number in range(20_000)))
    assert all(each.timeout > 2.0 for each in harness.network.sent if type(each.message) is Prewrite)
    assert len(harness.sent(Prewrite)) > 1


def test_large_transaction_limits_keys_in_flight_across_ranges():
    """A node does nothing else while it admits or applies the keys that arrive together."""
    in_flight: list[list[int]] = []

    def respond(send):
        in_flight.append([len(each.writes) for each in (send.message, *harness.network.in_flight_messages())])
        return PrewriteResponse((START_TS,) * len(send.message.writes))

    harness = CoordinatorHarness(Prewrite=respond, PrewriteA=respond)
    harness.commit(keys=tuple(b"\x10%c%05d" % (side, number) for side in b"az" for number in range(10_000)))
    assert max(map(sum, in_flight)) <= KEYS_IN_FLIGHT
    assert len(in_flight[0]) == 2
    assert [each.group_id for each in harness.network.sent[:2]] == [1, 2]
    first = [index for index, each in enumerate(harness.sent(Prewrite)) if each.write_keys]
    assert first[0] >= len(in_flight) - 2, (
        "the primary must be written late, because other requests wait as long as its intent exists"
    )


def test_primary_prewrite_of_a_large_transaction_has_bounded_delay():
    """Otherwise a resolver that meets another intent would find no primary and abort the running transaction."""

    def respond(send):
        harness.network.coroutines.now += FIRST_BATCH_DELAY_SECONDS / 3
        return PrewriteResponse((START_TS,) * len(send.message.writes))

    harness = CoordinatorHarness(Prewrite=respond)
    harness.commit(keys=tuple(b"\x10a%05d" % number for number in range(20_000)))
    first = [bool(each.write_keys) for each in harness.sent(Prewrite)].index(True)
    assert 2 <= first <= 4 < len(harness.sent(Prewrite))


@pytest.mark.parametrize("refusal", [ReadConflict(Z), TxnAborted(), StartTsTooOld(0)])
def test_f3_permanent_rejection_is_returned_before_the_cleanup(refusal):
    harness = CoordinatorHarness(PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=refusal, AbortRecord=None)
    assert harness.commit() == refusal
    harness.replies["AbortRecord"] = TxnRecordResponse(0)
    harness.network.run_until_idle()
    assert [each.keys for each in harness.sent(ResolveIntents)] == [(A,), (Z,)]


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        (TxnRecordResponse(0), TxnAborted()),
        (TxnRecordResponse(COMMIT_TS), Committed(COMMIT_TS)),
        (None, AmbiguousCommit()),
    ],
)
@pytest.mark.parametrize("later", [None, StartTsTooOld(0)])
def test_f3_ambiguous_abort_takes_its_outcome_from_the_txn_record(reply, expected, later):
    first = iter([None])
    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)), PrewriteZ=lambda _: next(first, later), AbortRecord=reply
    )
    assert harness.commit(seconds=2.0) == expected


def test_prewrite_is_divided_after_a_split():
    sides = (RANGES[0], make_range(2, b"\x10m", b"\x10y", range_version=2), make_range(3, b"\x10y", range_version=2))

    def respond_after_split(send):
        keys = [key for key, _, _ in send.message.writes]
        return EpochNotMatch(sides[1:]) if len(keys) > 1 else PrewriteResponse((COMMIT_TS,))

    harness = CoordinatorHarness(
        PrewriteA=PrewriteResponse((START_TS,)), Prewrite=respond_after_split, PrewriteZ=respond_after_split
    )
    assert harness.commit(keys=(A, b"\x10x", Z)) == Committed(COMMIT_TS)
    assert [len(each.writes) for each in harness.sent(Prewrite)] == [1, 2, 1, 1]
