"""Tickets, and the retry loop's use of them (rules U1 to U3)."""

import pytest

from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, BadInput, HistoryCollected, Unavailable
from argosy.txn.protocol.replies import BelowSafePoint, Committed, StartTsTooOld, TxnStatusResponse
from argosy.txn.protocol.ticket import Ticket, unpack_ticket
from argosy.txn.requests.read import CheckTxnStatus, ReadRequest
from argosy.txn.requests.write import OnePhaseCommit
from tests.ranges.support.router_harness import RouterHarness

TICKET = Ticket(b"c" * 16, b"t" * 16, b"\x10key", 5 << 16)
COMMIT_TS = 77 << 16


def connect(responder):
    harness = RouterHarness(responder)
    harness.router.cluster = TICKET.cluster
    return harness, KvDatabase(harness.router)


def test_stored_ticket_stays_readable():
    stored = b"\x01" + (5 << 16).to_bytes(8, "big") + b"t" * 16 + b"\x10" + b"c" * 16 + b"\x10key"
    assert TICKET.pack()[:-4] == stored
    assert unpack_ticket(memoryview(TICKET.pack())) == TICKET


def test_damaged_ticket_is_rejected():
    packed = TICKET.pack()
    flipped = [packed[:index] + bytes([packed[index] ^ 1]) + packed[index + 1 :] for index in range(len(packed))]
    for ticket in (*flipped, *(packed[:length] for length in range(len(packed))), packed.hex(), None):
        with pytest.raises(BadInput, match="ticket"):
            unpack_ticket(ticket)


def test_lookup_never_guesses():
    replies = {}
    harness, database = connect(lambda send: replies.get(type(send.message)))
    with pytest.raises(HistoryCollected, match="another cluster"):
        harness.run(database.outcome(Ticket(b"d" * 16, TICKET.txn_id, TICKET.primary, 1).pack()))
    assert not harness.sent
    with pytest.raises(Unavailable):
        harness.run(database.outcome(TICKET.pack()))
    replies |= {CheckTxnStatus: StartTsTooOld(0), ReadRequest: BelowSafePoint(6 << 16)}
    with pytest.raises(HistoryCollected) as raised:
        harness.run(database.outcome(TICKET.pack()))
    assert raised.value.safe_point == 6 << 16


@pytest.mark.parametrize(("found", "second_reply", "runs"), [(COMMIT_TS, None, 1), (0, Committed(COMMIT_TS), 2)])
def test_run_repeats_only_a_transaction_that_never_happened(found, second_reply, runs):
    attempts = []

    def respond(send):
        if type(send.message) is OnePhaseCommit:
            return second_reply if len(attempts) > 1 else None
        return TxnStatusResponse(found, None) if type(send.message) is CheckTxnStatus else None

    def body(transaction):
        attempts.append(transaction)
        transaction.put(b"k", b"v")
        return len(attempts)
        yield

    harness, database = connect(respond)
    assert harness.run(database.run(body)) == runs
    assert attempts[-1].timestamp == COMMIT_TS


def test_run_ends_although_every_commit_times_out():
    def body(transaction):
        transaction.put(b"k", b"v")
        yield from ()

    harness, database = connect(
        lambda send: TxnStatusResponse(0, None) if type(send.message) is CheckTxnStatus else None
    )
    with pytest.raises(Aborted):
        harness.run(database.run(body))
