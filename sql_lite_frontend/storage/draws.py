"""The requests with which an engine gets the values and the position of a sequence from its leader."""

from typing import Protocol

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import blocked_error, is_last_chance, read_error
from argosy.txn.protocol.replies import BelowSafePoint, Locked
from argosy.txn.sequences.messages import CounterValue, DrawnValues, DrawValues, LateDraw, ReadCounter

LOCKED_RETRY_SECONDS = 0.05


class Guard(Protocol):
    """A statement's check that its definition of a sequence still holds (rule N12). Each method may raise."""

    @property
    def is_pessimistic(self) -> bool:
        """Whether the statement is in a pessimistic session, and so waits for a lock on the counter itself."""

    def valid_until(self) -> int:
        """Return a timestamp up to which the definition is known to hold, or 0."""

    def offer_snapshot(self, read_ts: int) -> None:
        """Take a fresh timestamp as the statement's snapshot, unless that has one."""

    def check(self, ts: int) -> Coro[None]:
        """Check the definition at a timestamp."""

    def pass_lock(self) -> Coro[None]:
        """Check that no other transaction has locked the counter."""


def draw(database: KvDatabase, request: DrawValues, guard: Guard | None) -> Coro[DrawnValues]:
    """Send a draw until it is served (rule SQ5). Raises Aborted, Unavailable, or the error of the guard."""
    router = database.router
    deadline = router.now() + database.timeout
    while True:
        result = yield from router.call(request.key, request, deadline - router.now())
        reply = result.reply
        if type(reply) is Locked:
            if guard is not None and guard.is_pessimistic:
                yield from guard.pass_lock()
            if is_last_chance(reply.intent, deadline - router.now()):
                raise blocked_error(request.key)
            yield Sleep(LOCKED_RETRY_SECONDS)
            continue
        if not isinstance(reply, (DrawnValues, LateDraw)):
            raise read_error(result)
        newest_ts = max(reply.read_ts, reply.version)
        router.observe_timestamp(newest_ts)
        if guard is not None:
            guard.offer_snapshot(reply.read_ts)
            yield from guard.check(newest_ts)
        if isinstance(reply, DrawnValues):
            return reply
        request = request.replace(max_ts=TIMESTAMP_MAX)


def read_position(database: KvDatabase, key: bytes, read_ts: int = 0) -> Coro[bytes | None]:
    """Return the encoded position of a sequence at `read_ts`, or now (rule SQ6). Raises Aborted or Unavailable."""
    request = ReadCounter(database.keyspace.range_key(key), read_ts)
    result = yield from database.router.call(request.key, request, database.timeout)
    if type(result.reply) is CounterValue:
        return result.reply.position
    if type(result.reply) is not BelowSafePoint:  # An ordinary read reports that, or takes a new timestamp.
        raise read_error(result)
    return (yield from (database.read_at(read_ts) if read_ts else database).get(key))
