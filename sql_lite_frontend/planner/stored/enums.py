"""The resolution of references to enum types (sql_lite_frontend/base/datatypes/builtin/enums.py)."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from argosy.sql.base.datatypes.builtin.enums import Enumeration, EnumType, enum_of, reference_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Typed, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.planner.stored.views import T, find_nodes, rewrite


def find_enum(wanted: Enumeration, enums: Iterable[EnumType]) -> EnumType:
    """Return the type that a reference stands for. Raises 42704."""
    for each in enums:
        if each.id == wanted.id or (not wanted.id and each.name == wanted.name):
            return each
    subject = f'"{wanted.name[:63]}"' if wanted.name else "of a parameter"
    raise SqlError("42704", f"type {subject} does not exist", wanted.location)


def references_in(node: object) -> list[Enumeration]:
    """Return the references in the casts and the column definitions of an AST."""
    typed: tuple[ast.Cast | ast.ColumnDef, ...] = (*find_nodes(node, ast.Cast), *find_nodes(node, ast.ColumnDef))
    return list(filter(None, map(reference_of, typed)))


def resolve_enums(statement: T, enums: Sequence[EnumType]) -> T:
    """Return the AST with the types in place of its references. Raises 42704.

    The expressions that a table stores keep theirs. They are bound as they will be later, without the catalog.
    """

    def resolve(node: object) -> object:
        if isinstance(node, ast.CheckDef | changes.CreateIndex | changes.SetDefault):
            return node
        if not isinstance(node, ast.Cast | ast.ColumnDef):
            return None
        reference = reference_of(node)
        typed = replace(node, declared=find_enum(reference, enums).declared) if reference else node
        return typed if isinstance(typed, ast.ColumnDef) else replace(typed, argument=rewrite(typed.argument, resolve))

    for each in references_in(statement):
        find_enum(each, enums)
    return rewrite(statement, resolve)


def resolve_parameters(types: Sequence[TypeInfo], enums: Sequence[EnumType]) -> tuple[TypeInfo, ...]:
    """Return the types of parameters with the present definitions of their enum types. Raises 42704."""
    return tuple(
        each._replace(declared=find_enum(enum, enums).declared) if (enum := enum_of(each)) else each for each in types
    )


def resolve_default(default: ast.Expression, column: Typed) -> ast.Expression:
    """Return the AST of a default with its casts to the column's own type resolved, if that is an enum type."""
    if (enum := enum_of(column)) is None:
        return default

    def resolve(node: object) -> object:
        if not isinstance(node, ast.Cast) or (wanted := reference_of(node)) is None or wanted.name != enum.name:
            return None
        return replace(node, declared=enum, argument=rewrite(node.argument, resolve))

    return rewrite(default, resolve)
