"""Dispatch of the statements that have no cached plan: schema changes, EXPLAIN and SHOW."""

from dataclasses import replace
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import APPLICATIONS_VERSION, ROUTINES_VERSION
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError, shown
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import compile_plan
from argosy.sql.executor.generation.restarts import lock_restarted_counters
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.locks import (
    TABLE_MODES,
    is_lockable,
    lock_table,
    lock_written_descriptors,
)
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.command import Command
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.schema.changes import CreateTableAs
from argosy.sql.parser.schema.enums_and_extensions import CreateExtension, CreateType, TypeChange
from argosy.sql.parser.schema.namespaces import CreateSchema
from argosy.sql.parser.schema.routines import CreateFunction, CreateTrigger
from argosy.sql.parser.utility.postgres_ast import Listen, Maintenance, Notify
from argosy.sql.planner.plan import PreparedPlan
from argosy.sql.session.loading import schema_context
from argosy.sql.session.planned import parameter_types, prepare_statement
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.session.schema_changes import change_schema
from argosy.sql.session.versions import creates_non_finite, require_postgres_version
from argosy.sql.statements.definition.foreign_keys import ORPHAN_COLUMNS, find_orphans, set_constraints
from argosy.sql.statements.explain import Profiler, count_rows, format_plan, locate_scans
from argosy.sql.statements.maintenance import maintain
from argosy.sql.statements.schema.spelling import respelled_text
from argosy.sql.statements.schema.writers import lock_changed_tables
from argosy.sql.statements.show import SHOW_COLUMNS, execute_show
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import CATALOG_TABLE_ID, table_prefix
from argosy.sql.storage.versions import needs_postgres_version

TEXT = TypeInfo(Type.TEXT)


def execute_utility(
    parsed: CachedStatement, params: tuple[Any, ...], engine: EngineResources, state: TransactionState
) -> Coro[Result]:
    """Execute a schema change, EXPLAIN, SHOW or a statement about notifications."""
    if isinstance(parsed.statement, Listen | Notify):
        return (yield from _use_channel(parsed.statement, engine, state))
    transaction = state.transaction
    schema = yield from state.current_schema()
    match parsed.statement:
        case ast.Explain(statement, analyze):
            if creates_non_finite(parsed):
                yield from require_postgres_version(engine)
            param_types = parsed.param_types or parameter_types(params or (None,) * parsed.param_spec.count)
            prepared = yield from prepare_statement(statement, parsed.param_spec, schema, state, param_types)
            if analyze:
                if prepared.takes_locks:
                    state.allow_row_locks()
                run = partial(_explain_analyze, prepared, params, engine, schema, state)
                lines = yield from with_calls(run, prepared, schema, state)
            else:
                lines = yield from _explain(prepared, params, engine)
            return Result(("plan",), first_batch=[(shown(line),) for line in lines], column_types=(TEXT,))
        case ast.Show() as statement:
            rows = yield from execute_show(statement, engine.database.router, schema, transaction)
            columns = SHOW_COLUMNS[statement.subject]
            return Result(tuple(columns), first_batch=rows, column_types=tuple(columns.values()))
        case ast.ForeignKeyCheck(table):
            rows = yield from find_orphans(table, schema, transaction, state.workspace)
            return Result(tuple(ORPHAN_COLUMNS), first_batch=rows, column_types=tuple(ORPHAN_COLUMNS.values()))
        case ast.SetConstraints() as statement:
            yield from set_constraints(statement, schema, state)
            return Result(())
        case Maintenance() as statement:
            yield from maintain(statement, state)
            return Result(())
        case ast.LockTables() as statement:
            yield from _lock_tables(statement, schema, state)
            return Result(())
    return (yield from _execute_schema_change(parsed, params, engine, state))


def _execute_schema_change(
    parsed: CachedStatement, params: tuple[Any, ...], engine: EngineResources, state: TransactionState
) -> Coro[Result]:
    context = replace(schema_context(state, engine), dialect=parsed.dialect)
    is_new = (
        context.rules.needs_postgres_version or isinstance(parsed.statement, TypeChange) or creates_non_finite(parsed)
    )
    if is_new or needs_postgres_version(parsed.statement):
        since = EXTENSIONS[parsed.statement.name].since if isinstance(parsed.statement, CreateExtension) else 0
        if isinstance(parsed.statement, CreateType):
            since = APPLICATIONS_VERSION
        yield from require_postgres_version(engine, since)
    if isinstance(parsed.statement, CreateFunction | CreateTrigger):
        yield from require_postgres_version(engine, ROUTINES_VERSION)
    if isinstance(parsed.statement, CreateSchema) and parsed.statement.name != PUBLIC:
        yield from require_postgres_version(engine, ROUTINES_VERSION)
    if context.rules.ignores_case:
        text = yield from respelled_text(context, parsed.statement, parsed.text)
        parsed = parsed if text == parsed.text else engine.parse(text)
    yield from state.catalog.follow_changes(state.transaction)
    context.loading.stores_new_types = False
    count = yield from change_schema(parsed, params, context)
    if context.loading.stores_new_types:
        yield from require_postgres_version(engine, APPLICATIONS_VERSION)
    if state.is_read_committed:
        yield from lock_changed_tables(context)
        yield from lock_written_descriptors(context.transaction)
        if isinstance(parsed.statement, CreateTableAs):  # Its query is the user's own.
            state.kept_reads = (SQL_SPACE + table_prefix(CATALOG_TABLE_ID),)
    if state.session.locker.is_firm:
        yield from lock_restarted_counters(context.transaction)
    return Result((), count)


def _use_channel(statement: Listen | Notify, engine: EngineResources, state: TransactionState) -> Coro[Result]:
    if isinstance(statement, Notify) or statement.listens:
        yield from require_postgres_version(engine, APPLICATIONS_VERSION)
    if isinstance(statement, Notify):
        state.notify(statement.channel, statement.payload)
    else:
        state.listen(statement.channel, statement.listens)
    return Result(())


def _lock_tables(statement: ast.LockTables, schema: Schema, state: TransactionState) -> Coro[None]:
    """Execute LOCK TABLE. A view stands for its tables."""
    transaction, mode, names = state.transaction, TABLE_MODES[statement.mode], list[str]()
    for each in statement.tables:
        names.append((yield from state.resolve(schema, each)).name)
    for name in names:
        table = yield from schema.table(transaction, name)
        if table is not None and mode and is_lockable(transaction, table):
            yield from lock_table(transaction, table, mode, not statement.nowait, not state.session.settings.read_only)
        elif table is None and (view := (yield from schema.view(transaction, name))):
            names += [each for each in view.dependencies if each not in names]
        elif table is None and not (yield from schema.kind_of(transaction, name)):
            raise SqlError("42P01", f"table {name} does not exist")


def _explain(prepared: PreparedPlan, params: tuple[Any, ...], engine: EngineResources) -> Coro[list[str]]:
    """Return the lines of EXPLAIN, with the ranges that each scan reads."""
    range_notes = yield from locate_scans(prepared, engine.database, params)
    return format_plan(prepared, lambda node: range_notes.get(id(node), ""))


def _explain_analyze(
    prepared: PreparedPlan, params: tuple[Any, ...], engine: EngineResources, schema: Schema, state: TransactionState
) -> Coro[list[str]]:
    """Execute the statement and return the lines of EXPLAIN ANALYZE, with statistics for each operator."""
    range_notes = yield from locate_scans(prepared, engine.database, params)
    profiler, started = Profiler(engine.now), engine.now()
    executable = compile_plan(prepared, profiler.instrument)
    if prepared.targets:
        outcome = yield from executable.run(params, Command(state, schema, prepared))
        count = max(outcome.row_count, len(outcome.rows))
    else:
        with Command(state, schema, prepared) as command:
            count = yield from count_rows(
                executable.factory((yield from executable.start(command.reader, params, state)))
            )
    elapsed = engine.now() - started

    def note(node: Any) -> str:
        return "; ".join(filter(None, (range_notes.get(id(node)), profiler.annotation(node))))

    verb = "gave" if executable.writer is None else "wrote"
    return [*format_plan(prepared, note), f"{verb} {count:,} rows in {elapsed * 1000:.1f} ms, without the commit"]
