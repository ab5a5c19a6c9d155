"""Binding of composite values: ROW, the whole row of a table, and the selection of a field."""

from collections.abc import Sequence
from operator import itemgetter
from typing import TypeGuard

from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue
from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.datatypes.user_types import Composite, base_type, composite_of, record_type, reshaper
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import RESULT_COLUMNS_MAX
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, ImplicitField, Operation, RowMarker
from argosy.sql.parser import ast
from argosy.sql.planner.binding.coercion import to_client_type
lazy from argosy.sql.planner.binder import Binder, Scope

# The names of the AST's calls for `ROW(…)` and for `(value).name`, in which the name may be a `Star`.
ROW, FIELD_OF = "row of", ast.FIELD_OF
RESHAPE = "reshape\0"  # Only ALTER TYPE calls it, since no name in SQL can have this character.


def _row(*values: Value) -> RowValue:
    return RowValue(values)


def make_row(values: Sequence[Expression], kind: Composite) -> Operation:
    """Return the composite value with these fields, which must have their types already."""
    return Operation(f"row {kind}", tuple(values), RECORD, False, _row, strict=False, declared=kind)


def is_row_constructor(value: Expression) -> TypeGuard[Operation]:
    """Return whether an expression is a result of `make_row`."""
    return isinstance(value, Operation) and value.function is _row


def unless_all_null(row: Expression, values: Sequence[Expression]) -> Expression:
    """Return `row`, or NULL if all `values` are."""
    nulls = tuple(Operation("is_null", (each,), Type.BOOLEAN, False) for each in values)
    is_empty = Operation("and", nulls, Type.BOOLEAN, False) if len(nulls) > 1 else nulls[0]
    return Operation("case", (is_empty, Constant(None, row.type), row), row.type, True, declared=row.declared)


def column_of(field: Field, scope: "Scope", binder: "Binder", location: int) -> ast.Expression:
    """Return the reference to a field of the binder's own scope or of an outer one."""
    if scope is binder.scope:
        return ast.ResolvedColumn(field, location)
    return ast.Column(field.table, field.name, location)


def unless_padding(row: Expression, table: str, scope: "Scope", binder: "Binder", location: int) -> Expression:
    """Return the whole row of a table, or NULL for the padding of an outer join.

    A row of NULLs differs from padding only by its marker. The statement is planned again to get that.
    """
    if table not in scope.padded:
        return row
    scope.padded_rows.add(table)
    fields = [each for each in scope.fields if each.table == table]
    fields = [each for each in fields if type(each) is RowMarker] or fields
    values = [binder.bind(column_of(each, scope, binder, location)) for each in fields]
    return unless_all_null(row, values) if values else row


def fields_of(value: Expression, name: str, location: int) -> Composite:
    """Return the type of a value from which the field `name` is selected. Raises 42809 unless it is composite."""
    if value.type is not RECORD or (kind := composite_of(value)) is None:
        message = f"column notation .{name} applied to type {pg_type_of(value).sql_name}, which is not a composite type"
        raise SqlError("42809", message, location)
    return kind


def select_field(value: Expression, name: str, location: int = -1) -> Expression:
    """Bind `(value).name`. Raises 42809, 42703 or 42702."""
    kind = fields_of(value, name, location)
    positions = [position for position, each in enumerate(kind.members) if each.name == name]
    if len(positions) > 1:
        raise SqlError("42702", f'column reference "{name}" is ambiguous', location)
    if not positions:
        known = f'column "{name}" not found in data type {kind.name}'
        raise SqlError(
            "42703", known if kind.id else f'could not identify column "{name}" in record data type', location
        )
    return field_at(value, kind, positions[0])


def field_at(value: Expression, kind: Composite, position: int) -> Expression:
    """Return a field of a value of type `kind`."""
    result = value_type(base_type(kind.members[position]))
    return Operation(
        f"field_{position + 1}", (value,), result.type, True, itemgetter(position), declared=result.declared
    )


def bind_field(node: ast.Call, binder: "Binder") -> Expression:
    """Bind a call of `FIELD_OF`. Outside a list of values, `(value).*` is the value."""
    value, name = node.arguments
    if not isinstance(name, ast.Constant):
        return binder.bind(value)
    if (
        isinstance(value, ast.Column)
        and not value.table
        and binder.scope.find_table(value.name)
        and binder.scope.try_resolve(value) is None
    ):
        return binder.bind(ast.Column(value.name, name.value, value.location, value.dialect))
    return select_field(binder.bind(value), name.value, node.location)


def is_expansion(node: ast.Expression) -> TypeGuard[ast.Call]:
    """Return whether a node is `(value).*`."""
    return isinstance(node, ast.Call) and node.name == FIELD_OF and isinstance(node.arguments[1], ast.Star)


def is_written_row(node: ast.Expression) -> bool:
    """Return whether a node is `ROW(…)` with at least one value."""
    return isinstance(node, ast.Call) and node.name == ROW and bool(node.arguments)


def bind_row(node: ast.Call, binder: "Binder") -> Expression:
    """Bind a call of `ROW`, in which `table.*` and `(value).*` stand for their fields. Raises 54011."""
    values: list[Expression] = []
    for each in node.arguments:
        value = binder.bind(each)
        if not isinstance(each, ast.Star) and not is_expansion(each):
            values.append(to_client_type(value) if value.type in (Type.ANY, Type.EXACT_REAL) else value)
            continue
        kind = fields_of(value, "*", node.location)
        values += (field_at(value, kind, position) for position in range(len(kind.members)))
    if len(values) > RESULT_COLUMNS_MAX:
        raise SqlError("54011", f"ROW can have at most {RESULT_COLUMNS_MAX} values", node.location)
    return make_row(values, record_type((f"f{number}", each) for number, each in enumerate(values, 1)))


def bind_table_row(table: str, binder: "Binder", location: int) -> Expression:
    """Bind the whole row of an item of FROM. The padding of an outer join is NULL. Raises 42P01."""
    if (scope := binder.scope.find_table(table)) is None:
        raise SqlError("42P01", f'missing FROM-clause entry for table "{table}"', location)
    fields = [each for each in scope.fields if each.table == table and not isinstance(each, ImplicitField)]
    values = [binder.bind(column_of(each, scope, binder, location)) for each in fields]
    source = scope.sources.get(table)
    row = make_row(values, source.row_type if source else record_type((each.name, each) for each in fields))
    return unless_padding(row, table, scope, binder, location)


def has_null_fields(value: Expression, needs_all: bool) -> Expression:
    """Return whether a composite value is NULL, or else whether all its fields are, or any of them."""
    test = all if needs_all else any

    def compute(row: RowValue | None) -> bool:
        return row is None or test(each is None for each in row)

    return Operation(f"{test.__name__}_null", (value,), Type.BOOLEAN, False, compute, strict=False)


def reshape(value: Expression, target: Expression) -> Expression:
    """Convert a value to the type of `target`, which is its own type after a field was added or dropped."""
    return Operation(
        "reshape", (value,), target.type, value.nullable, reshaper(value, target), declared=target.declared
    )
