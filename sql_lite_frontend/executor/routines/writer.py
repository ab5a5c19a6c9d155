"""INSERT, UPDATE and DELETE in a statement that runs stored code.

As in PostgreSQL, a BEFORE trigger or a volatile function sees what the statement has done to earlier rows. If such code
uses tables, each row is therefore flushed by itself. AFTER triggers follow the foreign keys, and get their rows from
the buffers' logs, which can spill.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import zip_longest

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.generation.keys import KeyGenerator
from argosy.sql.executor.operators import ExecutionContext, Operator
from argosy.sql.executor.references.enforcement import Enforcer
from argosy.sql.executor.references.uniqueness import check_written
from argosy.sql.executor.routines.triggers import Triggers
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write import WriteExecutor, WriteResult
from argosy.sql.executor.write_buffer import WriteBuffer, require_large_statements
from argosy.sql.expression.nodes import calls_table_function
from argosy.sql.planner import plan
from argosy.sql.planner.columns import null_violation
from argosy.sql.storage.index_entries import tuple_getter


def _calls_table_function(source: plan.Node) -> bool:
    for each in plan.walk(source):
        rows = (
            each.rows
            if isinstance(each, plan.Values)
            else (each.expressions,)
            if isinstance(each, plan.Project)
            else ()
        )
        if any(calls_table_function(*row) for row in rows):
            return True
    return False


def _change_of(root: plan.Write) -> plan.Update | plan.Delete | plan.OnConflictUpdate | None:
    """Return the part of a write that changes existing rows."""
    if not isinstance(root, plan.Insert):
        return root
    return None if root.conflict is None else root.conflict.update


class InterleavedWriter(WriteExecutor):
    """The root node of a write plan that runs stored code."""

    def __init__(self, root: plan.Write) -> None:
        super().__init__(root)
        table, change = root.table, _change_of(root)
        if self._replaces and table.triggers:
            raise SqlError("0A000", "REPLACE is not supported on a table with triggers", hint="use ON CONFLICT")
        self._event = type(root).__name__.upper()
        self._events = (self._event, "UPDATE") if self._is_insert and change else (self._event,)
        self._old_width = len(change.old_positions) if change else 0
        self._old_row = tuple_getter(
            [change.old_positions.index(at) for at in range(len(table.visible_columns))]
            if change and table.triggers
            else [0]
        )
        assigned = () if change is None or isinstance(change, plan.Delete) else change.set_positions
        self._assigned = {each.id for at, each in enumerate(table.columns) if at in assigned or each.generated}
        self._required = [(at, each) for at, each in enumerate(table.columns) if each.not_null and not each.generated]
        self._skips_invalid = (
            isinstance(root, plan.Insert) and root.conflict is not None and root.conflict.alternative == "ignore"
        )
        self._calls_table_function = _calls_table_function(root.source)

    def _write(
        self,
        source: Operator,
        execution: ExecutionContext,
        generators: list[KeyGenerator],
        enforcer: Enforcer | None,
        state: TransactionState,
    ) -> Coro[WriteResult]:
        table, frame, triggers = self._table, state.frames[-1], Triggers(self._table, state.frames[-1].schema, state)
        yield from triggers.prepare(self._events, self._assigned)
        yield from triggers.fire_for_statement(self._events, is_before=True)
        buffer, matched = WriteBuffer(table, enforcer is not None or triggers.follow_rows), WriteBuffer(table)
        flushed, count, returned = list[WriteBuffer](), 0, Rows()
        memory, by_row = (
            execution.workspace.hold("RETURNING", execution.transaction),
            triggers.use_tables or self._calls_table_function,
        )
        while (rows := (yield from source.next())) is not None:
            for each in generators:
                rows = yield from each.fill(rows, buffer)
            rows = matched.first_matches(rows) if self._joined else rows
            for part in ([each] for each in rows) if by_row else (rows,):
                if count:
                    buffer.spill_if_full(execution.transaction)
                if buffer.has_spilled:
                    yield from require_large_statements(execution.transaction, table)
                written = yield from self._write_part(buffer, part, triggers, execution, state)
                count += len(written)
                if execution.workspace.clock is not None:
                    yield from state.reserve_writes(len(buffer.puts) + len(buffer.deletes), buffer.measure())
                yield from execution.workspace.pace(len(part))
                if by_row:
                    yield from self._flush(buffer, flushed, execution, state)
                if self._returning is not None:
                    yield from memory.hold(output := self._returning(written, execution.params))
                    returned += output
        yield from self._flush(buffer, flushed, execution, state)
        frame.finish_writing()
        after = self._after(flushed, triggers, enforcer, state)
        if frame.postponed is None:
            yield from after
        else:
            frame.postponed.append(after)
        return WriteResult(count, returned, self._last_row_id(buffer.last_inserted))

    def _write_part(
        self, buffer: WriteBuffer, rows: Rows, triggers: Triggers, execution: ExecutionContext, state: TransactionState
    ) -> Coro[Rows]:
        """Fire the BEFORE triggers for some rows, and buffer what they leave."""
        rows = yield from self._before(self._event, triggers, state, rows)
        if self._is_insert:
            rows = yield from self._complete(rows, [], buffer)
        if self._conflicts is not None:
            return (
                yield from self._conflicts.insert(
                    buffer, rows, execution, partial(self._before, "UPDATE", triggers, state)
                )
            )
        if not (width := self._other_columns):
            return self._write_rows(buffer, rows) if rows else rows
        written = self._write_rows(buffer, [row[:-width] for row in rows])
        return [own + row[-width:] for own, row in zip(written, rows, strict=True)]

    def _before(self, event: str, triggers: Triggers, state: TransactionState, rows: Rows) -> Coro[Rows]:
        """Return source rows as the BEFORE triggers have changed them."""
        table = self._table
        if table.has_row_trigger(event, only_before=True):
            start = 0 if event == "INSERT" else self._old_width
            end, kept = start + len(table.visible_columns), Rows()
            for row in rows:
                old = None if event == "INSERT" else RowValue(self._old_row(row))
                new = yield from triggers.fire_before(
                    event, old, None if event == "DELETE" else RowValue(row[start:end])
                )
                if new is not None:
                    kept.append(row if event == "DELETE" else (*row[:start], *new, *row[end:]))
            rows = kept
            for at, column in self._required if event != "DELETE" else ():
                if any(row[start + at] is None for row in rows) and not self._skips_invalid:
                    raise null_violation(column)
        width = len(table.primary_key)
        state.frames[-1].require_unchanged(
            table, lambda: [self._writer.key(row[:width]) for row in rows if event != "INSERT"]
        )
        return rows

    def _flush(
        self, buffer: WriteBuffer, flushed: list[WriteBuffer], execution: ExecutionContext, state: TransactionState
    ) -> Coro[None]:
        """Pass the changes on, and keep what the checks and the AFTER triggers need of them."""
        yield from buffer.flush(execution.transaction, state)
        part = buffer.detach()
        if part.changes is not None or self._checks_later:
            if flushed and not (part.has_spilled or flushed[-1].has_spilled):
                flushed[-1].add_log(part, execution.transaction)
            else:
                flushed.append(part)

    def _after(
        self, flushed: Sequence[WriteBuffer], triggers: Triggers, enforcer: Enforcer | None, state: TransactionState
    ) -> Coro[None]:
        for each in flushed:
            if self._checks_later:
                yield from check_written(self._table, each, state)
            if enforcer is not None:
                yield from enforcer.follow(self._table, each)
        if enforcer is not None:
            yield from enforcer.finish()
        for event, old, new in self._changes(flushed) if triggers.follow_rows else ():
            yield from triggers.fire_after(event, old, new)
        yield from triggers.fire_for_statement(self._events[::-1], is_before=False)

    def _changes(self, flushed: Sequence[WriteBuffer]) -> Iterator[tuple[str, Row | None, Row | None]]:
        width = len(self._table.visible_columns)
        for _, old_rows, new_rows in (each for buffer in flushed for part in buffer.change_parts() for each in part):
            event = "INSERT" if not old_rows else "UPDATE" if new_rows else "DELETE"
            for old, new in zip_longest(old_rows, new_rows):
                yield event, old and RowValue(self._old_row(old)), new and RowValue(new[:width])
