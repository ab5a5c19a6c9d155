"""Naming, planning and evaluation of CHECK constraints.

The catalog stores a condition as source text, which is parsed and bound again for each write plan, just as CREATE TABLE
did. A condition depends only on its own row, so a valid row stays valid, and an UPDATE evaluates only the constraints
on columns that it changes, and those of PostgreSQL's dialect that are NOT VALID. A NULL result is not a violation.
"""

from collections.abc import Callable, Container, Sequence
from dataclasses import replace
from datetime import UTC, tzinfo

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_filter
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.parser.stored import as_written, stored_dialect
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Binder, Scope, no_hook
from argosy.sql.planner.domains import within_domains
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.kept_results import unless_unchanged
from argosy.sql.planner.stored.moments import for_all_sessions
from argosy.sql.storage.catalog import Check, Table
from argosy.sql.storage.index_entries import format_key, tuple_getter

HINT_CHARS_MAX = 200


def _bind_check(table: Table, fields: tuple[Field, ...], condition: ast.Expression) -> Expression:
    scope = Scope()
    scope.add_table(table.name, fields)
    return Binder(scope, (), {}, no_hook).bind_condition(condition)


def add_check(table: Table, definition: ast.CheckDef, zone: tzinfo = UTC) -> Table:
    """Return `table` with the constraint added, naming it if necessary. Raises 42703, 42804, 42710 and others."""
    condition = _bind_check(table, table_fields(table, table.name), definition.condition)
    used = nodes.referenced_fields(condition)
    positions = [each.position for each in used] if len(used) == 1 else []
    existing_names = [*(each.name for each in table.checks), *(each.name for each in table.indexes)]
    name, count = definition.name, 0
    while not name or name in existing_names:
        if definition.name:
            raise SqlError("42710", f"constraint {name} already exists on table {table.name}", definition.location)
        name = table.constraint_name(positions, "check", count)
        count += 1
    return replace(table, checks=(*table.checks, Check(name, for_all_sessions(definition.text, condition, zone))))


def plan_checks(table: Table, changed: Container[int] | None = None) -> plan.CheckConstraints | None:
    """Bind the table's constraints, or only those that use a `changed` column. Returns None if there are none."""
    fields = table_fields(table, table.name)
    conditions = [(each, _bind_check(table, fields, parse_stored_expression(each.text))) for each in table.checks]
    for column, field in zip(table.columns, fields, strict=True):
        if (column.domain or column.declared) and (checked := within_domains(field, column.full_type)) is not field:
            passes = Operation("passes", (checked,), Type.BOOLEAN, False, lambda _: True, strict=False)  # It raises.
            conditions.insert(0, (Check(str(column.full_type.declared), ""), passes))
    if changed is not None:
        conditions = [
            (each, condition)
            for each, condition in conditions
            if any(field.position in changed for field in nodes.referenced_fields(condition))
            or (not each.validated and stored_dialect(each.text) is Dialect.POSTGRES)
        ]
    return plan.CheckConstraints(fields, tuple(conditions)) if conditions else None


def refuse_all_rows(table: Table) -> plan.CheckConstraints:
    """Return the check of row-level security without policies, which raises 42501 for any new row."""

    def refuse(_: object) -> bool:
        raise SqlError("42501", f'new row violates row-level security policy for table "{table.name}"')

    fields = table_fields(table, table.name)
    condition = Operation("row_security", fields[:1], Type.BOOLEAN, False, refuse, strict=False)
    return plan.CheckConstraints(fields, ((Check("", ""), condition),))


def compile_checks(
    table: Table, constraints: plan.CheckConstraints | None, old_fields: Sequence[Field] = ()
) -> Callable[[Rows], None]:
    """Return a function that raises 23514 if any of the complete rows passed to it violates a constraint.

    With `old_fields`, each row ends with its old values.
    """
    if constraints is None:
        return lambda rows: None
    inputs, passes = (*constraints.fields, *old_fields), Constant(True, Type.BOOLEAN)
    filters = [
        (each, compile_filter(is_false(unless_unchanged(condition, passes, old_fields)), inputs))
        for each, condition in constraints.conditions
    ]
    key_values = tuple_getter(table.primary_key)

    def check_rows(rows: Rows) -> None:
        for check, find_violations in filters:
            for row in find_violations(rows, ()):
                raise _violation_error(table, check, key_values(row))

    return check_rows


def is_false(condition: Expression) -> Expression:
    """Return the expression `condition IS FALSE`."""
    return Operation("is_false", (condition,), Type.BOOLEAN, False)


def _violation_error(table: Table, check: Check, key: Row) -> SqlError:
    message = (
        f"row {format_key(table, table.primary_key, key)} violates check constraint {check.name} of table {table.name}"
    )
    return SqlError("23514", message, hint=f"CHECK {as_written(check.text)}"[:HINT_CHARS_MAX]).for_postgres(
        f'new row for relation "{table.name}" violates check constraint "{check.name}"',
        table=table.name,
        constraint=check.name,
    )
