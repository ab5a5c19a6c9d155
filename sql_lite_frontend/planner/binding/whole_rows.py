"""Binding of a table's whole row, or of a row value, as a JSON object."""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from argosy.sql.base import json_text
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, ImplicitField, Operation
from argosy.sql.functions.limits import check_text_length
from argosy.sql.parser import ast
from argosy.sql.planner.binding.composites import ROW, is_expansion

if TYPE_CHECKING:
    from argosy.sql.planner.binder import Binder


def bind_whole_row(node: ast.WholeRow, binder: "Binder") -> Expression:
    """Bind a row, or the column that its name refers to if there is one. Raises 42P01 or 42703."""
    reference, location = node.reference, node.location
    if isinstance(reference, tuple) and any(isinstance(each, ast.Star) or is_expansion(each) for each in reference):
        return binder.bind(ast.Call(ROW, reference, location, dialect=Dialect.POSTGRES))
    if isinstance(reference, tuple):
        return _json_object([f"f{each + 1}" for each in range(len(reference))], reference, binder, location)
    table = reference.table if isinstance(reference, ast.Star) else reference.name
    scope = binder.scope.find_table(table)
    if isinstance(reference, ast.Column) and (scope is None or binder.scope.try_resolve(reference) is not None):
        return binder.bind(reference)
    if scope is None:
        raise SqlError("42P01", f'missing FROM-clause entry for table "{table}"', location)
    fields = [each for each in scope.fields if each.table == table and not isinstance(each, ImplicitField)]
    columns = [
        ast.ResolvedColumn(each, location) if scope is binder.scope else ast.Column(table, each.name, location)
        for each in fields
    ]
    row = _json_object([each.name for each in fields], columns, binder, location)
    return _unless_padding(row, map(binder.bind, columns)) if table in scope.padded and columns else row


def _unless_padding(row: Expression, columns: Iterable[Expression]) -> Expression:
    """Return `row`, or NULL for the padding of an outer join, which cannot be distinguished from a row of NULLs."""
    nulls = tuple(Operation("is_null", (each,), Type.BOOLEAN, False) for each in columns)
    is_padding = Operation("and", nulls, Type.BOOLEAN, False) if len(nulls) > 1 else nulls[0]
    return Operation("case", (is_padding, Constant(None, Type.JSON), row), Type.JSON, True)


def _json_object(names: Sequence[str], values: Sequence[ast.Expression], binder: "Binder", location: int) -> Expression:
    keys = Constant("\0".join(map(json_text.quote, names)), Type.TEXT)  # A quoted name has no NUL.
    members = (binder.bind(ast.Call("json_element", (each,), location, dialect=Dialect.POSTGRES)) for each in values)
    return Operation("row_to_json", (keys, *members), Type.JSON, False, partial(_assemble, keys.value.split("\0")))


def _assemble(keys: Sequence[str], _: str, *values: str) -> str:
    """Return the text of an object. The keys are also an argument, so that different rows are different operations."""
    members = (f"{key}:{value or json_text.NULL}" for key, value in zip(keys, values, strict=False))
    return check_text_length("{" + ",".join(members) + "}")
