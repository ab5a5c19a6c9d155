"""Writes to unpublished storage in the cluster.

A batch reads only the leases on its keys. Most batches commit at their `start_ts`, where the read set needs no check
(rule C1), and so in one phase.
"""

from collections.abc import Iterator
from functools import partial

from argosy.node.base.coroutine import Coro, Gather
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.unpublished.buffer import Changes
from argosy.sql.storage.unpublished.leases import REVOKED_MESSAGE, holds_leases
from argosy.txn.client.database import BULK_BATCH_BYTES, BULK_BATCH_ROWS, KvDatabase
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.protocol.errors import Aborted

CONCURRENCY = 4


def write_in_batches(database: KvDatabase, prefixes: tuple[bytes, ...], changes: Changes) -> Coro[None]:
    """Apply changes to keys with the leased `prefixes`, in many small transactions.

    Raises OutcomeUnknown, Unavailable or Aborted. A revoked lease causes Aborted.
    """
    batches = _batches(changes)

    def worker() -> Coro[None]:
        try:
            for keys in batches:
                range_keys = [database.keyspace.prefix + key for key in keys]
                for group in (yield from database.router.batch_by_range(range_keys, bytes, len, BULK_BATCH_BYTES)):
                    batch = {key[1:]: changes[key[1:]] for key in group}
                    if not (yield from database.run(partial(_write_if_leased, prefixes, batch))):
                        raise Aborted(REVOKED_MESSAGE)
        finally:
            for _ in batches:  # After a failure, the other workers stop once their current batch is done.
                pass

    yield from Gather(tuple(worker() for _ in range(CONCURRENCY)))


def _write_if_leased(prefixes: tuple[bytes, ...], changes: Changes, transaction: KvTransaction) -> Coro[bool]:
    first, last = min(changes), max(changes)
    overlapping = [each for each in prefixes if each <= last and first < prefix_end(each)]
    is_leased = yield from holds_leases(overlapping, transaction)
    if is_leased:
        transaction.write_many(changes)
    return is_leased


def _batches(changes: Changes) -> Iterator[list[bytes]]:
    batch: list[bytes] = []
    size = 0
    for key in sorted(changes):
        batch.append(key)
        size += len(key) + len(changes[key] or b"")
        if size >= BULK_BATCH_BYTES or len(batch) == BULK_BATCH_ROWS:
            yield batch
            batch, size = [], 0
    if batch:
        yield batch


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
        yield from write_in_batches(database, (prefix,), changes)
