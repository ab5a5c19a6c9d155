"""The execution of an ALTER statement, one action after the other."""

from collections.abc import Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.system.qualified import bare_name, sibling_name
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.statements.alter import columns, constraints, renaming
from argosy.sql.statements.alter.column_type import set_type
from argosy.sql.statements.alter.shape import has_column
from argosy.sql.statements.definition.sequences import change_sequence
from argosy.sql.statements.routines.triggers import set_triggers
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog import Table, all_tables


def alter(context: SchemaContext, statement: changes.Alter) -> Coro[None]:
    """Execute ALTER TABLE, ALTER VIEW or ALTER INDEX. As in PostgreSQL, ALTER TABLE can rename any relation."""
    target, actions = statement.target, statement.actions
    kind = yield from context.schema.kind_of(context.transaction, target.name)
    takes_any_relation = (
        context.rules.alters_any_relation and statement.kind == "table" and all(map(_renames_relation, actions))
    )
    if statement.kind == "index" or (takes_any_relation and not kind and (yield from _table_of_index(context, target))):
        yield from _alter_index(context, statement)
    elif takes_any_relation and kind == "sequence":
        for action in actions:
            assert isinstance(action, changes.Rename), "every action renames the relation"
            yield from change_sequence(
                target.name, (("name", sibling_name(target.name, action.name.name)),), context.state, context.rng
            )
    elif not kind and statement.if_exists:
        context.state.session.notify(f'relation "{target.name}" does not exist, skipping')
    elif not kind or (statement.kind == "view" and kind != "view"):
        raise (yield from context.missing(statement.kind, target, UNKNOWN_TABLE_HINT))
    else:
        yield from _alter_relation(context, target, actions)


def _alter_relation(context: SchemaContext, target: ast.TableName, actions: Sequence[changes.Action]) -> Coro[None]:
    for action in actions:
        view = yield from context.schema.view(context.transaction, target.name)
        if view is not None and isinstance(action, changes.Rename) and action.kind != "constraint":
            yield from renaming.rename_in_view(context, view, action.member, action.name)
        else:
            yield from _apply(context, (yield from context.table(target)), action)


def _renames_relation(action: changes.Action) -> bool:
    return isinstance(action, changes.Rename) and action.member is None


def _table_of_index(context: SchemaContext, target: ast.TableName) -> Coro[Table | None]:
    found = yield from context.schema.index(context.transaction, target.name)
    tables = [found[0]] if found else (yield from all_tables(context.transaction))
    return next(
        (each for each in tables if found or sibling_name(each.name, each.primary_key_constraint) == target.name), None
    )


def _alter_index(context: SchemaContext, statement: changes.Alter) -> Coro[None]:
    target = statement.target
    table = yield from _table_of_index(context, target)
    if table is None and not statement.if_exists:
        raise SqlError("42704", f"index {target.name} does not exist", target.location)
    for action in statement.actions:
        assert isinstance(action, changes.Rename), "an index can only be renamed"
        if table is not None:
            yield from renaming.rename_constraint(context, table, ast.Column("", bare_name(target.name)), action.name)


def _apply(context: SchemaContext, table: Table, action: changes.Action) -> Coro[object]:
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
            return set_type(context, table, action)
    if action.member is None:
        return renaming.rename_table(context, table, action.name)
    rename = renaming.rename_column if action.kind == "column" else renaming.rename_constraint
    return rename(context, table, action.member, action.name)


def _add(context: SchemaContext, table: Table, action: changes.Add) -> Coro[None]:
    elements = action.elements
    for definition in elements.columns:
        if action.if_not_exists and has_column(table, definition.name):
            message = f'column "{definition.name}" of relation "{table.name}" already exists, skipping'
            context.state.session.notify(message, "42701")
            return
        table = yield from columns.add_column(context, table, definition)
    if elements.primary_key:
        table = yield from constraints.add_primary_key(context, table, elements.primary_key, elements.primary_key_name)
    for index in elements.indexes:
        table = yield from constraints.add_unique(context, table, index)
    for check in elements.checks:
        table = yield from constraints.add_check_constraint(context, table, check, not action.not_valid)
    for key in elements.foreign_keys:
        table = yield from constraints.add_reference(context, table, key, not action.not_valid)
