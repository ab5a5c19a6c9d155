"""COPY ... FROM STDIN, which reads its rows once, as they arrive.

The copy is atomic inside BEGIN, and if the table is empty: it then fills unpublished storage, which has no size limit.
Otherwise each batch is a transaction.
"""

from collections.abc import Iterator
from contextlib import suppress

from argosy.sql.base.errors import SqlError
from argosy.sql.copying.decoder import RowDecoder
from argosy.sql.executor.undo import ON_ROLLBACK
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import lazy_progress
from argosy.sql.shell.console.splitter import CopyData
from argosy.sql.shell.psql_copy.syntax import Copy
from argosy.sql.shell.psql_copy.target import Batch, find_target, read_batches
from argosy.sql.shell.transfer.context import TransferContext

SAVEPOINT = "argosy_copy"
ROW_ERROR_CLASSES = ("22", "23")  # The SQLSTATE classes of the errors whose row is searched for.


class InlineCopy:
    """One running copy. The message of an error that a row causes names the row's line."""

    def __init__(self, context: TransferContext, copy: Copy, data: CopyData) -> None:
        self._context = context
        self._session = context.session
        self._data = data
        self._target = find_target(context, copy)
        self._decoder = RowDecoder(self._target.columns, copy.options)
        self._is_nested = context.session.transaction is not None
        self._committed = 0

    def run(self) -> int:
        """Insert the rows, and return their number. Raises `SqlError`, `ShellError` or `OSError`."""
        self._begin()
        try:
            count = self._insert_all()
            self._execute(f"RELEASE {SAVEPOINT}" if self._is_nested else "COMMIT")
        except SqlError, ShellError, OSError, UnicodeError:
            self._undo()
            raise
        return count

    def _execute(self, text: str) -> None:
        self._context.run(self._session.execute(text))

    def _begin(self) -> None:
        self._execute(f"SAVEPOINT {SAVEPOINT}" if self._is_nested else "BEGIN")
        table = self._target.table
        if not self._is_nested and any(each.parent == table.name for each in table.foreign_keys):
            self._execute("PRAGMA defer_foreign_keys = ON")  # A row's parent may be in a later batch.

    def _insert_all(self) -> int:
        count, is_atomic = 0, self._is_nested
        with lazy_progress(self._context.screen, f"COPY {self._target.table.name}") as progress:
            for batch in self._batches():
                if not count and not batch.is_last:
                    is_atomic |= self._context.run(self._session.prepare_load(self._target.table.name))
                self._insert(batch)
                count += len(batch.rows)
                if not batch.is_last:
                    progress(count, None)
                    if not is_atomic:
                        self._execute("COMMIT")
                        self._committed = count
                        self._begin()
        return count

    def _batches(self) -> Iterator[Batch]:
        try:
            yield from read_batches(self._context, self._target, self._decoder, self._data.pieces)
        except SqlError as error:
            if error.state[:2] not in ROW_ERROR_CLASSES:
                raise
            raise self._located(error, self._decoder.line, self._decoder.line) from None

    def _insert(self, batch: Batch) -> None:
        """Insert a batch. If a row fails, find it by inserting halves, which the caller undoes."""
        start, end = 0, len(batch.rows)
        error = self._try_insert(batch, start, end)
        if error is None:
            return
        while end - start > 1:
            middle = (start + end) // 2
            start, end = (middle, end) if self._try_insert(batch, start, middle) is None else (start, middle)
        alone = self._try_insert(batch, start, end)
        # A row that is alone can also fail because it lacks a parent from the same batch.
        if alone is not None and (alone.state != "23503" or alone.message == error.message):
            raise self._located(alone, batch.lines[start], batch.lines[start])
        raise self._located(error, batch.lines[0], batch.lines[-1])

    def _try_insert(self, batch: Batch, start: int, end: int) -> SqlError | None:
        try:
            self._context.run(self._session.execute_many(self._target.insert, batch.rows[start:end], is_copy=True))
        except SqlError as error:
            if error.state[:2] not in ROW_ERROR_CLASSES:
                raise
            return error
        return None

    def _located(self, error: SqlError, first: int, last: int) -> SqlError:
        offset = self._data.first_line - 1
        lines = f"line {first + offset}" if first == last else f"lines {first + offset} to {last + offset}"
        return SqlError(error.state, f"COPY {self._target.table.name}, {lines}: {error.message}", hint=error.hint)

    def _undo(self) -> None:
        session = self._session
        if session.state is not None and self._is_nested:
            session.state.undo.return_to(session.session_state.find_savepoint(SAVEPOINT).position, ON_ROLLBACK)
            session.state.release_savepoint(SAVEPOINT)
        else:
            with suppress(SqlError):  # The statement also removes the rows that were stored, but Ctrl-C cancels it.
                self._execute("ROLLBACK")
            session.rollback()
        if self._committed:
            rows = format_row_count(self._committed)
            self._context.screen.write_error(f"The copy stopped early; the first {rows} had already been committed.\n")
