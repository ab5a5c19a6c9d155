"""Execution of INSERT ... ON CONFLICT, INSERT OR IGNORE and the deletes of INSERT OR REPLACE.

Rows are processed in order. A row conflicts in two cases:

- An existing row has its key, and the statement has not moved that row to another key. The new row is skipped, or the
  existing row is updated.
- The statement itself wrote that key. DO NOTHING skips the new row, and DO UPDATE fails with 21000. A statement thus
  never updates a row that it wrote, and never updates a row twice.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.locks import locks_writes
from argosy.sql.executor.spill.key_map import KeyMap
from argosy.sql.executor.writes.change import RowChange
from argosy.sql.executor.writes.encoder import require_short_key
from argosy.sql.executor.writes.operation import RowOperation
from argosy.sql.executor.writes.records import Batch
from argosy.sql.expression.compiler import compile_filter, compile_projection
from argosy.sql.expression.nodes import Field
from argosy.sql.planner import plan
from argosy.sql.planner.columns import old_column_positions
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.host_data import compile_checked_entries
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import IndexEncoder, entry_layout, tuple_getter
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.transaction import get_values
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import NO_KEY_UPDATE

StoredValues = dict[bytes, bytes | None]


@dataclass(frozen=True, slots=True)
class ConflictingRow:
    """An existing row that conflicts with a new one: its key in the table and all of its columns."""

    key: bytes
    row: Row


class Conflicts:
    """The ON CONFLICT clause of one plan, compiled once. `update` is set for DO UPDATE, and `delete` for REPLACE."""

    def __init__(self, insert: RowChange, conflict: plan.OnConflict) -> None:
        table = insert.table
        self.update: RowChange | None = None
        self.delete: RowChange | None = None
        self._insert = insert
        self._targets = [_ConflictTarget(table, each) for each in conflict.targets]
        if (update := conflict.update) is not None:
            self.update = RowChange(table, update)
            self._project = compile_projection(update.row, update.fields)
            self._filter = None if update.condition is None else compile_filter(update.condition, update.fields)
        if conflict.alternative == "replace":
            if table.triggers:
                raise SqlError("0A000", "REPLACE is not supported on a table with triggers", hint="use ON CONFLICT")
            self.delete = RowChange(table, plan.Delete(table, plan.NO_ROWS, old_column_positions(table, table.indexes)))

    def rows_to_replace(self, rows: Rows, transaction: KvTransaction) -> Coro[Rows]:
        """Return the source rows of `delete` for all stored rows that share a key with one of `rows`."""
        assert self.delete is not None, "only REPLACE deletes rows"
        existing = yield from _read_keys(transaction, [key for row in rows for key in self._keys(row)])
        distinct = {each.key: each.row for each in (yield from self._find(existing, transaction)).values()}
        return list(map(tuple_getter(self.delete.old_positions), distinct.values()))

    def insert(self, operation: RowOperation, rows: Rows, seen: KeyMap | None, params: Sequence[Value]) -> Coro[Rows]:
        """Insert source rows, or apply the conflict action. For DO UPDATE, `seen` holds the keys of the written rows.

        Returns the new rows. Each is followed by its `xmax`, which is 1 after an update and 0 after an insert.
        """
        transaction = operation.command.state.transaction
        store = operation.keys
        rows = (yield from operation.prepare(self._insert, rows)).new_rows
        keys_per_row = list(map(self._keys, rows))
        existing = yield from _read_keys(transaction, [key for keys in keys_per_row for key in keys])
        conflicting = {} if self.update is None else (yield from self._find(existing, transaction))
        if self.update is not None and locks_writes(transaction, operation.table):
            yield from self._lock(operation, rows, keys_per_row, conflicting)
        written = Rows()
        for row, keys in zip(rows, keys_per_row, strict=True):
            taken = [key for key in keys if key in store or (existing[key] is not None and not store.will_delete(key))]
            if not taken:
                store.known_absent.update([key for key in keys if existing[key] is None])
                change, batch = self._insert, Batch([], [row])
            elif self.update is not None and seen is not None:
                if taken[0] in store or seen.find((conflicting[taken[0]].key,)):
                    message = "ON CONFLICT DO UPDATE cannot update a row that the same statement has already written"
                    raise SqlError("21000", message, hint="remove rows with duplicate conflict keys from the statement")
                change, pairs = self.update, [conflicting[taken[0]].row + row]
                with operation.reading_again():
                    pairs = pairs if self._filter is None else self._filter(pairs, params)
                    batch = yield from operation.prepare(change, self._project(pairs, params))
            else:
                continue
            new_keys = yield from operation.store(change, batch)
            if seen is not None:
                seen.update(dict.fromkeys(new_keys))
            written += [(*each, len(batch.old_rows)) for each in batch.new_rows]
        return written

    def _lock(
        self,
        operation: RowOperation,
        rows: Rows,
        keys_per_row: list[list[bytes]],
        conflicting: dict[bytes, ConflictingRow],
    ) -> Coro[None]:
        """Lock existing and new rows alike, in the order of their conflict keys (rule N17).

        WHERE must see the newest version of an existing row. Until there is one, new rows are left to the flush.
        """
        unlocked = operation.keys.unlocked
        for row_key, keys in zip(self._insert.encoder.new_keys(rows), keys_per_row, strict=True):
            if keys:
                stored = [conflicting[key].key for key in keys if key in conflicting]
                unlocked[keys[0]] = stored or [require_short_key(row_key), *keys]
        if conflicting:
            yield from operation.lock([key for each in sorted(unlocked) for key in unlocked[each]], NO_KEY_UPDATE)
            unlocked.clear()

    def _keys(self, row: Row) -> list[bytes]:
        return [key for each in self._targets if (key := each.key(row)) is not None]

    def _find(self, existing: StoredValues, transaction: KvTransaction) -> Coro[dict[bytes, ConflictingRow]]:
        conflicting: dict[bytes, ConflictingRow] = {}
        for target in self._targets:
            conflicting |= yield from target.find_conflicts(existing, transaction)
        return conflicting

    def split_batches(self, rows: Rows) -> Iterator[Rows]:
        """Split `rows`, in order, into batches in which no two rows share a conflict key."""
        start, seen_keys = 0, set[bytes]()
        for position, row in enumerate(rows):
            keys = self._keys(row)
            if not seen_keys.isdisjoint(keys):
                yield rows[start:position]
                start, seen_keys = position, set()
            seen_keys.update(keys)
        yield rows[start:]


def _read_keys(transaction: KvTransaction, keys: Sequence[bytes]) -> Coro[StoredValues]:
    unique_keys = list(dict.fromkeys(keys))
    values = yield from get_values(transaction, unique_keys)
    return dict(zip(unique_keys, values, strict=True))


class _ConflictTarget:
    """A key on which rows can conflict: the primary key or a unique index."""

    def __init__(self, table: Table, index: Index) -> None:
        self._table = table
        self._decode_rows = compile_decoder(table.layout, table_fields(table), None)
        self._entries = compile_checked_entries(table, index)
        self._encoder = None if index.is_primary else IndexEncoder(table, index)
        self._prefix = table.index_prefix(index)
        self._nulls_conflict = index.nulls_not_distinct
        self._width, stored_columns = len(index.columns), table.stored_columns(index)
        fields = [
            Field("", table.columns[position].type, False, position=stored_columns.index(position))
            for position in table.primary_key
        ]
        self._decode_primary_keys = compile_decoder(entry_layout(table, index), fields, None)

    def key(self, row: Row) -> bytes | None:
        """Return the row's key in this index, or None if it cannot conflict: it has a NULL, or has no entry."""
        entries = self._entries([row])
        if not entries:
            return None
        (values,) = entries
        if None in values[: self._width] and not self._nulls_conflict:
            return None
        return require_short_key(self._table.row_key(values)) if self._encoder is None else self._encoder.key(values)

    def find_conflicts(self, existing: StoredValues, transaction: KvTransaction) -> Coro[dict[bytes, ConflictingRow]]:
        """Return the table row for each key in `existing` that belongs to this index and has a value."""
        entries = [
            (key, value) for key, value in existing.items() if value is not None and key.startswith(self._prefix)
        ]
        if self._encoder is None:
            row_pairs = entries
        else:
            keys = [self._table.row_key(each) for each in self._decode_primary_keys(entries, ())]
            values = yield from get_values(transaction, keys)
            row_pairs = [(key, value) for key, value in zip(keys, values, strict=True) if value is not None]
            assert len(row_pairs) == len(entries), "an index entry points to a missing row"
        rows = self._decode_rows(row_pairs, ())
        return {
            key: ConflictingRow(row_key, row)
            for (key, _), (row_key, _), row in zip(entries, row_pairs, rows, strict=True)
        }
