"""The order in which PostgreSQL runs the actions of one ALTER TABLE: by kind, and as written within a kind."""

from collections.abc import Sequence
from dataclasses import replace
from enum import IntEnum, auto

from argosy.node.base.coroutine import Coro
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.statements.alter.actions import apply_action
from argosy.sql.statements.alter.column_type import set_types
from argosy.sql.statements.alter.columns import drop_column_dependents
from argosy.sql.statements.alter.shape import has_column
from argosy.sql.statements.schema.context import SchemaContext


class Pass(IntEnum):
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


def alter_in_passes(context: SchemaContext, target: ast.TableName, actions: Sequence[changes.Action]) -> Coro[None]:
    """Execute the actions of an ALTER TABLE."""
    drops = [each for each in actions if _pass_of(each) is Pass.DROP]
    types = [each for each in actions if isinstance(each, changes.SetType)]
    yield from _drop_and_change_types(context, target, drops, types)
    later: list[changes.Action] = []
    for action in actions:
        if isinstance(action, changes.Add) and action.elements.columns:
            later += yield from _add_bare_column(context, target, action)
    later += [each for each in actions if _pass_of(each) > Pass.COLUMN]
    for action in sorted(later, key=_pass_of):
        yield from apply_action(context, (yield from context.table(target)), action)


def _pass_of(action: changes.Action) -> Pass:
    match action:
        case (
            changes.DropMember()
            | changes.SetDefault(default=None)
            | changes.SetNotNull(not_null=False)
            | changes.SetIdentity(action="drop")
        ):
            return Pass.DROP
        case changes.SetType():
            return Pass.TYPE
        case changes.Add(elements) if elements.columns:
            return Pass.COLUMN
        case changes.Add(elements):
            return Pass.INDEX if elements.primary_key or elements.indexes else Pass.CONSTRAINT
        case changes.SetNotNull():
            return Pass.NOT_NULL
        case changes.AdoptIndex():
            return Pass.ADOPTED_INDEX
        case changes.SetDefault() | changes.SetIdentity(action="add"):
            return Pass.DEFAULT
    return Pass.OTHER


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
