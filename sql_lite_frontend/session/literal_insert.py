"""Execution of an INSERT of literals through a plan that is shared by all such statements for the same columns.

Planning and compiling a VALUES list costs far more than storing its rows. Here the literals are converted by the
planner's own rules, and become the parameter rows of a cached plan. Nothing is written until all of them have been
converted. If one fails, the statement is planned as usual, which reports the error with its position.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import TypeGuard

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.pg_types import text_decoder
from argosy.sql.base.datatypes.registry import TEXT_FORM_TYPES
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import compile_bulk_plan, prepare
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.privileges import may_write_directly
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Constant, Parameter
from argosy.sql.parser import ast
from argosy.sql.parser.statement import Statement
from argosy.sql.planner.binding.coercion import adapt_literal, assignment_cast
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.session.result import Result
from argosy.sql.storage.catalog import Column, Schema, Table
from argosy.txn.access.privileges import INSERT
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.executor.writes.command import Command
lazy from argosy.sql.planner.insert_rows import target_positions


def _is_literal_insert(statement: Statement | None) -> TypeGuard[ast.Insert]:
    """Return whether the statement is an INSERT of rows of literals, without ON CONFLICT and RETURNING."""
    if not isinstance(statement, ast.Insert) or not statement.rows or statement.conflict or statement.returning:
        return False
    width = len(statement.rows[0])
    return width > 0 and all(
        len(row) == width and set(map(type, row)) == {ast.Constant} for row in paced(statement.rows)
    )


def insert_literals(statement: Statement | None, schema: Schema, state: TransactionState) -> Coro[Result | None]:
    """Execute the statement if it is an INSERT of literals. Returns None, having done nothing, if it needs a plan."""
    if not _is_literal_insert(statement):
        return None
    name = (yield from state.resolve(schema, statement.table)).name
    if rules_of(statement.dialect).ignores_case:
        name = yield from schema.spelling(state.transaction, name)
    table = yield from schema.table(state.transaction, name)
    if table is None:
        return None
    if not (yield from may_write_directly(table, INSERT, schema, state)):
        return None
    try:
        compiled, param_rows = yield from _bind(statement, table, schema, state)
        if compiled.bulk_rows is None or compiled.writer is None or compiled.prepared.uses_session:
            return None
        rows = compiled.bulk_rows(compiled.with_environment(param_rows, state.environment))
    except SqlError:
        return None
    source = InMemoryScan(rows[start : start + BATCH_ROWS] for start in range(0, len(rows), BATCH_ROWS))
    written = yield from compiled.run((), Command(state, schema, compiled.prepared), lambda _: source)
    return Result((), written.row_count, None, None, (), written.last_row_id)


def _bind(
    statement: ast.Insert, table: Table, schema: Schema, state: TransactionState
) -> Coro[tuple[Executable, Rows]]:
    """Return the shared plan, and the literals in the types of their columns. Raises SqlError."""
    width = len(statement.rows[0])
    positions = tuple(target_positions(statement, table, width))
    if len(positions) != width:
        raise SqlError("21000", "the number of values does not match the number of target columns")
    columns = [table.columns[each] for each in positions]
    is_declared = rules_of(statement.dialect).keeps_declared_types
    values = [
        _convert_postgres(paced(cells), column, state) if is_declared else _convert(cells, column.type)
        for cells, column in zip(zip(*statement.rows, strict=True), columns, strict=True)
    ]
    types = tuple(
        TypeInfo(column.type, not column.not_null or None in each, value_type(column).declared if is_declared else None)
        for column, each in zip(columns, values, strict=True)
    )
    shape = ast.Insert(
        ast.TableName(table.name, table.name),
        tuple(ast.Column("", each.name) for each in columns),
        rows=(),
        alternative=statement.alternative,
        overriding=statement.overriding,
        dialect=statement.dialect,
    )
    compiled = yield from schema.compiled(state.transaction, _plan_shape, shape, types)
    return compiled, list(zip(*values, strict=True))


def _plan_shape(
    schema: Schema, transaction: KvTransaction, shape: ast.Insert, types: tuple[TypeInfo, ...]
) -> Coro[Executable]:
    table = yield from schema.table(transaction, shape.table.name)
    insert = replace(shape, rows=(tuple(map(ast.Parameter, range(len(types)))),))
    return compile_bulk_plan(prepare(insert, {shape.table.name: table}, types, {}))


def _convert(cells: Sequence[ast.Constant], target: Type) -> list[Value]:
    return [
        each.value if each.type is target or each.value is None else _converter(each.type, target)(each.value)
        for each in cells
    ]


def _convert_postgres(cells: Iterable[ast.Constant], column: Column, state: TransactionState) -> list[Value]:
    if column.type.element is Type.INTERVAL and column.declared is not None:
        raise SqlError("42804", "an array literal is read without the fields of its intervals, which needs a plan")
    read = text_decoder(column, state.session.settings.zone)
    target = value_type(column)
    return [
        None
        if each.value is None
        else read(each.value)
        if each.type is Type.UNKNOWN
        else _postgres_converter(TypeInfo(each.type, False, each.declared), target)((each.value,))
        for each in cells
    ]


@lru_cache(128)
def _postgres_converter(source: TypeInfo, target: TypeInfo) -> Callable[[Sequence[Value]], Value]:
    if target.type is Type.ANY:
        raise SqlError("42804", "a column of type ANY needs a plan")
    value = Parameter(0, source.type, False, declared=source.declared)
    return compile_scalar(rules_of(Dialect.POSTGRES).assign(value, target, Site("a column")))


@lru_cache(128)
def _converter(source: Type, target: Type) -> Callable[[Value], Value]:
    """Return the implicit cast of a literal. It raises SqlError, as this function does if there is no such cast."""
    if target in TEXT_FORM_TYPES or target is Type.ANY or (source is not Type.TEXT and target is not Type.BOOLEAN):
        cast = compile_scalar(assignment_cast(Parameter(0, source, False), target, "a column", -1))
        return lambda value: cast((value,))

    def adapt(value: Value) -> Value:
        literal = adapt_literal(Constant(value, source), target)
        if not isinstance(literal, Constant):
            raise SqlError("42804", f"a column expects {target}, but the value is {source}")
        return literal.value

    return adapt
