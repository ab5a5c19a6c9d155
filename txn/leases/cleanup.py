"""The transactions that find the keys attached to a lease, and delete them after it has expired (E5, E6 and E12).

A `database` or `transaction` given to these functions must be on the coordination key space.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import COORDINATION_SPACE, count_fitting
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.pacer import Pacer
from argosy.txn.leases.records import (
    ATTACHMENTS_END,
    ATTACHMENTS_START,
    AttachmentRow,
    attachment_lease_id,
    attachment_span,
    cleanup_marker_key,
    is_attachable,
    record_key,
    unpack_record,
)
from argosy.txn.protocol.errors import PermissionDenied
from argosy.txn.protocol.lease_names import is_window
from argosy.txn.requests.read import ReadRequest
lazy from argosy.txn.leases.naming.sweep import UNPACED_KEYS_MAX, Sweep
lazy from argosy.txn.requests.versioned import ReadLeases

ATOMIC_CLEANUP_KEYS_MAX: Final = 10_000
PAGE_ROWS: Final = 1_000
CLEANUPS_MAX: Final = 2_048  # at a time, in one lane
SWEEPS_MAX: Final = 512  # the same for window leases, whose cleanups send more requests
LARGE_DELETIONS_MAX: Final = 16
PAGES_MAX: Final = 64
RETRY_PAUSE_SECONDS: Final = 0.02  # between two starts, so that an outage does not keep the node busy
FIRST_SWEEP_TIMEOUT_SECONDS: Final = 1.0


class Lane:
    """The queues of one kind of cleanup, which waits for no other kind.

    A node has four lanes: for window leases and for others, each for first attempts and for retries. Retries are
    grouped by their obstacle, and the groups take turns, so the leases that are stuck in one range do not hold up those
    that met a lock in another.

    `cleanups` starts them. `bulk` starts the pages or the transactions of leases with many keys.
    """

    def __init__(self, for_windows: bool, for_retries: bool) -> None:
        cleanups_max = SWEEPS_MAX if for_windows else CLEANUPS_MAX
        bulk_max = PAGES_MAX if for_windows else LARGE_DELETIONS_MAX
        self.cleanups = Pacer(cleanups_max, inf, RETRY_PAUSE_SECONDS) if for_retries else Pacer(cleanups_max, 1)
        self.bulk = Pacer(bulk_max, inf, RETRY_PAUSE_SECONDS) if for_retries else Pacer(bulk_max, bulk_max)
        self.sweep_timeout = RPC_TIMEOUT_SECONDS_MAX if for_retries else FIRST_SWEEP_TIMEOUT_SECONDS


def read_leases(transaction: KvTransaction, range_keys: Sequence[bytes]) -> Coro[list[tuple[int, int]]]:
    """Return the stored version and the named lease of each of the ascending keys, which join the read set."""
    state = transaction.state
    state.require_open()
    found: list[tuple[int, int]] = []
    while part := range_keys[len(found) : len(found) + PAGE_ROWS]:
        keys = tuple(part[: count_fitting(part, PAGE_ROWS)])
        found += (yield from state.query(keys[0], partial(_lease_query, keys))).found
    state.reads.add_keys(range_keys)
    return found


def _lease_query(keys: tuple[bytes, ...], read_ts: int) -> ReadLeases:
    return ReadLeases(ReadRequest(keys, read_ts))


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


def clean_up(database: KvDatabase, lease_id: int, lane: Lane | None = None) -> Coro[None]:
    """Delete an expired lease with its attached keys. A lease that is live or already gone is left alone."""
    pacer = lane.bulk if lane else Pacer(PAGES_MAX, PAGES_MAX)
    deletion = _delete_lease(database, lease_id)
    if is_window(lease_id):
        yield from Sweep(database, lease_id, pacer, lane.sweep_timeout if lane else database.timeout).run()
    elif (yield from prune(database, lease_id)) > UNPACED_KEYS_MAX:
        deletion = pacer.run(deletion)
    yield from deletion


def _delete_lease(database: KvDatabase, lease_id: int) -> Coro[None]:
    while not (yield from database.run(partial(_delete_attached, lease_id))):
        pass


def delete_with_only_key(transaction: KvTransaction, lease_id: int, key: bytes) -> Coro[None]:
    """Delete a key, and in the same commit its lease unless that has any other key (rule E15)."""
    rows: list[tuple[bytes, bytes]] = []
    with suppress(PermissionDenied):  # The transaction is another user's. The lease then expires by itself.
        rows = yield from transaction.scan(*attachment_span(lease_id), limit=2)
    transaction.delete(key)
    if [attached for _, attached in rows] == [transaction.range_key(key)]:
        transaction.write_many(dict.fromkeys([rows[0][0], cleanup_marker_key(lease_id), record_key(lease_id)]))


def _delete_unchanged(rows: Sequence[AttachmentRow], transaction: KvTransaction) -> Coro[None]:
    versions = yield from read_leases(transaction, [COORDINATION_SPACE + row[0] for row in rows])
    for row, (version, _) in zip(rows, versions, strict=True):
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
    """Return for each attachment row whether its key has the row's version or names its lease (rules E5 and E10)."""
    keys = sorted({row[1] for row in rows if is_attachable(row[1])})
    found = dict(zip(keys, (yield from read_leases(transaction, keys)), strict=True))
    attached = []
    for row_key, range_key, row_version in rows:
        version, lease_id = found.get(range_key, (0, 0))
        attached.append(version == row_version or 0 < lease_id == attachment_lease_id(row_key))
    return attached
