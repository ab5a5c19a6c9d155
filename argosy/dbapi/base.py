"""The parts of a connection and a cursor that never wait, and are therefore the same in the sync and the async form."""

from collections.abc import Callable, Iterator, Sequence
from operator import length_hint
from typing import TYPE_CHECKING, Any, TypeVar

from argosy.api.runners import AsyncRunner, Runner
from argosy.dbapi import errors
from argosy.dbapi.arrays import with_lists
from argosy.dbapi.errors import InterfaceError, InternalError, ProgrammingError, translate_error
from argosy.node.base.coroutine import Coro
from argosy.runtime.sql_target import SqlTarget
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TypesWithArrays
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import Parameters
from argosy.sql.session.joining import joined_transaction
from argosy.sql.session.result import Result
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.statements.settings import concerns_connection
from argosy.txn.client.transaction import KvTransaction

if TYPE_CHECKING:
    from argosy.sql.postgres.direct import DirectSession

T = TypeVar("T")
Row = tuple[Any, ...]
Description = tuple[str, str, None, None, None, None, bool]
NO_ROWS: Iterator[Row] = iter(())
ErrorWrapper = Callable[[errors.Error], Exception]  # returns the exception that a library raises for a driver's


def python_rows(rows: list[Row], result: Result) -> list[Row]:
    """Return rows of a result with the values that programs get."""
    return with_lists(rows) if type(result.column_types) is TypesWithArrays else rows


class ConnectionBase:
    """The session of a connection, and its implicit transactions."""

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

    session: Session
    _postgres: "DirectSession | None"
    _statements: "Session | DirectSession"  # It executes the chosen dialect in the transactions of `session`.
    _engine: SqlEngine
    _runner: Runner | AsyncRunner
    _autocommit = _closed = _rollback_pending = False

    def _open_session(self, engine: SqlEngine, target: SqlTarget) -> None:
        self._engine = engine
        self._postgres = target.postgres_session(engine)
        self.session = engine.session() if self._postgres is None else self._postgres.transactions
        self._statements = self._postgres or self.session

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        return self.session.transaction is not None and not self._rollback_pending

    def require_open(self, cursor_closed: bool = False) -> None:
        """Raise `InterfaceError` if the connection or cursor is closed."""
        if cursor_closed:
            raise InterfaceError("the cursor is closed", "24000")
        if self._closed:
            raise InterfaceError("the connection is closed", "08003")

    def execute_nowait(self, operation: str, parameters: Parameters) -> Result | None:
        """Return a statement's result if it needs neither waiting nor a new transaction, otherwise None."""
        if not self._autocommit or self._postgres is not None:
            return None
        try:
            return self.session.execute_nowait(operation, parameters, self._runner.try_read)
        except SqlError as error:
            raise translate_error(error) from error

    def _statement(self, execute: Callable[[str, Any], Coro[T]], operation: str, parameters: Any) -> Coro[T]:
        """Return the coroutine of the session method `execute`. Without autocommit, make sure of a transaction."""
        try:
            coroutine = execute(operation, parameters)
            if self.session.transaction is not None:
                self._continue(operation)
            elif not self._autocommit:
                self._begin(operation)
        except SqlError as error:
            raise translate_error(error) from error
        return coroutine

    def _continue(self, operation: str) -> None:
        """Raise an error if the statement must not run in the open transaction."""

    def _begin(self, operation: str) -> None:
        """Begin a transaction, unless the statement is itself BEGIN, COMMIT or ROLLBACK, or concerns the connection."""
        if self._postgres is not None:
            if not self._postgres.controls_transaction(operation):
                self.session.begin()
            return
        statement = self._engine.parse(operation).statement
        if not isinstance(statement, ast.TransactionStmt) and not concerns_connection(statement):
            self.session.begin()

    def _joined_transaction(self) -> KvTransaction:
        """Return the transaction for key-value calls, which begins as it would for a statement."""
        if self.session.transaction is None and not self._autocommit:
            self.session.begin()
        try:
            return joined_transaction(self.session)
        except SqlError as error:
            raise translate_error(error) from error


class CursorBase:
    """The result of a cursor's last statement."""

    connection: ConnectionBase
    arraysize = 1
    rowcount = -1
    lastrowid: int | None = None  # the integer key of the last row that `execute` inserted
    _closed = False
    _result: Result | None = None
    _rows = NO_ROWS
    _transaction: KvTransaction | None = None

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

    def setinputsizes(self, _: Sequence[Any]) -> None:
        """Do nothing. Parameters need no preallocated memory."""

    def setoutputsize(self, _: int, __: int | None = None) -> None:
        """Do nothing. Values are always fetched in full."""

    def _start(self, operation: str) -> None:
        """Validate the call, and discard the previous result."""
        if self._closed or self.connection._closed:
            self.connection.require_open(self._closed)
        if self._result is not None or self.rowcount >= 0:
            self._reset()
        if not isinstance(operation, str):
            raise ProgrammingError(f"a statement must be a str, not {type(operation).__name__}", "42601")

    def _set_result(self, result: Result) -> None:
        self._transaction = self.connection.session.transaction
        if rows := result.next_nowait():  # `fetchone` can then return the first rows without taking the lock again.
            self._rows = iter(python_rows(rows, result))
        self._result, self.rowcount = result, result.count
        if result.last_row_id is not None:
            self.lastrowid = result.last_row_id

    def _fetch_size(self, size: int | None) -> int:
        count = self.arraysize if size is None else size
        if count < 0:
            self._require_result_set()
            raise ProgrammingError(
                f"the fetch size must not be negative, got {count}",
                "22023",
                hint="use fetchall() to get all remaining rows",
            )
        return count

    def _is_inherited(self) -> bool:
        """Return whether the last statement ran before this process was forked."""
        return False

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
        forked = self._is_inherited()
        if (ended or forked) and (length_hint(self._rows) or not result.exhausted):
            if forked:
                message = "cannot fetch rows of a statement that ran before this process was forked"
                raise InternalError(message, "24000", hint="fetch all rows before the fork, or rerun the query")
            message = "cannot fetch rows after their transaction has ended"
            raise InternalError(message, "24000", hint="fetch all rows before COMMIT or ROLLBACK, or rerun the query")
        return result

    def _reset(self) -> None:
        self._result = self._transaction = None
        self._rows = NO_ROWS
        self.rowcount = -1
