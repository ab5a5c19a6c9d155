"""Background removal of the rows of dropped SQL tables and indexes.

DROP commits a marker that names a key prefix. Once the GC safe point has reached it, this module clears the span
and deletes the marker (rules DR1 to DR3 in docs/internals/sql.md#schema-changes). A marker whose keys have an owner
is withdrawn instead (rule DR6).

The session itself deletes a dropped part of the catalog. Each delete writes a tombstone, so on a full disk it
stops when the reserve is used up. This module then continues after each collection.

It also drops the storage that a SQL transaction was loading when its process died. Such storage has a lease
(sql_lite_frontend/storage/unpublished/leases.py), which is revoked once the safe point has passed it. An active
transaction holds the safe point at its first snapshot, which precedes its leases.
"""

import logging
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.disk_messages import DiskFull
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import (
    CatalogPart,
    part_key,
)
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.replies import GcResponse
lazy from argosy.txn.protocol.drop_markers import DROP_MARKER_PREFIX, PREFIX_END, counter_key, is_storage, prefix_span
lazy from argosy.txn.requests.clear import ClearSpan
lazy from argosy.txn.sql_catalog.owners import read_owners

LEASE_PREFIX: Final = part_key(CatalogPart.LEASES)
ROWS_PER_TRANSACTION: Final = 500
MARKERS_PER_PAGE: Final = 128
PAGE_PAUSE_SECONDS: Final = 0.005  # about as long as a range takes to clear a full page

_log = logging.getLogger("argosy.markers")


class DropMarker(NamedTuple):
    """The row that says that the keys with `prefix` were dropped at `timestamp`."""

    key: bytes
    prefix: bytes
    timestamp: int


class DroppedTableCleaner:
    """The removal of dropped storage. Its only progress is the rows that are gone, so it can stop at any point."""

    def __init__(
        self, database: KvDatabase, pause_seconds: float = PAGE_PAUSE_SECONDS, page_rows: int = GC_BATCH_ROWS
    ) -> None:
        self._database = database
        self._pause_seconds = pause_seconds
        self._page_rows = page_rows
        self._seen: set[DropMarker] = set()  # the markers that the previous call has left to their sessions
        self._running = False
        self.refused_deletions = 0

    def resume(self, safe_point: int = 0) -> Coro[None]:
        """Clear what was dropped up to `safe_point`, and continue the deletes that sessions have left unfinished."""
        if self._running:
            return
        self._running = True
        if safe_point:
            with suppress(*OPERATION_ERRORS):  # A full disk may refuse this until spans are cleared.
                yield from self._database.run(partial(_revoke_leases, safe_point))
        with suppress(*OPERATION_ERRORS):  # The disk is full again, or a range is unavailable. The next call continues.
            unfinished = yield from self._clear_expired(safe_point)
            yield from self._continue_deletes(unfinished)
        self._running = False

    def finish(self) -> Coro[None]:
        """Wait for the running call, and continue the deletes that it has left to an earlier run's sessions."""
        while self._running:
            yield Sleep(PAGE_PAUSE_SECONDS)
        if self._seen:
            yield from self.resume()

    def _clear_expired(self, safe_point: int) -> Coro[set[DropMarker]]:
        """Clear the storage that was dropped up to `safe_point`. Returns the markers whose keys need tombstones."""
        database = self._database
        others: set[DropMarker] = set()
        start = DROP_MARKER_PREFIX
        end = DROP_MARKER_PREFIX + PREFIX_END
        catalog = database.begin()
        if not (yield from catalog.scan(start, end, 1)):
            return others
        owners = yield from read_owners(catalog)
        catalog.rollback()
        if owners.unreadable is not None:
            self._refuse(f"all dropped rows, because it cannot read the SQL catalog's row {owners.unreadable!r}")
            return others
        while rows := (yield from database.begin().scan_versioned(start, end, MARKERS_PER_PAGE)):
            expired = []
            for marker in map(DropMarker._make, rows):
                if marker.timestamp >= catalog.start_ts:
                    continue  # The owners may be from before this drop. The next call checks it.
                if owner := owners.owner_of(marker.prefix):
                    yield from self._withdraw(marker, owner)
                elif not is_storage(marker.prefix):
                    others.add(marker)
                elif marker.timestamp <= safe_point:
                    expired.append(marker)
            if expired:
                yield from self._clear_all(expired)
            yield Sleep(0.0)  # Local ranges answer within the current step.
            start = rows[-1][0] + b"\x00"
        return others

    def _withdraw(self, marker: DropMarker, owner: str) -> Coro[None]:
        """Delete the marker of keys that are in use, unless a real drop has written it again since."""
        self._refuse(f"the data of {owner}, which was marked as dropped but is in use")
        with suppress(*OPERATION_ERRORS):  # The next call refuses it again.
            yield from self._database.put_if(marker.key, None, marker.timestamp)

    def _refuse(self, kept: str) -> None:
        self.refused_deletions += 1
        _log.error("garbage collection has kept %s; run `argosy check --sql`, and take a backup with --full", kept)

    def _clear_all(self, markers: list[DropMarker]) -> Coro[None]:
        """Clear the spans of markers, and delete the markers of those that are empty then."""
        status = yield from self._database.router.call_pd(GetClusterStatus(), self._database.timeout)
        safe_point = status.safe_point if isinstance(status, ClusterStatusResponse) else 0
        finished = []
        for marker in markers:
            if (yield from self._clear(marker, safe_point)):
                finished.append(marker)
        if finished:
            with suppress(*OPERATION_ERRORS):  # A full disk may refuse this until further spans are cleared.
                yield from self._database.run(partial(_delete_markers, finished))

    def _clear(self, marker: DropMarker, safe_point: int) -> Coro[bool]:
        """Remove all rows under a marker except a table's counter. Returns False if some have to wait."""
        start, end = prefix_span(marker.prefix)
        if (counter := counter_key(marker.prefix)) is not None:
            start = SQL_SPACE + counter + b"\x00"
        command = ClearSpan(start, end, marker.timestamp, self._page_rows, safe_point)
        while True:
            reply = (yield from self._database.router.call(command.start, command, self._database.timeout)).reply
            if type(reply) is DiskFull and command.limit > 1:
                command = command.replace(limit=command.limit // 2)
                continue
            if type(reply) is not GcResponse or (reply.resume_key == command.start and not reply.removed):
                return False
            if reply.resume_key is None:
                return True
            command = command.replace(start=reply.resume_key)
            yield Sleep(0.0)  # The clock is frozen within a step, so end the step before timing the pause.
            yield Sleep(self._pause_seconds * reply.removed / GC_BATCH_ROWS)

    def _continue_deletes(self, markers: set[DropMarker]) -> Coro[None]:
        """Delete the keys of the markers that existed at the previous call. Newer ones are left to their sessions."""
        abandoned = sorted(markers & self._seen)
        self._seen = markers
        for marker in abandoned:
            start: bytes | None = marker.prefix
            while start is not None:
                start = yield from self._database.run(partial(delete_page, marker.key, marker.prefix, start))


def _delete_markers(markers: list[DropMarker], transaction: KvTransaction) -> Coro[None]:
    """Delete the markers of cleared spans. A counter gets a tombstone, which aborts a late reservation (rule DR3)."""
    counters = [key for each in markers if (key := counter_key(each.prefix)) is not None]
    for key, value in zip(counters, (yield from transaction.get_many(counters)), strict=True):
        if value is not None:
            transaction.delete(key)
    for marker in markers:
        transaction.delete(marker.key)


def _revoke_leases(safe_point: int, transaction: KvTransaction) -> Coro[None]:
    """Replace the leases that were taken below `safe_point` with drop markers.

    A lease's age is that of its row, because stored data may have the timestamp 0 in it.
    """
    leases = yield from transaction.scan_versioned(LEASE_PREFIX, LEASE_PREFIX + PREFIX_END)
    for key, value, taken_ts in leases:
        _, prefix, *_ = decode_plain(value)
        if taken_ts < safe_point:
            transaction.delete(key)
            transaction.put(DROP_MARKER_PREFIX + key[len(LEASE_PREFIX) :], prefix)


def delete_page(marker: bytes, prefix: bytes, start: bytes, transaction: KvTransaction) -> Coro[bytes | None]:
    """Delete the next rows, and the marker with the last of them. Returns the key at which to continue."""
    page = yield from transaction.scan_page(start, prefix + PREFIX_END, ROWS_PER_TRANSACTION)
    for key, _ in page.rows:
        transaction.delete(key)
    if page.resume_key is None:
        transaction.delete(marker)
    return page.resume_key
