"""The functions of enum types."""

from collections.abc import Iterable
from dataclasses import replace

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.enums import Enumeration, enum_of
from argosy.sql.base.datatypes.user_types import nested_types
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.parser import ast
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import unify


def resolve_from_columns(node: ast.Cast, wanted: Enumeration, columns: Iterable[Expression]) -> ast.Cast:
    """Resolve a cast to a type that one of the columns has. Raises `UnresolvedTypeError` for any other."""
    for own in (each for column in columns for each in nested_types(column.declared)):
        if not wanted.id and own.name == wanted.name:
            return replace(node, type=own.storage.array if node.type.element else own.storage, declared=own)
    raise wanted.unresolved()


def _labels(args: Arguments, site: Site) -> Expression | None:
    """Bind a function that lists labels. With one argument, only its type matters."""
    if (
        not any(map(enum_of, args))
        or len(args) > 1 + (site.name == "enum_range")
        or any(each.type.element for each in args)
    ):
        return None
    values, (_, _, enum) = unify(args, site)
    assert isinstance(enum, Enumeration), "an enum type has no common type with another"
    labels, find = enum.labels or (), enum.position

    def between(first: str | None, last: str | None) -> Array:
        return Array(labels[0 if first is None else find(first) : None if last is None else find(last) + 1])

    def end(_: str | None) -> str:
        if not labels:
            raise SqlError("55000", f"enum {enum.name} contains no values")
        return labels[0 if site.name == "enum_first" else -1]

    name = f"{site.name} {enum.name}"
    if site.name != "enum_range":
        return Operation(name, values, Type.TEXT, False, end, strict=False, declared=enum)
    compute = between if len(values) == 2 else lambda _: Array(labels)
    return Operation(name, values, Type.TEXT.array, False, compute, strict=False, declared=enum)


FUNCTIONS = (form(_labels, "enum_first", "enum_last", "enum_range"),)
