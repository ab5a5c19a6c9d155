"""Connections and cursors: which transaction a statement belongs to, and rows that are pulled as they are read.

Owns what may be used when, and by which thread. Does not own statements (sql_lite_frontend/session/session.py) nor what
carries their flows to the end (argosy/api/sync.py:Runner). Read next: argosy/dbapi/errors.py.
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
    """A session of its own. For the thread that made it.

    1. Without autocommit a statement begins a transaction if none is open, and `commit` or `rollback` ends it.
    2. After an interrupt (Ctrl-C, or a handler of signals that raises) the open transaction is rolled back: what was
       under way is not known any more.
    3. A connection that nobody refers to any more, or that is open when the program ends, is closed.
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
        """Is every statement a transaction of its own? To set it commits what is open."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, wanted: bool) -> None:
        if wanted:
            self.commit()
        self.require_open()
        self._autocommit = wanted

    @property
    def in_transaction(self) -> bool:
        """Is a transaction open?"""
        return self.session.transaction is not None

    def cursor(self) -> "Cursor":
        """What statements are carried out on. Raises InterfaceError."""
        self.require_open()
        return Cursor(self)

    def execute(self, operation: str, parameters: Parameters = ()) -> "Cursor":
        """A new cursor that has carried the statement out, as with sqlite3."""
        return Cursor(self).execute(operation, parameters)

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> "Cursor":
        """A new cursor that has carried the statement out for all rows of parameters, as with sqlite3."""
        return Cursor(self).executemany(operation, rows)

    def commit(self) -> None:
        """End the transaction, if one is open: all of it happens. Raises Aborted, OutcomeUnknown, Unavailable …"""
        self.require_open()
        if self.session.transaction is not None and not self.session.end_if_read_only():
            self._run(self.session.execute("COMMIT"))

    def rollback(self) -> None:
        """End the transaction, if one is open: nothing of it happens. Asks nobody, so nothing goes wrong with it."""
        self.require_open()
        self.session.rollback()

    def close(self) -> None:
        """Roll back what is open, and leave the database; a node that `connect` started ends. Twice is harmless."""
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

    # -- for cursors -------------------------------------------------------------------------------------------------

    def require_open(self, cursor_closed: bool = False) -> None:
        """Raises InterfaceError after `close`, also that of a cursor, and ProgrammingError in another thread."""
        if cursor_closed:
            raise InterfaceError("this cursor is closed", "24000")
        if self._closed:
            raise InterfaceError("this connection is closed", "08003")
        if threading.get_ident() != self._thread_id:
            message = "a connection is for the thread that made it (threadsafety 1)"
            raise ProgrammingError(message, "55006", hint="connect in each thread, to one argosy.open(...) if embedded")

    def carry_out(self, make: Callable[[str, Any], Coro[T]], operation: str, given: Any) -> T:
        """What a statement gives, in a transaction that it begins if that is wanted. `make` is one of the session's."""
        try:
            coroutine = make(operation, given)
            if not self._autocommit and self.session.transaction is None:
                self._begin(operation)
        except SqlError as error:
            raise translate_error(error) from error
        return self._run(coroutine)

    def known(self, operation: str, given: Parameters) -> Result | None:
        """What a statement gives, if that can be told at once and begins no transaction."""
        if not self._autocommit:
            return None
        try:
            return self.session.execute_nowait(operation, given, self._runner.try_read)
        except SqlError as error:
            raise translate_error(error) from error

    def fetch(self, result: Result) -> list[Row]:
        """The next rows of a result; none at its end."""
        while not result.exhausted:
            if rows := self._run(result.next()):
                return rows
        return []

    def _begin(self, operation: str) -> None:
        """Begin a transaction, if the statement does not itself say where one begins or ends."""
        if not isinstance(self._engine.parse(operation).statement, ast.TransactionStmt):
            self.session.begin()

    def _run(self, coroutine: Coro[T]) -> T:
        try:
            return self._runner.run(coroutine)
        except (SqlError, NodeError) as error:
            raise translate_error(error) from error
        except BaseException as error:  # an interrupt, or a handler of signals: who knows how far the flow went
            # no call within a call
            if not isinstance(error, RuntimeError) or getgeneratorstate(coroutine) != GEN_CREATED:
                self._reset_session()
            raise

    def _reset_session(self) -> None:
        """Nothing that was begun in the session is used any more: a flow has ended half way there."""
        if self.session.transaction is not None:
            self.session.transaction.rollback()
        self.session = self._engine.session()


class Cursor:
    """Carries statements out, and hands out their rows.

    1. Rows are asked for in batches, as they are read; no more than one batch is held.
    2. Rows belong to the transaction that they were asked for in, and end with it. With autocommit that is the
       statement's own, a snapshot that nobody's later writes change. Those of RETURNING all come at once, and stay.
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
        """Of each column: name, type code, four times None, and whether it may be NULL. None where no rows come."""
        result = self._result
        if result is None or not result.columns:
            return None
        return tuple(
            (name, kind.type.value, None, None, None, None, kind.nullable)
            for name, kind in zip(result.columns, result.column_types, strict=True)
        )

    def execute(self, operation: str, parameters: Parameters = ()) -> "Cursor":
        """Carry a statement out; returns the cursor. Parameters are a sequence for `?`, a mapping for `:name`."""
        connection = self._start_statement(operation)
        result = connection.known(operation, parameters)
        if result is None:
            result = connection.carry_out(connection.session.execute, operation, parameters)
        self._result = result
        self._transaction = connection.session.transaction
        self.rowcount = result.count
        return self

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> "Cursor":
        """Carry an INSERT, UPDATE or DELETE out for all rows of parameters: all of it happens, or nothing.

        `rowcount` is how many rows were written by all of them.
        """
        connection = self._start_statement(operation)
        self.rowcount = connection.carry_out(connection.session.execute_many, operation, rows)
        return self

    def fetchone(self) -> Row | None:
        """The next row; None at the end."""
        self._require_result_set()
        for row in self._rows:
            return row
        return next(self._fetch_batch(), None)

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows (`arraysize`, if it is not given), fewer at the end."""
        self._require_result_set()
        wanted = self.arraysize if size is None else size
        if wanted < 0:
            raise ProgrammingError(f"{wanted} rows are wanted", "22023", hint="fetchall gives all that are left")
        rows = list(islice(self._rows, wanted))
        while len(rows) < wanted and (more := list(islice(self._fetch_batch(), wanted - len(rows)))):
            rows += more
        return rows

    def fetchall(self) -> list[Row]:
        """All rows that are left."""
        self._require_result_set()
        rows = list(self._rows)
        while more := list(self._fetch_batch()):
            rows += more
        return rows

    def __iter__(self) -> "Cursor":
        return self

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    def close(self) -> None:
        """Nothing more is wanted of this cursor. Twice is harmless."""
        self._reset()
        self._closed = True

    def __enter__(self) -> "Cursor":
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def setinputsizes(self, _: Sequence[Any]) -> None:
        """Does nothing: values need no room made for them."""

    def setoutputsize(self, _: int, __: int | None = None) -> None:
        """Does nothing: values come whole."""

    def _start_statement(self, operation: str) -> Connection:
        """The connection, for a statement; what the one before gave is forgotten."""
        self.connection.require_open(self._closed)
        if self._result is not None or self.rowcount >= 0:
            self._reset()
        if not isinstance(operation, str):
            raise ProgrammingError(f"a statement is text, not {type(operation).__name__}", "42601")
        return self.connection

    def _reset(self) -> None:
        self._result = self._transaction = None
        self._rows = NO_ROWS
        self.rowcount = -1

    def _fetch_batch(self) -> Iterator[Row]:
        """The next batch."""
        result = self._result
        assert result is not None, "rows are required before they are pulled"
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
        """Raises if there are none to be read, or none any more."""
        self.connection.require_open(self._closed)
        result = self._result
        if result is None or not result.columns:
            raise ProgrammingError("no rows: the last statement of this cursor gave none", "24000")
        ended = self._transaction is not None and self._transaction.finished and result.count < 0  # RETURNING counts
        if ended and (length_hint(self._rows) or not result.exhausted):
            message = "the transaction that these rows belong to has ended"
            raise InternalError(message, "24000", hint="read all rows before COMMIT or ROLLBACK, or execute again")
