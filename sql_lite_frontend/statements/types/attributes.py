"""ALTER TYPE for the fields of a composite type. Adding or dropping one rewrites the tables that store the type."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import ENUM_ARRAY_OFFSET
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor, nested_types, record_type, reshaper
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.parser import ast
from argosy.sql.parser.schema.enums_and_extensions import AlterEnum, AttributeChange
from argosy.sql.planner.binding.composites import RESHAPE
from argosy.sql.planner.columns import column_default, stored_default
from argosy.sql.planner.stored.enums import references_in
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.statements.alter.rewrite import rewrite_table
from argosy.sql.statements.alter.shape import with_column
from argosy.sql.statements.routines.functions import callers_through_type
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import column_names
from argosy.sql.statements.schema.views import views_using
from argosy.sql.statements.types.composites import check_fields
from argosy.sql.statements.types.dependents import Users, users_of
from argosy.sql.statements.types.enums import find_user_type, put_type
from argosy.sql.statements.types.uses import contains_type, table_texts, updated_table, updated_type
from argosy.sql.storage.descriptors import Table


def alter_attributes(context: SchemaContext, statement: AlterEnum) -> Coro[None]:
    """Execute the changes, those that drop a field first. Raises 42809, 42703, 42701, 42P16 or 0A000."""
    for change in sorted(statement.attributes, key=lambda each: each.definition is not None):
        old = yield from find_user_type(context, statement.name)
        if not isinstance(old, TypeDescriptor) or not isinstance(old.declared, Composite):
            raise SqlError("42809", f'"{old.name}" is not a composite type')
        if change.old and change.old not in old.declared.positions:
            message = f'column "{change.old}" of relation "{old.name}" does not exist'
            if not change.if_exists:
                raise SqlError("42703", message)
            context.state.session.notify(f"{message}, skipping")
        else:
            yield from _replace_type(context, old, replace(old, declared=_changed(old.declared, change)), change)


def _changed(kind: Composite, change: AttributeChange) -> Composite:
    fields = [ast.ColumnDef(each.name, each.type, False, None, declared=each.declared) for each in kind.members]
    position = kind.positions.get(change.old, len(fields))
    if change.new_name:
        fields[position] = replace(fields[position], name=change.new_name)
    else:
        fields[position : position + 1] = [change.definition] if change.definition else []
    if any(part.id == kind.id for each in fields for part in nested_types(each.declared)):
        raise SqlError("42P16", f"composite type {kind.name} cannot be made a member of itself")
    check_fields(fields)
    return record_type(((each.name, each) for each in fields), kind.id, kind.name)


def _replace_type(
    context: SchemaContext, old: TypeDescriptor, new: TypeDescriptor, change: AttributeChange
) -> Coro[None]:
    users = yield from users_of(context, old)
    if users.tables and change.old and change.definition:
        raise SqlError("0A000", f'cannot alter type "{old.name}" because table "{users.tables[0].name}" uses it')
    for name in (yield from _users_in_expressions(context, old, users)):
        message = f'changing the fields of type "{old.name}", which the definition of {name} uses, is not supported'
        raise SqlError(
            "0A000", message, hint="drop that view, constraint, index or default, and create it again afterwards"
        )
    put_type(context, new)
    for each in users.types:
        put_type(context, replace(each, declared=updated_type(each.declared, old, new) or each.declared))
    for table in users.tables:
        if change.new_name:
            context.save(table, updated_table(table, old, new))
        else:
            yield from _reshape_rows(context, table, updated_table(table, old, new))


def _users_in_expressions(context: SchemaContext, kind: TypeDescriptor, users: Users) -> Coro[list[str]]:
    """Return the objects whose stored texts may name or count the fields, and would then lose their meaning."""
    names = []
    for each in (kind, *users.types):
        names += [view.name for view in (yield from users_of(context, each)).views]
        if isinstance(each.declared, Domain) and (each.declared.checks or each.declared.default):
            names.append(each.name)
    ids = [each.id for each in (kind, *users.types)] + [each.id for each in users.tables]
    oids = [FIRST_OBJECT_OID + each + offset for each in ids for offset in (0, ENUM_ARRAY_OFFSET)]
    names += yield from callers_through_type(context, oids)
    for table in users.tables:
        texts = [*table_texts(table), *(each.condition for each in table.triggers if each.condition)]
        read = set[str]().union(*map(column_names, texts))
        casts = {each.name for text in texts for each in references_in(parse_stored_expression(text))}
        for column in (each for each in table.columns if contains_type(each, kind)):
            names += [view.name for view in (yield from views_using(context, table, column))]
            if column.name in read or column.default_text or column.generated or kind.name in casts:
                names.append(table.name)
    return names


def _reshape_rows(context: SchemaContext, old: Table, new: Table) -> Coro[Table]:
    values: dict[str, ast.Expression] = {}
    for position, (before, after) in enumerate(zip(old.columns, new.columns, strict=True)):
        if before == after:
            continue
        arguments = ast.Column("", before.name), ast.Constant(None, after.type, declared=after.declared)
        values[before.name] = ast.Call(RESHAPE, arguments, dialect=Dialect.POSTGRES)
        if before.default:
            default = stored_default(after, reshaper(before, after)(column_default(before).value))
            new = with_column(new, position, replace(after, default=default, default_source=""))
    return rewrite_table(context, old, new, values)
