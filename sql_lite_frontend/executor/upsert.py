"""ON CONFLICT at work: what becomes of a row whose key another row has.

Rows are taken one after another. A key is another row's if that row was there before the statement and has not been
given another key by it, or if the statement itself put a row there. The first is left out or updated; the second is
left out, or an error, 21000: nothing is updated that the statement wrote itself, and no row twice.
Owns the search for rows that are in the way. Does not own how rows are put (sql_lite_frontend/executor/write_buffer.py).
Read next: sql_lite_frontend/statements/table.py.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.operators import ExecutionContext
from argosy.sql.executor.write_buffer import RowWriter, WriteBuffer, get_values
from argosy.sql.expression.compiler import Rows, compile_filter, compile_projection
from argosy.sql.expression.nodes import Field
from argosy.sql.planner import plan
from argosy.sql.planner.plan import table_fields
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import IndexEncoder, entry_layout, tuple_getter
from argosy.sql.storage.key_encoding import index_prefix
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.client.transaction import KvTransaction

Row = tuple[Any, ...]
StoredValues = dict[bytes, bytes | None]


@dataclass(frozen=True, slots=True)
class ConflictingRow:
    """A row that is in the way: its key, and all its columns."""

    key: bytes
    row: Row


class ConflictHandler:
    """The conflicts of one plan's rows; made once for a plan."""

    def __init__(self, table: Table, conflict: plan.OnConflict, writer: RowWriter) -> None:
        self._writer = writer
        self._targets = [_ConflictTarget(table, each, writer) for each in conflict.targets]
        self._updater = None if conflict.update is None else _ConflictUpdater(table, conflict.update)

    def insert(self, buffer: WriteBuffer, rows: Rows, execution: ExecutionContext) -> Coro[Rows]:
        """Put these rows, or do what is said of those in conflict; all rows that were put, as they will be."""
        self._writer.check(rows)
        wanted = [[(each, key) for each in self._targets if (key := each.key(row)) is not None] for row in rows]
        existing = yield from _read_keys(execution.transaction, [key for some in wanted for _, key in some])
        conflicting: dict[bytes, ConflictingRow] = {}
        if self._updater is not None:
            for target in self._targets:
                conflicting |= yield from target.find_conflicts(existing, execution.transaction)
        written: Rows = []
        for row, some in zip(rows, wanted, strict=True):
            key = next((key for _, key in some if _is_taken(key, buffer, existing)), None)
            if key is None:
                buffer.known_absent.update(key for _, key in some if existing[key] is None)
                written += self._writer.insert(buffer, [row])
            elif self._updater is not None:
                written += self._updater.update(buffer, row, conflicting.get(key), key, execution.params)
        return written

    def split_batches(self, rows: Rows) -> Iterator[Rows]:
        """The rows in parts, in their order; none has a key that an earlier one of its part has."""
        start, taken = 0, set[bytes]()
        for position, row in enumerate(rows):
            keys = {key for each in self._targets if (key := each.key(row)) is not None}
            if not taken.isdisjoint(keys):
                yield rows[start:position]
                start, taken = position, set()
            taken |= keys
        yield rows[start:]


def _is_taken(key: bytes, buffer: WriteBuffer, existing: StoredValues) -> bool:
    return key in buffer.puts or (key not in buffer.deletes and existing[key] is not None)


def _read_keys(transaction: KvTransaction, keys: Sequence[bytes]) -> Coro[StoredValues]:
    asked = list(dict.fromkeys(keys))
    values = yield from get_values(transaction, asked)
    return dict(zip(asked, values, strict=True))


class _ConflictTarget:
    """A key that rows may have in common: the primary key, or that of a unique index."""

    def __init__(self, table: Table, index: Index, writer: RowWriter) -> None:
        self._writer = writer
        self._decode_rows = compile_decoder(table.layout, table_fields(table), None)
        self._key_values = tuple_getter(index.entry_columns)
        self._encoder = None if index.is_primary else IndexEncoder(table, index)
        self._prefix = index_prefix(table.id, index.id)
        self._width, held = len(index.columns), table.stored_columns(index)
        fields = [
            Field("", table.columns[position].type, False, position=held.index(position))
            for position in table.primary_key
        ]
        self._decode_primary_keys = compile_decoder(entry_layout(table, index), fields, None)

    def key(self, row: Row) -> bytes | None:
        """Where what this row must not share would stand; None where a NULL is in it."""
        values = self._key_values(row)
        if self._encoder is None:
            return self._writer.key(values)
        return None if None in values[: self._width] else self._encoder.key(values)

    def find_conflicts(self, existing: StoredValues, transaction: KvTransaction) -> Coro[dict[bytes, ConflictingRow]]:
        """The rows that have those of these keys that are of this kind and there."""
        found = [(key, value) for key, value in existing.items() if value is not None and key.startswith(self._prefix)]
        if self._encoder is None:
            stored = found
        else:
            keys = [self._writer.key(each) for each in self._decode_primary_keys(found, ())]
            values = yield from get_values(transaction, keys)
            stored = [(key, value) for key, value in zip(keys, values, strict=True) if value is not None]
            assert len(stored) == len(found), "every entry has its row"
        rows = self._decode_rows(stored, ())
        return {key: ConflictingRow(own, row) for (key, _), (own, _), row in zip(found, stored, rows, strict=True)}


class _ConflictUpdater:
    """How rows that are in the way change."""

    def __init__(self, table: Table, update: plan.OnConflictUpdate) -> None:
        self._writer = RowWriter(update, table)
        self._project = compile_projection(update.row, update.fields)
        self._filter: Callable[[Rows, Sequence[Any]], Any] | None = None
        if update.condition is not None:
            self._filter = compile_filter(update.condition, update.fields)

    def update(
        self, buffer: WriteBuffer, row: Row, conflicting: ConflictingRow | None, key: bytes, params: Sequence[Any]
    ) -> Rows:
        """The row in the way as it will be, in a list; none if it stays as it is. Raises 21000."""
        if conflicting is None or key in buffer.puts or conflicting.key in buffer.puts:
            hint = "give one row for each key in a statement"
            raise SqlError("21000", "ON CONFLICT DO UPDATE meets a row that this statement wrote already", hint=hint)
        pair = [(*conflicting.row, *row)]
        if self._filter is not None and not self._filter(pair, params):
            return []
        made: Rows = self._project(pair, params)
        return self._writer.update(buffer, made)
