"""CREATE, ALTER and DROP TRIGGER, and ALTER TABLE ... ENABLE TRIGGER."""

from collections.abc import Iterable
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.types import Type
from argosy.sql.executor.privileges import is_limited
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes, routines
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.columns import column_position
from argosy.sql.planner.routines.functions import TRIGGER
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.statements.routines.functions import find_function, qualified_expression
from argosy.sql.statements.schema.clock_words import with_clock_words, with_fixed_clock
from argosy.sql.statements.schema.comments import COMMENT_BYTES_MAX
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.views import bind_query
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.catalog_writes import allocate_id
from argosy.sql.storage.routines import Trigger

TRIGGERS_MAX = 256


def _save(context: SchemaContext, table: Table, triggers: Iterable[Trigger]) -> None:
    ordered = tuple(sorted(triggers, key=attrgetter("name")))
    for first, second in pairwise(ordered):
        if first.name == second.name:
            raise SqlError("42710", f'trigger "{first.name}" for relation "{bare_name(table.name)}" already exists')
    if len(ordered) > TRIGGERS_MAX:
        raise SqlError("54000", f"a table can have at most {TRIGGERS_MAX} triggers")
    context.save(table, replace(table, triggers=ordered))


def _missing(name: str, table: str) -> SqlError:
    return SqlError("42704", f'trigger "{name}" for table "{bare_name(table)}" does not exist')


def create_trigger(context: SchemaContext, statement: routines.CreateTrigger) -> Coro[None]:
    """Execute CREATE TRIGGER. Raises 42710, 42883, 42P17 and the errors of its condition."""
    if (yield from context.schema.view(context.transaction, statement.table.name)):
        raise SqlError("0A000", "a trigger on a view is not supported")
    table = yield from context.table(statement.table)
    routine = yield from find_function(context, routines.Signature(statement.function, ()))
    if routine.result_oid != TRIGGER.oid:
        raise SqlError("42P17", f"function {routine.name} must return type trigger")
    if statement.for_each_row and "TRUNCATE" in statement.events:
        raise SqlError("0A000", "TRUNCATE FOR EACH ROW triggers are not supported")
    if condition := (yield from qualified_expression(context, statement.condition)):
        yield from _check_condition(context, statement, parse_stored_expression(condition))
        if marked := with_clock_words(parse_stored_expression(condition)):
            yield from _check_condition(context, statement, marked)
            condition = with_fixed_clock(condition, marked, context.state.environment())
    trigger = Trigger(
        (yield from allocate_id(context.transaction)),
        statement.name,
        routine.id,
        statement.is_before,
        statement.events,
        statement.for_each_row,
        tuple(table.columns[column_position(table, each)].id for each in statement.columns),
        condition,
        statement.arguments,
    )
    _save(
        context,
        table,
        (*(each for each in table.triggers if each.name != trigger.name or not statement.replace), trigger),
    )


def _check_condition(
    context: SchemaContext, statement: routines.CreateTrigger, condition: ast.Expression
) -> Coro[None]:
    """Bind WHEN over the rows that the trigger has. Raises 42P17 and the errors of binding."""
    rows = {each.table or each.name for each in find_nodes(condition, ast.Column)} | {
        each.table for each in find_nodes(condition, ast.Star)
    }
    for row, event in (("old", "INSERT"), ("new", "DELETE")):
        if row in rows and (event in statement.events or not statement.for_each_row):
            raise SqlError("42P17", f"the WHEN condition of this trigger cannot reference {row.upper()} values")
    old, new = (replace(statement.table, alias=each) for each in ("old", "new"))
    outputs = (ast.SelectItem(ast.Constant(True, Type.BOOLEAN), ""),)
    try:
        yield from bind_query(
            context, ast.Select(outputs, old, (ast.Join("inner", new, None),), condition, dialect=context.dialect)
        )
    except SqlError as error:
        error.offset = None
        raise


def change_trigger(context: SchemaContext, statement: routines.ChangeTrigger) -> Coro[None]:
    """Drop or rename a trigger, or set its comment. Raises 42704, 42710 or 42P01."""
    table = yield from context.schema.table(context.transaction, statement.table.name)
    old = next((each for each in (table.triggers if table else ()) if each.name == statement.name), None)
    if old is None and statement.if_exists:
        context.state.session.notify(f"{_missing(statement.name, statement.table.name).message}, skipping")
        return
    table = yield from context.table(statement.table)
    if old is None:
        raise _missing(statement.name, table.name)
    if len((statement.comment or "").encode()) > COMMENT_BYTES_MAX:
        raise SqlError("54000", f"a comment can have at most {COMMENT_BYTES_MAX} bytes")
    kept = [each for each in table.triggers if each.id != old.id]
    if statement.comment is not None:
        kept.append(replace(old, comment=statement.comment))
    elif statement.new_name:
        kept.append(replace(old, name=statement.new_name))
    _save(context, table, kept)


def set_triggers(context: SchemaContext, table: Table, action: changes.SetTriggers) -> Coro[None]:
    """Enable or disable triggers, with ALL also the foreign keys. As in PostgreSQL, enabling those checks no rows."""
    if action.name and all(each.name != action.name for each in table.triggers):
        raise _missing(action.name, table.name)
    triggers = (
        replace(each, firing=action.firing) if action.name in ("", each.name) else each for each in table.triggers
    )
    disabled = action.firing == "D" if action.includes_foreign_keys else table.triggers_disabled
    if disabled and not table.triggers_disabled and is_limited(context.state):
        if table.foreign_keys or (yield from context.schema.referencing(context.transaction, table.name)):
            message = f'permission denied to disable the foreign keys of table "{bare_name(table.name)}"'
            raise SqlError("42501", message, hint="use DISABLE TRIGGER USER, or ask an admin")
        disabled = False  # Later foreign keys must be enforced.
    if (new := replace(table, triggers=tuple(triggers), triggers_disabled=disabled)) != table:
        context.save(table, new)
