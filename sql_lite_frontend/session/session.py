"""Sessions: statements in, results out, and which transaction a statement runs in.

Owns BEGIN, COMMIT and ROLLBACK, and the caches of parsed and prepared statements. A statement outside of BEGIN is a
transaction of its own; one that writes is tried again while it is certainly aborted. Does not own who runs the flows,
nor what a statement gave (sql_lite_frontend/session/result.py). Read next: sql_lite_frontend/executor/builder.py.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro, Send
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.routing.router import Router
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
    """SQL over the space of a database that is kept for it. Shared by any number of sessions.

    `now`, in seconds, is what EXPLAIN ANALYZE measures by; without it that of the router, which stands during a step.
    """

    def __init__(self, router: Router, nearest: bool = False, now: Callable[[], float] | None = None) -> None:
        self.now = now or router.now
        self.database = KvDatabase(router, SQL_SPACE, nearest=nearest)
        self.schemas = SchemaCache()
        self.rng = router.rng
        self._statement_cache: OrderedDict[str, CachedStatement] = OrderedDict()

    def session(self) -> "Session":
        """A session, in no transaction."""
        return Session(self)

    def parse(self, text: str) -> CachedStatement:
        """The statement of a text. Raises SqlError."""
        compiled = self._statement_cache.get(text)
        if compiled is None:
            written = parse(text)
            compiled = self._statement_cache[text] = CachedStatement(
                text, written.statement, parameter_spec(written.parameters)
            )
            if len(self._statement_cache) > STATEMENT_CACHE_SIZE:
                self._statement_cache.popitem(last=False)
        return compiled


class Session:
    """One user's statements, one after another.

    1. `transaction` is that of BEGIN; None outside of it. Once it has `failed` it only takes ROLLBACK (or COMMIT,
       which then rolls back and says so).
    2. A statement that fails has changed nothing; a transaction goes on after it.
    3. `progress` is told of statements that take several transactions: how much is done, and of how much if known.
    """

    def __init__(self, engine: SqlEngine) -> None:
        self._engine = engine
        self.transaction: KvTransaction | None = None
        self.failed = False
        self.progress: ProgressCallback = _ignore_progress
        self._needs_cleanup = False
        self._backfill: Backfill | None = None

    def execute(self, text: str, parameters: Parameters = ()) -> Coro[Result]:
        """The statement's result. The text is parsed at once, the rest is the flow. EXPLAIN alone needs no parameters.

        Raises SqlError.
        """
        parsed, params = self._parse_and_bind(text, parameters)
        statement = parsed.statement
        if isinstance(statement, ast.TransactionStmt):
            return translate_errors(self._execute_transaction_stmt(statement.action), text)
        if isinstance(statement, ast.Query):
            return self._execute_query(parsed, params)
        done = statement.statement if isinstance(statement, ast.Explain) and statement.analyze else statement
        writes = not isinstance(done, READ_ONLY_STATEMENTS)
        return translate_errors(
            self._run_in_transaction(lambda transaction: self._execute_statement(parsed, params, transaction), writes),
            text,
        )

    def execute_nowait(self, text: str, parameters: Parameters, send_nowait: Callable[[Send], Any]) -> Result | None:
        """The result of a query for one row by its key, outside of a transaction, if `ask` knows it at once.

        Else None, and nothing has happened. Raises SqlError.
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
        """The statement of a text, and its parameters."""
        parsed = self._engine.parse(text)
        try:
            return parsed, tuple(map(check_parameter, parsed.to_positional(parameters)))
        except SqlError as error:
            raise error.with_text(text) from None

    def execute_many(self, text: str, rows: Iterable[Parameters]) -> Coro[int]:
        """Carry an INSERT, UPDATE or DELETE out for every row of parameters, in one transaction; the number of rows.

        An UPDATE or DELETE meets what it did for earlier rows of parameters. All is done or, if it fails, nothing.
        Text and parameters are checked at once, the rest is the flow. Raises SqlError.
        """
        parsed = self._engine.parse(text)
        if not isinstance(parsed.statement, ast.Insert | ast.Update | ast.Delete):
            raise SqlError("0A000", "only INSERT, UPDATE and DELETE take many rows of parameters")
        try:
            if returning := parsed.statement.returning:
                message = "RETURNING is not supported for many rows of parameters"
                raise SqlError("0A000", message, returning[0].expression.location)
            batches = batch_parameters(parsed.param_spec, rows)
        except SqlError as error:
            raise error.with_text(text) from None
        return translate_errors(
            self._run_in_transaction(lambda transaction: self._execute_batches(parsed, batches, transaction)), text
        )

    def end_if_read_only(self) -> bool:
        """End the open transaction as COMMIT does, if it has only read: that asks nobody (C0). Whether it did."""
        transaction = self.transaction
        if transaction is None or self.failed or transaction.has_writes or self._needs_cleanup:
            return False
        transaction.rollback()
        self.transaction = None
        return True

    def rollback(self) -> None:
        """End the open transaction, if there is one: nothing of it happens. Asks nobody."""
        if self.transaction is not None:
            self.transaction.rollback()
        self.transaction, self.failed = None, False

    def begin(self) -> None:
        """Begin a transaction, which reads the snapshot of its first read. Raises 25001."""
        if self.transaction is not None:
            raise SqlError("25001", "a transaction is open already", hint="COMMIT or ROLLBACK first")
        self.transaction = self._engine.database.begin()
        self._needs_cleanup, self._backfill = False, None

    def _run_in_transaction(self, body: Callable[[KvTransaction], Coro[T]], writes: bool = True) -> Coro[T]:
        """What a statement does, in the open transaction or one of its own."""
        if self.failed:
            raise SqlError("25P02", "this transaction was aborted", hint="ROLLBACK ends it")
        if self.transaction is not None:
            try:
                return (yield from body(self.transaction))
            except (Aborted, Unavailable):
                self.failed = True
                raise
        if not writes:
            return (yield from body(self._engine.database.begin()))
        self._needs_cleanup, self._backfill = False, None  # one that failed before has left nothing to be done
        result = yield from self._engine.database.run(body)
        yield from self._after_commit()
        return result

    def _execute_transaction_stmt(self, action: str) -> Coro[Result]:
        transaction = self.transaction
        if action == "begin":
            self.begin()
            assert self.transaction is not None, "it has just begun"
            yield from self.transaction.ensure_start_ts()
            return Result(())
        if transaction is None:
            raise SqlError("25P01", f"{action.upper()} without BEGIN")
        if action == "rollback":
            self.rollback()
            return Result(())
        if self.failed:
            self.rollback()
            raise SqlError("25P02", "this transaction was aborted, so COMMIT has rolled back", hint="begin again")
        self.transaction = None
        yield from transaction.commit()
        yield from self._after_commit()
        return Result(())

    def _after_commit(self) -> Coro[None]:
        """What a commit leaves to be done."""
        if self._needs_cleanup:
            yield from purge_dropped(self._engine.database, self.progress)
        if self._backfill is not None:
            engine = self._engine
            yield from run_backfill(self._backfill, engine.database, engine.schemas, engine.rng, self.progress)

    def _execute_query(self, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[Result]:
        """A query. One row by its key, outside of a transaction, is one message, which brings the version, too."""
        point = self._cached_point_query(parsed, params) if self.transaction is None else None
        if point is not None:
            values = yield from self._engine.database.get_pair(VERSION_KEY, point[2])
            result = self._point_result(parsed, params, point, values)
            if result is not None:
                return result
        carried = self._run_in_transaction(
            lambda transaction: self._execute_statement(parsed, params, transaction), writes=False
        )
        return (yield from translate_errors(carried, parsed.text))

    def _cached_point_query(self, parsed: CachedStatement, params: tuple[Any, ...]) -> PointQuery | None:
        """What was seen last of the catalog, its plan for this query, and the key, if it is for one row by its key."""
        schema = self._engine.schemas.latest
        compiled: Executable | None = schema.plans.get((parsed.text, tuple(map(type, params))))
        if compiled is None or compiled.point_plan is None:
            return None
        key = compiled.first_key(params)
        return None if key is None else (schema, compiled, key)

    def _point_result(
        self, parsed: CachedStatement, params: tuple[Any, ...], point: PointQuery, values: Any
    ) -> Result | None:
        """The result, if the catalog is still what it was."""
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
        """A statement in a transaction. The row that it most likely reads first comes along with the version."""
        name = parsed.text, tuple(map(type, params))
        likely: Executable | None = self._engine.schemas.latest.plans.get(name)
        prefetch_key = None if likely is None else likely.first_key(params)
        schema = yield from self._engine.schemas.current(transaction, prefetch_key)
        # the catalog is written key by key, and any may be one too many
        if not isinstance(parsed.statement, PLANNED_STATEMENTS):
            return (yield from transaction.with_savepoint(self._execute_utility(parsed, params, schema, transaction)))
        compiled: Executable | None = schema.plans.get(name)
        if compiled is None:
            prepared = yield from _prepare_statement(
                parsed.statement, parsed.param_spec, schema, transaction, _param_types(params)
            )
            compiled = schema.cache_plan(name, compile_plan(prepared))
        if compiled.point_plan is not None and compiled is likely and prefetch_key is not None:
            value = yield from transaction.get(prefetch_key)
            return Result(
                compiled.prepared.columns,
                first_batch=compiled.point_plan.decode_row(prefetch_key, value, params),
                column_types=compiled.column_types,
            )
        execution = yield from compiled.start(transaction, params)
        source = compiled.factory(execution)
        if compiled.writer is not None:
            written = yield from compiled.writer.execute(source, execution)
            columns = compiled.prepared.columns
            return Result(columns, written.count, written.rows if columns else None, column_types=compiled.column_types)
        rows = yield from source.next()
        left = None if rows is None or source.exhausted else source
        return Result(compiled.prepared.columns, first_batch=rows, source=left, column_types=compiled.column_types)

    def _execute_utility(
        self, parsed: CachedStatement, params: tuple[Any, ...], schema: Schema, transaction: KvTransaction
    ) -> Coro[Result]:
        """A statement about the catalog, or about a plan."""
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
        """The plan, with the ranges that its scans go through."""
        range_notes = yield from locate_scans(prepared, self._engine.database, params)
        return format_plan(prepared, lambda node: range_notes.get(id(node), ""))

    def _explain_analyze(self, prepared: Any, params: tuple[Any, ...], transaction: KvTransaction) -> Coro[list[str]]:
        """The statement carried out, with what each operator did."""
        engine = self._engine
        range_notes = yield from locate_scans(prepared, engine.database, params)
        profiler, started = Profiler(engine.now), engine.now()
        made = compile_plan(prepared, profiler.instrument)
        execution = yield from made.start(transaction, params)
        source = made.factory(execution)
        if made.writer is None:
            count = yield from count_rows(source)
        else:
            count = (yield from made.writer.execute(source, execution)).count
        elapsed = engine.now() - started

        def note(node: Any) -> str:
            return "; ".join(filter(None, (range_notes.get(id(node)), profiler.annotation(node))))

        what = "gave" if made.writer is None else "wrote"
        return [*format_plan(prepared, note), f"{what} {count:,} rows in {elapsed * 1000:.1f} ms, without the commit"]

    def _execute_batches(
        self, parsed: CachedStatement, batches: Sequence[ParameterBatch], transaction: KvTransaction
    ) -> Coro[int]:
        """A write for all rows of parameters. What an INSERT lists is one list of rows."""
        schema = yield from self._engine.schemas.current(transaction)
        plans: list[tuple[Executable, WriteExecutor]] = []
        for batch in batches:
            name = (parsed.text, batch.param_types)
            compiled = schema.plans.get(name)
            if compiled is None:
                prepared = yield from _prepare_statement(
                    parsed.statement, parsed.param_spec, schema, transaction, batch.param_types
                )
                compiled = schema.cache_plan(name, compile_bulk_plan(prepared))
            assert compiled.writer is not None, "only what writes is carried out for many rows of parameters"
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
    """Carry a write out for one row of parameters after the other; the number of rows."""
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
    """Nobody wants to know how far a statement is."""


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
        raise SqlError("0A000", "only queries, INSERT, UPDATE and DELETE have a plan")
    tables = yield from load_tables(statement, schema, transaction)
    return prepare(statement, tables, param_types, param_spec.positions)


assert issubclass(SqlError, ArgosyError), "whoever catches the database's errors catches SQL's"
