"""The interface between the executor and stored code, which the session runs."""

from collections.abc import Callable
from typing import NamedTuple, Protocol

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.session_use import SessionUse
from argosy.sql.executor.restart import OpenCursors, Restart
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.planner.routines.functions import Function
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.routines import Trigger


class Firing(NamedTuple):
    """A trigger for one event. Its functions take the old and the new values of the visible columns.

    `applies` evaluates WHEN, and `run` returns the row that the trigger gives. It `observes_rows` if it has code that
    runs between two rows of the statement and `needs_order`. `session_use` is that of the same code.
    """

    applies: Callable[[Row | None, Row | None], Coro[bool]]
    run: Callable[[Row | None, Row | None], Coro[Row | None]]
    observes_rows: bool
    session_use: SessionUse


def require_detached(state: TransactionState) -> None:
    """Raise Restart if an open cursor could see what the functions of the client's statement write."""
    results = state.session.results
    if results is not None and not (state.scope.autocommit or state.statement.calls) and results.has_attached():
        raise Restart(OpenCursors(results))


class CodeRunner(Protocol):
    """The interpreter. Each method runs inside the present statement."""

    def call(self, function: Function, values: Row, schema: Schema, state: TransactionState) -> Coro[Value]:
        """Return the result of a function, or the rows of one that returns a set."""
        ...

    def prepare_trigger(
        self, table: Table, trigger: Trigger, event: str, schema: Schema, state: TransactionState
    ) -> Coro[Firing]:
        """Return the functions that fire a trigger."""
        ...
