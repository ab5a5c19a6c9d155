"""Execution of INSERT ... ON CONFLICT, INSERT OR IGNORE and the deletes of INSERT OR REPLACE.

Rows are processed in order. A row conflicts in two cases:

- An existing row has its key, and the statement has not moved that row to another key. The new row is skipped, or the
  existing row is updated.
- The statement itself wrote that key. DO NOTHING skips the new row, and DO UPDATE fails with 21000. A statement thus
  never updates a row that it wrote, and never updates a row twice.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.locks import lock_current, locks_writes
from argosy.sql.executor.operators import ExecutionContext
from argosy.sql.executor.write_buffer import RowWriter, WriteBuffer
from argosy.sql.expression.compiler import compile_filter, compile_projection
from argosy.sql.expression.nodes import Field
from argosy.sql.planner import plan
from argosy.sql.planner.columns import old_column_positions
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import IndexEncoder, entry_layout, tuple_getter
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.transaction import get_values
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import NO_KEY_UPDATE

Row = tuple[Any, ...]
StoredValues = dict[bytes, bytes | None]


@dataclass(frozen=True, slots=True)
class ConflictingRow:
    """An existing row that conflicts with a new one: its key in the table and all of its columns."""

    key: bytes
    row: Row


class ConflictHandler:
    """The ON CONFLICT clause of one plan, compiled once. `adds_xmax` appends 1 to updated rows, and 0 to new ones."""

    def __init__(self, table: Table, conflict: plan.OnConflict, writer: RowWriter, adds_xmax: bool) -> None:
        self._table, self._writer, self._adds_xmax = table, writer, adds_xmax
        self._targets = [_ConflictTarget(table, each, writer) for each in conflict.targets]
        self._updater = None if conflict.update is None else _ConflictUpdater(table, conflict.update)
        self._skips_invalid = conflict.alternative == "ignore"
        self._required = [position for position, each in enumerate(table.columns) if each.not_null]
        if conflict.alternative == "replace":
            old_positions = old_column_positions(table, table.indexes)
            self._remover = RowWriter(plan.Delete(table, plan.NO_ROWS, old_positions), table)
            self._old_values = tuple_getter(old_positions)

    def _is_valid(self, row: Row) -> bool:
        """Return whether a row satisfies the NOT NULL and CHECK constraints."""
        if any(row[each] is None for each in self._required):
            return False
        try:
            self._writer.check([row])
        except SqlError as error:
            if error.state != "23514":
                raise
            return False
        return True

    def delete_conflicting(self, buffer: WriteBuffer, rows: Rows, transaction: KvTransaction) -> Coro[None]:
        """Buffer the deletion of all stored rows that share a key with one of `rows`, for REPLACE."""
        keys = [key for row in rows for each in self._targets if (key := each.key(row)) is not None]
        existing, conflicting = (yield from _read_keys(transaction, keys)), dict[bytes, Row]()
        for target in self._targets:
            found = yield from target.find_conflicts(existing, transaction)
            conflicting.update((each.key, each.row) for each in found.values())
        self._remover.delete(buffer, list(map(self._old_values, conflicting.values())))

    def insert(
        self,
        buffer: WriteBuffer,
        rows: Rows,
        execution: ExecutionContext,
        before_update: Callable[[Rows], Coro[Rows]] | None = None,
    ) -> Coro[Rows]:
        """Insert `rows`, applying the conflict action where needed. Returns the new values of all rows written.

        `before_update` can alter or drop the source rows of an update.
        """
        if self._skips_invalid:
            rows = [row for row in rows if self._is_valid(row)]
        self._writer.check(rows)
        keys_per_row = [[(each, key) for each in self._targets if (key := each.key(row)) is not None] for row in rows]
        existing = yield from _read_keys(
            execution.transaction, [key for row_keys in keys_per_row for _, key in row_keys]
        )
        conflicting: dict[bytes, ConflictingRow] = {}
        if self._updater is not None:
            for target in self._targets:
                conflicting |= yield from target.find_conflicts(existing, execution.transaction)
        if conflicting and locks_writes(execution.transaction, self._table):  # WHERE must see the newest row.
            row_keys_taken = sorted({each.key for each in conflicting.values()})
            yield from lock_current(execution.transaction, self._table, row_keys_taken, NO_KEY_UPDATE)
        written: Rows = []
        for row, row_keys in zip(rows, keys_per_row, strict=True):
            count = len(written)
            key = next((key for _, key in row_keys if _is_taken(key, buffer, existing)), None)
            if key is None:
                buffer.known_absent.update(key for _, key in row_keys if existing[key] is None)
                written += self._writer.insert(buffer, [row])
            elif self._updater is not None:
                changes = self._updater.changes(buffer, row, conflicting.get(key), key, execution.params)
                changes = changes if before_update is None else (yield from before_update(changes))
                written += self._updater.writer.update(buffer, changes) if changes else ()
            if self._adds_xmax and len(written) > count:
                written[-1] += (int(key is not None),)
        return written

    def split_batches(self, rows: Rows) -> Iterator[Rows]:
        """Split `rows`, in order, into batches in which no two rows share a conflict key."""
        start, seen_keys = 0, set[bytes]()
        for position, row in enumerate(rows):
            keys = {key for each in self._targets if (key := each.key(row)) is not None}
            if not seen_keys.isdisjoint(keys):
                yield rows[start:position]
                start, seen_keys = position, set()
            seen_keys |= keys
        yield rows[start:]


def _is_taken(key: bytes, buffer: WriteBuffer, existing: StoredValues) -> bool:
    return key in buffer or (existing[key] is not None and not buffer.is_deleted(key))


def _read_keys(transaction: KvTransaction, keys: Sequence[bytes]) -> Coro[StoredValues]:
    unique_keys = list(dict.fromkeys(keys))
    values = yield from get_values(transaction, unique_keys)
    return dict(zip(unique_keys, values, strict=True))


class _ConflictTarget:
    """A key on which rows can conflict: the primary key or a unique index."""

    def __init__(self, table: Table, index: Index, writer: RowWriter) -> None:
        self._writer = writer
        self._decode_rows = compile_decoder(table.layout, table_fields(table), None)
        self._entries = compile_entries(table, index)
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
        return self._writer.key(values) if self._encoder is None else self._encoder.key(values)

    def find_conflicts(self, existing: StoredValues, transaction: KvTransaction) -> Coro[dict[bytes, ConflictingRow]]:
        """Return the table row for each key in `existing` that belongs to this index and has a value."""
        entries = [
            (key, value) for key, value in existing.items() if value is not None and key.startswith(self._prefix)
        ]
        if self._encoder is None:
            row_pairs = entries
        else:
            keys = [self._writer.key(each) for each in self._decode_primary_keys(entries, ())]
            values = yield from get_values(transaction, keys)
            row_pairs = [(key, value) for key, value in zip(keys, values, strict=True) if value is not None]
            assert len(row_pairs) == len(entries), "an index entry points to a missing row"
        rows = self._decode_rows(row_pairs, ())
        return {
            key: ConflictingRow(row_key, row)
            for (key, _), (row_key, _), row in zip(entries, row_pairs, rows, strict=True)
        }


class _ConflictUpdater:
    """The compiled DO UPDATE action."""

    def __init__(self, table: Table, update: plan.OnConflictUpdate) -> None:
        self.writer = RowWriter(update, table)
        self._project = compile_projection(update.row, update.fields)
        self._filter: Callable[[Rows, Sequence[Any]], Any] | None = None
        if update.condition is not None:
            self._filter = compile_filter(update.condition, update.fields)

    def changes(
        self, buffer: WriteBuffer, row: Row, conflicting: ConflictingRow | None, key: bytes, params: Sequence[Any]
    ) -> Rows:
        """Return the source row for the update of the conflicting row in a list, which is empty if WHERE rejects it.

        Raises 21000 if this statement has already written the row.
        """
        if conflicting is None or key in buffer or conflicting.key in buffer:
            hint = "remove rows with duplicate conflict keys from the statement"
            raise SqlError(
                "21000",
                "ON CONFLICT DO UPDATE cannot update a row that the same statement has already written",
                hint=hint,
            )
        pair = [(*conflicting.row, *row)]
        if self._filter is not None and not self._filter(pair, params):
            return []
        changes: Rows = self._project(pair, params)
        return changes
