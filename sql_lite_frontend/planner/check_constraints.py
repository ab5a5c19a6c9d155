"""CHECK constraints: from their text in the catalog to a function that finds rows which break them.

The catalog keeps a condition as it was written. It is read and bound anew, in the way in which CREATE TABLE did both,
for each plan that writes. Nothing outside of a row can be in it, so a row that was written well stays so: an UPDATE
looks only at constraints on columns that it changes. NULL breaks none.
Owns their names, and the error 23514. Read next: sql_lite_frontend/executor/write.py.
"""

from collections.abc import Callable, Container
from dataclasses import replace
from functools import lru_cache
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import Rows, compile_filter
from argosy.sql.expression.nodes import Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.parser.parser import parse
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Binder, Scope, no_hook
from argosy.sql.planner.plan import table_fields
from argosy.sql.storage.catalog import Check, Table
from argosy.sql.storage.index_entries import format_key, tuple_getter

PARSE_CACHE_SIZE = 512
HINT_CHARS_MAX = 200


def _bind_check(table: Table, fields: tuple[Field, ...], condition: Any) -> Expression:
    scope = Scope()
    scope.add_table(table.name, fields)
    return Binder(scope, (), {}, no_hook).bind_condition(condition)


def add_check(table: Table, definition: ast.CheckDef) -> Table:
    """The table with one constraint more. Raises 42703, 42804, 42803, 42710 and others, with the place."""
    used = nodes.referenced_fields(_bind_check(table, table_fields(table, table.name), definition.condition))
    positions = [each.position for each in used] if len(used) == 1 else []
    others = [*(each.name for each in table.checks), *(each.name for each in table.indexes)]
    name, count = definition.name, 0
    while not name or name in others:
        if definition.name:
            raise SqlError("42710", f"table {table.name} has a constraint {name} already", definition.location)
        name = table.constraint_name(positions, "check", count)
        count += 1
    return replace(table, checks=(*table.checks, Check(name, definition.text)))


@lru_cache(PARSE_CACHE_SIZE)
def _parse_check(text: str) -> Any:
    (definition,) = parse(f"CREATE TABLE t (k INTEGER, CHECK {text})").statement.checks
    return definition.condition


def plan_checks(table: Table, changed: Container[int] | None = None) -> plan.CheckConstraints | None:
    """What rows of this table are held to, or rows in which these columns change; None: to nothing."""
    fields = table_fields(table, table.name)
    conditions = [(each, _bind_check(table, fields, _parse_check(each.text))) for each in table.checks]
    if changed is not None:
        conditions = [
            (each, condition)
            for each, condition in conditions
            if any(field.position in changed for field in nodes.referenced_fields(condition))
        ]
    return plan.CheckConstraints(fields, tuple(conditions)) if conditions else None


def compile_checks(table: Table, constraints: plan.CheckConstraints | None) -> Callable[[Rows], None]:
    """What raises 23514 if a row, whole as it is to be written, makes a constraint false."""
    if constraints is None:
        return lambda rows: None
    filters = [
        (each, compile_filter(_is_false(condition), constraints.fields)) for each, condition in constraints.conditions
    ]
    key_values = tuple_getter(table.primary_key)

    def look(rows: Rows) -> None:
        for check, find_violations in filters:
            for row in find_violations(rows, ()):
                raise _violation_error(table, check, key_values(row))

    return look


def _is_false(condition: Expression) -> Expression:
    """Is it false? NULL is not."""
    return Operation("is_false", (condition,), Type.BOOLEAN, False)


def _violation_error(table: Table, check: Check, key: tuple[Any, ...]) -> SqlError:
    message = f"a row of table {table.name} breaks CHECK {check.name}: {format_key(table, table.primary_key, key)}"
    return SqlError("23514", message, hint=f"CHECK {check.text}"[:HINT_CHARS_MAX])
