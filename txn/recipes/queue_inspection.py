"""Listing queues and their items without consuming them, and moving or deleting items."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Literal

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput, BadType
from argosy.txn.recipes.backlog import CLAIM_SUFFIX, DELAYED, DUE_DIGITS, ITEMS, due_digits
from argosy.txn.recipes.client import in_coordination_space
from argosy.txn.recipes.names import NAME_END, QUEUE, kind_prefix, name_prefix
from argosy.txn.recipes.queue import ID_DIGITS, KvQueue, parse_note, put_time

# One transaction moves at most this many items, and ends early once their values have this size.
MOVE_ITEMS: Final = 64
MOVE_BYTES: Final = 256 << 10


@dataclass(frozen=True, slots=True)
class QueueEntry[V = bytes]:
    """An item as `peek` finds it. `deliveries` counts those so far, and `due_in` is the rest of a delay in seconds.

    `error` is the last error, and `age` the seconds since the put, if they are known. Unless the entry `is_decoded`,
    its `value` is the stored bytes.
    """

    id: str
    value: V
    deliveries: int
    state: Literal["ready", "taken", "delayed"]
    due_in: float
    error: str | None = None
    age: float | None = field(default=None, compare=False)
    is_decoded: bool = True


def count_by_queue(database: KvDatabase, prefix: str) -> Coro[dict[str, int]]:
    """Return the number of items of each queue that has any, and whose name starts with `prefix`."""
    start = kind_prefix(QUEUE) if prefix == "" else name_prefix(QUEUE, prefix).removesuffix(NAME_END)
    end = after_prefix(start)
    counts = {}
    while rows := (yield from in_coordination_space(database).scan(start, end, limit=1)):
        name = rows[0][0].removeprefix(kind_prefix(QUEUE)).partition(NAME_END)[0].decode()
        if count := (yield from KvQueue(database, name).count()):
            counts[name] = count
        start = after_prefix(name_prefix(QUEUE, name))
    return counts


def peek(queue: KvQueue, limit: int) -> Coro[list[QueueEntry]]:
    """Return the first `limit` items from one snapshot, in the order of their delivery."""
    if isinstance(limit, bool) or not isinstance(limit, int) or limit < 1:
        raise BadInput(f"limit must be an integer of at least 1, not {limit!r}")
    snapshot = queue.database.begin()
    now = queue.database.context.wall_clock()
    items = name_prefix(QUEUE, queue.name) + ITEMS
    delayed = name_prefix(QUEUE, queue.name) + DELAYED
    due_end = delayed + due_digits(now)
    rows: dict[bytes, bytes] = {}
    for start, end in ((delayed, due_end), (items, after_prefix(items)), (due_end, after_prefix(delayed))):
        rows.update((yield from snapshot.scan(start, end, 2 * limit - len(rows))))  # Each item may have a claim.
    keys = [each for each in rows if not each.endswith(CLAIM_SUFFIX)][:limit]
    values = yield from snapshot.get_many([queue.value_key(each) for each in keys])
    notes = yield from snapshot.get_many([queue.note_key(each) for each in keys])
    entries = []
    for key, value, (earlier, error) in zip(keys, values, map(parse_note, notes), strict=True):
        assert value is not None, "an item and its value are written together"
        due = int(key.removeprefix(delayed)[:DUE_DIGITS], 16) / 1000 if key.startswith(delayed) else now
        entries.append(
            QueueEntry(
                id=key[-ID_DIGITS:].decode(),
                value=value,
                deliveries=earlier + int(rows[key]),
                state="taken" if key + CLAIM_SUFFIX in rows else "delayed" if due > now else "ready",
                due_in=max(0.0, due - now),
                error=error,
                age=_age(key, now),
            )
        )
    return entries


def oldest_age(queue: KvQueue) -> Coro[float | None]:
    """Return the seconds since the oldest item was put, or None if there is none or its age is not known."""
    prefix = queue.value_key(b"")
    rows = yield from queue.database.scan(prefix, after_prefix(prefix), limit=1)
    return _age(rows[0][0], queue.database.context.wall_clock()) if rows else None


def _age(key: bytes, now: float) -> float | None:
    return None if (time := put_time(key)) is None else max(0.0, now - time)


def requeue(queue: KvQueue, to: str, ids: Iterable[str] | None, progress: Callable[[int], None] | None) -> Coro[int]:
    """Return a coroutine that moves the unclaimed items, or those with `ids`, to the queue `to`, and counts them."""
    if to == queue.name:
        raise BadInput(f"the items are in queue {to!r} already; name the queue that they should move to")
    return remove(queue, ids, progress, KvQueue(queue.database, to))


def remove(
    queue: KvQueue, ids: Iterable[str] | None, progress: Callable[[int], None] | None, target: KvQueue | None = None
) -> Coro[int]:
    """Do the same as `requeue`, but delete the items unless there is a `target`."""
    wanted = None if ids is None else set(ids)
    if isinstance(ids, str) or not all(isinstance(each, str) for each in wanted or ()):
        raise BadType("ids must be a list of the items' ids, which are strings")
    source = KvQueue(queue.database, queue.name)  # It has no limit on deliveries, which would divert items.
    return _remove(source, target, wanted, progress)


def _remove(
    source: KvQueue, target: KvQueue | None, ids: set[str] | None, progress: Callable[[int], None] | None
) -> Coro[int]:
    snapshot = source.database.begin()  # Items that fail again and come back are not in it.
    total = 0
    for lane in (DELAYED, ITEMS):
        prefix = name_prefix(QUEUE, source.name) + lane
        start: bytes | None = prefix
        while start is not None:
            page = yield from snapshot.scan_page(start, after_prefix(prefix))
            start = page.resume_key
            keys = [key for key, _ in page.rows if not key.endswith(CLAIM_SUFFIX)]
            keys = [key for key in keys if ids is None or key[-ID_DIGITS:].decode() in ids]
            while keys:
                outcomes = yield from source.database.run(partial(_move_first, source, target, keys))
                del keys[: len(outcomes)]
                total += sum(outcomes)
                if progress is not None:
                    progress(total)
    return total


def _move_first(
    source: KvQueue, target: KvQueue | None, keys: list[bytes], transaction: KvTransaction
) -> Coro[list[bool]]:
    """Remove as many items as suit one transaction. Returns for each key that was tried whether its item left."""
    if target is not None:
        yield from source.pass_on_codec(transaction, target)
    outcomes = []
    size = 0
    for key in keys[:MOVE_ITEMS]:
        item = yield from source.read_unclaimed(transaction, key)
        outcomes.append(item is not None)
        if item is not None:
            if target is None:
                source.delete(transaction, key, item)
            else:
                source.move(transaction, key, item, target)
            size += len(item.value)
        if size >= MOVE_BYTES:
            break
    return outcomes
