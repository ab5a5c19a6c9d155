"""Background removal of the rows of dropped SQL tables and indexes.

DROP commits a marker that names a key prefix, and its session then deletes the rows. Each delete writes a tombstone, so
on a full disk the session stops when the reserve is used up. This module continues after garbage collection has freed
that space, so that a dropped table of any size disappears without another statement.

It also drops the storage that a SQL transaction was loading when its process died. Such storage has a lease with the
transaction's start timestamp (sql_lite_frontend/storage/unpublished/leases.py). The lease is revoked only once that
timestamp is below the GC safe point, when the transaction can no longer read or commit.
"""

from contextlib import suppress
from functools import partial
from typing import Final

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import OPERATION_ERRORS

# The prefix of the markers in the SQL key space (sql_lite_frontend/storage/key_encoding.py).
DROP_MARKER_PREFIX: Final = b"\x20\x21\x03"
LEASE_PREFIX: Final = b"\x20\x21\x09"
PREFIX_END: Final = b"\xff"
ROWS_PER_TRANSACTION: Final = 500


class DroppedTableCleaner:
    """The removals that sessions have left unfinished."""

    def __init__(self, database: KvDatabase) -> None:
        self._database = database
        self._seen: set[bytes] = set()
        self._running = False

    def resume(self, safe_point: int = 0) -> Coro[None]:
        """Continue the removals whose markers existed at the previous call. Newer ones are left to their sessions."""
        if self._running:
            return
        self._running = True
        with suppress(*OPERATION_ERRORS):  # The disk is full again, or a range is unavailable. The next call continues.
            if safe_point:
                yield from self._database.run(partial(_revoke_leases, safe_point))
            markers = yield from self._database.scan(DROP_MARKER_PREFIX, DROP_MARKER_PREFIX + PREFIX_END)
            seen, self._seen = self._seen, {marker for marker, _ in markers}
            for marker, prefix in markers:
                start = prefix if marker in seen else None
                while start is not None:
                    start = yield from self._database.run(partial(_remove_page, marker, prefix, start))
        self._running = False


def _revoke_leases(safe_point: int, transaction: KvTransaction) -> Coro[None]:
    """Replace the leases of the transactions that began below `safe_point` with drop markers."""
    leases = yield from transaction.scan(LEASE_PREFIX, LEASE_PREFIX + PREFIX_END)
    for key, value in leases:
        start_ts, prefix = decode_plain(value)
        if start_ts < safe_point:
            transaction.delete(key)
            transaction.put(DROP_MARKER_PREFIX + key[len(LEASE_PREFIX) :], prefix)


def _remove_page(marker: bytes, prefix: bytes, start: bytes, transaction: KvTransaction) -> Coro[bytes | None]:
    """Delete the next rows, and the marker with the last of them. Returns the key at which to continue."""
    page = yield from transaction.scan_page(start, prefix + PREFIX_END, ROWS_PER_TRANSACTION)
    for key, _ in page.rows:
        transaction.delete(key)
    if page.resume_key is None:
        transaction.delete(marker)
    return page.resume_key
