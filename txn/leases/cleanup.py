"""The transactions that find the keys attached to a lease, and delete them after it has expired (rules E5 and E6).

A `database` or `transaction` given to these functions must be on the coordination key space.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import count_fitting
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.records import (
    ATTACHMENTS_END,
    ATTACHMENTS_START,
    attachment_span,
    cleanup_marker_key,
    is_attachable,
    record_key,
    unpack_record,
)

ATOMIC_CLEANUP_KEYS_MAX: Final = 10_000
PAGE_ROWS: Final = 1_000
CONCURRENT_READS: Final = 32

AttachmentRow = tuple[bytes, bytes, int]  # the row's key, the attached range key, and the row's version


def attached_keys(transaction: KvTransaction, lease_id: int | None = None) -> Coro[list[bytes]]:
    """Return the range keys that are attached to a lease, or to any lease, in key order."""
    start, end = (ATTACHMENTS_START, ATTACHMENTS_END) if lease_id is None else attachment_span(lease_id)
    rows = yield from transaction.scan_versioned(start, end)
    attached = yield from _are_attached(transaction, rows)
    return sorted([row[1] for row, is_attached in zip(rows, attached, strict=True) if is_attached])


def prune(database: KvDatabase, lease_id: int) -> Coro[int]:
    """Delete the attachment rows whose keys have been written again, and return the number of rows that remain.

    A stale row stays stale until it is rewritten itself. The deleting transaction therefore reads only those rows, and
    cannot be starved by the writers of their former keys.
    """
    start, end = attachment_span(lease_id)
    remaining = 0
    while True:
        snapshot = database.begin()
        rows = yield from snapshot.scan_versioned(start, end, PAGE_ROWS)
        attached = yield from _are_attached(snapshot, rows)
        stale = [row for row, is_attached in zip(rows, attached, strict=True) if not is_attached]
        if stale:
            yield from database.run(partial(_delete_unchanged, stale))
        remaining += len(rows) - len(stale)
        if len(rows) < PAGE_ROWS:
            return remaining
        start = rows[-1][0] + b"\x00"


def clean_up(database: KvDatabase, lease_id: int) -> Coro[None]:
    """Delete an expired lease with its attached keys. A lease that is live or already gone is left alone."""
    yield from prune(database, lease_id)
    while not (yield from database.run(partial(_delete_attached, lease_id))):
        pass


def _delete_unchanged(rows: Sequence[AttachmentRow], transaction: KvTransaction) -> Coro[None]:
    versions = yield from _versions([(transaction, row[0]) for row in rows])
    for row, version in zip(rows, versions, strict=True):
        if version == row[2]:
            transaction.delete(row[0])


def _delete_attached(lease_id: int, transaction: KvTransaction) -> Coro[bool]:
    """Delete as many attached keys as one transaction takes, and with the last of them the record. Returns if done."""
    record = unpack_record((yield from transaction.get(record_key(lease_id))))
    if record is None or not record.expired:
        return True
    start, end = attachment_span(lease_id)
    rows = yield from transaction.scan_versioned(start, end, ATOMIC_CLEANUP_KEYS_MAX + 1)
    count = count_fitting([row[1] for row in rows], ATOMIC_CLEANUP_KEYS_MAX)
    is_last, rows = count == len(rows), rows[:count]
    attached = yield from _are_attached(transaction, rows)
    for (row_key, range_key, _), is_attached in zip(rows, attached, strict=True):
        transaction.delete(row_key)
        if is_attached:
            transaction.in_keyspace(range_key[:1]).delete(range_key[1:])
    if is_last:
        transaction.delete(cleanup_marker_key(lease_id))
        transaction.delete(record_key(lease_id))
    return is_last


def _are_attached(transaction: KvTransaction, rows: Sequence[AttachmentRow]) -> Coro[list[bool]]:
    """Return for each attachment row whether its key has the same version as the row itself (rule E5)."""
    keys = [row[1] for row in rows if is_attachable(row[1])]
    versions = yield from _versions([(transaction.in_keyspace(key[:1]), key[1:]) for key in keys])
    version_by_key = dict(zip(keys, versions, strict=True))
    return [version_by_key.get(range_key) == version for _, range_key, version in rows]


def _versions(reads: Sequence[tuple[KvTransaction, bytes]]) -> Coro[list[int]]:
    """Return the version of each key, read through its view of one transaction."""
    versions: list[int] = []
    for offset in range(0, len(reads), CONCURRENT_READS):
        part = reads[offset : offset + CONCURRENT_READS]
        yield from part[0][0].ensure_start_ts()
        results = yield from Gather(tuple([view.get_versioned(key) for view, key in part]))
        versions += [version for _, version in results]
    return versions
