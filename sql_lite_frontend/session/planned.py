"""Execution of queries, INSERT, UPDATE and DELETE through cached plans."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import UnresolvedTypeError
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.builder import (
    Executable,
    compile_bulk_plan,
    compile_plan,
    load_named_tables,
    load_tables,
    prepare,
    table_names,
)
from argosy.sql.executor.bulk_insert import bulk_insert, is_bulk_insert
from argosy.sql.executor.generation.session_functions import SessionCalls
from argosy.sql.executor.locks import lock_and_read, reading_at
from argosy.sql.executor.operators import ExecutionContext, Operator, PacedScan
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write import WriteExecutor
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, OtherVersion, ParameterSpec
from argosy.sql.planner.binder import Binder
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import UnboundCallError
from argosy.sql.planner.plan import PreparedPlan, Write
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.stored.enums import resolve_types
from argosy.sql.planner.stored.paths import find_uses, uses_in, with_names
from argosy.sql.planner.stored.views import expand_views, load_views
from argosy.sql.session.executemany import ParameterBatch
from argosy.sql.session.literal_insert import insert_literals
from argosy.sql.session.loading import respect_fence
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.session.versions import creates_non_finite, require_postgres_version
from argosy.sql.session.with_writes import WithWritesRun
from argosy.sql.statements.definition.sqlite_sequence import write_sqlite_sequence
from argosy.sql.statements.schema.spelling import with_stored_names
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import VERSION_BYTES
from argosy.txn.client.transaction import KvTransaction

PLANNED_STATEMENTS = ast.Query | ast.Insert | ast.Update | ast.Delete | ast.WithWrites
LONG_PLANNING_CHARS = 8 << 10  # Planning takes a few microseconds for each character.
Plans = list[tuple[Executable, WriteExecutor]]


def execute_planned(
    parsed: CachedStatement, params: tuple[Any, ...], engine: EngineResources, state: TransactionState
) -> Coro[Result]:
    """Execute a statement. If its plan is cached and the catalog version is pinned, its first request is for rows."""
    transaction = state.transaction
    cache_key = state.session.plan_key(parsed.plan_key or (parsed.text, tuple(map(type, params))), state)
    if not transaction.loading and (pinned := state.catalog.pinned_schema(transaction.state)):
        presumed: Executable | None = pinned[0].plans.get(cache_key)
        if presumed is not None and presumed.reads_before_effects:
            state.presume_schema(*pinned)
            if (result := (yield from _run_presumed(presumed, params, pinned[0], state))) is not None:
                return result
    schema = yield from state.current_schema()
    compiled: Executable | None = schema.plans.get(cache_key)
    if compiled is None or (compiled.prepared.table_sizes and (yield from _is_outdated(compiled.prepared, state))):
        if parsed.only_version not in (None, schema.version):
            raise OtherVersion
        if (yield from _writes_sqlite_sequence(parsed.statement, schema, state)):
            binder = partial(Binder, param_types=parameter_types(params), param_positions=parsed.param_spec.positions)
            write = write_sqlite_sequence(parsed.statement, binder, params, state, engine.rng)
            return Result((), (yield from state.atomically(write)))
        if (result := (yield from insert_literals(parsed.statement, schema, engine, state))) is not None:
            return result
        if creates_non_finite(parsed):
            yield from require_postgres_version(engine)
        types = parsed.param_types or parameter_types(params)
        compiled = schema.cache_plan(cache_key, (yield from build_plan(parsed, parsed.statement, types, schema, state)))
    if compiled.prepared.takes_locks:
        state.allow_row_locks()
    if type(parsed.statement) is ast.WithWrites:
        return (yield from _run_with_writes(compiled, params, schema, engine, state))
    if compiled.writer is not None and len(schema.version or b"") > VERSION_BYTES:
        yield from respect_fence(schema, compiled.prepared.write.table.name, engine)
    if compiled.writer is not None and (loading := transaction.loading):
        yield from loading.checkpoint()
        if not compiled.prepared.runs_code and is_bulk_insert(compiled.prepared.root, state, loading):
            written = yield from state.atomically(bulk_insert(compiled, params, schema, state))
            return Result((), written.count, None, None, (), written.last_row_id)
    if compiled.prepared.uses_session:
        return (
            yield from SessionCalls(schema, state, compiled.prepared).run(
                partial(_run_to_end, compiled, params, schema, state)
            )
        )
    return (yield from _run(compiled, params, schema, state))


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
        if not (prepared.table_sizes and (yield from _is_outdated(prepared, state))):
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
    parsed: CachedStatement, statement: Any, param_types: Sequence[TypeInfo], schema: Schema, state: TransactionState
) -> Coro[Executable]:
    """Plan and compile `statement`, which is or is inside `parsed`. Raises SqlError."""
    is_long = len(parsed.text) > LONG_PLANNING_CHARS
    prepared = yield from prepare_statement(
        statement, parsed.param_spec, schema, state, param_types, is_long, parsed.for_client
    )
    return (yield from state.workspace.compute(partial(_compile, prepared, parsed.dialect), is_long))


def _compile(prepared: PreparedPlan, dialect: Dialect) -> Executable:
    if not rules_of(dialect).reports_column_origins:
        return compile_plan(prepared)
    from argosy.sql.executor.system.origins import compile_with_origins

    return compile_with_origins(prepared)


def _writes_sqlite_sequence(statement: Any, schema: Schema, state: TransactionState) -> Coro[bool]:
    if isinstance(statement, ast.Query | ast.WithWrites) or statement.table.name != ast.SQLITE_SEQUENCE:
        return False
    return (yield from schema.table(state.transaction, ast.SQLITE_SEQUENCE)) is None


def _run(compiled: Executable, params: tuple[Any, ...], schema: Schema, state: TransactionState) -> Coro[Result]:
    """Execute a write, or a query up to its first batch."""
    if compiled.point_plan is not None and (key := compiled.first_key(params)) is not None:
        for table in compiled.prepared.tables:
            state.catalog.open(table)
        found = compiled.point_plan.decode_row(key, (yield from state.transaction.get(key)), params)
        return Result(compiled.prepared.columns, first_batch=found, column_types=compiled.column_types)
    execution = yield from compiled.start(state.transaction, params, state.environment, state.workspace)
    source, columns = compiled.factory(execution), compiled.prepared.columns
    if compiled.writer is not None:
        written = yield from compiled.writer.execute(source, execution, schema, state)
        state.table_sizes.note_write(compiled.prepared.write.table, written.count)
        returned = written.rows if columns else None
        return Result(columns, written.count, returned, None, compiled.column_types, written.last_row_id)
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


def _run_to_end(compiled: Executable, params: tuple[Any, ...], schema: Schema, state: TransactionState) -> Coro[Result]:
    """Execute a statement and compute all its rows, because its calls of `nextval` and the like must happen now."""
    result = yield from _run(compiled, params, schema, state)
    if compiled.writer is not None:
        return result
    rows, memory = (
        Rows(),
        state.workspace.hold("the result of a query that uses a sequence or a setting", state.transaction),
    )
    while (batch := (yield from result.read())) is not None:
        yield from memory.hold(batch)
        rows += batch
    return Result(result.columns, first_batch=rows, column_types=result.column_types)


def _run_with_writes(
    compiled: Executable, params: tuple[Any, ...], schema: Schema, engine: EngineResources, state: TransactionState
) -> Coro[Result]:
    writes = [each.query for each in compiled.prepared.init_plans if isinstance(each.query, Write)]
    for each in writes if compiled.writer is None else (*writes, compiled.prepared.write):
        yield from respect_fence(schema, each.table.name, engine)
    if loading := state.transaction.loading:
        yield from loading.checkpoint()

    def run() -> Coro[Result]:
        return state.atomically(WithWritesRun(compiled, schema, state).run(params))

    return (
        yield from (
            SessionCalls(schema, state, compiled.prepared).run(run) if compiled.prepared.uses_session else run()
        )
    )


def execute_batches(
    parsed: CachedStatement, batches: Sequence[ParameterBatch], engine: EngineResources, state: TransactionState
) -> Coro[int]:
    """Execute a write for all parameter rows. A plain INSERT ... VALUES is executed as one bulk insert."""
    schema = yield from state.current_schema()
    yield from respect_fence(schema, parsed.statement.table.name, engine)
    plans: Plans = []
    for batch in batches:
        cache_key = state.session.plan_key((parsed.text, batch.param_types), state)
        compiled = schema.plans.get(cache_key)
        if compiled is None or (yield from _is_outdated(compiled.prepared, state)):
            if creates_non_finite(parsed):
                yield from require_postgres_version(engine)
            prepared = yield from prepare_statement(
                parsed.statement, parsed.param_spec, schema, state, batch.param_types
            )
            compiled = schema.cache_plan(cache_key, compile_bulk_plan(prepared))
        assert compiled.writer is not None, "executemany requires a statement that writes"
        plans.append((compiled, compiled.writer))
        state.table_sizes.note_write(compiled.prepared.write.table, len(batch.param_rows))
    if not plans:
        return 0
    if plans[0][0].bulk_rows is not None:
        run = partial(_insert_all, plans, batches, schema, state)
    else:
        run = partial(_execute_each, plans, batches, schema, state)
    if plans[0][0].prepared.uses_session:
        return (yield from SessionCalls(schema, state, plans[0][0].prepared).run(run))
    return (yield from (run() if plans[0][0].bulk_rows else state.atomically(run())))


def execute_batch_groups(
    parsed: CachedStatement,
    groups: Sequence[Sequence[ParameterBatch]],
    engine: EngineResources,
    state: TransactionState,
) -> Coro[int]:
    """Execute a write for all groups of parameter rows or for none, and let unpublished storage spill in between."""
    loading = state.transaction.loading
    assert loading is not None, "only a transaction with unpublished storage takes parameter rows in groups"

    def execute_all() -> Coro[int]:
        count = 0
        for batches in groups:
            yield from loading.checkpoint()
            count += yield from execute_batches(parsed, batches, engine, state)
        return count

    return state.atomically(execute_all())


def _insert_all(plans: Plans, batches: Sequence[ParameterBatch], schema: Schema, state: TransactionState) -> Coro[int]:
    """Insert the rows for all parameters like one statement, and return their number."""
    rows = (
        each.bulk_rows(each.with_environment(batch.param_rows, state.environment))
        for (each, _), batch in zip(plans, batches, strict=True)
        if each.bulk_rows
    )
    writer = max((writer for _, writer in plans), key=lambda each: len(each.generated))
    execution = ExecutionContext(state.transaction, (), workspace=state.workspace)
    return (yield from writer.execute(InMemoryScan(rows), execution, schema, state)).count


def _execute_each(
    plans: Plans, batches: Sequence[ParameterBatch], schema: Schema, state: TransactionState
) -> Coro[int]:
    """Execute a write once per parameter row, or per batch for an upsert, and return the total row count."""
    count, transaction = 0, state.transaction
    for (each, writer), batch in zip(plans, batches, strict=True):
        if each.bulk_batches is not None:
            for part in each.bulk_batches(each.with_environment(batch.param_rows, state.environment)):
                execution = ExecutionContext(transaction, (), workspace=state.workspace)
                count += (yield from writer.execute(InMemoryScan(iter((part,))), execution, schema, state)).count
            continue
        for params in batch.param_rows:
            execution = yield from each.start(transaction, params, state.environment, state.workspace)
            count += (yield from writer.execute(each.factory(execution), execution, schema, state)).count
    return count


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
) -> Coro[PreparedPlan]:
    """Load the tables of a statement and plan it. `is_long` is as in `Workspace.compute`. Raises SqlError."""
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
    tables = yield from load_named_tables(names, schema, state.transaction)
    if None in tables.values():
        statement = yield from with_stored_names(statement, schema, state.transaction)
        statement = expand_views(statement, (yield from load_views(statement, schema, state.transaction)))
        tables = yield from load_tables(statement, schema, state.transaction)

    def plan() -> PreparedPlan:
        return prepare(
            statement, tables, param_types, param_spec.positions, state.table_sizes.rows, routines, for_client
        )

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
        if (yield from _is_outdated(prepared, state)):  # Only planning shows which sizes matter.
            prepared = yield from compute(plan, is_long)
    except RecursionError:
        raise SqlError("54001", "statement has too many joins in nested queries", hint="split it up") from None
    return prepared


def _is_outdated(prepared: PreparedPlan, state: TransactionState) -> Coro[bool]:
    return state.table_sizes.have_changed(prepared.table_sizes, state.transaction)
