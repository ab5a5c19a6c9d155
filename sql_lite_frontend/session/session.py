"""SQL sessions: statement execution, transaction control, and the caches of parsed and compiled statements.

Outside BEGIN, each statement is its own transaction, and a write is retried after a definite abort. Methods that need
I/O return coroutines, which the caller runs.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro, Send
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.routing.router import Router
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import STATEMENT_CACHE_SIZE
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import SQL_TYPES, check_parameter
from argosy.sql.executor.builder import Executable, compile_bulk_plan, compile_plan, load_tables, prepare
from argosy.sql.executor.operators import ExecutionContext
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.write import WriteExecutor
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, Parameters, ParameterSpec, parameter_spec
from argosy.sql.parser.parser import parse
from argosy.sql.session.executemany import ParameterBatch, batch_parameters
from argosy.sql.session.result import Result, translate_errors
from argosy.sql.statements.explain import Profiler, count_rows, format_plan, locate_scans
from argosy.sql.statements.index import Backfill, create_index, drop_index, run_backfill
from argosy.sql.statements.show import SHOW_COLUMNS, execute_show
from argosy.sql.statements.table import ProgressCallback, create_table, drop_table, purge_dropped
from argosy.sql.storage.catalog import Schema, SchemaCache
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, ArgosyError, Unavailable

T = TypeVar("T")
TEXT = TypeInfo(Type.TEXT)
PLANNED_STATEMENTS = ast.Query | ast.Insert | ast.Update | ast.Delete
READ_ONLY_STATEMENTS = ast.Query | ast.Explain | ast.Show
PointQuery = tuple[Schema, Executable, bytes]


class SqlEngine:
    """The SQL engine of one database, shared by any number of sessions.

    `now` is the clock for EXPLAIN ANALYZE, in seconds. It defaults to the router's clock, which does not advance during
    a step of the event loop.
    """

    def __init__(self, router: Router, nearest: bool = False, now: Callable[[], float] | None = None) -> None:
        self.now = now or router.now
        self.database = KvDatabase(router, SQL_SPACE, nearest=nearest)
        self.schemas = SchemaCache()
        self.rng = router.rng
        self._statement_cache = StatementCache()

    def session(self) -> "Session":
        """Create a session with no open transaction."""
        return Session(self)

    def parse(self, text: str) -> CachedStatement:
        """Parse a statement, or return it from the cache. Raises SqlError."""
        cached: CachedStatement | None = self._statement_cache.get(text)
        if cached is None:
            parsed = parse(text)
            cached = CachedStatement(text, parsed.statement, parameter_spec(parsed.parameters))
            self._statement_cache.add(text, cached, text, STATEMENT_CACHE_SIZE)
        return cached


class Session:
    """A sequence of statements from one client.

    1. `transaction` is the transaction opened by BEGIN, or None. Once `failed` is set, it accepts only ROLLBACK, or
       COMMIT, which rolls back and raises an error.
    2. A failed statement changes nothing. The transaction continues unless it was aborted or the database was
       unavailable.
    3. `progress` is called during statements that take several transactions, with the rows done and the total if known.
    """

    def __init__(self, engine: SqlEngine) -> None:
        self._engine = engine
        self.transaction: KvTransaction | None = None
        self.failed = False
        self.progress: ProgressCallback = _ignore_progress
        self._needs_cleanup = False
        self._backfill: Backfill | None = None

    def execute(self, text: str, parameters: Parameters = ()) -> Coro[Result]:
        """Parse a statement and return the coroutine that executes it. Raises SqlError.

        The text and the parameters are checked immediately. EXPLAIN without ANALYZE does not need parameter values.
        """
        parsed, params = self._parse_and_bind(text, parameters)
        statement = parsed.statement
        if isinstance(statement, ast.TransactionStmt):
            return translate_errors(self._execute_transaction_stmt(statement.action), text)
        if isinstance(statement, ast.Query):
            return self._execute_query(parsed, params)
        executed_statement = (
            statement.statement if isinstance(statement, ast.Explain) and statement.analyze else statement
        )
        writes = not isinstance(executed_statement, READ_ONLY_STATEMENTS)
        return translate_errors(
            self._run_in_transaction(lambda transaction: self._execute_statement(parsed, params, transaction), writes),
            text,
        )

    def execute_nowait(self, text: str, parameters: Parameters, send_nowait: Callable[[Send], Any]) -> Result | None:
        """Execute a point query outside a transaction, if `send_nowait` can answer it without waiting.

        Returns None, with no side effects, if that is not possible. Raises SqlError.
        """
        if self.transaction is not None:
            return None
        parsed, params = self._parse_and_bind(text, parameters)
        point = self._cached_point_query(parsed, params)
        database = self._engine.database
        instruction = None if point is None else database.pair_read(VERSION_KEY, point[2])
        if point is None or instruction is None:
            return None
        return self._point_result(parsed, params, point, database.values_from_reply(send_nowait(instruction)))

    def _parse_and_bind(self, text: str, parameters: Parameters) -> tuple[CachedStatement, tuple[Any, ...]]:
        """Return the parsed statement and its validated parameters in positional order."""
        parsed = self._engine.parse(text)
        try:
            return parsed, tuple(map(check_parameter, parsed.to_positional(parameters)))
        except SqlError as error:
            raise error.with_text(text) from None

    def execute_many(self, text: str, rows: Iterable[Parameters]) -> Coro[int]:
        """Return a coroutine that runs an INSERT, UPDATE or DELETE for each parameter row and returns the row count.

        All rows are applied atomically in one transaction. An UPDATE or DELETE sees its changes for earlier parameter
        rows. The text and the parameters are checked immediately. Raises SqlError.
        """
        parsed = self._engine.parse(text)
        if not isinstance(parsed.statement, ast.Insert | ast.Update | ast.Delete):
            raise SqlError("0A000", "executemany supports only INSERT, UPDATE and DELETE")
        try:
            if returning := parsed.statement.returning:
                message = "RETURNING is not supported in executemany"
                raise SqlError("0A000", message, returning[0].expression.location)
            batches = batch_parameters(parsed.param_spec, rows)
        except SqlError as error:
            raise error.with_text(text) from None
        return translate_errors(
            self._run_in_transaction(lambda transaction: self._execute_batches(parsed, batches, transaction)), text
        )

    def end_if_read_only(self) -> bool:
        """Commit the open transaction if it is read-only, and return whether it was committed.

        A read-only transaction commits without sending a request (rule C0).
        """
        transaction = self.transaction
        if transaction is None or self.failed or transaction.has_writes or self._needs_cleanup:
            return False
        transaction.rollback()
        self.transaction = None
        return True

    def rollback(self) -> None:
        """Roll back the open transaction, if there is one. This sends no request."""
        if self.transaction is not None:
            self.transaction.rollback()
        self.transaction, self.failed = None, False

    def begin(self) -> None:
        """Begin a transaction, whose first read fixes its snapshot. Raises 25001 if one is already open."""
        if self.transaction is not None:
            raise SqlError("25001", "a transaction is already open", hint="run COMMIT or ROLLBACK first")
        self.transaction = self._engine.database.begin()
        self._needs_cleanup, self._backfill = False, None

    def _run_in_transaction(self, body: Callable[[KvTransaction], Coro[T]], writes: bool = True) -> Coro[T]:
        """Run `body` in the open transaction, or else in a transaction of its own."""
        if self.failed:
            raise SqlError(
                "25P02",
                "the current transaction was aborted and accepts no more statements",
                hint="run ROLLBACK, then retry the transaction",
            )
        if self.transaction is not None:
            try:
                return (yield from body(self.transaction))
            except (Aborted, Unavailable):
                self.failed = True
                raise
        if not writes:
            return (yield from body(self._engine.database.begin()))
        self._needs_cleanup, self._backfill = False, None  # Discard follow-up work left by a failed statement.
        result = yield from self._engine.database.run(body)
        yield from self._after_commit()
        return result

    def _execute_transaction_stmt(self, action: str) -> Coro[Result]:
        transaction = self.transaction
        if action == "begin":
            self.begin()
            assert self.transaction is not None, "begin() must open a transaction"
            yield from self.transaction.ensure_start_ts()
            return Result(())
        if transaction is None:
            raise SqlError("25P01", f"cannot {action.upper()}: no transaction is open")
        if action == "rollback":
            self.rollback()
            return Result(())
        if self.failed:
            self.rollback()
            raise SqlError(
                "25P02", "the transaction was aborted earlier, so COMMIT rolled it back", hint="retry the transaction"
            )
        self.transaction = None
        yield from transaction.commit()
        yield from self._after_commit()
        return Result(())

    def _after_commit(self) -> Coro[None]:
        """Do the work that follows a committed schema change: purge dropped data and backfill a new index."""
        if self._needs_cleanup:
            yield from purge_dropped(self._engine.database, self.progress)
        if self._backfill is not None:
            engine = self._engine
            yield from run_backfill(self._backfill, engine.database, engine.schemas, engine.rng, self.progress)

    def _execute_query(self, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[Result]:
        """Execute a query. Outside a transaction, a point query reads the row and catalog version in one request."""
        point = self._cached_point_query(parsed, params) if self.transaction is None else None
        if point is not None:
            values = yield from self._engine.database.get_pair(VERSION_KEY, point[2])
            result = self._point_result(parsed, params, point, values)
            if result is not None:
                return result
        coroutine = self._run_in_transaction(
            lambda transaction: self._execute_statement(parsed, params, transaction), writes=False
        )
        return (yield from translate_errors(coroutine, parsed.text))

    def _cached_point_query(self, parsed: CachedStatement, params: tuple[Any, ...]) -> PointQuery | None:
        """Return the latest known schema, the cached plan and the row key if this is a point query, or else None."""
        schema = self._engine.schemas.latest
        compiled: Executable | None = schema.plans.get((parsed.text, tuple(map(type, params))))
        if compiled is None or compiled.point_plan is None:
            return None
        key = compiled.first_key(params)
        return None if key is None else (schema, compiled, key)

    def _point_result(
        self, parsed: CachedStatement, params: tuple[Any, ...], point: PointQuery, values: Any
    ) -> Result | None:
        """Return the result of a point query, or None if the read failed or the catalog version has changed."""
        schema, compiled, key = point
        if values is None or values[0] != schema.version or compiled.point_plan is None:
            return None
        try:
            rows = compiled.point_plan.decode_row(key, values[1], params)
        except SqlError as error:
            raise error.with_text(parsed.text) from None
        return Result(compiled.prepared.columns, first_batch=rows, column_types=compiled.column_types)

    def _execute_statement(
        self, parsed: CachedStatement, params: tuple[Any, ...], transaction: KvTransaction
    ) -> Coro[Result]:
        """Execute a statement in `transaction`, prefetching its likely first key together with the catalog version."""
        cache_key = parsed.text, tuple(map(type, params))
        last_plan: Executable | None = self._engine.schemas.latest.plans.get(cache_key)
        prefetch_key = None if last_plan is None else last_plan.first_key(params)
        schema = yield from self._engine.schemas.current(transaction, prefetch_key)
        # A schema change writes key by key, and any of them may exceed the transaction's limit, so it needs a
        # savepoint.
        if not isinstance(parsed.statement, PLANNED_STATEMENTS):
            return (yield from transaction.with_savepoint(self._execute_utility(parsed, params, schema, transaction)))
        compiled: Executable | None = schema.plans.get(cache_key)
        if compiled is None:
            prepared = yield from _prepare_statement(
                parsed.statement, parsed.param_spec, schema, transaction, _param_types(params)
            )
            compiled = schema.cache_plan(cache_key, compile_plan(prepared))
        if compiled.point_plan is not None and compiled is last_plan and prefetch_key is not None:
            value = yield from transaction.get(prefetch_key)
            return Result(
                compiled.prepared.columns,
                first_batch=compiled.point_plan.decode_row(prefetch_key, value, params),
                column_types=compiled.column_types,
            )
        execution = yield from compiled.start(transaction, params)
        source = compiled.factory(execution)
        if compiled.writer is not None:
            write_result = yield from compiled.writer.execute(source, execution)
            columns = compiled.prepared.columns
            return Result(
                columns, write_result.count, write_result.rows if columns else None, column_types=compiled.column_types
            )
        rows = yield from source.next()
        remaining = None if rows is None or source.exhausted else source
        return Result(compiled.prepared.columns, first_batch=rows, source=remaining, column_types=compiled.column_types)

    def _execute_utility(
        self, parsed: CachedStatement, params: tuple[Any, ...], schema: Schema, transaction: KvTransaction
    ) -> Coro[Result]:
        """Execute a schema change, EXPLAIN or SHOW."""
        match parsed.statement:
            case ast.CreateTable() as statement:
                yield from create_table(statement, schema, transaction, self._engine.rng)
            case ast.DropTable() as statement:
                yield from drop_table(statement, schema, transaction, self._engine.rng)
                self._needs_cleanup = True
            case ast.CreateIndex() as statement:
                autocommit = self.transaction is None
                self._backfill = yield from create_index(statement, schema, transaction, self._engine.rng, autocommit)
            case ast.DropIndex() as statement:
                yield from drop_index(statement, schema, transaction, self._engine.rng)
                self._needs_cleanup = True
            case ast.Explain(statement, analyze):
                param_types = _param_types(params or (None,) * parsed.param_spec.count)
                prepared = yield from _prepare_statement(statement, parsed.param_spec, schema, transaction, param_types)
                explain = self._explain_analyze if analyze else self._explain
                lines = yield from explain(prepared, params, transaction)
                return Result(("plan",), first_batch=[(line,) for line in lines], column_types=(TEXT,))
            case ast.Show() as statement:
                rows = yield from execute_show(statement, self._engine.database.router, schema, transaction)
                columns = SHOW_COLUMNS[statement.subject]
                return Result(tuple(columns), first_batch=rows, column_types=tuple(columns.values()))
        return Result(())

    def _explain(self, prepared: Any, params: tuple[Any, ...], _: KvTransaction) -> Coro[list[str]]:
        """Return the lines of EXPLAIN, with the ranges that each scan reads."""
        range_notes = yield from locate_scans(prepared, self._engine.database, params)
        return format_plan(prepared, lambda node: range_notes.get(id(node), ""))

    def _explain_analyze(self, prepared: Any, params: tuple[Any, ...], transaction: KvTransaction) -> Coro[list[str]]:
        """Execute the statement and return the lines of EXPLAIN ANALYZE, with statistics for each operator."""
        engine = self._engine
        range_notes = yield from locate_scans(prepared, engine.database, params)
        profiler, started = Profiler(engine.now), engine.now()
        executable = compile_plan(prepared, profiler.instrument)
        execution = yield from executable.start(transaction, params)
        source = executable.factory(execution)
        if executable.writer is None:
            count = yield from count_rows(source)
        else:
            count = (yield from executable.writer.execute(source, execution)).count
        elapsed = engine.now() - started

        def note(node: Any) -> str:
            return "; ".join(filter(None, (range_notes.get(id(node)), profiler.annotation(node))))

        verb = "gave" if executable.writer is None else "wrote"
        return [*format_plan(prepared, note), f"{verb} {count:,} rows in {elapsed * 1000:.1f} ms, without the commit"]

    def _execute_batches(
        self, parsed: CachedStatement, batches: Sequence[ParameterBatch], transaction: KvTransaction
    ) -> Coro[int]:
        """Execute a write for all parameter rows. A plain INSERT ... VALUES is executed as one bulk insert."""
        schema = yield from self._engine.schemas.current(transaction)
        plans: list[tuple[Executable, WriteExecutor]] = []
        for batch in batches:
            cache_key = (parsed.text, batch.param_types)
            compiled = schema.plans.get(cache_key)
            if compiled is None:
                prepared = yield from _prepare_statement(
                    parsed.statement, parsed.param_spec, schema, transaction, batch.param_types
                )
                compiled = schema.cache_plan(cache_key, compile_bulk_plan(prepared))
            assert compiled.writer is not None, "executemany requires a statement that writes"
            plans.append((compiled, compiled.writer))
        if plans and plans[0][0].bulk_rows is not None:
            rows = (
                each.bulk_rows(batch.param_rows)
                for (each, _), batch in zip(plans, batches, strict=True)
                if each.bulk_rows
            )
            return (yield from plans[0][1].execute(InMemoryScan(rows), ExecutionContext(transaction, ()))).count
        return (yield from transaction.with_savepoint(_execute_each(plans, batches, transaction)))


def _execute_each(
    plans: list[tuple[Executable, WriteExecutor]], batches: Sequence[ParameterBatch], transaction: KvTransaction
) -> Coro[int]:
    """Execute a write once per parameter row, or per batch for an upsert, and return the total row count."""
    count = 0
    for (each, writer), batch in zip(plans, batches, strict=True):
        if each.bulk_batches is not None:
            for part in each.bulk_batches(batch.param_rows):
                count += (
                    yield from writer.execute(InMemoryScan(iter((part,))), ExecutionContext(transaction, ()))
                ).count
            continue
        for params in batch.param_rows:
            execution = yield from each.start(transaction, params)
            count += (yield from writer.execute(each.factory(execution), execution)).count
    return count


def _ignore_progress(_: int, __: int | None) -> None:
    """Ignore a progress report."""


def _param_types(params: tuple[Any, ...]) -> tuple[TypeInfo, ...]:
    return tuple(TypeInfo(SQL_TYPES[type(each)], each is None) for each in params)


def _prepare_statement(
    statement: Any,
    param_spec: ParameterSpec,
    schema: Schema,
    transaction: KvTransaction,
    param_types: Sequence[TypeInfo],
) -> Coro[Any]:
    if not isinstance(statement, PLANNED_STATEMENTS):
        raise SqlError("0A000", "EXPLAIN supports only queries, INSERT, UPDATE and DELETE")
    tables = yield from load_tables(statement, schema, transaction)
    return prepare(statement, tables, param_types, param_spec.positions)


assert issubclass(SqlError, ArgosyError), "code that catches ArgosyError must also catch SqlError"
