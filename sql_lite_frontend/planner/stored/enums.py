"""The resolution of references to the types that users define (sql_lite_frontend/base/datatypes/builtin/enums.py)."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.absent import missing_type
from argosy.sql.base.datatypes.builtin.enums import Enumeration, EnumType, enum_of, reference_of
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.registry import type_info
from argosy.sql.base.datatypes.user_types import TypeDescriptor, base_type, nested_types
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Typed, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.storage.catalog import Column, Schema
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.catalog_searches import table_with_id
from argosy.sql.storage.mirror.sections import ENUMS, USER_TYPES, Kind
from argosy.txn.client.transaction import KvTransaction

NamedType = EnumType | TypeDescriptor


def load_types(references: Iterable[Enumeration], schema: Schema, transaction: KvTransaction) -> Coro[list[NamedType]]:
    """Return the enum types, composite types, domains and row types that the references stand for."""
    types: list[NamedType] = []
    for wanted in dict.fromkeys(each.id or each.name for each in references):
        if found := (yield from schema.derived(transaction, _load_type, wanted)):
            types.append(found)
    return sorted(types, key=lambda each: isinstance(each, TypeDescriptor))  # An enum type hides a table of its name.


def _load_type(schema: Schema, transaction: KvTransaction, wanted: int | str) -> Coro[NamedType | None]:
    """Return the type with an id or a stored name, or None."""
    kinds: tuple[Kind[NamedType], ...] = (ENUMS, USER_TYPES)
    for kind in kinds:
        if found := (yield from find_by_term(transaction, kind, _id_and_name, wanted, depends=not schema.caching)):
            return found[0]
    table = yield from (
        table_with_id(transaction, wanted) if isinstance(wanted, int) else schema.table(transaction, wanted)
    )
    return None if table is None else TypeDescriptor(table.id, table.name, table.row_type, is_row_type=True)


def _id_and_name(descriptor: NamedType) -> tuple[int, str]:
    return descriptor.id, descriptor.name


def resolve_types[T](
    statement: T, param_types: Sequence[TypeInfo], schema: Schema, transaction: KvTransaction
) -> Coro[tuple[T, tuple[TypeInfo, ...]]]:
    """Return an AST and the types of its parameters with the types in place of their references. Raises 42704."""
    references = [*references_in(statement), *filter(None, map(enum_of, param_types))]
    if not references:
        return statement, tuple(param_types)
    types = yield from load_types(references, schema, transaction)
    return resolve_enums(statement, types), resolve_parameters(param_types, types)


def resolved_type(typed: Typed, types: Iterable[NamedType]) -> TypeInfo:
    """Return a type with the definition in place of its reference, if it has one. Raises 42704 or 0A000."""
    if (wanted := enum_of(typed)) is None:
        return TypeInfo(typed.type, True, typed.declared)
    found = find_enum(wanted, types).declared
    if typed.type.element and found.storage.element:
        raise SqlError("0A000", "an array of a domain over an array is not supported", wanted.location)
    return type_info(found, bool(typed.type.element))


def _is_meant(wanted: Enumeration, candidate: NamedType) -> bool:
    return candidate.id == wanted.id or (not wanted.id and candidate.name == wanted.name)


def find_enum[D: NamedType](wanted: Enumeration, enums: Iterable[D]) -> D:
    """Return the type that a reference stands for. Raises 42704."""
    for each in enums:
        if _is_meant(wanted, each):
            return each
    if wanted.name:
        raise missing_type(wanted.name, wanted.location)
    raise SqlError("42704", "type of a parameter does not exist", wanted.location)


def references_in(node: object) -> list[Enumeration]:
    """Return the references in the casts and the column definitions of an AST."""
    typed: tuple[ast.Cast | ast.ColumnDef, ...] = (*find_nodes(node, ast.Cast), *find_nodes(node, ast.ColumnDef))
    return list(filter(None, map(reference_of, typed)))


def resolve_enums[T](statement: T, enums: Sequence[NamedType]) -> T:
    """Return the AST with the types in place of its references. Raises 42704.

    The expressions that a table stores keep theirs. They are bound as they will be later, without the catalog.
    """

    def resolve(node: object) -> object:
        if isinstance(node, (ast.CheckDef, changes.CreateIndex, changes.SetDefault)):
            return node
        if not isinstance(node, (ast.Cast, ast.ColumnDef)):
            return None
        found = resolved_type(node, enums) if reference_of(node) else None
        typed = replace(node, type=found.type, declared=found.declared) if found else node
        return typed if isinstance(typed, ast.ColumnDef) else replace(typed, argument=rewrite(typed.argument, resolve))

    for each in references_in(statement):
        find_enum(each, enums)
    return rewrite(statement, resolve)


def resolve_parameters(types: Sequence[TypeInfo], enums: Sequence[NamedType]) -> tuple[TypeInfo, ...]:
    """Return the types of parameters with the present definitions of their enum types. Raises 42704."""
    return tuple(base_type(resolved_type(each, enums)) if enum_of(each) else each for each in types)


def resolve_default(default: ast.Expression, column: Column) -> ast.Expression:
    """Return the AST of a default with its casts to the column's own type resolved, and to the types in that."""
    return resolve_own_types(default, column.full_type.declared)


def resolve_own_types(expression: ast.Expression, declared: DataType | None) -> ast.Expression:
    """Return the AST with its casts to `declared`, and to the types that it uses, resolved."""
    if not (own := {each.name: each for each in nested_types(declared)}):
        return expression

    def resolve(node: object) -> object:
        if not isinstance(node, ast.Cast) or (wanted := reference_of(node)) is None or wanted.name not in own:
            return None
        kind, _, found = type_info(own[wanted.name], bool(node.type.element))
        return replace(node, type=kind, declared=found, argument=rewrite(node.argument, resolve))

    return rewrite(expression, resolve)
