"""A durable work queue, with at-least-once delivery by claims and exactly-once delivery in transactions (rule D5).

An item has a small row that counts its deliveries, and a separate row for its value. Consumers scan and watch only the
small rows and the claims next to them.
"""

from dataclasses import dataclass
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.keyspace import check_value
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import attach
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import check_ttl
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import BadInput, LeaseExpired, LockLost, Unavailable
from argosy.txn.recipes.backlog import CLAIM_SUFFIX, Backlog, backlog_of
from argosy.txn.recipes.client import RETRY_SECONDS, TRANSIENT_ERRORS, in_coordination_space, recipe_client
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.recipes.guard import guard
from argosy.txn.recipes.names import QUEUE, name_prefix, prefix_end

FRESH_LEASE_FRACTION: Final = 0.9  # A claim starts with at least this much of its visibility timeout.


@dataclass(frozen=True, slots=True)
class QueueItem:
    """An item of a queue. `deliveries` counts how often it was handed out, including this time."""

    id: str
    value: bytes
    deliveries: int


class KvQueue:
    """The operations on one queue, apart from taking an item under a claim."""

    def __init__(self, database: KvDatabase, name: str) -> None:
        prefix = name_prefix(QUEUE, name)
        self.name = name
        self.database = in_coordination_space(database)
        self.item_prefix = prefix + b"item/"
        self._value_prefix = prefix + b"value/"

    def put(self, value: bytes, transaction: KvTransaction | None = None) -> Coro[str]:
        """Append an item, in `transaction` or in one of its own, and return the item's id."""
        check_value(value)
        if transaction is None:
            return self.database.run(lambda own: self._put(own, value))
        return self._put(transaction.in_keyspace(COORDINATION_SPACE), value)

    def _put(self, transaction: KvTransaction, value: bytes) -> Coro[str]:
        yield from transaction.ensure_start_ts()
        item_id = b"%016x%012x" % (transaction.start_ts, recipe_client(transaction.database).next_serial())
        transaction.write_many({self.item_prefix + item_id: b"0", self._value_prefix + item_id: value})
        return item_id.decode()

    def count(self) -> Coro[int]:
        """Return the number of items, including claimed ones."""
        return self.database.count(self._value_prefix, prefix_end(self._value_prefix))

    def pop(self, transaction: KvTransaction) -> Coro[QueueItem | None]:
        """Delete an unclaimed item in `transaction`, and return it. Returns None if the snapshot has none."""
        rows = transaction.in_keyspace(COORDINATION_SPACE)
        database = in_coordination_space(transaction.database)  # A SQL connection may have a client of its own.
        backlog, now = backlog_of(database, self.item_prefix), Deadline(database.router, 0.0)
        tried: set[bytes] = set()
        is_retry = rows.priority != rows.start_ts
        while True:
            key = yield from backlog.choose(
                lambda each, view: each not in tried and not 0 < rows.start_ts < view.rows[each][1], is_retry, now
            )
            if key is None:
                return None
            item = yield from self.read_unclaimed(rows, key)
            if item is not None:
                self.delete(rows, key)
                return item
            tried.add(key)

    def read_unclaimed(self, transaction: KvTransaction, key: bytes) -> Coro[QueueItem | None]:
        """Return the item at `key` as it is to be delivered, or None if it is gone or claimed."""
        deliveries, claim, value = yield from transaction.get_many((key, key + CLAIM_SUFFIX, self._value_key(key)))
        if deliveries is None or value is None or claim is not None:
            return None
        return QueueItem(key[len(self.item_prefix) :].decode(), value, int(deliveries) + 1)

    def delete(self, transaction: KvTransaction, key: bytes) -> None:
        """Delete the item at `key` when `transaction` commits."""
        transaction.write_many({key: None, self._value_key(key): None})

    def _value_key(self, key: bytes) -> bytes:
        return self._value_prefix + key[len(self.item_prefix) :]


class Claim:
    """One wait for an item, and the lease that then hides the item from other consumers.

    `token` is the version of the claim's row. A caller that does not see `take` finish should call `abandon`.
    """

    def __init__(self, queue: KvQueue, visibility: object) -> None:
        self.token = 0
        self._queue = queue
        self.database = self._database = queue.database
        self._visibility = _check_visibility(visibility)
        self._lease: KvLease | None = None
        self._key = b""
        self._attempt: KvTransaction | None = None
        self._abandoned = False

    def take(self, timeout: float | None) -> Coro[QueueItem]:
        """Wait for an item, claim it and return it. Raises TimeoutError or Unavailable."""
        deadline = Deadline(self._database.router, timeout)
        unavailable_at: dict[bytes, int] = {}  # An item is worth another try once the copy is at least this new.
        spread = False
        while True:
            backlog = backlog_of(self._database, self._queue.item_prefix)
            key = yield from backlog.choose(
                lambda each, view: unavailable_at.get(each, 0) <= view.timestamp, spread, deadline
            )
            if key is None:
                yield from self.abandon()
                raise TimeoutError(f"queue {self._queue.name!r} had no item to take within {timeout:g} s")
            item = yield from self._try_claim(backlog, key)
            attempt = self._attempt
            assert attempt is not None, "a claim was tried without a transaction"
            if item is not None:
                self._key, self.token = key, attempt.timestamp
                return item
            unavailable_at[key] = attempt.start_ts
            spread = spread or attempt.priority != attempt.start_ts

    def _try_claim(self, backlog: Backlog, key: bytes) -> Coro[QueueItem | None]:
        backlog.busy.add(key)
        try:
            if self._lease is None or self._lease.remaining() < FRESH_LEASE_FRACTION * self._visibility:
                self._lease = yield from lease_client(self._database).grant(self._visibility, keep_alive=False)
            lease_id = self._lease.id
            return (yield from self._database.run(lambda transaction: self._claim(transaction, key, lease_id)))
        except LeaseExpired:
            raise Unavailable(
                "claiming an item took longer than its visibility timeout; try again, or pass a larger `visibility`"
            ) from None
        finally:
            backlog.busy.discard(key)

    def _claim(self, transaction: KvTransaction, key: bytes, lease_id: int) -> Coro[QueueItem | None]:
        self._attempt = transaction
        item = yield from self._queue.read_unclaimed(transaction, key)
        if item is not None:
            yield from attach(transaction, key + CLAIM_SUFFIX, b"", lease_id)
            transaction.put(key, b"%d" % item.deliveries)
        return item

    @property
    def _description(self) -> str:
        return f"the claim on an item of queue {self._queue.name!r}"

    def guard(self, transaction: KvTransaction) -> Coro[None]:
        """Let `transaction` commit only while the item is claimed. The returned coroutine raises LockLost."""
        return guard(transaction, self._key + CLAIM_SUFFIX, self.token, self._description)

    def ack(self, transaction: KvTransaction | None = None) -> Coro[None]:
        """Delete the item, in `transaction` or in one of its own. Raises LockLost if the claim has ended."""
        if transaction is None:
            return self._database.run(lambda own: self._delete(own, self.guard(own)))
        return self._delete(transaction.in_keyspace(COORDINATION_SPACE), self.guard(transaction))

    def _delete(self, transaction: KvTransaction, check_guard: Coro[None]) -> Coro[None]:
        yield from check_guard
        self._queue.delete(transaction, self._key)
        transaction.delete(self._key + CLAIM_SUFFIX)

    def extend(self) -> Coro[None]:
        """Restart the visibility timeout. Raises LockLost if it has run out."""
        assert self._lease is not None, "only an item that was taken can be extended"
        try:
            yield from self._lease.keep_alive()
        except LeaseExpired:
            raise LockLost(f"{self._description} has ended, so another consumer may have taken the item") from None

    def release(self) -> Coro[None]:
        """End the claim, so that the item is delivered again unless it was acknowledged."""
        if self._lease is not None:
            yield from self._lease.revoke()

    def abandon(self) -> Coro[None]:
        """Release the claim in the background."""
        if self._lease is not None and not self._abandoned:
            self._abandoned = True
            self._database.context.keep_running()
            yield Spawn(self._keep_releasing())

    def _keep_releasing(self) -> Coro[None]:
        deadline = Deadline(self._database.router, self._visibility)  # The lease then expires by itself.
        while not deadline.passed:
            try:
                yield from self.release()
                return
            except TRANSIENT_ERRORS:
                pass
            yield Sleep(RETRY_SECONDS)


def _check_visibility(seconds: object) -> float:
    try:
        return check_ttl(seconds)
    except BadInput as error:
        raise type(error)(str(error).replace("ttl", "visibility", 1)) from None
