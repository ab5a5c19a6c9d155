"""Conditional puts and adds after lost replies (rules K3 and U3)."""

import pytest

from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, VersionMismatch
from argosy.txn.protocol.replies import (
    Added,
    Committed,
    ConditionFailed,
    ReadResponse,
    RollbackRefused,
    RolledBack,
    TxnStatusResponse,
)
from argosy.txn.protocol.ticket import Ticket, unpack_ticket
from argosy.txn.requests.conditional import Add, ConditionalPut
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest
from argosy.txn.requests.resolve import RollbackKey
from tests.ranges.support.router_harness import RouterHarness, scripted_responder

COMMIT_TS = 77 << 16
REFUSAL = ConditionFailed(COMMIT_TS + 1, b"other", 5)


def connect(responder):
    harness = RouterHarness(responder)
    harness.range_cache.set_leader(1, 1)
    harness.router.observe_timestamp(5 << 16)
    return harness, KvDatabase(harness.router)


def test_refusal_takes_one_message():
    harness, database = connect(scripted_responder(REFUSAL))
    with pytest.raises(VersionMismatch) as raised:
        harness.run(database.put_if(b"k", b"v", 0))
    assert (raised.value.value, raised.value.version, len(harness.sent)) == (b"other", 5, 1)


def test_unanswered_attempt_is_rolled_back_before_a_refusal_is_reported():
    harness, database = connect(scripted_responder(None, REFUSAL, RolledBack()))
    with pytest.raises(VersionMismatch):
        harness.run(database.put_if(b"k", b"v", 0))
    assert [type(each) for each in harness.messages()] == [ConditionalPut, ConditionalPut, RollbackKey]
    assert len({each.txn_id for each in harness.messages()}) == 1


def test_late_attempt_that_beats_the_rollback_is_reported_as_a_success():
    late = (None, REFUSAL, RollbackRefused(COMMIT_TS))
    harness, database = connect(scripted_responder(*late, *late, ReadResponse(COMMIT_TS, (b"12",))))
    assert harness.run(database.put_if(b"k", b"v", 0)) == COMMIT_TS
    assert harness.run(database.add(b"k", 2)) == 12
    assert harness.messages(ReadRequest)[0].read_ts == COMMIT_TS


def test_unknown_outcome_that_committed_is_not_sent_again():
    replies = {CheckTxnStatus: TxnStatusResponse(COMMIT_TS, None), ReadRequest: ReadResponse(COMMIT_TS, (b"3",))}
    harness, database = connect(lambda send: replies.get(type(send.message)))
    assert harness.run(database.add(b"k", 3)) == 3
    assert len({each.txn_id for each in harness.messages(Add)}) == 1
    del replies[ReadRequest]
    with pytest.raises(OutcomeUnknown) as raised:  # Unavailable would claim that nothing was written.
        harness.run(database.add(b"k", 3))
    assert unpack_ticket(raised.value.ticket).txn_id == harness.messages(Add)[-1].txn_id


@pytest.mark.parametrize("reply", [Added(COMMIT_TS, 3), Committed(COMMIT_TS), None])
def test_unknown_outcome_that_never_happened_is_retried_once_under_a_new_id(reply):
    def respond(send):
        if type(send.message) is CheckTxnStatus:
            return TxnStatusResponse(0, None)
        return reply if type(send.message) in (Add, ConditionalPut) and harness.messages(CheckTxnStatus) else None

    harness, database = connect(respond)
    if reply is None:
        with pytest.raises(Aborted):
            harness.run(database.add(b"k", 3))
    elif type(reply) is Added:
        assert harness.run(database.add(b"k", 3)) == 3
    else:
        assert harness.run(database.put_if(b"k", None, 4)) == COMMIT_TS
    assert len({each.txn_id for each in harness.messages()}) == 2


def test_ticket_keeps_the_timestamp_of_its_write_while_the_client_sees_later_ones():
    harness, database = connect(lambda send: harness.router.observe_timestamp(COMMIT_TS))
    with pytest.raises(OutcomeUnknown) as raised:
        harness.run(database.add(b"k", 3))
    sent = harness.messages(Add)[0]
    assert sent.created_ts < COMMIT_TS
    assert unpack_ticket(raised.value.ticket) == Ticket(harness.router.cluster, sent.txn_id, sent.key, sent.created_ts)
