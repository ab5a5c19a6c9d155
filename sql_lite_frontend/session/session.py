"""SQL sessions: the entry points for statements, and transaction control.

Outside BEGIN, each statement is its own transaction, and a write is retried after a definite abort. Methods that need
I/O return coroutines, which the caller runs.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.versions import APPLICATIONS_VERSION
from argosy.sql.base.datatypes.parameters import check_parameter
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.references.enforcement import recheck_constraints, run_deferred_checks
from argosy.sql.executor.stored_code import NeedsCommit
from argosy.sql.executor.transaction_state import NO_WORK, PendingWork, SessionState, TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, Parameters
from argosy.sql.parser.utility.block_ast import Program
from argosy.sql.parser.utility.postgres_ast import Listen, Notify
from argosy.sql.session.executemany import batch_load_parameters, batch_parameters
from argosy.sql.session.loading import (
    delete_all_rows,
    deletes_all_rows,
    may_create_storage,
    prepare_load,
    reclaim,
    run_alone,
)
from argosy.sql.session.planned import PLANNED_STATEMENTS, execute_batches, execute_planned
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result, translate_errors
from argosy.sql.session.routines.runner import Runner
from argosy.sql.session.statement_runs import run_statement
from argosy.sql.session.temporary import prepare_temporary_commit, require_writable_targets
from argosy.sql.session.utility import execute_utility
from argosy.sql.session.versions import require_postgres_version
from argosy.sql.statements.index import run_backfill
from argosy.sql.statements.settings import execute_setting
from argosy.sql.statements.table import ProgressCallback, purge_dropped
from argosy.sql.storage.catalog_dependency import CatalogDependency
from argosy.sql.storage.key_names import describe_key
from argosy.sql.storage.notifications import NotificationOutbox
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.revalidation import next_snapshot
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, ArgosyError, Deadlock, LockTimeout, PermissionDenied, Unavailable
from argosy.txn.protocol.replies import ReadResponse

T = TypeVar("T")
READ_ONLY_STATEMENTS = (
    ast.Query
    | ast.Explain
    | ast.Show
    | ast.SetConstraints
    | ast.ForeignKeyCheck
    | ast.LockTables
    | Listen
    | Notify
    | Program
)
PointQuery = tuple[Executable, bytes, int, Send]  # the plan, the row's key, the end of the pin, and the read


class SqlEngine(EngineResources):
    """The SQL engine of one database, shared by any number of sessions."""

    def session(self) -> "Session":
        """Create a session with no open transaction."""
        return Session(self)


class Session:
    """A sequence of statements from one client.

    1. `transaction` is the transaction opened by BEGIN, or None. Once `failed` is set, it accepts only ROLLBACK, or
       COMMIT, which rolls back and raises an error.
    2. A failed statement changes nothing. The transaction continues unless it was aborted or the database was
       unavailable.
    3. `progress` is called during statements that take several transactions, with the rows done and the total if known.
    """

    survives_deadlock = False  # whether a savepoint can undo the statement that a deadlock has failed

    def __init__(self, engine: SqlEngine) -> None:
        self._engine = engine
        self.transaction: KvTransaction | None = None
        self.state: TransactionState | None = None  # It is set whenever `transaction` is.
        self.session_state = SessionState(engine.counters, Locker(engine.database, is_firm=False))
        self.session_state.code = Runner(engine)
        self.failed = False

    @property
    def progress(self) -> ProgressCallback:
        """The function that long statements report to."""
        return self.session_state.progress

    @progress.setter
    def progress(self, callback: ProgressCallback) -> None:
        self.session_state.progress = callback

    @property
    def engine(self) -> SqlEngine:
        """The engine that the session belongs to."""
        return self._engine

    def execute(self, text: str, parameters: Parameters = ()) -> Coro[Result]:
        """Parse a statement and return the coroutine that executes it. Raises SqlError.

        The text and the parameters are checked immediately. EXPLAIN without ANALYZE does not need parameter values.
        """
        return self.execute_parsed(*self._parse_and_bind(text, parameters))

    def execute_parsed(self, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[Result]:
        """Return the coroutine that executes a statement with valid parameter values. It raises SqlError."""
        statement, text = parsed.statement, parsed.text
        if isinstance(statement, ast.TransactionStmt):
            return translate_errors(self._execute_transaction_stmt(statement), text)
        if isinstance(statement, ast.Query):
            return self._execute_query(parsed, params)
        if isinstance(statement, ast.SubtransactionStmt):
            return translate_errors(self._execute_subtransaction_stmt(statement), text)
        if isinstance(statement, ast.SettingStmt):
            return translate_errors(self._execute_setting(statement), text)
        executed_statement = (
            statement.statement if isinstance(statement, ast.Explain) and statement.analyze else statement
        )
        writes = not isinstance(executed_statement, READ_ONLY_STATEMENTS)
        body = partial(self._execute_statement, parsed, params)
        if self.session_state.temporary_schema and isinstance(statement, ast.Write | ast.WithWrites):
            return translate_errors(self._write_checking_targets(statement, body), text)
        if writes and may_create_storage(statement):
            return translate_errors(self._run_with_storage(statement, body), text)
        return translate_errors(self._run_in_transaction(body, writes), text)

    def execute_nowait(self, text: str, parameters: Parameters, send_nowait: Callable[[Send], Any]) -> Result | None:
        """Execute a point query outside a transaction, if `send_nowait` can answer it without waiting.

        Returns None, with no side effects, if that is not possible. Raises SqlError.
        """
        if self.transaction is not None:
            return None
        parsed, params = self._parse_and_bind(text, parameters)
        point = self._cached_point_query(parsed, params)
        return None if point is None else self._point_result(parsed, params, point, send_nowait(point[3]))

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
            split = batch_load_parameters if self._is_loading(parsed.statement) else batch_parameters
            body = partial(execute_batches, parsed, split(parsed.param_spec, rows), self._engine)
        except SqlError as error:
            raise error.with_text(text) from None
        return translate_errors(self._run_in_transaction(body), text)

    def prepare_load(self, table: str) -> Coro[bool]:
        """Let the open transaction insert any number of rows into a table, if that is empty. Returns whether it can."""
        assert self.state is not None, "a load needs an open transaction"
        return translate_errors(self._run_in_transaction(partial(prepare_load, table, self._engine)))

    def _is_loading(self, statement: Any) -> bool:
        """Return whether the statement is an INSERT in a transaction that may have created or emptied its table."""
        return isinstance(statement, ast.Insert) and self.state is not None and bool(self.state.transaction.loading)

    def end_if_read_only(self) -> bool:
        """Commit the open transaction if it is read-only, and return whether it was committed.

        A read-only transaction commits without sending a request (rule C0).
        """
        state = self.state
        if state is None or self.failed or state.transaction.has_writes or state.pending is not NO_WORK or state.outbox:
            return False
        if state.transaction.state.guards:  # One of them may object that a write is missing.
            return False
        self.rollback()
        return True

    def rollback(self) -> None:
        """Roll back the open transaction, if there is one. This sends no request, so `release_locks` should follow."""
        if self.state is not None:
            self.state.transaction.rollback()
        self.transaction, self.state, self.failed = None, None, False

    @property
    def has_unwanted_locks(self) -> bool:
        """Whether `release_locks` has anything to do."""
        return self.session_state.locker.has_unwanted

    def release_locks(self) -> Coro[None]:
        """Release the locks of what was rolled back. They would otherwise stay for up to another second."""
        return self.session_state.locker.release_unwanted()

    def begin(self) -> None:
        """Begin a transaction, whose first read fixes its snapshot. Raises 25001 if one is already open."""
        if self.transaction is not None:
            raise SqlError("25001", "a transaction is already open", hint="run COMMIT or ROLLBACK first")
        self.transaction = self._engine.database.begin()
        self.state = self._new_state(self.transaction, autocommit=False)

    def _new_state(self, transaction: KvTransaction, autocommit: bool = True) -> TransactionState:
        engine = self._engine
        catalog = CatalogDependency(engine.schemas, engine.catalog_version)
        return TransactionState(
            transaction, autocommit, engine.sources, self.session_state, engine.workspace, engine.table_sizes, catalog
        )

    def _run_in_transaction(
        self, body: Callable[[TransactionState], Coro[T]], writes: bool = True, commits: bool = False
    ) -> Coro[T]:
        """Run `body` in the open transaction, or else in one of its own, which commits if it `writes` or `commits`."""
        self.require_not_failed()
        state, locker = self.state, self.session_state.locker
        try:
            if state is not None:
                if writes:
                    state.require_writable()
                result = yield from run_statement(body, state)
            else:
                result = yield from (self._write_alone(body, writes) if writes or commits else self._read_alone(body))
        except NeedsCommit as needs:  # Only running the statement shows what its functions and triggers do.
            yield from locker.release_unwanted()
            return (yield from self._run_again(body, needs.creates_storage))
        except ArgosyError as error:
            self._name_key(error)
            is_survived = isinstance(error, Deadlock) and self.survives_deadlock
            if state is not None and isinstance(error, Aborted | Unavailable | PermissionDenied) and not is_survived:
                self.failed = True
                state.give_up_locks(0)
            yield from locker.release_unwanted()
            raise
        if locker.attempts:
            yield from locker.release_unwanted()
        return result

    def _run_again(self, body: Callable[[TransactionState], Coro[T]], creates_storage: bool) -> Coro[T]:
        if creates_storage:
            return self._run_with_storage(None, body)
        return self._run_in_transaction(body, writes=False, commits=True)

    def _name_key(self, error: ArgosyError) -> None:
        """Note the row or table of a conflict on its error, for `translate_errors`."""
        key = error.key if isinstance(error, Aborted | LockTimeout) else b""
        if key and (subject := describe_key(key, self._engine.schemas.known_tables())):
            error.add_note(subject)

    def _read_alone(self, body: Callable[[TransactionState], Coro[T]]) -> Coro[T]:
        """Run a query in a transaction of its own. One that takes locks has all its rows, so it ends at once."""
        transaction = self._engine.database.begin()
        try:
            state = self._new_state(transaction)
            result = yield from run_statement(body, state)
            if state.outbox is not None:  # Apart from the reads, the notifications cannot conflict with anything.
                yield from self._run_with_retries(partial(self._prepare_outbox, state.outbox))
            return result
        finally:
            if transaction.has_locks:
                transaction.rollback()

    def _write_alone(self, body: Callable[[TransactionState], Coro[T]], writes: bool) -> Coro[T]:
        drawn = self.session_state.drawn_values()

        def attempt(transaction: KvTransaction) -> Coro[tuple[T, PendingWork]]:
            self.session_state.restore_drawn(drawn)
            state = self._new_state(transaction)
            state.commits = True
            if writes:
                state.require_writable()
            result = yield from run_statement(body, state)
            yield from self._prepare_commit(state)
            return result, state.pending

        result, pending = yield from self._run_with_retries(attempt)
        if pending is not NO_WORK:
            yield from self._after_commit(pending)
        return result

    def _run_with_retries(self, attempt: Callable[[KvTransaction], Coro[T]]) -> Coro[T]:
        """Run and commit a statement outside BEGIN, and retry it after a definite abort."""
        return self._engine.database.run(attempt)

    def _run_with_storage(self, statement: Any, body: Callable[[TransactionState], Coro[T]]) -> Coro[T]:
        """Run a statement that may create storage. The DB-API begins its transaction only after `execute` returns."""
        if self.state is not None:
            return (yield from self._run_in_transaction(body))
        return (yield from run_alone(statement, body, self._run_in_transaction, self._engine, self.progress))

    def _write_checking_targets(
        self, statement: ast.Write | ast.WithWrites, body: Callable[[TransactionState], Coro[T]]
    ) -> Coro[T]:
        """Run a write, which even a read-only transaction allows if its tables are temporary."""

        def checked(state: TransactionState) -> Coro[T]:
            yield from require_writable_targets(statement, state)
            return (yield from body(state))

        run = partial(self._run_in_transaction, writes=False, commits=True)
        if self.state is None and may_create_storage(statement):
            return run_alone(statement, checked, run, self._engine, self.progress)
        return run(checked)

    def require_not_failed(self) -> None:
        """Raise 25P02 if the open transaction has failed."""
        if self.failed:
            raise SqlError(
                "25P02",
                "the current transaction was aborted and accepts no more statements",
                hint="run ROLLBACK, then retry the transaction",
            )

    def _execute_transaction_stmt(self, statement: ast.TransactionStmt) -> Coro[Result]:
        state, action = self.state, statement.action
        if action == "begin":
            yield from self._begin_now(statement.read_only)
            return Result(())
        if state is None:
            raise SqlError("25P01", f"cannot {action.upper()}: no transaction is open")
        if action == "rollback":
            self.rollback()
            yield from self.release_locks()
            yield from reclaim(self._engine, self.progress)
        else:
            yield from self._commit(state)
        if statement.chain:
            yield from self._begin_now(state.read_only)
        return Result(())

    def _begin_now(self, read_only: bool | None) -> Coro[None]:
        """Begin a transaction and fix its snapshot."""
        self.begin()
        assert self.transaction is not None, "begin() must open a transaction"
        self._set_access_mode(read_only)
        yield from self.transaction.ensure_start_ts()

    def _set_access_mode(self, read_only: bool | None) -> None:
        if read_only is not None:
            self.session_state.assign("transaction_read_only", "on" if read_only else "off", True, self.state)

    def _commit(self, state: TransactionState) -> Coro[None]:
        if self.failed:
            self.rollback()
            raise SqlError(
                "25P02", "the transaction was aborted earlier, so COMMIT rolled it back", hint="retry the transaction"
            )
        self.transaction = self.state = None
        try:
            yield from self._prepare_commit(state)
            yield from self._commit_writes(state)
        except ArgosyError as error:
            self._name_key(error)
            state.transaction.rollback()
            yield from self.release_locks()
            raise
        finally:
            state.transaction.rollback()
        yield from reclaim(self._engine, self.progress)
        yield from self._after_commit(state.pending)

    def _commit_writes(self, state: TransactionState) -> Coro[object]:
        return state.transaction.commit()

    def _prepare_commit(self, state: TransactionState) -> Coro[None]:
        """Run the deferred checks, and tell the commit what it has to validate."""
        if state.deferred_checks:
            yield from run_statement(_run_deferred_checks, state)
        if self.session_state.temporary_schema:
            yield from prepare_temporary_commit(state)
        if state.is_read_committed:
            next_snapshot(state.transaction)  # The last statement's own reads are no dependencies.
            if state.rechecks:
                state.catalog.recheck_constraints = partial(recheck_constraints, state)
        if state.outbox is not None:
            yield from self._prepare_outbox(state.outbox, state.transaction)
        state.prepare_commit()

    def _prepare_outbox(self, outbox: NotificationOutbox, transaction: KvTransaction) -> Coro[bytes | None]:
        """Add the notifications to a transaction that is about to commit. Returns the id of their message, if any."""
        if not outbox.notifications:
            return None
        yield from require_postgres_version(self._engine, APPLICATIONS_VERSION)
        backend = self.session_state.backend
        return outbox.write(transaction, 0 if backend is None else backend.process_id)

    def _execute_subtransaction_stmt(self, statement: ast.SubtransactionStmt) -> Coro[Result]:
        """Execute SAVEPOINT, RELEASE, ROLLBACK TO or SET TRANSACTION."""
        state = self.state
        if self.failed and isinstance(statement, ast.RollbackTo):
            # Frameworks answer any error in a nested block with ROLLBACK TO, and then report this error instead.
            message = "the whole transaction was aborted, which a savepoint cannot undo"
            raise SqlError("40001", message, hint="run ROLLBACK, then retry the transaction")
        self.require_not_failed()
        if isinstance(statement, ast.SetTransaction):
            self._set_access_mode(statement.read_only)
        elif state is None:
            raise SqlError("25P01", "savepoints can only be used in a transaction", hint="run BEGIN first")
        elif isinstance(statement, ast.Savepoint):
            state.savepoint(statement.name)
        elif isinstance(statement, ast.Release):
            state.release(statement.name)
        else:
            state.rollback_to(statement.name)
            yield from self.release_locks()
        return Result(())

    def _execute_setting(self, statement: ast.SettingStmt) -> Coro[Result]:
        yield from ()
        self.require_not_failed()
        shown = execute_setting(statement, self.session_state, self.state)
        if shown is None:
            return Result(())
        name, value = shown
        return Result((name,), first_batch=[(value,)], column_types=(TypeInfo(SQL_TYPES[type(value)]),))

    def _after_commit(self, pending: PendingWork) -> Coro[None]:
        """Do the work that follows a committed schema change: purge dropped data and backfill a new index."""
        if pending.needs_cleanup:
            yield from purge_dropped(self._engine.database, self.progress, pending.dropped_storage)
        if pending.backfill is not None:
            engine = self._engine
            yield from run_backfill(
                pending.backfill, engine.database, self.session_state.locker, engine.schemas, engine.rng, self.progress
            )

    def _execute_query(self, parsed: CachedStatement, params: tuple[Any, ...]) -> Coro[Result]:
        """Execute a query. Outside a transaction, a point query is a single read."""
        point = self._cached_point_query(parsed, params) if self.transaction is None else None
        if point is not None:
            reply = yield point[3]
            if (result := self._point_result(parsed, params, point, reply)) is not None:
                return result
            if type(reply) is not ReadResponse:
                self._engine.database.record_failure(point[3], reply)
        coroutine = self._run_in_transaction(lambda state: self._execute_statement(parsed, params, state), writes=False)
        return (yield from translate_errors(coroutine, parsed.text))

    def _cached_point_query(self, parsed: CachedStatement, params: tuple[Any, ...]) -> PointQuery | None:
        """Return how to read the row if this is a point query with a plan for the pinned catalog version."""
        engine = self._engine
        schema, pin = engine.schemas.latest, engine.catalog_version.current
        plan_key = self.session_state.plan_key(parsed.plan_key or (parsed.text, tuple(map(type, params))), None)
        compiled: Executable | None = schema.plans.get(plan_key)
        if compiled is None or compiled.point_plan is None or pin is None or pin.value != schema.version:
            return None
        key = compiled.first_key(params)
        read = None if key is None else engine.database.point_read(key)
        return None if key is None or read is None else (compiled, key, pin.until_ts, read)

    def _point_result(
        self, parsed: CachedStatement, params: tuple[Any, ...], point: PointQuery, reply: object
    ) -> Result | None:
        """Return the result of a point query, or None if the read failed or came after the end of the pin."""
        compiled, key, until_ts, _ = point
        if type(reply) is not ReadResponse or compiled.point_plan is None:
            return None
        self._engine.database.router.observe_timestamp(reply.read_ts)
        if reply.read_ts > until_ts:
            return None
        try:
            rows = compiled.point_plan.decode_row(key, reply.values[0], params)
        except SqlError as error:
            raise error.with_text(parsed.text) from None
        return Result(compiled.prepared.columns, first_batch=rows, column_types=compiled.column_types)

    def _execute_statement(
        self, parsed: CachedStatement, params: tuple[Any, ...], state: TransactionState
    ) -> Coro[Result]:
        if deletes_all_rows(parsed.statement):
            return self._delete_all_rows(parsed, params, state)
        if isinstance(parsed.statement, PLANNED_STATEMENTS):
            return execute_planned(parsed, params, self._engine, state)
        if isinstance(parsed.statement, Program):
            return Runner(self._engine).do(parsed.statement, state)
        # A schema change writes key by key, and any of them may exceed the transaction's limit.
        return state.atomically(execute_utility(parsed, params, self._engine, state))

    def _delete_all_rows(
        self, parsed: CachedStatement, params: tuple[Any, ...], state: TransactionState
    ) -> Coro[Result]:
        count = yield from delete_all_rows(parsed.statement.table, state, self._engine)
        return (yield from execute_planned(parsed, params, self._engine, state)) if count is None else Result((), count)


def _run_deferred_checks(state: TransactionState) -> Coro[None]:
    return (yield from run_deferred_checks((yield from state.current_schema()), state, at_commit=True))


assert issubclass(SqlError, ArgosyError), "code that catches ArgosyError must also catch SqlError"
