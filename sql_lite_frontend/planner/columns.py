"""The rules for writing to columns: conversion, NOT NULL, constant defaults, and what an update has to maintain."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from argosy.sql.base.datatypes.builtin.fractions import precision_of
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import spelling_of
from argosy.sql.planner.binding.coercion import assignment_cast, fit_declared
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.check_constraints import plan_checks
from argosy.sql.planner.stored.kept_results import may_have_formulas
from argosy.sql.storage.catalog import Column, Index, Table
from argosy.sql.storage.row_decoder import decode_constant, encode_constant
from argosy.sql.storage.wide_numerics import zero_restorer, zero_trimmer


def plan_row_update(
    table: Table, fields: Sequence[Field], assigned: Mapping[int, Expression]
) -> tuple[plan.Update, tuple[Expression, ...]]:
    """Plan the assignment of new values to a row that has `fields`. Returns an Update, and the row of its source."""
    changed = changed_positions(table, assigned)
    indexes = tuple(each for each in table.indexes if not changed.isdisjoint(each.source_columns))
    # The old values of a foreign key show whether it changes, and so whether its parent has to be read.
    keys = (table.positions_of(each.column_ids) for each in table.foreign_keys)
    referencing = (position for each in keys if not changed.isdisjoint(each) for position in each)
    compared = range(len(fields)) if may_have_formulas(table) else ()
    old_positions = tuple(dict.fromkeys((*old_column_positions(table, indexes), *referencing, *compared)))
    row = (*(fields[each] for each in old_positions), *(assigned.get(i, field) for i, field in enumerate(fields)))
    checks = plan_checks(table, changed)
    return plan.Update(table, plan.NO_ROWS, old_positions, indexes, checks, set_positions=tuple(assigned)), row


def changed_positions(table: Table, assigned: Iterable[int]) -> set[int]:
    """Return the positions of the columns that an update may change, given those that it assigns."""
    if table.has_row_trigger("UPDATE", only_before=True):
        return set(range(len(table.columns)))
    return {*assigned, *(position for position, each in enumerate(table.columns) if each.generated)}


def before_triggers(table: Table, column: Column, event: str) -> Column:
    """Return a column as a plan writes it. If a trigger can still replace a NULL, the executor checks NOT NULL."""
    return replace(column, not_null=False) if table.has_row_trigger(event, only_before=True) else column


def generated_column_error(column: Column, location: int, identity_hint: str) -> SqlError:
    """Return the error for a value that is written to a generated column or to an identity that is GENERATED ALWAYS."""
    hint = "leave it out or write DEFAULT" + (f", {identity_hint}" if column.identity else "")
    return SqlError("428C9", f"column {column.name} is always generated, so it cannot be given a value", location, hint)


def old_column_positions(table: Table, indexes: Sequence[Index]) -> tuple[int, ...]:
    """Return the positions of the old values that a write needs: the primary key, then the index columns.

    Triggers need all columns.
    """
    others = (position for each in indexes for position in each.source_columns)
    return tuple(dict.fromkeys((*table.primary_key, *(range(len(table.columns)) if table.triggers else others))))


def column_position(table: Table, column: ast.Column) -> int:
    """Return the position of a column in `table`. Raises 42703 if it does not exist."""
    names = [each.name for each in table.visible_columns]
    name = column.name if column.name in names else spelling_of(column, names)
    if name in names:
        return names.index(name)
    raise SqlError("42703", f"column {column.name} does not exist in table {table.name}", column.location)


def coerce_to_column(column: Column, value: Expression, location: int) -> Expression:
    """Convert `value` to the column's type and precision, and enforce NOT NULL, as Argosy's dialect does."""
    if value.type is Type.UNKNOWN:
        return rules_of(Dialect.POSTGRES).to_column(column, value, Site(column.name, location))
    expression = assignment_cast(value, column.type, f"column {column.name}", location)
    if numeric := precision_of(column):
        name, fit = f"fit_{numeric.digits}_{numeric.scale}", data_type(column).fit(column.name)
        return enforce_not_null(column, Operation(name, (expression,), column.type, expression.nullable, fit))
    return enforce_not_null(column, fit_declared(expression, column.declared, column.name))


def enforce_not_null(column: Column, value: Expression) -> Expression:
    """Wrap `value` so that a NULL raises 23502 if the column is NOT NULL."""
    if not column.not_null or not value.nullable:
        return value

    def refuse(_: bool) -> None:
        raise null_violation(column)

    violation = Operation("refuse_null", (Constant(True, value.type),), value.type, False, refuse)
    return Operation("coalesce", (value, violation), value.type, False)


def null_violation(column: Column) -> SqlError:
    """Return the error for a NULL in a column that is NOT NULL."""
    return SqlError("23502", f"column {column.name} cannot be NULL").for_postgres(column=column.name)


def column_default(column: Column) -> Constant:
    """Return the column's default value, or NULL if it has none."""
    stored = decode_constant(column.type, column.default)
    return Constant(zero_restorer(column)(stored), column.type)


def stored_default(column: Column, value: Value) -> bytes:
    """Encode a value as the column's default."""
    return encode_constant(column.type, zero_trimmer(column)(value))


def output_fields(row: Sequence[Expression]) -> tuple[Field, ...]:
    """Return new fields for the values of a planned row."""
    return tuple(Field(f"c{position}", each.type, each.nullable) for position, each in enumerate(row))
