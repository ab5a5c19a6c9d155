"""Pure changes to the columns and the primary key of a table descriptor."""

from collections.abc import Sequence
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.statements.schema.index_definition import suffix_columns
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Column, Index, PastLayout, Table, View


def find_column(owner: Table | View, column: ast.Column) -> int:
    """Return the position of a column that is not hidden. Raises 42703."""
    for position, each in enumerate(owner.columns):
        if each.name == column.name and not each.hidden:
            return position
    raise SqlError("42703", f"column {column.name} of {owner.name} does not exist", column.location)


def has_column(owner: Table | View, name: str) -> bool:
    """Return whether a column that is not hidden has this name."""
    return any(each.name == name and not each.hidden for each in owner.columns)


def require_new_column(owner: Table | View, column: ast.Column | ast.ColumnDef) -> None:
    """Raise 42701 if a column has the name of `column`."""
    if has_column(owner, column.name):
        raise SqlError("42701", f"column {column.name} of {owner.name} already exists", column.location)


def require_new_constraint(table: Table, name: str, location: int) -> None:
    """Raise 42710 if a constraint or an index of the table has this name, which may be empty."""
    if name and name in table.constraint_names:
        raise SqlError("42710", f"constraint {name} already exists on table {table.name}", location)


def with_column(table: Table, position: int, column: Column) -> Table:
    """Return the table with another descriptor for one of its columns."""
    return replace(table, columns=(*table.columns[:position], column, *table.columns[position + 1 :]))


def with_columns(table: Table, columns: Sequence[Column], key: Sequence[int] | None = None) -> Table:
    """Return the table with a new list of columns, and thus a new layout version.

    `key` holds the new positions of a new primary key. No index may use a column that is left out.
    """
    new_positions = {each.id: position for position, each in enumerate(columns)}

    def move(positions: Sequence[int]) -> tuple[int, ...]:
        return tuple(each if each >= FIRST_EXPRESSION else new_positions[table.columns[each].id] for each in positions)

    primary_key = move(table.primary_key) if key is None else tuple(key)

    def move_index(index: Index) -> Index:
        indexed, included = move(index.columns), move(index.included)
        suffix = suffix_columns(primary_key, indexed, included)
        return replace(index, columns=indexed, suffix_columns=suffix, inputs=move(index.inputs), included=included)

    past = PastLayout(tuple(each.id for each in table.columns), tuple(each.type for each in table.columns))
    return replace(
        table,
        columns=tuple(columns),
        primary_key=primary_key,
        indexes=tuple(map(move_index, table.indexes)),
        past_layouts=(*table.past_layouts, past),
    )
