"""The storage that a transaction has created, to which it can write any amount of data."""

from bisect import bisect_left
from collections.abc import Callable, Collection
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import ordered_prefix_of, table_prefix
from argosy.sql.storage.unpublished.buffer import Changes, LoadBuffer
from argosy.txn.client.savepoint import Savepoint, UndoLog
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.protocol.errors import Aborted, BadInput, OutcomeUnknown
lazy from argosy.sql.storage.unpublished.leases import REVOKED_MESSAGE, end_leases, holds_leases, take_leases
lazy from argosy.sql.storage.unpublished.placement import find_placement, wait_until_placed
lazy from argosy.sql.storage.unpublished.spilling import revert, write_in_batches
lazy from argosy.sql.storage.unpublished.splits import carried_splits, find_splits, make_splits
lazy from argosy.txn.client.locks.barriers import raise_barrier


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

    savepoint: Savepoint
    prefixes: tuple[bytes, ...]
    buffer: LoadBuffer
    undo_log: UndoLog  # of `buffer`, up to the next mark


class UnpublishedStorage:
    """The unpublished tables and indexes of one transaction. Their keys stay out of its read and write sets.

    1. `_prefixes` holds the key prefixes of the unpublished tables and indexes. A span lies within one or outside all.
    2. `_highest` maps the prefix of each index, including primary ones, to its highest spilled key. A key above it
       is known to be absent, so a load in key order reads nothing.
    3. `_diverged` means that the cluster holds spills that a rollback to a savepoint has undone. Reads use the older
       snapshot, and the next spill reverts the cluster to it.
    4. `_broken` means that a spill did not finish. Some of its writes may still arrive, so nothing can be published.
    5. `scanned_tables` holds the prefixes of the published tables whose rows the present statement has read in full.
       With `locks_tables`, it locks each of them first. `changed_tables` holds the descriptors that it has replaced.
    6. A savepoint has no entry in `_marks` if it precedes all storage. A read with a savepoint hides the later writes.
    7. `_splits` holds the keys at which the storage is to be split. `lease` splits it before it gets any row.
    """

    def __init__(
        self, inner: KvTransaction, limits: LoadLimits, ended_leases: list[bytes], warn: Callable[[str], None]
    ) -> None:
        """When `inner` ends, the prefixes that may still have a lease are appended to `ended_leases`."""
        self.database = inner.database
        self.limits = limits
        self.scanned_tables: set[bytes] = set()
        self.changed_tables: list[Table] = []
        self.published_tables: dict[int, Table] = {}  # the changed tables as other transactions see them, by id
        self.locks_tables = False
        self.follows_scan = False  # whether an earlier attempt of the statement was aborted after it had read a table
        self.must_spill = False  # whether the keys must stay out of the commit, however few they are
        self._inner = inner
        self._warn = warn
        self._ended_leases = ended_leases
        self._prefixes: tuple[bytes, ...] = ()
        self._leased: list[bytes] = []
        self._tables: dict[bytes, Table] = {}
        self._splits: set[bytes] = set()
        self._made_splits: set[bytes] = set()
        self._buffer = LoadBuffer(None)
        self._highest: dict[bytes, bytes] = {}
        self._marks: list[_Mark] = []
        self._diverged = self._broken = False

    @property
    def buffered_bytes(self) -> int:
        """The estimated memory of the unpublished writes that have not been spilled."""
        return self._buffer.size

    @property
    def buffered_writes(self) -> Changes:
        """The unpublished writes that have not been spilled."""
        writes: Changes = self._buffer.writes
        return writes

    def add_table(self, prefix: bytes, table: Table) -> Coro[None]:
        """Add the new storage of a table of this database, whose placement rule is to cover it."""
        self.add_storage(prefix)
        self._tables[prefix] = table
        self.must_spill = self.must_spill or (yield from find_placement(self._inner, table, prefix)).is_pinned

    def splits_in(self, prefix: bytes) -> Coro[Collection[bytes]]:
        """Return the kept splits of a table or an index. Those of unpublished storage may be still to be made."""
        own = {each for each in self._splits if each.startswith(prefix)}  # A published table can have a new index.
        if self.is_unpublished(prefix):
            return own
        return own.union((yield from find_splits(self._inner, prefix, self._warn)))

    def carry_table_splits(self, old: Table, new: Table) -> Coro[None]:
        """Give the unpublished storage of `new` the kept splits that `old` and its indexes have."""
        keys = yield from self.splits_in(table_prefix(old.storage_id))
        if table_prefix(old.storage_id) in keys:
            self.add_splits([table_prefix(new.storage_id)])
        old_indexes = {each.id: each for each in (old.primary_index, *old.indexes)}
        for index in (new.primary_index, *new.indexes):
            if index.id in old_indexes:
                self.add_splits(carried_splits(keys, old, old_indexes[index.id], new, index, self._warn))

    def add_splits(self, keys: Collection[bytes]) -> None:
        """Have unpublished storage split at these keys. That needs a lease, even if the storage gets no rows."""
        assert all(map(self.is_unpublished, keys)), "only an admin may split published storage"
        self._splits.update(keys)
        self.must_spill = self.must_spill or bool(keys)

    def add_storage(self, prefix: bytes) -> None:
        """Treat the keys with `prefix` as unpublished. No other transaction may ever use that prefix."""
        if not self.is_unpublished(prefix):
            self._prefixes += (prefix,)

    def is_unpublished(self, key: bytes) -> bool:
        """Return whether `key` is in unpublished storage."""
        return key.startswith(self._prefixes)

    def _covers(self, keys: Collection[bytes]) -> bool:
        """Return whether there are keys, and all have the same unpublished prefix."""
        first, last = min(keys, default=b""), max(keys, default=b"")
        return any(first.startswith(each) and last.startswith(each) for each in self._prefixes)

    def published_keys(self, keys: Collection[bytes]) -> list[bytes]:
        """Return those `keys` that are not in unpublished storage."""
        return [] if self._covers(keys) else [key for key in keys if not key.startswith(self._prefixes)]

    # -- Writes and savepoints ---------------------------------------------------------------------------------------

    def write(self, changes: Changes) -> None:
        """Buffer writes, where None means delete."""
        self._inner.state.activity.note()
        if self._marks and self._marks[-1].buffer is self._buffer:
            self._marks[-1].undo_log.record(changes, self._buffer.writes)
        self._buffer.write(changes)

    def mark(self, savepoint: Savepoint) -> None:
        """Note a new savepoint of the transaction."""
        self._marks.append(_Mark(savepoint, self._prefixes, self._buffer, UndoLog()))

    def restore(self, savepoint: Savepoint) -> None:
        """Undo the writes since `savepoint`, and remove all later marks. This sends no request."""
        position = self._find(savepoint)
        mark = self._marks[position] if position >= 0 else _Mark(savepoint, (), LoadBuffer(None), UndoLog())
        while len(self._marks) > max(position, 0):
            newest = self._marks.pop()
            newest.undo_log.undo(newest.buffer.writes)
        self._diverged |= mark.buffer.spilled is not self._buffer.spilled
        self._prefixes = mark.prefixes
        self._buffer = mark.buffer
        self.mark(savepoint)

    def release(self, savepoint: Savepoint) -> None:
        """Remove the mark of `savepoint` and all later ones. Their writes stay."""
        position = max(self._find(savepoint), 0)
        while len(self._marks) > position:
            newest = self._marks.pop()
            if self._marks and self._marks[-1].buffer is newest.buffer:
                newest.undo_log.merge_into(self._marks[-1].undo_log)

    def copy_at(self, savepoint: Savepoint) -> "UnpublishedStorage":
        """Return a copy for reads at a savepoint, which later rollbacks leave alone."""
        buffer, hidden = self._content_at(savepoint)
        copied = UnpublishedStorage(self._inner, self.limits, [], self._warn)
        copied._prefixes = self._prefixes
        copied._highest = self._highest
        copied._buffer = LoadBuffer(buffer.spilled)
        copied._buffer.write(buffer.find(buffer.writes, hidden))
        copied.mark(savepoint)
        return copied

    def _find(self, savepoint: Savepoint) -> int:
        """Return the position of a savepoint's mark, or -1 if it has none."""
        positions = reversed(range(len(self._marks)))
        return next((each for each in positions if self._marks[each].savepoint is savepoint), -1)

    # -- Reads -------------------------------------------------------------------------------------------------------

    def _content_at(self, savepoint: Savepoint | None) -> tuple[LoadBuffer, list[UndoLog]]:
        """Return the buffer at a savepoint or else now, and its changes since then, newest first."""
        self._inner.state.activity.note()
        if savepoint is None:
            return self._buffer, []
        if (position := self._find(savepoint)) < 0:
            return LoadBuffer(None), []
        buffer = self._marks[position].buffer
        return buffer, [each.undo_log for each in reversed(self._marks[position:]) if each.buffer is buffer]

    def find(self, keys: list[bytes], savepoint: Savepoint | None) -> Coro[dict[bytes, bytes | None]]:
        """Return the values of one or more unpublished keys. A key without a value may be left out."""
        buffer, hidden = self._content_at(savepoint)
        found = buffer.find(keys, hidden)
        if buffer.spilled is None:
            return found
        highest = self._highest
        index = ordered_prefix_of(first := min(keys))
        if first > highest.get(index, b"") and max(keys).startswith(index):
            return found
        if stored := [key for key in keys if key <= highest.get(ordered_prefix_of(key), b"") and key not in found]:
            found.update(zip(stored, (yield from buffer.spilled.get_many(stored)), strict=True))
        return found

    def scan_page(
        self, start: bytes, end: bytes, limit: int | None, reverse: bool, savepoint: Savepoint | None
    ) -> Coro[ScanPage]:
        """Fetch one page of a scan. It may be empty even though more rows follow."""
        buffer, hidden = self._content_at(savepoint)
        page = ScanPage([], None)
        if buffer.spilled is not None:
            page = yield from buffer.spilled.scan_page(start, end, limit, reverse)
        return buffer.overlay(page, start, end, min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX), reverse, hidden)

    def known_last_key(self, start: bytes, end: bytes) -> bytes | None:
        """Return the last key in [start, end) if it is known without a request."""
        rows = self._buffer.overlay(ScanPage([], None), start, end, 1, reverse=True, hidden=()).rows
        return rows[0][0] if rows and rows[0][0] >= self._highest.get(ordered_prefix_of(start), b"") else None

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
            yield from self.lease(has_rows=bool(keys))
            yield from write_in_batches(self.database, self._prefixes, keys, writes)
            snapshot = yield from self._snapshot()
        except OutcomeUnknown as error:
            raise Aborted("the cluster did not respond while rows were stored; retry the transaction") from error
        self._record_highest(keys)
        self._buffer, self._diverged, self._broken = LoadBuffer(snapshot), False, False

    def lease(self, has_rows: bool = True) -> Coro[None]:
        """Take the leases that are missing, wait until placement rules have moved that storage, and split it."""
        if new := [each for each in self._prefixes if each not in self._leased]:
            self._leased += new
            tables = {each: self._tables[each] for each in new if each in self._tables}
            table_ids = {prefix: table.id for prefix, table in tables.items()}
            yield from self.database.run(partial(take_leases, new, table_ids))
            yield from wait_until_placed(self._inner, tables, self._warn, has_rows)
        # An index can be rebuilt within storage that already has its lease.
        if splits := [each for each in self._splits - self._made_splits if self.is_unpublished(each)]:
            self._made_splits.update(splits)
            yield from make_splits(self._inner, splits, self._warn)

    def _snapshot(self) -> Coro[KvTransaction]:
        """Return a snapshot with all spilled rows. Raises Aborted if some may have been reclaimed."""
        snapshot = self.database.begin()
        snapshot.state.share_hold(self._inner.state)
        yield from snapshot.ensure_start_ts()
        if not (yield from holds_leases(self._prefixes, snapshot)):
            raise Aborted(REVOKED_MESSAGE)
        return snapshot

    def _record_highest(self, keys: list[bytes]) -> None:
        while keys:
            prefix = ordered_prefix_of(keys[-1])
            self._highest[prefix] = max(keys[-1], self._highest.get(prefix, b""))
            del keys[bisect_left(keys, prefix) :]

    def prepare_commit(self) -> Coro[None]:
        """Make the transaction ready to publish the storage with its commit."""
        is_large = self._leased or self._buffer.size > self.limits.inline_bytes
        is_pinned = self.must_spill and self._prefixes and not self._leased
        if is_pinned and self._inner.state.locker is not None:  # Any write during the delay would abort a rewrite.
            self._inner.state.terms.note_delay()
            for prefix in sorted(self.scanned_tables):
                yield from raise_barrier(self._inner, self._inner.range_key(prefix))
        if is_large or is_pinned or not self._write_inline():
            yield from self._spill()
            yield from end_leases(self._prefixes, self._inner)

    def _write_inline(self) -> bool:
        """Add the buffer to the transaction, and return whether it fitted."""
        try:
            self._inner.write_many(self._buffer.writes)
        except BadInput:
            return False
        return True

    def rollback(self) -> None:
        """End the transaction without sending a request."""
        self._inner.rollback()
        self._ended_leases.extend(self._leased)
        self._leased = []
