"""A node's service that stores the holds of active work (rule F7), since users may not write the system key space."""

from collections.abc import Callable
from functools import cached_property, partial
from typing import Final

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import OVERLOADED, Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.gc.holds import WORK_PREFIX, WorkRecord, list_holds
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.holds import (
    HOLDS_MAX,
    HOLDS_PER_USER_MAX,
    GetHoldTerms,
    HoldList,
    HoldTerms,
    ListHolds,
    ReleaseHold,
    RenewHold,
)

RENEWALS_PER_RETENTION: Final = 4
CONCURRENT_WRITES_MAX: Final = 8  # New holds conflict with each other, because each counts the others.
TIMEOUT_SECONDS: Final = 2.0


class HoldService:
    """The handlers of the requests in `txn/protocol/holds.py`. The holds are rows, so they outlast any node."""

    def __init__(self, router: Router, retention: Retention, wall_clock: Callable[[], float]) -> None:
        self._router = router
        self._retention = retention
        self._wall_clock = wall_clock
        self._running_writes = 0

    @property
    def terms(self) -> HoldTerms:
        """The settings by which a client times its holds."""
        return HoldTerms(self._retention.seconds / RENEWALS_PER_RETENTION, self._retention.max_hold_seconds)

    @cached_property
    def _database(self) -> KvDatabase:
        return KvDatabase(self._router, SYSTEM_SPACE, TIMEOUT_SECONDS)

    def services(self) -> dict[type, Callable[[Request], Coro[Message]]]:
        """Return the handlers that the node registers, by message class."""
        return {GetHoldTerms: self._terms, ListHolds: self._list, RenewHold: self._write, ReleaseHold: self._write}

    def _terms(self, _: Request) -> Coro[Message]:
        yield from ()
        return self.terms

    def _list(self, _: Request) -> Coro[Message]:
        try:
            return HoldList((yield from list_holds(self._database, self._wall_clock())))
        except OPERATION_ERRORS as error:
            return Refused(f"the holds cannot be read: {error}")

    def _write(self, request: Request) -> Coro[Message]:
        message = request.message
        assert isinstance(message, (RenewHold, ReleaseHold)), f"unexpected request for a hold: {message!r}"
        return self.write(message)

    def write(self, message: RenewHold | ReleaseHold) -> Coro[Message]:
        """Store or remove a hold, and return the reply."""
        if self._running_writes >= CONCURRENT_WRITES_MAX:
            return OVERLOADED
        self._running_writes += 1
        try:
            return (yield from self._database.run(partial(self._update, message)))
        except OPERATION_ERRORS:
            return OVERLOADED  # The client's router tries again.
        finally:
            self._running_writes -= 1

    def _update(self, message: RenewHold | ReleaseHold, transaction: KvTransaction) -> Coro[Message]:
        user_prefix = WORK_PREFIX + b"%d/" % message.user
        key = user_prefix + b"%x" % message.hold_id
        exists = (yield from transaction.get(key)) is not None
        if isinstance(message, ReleaseHold):
            if exists:
                transaction.delete(key)
            return Done()
        if not exists:
            if message.user and (yield from _count(transaction, user_prefix)) >= HOLDS_PER_USER_MAX:
                return Refused(f"a user can have at most {HOLDS_PER_USER_MAX} holds on garbage collection")
            if (yield from _count(transaction, WORK_PREFIX)) >= HOLDS_MAX:
                return Refused(f"a cluster can have at most {HOLDS_MAX} holds on garbage collection")
        now = self._wall_clock()
        record = WorkRecord(
            timestamp=message.timestamp,
            holder=message.holder,
            began_at=now - message.age_seconds,
            renewed_at=now,
            seconds=self._retention.seconds,
            max_seconds=self._retention.max_hold_seconds,
        )
        transaction.put(key, record.encode())
        return Done()


def _count(transaction: KvTransaction, prefix: bytes) -> Coro[int]:
    return transaction.count(prefix, prefix + b"\xff")
