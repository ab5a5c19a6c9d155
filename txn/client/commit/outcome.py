"""The lookup of a write's final outcome from its ticket (rules U2 and U3)."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.errors import (
    QUORUM_HINT,
    HistoryCollected,
    OutcomeUnknown,
    RequestRejected,
    Unavailable,
)
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.protocol.ticket import Ticket, unpack_ticket
from argosy.txn.requests.read import ReadRequest


def find_outcome(router: Router, packed_ticket: object, timeout: float) -> Coro[int | None]:
    """Return a write's commit timestamp, or None if it was not applied. An undecided write is aborted.

    Raises BadInput, Unavailable or HistoryCollected.
    """
    ticket = unpack_ticket(packed_ticket)
    # A client learns the cluster id from its first connection.
    if not router.cluster:
        yield from fresh_timestamp(router, timeout)
    if ticket.cluster != router.cluster:
        raise HistoryCollected(0, "the ticket belongs to another cluster; connect to the cluster that got the write")
    # The owner has given up, so it gets no time to finish.
    txn = yield from IntentResolver(router).finalize_txn(ticket.primary, ticket.txn_id, ticket.start_ts, 0.0, timeout)
    if txn is None:
        raise (yield from _explain_failure(router, ticket, min(timeout, RPC_TIMEOUT_SECONDS)))
    router.observe_timestamp(txn.commit_ts)
    return txn.commit_ts or None


def _explain_failure(router: Router, ticket: Ticket, timeout: float) -> Coro[Exception]:
    """Return the error for an outcome that could not be determined. A read of the distant past gets the safe point."""
    reply = (yield from router.call(ticket.primary, ReadRequest((ticket.primary,), 1), timeout)).reply
    if type(reply) is BelowSafePoint and reply.safe_point >= ticket.start_ts:
        return HistoryCollected(
            reply.safe_point,
            "the write is older than the retention period (retention_seconds), so its outcome is no longer recorded; "
            "it can no longer be applied, and only the data shows whether it was",
        )
    return Unavailable(f"the write's outcome could not be determined in time; {QUORUM_HINT}, and ask again")


def resolve_unknown(router: Router, error: OutcomeUnknown, timeout: float) -> Coro[int | None]:
    """Return the outcome of the write that raised `error`, or raise `error` again if it remains unknown."""
    try:
        return (yield from find_outcome(router, error.ticket, timeout))
    except Unavailable, HistoryCollected, RequestRejected:
        pass
    try:
        raise error
    finally:
        del error  # The error's traceback refers to this frame.
