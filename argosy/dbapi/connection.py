"""The DB-API `Connection` and `Cursor`.

These classes add implicit transactions, lazy row fetching and locking to a SQL session
(`sql_lite_frontend/session/session.py`).
"""

import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from inspect import GEN_CREATED, getgeneratorstate
from itertools import islice
from operator import length_hint
from types import TracebackType
from typing import Any, TypeVar

from argosy.api.sync import Database
from argosy.dbapi import errors, reservations
from argosy.dbapi.arrays import with_lists
from argosy.dbapi.errors import InterfaceError, InternalError, ProgrammingError, translate_error
from argosy.dbapi.lock import CallLock, NestedCall
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import ArgosyError, NodeError
from argosy.ranges.routing.router import Router
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TypesWithArrays
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import Parameters
from argosy.sql.session.result import Result
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.statements.settings import concerns_connection
from argosy.txn.client.transaction import KvTransaction

T = TypeVar("T")
Row = tuple[Any, ...]
Description = tuple[str, str, None, None, None, None, bool]
NO_ROWS: Iterator[Row] = iter(())


class Connection:
    """A connection with its own SQL session. Any thread may use it; concurrent calls run one after the other.

    Without autocommit, a statement begins a transaction if none is open, and `commit` or `rollback` ends it. That
    transaction belongs to the connection, so threads that share the connection also share the transaction. An
    interrupt (Ctrl-C, or an exception from a signal handler) rolls back the open transaction, because the progress of
    the interrupted statement is unknown. The connection is closed when it is garbage collected or the program exits.

    A signal handler or finalizer that interrupts a call may use `rollback` and `close`. Other methods raise
    RuntimeError there.
    """

    Warning = errors.Warning
    Error = errors.Error
    InterfaceError = errors.InterfaceError
    DatabaseError = errors.DatabaseError
    DataError = errors.DataError
    OperationalError = errors.OperationalError
    IntegrityError = errors.IntegrityError
    InternalError = errors.InternalError
    ProgrammingError = errors.ProgrammingError
    NotSupportedError = errors.NotSupportedError
    Aborted = errors.Aborted
    OutcomeUnknown = errors.OutcomeUnknown
    Unavailable = errors.Unavailable

    def __init__(
        self,
        database: Database,
        make_engine: Callable[[Router], SqlEngine],
        leave: Callable[[], object],
        autocommit: bool,
    ) -> None:
        self._database = database
        self._make_engine = make_engine
        self._start_session()
        self._lock = CallLock()  # It guards the session, and the results of all cursors.
        self._forks = 0  # The value of `_lock.forks` when the session was started.
        self._inherited: KvTransaction | None = None  # The stand-in for a transaction that was open at a fork.
        self._rollback_pending = False
        self._autocommit = autocommit
        self._closed = False
        self._finalizer = weakref.finalize(self, reservations.register(self._engine, database, self._lock, leave))

    @property
    def autocommit(self) -> bool:
        """Whether each statement is its own transaction. Setting it to True commits the open transaction."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, enabled: bool) -> None:
        self._lock.call(self._set_autocommit, enabled)

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        return self.session.transaction is not None and not self._rollback_pending

    def cursor(self) -> "Cursor":
        """Return a new cursor. Raises `InterfaceError` if the connection is closed."""
        self.require_open()
        return Cursor(self)

    def execute(self, operation: str, parameters: Parameters = ()) -> "Cursor":
        """Execute a statement on a new cursor and return the cursor, as sqlite3 does."""
        return Cursor(self).execute(operation, parameters)

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> "Cursor":
        """Call `executemany` on a new cursor and return the cursor, as sqlite3 does."""
        return Cursor(self).executemany(operation, rows)

    def commit(self) -> None:
        """Commit the open transaction, if any. May raise `Aborted`, `OutcomeUnknown` or `Unavailable`."""
        self._lock.call(self._commit)

    def rollback(self) -> None:
        """Discard the open transaction, if any. It works while the cluster is down, and only releases locks there."""
        self.require_open()
        self._rollback_when_possible()

    def close(self) -> None:
        """Roll back and close the connection. The last connection to a directory stops its node. Idempotent."""
        if self._closed:
            return
        self._closed = True
        try:
            self._rollback_when_possible()
        finally:
            self._finalizer()

    def __enter__(self) -> "Connection":
        self.require_open()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if kind is None:
            self.commit()
        else:
            self.rollback()

    def _rollback_when_possible(self) -> None:
        """Roll back now, or before the next call if this is a signal handler or finalizer that cannot wait."""
        try:
            self._lock.call(self._rollback)
        except NestedCall:
            self._rollback_pending = True
            return
        if self.session.has_unwanted_locks:
            with suppress(NestedCall, NodeError):
                self._lock.call(self._runner.run, self.session.release_locks())

    def require_open(self, cursor_closed: bool = False) -> None:
        """Raise `InterfaceError` if the connection or cursor is closed."""
        if cursor_closed:
            raise InterfaceError("the cursor is closed", "24000")
        if self._closed:
            raise InterfaceError("the connection is closed", "08003")

    # -- Internal methods, which require the lock --------------------------------------------------------------------

    def _prepare(self, cursor_closed: bool = False) -> None:
        """Check that the connection and cursor are open, and catch up with a deferred rollback or a fork."""
        if cursor_closed or self._closed:
            self.require_open(cursor_closed)
        if self._rollback_pending:
            self._rollback()
        if self._forks != self._lock.forks:
            self._restart_after_fork()

    def _start_session(self) -> None:
        self._engine = self._make_engine(self._database.router)
        self._runner = self._database.runner
        self.session = self._engine.session()
        weakref.finalize(self, self.session.rollback)  # Otherwise a forgotten transaction renews its locks forever.

    def _restart_after_fork(self) -> None:
        """Replace the engine, which has the parent's router and would repeat the parent's transaction ids.

        An open transaction is replaced with a failed one, so that the child cannot commit only its second half.
        """
        was_in_transaction = self.session.transaction is not None
        try:
            self._start_session()
        except (ArgosyError, OSError) as error:
            raise errors.translate_connect_error(error) from error
        if was_in_transaction:
            self.session.begin()
            self.session.failed, self._inherited = True, self.session.transaction
        self._forks = self._lock.forks

    def _set_autocommit(self, enabled: bool) -> None:
        if enabled:
            self._commit()
        self.require_open()
        self._autocommit = enabled

    def _commit(self) -> None:
        self._prepare()
        if self.session.transaction is not None and not self.session.end_if_read_only():
            self.run_statement(self.session.execute, "COMMIT", ())

    def _rollback(self) -> None:
        self.session.rollback()
        self._rollback_pending = False

    def run_statement(self, execute: Callable[[str, Any], Coro[T]], operation: str, parameters: Any) -> T:
        """Run a statement with the session method `execute` and return its result.

        Without autocommit, this first begins a transaction if none is open.
        """
        try:
            coroutine = execute(operation, parameters)
            if self.session.transaction is None:
                if not self._autocommit:
                    self._begin(operation)
            elif self.session.transaction is self._inherited:
                self._reject_inherited(operation)
        except SqlError as error:
            raise translate_error(error) from error
        return self._run(coroutine)

    def execute_nowait(self, operation: str, parameters: Parameters) -> Result | None:
        """Return a statement's result if it needs neither waiting nor a new transaction, otherwise None."""
        if not self._autocommit:
            return None
        try:
            return self.session.execute_nowait(operation, parameters, self._runner.try_read)
        except SqlError as error:
            raise translate_error(error) from error

    # Aliases kept for backward compatibility.
    carry_out = run_statement
    known = execute_nowait

    def fetch(self, result: Result) -> list[Row]:
        """Return the next batch of rows of a result, or an empty list at its end."""
        while not result.exhausted:
            if rows := self._run(result.next()):
                return with_lists(rows) if type(result.column_types) is TypesWithArrays else rows
        return []

    def _begin(self, operation: str) -> None:
        """Begin a transaction, unless the statement is itself BEGIN, COMMIT or ROLLBACK, or concerns the connection."""
        statement = self._engine.parse(operation).statement
        if not isinstance(statement, ast.TransactionStmt) and not concerns_connection(statement):
            self.session.begin()

    def _reject_inherited(self, operation: str) -> None:
        """Reject every statement but ROLLBACK in a transaction of the parent process. COMMIT also ends it."""
        statement = self._engine.parse(operation).statement
        action = statement.action if isinstance(statement, ast.TransactionStmt) else None
        if action == "commit":
            self._rollback()
        if action != "rollback":
            raise InternalError(
                "this transaction was open when the process was forked, and only the parent can continue it; call "
                "rollback() here, or end the transaction before the fork",
                "25000",
            )

    def _run(self, coroutine: Coro[T]) -> T:
        try:
            return self._runner.run(coroutine)
        except (SqlError, NodeError) as error:
            raise translate_error(error) from error
        except BaseException as error:  # An interrupt may have stopped the coroutine at any point.
            # A reentrant call is rejected with RuntimeError before its coroutine starts, and leaves the session intact.
            if not isinstance(error, RuntimeError) or getgeneratorstate(coroutine) != GEN_CREATED:
                self._rollback()
            raise


class Cursor:
    """A cursor, which executes statements and returns their rows.

    Rows are fetched in batches as they are read, and at most one batch is held in memory. They are valid until their
    transaction ends. With autocommit, that transaction is the statement's own snapshot, which later writes do not
    affect. RETURNING rows arrive all at once and remain readable.

    Any thread may use a cursor. If several threads fetch from it at once, each row goes to one of them.
    """

    arraysize = 1
    rowcount = -1
    lastrowid: int | None = None  # the integer key of the last row that `execute` inserted
    _closed = False
    _result: Result | None = None
    _rows = NO_ROWS
    _transaction: KvTransaction | None = None
    _forks = 0  # The connection's fork count when the statement ran.

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._lock = connection._lock

    @property
    def description(self) -> tuple[Description, ...] | None:
        """The result columns as (name, type_code, None, None, None, None, null_ok), or None without a result set."""
        result = self._result
        if result is None or not result.columns:
            return None
        return tuple(
            (name, kind.type.value, None, None, None, None, kind.nullable)
            for name, kind in zip(result.columns, result.column_types, strict=True)
        )

    def execute(self, operation: str, parameters: Parameters = ()) -> "Cursor":
        """Execute a statement and return the cursor. `parameters` is a sequence for `?` or a mapping for `:name`."""
        self._lock.call(self._execute, operation, parameters)
        return self

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> "Cursor":
        """Execute an INSERT, UPDATE or DELETE once for each set of parameters in `rows`, atomically.

        `rowcount` becomes the total number of rows written.
        """
        session = self._lock.call(self._start_statement, operation)
        try:  # `rows` is consumed without the lock, because it may read from this connection, even in another thread.
            coroutine = session.execute_many(operation, rows)
        except SqlError as error:
            raise translate_error(error) from error
        self._lock.call(self._execute_many, operation, coroutine)
        return self

    def fetchone(self) -> Row | None:
        """Return the next row, or None if there are no more rows."""
        self._require_result_set()
        for row in self._rows:  # Taking a row that is already in memory is atomic, and needs no lock.
            return row
        rows = self._lock.call(self._fetch, 1)
        return rows[0] if rows else None

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """Return up to `size` more rows. The default is `arraysize`."""
        count = self.arraysize if size is None else size
        if count < 0:
            self._require_result_set()
            raise ProgrammingError(
                f"the fetch size must not be negative, got {count}",
                "22023",
                hint="use fetchall() to get all remaining rows",
            )
        return self._lock.call(self._fetch, count)

    def fetchall(self) -> list[Row]:
        """Return all remaining rows."""
        return self._lock.call(self._fetch, None)

    def __iter__(self) -> "Cursor":
        return self

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    def close(self) -> None:
        """Close the cursor and discard its unread rows. Idempotent."""
        self._closed = True
        try:
            self._lock.call(self._reset)
        except NestedCall:  # The interrupted call may still need the rows. They are freed with the cursor.
            pass

    def __enter__(self) -> "Cursor":
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def setinputsizes(self, _: Sequence[Any]) -> None:
        """Do nothing. Parameters need no preallocated memory."""

    def setoutputsize(self, _: int, __: int | None = None) -> None:
        """Do nothing. Values are always fetched in full."""

    def _require_result_set(self) -> Result:
        """Return the result set of the last statement. Raises an error if there is none, or if it cannot be read."""
        connection, result, transaction = self.connection, self._result, self._transaction
        if self._closed or connection._closed:
            connection.require_open(self._closed)
        if result is None or not result.columns:
            raise ProgrammingError(
                "no rows to fetch: this cursor has not executed a statement that returns rows", "24000"
            )
        # A statement with RETURNING has a row count, and its rows outlive the transaction.
        ended = transaction is not None and (transaction.finished or connection._rollback_pending) and result.count < 0
        forked = self._forks != self._lock.forks
        if (ended or forked) and (length_hint(self._rows) or not result.exhausted):
            if forked:
                message = "cannot fetch rows of a statement that ran before this process was forked"
                raise InternalError(message, "24000", hint="fetch all rows before the fork, or rerun the query")
            message = "cannot fetch rows after their transaction has ended"
            raise InternalError(message, "24000", hint="fetch all rows before COMMIT or ROLLBACK, or rerun the query")
        return result

    # -- Internal methods, which require the lock --------------------------------------------------------------------

    def _start_statement(self, operation: str) -> Session:
        """Validate the call, discard the previous result, and return the connection's session."""
        connection = self.connection
        connection._prepare(self._closed)
        if self._result is not None or self.rowcount >= 0:
            self._reset()
        if not isinstance(operation, str):
            raise ProgrammingError(f"a statement must be a str, not {type(operation).__name__}", "42601")
        return connection.session

    def _execute(self, operation: str, parameters: Parameters) -> None:
        connection, session = self.connection, self._start_statement(operation)
        result = connection.execute_nowait(operation, parameters)
        if result is None:
            result = connection.run_statement(session.execute, operation, parameters)
        self._transaction, self._forks = session.transaction, connection._forks
        if rows := result.next_nowait():  # `fetchone` can then return the first rows without taking the lock again.
            self._rows = iter(with_lists(rows) if type(result.column_types) is TypesWithArrays else rows)
        self._result, self.rowcount = result, result.count
        if result.last_row_id is not None:
            self.lastrowid = result.last_row_id

    def _execute_many(self, operation: str, coroutine: Coro[int]) -> None:
        self.connection._prepare(self._closed)
        self.rowcount = self.connection.run_statement(lambda *_: coroutine, operation, ())

    def _reset(self) -> None:
        self._result = self._transaction = None
        self._rows = NO_ROWS
        self.rowcount = -1

    def _fetch(self, count: int | None) -> list[Row]:
        """Return up to `count` more rows, or all of them if it is None."""
        result = self._require_result_set()
        rows = list(islice(self._rows, count))
        while len(rows) != count and not result.exhausted:
            try:
                batch = iter(self.connection.fetch(result))
            except BaseException:
                self._reset()
                raise
            rows += islice(batch, None if count is None else count - len(rows))
            self._rows = batch
        return rows
