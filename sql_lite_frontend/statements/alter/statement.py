"""The execution of an ALTER statement.

PostgreSQL runs the actions of one ALTER TABLE in passes: by kind, and as written within a kind.
"""

from collections.abc import Sequence
from dataclasses import replace
from enum import IntEnum, auto

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.system.qualified import bare_name, sibling_name
from argosy.sql.executor.undo import ON_ROLLBACK, Effect
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.statements.alter import renaming
from argosy.sql.statements.alter.actions import apply_action
from argosy.sql.statements.alter.column_type import set_types
from argosy.sql.statements.alter.columns import drop_column_dependents
from argosy.sql.statements.alter.rebuild import set_bucket_count
from argosy.sql.statements.alter.shape import has_column
from argosy.sql.statements.definition.sequences import change_sequence
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.catalog_searches import table_with_primary_key

# The prefixes of the SQLSTATEs that object to a definition, and not to the table's rows.
DEFINITION_ERRORS = ("0A", "2B", "42", "55000")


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
    elif context.rules.alters_in_passes and len(actions) > 1:
        yield from _alter_in_either_order(context, target, actions)
    else:
        yield from _alter_as_written(context, target, actions)


def _alter_in_either_order(
    context: SchemaContext, target: ast.TableName, actions: Sequence[changes.Action]
) -> Coro[None]:
    """Run the actions in PostgreSQL's passes. If they make no sense in that order, try the written one.

    PostgreSQL refuses a statement such as `ADD c int DEFAULT 1, ALTER c DROP DEFAULT`, but Argosy accepts it.
    """
    try:
        yield from context.state.atomically(_alter_in_passes(context, target, actions), ON_ROLLBACK | {Effect.NOTICES})
    except SqlError as error:
        if not error.state.startswith(DEFINITION_ERRORS):
            raise
        try:
            yield from _alter_as_written(context, target, actions)
        except SqlError as second:
            raise (error if second.state.startswith(DEFINITION_ERRORS) else second) from None


def _alter_as_written(context: SchemaContext, target: ast.TableName, actions: Sequence[changes.Action]) -> Coro[None]:
    for action in actions:
        view = yield from context.schema.view(context.transaction, target.name)
        if view is not None and isinstance(action, changes.Rename) and action.kind != "constraint":
            yield from renaming.rename_in_view(context, view, action.member, action.name)
        else:
            yield from apply_action(context, (yield from context.table(target)), action)


def _renames_relation(action: changes.Action) -> bool:
    return isinstance(action, changes.Rename) and action.member is None


def _table_of_index(context: SchemaContext, target: ast.TableName) -> Coro[Table | None]:
    found = yield from context.schema.index(context.transaction, target.name)
    return found[0] if found else (yield from table_with_primary_key(context.transaction, target.name))


def _alter_index(context: SchemaContext, statement: changes.Alter) -> Coro[None]:
    target = statement.target
    table = yield from _table_of_index(context, target)
    if table is None and not statement.if_exists:
        raise SqlError("42704", f"index {target.name} does not exist", target.location)
    if table is None:
        return
    name = bare_name(target.name)
    for action in statement.actions:
        if isinstance(action, changes.SetBucketCount):
            table = yield from context.current(table)
            index = next((each for each in table.indexes if each.name == name), table.primary_index)
            yield from set_bucket_count(context, table, index, action.count)
        else:
            assert isinstance(action, changes.Rename), "an index has no other actions"
            yield from renaming.rename_constraint(context, table, ast.Column("", name), action.name)


class _Pass(IntEnum):
    """The kinds of actions, in the order in which they run."""

    DROP = auto()
    TYPE = auto()
    COLUMN = auto()
    NOT_NULL = auto()
    ADOPTED_INDEX = auto()
    INDEX = auto()
    DEFAULT = auto()
    CONSTRAINT = auto()
    OTHER = auto()


def _alter_in_passes(context: SchemaContext, target: ast.TableName, actions: Sequence[changes.Action]) -> Coro[None]:
    """Execute the actions of an ALTER TABLE."""
    drops = [each for each in actions if _pass_of(each) is _Pass.DROP]
    types = [each for each in actions if isinstance(each, changes.SetType)]
    yield from _drop_and_change_types(context, target, drops, types)
    later: list[changes.Action] = []
    for action in actions:
        if isinstance(action, changes.Add) and action.elements.columns:
            later += yield from _add_bare_column(context, target, action)
    later += [each for each in actions if _pass_of(each) > _Pass.COLUMN]
    for action in sorted(later, key=_pass_of):
        yield from apply_action(context, (yield from context.table(target)), action)


def _pass_of(action: changes.Action) -> _Pass:
    match action:
        case (
            changes.DropMember()
            | changes.SetDefault(default=None)
            | changes.SetNotNull(not_null=False)
            | changes.SetIdentity(action="drop")
        ):
            return _Pass.DROP
        case changes.SetType():
            return _Pass.TYPE
        case changes.Add(elements) if elements.columns:
            return _Pass.COLUMN
        case changes.Add(elements):
            return _Pass.INDEX if elements.primary_key or elements.indexes else _Pass.CONSTRAINT
        case changes.SetNotNull():
            return _Pass.NOT_NULL
        case changes.AdoptIndex():
            return _Pass.ADOPTED_INDEX
        case changes.SetDefault() | changes.SetIdentity(action="add"):
            return _Pass.DEFAULT
    return _Pass.OTHER


def _drop_and_change_types(
    context: SchemaContext, target: ast.TableName, drops: Sequence[changes.Action], types: Sequence[changes.SetType]
) -> Coro[None]:
    """Run the first two passes. A dropped column that a USING reads stays until the rows are converted."""
    read = {column.name for each in types for column in find_nodes(each.using, ast.Column)}
    read -= {each.column.name for each in types}
    postponed: list[changes.Action] = []
    for action in drops:
        table = yield from context.table(target)
        if isinstance(action, changes.DropMember) and action.kind == "column" and action.member.name in read:
            yield from drop_column_dependents(context, table, action)
            postponed.append(action)
        else:
            yield from apply_action(context, table, action)
    if types:
        yield from set_types(context, (yield from context.table(target)), types)
    for action in postponed:
        yield from apply_action(context, (yield from context.table(target)), action)


def _add_bare_column(context: SchemaContext, target: ast.TableName, action: changes.Add) -> Coro[list[changes.Action]]:
    """Add a column, and return the actions that add its constraints."""
    table = yield from context.table(target)
    elements = action.elements
    (column,) = elements.columns
    bare = replace(elements, primary_key=(), indexes=(), checks=(), foreign_keys=())
    yield from apply_action(context, table, replace(action, elements=bare))
    if has_column(table, column.name):  # IF NOT EXISTS has skipped the column.
        return []
    indexes = replace(elements, columns=(), checks=(), foreign_keys=())
    others = replace(elements, columns=(), primary_key=(), indexes=())
    return [changes.Add(indexes), changes.Add(others)]
