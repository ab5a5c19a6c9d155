"""The execution of one action of ALTER TABLE."""

from contextlib import suppress
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.parser.schema import changes
from argosy.sql.statements.alter import columns, constraints, renaming
from argosy.sql.statements.alter.column_type import set_types
from argosy.sql.statements.alter.rebuild import set_bucket_count
from argosy.sql.statements.alter.shape import has_column
from argosy.sql.statements.privileges import users
from argosy.sql.statements.routines.triggers import set_triggers
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog import Table
from argosy.txn.protocol.errors import PermissionDenied


def apply_action(context: SchemaContext, table: Table, action: changes.Action) -> Coro[object]:
    """Execute an action on the table, whose descriptor must be current."""
    match action:
        case changes.Add():
            return _add(context, table, action)
        case changes.DropMember("column"):
            return columns.drop_column(context, table, action)
        case changes.DropMember():
            return constraints.drop_constraint(context, table, action)
        case changes.AdoptIndex():
            return constraints.adopt_index(context, table, action)
        case changes.SetDeferrable():
            return constraints.set_deferrable(context, table, action)
        case changes.SetTriggers():
            return set_triggers(context, table, action)
        case changes.Validate(constraint):
            return constraints.validate_constraint(context, table, constraint)
        case changes.SetDefault():
            return columns.set_default(context, table, action)
        case changes.SetNotNull():
            return columns.set_not_null(context, table, action)
        case changes.SetIdentity():
            return columns.set_identity(context, table, action)
        case changes.SetType():
            return set_types(context, table, (action,))
        case changes.SetRowSecurity(is_enabled):
            return _set_row_security(context, table, is_enabled)
        case changes.SetBucketCount(count):
            return set_bucket_count(context, table, table.primary_index, count)
    if action.member is None:
        return renaming.rename_table(context, table, action.name)
    rename = renaming.rename_column if action.kind == "column" else renaming.rename_constraint
    return rename(context, table, action.member, action.name)


def _set_row_security(context: SchemaContext, table: Table, is_enabled: bool) -> Coro[None]:
    with suppress(PermissionDenied):  # Without a gateway, only an admin can read the users.
        if is_enabled:
            yield from users.fetch_users(context.state)
            users.warn_if_unenforced(context.state, [PUBLIC])
    if table.row_security != is_enabled:
        context.save(table, replace(table, row_security=is_enabled))


def _add(context: SchemaContext, table: Table, action: changes.Add) -> Coro[None]:
    elements = action.elements
    for definition in elements.columns:
        if action.if_not_exists and has_column(table, definition.name):
            message = f'column "{definition.name}" of relation "{table.name}" already exists, skipping'
            context.state.session.notify(message, "42701")
            return
        table = yield from columns.add_column(context, table, definition)
    if elements.primary_key:
        table = yield from constraints.add_primary_key(
            context, table, elements.primary_key, elements.primary_key_name, elements.bucket_count
        )
    for index in elements.indexes:
        table = yield from constraints.add_unique(context, table, index)
    for check in elements.checks:
        table = yield from constraints.add_check_constraint(context, table, check, not action.not_valid)
    for key in elements.foreign_keys:
        table = yield from constraints.add_reference(context, table, key, not action.not_valid)
