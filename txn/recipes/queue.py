"""A durable work queue, with at-least-once delivery by claims and exactly-once delivery in transactions (rule D5).

An item has a small row that counts its deliveries, and a separate row for its value. Consumers scan and watch only the
small rows and the claims next to them. An item that has failed also has a note.
"""

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from argosy.node.base.clock import Duration, to_seconds
from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.base.errors import PermissionDenied
from argosy.node.base.spans import after_prefix
from argosy.node.protocol.versions import OBJECTS_VERSION
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.codec_records import CodecRecord
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.keyspace import check_value
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import attach
from argosy.txn.leases.cleanup import delete_with_only_key
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import check_ttl
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.config import TTL_SECONDS_MAX
from argosy.txn.protocol.errors import BadInput, BadType, LeaseExpired, LockLost, Unavailable
from argosy.txn.recipes.backlog import CLAIM_SUFFIX, DELAYED, ITEMS, Backlog, LastPop, Search, backlog_of, due_digits
from argosy.txn.recipes.client import RETRY_SECONDS, TRANSIENT_ERRORS, in_coordination_space, recipe_client
from argosy.txn.recipes.deadline import Deadline
from argosy.txn.recipes.guard import guard
from argosy.txn.recipes.names import QUEUE, name_prefix
from argosy.txn.recipes.view import SpanView

ID_DIGITS: Final = 28  # The keys of an item's rows end with its id.
FRESH_LEASE_FRACTION: Final = 0.9  # A claim starts with at least this much of its visibility timeout.
MAX_BACKOFF_SECONDS: Final = 3_600.0
_VALUES: Final = b"value/"
_NOTES: Final = b"note/"
DOUBLINGS_MAX: Final = 64  # More could overflow a float.
SET_ASIDE_SECONDS: Final = 30.0  # for an item that cannot be decoded. It doubles with each delivery.
ERROR_CHARACTERS_MAX: Final = 1_000
SERIAL_BITS: Final = 15  # The serial number in an id has the time of the put, in Unix seconds, above these bits.
_SERIAL_DIGITS: Final = 12
_FIRST_PUT_TIME: Final = 1 << 29  # A lower one is in the id of an older release, which only counted.


@dataclass(frozen=True, slots=True)
class QueueItem[V = bytes]:
    """An item of a queue. `deliveries` counts how often it was handed out, including this time.

    That includes the `earlier_deliveries` of a dead letter, in the queues that it came from. `error` is the last error.
    """

    id: str
    value: V
    deliveries: int
    earlier_deliveries: int = 0
    error: str | None = None


def parse_note(note: bytes | None) -> tuple[int, str | None]:
    """Return the earlier deliveries and the last error of an item."""
    count, _, error = (note or b"0").partition(b" ")
    return int(count), error.decode() or None


def put_time(item_id: bytes) -> float | None:
    """Return when an item was put, by its producer's clock, or None if its id does not tell."""
    seconds = int(item_id[-_SERIAL_DIGITS:], 16) >> SERIAL_BITS
    return seconds if seconds >= _FIRST_PUT_TIME else None


def codec_record(name: str) -> CodecRecord:
    """Return the record of a queue's codec. Raises BadInput."""
    return CodecRecord(QUEUE, name, COORDINATION_SPACE + name_prefix(QUEUE, name) + _VALUES)


class KvQueue:
    """The operations on one queue, apart from taking an item under a claim.

    With `max_deliveries`, an item that has had that many moves to the queue `dead_letter` instead of having another.
    """

    def __init__(
        self,
        database: KvDatabase,
        name: str,
        max_deliveries: int | None = None,
        dead_letter: str | None = None,
        backoff: Duration = 0.0,
        max_backoff: Duration = MAX_BACKOFF_SECONDS,
    ) -> None:
        self.name = name
        self.database = in_coordination_space(database)
        self._prefix = name_prefix(QUEUE, name)
        self._value_prefix = self._prefix + _VALUES
        self._max_deliveries = _check_max_deliveries(name, max_deliveries, dead_letter)
        self._dead_letter = None if dead_letter is None else KvQueue(database, dead_letter)
        self._backoff = _check_delay(backoff, "backoff")
        self._max_backoff = _check_delay(max_backoff, "max_backoff")

    def backlog(self, database: KvDatabase) -> Backlog:
        """Return the copy of this queue that the client of `database` keeps."""
        return backlog_of(database, self._prefix, self.database.context.wall_clock)

    def put(self, value: bytes, transaction: KvTransaction | None = None, delay: Duration = 0.0) -> Coro[str]:
        """Add an item that is due in `delay` seconds, in `transaction` or in one of its own. Returns the item's id."""
        check_value(value)
        place = self._place(_check_delay(delay))
        if transaction is None:
            return self.database.run(lambda own: self._put(own, place, value))
        return self._put(transaction.in_keyspace(COORDINATION_SPACE), place, value)

    def _place(self, delay: float) -> bytes:
        return DELAYED + due_digits(self.database.context.wall_clock() + delay) if delay else ITEMS

    def retry_delay(self, deliveries: int, delay: Duration | None) -> float:
        """Return for how long a released item is hidden: for `delay`, or else the backoff. Raises BadInput."""
        if delay is None:
            delay = min(self._backoff * 2 ** min(deliveries - 1, DOUBLINGS_MAX), self._max_backoff)
        seconds = _check_delay(delay)
        return 0.0 if 0 < self._max_deliveries <= deliveries else seconds  # A dead letter has nothing to wait for.

    def postpone(self, transaction: KvTransaction, key: bytes, deliveries: int, delay: float) -> None:
        """Make the item at `key` due in `delay` seconds. It keeps its id and its count of deliveries."""
        transaction.delete(key)
        transaction.put(self._prefix + self._place(delay) + key[-ID_DIGITS:], b"%d" % deliveries)

    def pass_on_codec(self, transaction: KvTransaction, target: "KvQueue") -> Coro[None]:
        """Give `target` this queue's description, before items move there. Raises BadInput if its own conflicts."""
        with suppress(PermissionDenied):  # A node of the last release does not let a limited role see the records.
            ours = yield from codec_record(self.name).read(transaction)
            if ours and (conflict := (yield from codec_record(target.name).extend(ours, transaction)).conflict(ours)):
                raise BadInput(
                    f"cannot move items from queue {self.name!r} to {target.name!r}, which {conflict}; name a queue "
                    "that is new, or has values of the same kind"
                )

    def move(self, transaction: KvTransaction, key: bytes, item: QueueItem, target: "KvQueue") -> None:
        """Move the item at `key` to another queue, where it is due at once and has had no delivery."""
        self.delete(transaction, key, item)
        target._write(transaction, ITEMS + key[-ID_DIGITS:], item.value)

    def write_note(self, transaction: KvTransaction, key: bytes, earlier: int, error: str | None) -> Coro[None]:
        """Record the earlier deliveries and the last error of the item at `key`, if the cluster can store them."""
        if (yield from has_cluster_version(self.database, OBJECTS_VERSION)):
            text = (error or "")[:ERROR_CHARACTERS_MAX].encode(errors="backslashreplace")
            transaction.put(self.note_key(key), b"%d %b" % (earlier, text))

    def set_aside(self, transaction: KvTransaction, item: QueueItem, error: str) -> Coro[None]:
        """Keep an item that `transaction` has removed, but that cannot be decoded: as a dead letter, or for later."""
        rows, item_id, own = transaction.in_keyspace(COORDINATION_SPACE), item.id.encode(), _own_deliveries(item)
        if (target := self._dead_letter) is not None:
            yield from self.pass_on_codec(rows, target)
            target._write(rows, ITEMS + item_id, item.value)
            yield from target.write_note(rows, item_id, item.deliveries, error)
        else:
            delay = min(SET_ASIDE_SECONDS * 2 ** min(own - 1, DOUBLINGS_MAX), MAX_BACKOFF_SECONDS)
            self._write(rows, self._place(delay) + item_id, item.value, own)
            yield from self.write_note(rows, item_id, item.earlier_deliveries, error)

    def _put(self, transaction: KvTransaction, place: bytes, value: bytes) -> Coro[str]:
        yield from transaction.ensure_start_ts()
        serial = recipe_client(transaction.database).next_serial(int(self.database.context.wall_clock()) << SERIAL_BITS)
        item_id = b"%016x%012x" % (transaction.start_ts, serial)
        self._write(transaction, place + item_id, value)
        return item_id.decode()

    def _write(self, transaction: KvTransaction, suffix: bytes, value: bytes, deliveries: int = 0) -> None:
        transaction.write_many({self._prefix + suffix: b"%d" % deliveries, self.value_key(suffix): value})

    def count(self) -> Coro[int]:
        """Return the number of items, including claimed and delayed ones."""
        return self.database.count(self._value_prefix, after_prefix(self._value_prefix))

    def pop(self, transaction: KvTransaction) -> Coro[QueueItem | None]:
        """Delete an unclaimed item in `transaction`, and return it. Returns None if the snapshot has none."""
        rows = transaction.in_keyspace(COORDINATION_SPACE)
        database = in_coordination_space(transaction.database)  # A SQL connection may have a client of its own.
        backlog, now = self.backlog(database), Deadline(database.router, 0.0)
        tried: set[bytes] = set()
        is_retry = rows.priority != rows.start_ts

        def is_popped(key: bytes) -> bool:
            return rows.state.writes.get(rows.range_key(key), b"") is None  # The view keeps it until the commit.

        def is_candidate(key: bytes, view: SpanView) -> bool:
            return not (is_popped(key) or key in tried or 0 < rows.start_ts < view.rows[key][1])

        last = backlog.last_pop  # A rollback to a savepoint undoes the latest pop first.
        floors = dict(last.floors) if last.start_ts == rows.start_ts and is_popped(last.key) else {}
        while True:
            key = yield from backlog.choose(Search(is_candidate, is_retry, floors), now)
            if key is None and floors:  # An outdated copy may have made the search pass over an item.
                floors = {}
                continue
            if key is None:
                return None
            item = yield from self.read_unclaimed(rows, key)
            if item is not None:
                self.delete(rows, key, item)
                backlog.last_pop = LastPop(rows.start_ts, key, floors)
                return item
            tried.add(key)

    def read_unclaimed(self, transaction: KvTransaction, key: bytes) -> Coro[QueueItem | None]:
        """Return the item at `key` as it is to be delivered, or None if it is gone or claimed.

        An item that has had its last delivery is moved to the dead-letter queue, and gives None too.
        """
        keys = key, key + CLAIM_SUFFIX, self.value_key(key), self.note_key(key)
        deliveries, claim, value, note = yield from transaction.get_many(keys)
        if deliveries is None or value is None or claim is not None:
            return None
        earlier, error = parse_note(note)
        item = QueueItem(key[-ID_DIGITS:].decode(), value, earlier + int(deliveries) + 1, earlier, error)
        if self._dead_letter is not None and int(deliveries) >= self._max_deliveries:
            yield from self.pass_on_codec(transaction, self._dead_letter)
            self.move(transaction, key, item, self._dead_letter)
            yield from self._dead_letter.write_note(transaction, key, item.deliveries - 1, error)
            return None
        return item

    def delete(self, transaction: KvTransaction, key: bytes, item: QueueItem) -> None:
        """Delete the item at `key` when `transaction` commits."""
        notes = [self.note_key(key)] if item.earlier_deliveries or item.error else []
        transaction.write_many(dict.fromkeys([key, self.value_key(key), *notes]))

    def note_key(self, key: bytes) -> bytes:
        """Return the key of the note of the item at `key`."""
        return self._prefix + _NOTES + key[-ID_DIGITS:]

    def value_key(self, key: bytes) -> bytes:
        """Return the key of the value of the item at `key`."""
        return self._value_prefix + key[-ID_DIGITS:]


class Claim:
    """One wait for an item, and the lease that then hides the item from other consumers.

    `token` is the version of the claim's row. A caller that does not see `take` finish should call `abandon`.
    """

    def __init__(self, queue: KvQueue, visibility: object, keep_alive: bool = False) -> None:
        self.token = 0
        self.keeps_alive = keep_alive
        self._queue = queue
        self.database = self._database = queue.database
        self._visibility = _check_visibility(visibility)
        self._lease: KvLease | None = None
        self._key = b""
        self._attempt: KvTransaction | None = None
        self._abandoned = False
        self._has_acknowledged = False  # in a transaction that may not have committed
        self._item = QueueItem("", b"", 0)  # the claimed item, without its value
        self._error: str | None = None  # the error that a release records
        self._delay = 0.0  # the time for which a release hides the item

    def take(self, timeout: float | None) -> Coro[QueueItem]:
        """Wait for an item, claim it and return it. Raises TimeoutError or Unavailable."""
        deadline = Deadline(self._database.router, timeout)
        unavailable_at: dict[bytes, int] = {}  # An item is worth another try once the copy is at least this new.
        spread = False
        while True:
            backlog = self._queue.backlog(self._database)
            key = yield from backlog.choose(
                Search(lambda each, view: unavailable_at.get(each, 0) <= view.timestamp, spread, {}), deadline
            )
            if key is None:
                yield from self.abandon()
                raise TimeoutError(f"queue {self._queue.name!r} had no item to take within {timeout:g} s")
            item = yield from self._try_claim(backlog, key)
            attempt = self._attempt
            assert attempt is not None, "a claim was tried without a transaction"
            if item is not None:
                self._key, self.token = key, attempt.timestamp
                self._item = replace(item, value=b"")
                return item
            unavailable_at[key] = attempt.start_ts
            spread = spread or attempt.priority != attempt.start_ts

    def _try_claim(self, backlog: Backlog, key: bytes) -> Coro[QueueItem | None]:
        backlog.busy.add(key)
        try:
            if self._lease is None or self._lease.remaining() < FRESH_LEASE_FRACTION * self._visibility:
                if self._lease is not None:
                    yield from self._lease.revoke()
                self._lease = yield from lease_client(self._database).grant(self._visibility, self.keeps_alive)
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
            transaction.put(key, b"%d" % _own_deliveries(item))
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
            return self._ack_alone()
        return self._delete(transaction.in_keyspace(COORDINATION_SPACE), self.guard(transaction))

    def _ack_alone(self) -> Coro[None]:
        try:
            yield from self._database.run(lambda own: self._delete(own, self.guard(own)))
        finally:
            self._stop_renewing()

    def _stop_renewing(self) -> None:
        if self.keeps_alive and self._lease is not None:
            self._lease.abandon()

    def end_renewals(self) -> Coro[None]:
        """Let the visibility timeout run out, if the item is still claimed."""
        self._stop_renewing()
        yield from ()

    def _delete(self, transaction: KvTransaction, check_guard: Coro[None]) -> Coro[None]:
        yield from check_guard
        assert self._lease is not None, "only an item that was taken can be acknowledged"
        yield from delete_with_only_key(transaction, self._lease.id, self._key + CLAIM_SUFFIX)
        self._queue.delete(transaction, self._key, self._item)
        self._has_acknowledged = True

    def extend(self) -> Coro[None]:
        """Restart the visibility timeout. Raises LockLost if it has run out."""
        assert self._lease is not None, "only an item that was taken can be extended"
        try:
            yield from self._lease.keep_alive()
        except LeaseExpired:
            # A thread that extends the claim may not know yet that the job has finished.
            if self._has_acknowledged and (yield from self._database.get(self._queue.value_key(self._key))) is None:
                return
            raise LockLost(f"{self._description} has ended, so another consumer may have taken the item") from None

    def set_aside(self, item: QueueItem, error: str) -> Coro[None]:
        """End the claim on an item that cannot be decoded, as `KvQueue.set_aside` describes."""

        def replace_item(transaction: KvTransaction) -> Coro[None]:
            yield from self.ack(transaction)
            yield from self._queue.set_aside(transaction, item, error)

        with suppress(LockLost):  # The next consumer does it.
            yield from self._database.run(replace_item)
        self._stop_renewing()

    def delay_release(self, delay: Duration | None = None, error: str | None = None) -> None:
        """Let `release` and `abandon` record `error`, and hide the item for `delay` or the backoff. Raises BadInput."""
        self._delay, self._error = self._queue.retry_delay(_own_deliveries(self._item), delay), error

    def _postpone(self, transaction: KvTransaction) -> Coro[None]:
        yield from self.guard(transaction)
        if self._delay:
            self._queue.postpone(transaction, self._key, _own_deliveries(self._item), self._delay)
        if self._error:
            yield from self._queue.write_note(transaction, self._key, self._item.earlier_deliveries, self._error)
        transaction.delete(self._key + CLAIM_SUFFIX)

    def release(self) -> Coro[None]:
        """End the claim, so that the item is delivered again unless it was acknowledged."""
        self._stop_renewing()
        if self._delay or self._error:
            with suppress(LockLost):  # The item was acknowledged, or is back in the queue already.
                yield from self._database.run(self._postpone)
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


def _own_deliveries(item: QueueItem) -> int:
    """Return the deliveries in the item's present queue, which alone count for its limit and its backoff."""
    return item.deliveries - item.earlier_deliveries


def _check_delay(duration: object, name: str = "delay") -> float:
    seconds = to_seconds(duration)
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)):
        raise BadType(f"{name} must be a number of seconds, not {seconds!r}")
    if not 0 <= seconds <= TTL_SECONDS_MAX:
        raise BadInput(f"{name} must be from 0 seconds to ten years, not {seconds!r}")
    return seconds


def _check_max_deliveries(name: str, count: object, dead_letter: str | None) -> int:
    """Return the limit on deliveries, or 0 for none. Raises BadInput."""
    if (count is None) != (dead_letter is None):
        raise BadInput("pass both max_deliveries and dead_letter, the name of the queue for items that exceed it")
    if count is None:
        return 0
    if isinstance(count, bool) or not isinstance(count, int):
        raise BadType(f"max_deliveries must be an integer, not {count!r}")
    if count < 1:
        raise BadInput(f"max_deliveries must be at least 1, not {count}")
    if dead_letter == name:
        raise BadInput(f"queue {name!r} cannot be its own dead-letter queue; choose another name")
    return count


def _check_visibility(seconds: object) -> float:
    try:
        return check_ttl(seconds)
    except BadInput as error:
        raise type(error)(str(error).replace("ttl", "visibility", 1)) from None
