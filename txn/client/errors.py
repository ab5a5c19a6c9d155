"""The errors that a client makes of replies. Each of them means that nothing was written."""

from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.messages import Intent
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, SendResult
from argosy.txn.protocol.errors import QUORUM_HINT, SNAPSHOT_TOO_OLD_MESSAGE, Aborted, Unavailable
from argosy.txn.protocol.key_names import name_key
from argosy.txn.protocol.replies import Locked, ReadConflict, StartTsTooOld, is_lock


def is_last_chance(intent: Intent, seconds_left: float) -> bool:
    """Return whether a write must give up at a lock. An attempt that its deadline cuts off has an unknown outcome."""
    return is_lock(intent) and seconds_left < RPC_TIMEOUT_SECONDS


def conflict_error(range_key: bytes) -> Aborted:
    """Return the error for a key that has changed since the transaction read it."""
    key = range_key[1:]
    error = Aborted(
        f"transaction aborted: {name_key(range_key)} was changed by another transaction after this one read it; "
        "retry the transaction",
        key,
    )
    error.space = range_key[:1]
    return error


def blocked_error(range_key: bytes) -> Aborted:
    """Return the error for a key that another transaction was writing or had locked."""
    key = range_key[1:]
    error = Aborted(
        f"transaction aborted: another transaction was writing {name_key(range_key)}; retry the transaction", key
    )
    error.is_blocked = True
    error.space = range_key[:1]
    return error


def abort_error(reply: object) -> Aborted:
    """Return the error for a reply that has ended a transaction."""
    match reply:
        case ReadConflict(key):
            return conflict_error(key)
        case Locked(intent) if is_lock(intent):
            return blocked_error(intent.key)
        case StartTsTooOld():
            return Aborted(SNAPSHOT_TOO_OLD_MESSAGE)
    return Aborted(
        "transaction aborted because it timed out or was blocking another transaction; retry the transaction"
    )


def contention_error(range_key: bytes | None) -> Aborted:
    """Return the error for a write that other transactions have held up until its deadline, on this key if known."""
    where = "" if range_key is None else f" on {name_key(range_key)}"
    error = Aborted(
        f"transaction aborted because it conflicted with other transactions{where} until it timed out; retry the "
        "transaction",
        None if range_key is None else range_key[1:],
    )
    error.space = (range_key or b"")[:1]
    return error


def write_error(reply: object = None, reason: str = "") -> Unavailable:
    """Return the error for a write that timed out, for a `SendResult.reason`, or that a full disk has rejected."""
    if cause := (reply.reason if type(reply) is DiskFull else reason):
        return Unavailable(f"{cause}; nothing was written")
    return Unavailable(f"the range's leader did not respond in time and nothing was written; {QUORUM_HINT}")


def read_error(result: SendResult) -> Unavailable:
    """Return the error for a read that timed out or was refused."""
    reason = result.reply.reason if type(result.reply) is Refused else result.reason
    return Unavailable(reason or f"the range's leader did not respond to a read in time; {QUORUM_HINT}")
