"""The actions CASCADE, SET NULL and SET DEFAULT. Each is a command that passes children to the row operation."""

from collections.abc import Collection, Mapping
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.text import Char
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.session_use import combined
from argosy.sql.base.system.qualified import PUBLIC_PATH
from argosy.sql.base.types import Typed, TypeInfo
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.references.links import Link, RowSink, Value, read_rows, scan_table
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.change import RowChange
from argosy.sql.executor.writes.command import Command
from argosy.sql.executor.writes.events import EventQueue, RowLog
from argosy.sql.executor.writes.operation import RowOperation
from argosy.sql.expression.compiler import BatchFunction, compile_projection
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.columns import before_triggers, coerce_to_column, old_column_positions, plan_row_update
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.select import plan_query
from argosy.sql.planner.stored.defaults import bind_default
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.row_decoder import KeyValues
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.transaction import KvTransaction

# A cascade down a tree reads the same table once per level. Without an index, it builds one in memory after this many.
SCANS_BEFORE_HASHING = 2
HASHED_ROWS_MAX = 500_000


class ChildFinder:
    """The search for the children of a link. It is valid while their table has this `put_count`."""

    def __init__(self, link: Link, put_count: int) -> None:
        self.link = link
        self.put_count = put_count
        self._scans = 0
        self._keys: dict[Value, list[bytes]] | None = None

    def read(self, values: Collection[Value], transaction: SqlTransaction, sink: RowSink, is_part: bool) -> Coro[None]:
        """Pass on the children like `Link.read_children`."""
        self._scans += 1
        if self.link.child_index is None and self._scans == SCANS_BEFORE_HASHING + 1:
            yield from self._hash(transaction)
        if self._keys is None:
            yield from self.link.read_children(values, transaction, sink, is_part)
            return
        pairs = yield from read_rows([key for each in values for key in self._keys.get(each, ())], transaction)
        yield from sink([row for row in self.link.decode_children(pairs, ()) if self.link.value_of(row) in values])

    def _hash(self, transaction: KvTransaction) -> Coro[None]:
        """Map each value to the keys of its children, unless there are too many."""
        keys: dict[Value, list[bytes]] = {}
        count = 0

        def add(pairs: KeyValues) -> bool:
            nonlocal count
            count += len(pairs)
            for (key, _), row in zip(pairs, self.link.decode_children(pairs, ()), strict=True):
                keys.setdefault(self.link.value_of(row), []).append(key)
            return count > HASHED_ROWS_MAX

        if not (yield from scan_table(self.link.child, transaction, add)):
            self._keys = keys


class _Action(NamedTuple):
    """A compiled action. `project` makes a source row of a child that is followed by its parent's new value."""

    link: Link
    change: RowChange
    project: BatchFunction
    prepared: plan.PreparedPlan

    def run(
        self, finder: ChildFinder, removed: RowLog, queue: EventQueue, schema: Schema, state: TransactionState
    ) -> Coro[None]:
        """Change the children of all removed values. One command does so, and thus never finds a child twice."""
        width = len(self.link.positions)
        params = (state.environment(),) if self.prepared.extra_params else ()
        is_part = sum(map(len, removed.parts)) > state.transaction.database.limits.keys
        with Command(state, schema, self.prepared, queue) as command:
            operation = RowOperation(command, (self.change,), self.change.frees_keys, (self.prepared.session_use,))
            yield from operation.open()
            for group in removed.groups():
                new_values = {self.link.normalized(each[:width]): each[width:] for each in group}
                write = partial(self._write, operation, new_values, params)
                yield from finder.read(new_values, command.reader, write, is_part)
            yield from operation.close()

    def _write(
        self, operation: RowOperation, new_values: Mapping[Value, Value], params: Row, found: Rows
    ) -> Coro[None]:
        link = self.link
        state = operation.command.state
        for children in operation.batches(found):
            yield from operation.keys.make_room()
            if operation.is_observed:  # The code for an earlier child may have changed this one.
                pairs = yield from read_rows(list(map(link.child_key, children)), state.transaction)
                children = [row for row in link.decode_children(pairs, ()) if link.value_of(row) in new_values]
            with operation.reading_again():
                rows = self.project([row + new_values[link.value_of(row)] for row in children], params)
                batch = yield from operation.prepare(self.change, rows)
            yield from operation.store(self.change, batch)
            yield from state.workspace.pace(len(children))


def run_action(
    finder: ChildFinder, is_delete: bool, removed: RowLog, queue: EventQueue, schema: Schema, state: TransactionState
) -> Coro[None]:
    """Apply the action of a foreign key to the children of removed values, and add the new events to `queue`."""
    link = finder.link
    if link.child.triggers or link.action(is_delete) == "set default":  # Code needs the schema of the present snapshot.
        schema = yield from state.current_schema()
    action = yield from schema.compiled(state.transaction, _compile, link, is_delete, state.session.backend is not None)
    run = action.run(finder, removed, queue, schema, state)
    state.statement.trigger_depth += 1  # In PostgreSQL, an action is a trigger itself.
    try:
        yield from with_calls(run, action.prepared, schema, state)
    finally:
        state.statement.trigger_depth -= 1


def _compile(
    schema: Schema, transaction: KvTransaction, link: Link, is_delete: bool, is_postgres: bool
) -> Coro[_Action]:
    child = link.child
    assert link.parent is not None, "only an existing table can lose rows"
    action = link.action(is_delete)
    routines = (yield from load_binder(schema, transaction, PUBLIC_PATH)) if action == "set default" else None
    context = PlanContext({}, (), {}, plan_query, routines)
    fields = plan.table_fields(child)
    key_columns = [link.parent.columns[each] for each in link.parent_positions]
    new_key = [Field("", each.type, True, declared=each.declared if _is_char(each) else None) for each in key_columns]
    root: plan.Update | plan.Delete
    if action == "cascade" and is_delete:
        root = plan.Delete(child, plan.NO_ROWS, old_column_positions(child, child.indexes))
        row: tuple[Expression, ...] = tuple(fields[each] for each in root.old_positions)
    else:
        assigned: dict[int, Expression] = {}
        for position, new_field in zip(link.positions, new_key, strict=True):
            column = before_triggers(child, child.columns[position], "UPDATE")
            value: Expression = new_field if action == "cascade" else Constant(None, column.type)
            if is_postgres and position in child.layout.padded and _is_char(value):  # Its trailing spaces follow it.
                target = TypeInfo(column.type, True, column.declared)
                value = rules_of(Dialect.POSTGRES).assign(value, target, Site(column.name, -1))
            is_default = action == "set default"
            assigned[position] = bind_default(column, context) if is_default else coerce_to_column(column, value, -1)
        root, row = plan_row_update(child, fields, assigned)
    prepared = plan.PreparedPlan(
        root,
        columns=(),
        init_plans=(),
        extra_params=context.extra_params,
        uses_session=context.uses_session,
        calls_routines=context.calls_routines,
        calls_table_function=context.calls_table_function,
        session_use=effects.session_use(row, combined(context.routine_uses)),
        runs_code=context.uses_session or bool(child.triggers),
        tables=(child,),
        targets=(child,),
    )
    return _Action(link, RowChange(child, root), compile_projection(row, (*fields, *new_key)), prepared)


def _is_char(typed: Typed) -> bool:
    return isinstance(typed.declared, Char)
