"""The only place in which a statement goes on after an evaluation has failed (docs/internals/sql.md#effects)."""

from collections.abc import Callable

from argosy.sql.base.errors import SqlError
from argosy.sql.executor.undo import ON_ROLLBACK
from argosy.sql.planner import effects
lazy from argosy.sql.executor.transaction_state import TransactionState

ErrorTest = Callable[[SqlError], bool]
# The SQLSTATEs, or their classes, that are about the transaction or the server and not about a value.
URGENT_STATES = ("08", "25", "28", "40", "53", "55P03", "57", "58", "72", "XX")


def is_about_values(error: SqlError) -> bool:
    """Return whether an error matters only if a row needs the value that has caused it."""
    return not error.state.startswith(URGENT_STATES)


def avoidable_errors(part: object, test: ErrorTest = is_about_values) -> ErrorTest:
    """Return the test for the errors to catch if a part of a plan is evaluated ahead of need.

    A part that may write has none, because neither a drawn value nor the kept result of a subquery can be undone.
    """
    return (lambda _: False) if effects.may_write(part) else test


class Recovery:
    """A context that catches the errors which pass a test, undoes what its body has done, and keeps the `error`.

    `state` is None if the body cannot run stored code, so that there is nothing to undo.
    """

    def __init__(self, state: "TransactionState | None", catches: ErrorTest = is_about_values) -> None:
        self._state = state
        self._catches = catches
        self.error: SqlError | None = None

    def __enter__(self) -> "Recovery":
        if self._state is not None:
            self._position = self._state.open_checkpoint()
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if isinstance(error, SqlError) and self._catches(error):
            self.error = error.copy()
        if self._state is not None:
            if self.error is not None:
                self._state.undo.return_to(self._position, ON_ROLLBACK)
            self._state.undo.release(self._position)
        return self.error is not None
