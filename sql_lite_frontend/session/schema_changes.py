"""Dispatch of schema changes, and CREATE TABLE ... AS."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.user_types import composite_of
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.system.extensions import EXTENSION_FUNCTIONS
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.executor.builder import compile_plan
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.undo import Effect
from argosy.sql.executor.writes.command import Command
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.schema import changes, enums_and_extensions, namespaces, routines
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binding.clock import refuse_host_zone
from argosy.sql.planner.binding.site import UnboundCallError
from argosy.sql.planner.routines.functions import load_functions
from argosy.sql.planner.stored.enums import load_types, references_in, resolve_enums
from argosy.sql.session.planning import parameter_types, prepare_statement
from argosy.sql.session.routines.dependencies import keeping_bodies_valid, plan_sql
from argosy.sql.statements.definition.table import create_table
from argosy.sql.statements.namespaces.definitions import resolve_definition
from argosy.sql.statements.namespaces.statements import (
    alter_schema,
    create_schema,
    drop_schemas,
    drop_temporary,
    set_schema,
)
from argosy.sql.statements.privileges.tracking import start_tracking
from argosy.sql.statements.routines.functions import alter_function, create_function, drop_functions
from argosy.sql.statements.routines.triggers import change_trigger, create_trigger
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.key_forms import with_key_forms
from argosy.sql.statements.schema.spelling import adopt_references
from argosy.sql.statements.types.composites import create_type
from argosy.sql.statements.types.dependents import keeping_row_type, note_row_type_uses, release_row_types
from argosy.sql.statements.types.enums import alter_enum, create_enum, drop_enums
from argosy.sql.statements.types.extensions import create_extension, drop_extensions
from argosy.sql.storage.key_encoding import row_type_use_key, table_prefix
from argosy.sql.storage.login_settings import require_room
lazy from argosy.sql.statements.alter.constraints import add_unique
lazy from argosy.sql.statements.alter.statement import alter
lazy from argosy.sql.statements.definition.copies import copy_indexes_and_comments, expand_likes
lazy from argosy.sql.statements.definition.sequences import alter_sequence, create_sequence, drop_sequences
lazy from argosy.sql.statements.index import create_index
lazy from argosy.sql.statements.reindex import reindex
lazy from argosy.sql.statements.schema.comments import set_comment
lazy from argosy.sql.statements.schema.removal import drop, truncate
lazy from argosy.sql.statements.schema.views import bind_query, create_view, result_columns
lazy from argosy.sql.statements.types.attributes import alter_attributes

_TYPE_CHANGES: dict[type, Callable[[SchemaContext, Any], Coro[None]]] = {
    routines.CreateFunction: partial(create_function, plan=plan_sql),
    routines.AlterFunction: alter_function,
    routines.DropFunction: drop_functions,
    routines.CreateTrigger: create_trigger,
    routines.ChangeTrigger: change_trigger,
    namespaces.CreateSchema: create_schema,
    namespaces.DropSchema: drop_schemas,
    namespaces.AlterSchema: alter_schema,
    namespaces.SetSchema: set_schema,
    namespaces.DropTemporary: drop_temporary,
    enums_and_extensions.CreateEnum: create_enum,
    enums_and_extensions.CreateType: create_type,
    enums_and_extensions.AlterEnum: alter_enum,
    enums_and_extensions.DropEnum: drop_enums,
    enums_and_extensions.CreateExtension: create_extension,
    enums_and_extensions.DropExtension: drop_extensions,
}


def change_schema(parsed: CachedStatement, params: tuple[Any, ...], context: SchemaContext) -> Coro[int]:
    """Execute a schema change. Returns the number of rows that CREATE TABLE ... AS stored, and otherwise -1."""
    try:
        return (yield from keeping_bodies_valid(context, parsed.statement, _change(parsed, params, context)))
    except UnboundCallError as error:
        unbound = error.with_traceback(None)
    stored = (yield from load_functions(context.schema, context.transaction)).bare_names
    called = bare_name(unbound.message.removeprefix("function ").partition("(")[0].replace(".", SEPARATOR))
    if called not in stored or isinstance(parsed.statement, (changes.CreateView, changes.CreateTableAs)):
        try:
            raise unbound
        finally:
            del unbound  # The error's traceback refers to this frame.
    raise _misplaced_call(called, unbound.offset)


def _misplaced_call(name: str, location: int | None) -> SqlError:
    hint = "a query, a view, a trigger, USING and the default of a new row can call it; check the argument types"
    return SqlError("0A000", f"calling the stored function {name} is not supported here", location, hint)


def _check_row_expressions(statement: object, context: SchemaContext) -> Coro[None]:
    """Refuse a call that would mean something else in a check, an index or a generated column than in a query."""
    generated = [each.generated for each in find_nodes(statement, ast.ColumnDef)]
    index = statement if isinstance(statement, changes.CreateIndex) else None
    for call in find_nodes((*find_nodes(statement, ast.CheckDef), *generated, index), ast.Call):
        if call.dialect is Dialect.ARGOSY:
            refuse_host_zone(call)
        elif call.schema == PUBLIC or call.name in EXTENSION_FUNCTIONS:
            functions = yield from load_functions(context.schema, context.transaction)
            if call.name in functions.replaced or (call.schema == PUBLIC and call.name in functions.by_name):
                raise _misplaced_call(call.name, call.location)


def _change(parsed: CachedStatement, params: tuple[Any, ...], context: SchemaContext) -> Coro[int]:
    tracker = yield from start_tracking(context)
    parsed = replace(parsed, statement=(yield from resolve_definition(context, parsed.statement)))
    if tracker is None:
        return (yield from _dispatch(parsed, params, context))
    yield from tracker.authorize(parsed.statement)
    count = yield from _dispatch(parsed, params, context)
    yield from tracker.finish(parsed.statement)
    return count


def _dispatch(parsed: CachedStatement, params: tuple[Any, ...], context: SchemaContext) -> Coro[int]:
    yield from _check_row_expressions(parsed.statement, context)
    if references := references_in(parsed.statement):
        types = yield from load_types(references, context.schema, context.transaction)
        note_row_type_uses(context, references, types)
        parsed = replace(parsed, statement=resolve_enums(parsed.statement, types))
    match statement := parsed.statement:
        case ast.CreateTable():
            yield from _create_table(context, statement)
        case changes.CreateTableLike():
            if (yield from _create_table(context, (yield from expand_likes(context, statement)))):
                yield from copy_indexes_and_comments(context, statement)
        case ast.CreateSequence():
            yield from create_sequence(statement, context.state, context.rng)
        case ast.AlterSequence():
            yield from alter_sequence(statement, context.state, context.rng)
        case ast.DropSequence():
            yield from drop_sequences(statement, context.state, context.rng)
        case changes.Alter():
            yield from keeping_row_type(context, statement.target.name, alter(context, statement))
        case changes.CreateTableAs():
            return (yield from _create_table_as(context, parsed, params))
        case changes.CreateIndex():
            yield from create_index(context, statement)
        case changes.Reindex():
            yield from reindex(context, statement)
        case changes.CreateView():
            yield from create_view(context, statement)
        case changes.Drop():
            yield from release_row_types(context, statement)
            yield from drop(context, statement)
        case changes.Truncate():
            yield from truncate(context, statement)
        case changes.Comment():
            yield from set_comment(context, statement)
        case enums_and_extensions.AlterEnum() if statement.attributes:
            yield from alter_attributes(context, statement)
        case changes.NoChange(notice):
            context.state.session.notify(notice)
        case _:
            yield from _TYPE_CHANGES[type(statement)](context, statement)
    return -1


def _create_table(context: SchemaContext, statement: ast.CreateTable) -> Coro[bool]:
    """Create a table, whose storage is unpublished until the commit. Returns whether it is new."""
    schema, transaction, name = context.schema, context.transaction, statement.table.name
    old = yield from schema.table(transaction, name)
    if old is None:
        yield from require_room(transaction.database)
    for key in statement.foreign_keys if old is None and not context.rules.accepts_sqlite_scripts else ():
        if key.parent.name != name:  # Only SQLite's scripts reference a table that they create later.
            yield from context.table(key.parent)
    exclusions = [each for each in statement.indexes if isinstance(each, changes.ExclusionDef)]
    statement = replace(statement, indexes=tuple(each for each in statement.indexes if each not in exclusions))
    yield from create_table(statement, context.state, context.rng, context.rules.shortens_names)
    new = None if old is not None else (yield from schema.table(transaction, name))
    if new is not None:
        yield from context.loading.add_table(table_prefix(new.storage_id), new)
        if (formed := (yield from with_key_forms(context, new))) != new:
            new = context.save(new, formed)
        for each in exclusions:
            new = yield from add_unique(context, new, each)
        yield from adopt_references(context, new)
        if statement.on_commit in ("drop", "delete rows"):
            context.state.undo.put(Effect.WRITES, context.state.session.on_commit, new.id, statement.on_commit)
    return new is not None


def _create_table_as(context: SchemaContext, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[int]:
    statement: changes.CreateTableAs = parsed.statement
    param_types = parsed.param_types or parameter_types(params)
    query, _ = yield from bind_query(context, statement.query, param_types, parsed.param_spec.positions)
    columns = tuple(
        ast.ColumnDef(each.name, each.type, False, None, declared=each.declared)
        for each in result_columns(context, query, statement.query, statement.columns, statement.table.location)
    )
    for each in columns:  # The whole row of a table can become a column.
        if composite := composite_of(each):
            context.transaction.put(row_type_use_key(composite.id), b"")
    definition = ast.CreateTable(
        statement.table,
        columns,
        (),
        statement.if_not_exists,
        on_commit=statement.on_commit,
        bucket_count=statement.bucket_count,
    )
    created = yield from _create_table(context, definition)
    if not created or not statement.with_data:
        return -1
    insert = yield from prepare_statement(
        ast.Insert(statement.table, (), (), statement.query),
        parsed.param_spec,
        context.schema,
        context.state,
        param_types,
    )
    run = compile_plan(insert).run(params, Command(context.state, context.schema, insert))
    return (yield from with_calls(run, insert, context.schema, context.state)).row_count
