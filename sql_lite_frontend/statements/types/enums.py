"""CREATE TYPE for enum types, and ALTER and DROP TYPE for all kinds.

Only RENAME VALUE has to touch rows, because they hold the labels.
"""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.arrays import elementwise
from argosy.sql.base.datatypes.builtin.enums import Enumeration, EnumType
from argosy.sql.base.datatypes.builtin.text import NAME_BYTES_MAX
from argosy.sql.base.datatypes.pg_types import is_builtin_type
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor, composite_of, nesting_depth
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.schema.enums_and_extensions import AddLabel, AlterEnum, CreateEnum, DropEnum, RenameLabel
from argosy.sql.planner.columns import column_default, stored_default
from argosy.sql.planner.stored.enums import NamedType, find_enum, load_types
from argosy.sql.statements.alter.rewrite import rewrite_table
from argosy.sql.statements.schema.comments import COMMENT_BYTES_MAX
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.types.dependents import drop_type, type_key, users_of
from argosy.sql.statements.types.uses import (
    contains_type,
    has_type,
    mentions_label,
    updated_table,
    updated_type,
    updated_view,
)
from argosy.sql.storage.catalog import Column, Table, View
from argosy.sql.storage.catalog_searches import views_reading
from argosy.sql.storage.catalog_writes import allocate_id, bump_catalog_version, put_view
from argosy.sql.storage.descriptor_encoding import encode_descriptor, spell_declared
from argosy.sql.storage.key_encoding import enum_key, user_type_key

DEFINITION_BYTES_MAX = 32 << 10  # Each column of the type holds a copy of the definition.
NESTING_MAX = 8


def create_enum(context: SchemaContext, statement: CreateEnum) -> Coro[None]:
    """Execute CREATE TYPE ... AS ENUM. Raises 42710, 42602, 23505 or 54000."""
    if statement.if_not_exists and (yield from context.transaction.get(enum_key(statement.name))):
        return
    yield from require_unused_type(context, statement.name)
    if len(set(statement.labels)) < len(statement.labels):
        raise SqlError("23505", f'enum type "{statement.name}" lists a label twice')
    type_id = yield from allocate_id(context.transaction)
    put_type(context, EnumType(type_id, statement.name, statement.labels, statement.comment))


def require_unused_type(context: SchemaContext, name: str) -> Coro[None]:
    """Raise 42710 if a type or a relation has this stored name."""
    transaction = context.transaction
    is_taken = is_builtin_type(name) or any((yield from transaction.get_many((enum_key(name), user_type_key(name)))))
    if is_taken or (yield from context.schema.kind_of(transaction, name)):
        raise SqlError("42710", f'type "{name}" already exists')


def put_type(context: SchemaContext, descriptor: NamedType) -> None:
    """Write the descriptor of a type. Raises 42602 or 54000."""
    for each in descriptor.labels if isinstance(descriptor, EnumType) else ():
        if len(each.encode()) > NAME_BYTES_MAX:
            hint = f"a label can have at most {NAME_BYTES_MAX} bytes"
            raise SqlError("42602", f'invalid enum label "{each[:80]}"', hint=hint)
    is_long = len(spell_declared(descriptor.declared).encode()) > DEFINITION_BYTES_MAX
    if is_long and isinstance(descriptor, EnumType):
        message = f"the labels of an enum type can take at most {DEFINITION_BYTES_MAX} bytes"
        raise SqlError("54000", message, hint="keep them in a table, and reference that with a foreign key")
    if is_long or nesting_depth(descriptor.declared) > NESTING_MAX:
        message = f"a type, with the types that it uses, can take {DEFINITION_BYTES_MAX} bytes and {NESTING_MAX} levels"
        raise SqlError("54000", message)
    if len(descriptor.comment.encode()) > COMMENT_BYTES_MAX:
        raise SqlError("54000", f"a comment can have at most {COMMENT_BYTES_MAX} bytes")
    context.transaction.put(type_key(descriptor), encode_descriptor(descriptor))
    bump_catalog_version(context.transaction, context.rng)


def find_user_type(context: SchemaContext, name: str) -> Coro[NamedType]:
    """Return an enum type, a composite type or a domain. Raises 42704 or 42809."""
    reference = Enumeration(0, name)
    found = find_enum(reference, (yield from load_types((reference,), context.schema, context.transaction)))
    if isinstance(found, TypeDescriptor) and found.is_row_type:
        raise SqlError("42809", f"{name} is a table's row type", hint="use ALTER TABLE or DROP TABLE")
    return found


def _changed(context: SchemaContext, old: NamedType, statement: AlterEnum) -> Coro[NamedType]:
    action, name = statement.action, statement.new_name
    if name:
        yield from require_unused_type(context, name)
        context.transaction.delete(type_key(old))
        if isinstance(old, EnumType):
            return replace(old, name=name)
        assert isinstance(old.declared, (Composite, Domain)), "no other type has such a descriptor"
        return replace(old, name=name, declared=replace(old.declared, name=name))
    if action is None:
        return old if statement.comment is None else replace(old, comment=statement.comment)
    if not isinstance(old, EnumType):
        raise SqlError("42809", f"{old.name} is not an enum")
    if isinstance(action, AddLabel) and action.if_not_exists and action.label in old.labels:
        context.state.session.notify(f'enum label "{action.label}" already exists, skipping', "42710")
        return old
    return replace(old, labels=_changed_labels(old.labels, action))


def alter_enum(context: SchemaContext, statement: AlterEnum) -> Coro[None]:
    """Execute ALTER TYPE or COMMENT ON TYPE. Raises 42704, 42710, 22023 and others."""
    old, action = (yield from find_user_type(context, statement.name)), statement.action
    if statement.is_domain and not isinstance(old.declared, Domain):
        raise SqlError("42809", f'"{statement.name}" is not a domain')
    if (new := (yield from _changed(context, old, statement))) == old:
        return
    tables, views, types = yield from users_of(context, old)
    if isinstance(action, RenameLabel):
        if types or any(composite_of(each) and contains_type(each, old) for table in tables for each in table.columns):
            raise SqlError("0A000", f'renaming a label of type "{old.name}", which another type uses, is not supported')
        yield from _require_unmentioned(context, old, action.old, tables, views)
    put_type(context, new)
    for each in types:
        put_type(context, replace(each, declared=updated_type(each.declared, old, new) or each.declared))
    for view in views:
        put_view(updated_view(view, old, new), context.transaction, context.rng)
    for table in tables:
        if isinstance(action, RenameLabel):
            yield from _relabel_rows(context, table, updated_table(table, old, new), new, action)
        else:
            context.save(table, updated_table(table, old, new))


def _changed_labels(labels: tuple[str, ...], action: AddLabel | RenameLabel) -> tuple[str, ...]:
    existing = action.old if isinstance(action, RenameLabel) else action.neighbor
    if existing is not None and existing not in labels:
        raise SqlError("22023", f'"{existing[:80]}" is not an existing enum label')
    if action.label in labels:
        raise SqlError("42710", f'enum label "{action.label}" already exists')
    if isinstance(action, RenameLabel):
        return tuple(action.label if each == existing else each for each in labels)
    position = len(labels) if existing is None else labels.index(existing) + action.after
    return (*labels[:position], action.label, *labels[position:])


def _require_unmentioned(
    context: SchemaContext, enum: NamedType, label: str, tables: list[Table], views: list[View]
) -> Coro[None]:
    """Raise 0A000 if a stored text has the label as a literal. Nothing shows whether it means the label or text."""
    owners: list[Table | View] = [*tables, *views]
    for name in [each.name for each in owners]:
        owners += yield from views_reading(context.transaction, name)
    for each in owners:
        if mentions_label(each, label):
            message = f'renaming a label of type "{enum.name}" that the definition of {each.name} uses is not supported'
            raise SqlError("0A000", message, hint="drop the view, constraint or index, and create it again afterwards")


def _relabel_rows(context: SchemaContext, old: Table, new: Table, enum: NamedType, action: RenameLabel) -> Coro[Table]:
    def with_default(column: Column) -> Column:
        if not column.default or not has_type(column, enum):
            return column
        rename = elementwise(lambda each: action.label if each == action.old else each, column.type)
        return replace(column, default=stored_default(column, rename(column_default(column).value)))

    values = {each.name: _relabeled(each, action) for each in new.columns if has_type(each, enum)}
    return rewrite_table(context, old, replace(new, columns=tuple(map(with_default, new.columns))), values)


def _relabeled(column: Column, action: RenameLabel) -> ast.Cast:
    """Return the AST of a column's new value."""

    def call(name: str, *arguments: ast.Expression) -> ast.Call:
        return ast.Call(name, arguments, -1, dialect=Dialect.POSTGRES)

    text = ast.Cast(ast.Column("", column.name), column.type, dialect=Dialect.POSTGRES)
    old, new = ast.Constant(action.old, Type.TEXT), ast.Constant(action.label, Type.TEXT)
    value = (
        call("array_replace", text, old, new) if column.type.element else call("case", call("=", text, old), new, text)
    )
    return ast.Cast(value, column.type, declared=column.declared, dialect=Dialect.POSTGRES)


def drop_enums(context: SchemaContext, statement: DropEnum) -> Coro[None]:
    """Execute DROP TYPE. CASCADE drops the columns and the views that use it. Raises 42704 or 2BP01."""
    for name in dict.fromkeys(statement.names):
        if statement.if_exists and not any(
            (yield from context.transaction.get_many((enum_key(name), user_type_key(name))))
        ):
            context.state.session.notify(f'type "{name}" does not exist, skipping')
            continue
        found = yield from find_user_type(context, name)
        if statement.is_domain and not isinstance(found.declared, Domain):
            raise SqlError("42809", f'"{name}" is not a domain')
        yield from drop_type(context, found, statement.cascade, statement.names)


def drop_enum(context: SchemaContext, name: str) -> Coro[None]:
    """Drop the type with this stored name, with CASCADE."""
    return drop_enums(context, DropEnum((name,), True, True))


def move_enum(context: SchemaContext, old: str, new: str) -> Coro[None]:
    """Give a type another stored name."""
    return alter_enum(context, AlterEnum(old, new_name=new))
