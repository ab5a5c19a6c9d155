"""INSERT, UPDATE and DELETE, which pass the rows of their plan to the row operation."""

from collections.abc import Callable, Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.memory import HeldMemory
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.session_use import NO_USE, SessionUse, use_of_draw
from argosy.sql.base.types import Type
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, all_rows
from argosy.sql.executor.spill.key_map import KeyMap
from argosy.sql.executor.writes.operation import RowOperation
from argosy.sql.expression.compiler import BatchFunction, compile_projection
from argosy.sql.planner import effects, plan
from argosy.sql.storage.catalog import Table
lazy from argosy.sql.executor.generation.keys import KeyGenerator, retire_keys
lazy from argosy.sql.executor.writes.change import RowChange
lazy from argosy.sql.executor.writes.command import Command
lazy from argosy.sql.executor.writes.queue import EventRunner
lazy from argosy.sql.executor.writes.records import Batch, Outcome
lazy from argosy.sql.executor.writes.upsert import Conflicts

# Writes source rows, given the keys of the rows written so far and the parameters. Returns the input of RETURNING.
BatchWriter = Callable[[RowOperation, Rows, KeyMap | None, Sequence[Value]], Coro[Rows]]


class WritePlan:
    """The root node of a write plan, compiled once. One that `draws_values` may take them from a counter.

    `session_uses` has an entry for each step of a row that uses a setting or a sequence, apart from the triggers.
    """

    def __init__(
        self, root: plan.RowWrite, source_uses: Sequence[SessionUse] = (), hidden: SessionUse = NO_USE
    ) -> None:
        """Compile a write. `hidden` stands for each stored function and lazy subquery in its clauses."""
        table = self._table = root.table
        self.generated: tuple[plan.GeneratedValue, ...] = ()
        self.conflicts: Conflicts | None = None
        self.change = RowChange(table, root)
        self._changes = [self.change]
        self._returning: BatchFunction | None = None
        self._other_columns = 0
        if root.returning is not None:
            self._returning = compile_projection(root.returning.expressions, root.returning.fields)
            self._other_columns = len(root.returning.others)
        if isinstance(root, plan.Insert):
            self.generated = root.generated
            if root.conflict is not None:
                self.conflicts = Conflicts(self.change, root.conflict)
                self._changes += filter(None, [self.conflicts.update])
        self.session_uses = [*source_uses, *_session_uses(root, hidden)]
        # A join can produce a row twice, and so can the conflicts of an upsert.
        self._can_repeat = len(self._changes) > 1 if isinstance(root, plan.Insert) else root.joined
        self._frees_keys = any(each.frees_keys for each in self._changes)
        self._shows_progress = isinstance(root, plan.Insert) and not isinstance(root.source, plan.Values)
        self._row_id = _row_id_position(table) if isinstance(root, plan.Insert) else None
        self._retires_keys = isinstance(root, plan.Delete) and any(each.autoincrement for each in table.columns)
        self._replaces = self.conflicts is not None and self.conflicts.delete is not None
        self.draws_values = bool(self.generated) or self._retires_keys
        self._write_batch: BatchWriter = self._write_rows
        if self.conflicts is not None:
            self._write_batch = self.conflicts.insert
        elif self._can_repeat:
            self._write_batch = self._write_matches

    def execute(self, factory: OperatorFactory, execution: ExecutionContext, command: Command) -> Coro[Outcome]:
        """Write all rows of a source. Their events are left in the command's queue."""
        state = command.state
        generators = (yield from self.open_counters(command)) if self.draws_values else []
        if self._replaces:
            return (yield from self._replace(factory(execution), generators, execution, command))
        operation = RowOperation(command, self._changes, self._frees_keys, self.session_uses)
        yield from operation.open()
        execution.alternates = operation.alternates
        source = factory(execution)
        draws_ahead = operation.alternates and not operation.is_observed and command.prepared.uses_session
        seen = KeyMap(state.transaction.database.limits) if self._can_repeat else None
        memory: HeldMemory | None = None
        count = source_count = 0
        returned = Rows()
        while (rows := (yield from source.next())) is not None:
            if count:
                yield from operation.keys.make_room()
                if self._shows_progress and state.transaction.is_unpublished(self._table.prefix):
                    state.session.progress(count, None)
            for generator in generators:
                if generator.is_row_key:  # It must avoid the keys that later rows bring.
                    rows = yield from generator.fill(rows, operation.keys)
                elif draws_ahead and len(rows) > 1:
                    yield from generator.draw_ahead(rows)
            for batch in [rows] if len(rows) == 1 else operation.batches(rows):
                if operation.has_terms:
                    yield from operation.keys.make_room()
                for generator in generators:
                    if not generator.is_row_key:
                        batch = yield from generator.fill(batch, operation.keys)
                written = yield from self._write_batch(operation, batch, seen, execution.params)
                count += len(written)
                output: Rows = [] if self._returning is None else self._returning(written, execution.params)
                returned += output
                source_count += len(batch)
                if source_count == 1:  # A single row needs neither a reservation nor a pause.
                    continue
                if output:
                    memory = memory or state.workspace.hold("RETURNING", state.transaction)
                    yield from memory.hold(output)
                if state.workspace.clock is not None:
                    yield from state.workspace.pace(len(batch))
            if source.exhausted:
                break
        yield from operation.close()
        return self._outcome(command, count, returned, operation.last_inserted)

    def open_counters(self, command: Command) -> Coro[list[KeyGenerator]]:
        """Return the generators of the values that an insert leaves out, and retire the keys that a delete frees."""
        if self._retires_keys:
            yield from retire_keys(self._table, command.schema, command.state)
        return [KeyGenerator(self._table, each, command.schema, command.state) for each in self.generated]

    def _write_rows(self, operation: RowOperation, rows: Rows, seen: KeyMap | None, _: Sequence[Value]) -> Coro[Rows]:
        """Write source rows that are distinct."""
        batch = yield from operation.prepare(self.change, rows)
        yield from operation.store(self.change, batch)
        if seen is not None:
            seen.update(dict.fromkeys(self.change.encoder.old_keys(batch.old_rows)))
        if self._other_columns and batch.new_rows:
            return [new + old[-self._other_columns :] for old, new in zip(batch.old_rows, batch.new_rows, strict=True)]
        return batch.new_rows or batch.old_rows

    def _write_matches(
        self, operation: RowOperation, rows: Rows, seen: KeyMap | None, params: Sequence[Value]
    ) -> Coro[Rows]:
        """Write the source rows of a join. If a trigger skips the first match of a row, its next match gets a turn."""
        assert seen is not None, "a join can produce a row twice"
        written = Rows()
        while rows:
            first_matches, rows = self._split_matches(rows, seen)
            written += yield from self._write_rows(operation, first_matches, seen, params)
        return written

    def _split_matches(self, rows: Rows, seen: KeyMap) -> tuple[Rows, Rows]:
        """Return the first match of each row that is not written yet, and the further matches of those."""
        keys = self.change.encoder.old_keys(rows)
        written = seen.find(keys)
        first: dict[bytes, Row] = {}
        further = Rows()
        for key, row in zip(keys, rows, strict=True):
            if key in first:
                further.append(row)
            elif key not in written:
                first[key] = row
        return list(first.values()), further

    def _replace(
        self, source: Operator, generators: list[KeyGenerator], execution: ExecutionContext, command: Command
    ) -> Coro[Outcome]:
        """Execute REPLACE as deletes and inserts. The actions of a delete run at once, so they spare the new rows."""
        conflicts = self.conflicts
        assert conflicts is not None and conflicts.delete is not None, "REPLACE deletes the rows that conflict"
        rows = yield from all_rows(source, execution, "REPLACE")
        for generator in generators:
            rows = yield from generator.fill(rows, ())
        rows = self.change.checked_rows(rows)
        for part in conflicts.split_batches(rows):
            old_rows = yield from conflicts.rows_to_replace(part, command.state.transaction)
            for change, batch in ((conflicts.delete, Batch(old_rows, [])), (self.change, Batch([], part))):
                operation = RowOperation(command, (change,), change.frees_keys)
                yield from operation.open()
                yield from operation.store(change, batch)
                yield from operation.close()
                yield from EventRunner(command).run(is_last=False)
        output = [] if self._returning is None else self._returning(rows, execution.params)
        return self._outcome(command, len(rows), output, rows[-1] if rows else None)

    def _outcome(self, command: Command, count: int, returned: Rows, last_inserted: Row | None) -> Outcome:
        """Count the written rows towards the table's size, and return the outcome."""
        command.state.statistics.note_write(self._table, count)
        row_id = None if last_inserted is None or self._row_id is None else last_inserted[self._row_id]
        return Outcome(count, returned, row_id)


def _session_uses(root: plan.RowWrite, hidden: SessionUse) -> list[SessionUse]:
    """Return the uses of RETURNING, of DO UPDATE and of each serial column."""
    clauses = (root.returning, root.conflict if isinstance(root, plan.Insert) else None)
    uses = [effects.session_use(each, hidden) for each in clauses] if hidden.used else []
    if isinstance(root, plan.Insert):
        uses += [use_of_draw(each.sequence) for each in root.generated if not each.is_row_key]
    return [each for each in uses if each.used]


def _row_id_position(table: Table) -> int | None:
    """Return the column that `lastrowid` reports: an integer key, a serial column, or the hidden row id."""
    key = table.primary_key[0]
    has_integer_key = len(table.primary_key) == 1 and table.columns[key].type is Type.INTEGER
    if has_integer_key and not table.has_hidden_key:
        return key
    serial = (position for position, each in enumerate(table.columns) if each.sequence and each.type is Type.INTEGER)
    return next(serial, key if has_integer_key else None)
