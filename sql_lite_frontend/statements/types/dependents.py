"""The objects that depend on a type. Each DROP of a type, or of a table with its row type, passes `drop_dependents`."""

from collections.abc import Container, Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.pg_types import ENUM_ARRAY_OFFSET
from argosy.sql.base.datatypes.user_types import Composite, TypeDescriptor, nested_types
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.planner.stored.enums import NamedType, find_enum
from argosy.sql.statements.alter.columns import drop_column
from argosy.sql.statements.routines.functions import drop_users_of_type
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.schema.views import drop_view
from argosy.sql.statements.types.uses import contains_type, named_types
from argosy.sql.storage.catalog import Table, View
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.catalog_searches import used_type_ids
from argosy.sql.storage.catalog_writes import bump_catalog_version
from argosy.sql.storage.descriptor_encoding import encode_descriptor
from argosy.sql.storage.key_encoding import enum_key, row_type_use_key, user_type_key
from argosy.sql.storage.mirror.sections import TABLES, USER_TYPES, VIEWS


class Users(NamedTuple):
    """The descriptors that hold a copy of a type, or that name it."""

    tables: list[Table]
    views: list[View]
    types: list[TypeDescriptor]


def users_of(context: SchemaContext, used: NamedType) -> Coro[Users]:
    """Return the tables, views and other types that use a type, directly or inside another type."""
    transaction = context.transaction
    views = yield from find_by_term(transaction, VIEWS, used_type_ids, used.id)
    views += yield from find_by_term(transaction, VIEWS, named_types, used.name)
    return Users(
        (yield from find_by_term(transaction, TABLES, used_type_ids, used.id)),
        sorted({each.name: each for each in views}.values(), key=lambda each: each.name),
        sorted((yield from find_by_term(transaction, USER_TYPES, used_type_ids, used.id)), key=lambda each: each.id),
    )


def drop_dependents(
    context: SchemaContext, used: NamedType, cascade: bool, subject: str, dropped: Container[str] = ()
) -> Coro[None]:
    """Drop what depends on a type with `cascade`, and otherwise raise 2BP01 if there is any.

    `subject` is as in `dependency_error`. `dropped` names the objects that the statement drops anyway.
    """
    oid = FIRST_OBJECT_OID + used.id
    yield from drop_users_of_type(context, (oid, oid + ENUM_ARRAY_OFFSET), cascade, subject)
    users = yield from users_of(context, used)
    named = list[tuple[str, Sequence[Table | View | TypeDescriptor]]](
        zip(("table", "view", "type"), (users.tables, users.views, users.types), strict=True)
    )
    dependents = [f"{word} {each.name}" for word, found in named for each in found if each.name not in dropped]
    if dependents and not cascade:
        raise dependency_error(subject, dependents[0], -1)
    holders = [each for each in users.types if isinstance(each.declared, Composite) and each.name not in dropped]
    for each in holders:
        if any((yield from users_of(context, each))):
            message = f"dropping a field of type {each.name}, which other objects use, is not supported"
            raise SqlError("0A000", message, hint=f"drop type {each.name} first")
    for view in users.views:
        yield from drop_view(context, view.name)
    for table in (each for each in users.tables if each.name not in dropped):
        for column in [each for each in table.columns if contains_type(each, used)]:
            drop = changes.DropMember("column", ast.Column("", column.name), True, True)
            yield from drop_column(context, (yield from context.current(table)), drop)
    for each in (each for each in users.types if each.name not in dropped):
        if isinstance(kind := each.declared, Composite):
            kept = tuple(
                field for field in kind.members if all(part.id != used.id for part in nested_types(field.declared))
            )
            context.transaction.put(
                type_key(each), encode_descriptor(replace(each, declared=replace(kind, members=kept)))
            )
        else:
            yield from drop_type(context, each, cascade, dropped)


def drop_type(context: SchemaContext, descriptor: NamedType, cascade: bool, dropped: Container[str] = ()) -> Coro[None]:
    """Drop an enum type, a composite type or a domain. Raises 2BP01."""
    yield from drop_dependents(context, descriptor, cascade, f"drop type {descriptor.name}", dropped)
    context.transaction.delete(type_key(descriptor))
    bump_catalog_version(context.transaction, context.rng)


def type_key(descriptor: NamedType) -> bytes:
    """Return the key of a type's descriptor."""
    return (user_type_key if isinstance(descriptor, TypeDescriptor) else enum_key)(descriptor.name)


def note_row_type_uses(context: SchemaContext, references: Iterable[Enumeration], types: list[NamedType]) -> None:
    """Record the row types that a schema change names. Only their tables are later searched for dependents."""
    for each in (find_enum(reference, types) for reference in references):
        if isinstance(each, TypeDescriptor) and each.is_row_type:
            context.transaction.put(row_type_use_key(each.id), b"")


def used_row_type(context: SchemaContext, name: str) -> Coro[TypeDescriptor | None]:
    """Return the row type of the table called `name`, unless nothing can depend on it."""
    table = yield from context.schema.table(context.transaction, name)
    if table is None or (yield from context.transaction.get(row_type_use_key(table.id))) is None:
        return None
    return TypeDescriptor(table.id, table.name, table.row_type, is_row_type=True)


def release_row_types(context: SchemaContext, statement: changes.Drop) -> Coro[None]:
    """Prepare DROP TABLE by dropping what depends on the tables' row types. Raises 2BP01."""
    names = [each.name for each in statement.names] if statement.kind == "table" else []
    for name in names:
        if (row_type := (yield from used_row_type(context, name))) is not None:
            yield from drop_dependents(context, row_type, statement.cascade, f"drop table {name}", names)
            context.transaction.delete(row_type_use_key(row_type.id))


def keeping_row_type(context: SchemaContext, name: str, change: Coro[None]) -> Coro[None]:
    """Run an ALTER TABLE. Raises 0A000 if it changes a row type of which other descriptors hold a copy."""
    old = yield from used_row_type(context, name)
    yield from change
    if old is not None and (new := (yield from used_row_type(context, name))) != old:
        tables, views, types = yield from users_of(context, old)
        if (
            users := [each.name for each in tables]
            + [each.name for each in types]
            + [each.name for each in views if not new]
        ):
            raise SqlError("0A000", f'cannot alter table "{name}" because {users[0]} uses its row type')
