"""Execution of a statement that has INSERT, UPDATE or DELETE inside WITH.

The writes run in their written order, and then the main statement. As in PostgreSQL, all parts read the tables as they
were before the statement, so only RETURNING passes rows from one to the next.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.builder import Executable
from argosy.sql.executor.operators import ExecutionContext, Operator
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.subquery import evaluate_subquery
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write import WriteExecutor, WriteResult
from argosy.sql.planner import plan
from argosy.sql.planner.with_writes import HIDDEN_WRITE, tables_read
from argosy.sql.session.result import Result
from argosy.sql.storage.catalog import Schema, Table


class WithWritesRun:
    """One execution of a statement with writes inside WITH."""

    def __init__(self, compiled: Executable, schema: Schema, state: TransactionState) -> None:
        self._compiled = compiled
        self._schema = schema
        self._state = state
        self._earlier_writes: Any = None  # the write buffer before the statement, if a part must read through it
        self._written: set[str] = set()  # the tables of the parts so far

    def run(self, params: tuple[Any, ...]) -> Coro[Result]:
        """Execute all parts and compute all rows. The caller must undo the writes if this raises."""
        compiled, state, prepared = self._compiled, self._state, self._compiled.prepared
        if prepared.runs_code:  # Its frame hides the writes, and fires the AFTER triggers at the end.
            state.frames[-1].postponed = []
        elif any(each.kind == HIDDEN_WRITE for each in prepared.init_plans):
            if state.transaction.loading:
                message = (
                    "reading a table that a WITH query changes is not supported in a transaction that creates tables"
                )
                raise SqlError("0A000", message, hint="commit the schema change first")
            self._earlier_writes = state.transaction.state.writes.copy()
        start = replace(compiled, init_plans=()).start
        execution = yield from start(state.transaction, params, state.environment, state.workspace)
        values = list(execution.params)
        execution = execution.with_params(values)
        for each, planned in zip(compiled.init_plans, prepared.init_plans, strict=True):
            if each.writer is None:
                with self._before_statement():
                    values[each.position] = yield from evaluate_subquery(each.kind, each.factory(execution), execution)
            else:
                written = yield from self._write(planned.query, each.writer, each.factory(execution), execution)
                values[each.position] = execution.spool()
                if written.rows:
                    values[each.position].append(written.rows)
        if compiled.writer is not None:
            written = yield from self._write(prepared.root, compiled.writer, compiled.factory(execution), execution)
            returned = written.rows if prepared.columns else None
            return Result(prepared.columns, written.count, returned, None, compiled.column_types, written.last_row_id)
        with self._before_statement():
            rows = yield from _all_rows(compiled.factory(execution), execution)
        return Result(prepared.columns, first_batch=rows, column_types=compiled.column_types)

    def _write(
        self, root: Any, writer: WriteExecutor, source: Operator, execution: ExecutionContext
    ) -> Coro[WriteResult]:
        is_insert = isinstance(root, plan.Insert)
        if self._earlier_writes is not None and (is_insert or self._written & tables_read(root)):
            with self._before_statement():
                rows = yield from _all_rows(source, execution)
            if not is_insert:
                self._require_unchanged(root.table, rows)
            source = InMemoryScan(iter((rows,) if rows else ()))
        written = yield from writer.execute(source, execution, self._schema, self._state)
        self._state.table_sizes.note_write(root.table, written.count)
        self._written.add(root.table.name)
        return written

    def _require_unchanged(self, table: Table, rows: Rows) -> None:
        """Raise 0A000 if an earlier part has changed one of the rows, each of which starts with its primary key.

        PostgreSQL applies only one of the two changes, and leaves open which.
        """
        transaction, width = self._state.transaction, len(table.primary_key)
        keys = [transaction.range_key(table.row_key(row[:width])) for row in rows]
        now = transaction.state.find_writes(keys)
        with self._before_statement():
            before = transaction.state.find_writes(keys)
        if now != before:
            message = f"changing a row of {table.name} in two parts of a statement with WITH is not supported"
            raise SqlError("0A000", message, hint="let the parts choose different rows, or use several statements")

    @contextmanager
    def _before_statement(self) -> Iterator[None]:
        """Hide this statement's writes from the reads inside the context, which must not write."""
        if self._earlier_writes is None:
            yield
            return
        attempt = self._state.transaction.state
        current, attempt.writes = attempt.writes, self._earlier_writes
        try:
            yield
        finally:
            self._earlier_writes, attempt.writes = attempt.writes, current


def _all_rows(source: Operator, execution: ExecutionContext) -> Coro[Rows]:
    rows, memory = (
        Rows(),
        execution.workspace.hold("a query in a statement that writes inside WITH", execution.transaction),
    )
    while (batch := (yield from source.next())) is not None:
        yield from memory.hold(batch)
        rows += batch
    return rows
