"""The outcome that a commit reports, given the replies to its attempts (rules C2, C3, F1 to F4 and M4)."""

import pytest

from argosy.node.protocol.messages import Busy, Done, NotLeader, Refused
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.placement.protocol.messages import GetRoutes
from argosy.txn.client.attempt.reads import ReadSet
from argosy.txn.client.commit import plan, two_phase
from argosy.txn.client.commit.commit_set import CommitSet, split_into_chunks
from argosy.txn.client.commit.committer import AVOID_COORDINATOR_SECONDS, TxnIdGenerator
from argosy.txn.client.commit.plan import ONE_PHASE_KEYS_MAX
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.spill.spans import coalesce_spans
from argosy.txn.protocol.commit_request import (
    CHUNK_BYTES_MAX,
    CHUNKS_MAX,
    AmbiguousCommit,
    CommitChunk,
    CommitRequest,
    ConflictKeyResponse,
)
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

START_TS, COMMIT_TS = 20 << 16, 21 << 16
A, B, Z = b"\x10a", b"\x10b", b"\x10z"
LEFT, RIGHT = make_range(1, end=b"\x10c", range_version=2), make_range(2, b"\x10c", range_version=2)
LOCKED = Locked(Intent(A, bytes(16), 1, 1, 1, A, (A,), True))


def commit_set(*keys: bytes, reads: tuple[bytes, ...] = ()) -> CommitSet:
    return CommitSet(START_TS, START_TS, reads, (), tuple((key, b"v") for key in keys))


def commit_on(database: KvDatabase, to_commit: CommitSet):
    """Return the commit of a transaction that has made these reads and writes."""
    transaction = database.begin()
    transaction.state.accept_read_ts(to_commit.start_ts)
    reads = ReadSet(to_commit.start_ts, dict.fromkeys(to_commit.reads), list(to_commit.spans), to_commit.scanned_rows)
    transaction.state.reads.add(reads)
    transaction.write_many({key[1:]: value for key, value in to_commit.writes})
    return transaction.commit(to_commit.find_conflict)


def run_commit(harness: RouterHarness, to_commit: CommitSet, seconds: float = 10.0):
    return harness.run(commit_on(KvDatabase(harness.router, timeout=seconds), to_commit))


def one_range(*replies, keys=(A, B), seconds: float = 10.0):
    harness = RouterHarness(scripted_responder(*replies))
    return harness, lambda: run_commit(harness, commit_set(*keys), seconds)


def count_txn_ids(harness: RouterHarness) -> int:
    return len({each.txn_id for each in harness.messages() if type(each) in (OnePhaseCommit, CommitRequest)})


# -- One-phase commit ------------------------------------------------------------------------------------------------


def test_single_range_commit_is_one_message():
    harness, commit = one_range(Committed(COMMIT_TS))
    assert commit() == COMMIT_TS
    (write,) = harness.messages()
    assert (write.start_ts, write.priority, write.min_commit_ts, [key for key, _ in write.writes]) == (
        START_TS,
        START_TS,
        START_TS,
        [A, B],
    )
    assert harness.router.latest_ts == COMMIT_TS


def test_large_one_phase_commit_gets_a_longer_rpc_timeout():
    harness, commit = one_range(Committed(COMMIT_TS), keys=tuple(b"\x10%05d" % number for number in range(20_000)))
    assert commit() == COMMIT_TS
    assert harness.sent[0].timeout > 2.0


def test_too_many_keys_use_two_phase_commit():
    harness, commit = one_range(
        Committed(COMMIT_TS), keys=tuple(b"\x10%05d" % number for number in range(ONE_PHASE_KEYS_MAX + 1))
    )
    assert commit() == COMMIT_TS
    assert [type(each) for each in harness.messages()] == [CommitRequest]


def test_retries_keep_the_txn_id_and_refresh_min_commit_ts():
    harness, commit = one_range(LOCKED, TimestampPushed(), None, Committed(COMMIT_TS))
    assert commit() == COMMIT_TS
    assert count_txn_ids(harness) == 1
    assert [each.min_commit_ts for each in harness.messages(OnePhaseCommit)] == [START_TS, START_TS, 10 << 16, 10 << 16]


def test_txn_aborted_reply_is_final_despite_ambiguous_attempts():
    _, commit = one_range(None, TxnAborted())
    with pytest.raises(Aborted):
        commit()


def test_no_reply_by_the_deadline_raises_outcome_unknown():
    _, commit = one_range(*[None] * 20, seconds=3.0)
    with pytest.raises(OutcomeUnknown):
        commit()


def test_rejections_until_the_deadline_raise_unavailable():
    harness = RouterHarness(lambda send: NotLeader(1, 0) if type(send.message) is OnePhaseCommit else None)
    with pytest.raises(Unavailable):
        run_commit(harness, commit_set(A), 1.0)


@pytest.mark.parametrize(("unanswered", "error"), [(0, Aborted), (1, OutcomeUnknown)])
def test_locked_until_the_deadline_aborts_only_if_unambiguous(unanswered, error):
    harness = RouterHarness(lambda send: None)

    def respond(send):
        harness.coroutines.now += 0.3
        return (
            LOCKED
            if type(send.message) is OnePhaseCommit and len(harness.messages(OnePhaseCommit)) > unanswered
            else None
        )

    harness.responder = respond
    with pytest.raises(error):
        run_commit(harness, commit_set(A), 3.0)


@pytest.mark.parametrize("refusal", [ReadConflict(A), StartTsTooOld(0)])
def test_rejection_aborts_if_every_attempt_was_answered(refusal):
    harness, commit = one_range(refusal)
    with pytest.raises(Aborted):
        commit()
    assert not harness.messages(RollbackKey)


@pytest.mark.parametrize("refusal", [ReadConflict(A), StartTsTooOld(0)])
def test_rejection_after_ambiguous_attempt_needs_a_rollback_record(refusal):
    harness, commit = one_range(None, refusal, RolledBack())
    with pytest.raises(Aborted):
        commit()
    (rollback,) = harness.messages(RollbackKey)
    assert (rollback.key, rollback.start_ts, rollback.is_primary) == (A, START_TS, False)
    _, commit = one_range(None, refusal, RollbackRefused(COMMIT_TS))
    assert commit() == COMMIT_TS
    _, commit = one_range(None, refusal, StartTsTooOld(0))
    with pytest.raises(OutcomeUnknown):
        commit()


def test_one_phase_rejected_falls_back_with_the_same_txn_id():
    harness, commit = one_range(OnePhaseRejected(), Committed(COMMIT_TS))
    assert commit() == COMMIT_TS
    assert count_txn_ids(harness) == 1 and type(harness.messages()[-1]) is CommitRequest


def test_ambiguous_one_phase_rejected_rolls_back_and_changes_txn_id():
    harness, commit = one_range(None, OnePhaseRejected(), RolledBack(), Committed(COMMIT_TS))
    assert commit() == COMMIT_TS
    assert (
        count_txn_ids(harness) == 2
        and harness.messages(RollbackKey)[0].txn_id == harness.messages(OnePhaseCommit)[0].txn_id
    )
    harness, commit = one_range(None, OnePhaseRejected(), RollbackRefused(COMMIT_TS))
    assert commit() == COMMIT_TS and not harness.messages(CommitRequest)


# -- Range changes during a one-phase commit (rule M4) ---------------------------------------------------------------


def test_ambiguous_commit_is_queried_after_a_split():
    harness, commit = one_range(None, EpochNotMatch((LEFT, RIGHT)), QueryIntentResponse(COMMIT_TS, False), keys=(A, B))
    assert commit() == COMMIT_TS
    query = harness.sent[-1]
    assert type(query.message) is QueryIntent and query.range_version == 2 and query.message.key == A


def test_unapplied_commit_falls_back_to_two_phase_after_a_split():
    harness, commit = one_range(
        None, EpochNotMatch((LEFT, RIGHT)), QueryIntentResponse(0, False), Committed(COMMIT_TS), keys=(A, B)
    )
    assert commit() == COMMIT_TS
    assert [type(each) for each in harness.messages()][-2:] == [QueryIntent, CommitRequest] and count_txn_ids(
        harness
    ) == 1


def test_m4_query_waits_for_a_newer_range_version():
    harness, commit = one_range(None, EpochNotMatch(()), QueryIntentResponse(COMMIT_TS, False), keys=(A, B))

    def respond(send, scripted=harness.responder):
        if len([each for each in harness.sent if type(each.message) is GetRoutes]) == 3:
            harness.catalog = [LEFT, RIGHT]
        return scripted(send)

    harness.responder = respond
    assert commit() == COMMIT_TS
    assert harness.sent[-1].range_version == 2


def test_failed_query_after_a_split_raises_outcome_unknown():
    _, commit = one_range(None, EpochNotMatch((LEFT, RIGHT)), *[None] * 20, keys=(A, B), seconds=5.0)
    with pytest.raises(OutcomeUnknown):
        commit()
    _, commit = one_range(None, EpochNotMatch((LEFT, RIGHT)), StartTsTooOld(0), keys=(A, B))
    with pytest.raises(OutcomeUnknown):
        commit()


def test_definitely_rejected_commit_restarts_after_a_split():
    harness, commit = one_range(EpochNotMatch((LEFT, RIGHT)), Committed(COMMIT_TS), keys=(A, B))
    assert commit() == COMMIT_TS
    assert [type(each) for each in harness.messages()] == [OnePhaseCommit, OnePhaseCommit] and harness.sent[
        -1
    ].range_version == 2
    harness, commit = one_range(EpochNotMatch((LEFT, RIGHT)), Committed(COMMIT_TS), keys=(A, Z))
    assert commit() == COMMIT_TS
    assert [type(each) for each in harness.messages()] == [OnePhaseCommit, CommitRequest] and count_txn_ids(
        harness
    ) == 1


# -- Two-phase commit ------------------------------------------------------------------------------------------------


def two_ranges(*replies, seconds: float = 10.0):
    harness = RouterHarness(scripted_responder(*replies), LEFT, RIGHT)
    harness.range_cache.set_leader(1, 2)
    return harness, lambda: run_commit(harness, commit_set(A, Z, reads=(B,)), seconds)


def test_leader_of_the_primary_range_coordinates_the_commit():
    harness, commit = two_ranges(Committed(COMMIT_TS))
    assert commit() == COMMIT_TS
    (sent,) = harness.sent
    request = sent.message
    assert (sent.node, request.chunk_count, request.reads, [key for key, _ in request.writes]) == (2, 0, (B,), [A, Z])
    assert 0 < request.timeout < 10.0


@pytest.mark.parametrize(
    ("reply", "reason"),
    [
        (ReadConflict(A), "was changed by another transaction"),
        (TxnAborted(), "timed out or was blocking another transaction"),
        (StartTsTooOld(0), "predates the retention period"),
    ],
)
def test_abort_reason_from_the_coordinator_is_reported(reply, reason):
    _, commit = two_ranges(reply)
    with pytest.raises(Aborted, match=reason):
        commit()


def test_commit_that_was_not_started_is_resent():
    harness, commit = two_ranges(Busy(), Refused("no"), NotLeader(0, 0), Committed(COMMIT_TS))
    assert commit() == COMMIT_TS
    assert count_txn_ids(harness) == 1


@pytest.mark.parametrize("chunk_bytes", [40, CHUNK_BYTES_MAX])
def test_unreachable_coordinator_is_replaced_for_commits_and_chunks(monkeypatch, chunk_bytes):
    """The first voter's node is dead, and a client that only writes never learns of another leader."""
    monkeypatch.setattr("argosy.txn.client.commit.commit_set.CHUNK_BYTES_MAX", chunk_bytes)
    replies = {CommitChunk: Done(), CommitRequest: Committed(COMMIT_TS)}
    harness = RouterHarness(
        lambda send: NotLeader(0, 0) if send.node == 1 else replies.get(type(send.message)), LEFT, RIGHT
    )
    assert run_commit(harness, commit_set(A, B, Z, b"\x10zz")) == COMMIT_TS
    assert len({send.node for send in harness.sent}) == 2


def test_commit_that_no_node_accepts_raises_unavailable():
    harness = RouterHarness(lambda send: Busy() if type(send.message) is CommitRequest else None, LEFT, RIGHT)
    with pytest.raises(Unavailable):
        run_commit(harness, commit_set(A, Z), 1.0)


@pytest.mark.parametrize("reply", [None, AmbiguousCommit()])
def test_ambiguous_commit_checks_txn_status_instead_of_resending(reply):
    harness, commit = two_ranges(reply, TxnStatusResponse(COMMIT_TS, None))
    assert commit() == COMMIT_TS
    assert [type(each) for each in harness.messages()] == [CommitRequest, CheckTxnStatus]
    harness, commit = two_ranges(reply, TxnStatusResponse(0, None))
    with pytest.raises(Aborted):
        commit()
    harness, commit = two_ranges(reply, *[None] * 30)
    with pytest.raises(OutcomeUnknown):
        commit()
    assert len(harness.messages(CommitRequest)) == 1
    assert harness.coroutines.now < 12.0


def test_txn_status_lookup_avoids_a_stalled_coordinator():
    harness = RouterHarness(lambda send: None if send.node == 2 else TxnStatusResponse(0, None), LEFT, RIGHT)
    harness.range_cache.set_leader(1, 2)
    with pytest.raises(Aborted):
        run_commit(harness, commit_set(A, Z))
    assert harness.coroutines.now < OPERATION_TIMEOUT_SECONDS / 2, "there must be time left for a retry"


def test_large_commit_waits_longer_before_probing_the_coordinator():
    harness, commit = one_range(
        Committed(COMMIT_TS), keys=tuple(b"\x10%05d" % number for number in range(ONE_PHASE_KEYS_MAX + 1))
    )
    assert commit() == COMMIT_TS
    assert harness.sent[0].timeout > 5.0


def test_slow_but_live_coordinator_is_allowed_to_finish():
    def respond(send):
        if type(send.message) is not CheckTxnStatus:
            return RolledBack() if type(send.message) is RollbackKey else None
        harness.coroutines.now += send.message.wait_seconds
        return TxnStatusResponse(COMMIT_TS if harness.coroutines.now >= 8.0 else None, None)

    harness = RouterHarness(respond, LEFT, RIGHT)
    harness.range_cache.set_leader(1, 2)
    database = KvDatabase(harness.router, timeout=10.0)
    for _ in range(2):
        assert harness.run(commit_on(database, commit_set(A, Z))) == COMMIT_TS
    assert {send.node for send in harness.sent if type(send.message) is CommitRequest} == {2} and not harness.messages(
        RollbackKey
    )


def test_coordinator_that_timed_out_is_temporarily_avoided():
    def respond(send):
        if type(send.message) is not CommitRequest:
            return None
        if send.node != 1:
            return Committed(COMMIT_TS)
        harness.coroutines.now += TXN_LIVENESS_SECONDS
        return TxnAborted()

    harness = RouterHarness(respond, LEFT, RIGHT)
    database = KvDatabase(harness.router, timeout=10.0)
    for _ in range(2):
        with pytest.raises(Aborted):
            harness.run(commit_on(database, commit_set(A, Z)))
        assert harness.run(commit_on(database, commit_set(A, Z))) == COMMIT_TS
        harness.coroutines.now += AVOID_COORDINATOR_SECONDS


def test_dead_node_does_not_replace_an_avoided_coordinator():
    """A dead node stays in the range descriptor, and a connection to it fails immediately."""
    dead = 1

    def respond(send):
        if type(send.message) is not CommitRequest:
            return TxnStatusResponse(0, None)
        if send.node == dead:
            return harness.coroutines.on_disconnect(dead)
        if send.node == 3:
            return Committed(COMMIT_TS)
        harness.coroutines.now += TXN_LIVENESS_SECONDS
        return TxnAborted()

    harness = RouterHarness(respond, LEFT, RIGHT)
    harness.range_cache.set_leader(1, 2)
    database = KvDatabase(harness.router, timeout=10.0)
    for _ in range(2):
        with pytest.raises(Aborted):
            harness.run(commit_on(database, commit_set(A, Z)))
        harness.range_cache.set_leader(1, 2)
    assert harness.run(commit_on(database, commit_set(A, Z))) == COMMIT_TS


def test_unreachable_node_is_not_chosen_as_coordinator_again():
    def respond(send):
        if type(send.message) is not CommitRequest:
            return None
        return NotLeader(0, 0) if send.node == 1 else Committed(COMMIT_TS)

    harness = RouterHarness(respond, LEFT, RIGHT)
    database = KvDatabase(harness.router, timeout=10.0)
    for _ in range(2):
        harness.range_cache.set_leader(1, 1)
        assert harness.run(commit_on(database, commit_set(A, Z))) == COMMIT_TS
    assert [each.node for each in harness.sent if type(each.message) is CommitRequest].count(1) == 1


def test_coordinator_timeout_is_capped_despite_a_long_deadline():
    harness, commit = two_ranges(Committed(COMMIT_TS), seconds=600.0)
    assert commit() == COMMIT_TS
    assert harness.messages()[0].timeout <= 10.0


@pytest.mark.parametrize("rows", [3_000_000, 10**9])
def test_commit_after_a_long_scan_has_time_to_refresh_it(rows):
    harness = RouterHarness(scripted_responder(Committed(COMMIT_TS)))
    assert run_commit(harness, CommitSet(START_TS, START_TS, (), ((A, Z),), ((A, b"v"),), rows)) == COMMIT_TS
    (send,) = harness.sent
    assert 30.0 < send.message.timeout <= COMMIT_SECONDS_MAX and send.timeout > 30.0


# -- Chunks ----------------------------------------------------------------------------------------------------------


def test_large_commit_is_sent_in_chunks(monkeypatch):
    monkeypatch.setattr(plan, "ONE_PHASE_BYTES_MAX", 50)
    monkeypatch.setattr("argosy.txn.client.commit.commit_set.CHUNK_BYTES_MAX", 60)
    keys = tuple(b"\x10%02d" % number for number in range(10))
    harness = RouterHarness(
        lambda send: {CommitChunk: Done(), CommitRequest: Committed(COMMIT_TS)}.get(type(send.message))
    )
    assert run_commit(harness, commit_set(*keys, reads=(A, B))) == COMMIT_TS
    *chunks, request = harness.messages()
    assert [each.index for each in chunks] == list(range(request.chunk_count)) and request.chunk_count > 2
    assert tuple(key for each in (*chunks, request) for key, _ in each.writes) == keys
    assert tuple(key for each in (*chunks, request) for key in each.reads) == (A, B)
    assert 10.0 < request.timeout < COMMIT_SECONDS_MAX, "a large commit gets a longer timeout"


def test_timeout_of_a_commit_grows_with_its_number_of_writes():
    harness = RouterHarness(
        lambda send: {CommitChunk: Done(), CommitRequest: Committed(COMMIT_TS)}.get(type(send.message))
    )
    assert run_commit(harness, commit_set(*(b"\x10%040d" % number for number in range(60_000)))) == COMMIT_TS
    assert 45.0 < harness.messages()[-1].timeout < COMMIT_SECONDS_MAX


def test_timeout_of_the_largest_commit_is_within_the_protocol_limit():
    longest = (
        OPERATION_TIMEOUT_SECONDS
        + two_phase.LARGE_COMMIT_EXTRA_SECONDS
        + (CHUNKS_MAX + 1) * two_phase.CHUNK_EXTRA_SECONDS
    )
    assert longest <= COMMIT_SECONDS_MAX


def test_chunks_are_resent_after_a_busy_reply(monkeypatch):
    monkeypatch.setattr(plan, "ONE_PHASE_BYTES_MAX", 50)
    monkeypatch.setattr("argosy.txn.client.commit.commit_set.CHUNK_BYTES_MAX", 40)
    harness, commit = one_range(
        Done(), Busy(), Done(), Done(), Committed(COMMIT_TS), keys=(A, B, Z, b"\x10zz", b"\x10zzz")
    )
    assert commit() == COMMIT_TS
    assert [each.index for each in harness.messages(CommitChunk)] == [0, 1, 0, 1]
    assert len({each.node for each in harness.sent}) == 1, "a busy node is responsive, so it remains the coordinator"
    assert len(harness.messages(CommitRequest)) == 1


def test_oversized_value_gets_its_own_chunk():
    to_commit = CommitSet(
        START_TS, START_TS, (), (), ((A, b"x" * (CHUNK_BYTES_MAX // 2)), (B, b"x" * CHUNK_BYTES_MAX), (Z, b""))
    )
    assert [len(writes) for _, _, writes in split_into_chunks(to_commit)] == [1, 1, 1]


def test_adjacent_and_overlapping_spans_are_coalesced():
    assert coalesce_spans([(b"c", b"d"), (b"a", b"b"), (b"b", b"bb"), (b"a", b"aa")]) == ((b"a", b"bb"), (b"c", b"d"))
    many = [(bytes([number, 1]), bytes([number, 2])) for number in range(9)]
    coalesced = coalesce_spans(many, 4)
    assert len(coalesced) <= 4
    assert all(any(a <= start and end <= b for a, b in coalesced) for start, end in many)


def test_txn_ids_are_unique():
    one, other = TxnIdGenerator(lambda: 0.1), TxnIdGenerator(lambda: 0.2)
    assert len({one.next(), one.next(), other.next()}) == 3 and len(one.next()) == 16


# -- The conflicting key ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("reply", "key"), [(ConflictKeyResponse(Z), b"z"), (ConflictKeyResponse(None), b""), (None, b"")]
)
def test_abort_by_the_coordinator_asks_for_the_key(reply, key):
    harness, to_commit = RouterHarness(scripted_responder(TxnAborted(), reply), LEFT, RIGHT), commit_set(A, Z)
    to_commit.find_conflict = True
    with pytest.raises(Aborted) as caught:
        run_commit(harness, to_commit)
    assert caught.value.key == key


def test_one_phase_commit_locked_until_the_deadline_names_the_key():
    def respond(send):
        harness.coroutines.now += 0.3
        return Locked(LOCKED.intent.replace(key=B)) if type(send.message) is OnePhaseCommit else None

    harness = RouterHarness(respond)
    with pytest.raises(Aborted) as caught:
        run_commit(harness, commit_set(A, B), 2.0)
    assert caught.value.key == b"b"
