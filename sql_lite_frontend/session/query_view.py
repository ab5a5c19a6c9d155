"""The view through which an unfinished query keeps reading its transaction as it was at the query's start."""

from typing import Final
from weakref import ref

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Position
from argosy.sql.session.result import Result

SEARCHED_POSITIONS: Final = 1_024
VIEWS_PER_COPY: Final = 64  # A view copies its writes if that takes so many views out of the undo log.


class QueryView(Position, dict=True):
    """A position whose savepoint hides later writes from a result.

    It copies the earlier writes only if it must leave the undo log: for a rollback to an older savepoint, or because
    finished views have piled up below it.
    """

    def attach(self, result: Result, state: TransactionState) -> None:
        """Join the undo log, in place of the newest views whose results were read or dropped."""
        undo = state.undo
        while isinstance(newest := undo.newest, QueryView) and not newest._is_needed():
            undo.release(newest)
        self.is_savepoint = True
        self._result = ref(result)
        self._transaction = state.transaction
        self._savepoint = state.transaction.open_savepoint()
        self._reader = state.transaction.as_of(self._savepoint)
        undo.open(self)
        views = [each for each in undo.recent(SEARCHED_POSITIONS) if isinstance(each, QueryView)]
        if len(views) >= VIEWS_PER_COPY * sum(map(QueryView._is_needed, views)):
            for view in views:
                undo.release(view)

    def next_batch(self, result: Result) -> Coro[Rows | None]:
        """Return the next batch of the attached result. Raises SqlError."""
        self._transaction.read_on()
        if self._transaction.reads_on:
            return (yield from result.next())
        with self._transaction.reading_as(self._reader):
            return (yield from result.next())

    def discard(self) -> None:
        """Release the savepoint of the writes."""
        if self._is_needed():
            self._reader.outlast_savepoint()
        self._transaction.release_savepoint(self._savepoint)

    def _is_needed(self) -> bool:
        result = self._result()
        return result is not None and not result.exhausted and not self._reader.finished
