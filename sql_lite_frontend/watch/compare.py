"""The changes that lead from one stored state of a table to another, found by scanning both (rule W10)."""

from bisect import bisect_left
from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.text import padded_length
from argosy.sql.base.identity import is_same_value
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import MAX_BYTE
from argosy.sql.watch.changes import NamedRow, RowChange, RowFormat, TableBatch, decode_changes
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.spans import scan_pages
from argosy.txn.client.transaction import Row
from argosy.txn.watch.buffer import Change
from argosy.txn.watch.limits import change_size


def changes_unwritten_rows(old: Table, new: Table) -> bool:
    """Return whether a schema change may have changed rows without writing their keys."""
    if _columns_mislead(old, new):
        return True
    lengths = {each.id: padded_length(each.declared) for each in old.columns}
    return old.prefix != new.prefix or any(
        lengths[each.id] != padded_length(each.declared) if each.id in lengths else each.missing for each in new.columns
    )


def _columns_mislead(old: Table, new: Table) -> bool:
    """Return whether the two lists of names do not show what has become of each column.

    A consumer sees a renaming if only new names have taken the places of old ones. Otherwise it matches them by name.
    """
    old_ids = {each.name: each.id for each in old.visible_columns}
    new_ids = {each.name: each.id for each in new.visible_columns}
    places = zip(old_ids, new_ids, strict=True)
    if len(old_ids) == len(new_ids) and all(was == name or name not in old_ids for was, name in places):
        return list(old_ids.values()) != list(new_ids.values())
    kept_ids = set(old_ids.values())
    return any(old_ids.get(name) != (each if each in kept_ids else None) for name, each in new_ids.items())


class _Scan:
    """The rows of a table at one timestamp. Keys have no prefix. `rows` holds all unconsumed ones below `position`."""

    def __init__(self, database: KvDatabase, table: Table | None, timestamp: int) -> None:
        self._snapshot = database.read_at(timestamp)
        self._prefix = b"" if table is None else table.prefix
        self._buckets = None if table is None else table.row_buckets
        self.position = MAX_BYTE if table is None else b""
        self.rows: list[Row] = []

    @property
    def is_done(self) -> bool:
        return not self.rows and self.position == MAX_BYTE

    def fill(self) -> Coro[None]:
        if not self.rows and self.position != MAX_BYTE:
            prefix, size = self._prefix, len(self._prefix)
            span = (prefix + self.position, prefix + MAX_BYTE)
            if self._buckets is None:
                page = yield from self._snapshot.scan_page(*span)
            else:
                read = partial(scan_pages, self._snapshot)
                (page,) = yield from self._buckets.scan_pages(read, [span], limit=None, reverse=False)
            self.rows = [(key[size:], value) for key, value in page.rows]
            self.position = MAX_BYTE if page.resume_key is None else page.resume_key[size:]

    def take(self, end: bytes) -> dict[bytes, bytes]:
        count = bisect_left(self.rows, (end,))
        taken, self.rows = dict(self.rows[:count]), self.rows[count:]
        return taken


class Comparison:
    """The batch of a schema change at `timestamp`. Without an `old` format, it inserts all rows, as a snapshot does."""

    def __init__(
        self, database: KvDatabase, old: RowFormat | None, new: RowFormat, timestamp: int, transaction: bytes
    ) -> None:
        self._old, self._new = old or new, new
        self._timestamp, self._transaction = timestamp, transaction
        self._before = _Scan(database, None if old is None else old.table, timestamp - 1)
        self._after = _Scan(database, new.table, timestamp)
        # Stored keys of different columns, types or forms say nothing about each other, so all deletes then come first.
        self._keys_match = _key_of(self._old.table) == _key_of(new.table)
        self._keys_match &= self._old.table.normalized_key == new.table.normalized_key
        self._reports_all = _columns_mislead(self._old.table, new.table)
        old_names = {each.id: each.name for each in self._old.table.visible_columns}
        self._names = [(old_names.get(each.id, ""), each.name) for each in new.table.visible_columns]
        self._changes: list[RowChange] = []
        self._size = 0

    def step(self, part_bytes: int) -> Coro[TableBatch | None]:
        """Compare one page, and return a part of the batch if one is ready. It can be repeated after any exception."""
        before, after = self._before, self._after
        only_deletes = not (self._keys_match or before.is_done)
        yield from before.fill()
        if only_deletes:
            self._compare(before.take(MAX_BYTE), {})
        else:
            yield from after.fill()
            end = min(before.position, after.position)
            self._compare(before.take(end), after.take(end))
        more = not (before.is_done and after.is_done)
        if more and self._size < part_bytes:
            return None
        changes, self._changes, self._size = self._changes, [], 0
        return TableBatch(self._timestamp, tuple(changes), self._new.columns, more)

    def _compare(self, olds: dict[bytes, bytes], news: dict[bytes, bytes]) -> None:
        keys = sorted(olds | news)
        stored = [Change(key, news.get(key), olds.get(key), self._transaction) for key in keys]
        for each, change in zip(stored, decode_changes(stored, self._old, self._new), strict=True):
            _, old, new, _ = change
            if old is None or new is None or self._reports_all or self._differ(old, new):
                self._changes.append(change)
                self._size += change_size(each.key, each.value, each.previous)

    def _differ(self, old: NamedRow, new: NamedRow) -> bool:
        return not all(is_same_value(old.get(was), new[name]) for was, name in self._names)


def _key_of(table: Table) -> list[tuple[int, object]]:
    return [(table.columns[each].id, table.columns[each].type) for each in table.primary_key]
