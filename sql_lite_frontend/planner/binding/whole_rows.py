"""Binding of a table's whole row, or of a row value, as a JSON object."""

from collections.abc import Sequence
from functools import partial

from argosy.sql.base import json_text
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, ImplicitField, Operation
from argosy.sql.functions.limits import check_text_length
from argosy.sql.parser import ast
from argosy.sql.planner.binding.composites import ROW, column_of, is_expansion, unless_padding
lazy from argosy.sql.planner.binder import Binder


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
    columns = [column_of(each, scope, binder, location) for each in fields]
    row = _json_object([each.name for each in fields], columns, binder, location)
    return unless_padding(row, table, scope, binder, location)


def _json_object(names: Sequence[str], values: Sequence[ast.Expression], binder: "Binder", location: int) -> Expression:
    keys = Constant("\0".join(map(json_text.quote, names)), Type.TEXT)  # A quoted name has no NUL.
    members = (binder.bind(ast.Call("json_element", (each,), location, dialect=Dialect.POSTGRES)) for each in values)
    return Operation("row_to_json", (keys, *members), Type.JSON, False, partial(_assemble, keys.value.split("\0")))


def _assemble(keys: Sequence[str], _: str, *values: str) -> str:
    """Return the text of an object. The keys are also an argument, so that different rows are different operations."""
    members = (f"{key}:{value or json_text.NULL}" for key, value in zip(keys, values, strict=False))
    return check_text_length("{" + ",".join(members) + "}")
