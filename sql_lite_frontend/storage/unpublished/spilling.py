"""Writes to unpublished storage in the cluster.

A batch reads only the leases on its keys. Most batches commit at their `start_ts`, where the read set needs no check
(rule C1), and so in one phase.
"""

from bisect import bisect_left
from collections.abc import Iterator
from functools import partial
from itertools import accumulate
from operator import add, length_hint

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.unpublished.buffer import Changes
from argosy.sql.storage.unpublished.leases import REVOKED_MESSAGE, holds_leases
from argosy.txn.client.database import BULK_BATCH_BYTES, BULK_BATCH_ROWS, KvDatabase
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.protocol.errors import Aborted

CONCURRENCY = 4


def write_in_batches(
    database: KvDatabase, prefixes: tuple[bytes, ...], keys: list[bytes], changes: Changes
) -> Coro[None]:
    """Apply changes to keys with the leased `prefixes`, in many small transactions. `keys` lists them in order.

    Raises OutcomeUnknown, Unavailable or Aborted. A revoked lease causes Aborted.
    """
    batches = _batches(keys, changes)

    def worker() -> Coro[None]:
        try:
            for batch_keys, values in batches:
                first = 0
                while first < len(batch_keys):
                    last = yield from _end_of_range(database, batch_keys, first)
                    part = dict(zip(batch_keys[first:last], values[first:last], strict=True))
                    if not (yield from database.run(partial(_write_if_leased, prefixes, part))):
                        raise Aborted(REVOKED_MESSAGE)
                    first = last
        finally:
            for _ in batches:  # After a failure, the other workers stop once their current batch is done.
                pass

    yield from Gather(tuple(worker() for _ in range(CONCURRENCY)))


def _end_of_range(database: KvDatabase, keys: list[bytes], first: int) -> Coro[int]:
    """Return the position of the first later key that is in another range, as far as that is known."""
    router, space = database.router, database.keyspace.prefix
    descriptor = router.range_cache.find(space + keys[first])
    if descriptor is None:
        descriptor = yield from router.locate(space + keys[first], RPC_TIMEOUT_SECONDS_MAX)
    return len(keys) if descriptor is None else bisect_left(keys, descriptor.end, first + 1, key=space.__add__)


def _write_if_leased(prefixes: tuple[bytes, ...], changes: Changes, transaction: KvTransaction) -> Coro[bool]:
    first, last = min(changes), max(changes)
    overlapping = [each for each in prefixes if each <= last and first < prefix_end(each)]
    is_leased = yield from holds_leases(overlapping, transaction)
    if is_leased:
        transaction.write_many(changes)
    return is_leased


def _batches(keys: list[bytes], changes: Changes) -> Iterator[tuple[list[bytes], list[bytes | None]]]:
    """Yield the keys and the values of each batch."""
    for start in range(0, len(keys), BULK_BATCH_ROWS):
        part = keys[start : start + BULK_BATCH_ROWS]
        values = list(map(changes.__getitem__, part))
        offsets, first = [0, *accumulate(map(add, map(len, part), map(length_hint, values)))], 0
        while first < len(part):
            last = bisect_left(offsets, offsets[first] + BULK_BATCH_BYTES, first)
            yield part[first:last], values[first:last]
            first = last


def revert(database: KvDatabase, prefix: bytes, snapshot: KvTransaction | None) -> Coro[None]:
    """Give the keys with `prefix` the values that they have in `snapshot`. None stands for an empty snapshot."""
    current, end = database.begin(), prefix_end(prefix)
    start: bytes | None = prefix
    while start is not None:
        new = yield from current.scan_page(start, end)
        old = ScanPage([], None) if snapshot is None else (yield from snapshot.scan_page(start, new.resume_key or end))
        start = old.resume_key or new.resume_key
        new_rows = {key: value for key, value in new.rows if start is None or key < start}
        changes: dict[bytes, bytes | None] = dict.fromkeys(new_rows)
        for key, value in old.rows:
            changes[key] = value
            if new_rows.get(key) == value:
                del changes[key]
        yield from write_in_batches(database, (prefix,), sorted(changes), changes)
