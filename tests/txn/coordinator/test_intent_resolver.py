"""The requests that the intent resolver sends, and the outcomes that it derives from them (rules X1 to X5)."""

import pytest

from argosy.node.base.coroutine import CoroutineRunner, Gather, Send
from argosy.node.protocol.messages import Done
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.routing.fanout import KEYS_IN_FLIGHT
from argosy.txn.client.database import KvDatabase
from argosy.txn.coordinator import intent_resolver
from argosy.txn.coordinator.intent_resolver import (
    EAGER_RESOLVE_THRESHOLD,
    KEYS_PER_LIVENESS_PERIOD,
    QUERY_INTENT_CONCURRENCY,
    RESOLVE_RETRY_SECONDS,
    FinalizedTxn,
    IntentResolver,
)
from argosy.txn.protocol.config import TXN_LIVENESS_SECONDS
from argosy.txn.protocol.errors import Aborted
from argosy.txn.protocol.replies import (
    QueryIntentResponse,
    RollbackRefused,
    RolledBack,
    ScanIntentsResponse,
    StartTsTooOld,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.read import CheckTxnStatus, QueryIntent, ScanIntents
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey
from tests.ranges.support.router_harness import RouterHarness, make_range, scripted_responder
from tests.txn.support.in_memory_cluster import InMemoryCluster

START_TS, COMMIT_TS = 20 << 16, 25 << 16
PRIMARY, K, Z = b"\x10a", b"\x10k", b"\x10z"
TXN_ID = bytes(16)


def primary_intent(
    reads_in_write_set: bool = True, commit_ts: int = START_TS + 1, keys: tuple[bytes, ...] = (PRIMARY, K, Z)
) -> Intent:
    return Intent(PRIMARY, TXN_ID, START_TS, START_TS, commit_ts, PRIMARY, keys, reads_in_write_set)


INTENT = Intent(K, TXN_ID, START_TS, START_TS, COMMIT_TS, PRIMARY, (), False)


def finalize(harness: RouterHarness) -> int | None:
    """Finalize the transaction. Returns its commit_ts, 0 if it is aborted, or None if the outcome is unknown."""
    txn = harness.run(IntentResolver(harness.router).finalize_txn(PRIMARY, TXN_ID, START_TS))
    return None if txn is None else txn.commit_ts


def finalize_with(*replies) -> tuple[RouterHarness, int | None]:
    harness = RouterHarness(scripted_responder(*replies))
    return harness, finalize(harness)


def kinds(harness: RouterHarness) -> list[type]:
    return [type(each) for each in harness.messages()]


@pytest.mark.parametrize("commit_ts", [COMMIT_TS, 0])
def test_x1_txn_record_decides_the_intent(commit_ts):
    harness = RouterHarness(scripted_responder(TxnStatusResponse(commit_ts, None), Done()))
    harness.run(IntentResolver(harness.router).resolve(INTENT))
    assert harness.messages()[-1] == ResolveIntents((K,), TXN_ID, (commit_ts,), START_TS)


def test_x2_fully_written_transaction_commits_at_the_highest_timestamp():
    harness, commit_ts = finalize_with(
        TxnStatusResponse(None, primary_intent()),
        QueryIntentResponse(COMMIT_TS, True),
        QueryIntentResponse(COMMIT_TS - 1, False),
        TxnRecordResponse(COMMIT_TS),
    )
    assert commit_ts == COMMIT_TS
    assert harness.messages()[-1] == PutTxnRecord(PRIMARY, TXN_ID, START_TS, COMMIT_TS, False)
    assert [each.key for each in harness.messages(QueryIntent)] == [K, Z]
    assert harness.coroutines.now < 1.0, "recovering an implicit commit needs no wait"


def test_x2_only_an_accepted_txn_record_is_trusted():
    _, commit_ts = finalize_with(
        TxnStatusResponse(None, primary_intent()),
        QueryIntentResponse(COMMIT_TS, True),
        QueryIntentResponse(COMMIT_TS, True),
        TxnRecordResponse(0),
    )
    assert commit_ts == 0
    _, commit_ts = finalize_with(
        TxnStatusResponse(None, primary_intent()),
        QueryIntentResponse(COMMIT_TS, True),
        QueryIntentResponse(COMMIT_TS, True),
        *[None] * 20,
    )
    assert commit_ts is None


def test_x2_transaction_at_start_ts_is_implicitly_committed():
    _, commit_ts = finalize_with(
        TxnStatusResponse(None, primary_intent(False, START_TS)),
        QueryIntentResponse(START_TS, True),
        QueryIntentResponse(START_TS, True),
        TxnRecordResponse(START_TS),
    )
    assert commit_ts == START_TS


def finalize_with_waits(*replies):
    """Finalize the transaction, with each CheckTxnStatus parked for its full wait as if the outcome were undecided."""
    remaining = list(replies)
    harness = RouterHarness(lambda send: None)

    def respond(send):
        if type(send.message) is CheckTxnStatus:
            harness.coroutines.now += send.message.wait_seconds
        return remaining.pop(0)

    harness.responder = respond
    return harness, finalize(harness), remaining


def test_x3_missing_key_is_rolled_back_after_the_liveness_timeout():
    missing = (
        TxnStatusResponse(None, primary_intent()),
        QueryIntentResponse(0, False),
        QueryIntentResponse(COMMIT_TS, True),
    )
    harness, commit_ts, remaining = finalize_with_waits(*missing, *missing, RolledBack(), TxnRecordResponse(0))
    assert commit_ts == 0 and not remaining
    assert kinds(harness)[-2:] == [RollbackKey, PutTxnRecord]
    assert harness.messages(RollbackKey) == [RollbackKey(K, TXN_ID, START_TS, False)]
    assert harness.coroutines.now == pytest.approx(TXN_LIVENESS_SECONDS, abs=0.1)


def test_x3_refused_rollback_causes_another_status_check():
    missing = (
        TxnStatusResponse(None, primary_intent()),
        QueryIntentResponse(0, False),
        QueryIntentResponse(COMMIT_TS, True),
    )
    written = (
        TxnStatusResponse(None, primary_intent()),
        QueryIntentResponse(COMMIT_TS, True),
        QueryIntentResponse(COMMIT_TS, True),
    )
    _, commit_ts, remaining = finalize_with_waits(
        *missing, *missing, RollbackRefused(0), *written, TxnRecordResponse(COMMIT_TS)
    )
    assert commit_ts == COMMIT_TS and not remaining


def test_x3_explicit_transaction_is_aborted_after_the_liveness_timeout():
    written = (
        TxnStatusResponse(None, primary_intent(False)),
        QueryIntentResponse(COMMIT_TS, True),
        QueryIntentResponse(COMMIT_TS, True),
    )
    harness, commit_ts, remaining = finalize_with_waits(*written, *written, TxnRecordResponse(0))
    assert commit_ts == 0 and not remaining
    assert harness.messages()[-1] == PutTxnRecord(PRIMARY, TXN_ID, START_TS, 0, False)
    assert harness.coroutines.now >= TXN_LIVENESS_SECONDS


def test_x3_explicit_commit_by_the_owner_wins_the_race():
    written = (
        TxnStatusResponse(None, primary_intent(False)),
        QueryIntentResponse(COMMIT_TS, True),
        QueryIntentResponse(COMMIT_TS, True),
    )
    _, commit_ts, _ = finalize_with_waits(*written, TxnStatusResponse(COMMIT_TS, None))
    assert commit_ts == COMMIT_TS
    _, commit_ts, _ = finalize_with_waits(*written, *written, TxnRecordResponse(COMMIT_TS))
    assert commit_ts == COMMIT_TS


def test_x4_missing_primary_is_rolled_back_as_primary():
    harness, commit_ts, remaining = finalize_with_waits(
        TxnStatusResponse(None, None), TxnStatusResponse(None, None), RolledBack(), TxnRecordResponse(0)
    )
    assert commit_ts == 0 and not remaining
    assert harness.messages(RollbackKey) == [RollbackKey(PRIMARY, TXN_ID, START_TS, True)]
    assert harness.coroutines.now >= TXN_LIVENESS_SECONDS


@pytest.mark.parametrize(
    "replies", [[StartTsTooOld(0)], [TxnStatusResponse(None, primary_intent()), *[StartTsTooOld(0)] * 3]]
)
def test_garbage_collected_transaction_has_an_unknown_outcome(replies):
    _, commit_ts = finalize_with(*replies)
    assert commit_ts is None


@pytest.mark.parametrize("extra_keys", [0, 1])
def test_large_write_set_is_resolved_eagerly_with_primary_last(extra_keys, primary_last):
    """If the owner is dead, a scan that resolved the intents one at a time would take minutes."""
    keys = (PRIMARY, *(b"\x10k%02d" % number for number in range(EAGER_RESOLVE_THRESHOLD - 1 + extra_keys)))
    harness = RouterHarness(scripted_responder(TxnStatusResponse(COMMIT_TS, primary_intent(keys=keys)), *[Done()] * 3))
    harness.run(IntentResolver(harness.router).resolve(INTENT))
    assert [each.keys for each in harness.messages(ResolveIntents)] == [(K,), keys[1:], (PRIMARY,)][
        : 3 if extra_keys else 1
    ]


def test_second_orphaned_intent_triggers_a_scan_for_the_rest():
    """The owner died before it wrote the primary intent, or a resolver died after it removed that intent."""
    keys = [b"\x10k%02d" % number for number in range(6)]
    intents = [Intent(key, TXN_ID, START_TS, START_TS, COMMIT_TS, PRIMARY, (), False) for key in keys]
    younger = intents[2].replace(txn_id=b"y" * 16)
    pages = [
        ScanIntentsResponse((younger, *intents[3:5]), keys[5]),
        ScanIntentsResponse((intents[5],), Z),
        ScanIntentsResponse((younger,), None),
    ]
    harness = RouterHarness(
        lambda send: (
            {CheckTxnStatus: TxnStatusResponse(COMMIT_TS, None), ResolveIntents: Done()}.get(type(send.message))
            or pages.pop(0)
        )
    )
    resolver = IntentResolver(harness.router)
    harness.run(resolver.resolve(intents[0]))
    assert not harness.messages(ScanIntents), "a single orphaned intent is usually the last one"
    harness.run(resolver.resolve(intents[1]))
    resolved = [each.keys for each in harness.messages(ResolveIntents)]
    assert resolved == [(keys[0],), (keys[1],), (keys[3], keys[4]), (keys[5],)]
    assert [each.start for each in harness.messages(ScanIntents)] == [keys[1], keys[5], Z]


def test_large_resolution_gets_a_longer_rpc_timeout():
    """A resent request costs as much as the first attempt and only delays it."""
    keys = (PRIMARY, *(b"\x10k%05d" % number for number in range(20_000)))
    harness = RouterHarness(lambda send: Done())
    assert not harness.run(
        IntentResolver(harness.router).resolve_all([FinalizedTxn(keys, TXN_ID, START_TS, COMMIT_TS)])
    )
    *others, primary = [each.timeout > 2.0 for each in harness.sent]
    assert all(others) and not primary


def test_large_resolution_limits_keys_in_flight():
    """A node does nothing else while it applies the keys that arrive together."""
    keys = (PRIMARY, *(b"\x10k%05d" % number for number in range(20_000)))
    in_flight: list[int] = []

    def respond(send: Send) -> Done:
        in_flight.append(sum(len(each.keys) for each in (send.message, *harness.in_flight_messages())))
        return Done()

    harness = RouterHarness(respond)
    harness.run(IntentResolver(harness.router).resolve_all([FinalizedTxn(keys, TXN_ID, START_TS, COMMIT_TS)]))
    assert max(in_flight) <= KEYS_IN_FLIGHT


def test_querying_a_large_write_set_yields_to_other_tasks():
    """If the node leads all the ranges, every query is answered immediately and nothing else would yield."""
    keys = (PRIMARY, *(b"\x10k%05d" % number for number in range(QUERY_INTENT_CONCURRENCY * 3)))
    replies = {
        CheckTxnStatus: TxnStatusResponse(None, primary_intent(keys=keys)),
        QueryIntent: QueryIntentResponse(COMMIT_TS, True),
        PutTxnRecord: TxnRecordResponse(COMMIT_TS),
    }
    ended: list[object] = []
    runner = CoroutineRunner(lambda request_id, send: None, lambda send: replies[type(send.message)])
    router = RouterHarness(scripted_responder(), make_range(1)).router
    runner.start(
        IntentResolver(router).finalize_txn(PRIMARY, TXN_ID, START_TS, 0.0),
        lambda value, error: ended.append(value or error),
    )
    for _ in range(3):
        assert not ended
        runner.step(1.0)
    assert ended == [FinalizedTxn(keys, TXN_ID, START_TS, COMMIT_TS)]


def test_large_transaction_is_awaited_before_its_keys_are_queried():
    """Otherwise a statement that reads a key of a large commit would wait until all its keys had been queried."""
    keys = (PRIMARY, *(b"\x10k%05d" % number for number in range(QUERY_INTENT_CONCURRENCY)))
    harness = RouterHarness(
        scripted_responder(TxnStatusResponse(None, primary_intent(keys=keys)), TxnStatusResponse(COMMIT_TS, None))
    )
    assert harness.run(IntentResolver(harness.router).finalize_txn(PRIMARY, TXN_ID, START_TS)) == FinalizedTxn(
        (), TXN_ID, START_TS, COMMIT_TS
    )
    assert kinds(harness) == [CheckTxnStatus, CheckTxnStatus]


def test_liveness_timeout_grows_with_the_write_set():
    """Otherwise a large transaction could never commit while another one reads its keys."""
    keys = (PRIMARY, *(b"\x10k%05d" % number for number in range(KEYS_PER_LIVENESS_PERIOD)))
    statuses, queries = (
        [TxnStatusResponse(None, primary_intent(keys=keys))] * 3,
        [QueryIntentResponse(0, False)] * QUERY_INTENT_CONCURRENCY,
    )
    harness, commit_ts, remaining = finalize_with_waits(*statuses, *queries, RolledBack(), TxnRecordResponse(0))
    assert commit_ts == 0 and not remaining and harness.coroutines.now >= 2 * TXN_LIVENESS_SECONDS


def test_concurrent_resolvers_query_the_write_set_once():
    """Otherwise each of a hundred readers that a large commit blocks would query all of its keys."""
    statuses = iter([TxnStatusResponse(None, primary_intent()), TxnStatusResponse(COMMIT_TS, primary_intent())])
    answers = {
        CheckTxnStatus: lambda: next(statuses),
        QueryIntent: lambda: QueryIntentResponse(COMMIT_TS, True),
        PutTxnRecord: lambda: TxnRecordResponse(COMMIT_TS),
        ResolveIntents: Done,
    }
    harness = RouterHarness(lambda send: answers[type(send.message)]())
    resolver = IntentResolver(harness.router)

    def both():
        yield from Gather(
            tuple(
                resolver.resolve(Intent(key, TXN_ID, START_TS, START_TS, COMMIT_TS, PRIMARY, (), False))
                for key in (K, Z)
            )
        )

    harness.run(both())
    assert [each.key for each in harness.messages(QueryIntent)] == [K, Z]
    assert [each.keys for each in harness.messages(ResolveIntents)] == [(K,), (Z,)]


def test_nothing_is_resolved_without_replies():
    harness = RouterHarness(scripted_responder(*[None] * 40))
    harness.run(IntentResolver(harness.router).resolve(INTENT))
    assert ResolveIntents not in kinds(harness)


@pytest.mark.parametrize("replies", [[StartTsTooOld(0)] * 2, [TxnStatusResponse(COMMIT_TS, None), StartTsTooOld(0)]])
def test_failed_resolution_pauses_so_waiters_do_not_spin(replies):
    harness = RouterHarness(scripted_responder(*replies))
    harness.run(IntentResolver(harness.router).resolve(INTENT))
    assert harness.coroutines.now == pytest.approx(RESOLVE_RETRY_SECONDS)


def test_x6_small_write_set_is_resolved_in_one_round():
    harness = RouterHarness(scripted_responder(Done(), Done()), make_range(1, end=b"\x10j"), make_range(2, b"\x10j"))
    txn = FinalizedTxn((PRIMARY, b"\x10b", K, Z), TXN_ID, START_TS, COMMIT_TS)
    assert not harness.run(IntentResolver(harness.router).resolve_all([txn]))
    assert [each.keys for each in harness.messages()] == [(PRIMARY, b"\x10b"), (K, Z)]


@pytest.fixture
def primary_last(monkeypatch):
    """Let every write set of several keys count as large."""
    monkeypatch.setattr(intent_resolver, "ONE_ROUND_KEYS_MAX", 1)


def test_x6_primary_of_a_large_write_set_is_resolved_only_after_all_other_keys(primary_last):
    harness = RouterHarness(
        scripted_responder(Done(), Done(), Done()), make_range(1, end=b"\x10j"), make_range(2, b"\x10j")
    )
    txn = FinalizedTxn((PRIMARY, b"\x10b", K, Z), TXN_ID, START_TS, COMMIT_TS)
    assert not harness.run(IntentResolver(harness.router).resolve_all([txn]))
    assert [each.keys for each in harness.messages()] == [(b"\x10b",), (K, Z), (PRIMARY,)]
    harness = RouterHarness(
        scripted_responder(Done(), StartTsTooOld(0)), make_range(1, end=b"\x10j"), make_range(2, b"\x10j")
    )
    assert harness.run(IntentResolver(harness.router).resolve_all([txn])) == [txn]
    assert (PRIMARY,) not in [each.keys for each in harness.messages()]


def test_intents_are_resolved_on_both_sides_of_a_split(primary_last):
    sides = (make_range(1, end=b"\x10j", range_version=2), make_range(2, b"\x10j", range_version=2))
    harness = RouterHarness(scripted_responder(EpochNotMatch(sides), Done(), Done(), Done()))
    assert not harness.run(
        IntentResolver(harness.router).resolve_all([FinalizedTxn((PRIMARY, b"\x10b", K), TXN_ID, START_TS, COMMIT_TS)])
    )
    assert [each.keys for each in harness.messages()] == [(b"\x10b", K), (b"\x10b",), (K,), (PRIMARY,)]


def test_split_does_not_cause_one_request_per_key():
    keys = (PRIMARY, *(b"\x10k%04d" % number for number in range(5_000)))
    sides = (make_range(1, end=keys[700], range_version=2), make_range(2, keys[700], range_version=2))

    def respond(send):
        if type(send.message) is ResolveIntents:
            return EpochNotMatch(sides) if send.message.keys[0] < keys[700] <= send.message.keys[-1] else Done()
        return None

    harness = RouterHarness(respond)
    assert not harness.run(
        IntentResolver(harness.router).resolve_all([FinalizedTxn(keys, TXN_ID, START_TS, COMMIT_TS)])
    )
    assert len(harness.messages(ResolveIntents)) < 30


def test_reader_resolves_intents_of_a_dead_coordinator():
    """End to end, with intents in two ranges: the reader neither hangs nor sees a partial commit."""
    cluster = InMemoryCluster(5, (b"\x10c",))
    client = cluster.add_client()
    database = KvDatabase(client.client.router)
    cluster.run_until_done(database.put(b"a", b"old"), client)
    transaction = database.begin()
    transaction.put(b"a", b"new")
    transaction.put(b"z", b"new")
    outcomes: list[object] = []  # The client learns this by checking the transaction's status.
    client.client.start_task(transaction.commit(), lambda result, error: outcomes.append(result or error))
    while not any(suffix == b"\x01" for _, suffix in cluster.view.values):
        cluster.step()
    for node in cluster.nodes.values():
        node.boot()
    reader = cluster.add_client()
    values = cluster.run_until_done(KvDatabase(reader.client.router).get_many([b"a", b"z"]), reader)
    assert values in ([b"old", None], [b"new", b"new"])
    assert cluster.now < 4.0, "the liveness timeout is 3 seconds"
    cluster.run(20.0)
    final_value = cluster.run_until_done(KvDatabase(reader.client.router).get(b"a"), reader)
    assert isinstance(outcomes[0], Aborted) == (final_value == b"old"), "the client must be given the true outcome"
