"""The DB-API `Connection` and `Cursor`.

These classes add implicit transactions, lazy row fetching and thread checks to a SQL session
(`sql_lite_frontend/session/session.py`).
"""

import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from inspect import GEN_CREATED, getgeneratorstate
from itertools import islice
from operator import length_hint
from types import TracebackType
from typing import Any, TypeVar

from argosy.api.sync import Runner
from argosy.dbapi.errors import InterfaceError, InternalError, ProgrammingError, translate_error
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import Parameters
from argosy.sql.session.result import Result
from argosy.sql.session.session import SqlEngine
from argosy.txn.client.transaction import KvTransaction

T = TypeVar("T")
Row = tuple[Any, ...]
Description = tuple[str, str, None, None, None, None, bool]
NO_ROWS: Iterator[Row] = iter(())


class Connection:
    """A connection with its own SQL session. Only the thread that created it may use it.

    Without autocommit, a statement begins a transaction if none is open, and `commit` or `rollback` ends it. An
    interrupt (Ctrl-C, or an exception from a signal handler) rolls back the open transaction, because the progress of
    the interrupted statement is unknown. The connection is closed when it is garbage collected or the program exits.
    """

    def __init__(self, engine: SqlEngine, runner: Runner, leave: Callable[[], object], autocommit: bool) -> None:
        self._engine = engine
        self.session = engine.session()
        self._runner = runner
        self._finalizer = weakref.finalize(self, leave)
        self._autocommit = autocommit
        self._thread_id = threading.get_ident()
        self._closed = False

    @property
    def autocommit(self) -> bool:
        """Whether each statement is its own transaction. Setting it to True commits the open transaction."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, enabled: bool) -> None:
        if enabled:
            self.commit()
        self.require_open()
        self._autocommit = enabled

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        return self.session.transaction is not None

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
        self.require_open()
        if self.session.transaction is not None and not self.session.end_if_read_only():
            self._run(self.session.execute("COMMIT"))

    def rollback(self) -> None:
        """Discard the open transaction, if any. This sends no request, so it works while the cluster is down."""
        self.require_open()
        self.session.rollback()

    def close(self) -> None:
        """Roll back and close the connection, and stop the embedded node if `connect` started one. Idempotent."""
        if self._closed:
            return
        self.rollback()
        self._closed = True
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

    # -- Internal methods for cursors --------------------------------------------------------------------------------

    def require_open(self, cursor_closed: bool = False) -> None:
        """Raise `InterfaceError` if the connection or cursor is closed, and `ProgrammingError` in another thread."""
        if cursor_closed:
            raise InterfaceError("the cursor is closed", "24000")
        if self._closed:
            raise InterfaceError("the connection is closed", "08003")
        if threading.get_ident() != self._thread_id:
            message = "a connection can only be used by the thread that created it (threadsafety 1)"
            raise ProgrammingError(
                message,
                "55006",
                hint="create one connection per thread; for an embedded database, pass the same argosy.open(...) "
                "database to each dbapi.connect call",
            )

    def run_statement(self, execute: Callable[[str, Any], Coro[T]], operation: str, parameters: Any) -> T:
        """Run a statement with the session method `execute` and return its result.

        Without autocommit, this first begins a transaction if none is open.
        """
        try:
            coroutine = execute(operation, parameters)
            if not self._autocommit and self.session.transaction is None:
                self._begin(operation)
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
                return rows
        return []

    def _begin(self, operation: str) -> None:
        """Begin a transaction, unless the statement is itself BEGIN, COMMIT or ROLLBACK."""
        if not isinstance(self._engine.parse(operation).statement, ast.TransactionStmt):
            self.session.begin()

    def _run(self, coroutine: Coro[T]) -> T:
        try:
            return self._runner.run(coroutine)
        except (SqlError, NodeError) as error:
            raise translate_error(error) from error
        except BaseException as error:  # An interrupt may have stopped the coroutine at any point.
            # A reentrant call is rejected with RuntimeError before its coroutine starts, and leaves the session intact.
            if not isinstance(error, RuntimeError) or getgeneratorstate(coroutine) != GEN_CREATED:
                self._reset_session()
            raise

    def _reset_session(self) -> None:
        """Replace the session, whose state is unreliable after a statement was interrupted."""
        if self.session.transaction is not None:
            self.session.transaction.rollback()
        self.session = self._engine.session()


class Cursor:
    """A cursor, which executes statements and returns their rows.

    Rows are fetched in batches as they are read, and at most one batch is held in memory. They are valid until their
    transaction ends. With autocommit, that transaction is the statement's own snapshot, which later writes do not
    affect. RETURNING rows arrive all at once and remain readable.
    """

    arraysize = 1
    rowcount = -1
    lastrowid: None = None
    _closed = False
    _result: Result | None = None
    _rows = NO_ROWS
    _transaction: KvTransaction | None = None

    def __init__(self, connection: Connection) -> None:
        self.connection = connection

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
        connection = self._start_statement(operation)
        result = connection.execute_nowait(operation, parameters)
        if result is None:
            result = connection.run_statement(connection.session.execute, operation, parameters)
        self._result = result
        self._transaction = connection.session.transaction
        self.rowcount = result.count
        return self

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> "Cursor":
        """Execute an INSERT, UPDATE or DELETE once for each set of parameters in `rows`, atomically.

        `rowcount` becomes the total number of rows written.
        """
        connection = self._start_statement(operation)
        self.rowcount = connection.run_statement(connection.session.execute_many, operation, rows)
        return self

    def fetchone(self) -> Row | None:
        """Return the next row, or None if there are no more rows."""
        self._require_result_set()
        for row in self._rows:
            return row
        return next(self._fetch_batch(), None)

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """Return up to `size` more rows. The default is `arraysize`."""
        self._require_result_set()
        count = self.arraysize if size is None else size
        if count < 0:
            raise ProgrammingError(
                f"the fetch size must not be negative, got {count}",
                "22023",
                hint="use fetchall() to get all remaining rows",
            )
        rows = list(islice(self._rows, count))
        while len(rows) < count and (batch := list(islice(self._fetch_batch(), count - len(rows)))):
            rows += batch
        return rows

    def fetchall(self) -> list[Row]:
        """Return all remaining rows."""
        self._require_result_set()
        rows = list(self._rows)
        while batch := list(self._fetch_batch()):
            rows += batch
        return rows

    def __iter__(self) -> "Cursor":
        return self

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    def close(self) -> None:
        """Close the cursor and discard its unread rows. Idempotent."""
        self._reset()
        self._closed = True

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

    def _start_statement(self, operation: str) -> Connection:
        """Validate the call, discard the previous result, and return the connection."""
        self.connection.require_open(self._closed)
        if self._result is not None or self.rowcount >= 0:
            self._reset()
        if not isinstance(operation, str):
            raise ProgrammingError(f"a statement must be a str, not {type(operation).__name__}", "42601")
        return self.connection

    def _reset(self) -> None:
        self._result = self._transaction = None
        self._rows = NO_ROWS
        self.rowcount = -1

    def _fetch_batch(self) -> Iterator[Row]:
        """Fetch the next batch of rows and return an iterator over it."""
        result = self._result
        assert result is not None, "_require_result_set must be called before fetching"
        rows = result.next_nowait()
        if not rows:
            try:
                rows = self.connection.fetch(result)
            except BaseException:
                self._reset()
                raise
        self._rows = iter(rows)
        return self._rows

    def _require_result_set(self) -> None:
        """Raise an error if the last statement has no result set, or if its transaction ended with rows unread."""
        self.connection.require_open(self._closed)
        result = self._result
        if result is None or not result.columns:
            raise ProgrammingError(
                "no rows to fetch: this cursor has not executed a statement that returns rows", "24000"
            )
        # A statement with RETURNING has a row count, and its rows outlive the transaction.
        ended = self._transaction is not None and self._transaction.finished and result.count < 0
        if ended and (length_hint(self._rows) or not result.exhausted):
            message = "cannot fetch rows after their transaction has ended"
            raise InternalError(message, "24000", hint="fetch all rows before COMMIT or ROLLBACK, or rerun the query")
