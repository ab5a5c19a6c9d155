"""Execution of queries, INSERT, UPDATE and DELETE through cached plans."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import UnresolvedTypeError
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.builder import (
    compile_bulk_plan,
    compile_plan,
    load_named_tables,
    load_tables,
    prepare,
    table_names,
)
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.generation.session_functions import with_calls
from argosy.sql.executor.locks import lock_and_read, reading_at
from argosy.sql.executor.operators import ExecutionContext, Operator, PacedScan
from argosy.sql.executor.privileges import check_statement, with_hidden_rows
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.command import Command
from argosy.sql.executor.writes.events import EventQueue, TableEvents
from argosy.sql.optimizer.estimates.knowledge import with_environment
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, OtherVersion, ParameterSpec
from argosy.sql.parser.statement import Statement
from argosy.sql.planner.binder import Binder
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import UnboundCallError
from argosy.sql.planner.context import Tables
from argosy.sql.planner.plan import PreparedPlan
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.stored.enums import resolve_types
from argosy.sql.planner.stored.paths import find_uses, uses_in, with_names
from argosy.sql.planner.stored.views import expand_views, load_views, parse_view_query
from argosy.sql.session.executemany import ParameterBatch
from argosy.sql.session.literal_insert import insert_literals
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.session.versions import creates_non_finite, require_postgres_version
from argosy.sql.statements.definition.sqlite_sequence import write_sqlite_sequence
from argosy.sql.statements.schema.spelling import with_stored_names
from argosy.sql.storage.catalog import Schema, View
from argosy.sql.storage.key_encoding import table_key
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.transaction import KvTransaction

PLANNED_STATEMENTS = ast.Query | ast.Insert | ast.Update | ast.Delete | ast.WithWrites
VARIANTS_MAX = 16  # plans of one statement
VARIANT_CHARS_MAX = 16 << 10  # their number times the length of the statement
LONG_PLANNING_CHARS = 8 << 10  # Planning takes a few microseconds for each character.


def execute_planned(
    parsed: CachedStatement,
    params: tuple[Any, ...],
    engine: EngineResources,
    state: TransactionState,
    reader: SqlTransaction | None = None,
) -> Coro[Result]:
    """Execute a statement. If its plan is cached and the catalog version is pinned, its first request is for rows.

    A query of code that is not volatile reads through the `reader` of its caller.
    """
    transaction = state.transaction
    cache_key = state.session.settings.plan_key(parsed.plan_key or (parsed.text, tuple(map(type, params))))
    if not (transaction.loading or reader) and (pinned := state.catalog.pinned_schema(transaction.state)):
        presumed: Executable | None = pinned[0].plans.get(cache_key)
        if presumed is not None and presumed.prepared.measures:
            presumed = presumed.variants.get(presumed.class_of(params, state))
        if presumed is not None and presumed.reads_before_effects:
            state.presume_schema(*pinned)
            if (result := (yield from _run_presumed(presumed, params, pinned[0], state))) is not None:
                return result
    schema = yield from state.current_schema()
    compiled: Executable | None = schema.plans.get(cache_key)
    if compiled is None or (compiled.prepared.statistics and (yield from _is_outdated(compiled.prepared, state))):
        if parsed.only_version not in (None, schema.version):
            raise OtherVersion
        if (yield from _writes_sqlite_sequence(parsed.statement, schema, state)):
            binder = partial(Binder, param_types=parameter_types(params), param_positions=parsed.param_spec.positions)
            write = write_sqlite_sequence(parsed.statement, binder, params, state, engine.rng)
            return Result((), (yield from state.atomically(write)))
        if (result := (yield from insert_literals(parsed.statement, schema, state))) is not None:
            return result
        if creates_non_finite(parsed):
            yield from require_postgres_version(engine)
        compiled = schema.cache_plan(cache_key, (yield from _plan_for(params, parsed, schema, state)))
        if compiled.prepared.measures:
            compiled.variants[compiled.class_of(params, state)] = replace(compiled)  # The copy avoids a cycle.
    elif compiled.prepared.measures:
        compiled = yield from _variant(compiled, params, parsed, schema, state)
    if compiled.prepared.takes_locks:
        state.allow_row_locks()
    if reader is not None and transaction.loading and (yield from _were_redefined(compiled.prepared, reader, state)):
        reader = None  # A new index or a rewritten table would look empty.
    return (
        yield from with_calls(partial(_run, compiled, params, schema, state, reader), compiled.prepared, schema, state)
    )


def _plan_for(params: Row, parsed: CachedStatement, schema: Schema, state: TransactionState) -> Coro[Executable]:
    return build_plan(parsed, parsed.statement, parsed.param_types or parameter_types(params), schema, state, params)


def _variant(
    cached: Executable, params: Row, parsed: CachedStatement, schema: Schema, state: TransactionState
) -> Coro[Executable]:
    """Return the plan for the class of an execution's values. The longer a statement is, the fewer plans it keeps."""
    variants = cached.variants
    key = cached.class_of(params, state)
    if (variant := variants.get(key)) is None:
        variant = yield from _plan_for(params, parsed, schema, state)
        if variants and len(variants) >= min(VARIANTS_MAX, VARIANT_CHARS_MAX // len(parsed.text)):
            del variants[next(iter(variants))]
        variants[key] = variant
    return variant


def _were_redefined(prepared: PreparedPlan, reader: SqlTransaction, state: TransactionState) -> Coro[bool]:
    """Return whether stored code has changed the descriptor of one of a plan's tables since `reader` was made."""
    transaction = state.transaction
    keys = [table_key(each.name) for each in prepared.tables]
    own = [key for key in keys if transaction.range_key(key) in transaction.state.writes]
    return (yield from reader.get_many(own)) != (yield from transaction.get_many(own))


def _run_presumed(
    compiled: Executable, params: tuple[Any, ...], schema: Schema, state: TransactionState
) -> Coro[Result | None]:
    """Execute a plan before the snapshot has confirmed its schema. Returns None if the plan must be replaced.

    Neither a result nor an error counts until the statement has a snapshot.
    """
    transaction, prepared, result = state.transaction, compiled.prepared, None
    try:
        if prepared.takes_locks:
            state.allow_row_locks()
        if compiled.first_lock and state.is_read_committed and (key := compiled.first_key(params)) is not None:
            yield from lock_and_read(transaction, key, *compiled.first_lock)
        if not (prepared.statistics and (yield from _is_outdated(prepared, state))):
            result = yield from _run(compiled, params, schema, state)
        if not transaction.start_ts:
            yield from transaction.ensure_start_ts()
    except SqlError:
        yield from transaction.ensure_start_ts()
        raise
    finally:
        transaction.state.on_snapshot = None
    return result


def build_plan(
    parsed: CachedStatement,
    statement: Any,
    param_types: Sequence[TypeInfo],
    schema: Schema,
    state: TransactionState,
    params: Row | None = None,
) -> Coro[Executable]:
    """Plan and compile `statement`, which is or is inside `parsed`. Raises SqlError."""
    is_long = len(parsed.text) > LONG_PLANNING_CHARS
    try:
        prepared = yield from prepare_statement(
            statement, parsed.param_spec, schema, state, param_types, is_long, parsed.for_client, params
        )
    except SqlError as error:
        if error.state == "42883" and parsed.dialect is Dialect.ARGOSY:
            yield from _explain_stored_function(error, schema, state)
        raise
    return (yield from state.workspace.compute(partial(_compile, prepared, parsed.dialect), is_long))


def _explain_stored_function(error: SqlError, schema: Schema, state: TransactionState) -> Coro[None]:
    """Raise a more helpful error if the function that Argosy's dialect lacks is a stored one."""
    from argosy.sql.planner.routines.functions import load_functions

    name = error.message.removeprefix("function ").removesuffix(" does not exist")
    if name in (yield from load_functions(schema, state.transaction)).bare_names:
        message = f"{name} is a stored function, which only PostgreSQL's dialect can call"
        raise SqlError(
            "42883", message, error.offset, 'use --dialect postgres (dialect="postgres" in Python)'
        ) from None


def _compile(prepared: PreparedPlan, dialect: Dialect) -> Executable:
    if not rules_of(dialect).reports_column_origins:
        return compile_plan(prepared)
    from argosy.sql.executor.system.origins import compile_with_origins

    return compile_with_origins(prepared)


def _writes_sqlite_sequence(statement: Any, schema: Schema, state: TransactionState) -> Coro[bool]:
    if isinstance(statement, ast.Query | ast.WithWrites) or statement.table.name != ast.SQLITE_SEQUENCE:
        return False
    return (yield from schema.table(state.transaction, ast.SQLITE_SEQUENCE)) is None


def _run(
    compiled: Executable, params: Row, schema: Schema, state: TransactionState, reader: SqlTransaction | None = None
) -> Coro[Result]:
    """Execute a plain query up to its first batch. Any other statement has effects, and so runs to its end."""
    prepared = compiled.prepared
    columns = prepared.columns
    if prepared.targets or prepared.uses_session:
        outcome = yield from compiled.run(params, Command(state, schema, prepared, reader=reader))
        returned = outcome.rows if columns or compiled.writer is None else None
        return Result(columns, outcome.row_count, returned, None, compiled.column_types, outcome.last_row_id)
    reader = reader or state.transaction
    if compiled.point_plan is not None and (key := compiled.first_key(params)) is not None:
        for table in prepared.tables:
            state.catalog.open(table)
        found = compiled.point_plan.decode_row(key, (yield from reader.get(key)), params)
        return Result(columns, first_batch=found, column_types=compiled.column_types)
    execution = yield from compiled.start(reader, params, state)
    source = compiled.factory(execution)
    if compiled.prepared.takes_locks:  # The statement may have to start again until it has its last lock.
        source = yield from _spooled(source, execution)
    rows = yield from source.next()
    remaining = None if rows is None or source.exhausted else source
    if remaining is not None and state.is_read_committed:
        yield from state.transaction.ensure_start_ts()
        remaining = _OnSnapshot(remaining, state.transaction)
    return Result(columns, first_batch=rows, source=remaining, column_types=compiled.column_types)


def _spooled(source: Operator, execution: ExecutionContext) -> Coro[Operator]:
    rows: Rows | None = (yield from source.next()) or []
    if source.exhausted:
        return InMemoryScan(iter((rows or [],)))
    spool = execution.spool()
    while rows is not None:
        spool.append(rows)
        rows = yield from source.next()
    return PacedScan(execution, spool.batches())


class _OnSnapshot:
    """The remaining rows of a query, which keep its snapshot although later statements take their own."""

    def __init__(self, source: Operator, transaction: KvTransaction) -> None:
        self._source, self._transaction, self._ts = source, transaction, transaction.start_ts
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        with reading_at(self._transaction, self._ts):
            rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        return rows


def execute_batches(
    parsed: CachedStatement,
    batches: Sequence[ParameterBatch],
    engine: EngineResources,
    state: TransactionState,
    postponed: list[TableEvents] | None = None,
) -> Coro[int]:
    """Execute a write for all parameter rows, or for none. A plain INSERT ... VALUES is executed as one statement.

    With `postponed`, the rows are a part of a longer statement, which fires the statement triggers and runs the events.
    """
    schema = yield from state.current_schema()
    plans: list[Executable] = []
    for batch in batches:
        cache_key = state.session.settings.plan_key((parsed.text, batch.param_types))
        compiled = schema.plans.get(cache_key)
        if compiled is None or (yield from _is_outdated(compiled.prepared, state)):
            if creates_non_finite(parsed):
                yield from require_postgres_version(engine)
            prepared = yield from prepare_statement(
                parsed.statement, parsed.param_spec, schema, state, batch.param_types
            )
            compiled = schema.cache_plan(cache_key, compile_bulk_plan(prepared))
        plans.append(compiled)
    if not plans:
        return 0
    events: list[TableEvents] = []

    def attempt() -> Coro[int]:
        count = 0
        events.clear()
        for compiled, params, source in _statements(plans, batches, state):
            command = Command(state, schema, compiled.prepared, EventQueue(is_part=postponed is not None))
            count += (yield from compiled.run(params, command, source)).row_count
            events.extend(command.queue.pending)
        return count

    count = yield from state.atomically(with_calls(attempt, plans[0].prepared, schema, state))
    if postponed is not None:
        postponed += events
    return count


def _statements(
    plans: list[Executable], batches: Sequence[ParameterBatch], state: TransactionState
) -> Iterator[tuple[Executable, Row, Operator | None]]:
    """Yield the plan of each statement of an `executemany`, with either its parameters or the rows that it inserts."""
    pairs = zip(plans, batches, strict=True)
    if plans[0].bulk_rows is not None:
        rows = (
            each.bulk_rows(each.with_environment(batch.param_rows, state.environment))
            for each, batch in pairs
            if each.bulk_rows
        )
        yield max(plans, key=lambda each: len(each.writer.generated if each.writer else ())), (), InMemoryScan(rows)
        return
    for each, batch in pairs:
        if each.bulk_batches is None:
            yield from ((each, params, None) for params in batch.param_rows)
        else:
            parts = each.bulk_batches(each.with_environment(batch.param_rows, state.environment))
            yield from ((each, (), InMemoryScan(iter((part,)))) for part in parts)


def parameter_types(params: tuple[Any, ...]) -> tuple[TypeInfo, ...]:
    """Return the types for which a statement with these parameter values is planned."""
    return tuple(TypeInfo(SQL_TYPES[type(each)], each is None) for each in params)


def prepare_statement(
    statement: Any,
    param_spec: ParameterSpec,
    schema: Schema,
    state: TransactionState,
    param_types: Sequence[TypeInfo],
    is_long: bool = False,
    for_client: bool = True,
    params: Row | None = None,
) -> Coro[PreparedPlan]:
    """Load the tables of a statement and plan it for `params`, if known. `is_long` is as in `Workspace.compute`."""
    if not isinstance(statement, PLANNED_STATEMENTS):
        raise SqlError("0A000", "EXPLAIN supports only queries, INSERT, UPDATE and DELETE")
    compute = state.workspace.compute
    if not (path := (yield from state.search_path(schema))).is_public:
        uses = yield from compute(partial(uses_in, statement), is_long)
        found = yield from find_uses(uses, path, schema, state.transaction)
        statement = yield from compute(partial(with_names, statement, found), is_long)
    names = yield from compute(partial(table_names, statement), is_long)
    for name in names:
        path.require_accessible(name)
    statement, tables = yield from _with_tables(statement, names, schema, state)
    values = None if params is None else partial(with_environment, params, environment=state.environment)

    def plan() -> PreparedPlan:
        known = state.statistics.known(tables.values())
        return prepare(statement, tables, param_types, param_spec.positions, known, routines, for_client, values)

    prepared, routines, has_types = None, None, False
    try:
        while prepared is None:  # Few statements name a user's type or function, so those are loaded on demand.
            try:
                prepared = yield from compute(plan, is_long)
            except UnresolvedTypeError:
                if has_types:
                    raise
                statement, param_types = yield from resolve_types(statement, param_types, schema, state.transaction)
                has_types = True
            except UnboundCallError:
                if routines or not (routines := (yield from load_binder(schema, state.transaction, path))):
                    raise
        if (yield from _is_outdated(prepared, state)):  # Only planning shows which statistics matter.
            prepared = yield from compute(plan, is_long)
    except RecursionError:
        raise SqlError("54001", "statement has too many joins in nested queries", hint="split it up") from None
    return replace(prepared, names_user_type=True) if has_types else prepared


def _with_tables(
    statement: Statement, names: list[str], schema: Schema, state: TransactionState
) -> Coro[tuple[Statement, Tables]]:
    """Check a statement's privileges. Returns it with subqueries in place of its views, and its tables."""
    tables = yield from load_named_tables(names, schema, state.transaction)
    if None not in tables.values():
        access = yield from check_statement(statement, schema, state)
        return statement if access is None else with_hidden_rows(statement, tables, access), tables
    statement = yield from with_stored_names(statement, schema, state.transaction)
    access = yield from check_statement(statement, schema, state)
    views = yield from load_views(statement, schema, state.transaction)
    expanded = expand_views(statement, views)
    tables = yield from load_tables(expanded, schema, state.transaction)
    if access is None:
        return expanded, tables

    def query_of(view: View) -> ast.Query:
        record = access.record("view", view)  # The view of a generated key has the id of its table.
        reader = access.of_role(record.owner) if record.kind == "view" else access
        return with_hidden_rows(parse_view_query(view.text), tables, reader)

    return expand_views(with_hidden_rows(statement, tables, access), views, query_of), tables


def _is_outdated(prepared: PreparedPlan, state: TransactionState) -> Coro[bool]:
    return state.statistics.have_changed(prepared.statistics, state.transaction)
