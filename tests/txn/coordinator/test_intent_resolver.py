"""X1 to X5: what a settler asks, writes and believes."""

import pytest

from argosy.node.base.coroutine import CoroutineRunner, Gather, Send
from argosy.node.protocol.messages import Done
from argosy.ranges.base.messages import EpochNotMatch, Intent
from argosy.ranges.routing.batching import KEYS_IN_FLIGHT
from argosy.txn.client.database import KvDatabase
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

S, C = 20 << 16, 25 << 16
P, K, Z = b"\x10a", b"\x10k", b"\x10z"
NAME = bytes(16)


def primary(inside: bool = True, commit: int = S + 1, keys: tuple[bytes, ...] = (P, K, Z)) -> Intent:
    return Intent(P, NAME, S, S, commit, P, keys, inside)


MET = Intent(K, NAME, S, S, C, P, (), False)


def decide(stage: RouterHarness) -> int | None:
    """The C that is final, or 0; None where nobody knows."""
    attempt = stage.run(IntentResolver(stage.router).finalize_txn(P, NAME, S))
    return None if attempt is None else attempt.commit_ts


def decided(*replies) -> tuple[RouterHarness, int | None]:
    stage = RouterHarness(scripted_responder(*replies))
    return stage, decide(stage)


def kinds(stage: RouterHarness) -> list[type]:
    return [type(each) for each in stage.messages()]


@pytest.mark.parametrize("commit", [C, 0])
def test_x1_a_verdict_settles_the_intent(commit):
    stage = RouterHarness(scripted_responder(TxnStatusResponse(commit, None), Done()))
    stage.run(IntentResolver(stage.router).resolve(MET))
    assert stage.messages()[-1] == ResolveIntents((K,), NAME, (commit,), S)


def test_x2_what_is_all_there_is_committed_at_the_largest_by_the_verdict():
    stage, commit = decided(
        TxnStatusResponse(None, primary()),
        QueryIntentResponse(C, True),
        QueryIntentResponse(C - 1, False),
        TxnRecordResponse(C),
    )
    assert commit == C
    assert stage.messages()[-1] == PutTxnRecord(P, NAME, S, C, False)
    assert [each.key for each in stage.messages(QueryIntent)] == [K, Z]
    assert stage.coroutines.now < 1.0, "nobody needs to wait"


def test_x2_nothing_is_believed_but_the_verdict_that_stands():
    _, commit = decided(
        TxnStatusResponse(None, primary()),
        QueryIntentResponse(C, True),
        QueryIntentResponse(C, True),
        TxnRecordResponse(0),
    )
    assert commit == 0
    _, commit = decided(
        TxnStatusResponse(None, primary()), QueryIntentResponse(C, True), QueryIntentResponse(C, True), *[None] * 20
    )
    assert commit is None


def test_x2_an_attempt_at_its_start_is_implicit_wherever_it_read():
    _, commit = decided(
        TxnStatusResponse(None, primary(False, S)),
        QueryIntentResponse(S, True),
        QueryIntentResponse(S, True),
        TxnRecordResponse(S),
    )
    assert commit == S


def patient(*replies):
    """Fate is parked for its patience where it is not known."""
    left = list(replies)
    stage = RouterHarness(lambda send: None)

    def answer(send):
        if type(send.message) is CheckTxnStatus:
            stage.coroutines.now += send.message.wait_seconds
        return left.pop(0)

    stage.responder = answer
    return stage, decide(stage), left


def test_x3_a_missing_key_is_barred_before_the_verdict_and_after_patience():
    missing = TxnStatusResponse(None, primary()), QueryIntentResponse(0, False), QueryIntentResponse(C, True)
    stage, commit, left = patient(*missing, *missing, RolledBack(), TxnRecordResponse(0))
    assert commit == 0 and not left
    assert kinds(stage)[-2:] == [RollbackKey, PutTxnRecord]
    assert stage.messages(RollbackKey) == [RollbackKey(K, NAME, S, False)]
    assert stage.coroutines.now == pytest.approx(TXN_LIVENESS_SECONDS, abs=0.1)


def test_x3_a_bar_refused_is_looked_at_again():
    missing = TxnStatusResponse(None, primary()), QueryIntentResponse(0, False), QueryIntentResponse(C, True)
    there = TxnStatusResponse(None, primary()), QueryIntentResponse(C, True), QueryIntentResponse(C, True)
    _, commit, left = patient(*missing, *missing, RollbackRefused(0), *there, TxnRecordResponse(C))
    assert commit == C and not left


def test_x3_an_explicit_attempt_gets_its_patience_and_then_the_verdict_aborted():
    there = TxnStatusResponse(None, primary(False)), QueryIntentResponse(C, True), QueryIntentResponse(C, True)
    stage, commit, left = patient(*there, *there, TxnRecordResponse(0))
    assert commit == 0 and not left
    assert stage.messages()[-1] == PutTxnRecord(P, NAME, S, 0, False)
    assert stage.coroutines.now >= TXN_LIVENESS_SECONDS


def test_x3_an_explicit_attempt_may_have_been_committed_by_its_owner_meanwhile():
    there = TxnStatusResponse(None, primary(False)), QueryIntentResponse(C, True), QueryIntentResponse(C, True)
    _, commit, _ = patient(*there, TxnStatusResponse(C, None))
    assert commit == C
    _, commit, _ = patient(*there, *there, TxnRecordResponse(C))
    assert commit == C


def test_x4_a_missing_primary_is_barred_as_the_primary():
    stage, commit, left = patient(
        TxnStatusResponse(None, None), TxnStatusResponse(None, None), RolledBack(), TxnRecordResponse(0)
    )
    assert commit == 0 and not left
    assert stage.messages(RollbackKey) == [RollbackKey(P, NAME, S, True)]
    assert stage.coroutines.now >= TXN_LIVENESS_SECONDS


@pytest.mark.parametrize(
    "replies", [[StartTsTooOld(0)], [TxnStatusResponse(None, primary()), StartTsTooOld(0), StartTsTooOld(0)]]
)
def test_what_was_collected_is_not_known(replies):
    _, commit = decided(*replies)
    assert commit is None


@pytest.mark.parametrize("more", [0, 1])
def test_with_one_of_many_intents_go_all_the_primary_last(more):
    """Their owner is dead: a scan that had them settled one by one would take minutes."""
    keys = (P, *(b"\x10k%02d" % number for number in range(EAGER_RESOLVE_THRESHOLD - 1 + more)))
    stage = RouterHarness(scripted_responder(TxnStatusResponse(C, primary(keys=keys)), *[Done()] * 3))
    stage.run(IntentResolver(stage.router).resolve(MET))
    assert [each.write_keys for each in stage.messages(ResolveIntents)] == [(K,), keys[1:], (P,)][: 3 if more else 1]


def test_of_many_intents_without_a_primary_who_meets_the_second_settles_the_others():
    """Their owner died before the intent that names them all was there, or somebody after that one had gone."""
    keys = [b"\x10k%02d" % number for number in range(6)]
    met = [Intent(key, NAME, S, S, C, P, (), False) for key in keys]
    younger = met[2].replace(txn_id=b"y" * 16)
    pages = [
        ScanIntentsResponse((younger, *met[3:5]), keys[5]),
        ScanIntentsResponse((met[5],), Z),
        ScanIntentsResponse((younger,), None),
    ]
    stage = RouterHarness(
        lambda send: (
            {CheckTxnStatus: TxnStatusResponse(C, None), ResolveIntents: Done()}.get(type(send.message)) or pages.pop(0)
        )
    )
    settling = IntentResolver(stage.router)
    stage.run(settling.resolve(met[0]))
    assert not stage.messages(ScanIntents), "as a rule it is the last one"
    stage.run(settling.resolve(met[1]))
    settled = [each.write_keys for each in stage.messages(ResolveIntents)]
    assert settled == [(keys[number],) for number in (0, 1, 4, 3, 5)]
    assert [each.start for each in stage.messages(ScanIntents)] == [keys[1], keys[5], Z]


def test_many_keys_are_given_time_before_they_are_sent_again():
    """Each copy is as much work as the first, which only comes later by it."""
    keys = (P, *(b"\x10k%05d" % number for number in range(20_000)))
    stage = RouterHarness(lambda send: Done())
    assert not stage.run(IntentResolver(stage.router).resolve_all([FinalizedTxn(keys, NAME, S, C)]))
    *others, primarys = [each.timeout > 2.0 for each in stage.sent]
    assert all(others) and not primarys


def test_many_keys_are_settled_a_few_at_a_time():
    """A node does nothing else while it applies those that have come together."""
    keys = (P, *(b"\x10k%05d" % number for number in range(20_000)))
    most: list[int] = []

    def answer(send: Send) -> Done:
        most.append(sum(len(each.write_keys) for each in (send.message, *stage.in_flight_messages())))
        return Done()

    stage = RouterHarness(answer)
    stage.run(IntentResolver(stage.router).resolve_all([FinalizedTxn(keys, NAME, S, C)]))
    assert max(most) <= KEYS_IN_FLIGHT


def test_a_look_at_many_keys_lets_others_have_their_turn():
    """Where the node leads their ranges each is answered at once."""
    keys = (P, *(b"\x10k%05d" % number for number in range(QUERY_INTENT_CONCURRENCY * 3)))
    told = {
        CheckTxnStatus: TxnStatusResponse(None, primary(keys=keys)),
        QueryIntent: QueryIntentResponse(C, True),
        PutTxnRecord: TxnRecordResponse(C),
    }
    ended: list[object] = []
    flows = CoroutineRunner(lambda copy, wish: None, lambda wish: told[type(wish.message)])
    router = RouterHarness(scripted_responder(), make_range(1)).router
    flows.start(IntentResolver(router).finalize_txn(P, NAME, S, 0.0), lambda value, error: ended.append(value or error))
    for _ in range(3):
        assert not ended
        flows.step(1.0)
    assert ended == [FinalizedTxn(keys, NAME, S, C)]


def test_the_owner_of_many_keys_has_his_time_before_they_are_looked_at():
    """A statement that reads what a large commit writes would else go on only when all of them have been."""
    keys = (P, *(b"\x10k%05d" % number for number in range(QUERY_INTENT_CONCURRENCY)))
    stage = RouterHarness(scripted_responder(TxnStatusResponse(None, primary(keys=keys)), TxnStatusResponse(C, None)))
    assert stage.run(IntentResolver(stage.router).finalize_txn(P, NAME, S)) == FinalizedTxn((), NAME, S, C)
    assert kinds(stage) == [CheckTxnStatus, CheckTxnStatus]


def test_the_owner_of_many_keys_has_more_time():
    """Else a large transaction could never be committed where somebody reads what it writes."""
    keys = (P, *(b"\x10k%05d" % number for number in range(KEYS_PER_LIVENESS_PERIOD)))
    fates, looks = (
        [TxnStatusResponse(None, primary(keys=keys))] * 3,
        [QueryIntentResponse(0, False)] * QUERY_INTENT_CONCURRENCY,
    )
    stage, commit, left = patient(*fates, *looks, RolledBack(), TxnRecordResponse(0))
    assert commit == 0 and not left and stage.coroutines.now >= 2 * TXN_LIVENESS_SECONDS


def test_who_has_met_another_intent_of_an_attempt_waits_for_its_fate():
    """A hundred readers behind a large commit would each look at all of its keys."""
    fates = iter([TxnStatusResponse(None, primary()), TxnStatusResponse(C, primary())])
    answers = {
        CheckTxnStatus: lambda: next(fates),
        QueryIntent: lambda: QueryIntentResponse(C, True),
        PutTxnRecord: lambda: TxnRecordResponse(C),
        ResolveIntents: Done,
    }
    stage = RouterHarness(lambda send: answers[type(send.message)]())
    settling = IntentResolver(stage.router)

    def both():
        yield from Gather(tuple(settling.resolve(Intent(key, NAME, S, S, C, P, (), False)) for key in (K, Z)))

    stage.run(both())
    assert [each.key for each in stage.messages(QueryIntent)] == [K, Z]
    assert [each.write_keys for each in stage.messages(ResolveIntents)] == [(K,), (Z,)]


def test_nothing_is_settled_where_nobody_answers():
    stage = RouterHarness(scripted_responder(*[None] * 40))
    stage.run(IntentResolver(stage.router).resolve(MET))
    assert ResolveIntents not in kinds(stage)


@pytest.mark.parametrize("replies", [[StartTsTooOld(0)], [TxnStatusResponse(C, None), StartTsTooOld(0)]])
def test_a_try_that_settles_nothing_takes_time_lest_who_waits_spins(replies):
    stage = RouterHarness(scripted_responder(*replies))
    stage.run(IntentResolver(stage.router).resolve(MET))
    assert stage.coroutines.now == pytest.approx(RESOLVE_RETRY_SECONDS)


def test_x4_the_primary_is_settled_last_and_only_after_all_others():
    stage = RouterHarness(
        scripted_responder(Done(), Done(), Done()), make_range(1, end=b"\x10j"), make_range(2, b"\x10j")
    )
    attempt = FinalizedTxn((P, b"\x10b", K, Z), NAME, S, C)
    assert not stage.run(IntentResolver(stage.router).resolve_all([attempt]))
    assert [each.write_keys for each in stage.messages()] == [(b"\x10b",), (K, Z), (P,)]
    stage = RouterHarness(
        scripted_responder(Done(), StartTsTooOld(0)), make_range(1, end=b"\x10j"), make_range(2, b"\x10j")
    )
    assert stage.run(IntentResolver(stage.router).resolve_all([attempt])) == [attempt]
    assert (P,) not in [each.write_keys for each in stage.messages()]


def test_keys_parted_by_a_split_are_settled_on_both_sides():
    sides = (make_range(1, end=b"\x10j", range_version=2), make_range(2, b"\x10j", range_version=2))
    stage = RouterHarness(scripted_responder(EpochNotMatch(sides), Done(), Done(), Done()))
    assert not stage.run(IntentResolver(stage.router).resolve_all([FinalizedTxn((P, b"\x10b", K), NAME, S, C)]))
    assert [each.write_keys for each in stage.messages()] == [(b"\x10b", K), (b"\x10b",), (K,), (P,)]


def test_a_split_takes_no_message_for_each_of_many_keys():
    keys = (P, *(b"\x10k%04d" % number for number in range(5_000)))
    sides = (make_range(1, end=keys[700], range_version=2), make_range(2, keys[700], range_version=2))

    def answer(send):
        if type(send.message) is ResolveIntents:
            return EpochNotMatch(sides) if send.message.keys[0] < keys[700] <= send.message.keys[-1] else Done()
        return None

    stage = RouterHarness(answer)
    assert not stage.run(IntentResolver(stage.router).resolve_all([FinalizedTxn(keys, NAME, S, C)]))
    assert len(stage.messages(ResolveIntents)) < 30


def test_a_reader_settles_what_a_dead_coordinator_left_behind():
    """The whole of it: intents in two ranges, no coordinator any more; the reader neither hangs nor sees a part."""
    world = InMemoryCluster(5, (b"\x10c",))
    person = world.add_client()
    database = KvDatabase(person.client.router)
    world.run_until_done(database.put(b"a", b"old"), person)
    transaction = database.begin()
    transaction.put(b"a", b"new")
    transaction.put(b"z", b"new")
    told: list[object] = []  # by asking for the attempt's fate
    person.client.start_task(transaction.commit(), lambda result, error: told.append(result or error))
    while not any(tail == b"\x01" for _, tail in world.view.values):
        world.step()
    for node in world.nodes.values():
        node.boot()
    reader = world.add_client()
    found = world.run_until_done(KvDatabase(reader.client.router).get_many([b"a", b"z"]), reader)
    assert found in ([b"old", None], [b"new", b"new"])
    assert world.now < 4.0, "patience is 3 seconds"
    world.run(20.0)
    stands = world.run_until_done(KvDatabase(reader.client.router).get(b"a"), reader)
    assert isinstance(told[0], Aborted) == (stands == b"old"), "the caller was told what became of it"
