"""The part of a transaction that never waits, and is therefore the same in the sync and the async API."""

from datetime import datetime
from typing import Protocol

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.node.base.clock import Duration
from argosy.node.base.coroutine import Coro
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadType
lazy from argosy.api.coordination.leases import LeaseBase, buffer_put
lazy from argosy.api.runners import AsyncRunner, Runner
lazy from argosy.txn.client.locks.user_keys import get_for_update
lazy from argosy.txn.leases.attachments import buffer_add


class Holder(Protocol):
    """A lock, a permit, a term or a taken queue item."""

    def _guard(self, transaction: KvTransaction) -> Coro[None]: ...


def guard_with(transaction: KvTransaction, holder: Holder) -> Coro[None]:
    """Guard a transaction, and return the coroutine that checks the guard at once."""
    if not hasattr(holder, "_guard"):
        raise BadType(f"guard takes a lock, a permit, a term or a taken queue item, not {type(holder).__name__}")
    return holder._guard(transaction)


class TransactionBase:
    """The timestamp and the buffered writes of a `Transaction` or an `AsyncTransaction`."""

    _txn: KvTransaction
    _runner: Runner | AsyncRunner
    _is_async = False
    _time: datetime | None = None

    def _read_txn(self) -> KvTransaction:
        return self._txn

    def _get_for_update(self, key: BytesOrStr) -> Coro[bytes | None]:
        return get_for_update(self._txn, as_bytes(key))

    @property
    def timestamp(self) -> int:
        """The snapshot timestamp, or the commit timestamp once writes are committed. It is 0 before the first read.

        Pass it as `at` to a database's `snapshot` to read the database as of that time.
        """
        timestamp = self._txn.timestamp
        return min(timestamp, self._txn.database.context.read_only_ts or timestamp)

    @property
    def time(self) -> datetime | None:
        """The time, in UTC, whose data a snapshot reads. It is None unless the snapshot was opened with a time."""
        return self._time

    def put(
        self, key: BytesOrStr, value: BytesOrStr, *, lease: LeaseBase | int | None = None, ttl: Duration | None = None
    ) -> None:
        """Set `key` to `value` when the transaction commits. Raises `BadInput` if a limit is exceeded.

        `lease` and `ttl` are as for a database's `put`. The commit starts the TTL, and raises `LeaseExpired`.
        """
        if lease is None and ttl is None:
            self._txn.put(as_bytes(key), as_bytes(value))
        else:
            buffer_put(self._txn, key, value, lease, ttl)

    def delete(self, key: BytesOrStr) -> None:
        """Delete `key` when the transaction commits. A missing key is not an error."""
        self._txn.delete(as_bytes(key))

    def add(self, key: BytesOrStr, amount: int = 1, *, minimum: int | None = None, maximum: int | None = None) -> None:
        """Add `amount` to the counter at `key` when the transaction commits, without reading it first.

        The commit adds to the newest value, so a concurrent change of the key is no conflict. If the sum would be below
        `minimum` or above `maximum`, the commit raises `OutOfBounds` and writes nothing. It raises `NotACounter` as a
        database's `add` does. A later read of the key in this transaction returns the sum, or raises the same errors.
        The key keeps its TTL or lease.
        """
        buffer_add(self._txn, as_bytes(key), amount, minimum, maximum)
