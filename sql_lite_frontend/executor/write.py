"""Execution of INSERT, UPDATE and DELETE.

A statement's changes are buffered, checked, and only then passed to the transaction. A statement therefore never sees
its own writes, and a failed statement changes nothing. Foreign keys, deferrable constraints and REPLACE go on after
that, so those statements run under a savepoint.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type
from argosy.sql.executor.generation.keys import KeyGenerator, retire_keys
from argosy.sql.executor.operators import ExecutionContext, Operator
from argosy.sql.executor.references.enforcement import Enforcer, enforces_foreign_keys
from argosy.sql.executor.references.links import table_links
from argosy.sql.executor.references.uniqueness import check_written
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.upsert import ConflictHandler
from argosy.sql.executor.write_buffer import RowWriter, WriteBuffer, require_large_statements
from argosy.sql.expression.compiler import BatchFunction, compile_projection
from argosy.sql.planner import plan
from argosy.sql.storage.catalog import Schema, Table


@dataclass(frozen=True, slots=True)
class WriteResult:
    """The number of rows that a statement wrote or deleted, and the rows of its RETURNING clause.

    `last_row_id` is the integer key of the last row that it inserted, if there is one.
    """

    count: int
    rows: Rows
    last_row_id: int | None = None


class WriteExecutor:
    """The root node of a write plan, compiled once."""

    def __init__(self, root: plan.Insert | plan.Update | plan.Delete) -> None:
        writer = self._writer = RowWriter(root, root.table)
        self._table = root.table
        self._conflicts: ConflictHandler | None = None
        self._returning: BatchFunction | None = None
        self._other_columns = 0
        if root.returning is not None:
            self._returning = compile_projection(root.returning.expressions, root.returning.fields)
            self._other_columns = len(root.returning.others)
        self.generated: tuple[plan.GeneratedValue, ...] = ()
        self._is_insert = isinstance(root, plan.Insert)
        self._replaces = self._joined = False
        self._removes_keys = not self._is_insert
        self._row_id = _row_id_position(root.table)
        self._write_rows: Callable[[WriteBuffer, Rows], Rows]
        if isinstance(root, plan.Insert):
            self._write_rows, self.generated = self._insert, root.generated
            if root.conflict is not None:
                self._conflicts = ConflictHandler(root.table, root.conflict, writer, bool(self._other_columns))
                self._replaces = root.conflict.alternative == "replace"
                self._removes_keys = self._replaces or root.conflict.update is not None
        else:
            self._write_rows = writer.update if isinstance(root, plan.Update) else writer.delete
            self._joined = root.joined
        self._checks_later = any(each.deferral for each in root.table.indexes)
        self._retires_keys = isinstance(root, plan.Delete) and any(each.autoincrement for each in root.table.columns)

    @property
    def draws_values(self) -> bool:
        """Whether the statement may take values from a counter."""
        return bool(self.generated) or self._retires_keys

    def execute(
        self, source: Operator, execution: ExecutionContext, schema: Schema, state: TransactionState
    ) -> Coro[WriteResult]:
        """Write all rows of `source`, flush the changes to the transaction, and enforce the foreign keys."""
        table, enforcer = self._table, None
        state.catalog.open(table).removes_keys |= self._removes_keys
        if self._removes_keys or table.foreign_keys:
            links = yield from table_links(table, schema, state.transaction)
            if (links.to_parents or links.to_children) and enforces_foreign_keys(state):
                enforcer = Enforcer(schema, state)
        if self._retires_keys:
            yield from retire_keys(table, schema, state)
        generators = [KeyGenerator(table, each, schema, state) for each in self.generated]
        write = (self._replace if self._replaces else self._write)(source, execution, generators, enforcer, state)
        needs_savepoint = self._replaces or self._checks_later or enforcer is not None
        result = yield from (state.atomically(write) if needs_savepoint else write)
        if result.last_row_id is not None:
            state.session.last_row_id = result.last_row_id
        return result

    def _write(
        self,
        source: Operator,
        execution: ExecutionContext,
        generators: list[KeyGenerator],
        enforcer: Enforcer | None,
        state: TransactionState,
    ) -> Coro[WriteResult]:
        buffer, memory = WriteBuffer(self._table, enforcer is not None), None
        count, returning_rows = 0, Rows()
        while (rows := (yield from source.next())) is not None:
            if count:
                buffer.spill_if_full(execution.transaction)
            if buffer.has_spilled:
                yield from require_large_statements(execution.transaction, self._table)
            if self._is_insert:
                rows = yield from self._complete(rows, generators, buffer)
            if self._conflicts is not None:
                rows = yield from self._conflicts.insert(buffer, rows, execution)
            else:
                rows = self._write_joined(buffer, rows) if self._joined else self._write_rows(buffer, rows)
            count += len(rows)
            if execution.workspace.clock is not None:
                yield from state.reserve_writes(len(buffer.puts) + len(buffer.deletes), buffer.measure())
                yield from execution.workspace.pace(len(rows))
            if self._returning is not None:
                output: Rows = self._returning(rows, execution.params)
                memory = memory or execution.workspace.hold("RETURNING", execution.transaction)
                yield from memory.hold(output)
                returning_rows += output
        yield from buffer.flush(execution.transaction, state)
        if self._checks_later:
            yield from check_written(self._table, buffer, state)
        if enforcer is not None:
            yield from enforcer.follow(self._table, buffer)
            yield from enforcer.finish()
        return WriteResult(count, returning_rows, self._last_row_id(buffer.last_inserted))

    def _complete(self, rows: Rows, generators: list[KeyGenerator], buffer: WriteBuffer) -> Coro[Rows]:
        """Fill in the generated values and columns of new rows."""
        for each in generators:
            rows = yield from each.fill(rows, buffer)
        return rows if self._writer.compute_generated is None else self._writer.compute_generated(rows)

    def _write_joined(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Write the first match of each row of the table. The result keeps the columns of the other tables."""
        first_matches = buffer.first_matches(rows)
        if not (width := self._other_columns):
            return self._write_rows(buffer, first_matches)
        written = self._write_rows(buffer, [row[:-width] for row in first_matches])
        return [own + row[-width:] for own, row in zip(written, first_matches, strict=True)]

    def _replace(
        self,
        source: Operator,
        execution: ExecutionContext,
        generators: list[KeyGenerator],
        enforcer: Enforcer | None,
        state: TransactionState,
    ) -> Coro[WriteResult]:
        """Execute REPLACE. All rows are read first, because each part is flushed so that a later one can replace it."""
        assert self._conflicts is not None, "REPLACE has conflict targets"
        table, transaction, rows = self._table, execution.transaction, Rows()
        memory = execution.workspace.hold("REPLACE", transaction)
        while (batch := (yield from source.next())) is not None:
            yield from memory.hold(batch)
            rows += batch
        rows = yield from self._complete(rows, generators, WriteBuffer(table))
        for part in self._conflicts.split_batches(rows):
            removed, added = WriteBuffer(table, enforcer is not None), WriteBuffer(table, enforcer is not None)
            self._insert(added, part)
            yield from self._conflicts.delete_conflicting(removed, part, transaction)
            for buffer in (removed, added):
                yield from buffer.flush(transaction, state)
                yield from check_written(table, buffer, state)
                if enforcer is not None:
                    enforcer.forget_rows(table)
                    yield from enforcer.follow(table, buffer)
        if enforcer is not None:
            yield from enforcer.finish()
        output = [] if self._returning is None else self._returning(rows, execution.params)
        return WriteResult(len(rows), output, self._last_row_id(rows[-1] if rows else None))

    def split_batches(self, rows: Rows) -> Iterator[Rows]:
        """Split the rows of an upsert into batches, so that a row with a repeated key goes into a later batch."""
        assert self._conflicts is not None, "only an INSERT with ON CONFLICT can be split into batches"
        return self._conflicts.split_batches(rows)

    def _insert(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        self._writer.check(rows)
        return self._writer.insert(buffer, rows)

    def _last_row_id(self, row: tuple[Any, ...] | None) -> int | None:
        return None if row is None or self._row_id is None else row[self._row_id]


def _row_id_position(table: Table) -> int | None:
    """Return the column that `lastrowid` reports: an integer key, a serial column, or the hidden row id."""
    key = table.primary_key[0]
    has_integer_key = len(table.primary_key) == 1 and table.columns[key].type is Type.INTEGER
    if has_integer_key and not table.has_hidden_key:
        return key
    serial = (position for position, each in enumerate(table.columns) if each.sequence and each.type is Type.INTEGER)
    return next(serial, key if has_integer_key else None)
