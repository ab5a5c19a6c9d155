"""A transaction that can write any amount of data to the storage that it has created."""

from bisect import bisect_left
from collections.abc import Iterable
from copy import copy
from functools import partial
from typing import NamedTuple, cast

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import index_prefix_of
from argosy.sql.storage.unpublished.buffer import Changes, LoadBuffer
from argosy.sql.storage.unpublished.leases import REVOKED_MESSAGE, end_leases, holds_leases, take_leases
from argosy.sql.storage.unpublished.spilling import revert, write_in_batches
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.savepoint import Savepoint
from argosy.txn.client.transaction import KvTransaction, Row, ScanPage
from argosy.txn.protocol.errors import Aborted, BadInput, OutcomeUnknown


class LoadLimits(NamedTuple):
    """The sizes above which unpublished storage is used. Tests lower them."""

    spill_bytes: int = 16 << 20  # The buffer is spilled when it takes this much memory.
    inline_bytes: int = 512 << 10  # A buffer up to this size is committed together with the descriptors.
    inline_index_rows: int = 2_000  # An index of a table with up to this many rows is part of the commit too.
    # DELETE replaces the storage of a table that has more rows and index entries than this. Doing so is a schema
    # change, which makes all clients plan their statements again, so smaller tables are emptied row by row.
    delete_keys: int = 10_000
    online_index_rows: int = 200_000  # CREATE INDEX on a larger table tries unpublished storage first.


class _Mark(NamedTuple):
    """The state of the unpublished storage at a savepoint."""

    savepoint: Savepoint | None
    prefixes: tuple[bytes, ...]
    buffer: LoadBuffer
    journal_length: int


class LoadingTransaction:
    """A wrapper around a `KvTransaction` that keeps the keys of unpublished storage out of its read and write sets.

    It has the methods of `KvTransaction` that SQL uses. That class is compiled and so cannot be subclassed.

    1. `_prefixes` holds the key prefixes of the unpublished tables and indexes. A span lies within one or outside all.
    2. `_highest` maps the prefix of each index, including primary ones, to its highest spilled key. A key above it
       is known to be absent, so a load in key order reads nothing.
    3. `_diverged` means that the cluster holds spills that a rollback to a savepoint has undone. Reads use the older
       snapshot, and the next spill reverts the cluster to it.
    4. `_broken` means that a spill did not finish. Some of its writes may still arrive, so nothing can be published.
    5. `scanned_tables` holds the prefixes of the published tables whose rows the present statement has read in full.
       With `locks_tables`, it locks each of them first. `changed_tables` holds the descriptors that it has replaced.
    """

    def __init__(
        self, inner: KvTransaction, database: KvDatabase, limits: LoadLimits, ended_leases: list[bytes]
    ) -> None:
        """Wrap `inner`. When it ends, the prefixes that may still have a lease are appended to `ended_leases`."""
        self.database = database
        self.limits = limits
        self.scanned_tables: set[bytes] = set()
        self.changed_tables: list[Table] = []
        self.stores_new_types = False  # whether a descriptor has a type that needs cluster version 8
        self.locks_tables = False
        self.follows_scan = False  # whether an earlier attempt of the statement was aborted after it had read a table
        self._inner = inner
        self._ended_leases = ended_leases
        self._prefixes: tuple[bytes, ...] = ()
        self._leased: list[bytes] = []
        self._buffer = LoadBuffer(None)
        self._highest: dict[bytes, bytes] = {}
        self._marks: list[_Mark] = []
        self._diverged = self._broken = False

    @property
    def kv(self) -> KvTransaction:
        """This object, with the type that readers and writers of rows expect."""
        return cast(KvTransaction, self)

    @property
    def inner(self) -> KvTransaction:
        """The wrapped transaction, whose commit publishes the storage after `prepare_commit`."""
        return self._inner

    @property
    def buffered_bytes(self) -> int:
        """The estimated memory of the unpublished writes that have not been spilled."""
        return self._buffer.size

    def add_storage(self, prefix: bytes) -> None:
        """Treat the keys with `prefix` as unpublished. No other transaction may ever use that prefix."""
        if not self.is_unpublished(prefix):
            self._prefixes += (prefix,)

    def is_unpublished(self, key: bytes) -> bool:
        """Return whether `key` is in unpublished storage."""
        return key.startswith(self._prefixes)

    def _are_unpublished(self, first: bytes, last: bytes) -> bool:
        """Return whether one unpublished prefix covers all keys from `first` to `last`."""
        return any(first.startswith(each) and last.startswith(each) for each in self._prefixes)

    def published_view(self, key: bytes) -> KvTransaction | None:
        """Return the wrapped transaction, which serves all reads of published storage, unless `key` is unpublished."""
        return None if self.is_unpublished(key) else self._inner

    def frozen(self) -> KvTransaction:
        """Return a view for reading that does not see later writes to unpublished storage."""
        view = copy(self)
        view._buffer = self._buffer.copy()
        return view.kv

    def swap_buffer(self, buffer: LoadBuffer | None) -> LoadBuffer:
        """Read through another buffer from now on, and return the present one. Without one, return a copy of it."""
        if buffer is None:
            return self._buffer.copy()
        buffer, self._buffer = self._buffer, buffer
        return buffer

    @property
    def start_ts(self) -> int:
        """The timestamp at which published storage is read."""
        return self._inner.start_ts

    @property
    def priority(self) -> int:
        """The `start_ts` of the first attempt."""
        return self._inner.priority

    @property
    def has_writes(self) -> bool:
        """Whether there is anything to commit. Unpublished storage comes with a write of its descriptor."""
        return self._inner.has_writes

    # -- Writes and savepoints ---------------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes) -> None:
        """Buffer a write."""
        self.write_many({key: value})

    def delete(self, key: bytes) -> None:
        """Buffer a delete."""
        self.write_many({key: None})

    def write_many(self, changes: Changes) -> None:
        """Buffer all of the writes or none. Only those to published storage count towards the transaction's limits."""
        prefixes = self._prefixes
        if changes and not self._are_unpublished(min(changes), max(changes)):
            published = {key: value for key, value in changes.items() if not key.startswith(prefixes)}
            if published:
                self._inner.write_many(published)
            changes = {key: value for key, value in changes.items() if key not in published}
        if changes:
            self._buffer.write(changes, undoable=bool(self._marks))

    def open_savepoint(self) -> Savepoint:
        """Push a savepoint and return it."""
        savepoint = self._inner.open_savepoint()
        self._marks.append(_Mark(savepoint, self._prefixes, self._buffer, len(self._buffer.journal)))
        return savepoint

    def rollback_to_savepoint(self, savepoint: Savepoint) -> None:
        """Undo the writes since `savepoint`, and remove all later savepoints. This sends no request."""
        self._inner.rollback_to_savepoint(savepoint)
        position = self._find(savepoint)
        mark = self._marks[position] if position >= 0 else _Mark(None, (), LoadBuffer(None), 0)
        del self._marks[position + 1 :]
        self._diverged |= mark.buffer.spilled is not self._buffer.spilled
        self._prefixes, self._buffer = mark.prefixes, mark.buffer
        self._buffer.undo(mark.journal_length)

    def release_savepoint(self, savepoint: Savepoint) -> None:
        """Remove `savepoint` and all later ones. Their writes stay."""
        self._inner.release_savepoint(savepoint)
        del self._marks[max(self._find(savepoint), 0) :]
        if not self._marks:
            self._buffer.journal.clear()

    def _find(self, savepoint: Savepoint) -> int:
        """Return the position of a savepoint's mark, or -1 if it is older than this wrapper."""
        positions = reversed(range(len(self._marks)))
        return next((each for each in positions if self._marks[each].savepoint is savepoint), -1)

    # -- Reads -------------------------------------------------------------------------------------------------------

    def ensure_start_ts(self) -> Coro[None]:
        """Fetch `start_ts`, unless a read has already assigned it."""
        return self._inner.ensure_start_ts()

    def get(self, key: bytes, prefetch: bytes | None = None) -> Coro[bytes | None]:
        """Return the value of `key`, or None."""
        if self.is_unpublished(key):
            return (yield from self.get_many((key,)))[0]
        return (yield from self._inner.get(key, None if self.is_unpublished(prefetch or b"") else prefetch))

    def get_many(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """Return the values of `keys` in the same order."""
        keys, prefixes, writes, spilled = list(keys), self._prefixes, self._buffer.writes, self._buffer.spilled
        if keys and self._are_unpublished(first := min(keys), last := max(keys)):
            index = index_prefix_of(first)
            if spilled is None or (last.startswith(index) and first > self._highest.get(index, b"")):
                return list(map(writes.get, keys))
        found: dict[bytes, bytes | None] = {}
        if published := [key for key in keys if not key.startswith(prefixes)]:
            found.update(zip(published, (yield from self._inner.get_many(published)), strict=True))
        if spilled is not None:
            highest = self._highest
            stored = [key for key in keys if key <= highest.get(index_prefix_of(key), b"") and key not in writes]
            if stored := [key for key in stored if key not in found]:
                found.update(zip(stored, (yield from spilled.get_many(stored)), strict=True))
        return [found[key] if key in found else writes.get(key) for key in keys]

    def scan_page(self, start: bytes, end: bytes, limit: int | None = None, reverse: bool = False) -> Coro[ScanPage]:
        """Fetch one page of a scan. It may be empty even though more rows follow."""
        if not self.is_unpublished(start):
            return (yield from self._inner.scan_page(start, end, limit, reverse))
        buffer, page = self._buffer, ScanPage([], None)
        if buffer.spilled is not None:
            page = yield from buffer.spilled.scan_page(start, end, limit, reverse)
        return buffer.overlay(page, start, end, min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX), reverse)

    def scan(self, start: bytes, end: bytes, limit: int | None = None, reverse: bool = False) -> Coro[list[Row]]:
        """Return up to `limit` rows with start <= key < end."""
        rows: list[Row] = []
        while limit is None or len(rows) < limit:
            page = yield from self.scan_page(start, end, None if limit is None else limit - len(rows), reverse)
            rows += page.rows
            if page.resume_key is None:
                break
            start, end = (start, page.resume_key) if reverse else (page.resume_key, end)
        return rows

    def peek_last_key(self, start: bytes, end: bytes) -> Coro[bytes | None]:
        """Return the last key in [start, end), or None, without adding anything to the read set."""
        if not self.is_unpublished(start):
            return (yield from self._inner.peek_last_key(start, end))
        rows = self._buffer.overlay(ScanPage([], None), start, end, 1, reverse=True).rows
        if not rows or rows[0][0] < self._highest.get(index_prefix_of(start), b""):
            rows = yield from self.scan(start, end, 1, reverse=True)
        return rows[0][0] if rows else None

    def peek_page(self, start: bytes, end: bytes, limit: int, reverse: bool = False) -> Coro[ScanPage]:
        """Fetch one page of a scan without adding anything to the read set."""
        if self.is_unpublished(start):
            return self.scan_page(start, end, limit, reverse)
        return self._inner.peek_page(start, end, limit, reverse)

    def count(self, start: bytes, end: bytes) -> Coro[int]:
        """Return the number of rows that a scan of [start, end) would return."""
        if not self.is_unpublished(start):
            return (yield from self._inner.count(start, end))
        total, page = 0, ScanPage([], start)
        while page.resume_key is not None:
            page = yield from self.scan_page(page.resume_key, end)
            total += len(page.rows)
        return total

    # -- Spilling and commit -----------------------------------------------------------------------------------------

    def checkpoint(self) -> Coro[None]:
        """Spill the buffer if it is full. Long work calls this between its batches."""
        if self._buffer.size >= self.limits.spill_bytes:
            yield from self._spill()

    def _spill(self) -> Coro[None]:
        """Write the buffer to the cluster and start a new one. Raises Aborted or Unavailable."""
        if self._broken:
            raise Aborted("an earlier statement was interrupted while it stored rows; retry the transaction")
        self._broken = True
        writes = self._buffer.writes
        keys = sorted(writes)
        try:
            if self._diverged:
                for prefix in filter(self.is_unpublished, self._leased):
                    yield from revert(self.database, prefix, self._buffer.spilled)
            if new := [each for each in self._prefixes if each not in self._leased]:
                self._leased += new
                yield from self.database.run(partial(take_leases, new, self.start_ts))
            yield from write_in_batches(self.database, self._prefixes, keys, writes)
            snapshot = yield from self._snapshot()
        except OutcomeUnknown as error:
            raise Aborted("the cluster did not respond while rows were stored; retry the transaction") from error
        self._record_highest(keys)
        self._buffer, self._diverged, self._broken = LoadBuffer(snapshot), False, False

    def _snapshot(self) -> Coro[KvTransaction]:
        """Return a snapshot with all spilled rows. Raises Aborted if some may have been reclaimed."""
        snapshot = self.database.begin()
        yield from snapshot.ensure_start_ts()
        if not (yield from holds_leases(self._prefixes, snapshot)):
            raise Aborted(REVOKED_MESSAGE)
        return snapshot

    def _record_highest(self, keys: list[bytes]) -> None:
        while keys:
            prefix = index_prefix_of(keys[-1])
            self._highest[prefix] = max(keys[-1], self._highest.get(prefix, b""))
            del keys[bisect_left(keys, prefix) :]

    def require_fresh_commit(self) -> None:
        """Make the commit take effect after it has begun (rule C7)."""
        self._inner.require_fresh_commit()

    def prepare_commit(self) -> Coro[None]:
        """Make the wrapped transaction ready to publish the storage with its commit."""
        if self._leased or self._buffer.size > self.limits.inline_bytes or not self._write_inline():
            yield from self._spill()
            yield from end_leases(self._prefixes, self._inner)

    def _write_inline(self) -> bool:
        """Add the buffer to the wrapped transaction, and return whether it fitted."""
        try:
            self._inner.write_many(self._buffer.writes)
        except BadInput:
            return False
        return True

    def commit(self) -> Coro[int]:
        """Commit, and thereby publish the storage. Raises like `KvTransaction.commit`."""
        try:
            yield from self.prepare_commit()
            return (yield from self._inner.commit())
        finally:
            self.rollback()

    def rollback(self) -> None:
        """End the transaction without sending a request."""
        self._inner.rollback()
        self._ended_leases.extend(self._leased)
        self._leased = []


def as_loading(transaction: KvTransaction) -> LoadingTransaction | None:
    """Return `transaction` if it is a `LoadingTransaction`, or else None."""
    candidate: object = transaction
    return candidate if isinstance(candidate, LoadingTransaction) else None


def published(transaction: KvTransaction) -> KvTransaction:
    """Return the transaction that reads and writes published storage: the wrapped one, or else `transaction`."""
    candidate: object = transaction
    return candidate.inner if isinstance(candidate, LoadingTransaction) else transaction
