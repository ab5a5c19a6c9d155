"""The requests for a lock on a prefix that spans several ranges (rule N18)."""

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.fanout import for_spans
from argosy.ranges.routing.router import MOVED, SendResult
from argosy.txn.client.errors import read_error
from argosy.txn.client.locks.requests import find_range, poll_range
from argosy.txn.contention.lock_messages import ClaimPrefix, KeysLocked, LockBlocked, LockKeys
lazy from argosy.txn.client.database import KvDatabase


def poll_prefix(database: "KvDatabase", message: LockKeys) -> Coro[KeysLocked | LockBlocked]:
    """Ask for a prefix in all its ranges, as a `Poll`. A change of those counts as a wait without blockers."""
    (prefix,) = message.keys
    deadline = database.context.clock() + message.wait_seconds
    first = yield from find_range(database.router, prefix, database.timeout)
    is_one_range = after_prefix(prefix) <= first.end
    claim = message if is_one_range else ClaimPrefix(**message.as_dict())
    reply = yield from poll_range(database, claim)
    if is_one_range or not isinstance(reply, KeysLocked):
        return reply or LockBlocked(prefix, ())
    waited = reply.waited
    while True:  # An open writer can move on to a range that was free, so each wait is followed by a look at all.
        replies = yield from _try_ranges(database, message.replace(wait_seconds=0.0), claim)
        blocked = {at: each for at, each in replies.items() if isinstance(each, LockBlocked)}
        if not blocked:
            return KeysLocked(0, max(each.states for each in replies.values() if isinstance(each, KeysLocked)), waited)
        seconds_left = deadline - database.context.clock()
        if seconds_left <= 0:
            return LockBlocked(prefix, tuple({party: None for each in blocked.values() for party in each.blockers}))
        waited = True
        seconds_left = min(seconds_left, message.wait_seconds)  # Rounding must not exceed the longest valid wait.
        yield from poll_range(database, message.replace(at=min(blocked), wait_seconds=seconds_left))


def _try_ranges(
    database: "KvDatabase", message: LockKeys, claim: LockKeys
) -> Coro[dict[bytes, KeysLocked | LockBlocked]]:
    """Return the reply of each range by its first key. A range that is not free is closed to new writers."""
    (prefix,) = message.keys
    replies: dict[bytes, KeysLocked | LockBlocked] = {}

    def process(start: bytes, _: bytes) -> Coro[bool | EpochNotMatch]:
        reply = yield from poll_range(database, message.replace(at=start))
        if reply is None:
            return MOVED
        replies[start] = reply
        if isinstance(reply, LockBlocked) and isinstance(claim, ClaimPrefix) and claim.wait_seconds:
            yield from poll_range(database, claim.replace(at=start, wait_seconds=0.0))
        return True

    if not all((yield from for_spans(database.router, [(prefix, after_prefix(prefix))], process, database.timeout))):
        raise read_error(SendResult())
    return replies
