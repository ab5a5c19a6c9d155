"""The writes of the actions CASCADE, SET NULL and SET DEFAULT. They are planned and checked like any other write."""

from collections.abc import Callable, Mapping
from functools import lru_cache

from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type
from argosy.sql.executor.references.links import Link, Value
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write_buffer import RowWriter, WriteBuffer
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, ParameterSpec
from argosy.sql.planner import plan
from argosy.sql.planner.columns import coerce_to_column, old_column_positions, plan_row_update
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.select import plan_query
from argosy.sql.planner.stored.defaults import bind_default
from argosy.sql.storage.index_entries import tuple_getter

ACTION_CACHE_SIZE = 256
# Buffers the changes to some children, given the new value for each old one.
Action = Callable[[WriteBuffer, Rows, Mapping[Value, Value | None], TransactionState], None]


@lru_cache(ACTION_CACHE_SIZE)
def compile_action(link: Link, action: str, parent_deleted: bool) -> Action:
    """Compile what `action` does to the children of a parent that was deleted, or whose key was changed."""
    return _compile_delete(link) if action == "cascade" and parent_deleted else _compile_update(link, action)


def _compile_delete(link: Link) -> Action:
    child = link.child
    old_positions = old_column_positions(child, child.indexes)
    writer, old_values = RowWriter(plan.Delete(child, plan.NO_ROWS, old_positions), child), tuple_getter(old_positions)

    def run(buffer: WriteBuffer, rows: Rows, _: Mapping[Value, Value | None], __: TransactionState) -> None:
        writer.delete(buffer, list(map(old_values, rows)))

    return run


def _compile_update(link: Link, action: str) -> Action:
    child = link.child
    assert link.parent is not None, "only an existing table can lose rows"
    context, fields = PlanContext({}, (), {}, plan_query), plan.table_fields(child)
    new_key = [Field("", link.parent.columns[each].type, True) for each in link.parent_positions]
    assigned: dict[int, Expression] = {}
    for position, new_field in zip(link.positions, new_key, strict=True):
        column = child.columns[position]
        value = new_field if action == "cascade" else Constant(None, column.type)
        assigned[position] = (
            bind_default(column, context) if action == "set default" else coerce_to_column(column, value, -1)
        )
    update, row = plan_row_update(child, fields, assigned)
    updater, project = RowWriter(update, child), compile_projection(row, (*fields, *new_key))

    def run(buffer: WriteBuffer, rows: Rows, new_values: Mapping[Value, Value | None], state: TransactionState) -> None:
        params = (state.environment(),) if context.extra_params else ()
        updater.update(buffer, project([(*each, *(new_values[link.value_of(each)] or ())) for each in rows], params))

    return run


@lru_cache(ACTION_CACHE_SIZE)
def action_statement(link: Link, action: str, parent_deleted: bool) -> CachedStatement:
    """Return an action as a statement, which fires triggers. Its parameters are the old key and then the new one."""
    assert link.parent is not None, "only an existing table can lose rows"
    child, dialect = link.child, Dialect.POSTGRES
    table = ast.TableName(child.name, "child").resolved(child.name)
    columns = [ast.Column("", child.columns[each].name, dialect=dialect) for each in link.positions]
    tests = tuple(ast.Call("=", (each, ast.Parameter(at)), dialect=dialect) for at, each in enumerate(columns))
    where = tests[0] if len(tests) == 1 else ast.Call("and", tests, dialect=dialect)
    values = (
        ast.Default()
        if action == "set default"
        else ast.Parameter(len(columns) + at)
        if action == "cascade"
        else ast.Constant(None, Type.NULL)
        for at in range(len(columns))
    )
    statement: ast.Write = ast.Update(table, tuple(zip(columns, values, strict=True)), where, dialect=dialect)
    if action == "cascade" and parent_deleted:
        statement = ast.Delete(table, where)
    types = tuple(value_type(link.parent.columns[each]) for each in link.parent_positions) * 2
    key = f"the action of foreign key {link.key.name}", (child.id, action, parent_deleted)
    return CachedStatement(key[0], statement, ParameterSpec(len(types), {}), dialect, types, key)
