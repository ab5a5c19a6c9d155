"""A position in the rows of a result, and the operator for FETCH and MOVE."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Rows
from argosy.sql.executor.spill.spool import SpillFile, Spool
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.parser.utility.postgres_ast import FETCH_ALL, Fetch
from argosy.sql.session.result import Result

KEPT_BYTES_MAX = 256 << 10  # A cursor keeps further rows in a temporary file.
BLOCK_BYTES = 32 << 10


class Cursor:
    """A reader of a result. Rows are numbered from 1, and `position` is that of the last one read.

    1. Position 0 is before the first row, and the position after the last row is one more than their number.
    2. `_rows` holds the rows that follow row number `_base`. It is the latest batch, unless the cursor can scroll or
       was detached. It is then a spool of all rows since.
    3. `_error` is the failure that ended the result. It is raised when the reader gets that far.
    """

    def __init__(self, result: Result, workspace: Workspace, scroll: bool = False) -> None:
        self.position = self._base = 0
        self.scroll = scroll
        self.workspace = workspace
        self._rows: Rows | Spool = result.next_nowait() or []
        self._result = None if result.exhausted else result
        self._error: SqlError | None = None
        if scroll:
            self._keep_rows()

    @property
    def is_attached(self) -> bool:
        """Whether further rows are still to be read from the transaction."""
        return self._result is not None

    @property
    def at_end(self) -> bool:
        """Whether it is known that no row follows."""
        return self._result is None and self._error is None and self.position >= self._base + len(self._rows)

    def read_nowait(self, limit: int) -> Rows:
        """Return up to `limit` of the next rows, of those that have been computed."""
        rows, start = self._rows, self.position - self._base
        if isinstance(rows, list):
            batch = rows[start : start + limit] if start or limit < len(rows) else rows
        else:
            batch = [rows[each] for each in range(start, min(start + min(limit, BATCH_ROWS), len(rows)))]
        self.position += len(batch)
        return batch

    def read(self, limit: int) -> Coro[Rows]:
        """Return up to `limit` of the next rows. The batch may be empty although more follow."""
        if self.position >= self._base + len(self._rows):
            if self._error is not None:
                raise self._error.copy()
            yield from self._load()
        return self.read_nowait(limit)

    def read_backward(self, limit: int) -> Rows:
        """Return up to `limit` of the preceding rows, nearest first."""
        self.require_scroll()
        stop = max(self.position - 1 - min(limit, BATCH_ROWS), 0)
        rows = [self._rows[each] for each in reversed(range(stop, self.position - 1))]
        self.position = stop + 1 if rows else 0
        return rows

    def seek(self, position: int) -> Coro[None]:
        """Move to a row, or beyond the end that is nearest to it."""
        if position < self.position:
            self.require_scroll()
            self.position = max(position, 0)
        while self.position < position and not self.at_end:
            yield from self.workspace.pace(len((yield from self.read(position - self.position))))
        if self.position < position:
            self.position = self._base + len(self._rows) + 1

    def require_scroll(self) -> None:
        """Raise 55000 unless the cursor can go back."""
        if not self.scroll:
            raise SqlError("55000", "cursor can only scan forward", hint="Declare it with SCROLL to go backward.")

    def detach(self, defer_errors: bool = True) -> Coro[None]:
        """Compute all remaining rows now, so that they no longer depend on the transaction."""
        try:
            if self._result is not None:
                self._keep_rows()
            while self._result is not None:
                yield from self._load()
                yield from self.workspace.pace(BATCH_ROWS)
        except SqlError as error:
            if not defer_errors or not error.state.startswith(("21", "22")):  # These depend on the rows alone.
                raise

    def _keep_rows(self) -> None:
        if isinstance(self._rows, list):
            spool = Spool(SpillFile(self.workspace), self.workspace.reserve(KEPT_BYTES_MAX), BLOCK_BYTES)
            spool.append(self._rows)
            self._rows = spool

    def _load(self) -> Coro[None]:
        """Compute the next batch. An operator cannot continue after an error or an interruption."""
        result, self._result = self._result, None
        if result is None:
            return
        self._error = SqlError("55000", "the portal cannot be run, because it was interrupted earlier")
        try:
            batch = (yield from result.next()) or []
            if isinstance(self._rows, list):
                self._base, self._rows = self._base + len(self._rows), batch
            else:
                self._rows.append(batch)
        except SqlError as error:
            self._error = error.copy()
            raise
        self._result, self._error = None if result.exhausted else result, None


class FetchOperator:
    """An operator that returns `count` rows from a cursor, or `-count` rows backward."""

    def __init__(self, cursor: Cursor, count: int) -> None:
        self._cursor, self._backward, self._remaining = cursor, count < 0, abs(count)
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows."""
        cursor = self._cursor
        if not self._remaining:
            rows = None
        elif self._backward:
            rows = cursor.read_backward(self._remaining) or None
        elif cursor.at_end:
            rows = None
            yield from cursor.seek(FETCH_ALL)
        else:
            rows = yield from cursor.read(self._remaining)
        self._remaining -= len(rows or ())
        self.exhausted = rows is None or not self._remaining
        yield from cursor.workspace.pace(len(rows or ()))
        return rows


def start_fetch(cursor: Cursor, statement: Fetch) -> Coro[FetchOperator]:
    """Move the cursor to where FETCH begins, and return the operator for its rows."""
    direction, count = statement.direction, statement.count
    if direction in ("forward", "backward") and count:
        return FetchOperator(cursor, count if direction == "forward" else -count)
    if direction == "absolute" and count < 0:
        cursor.require_scroll()
        yield from cursor.seek(FETCH_ALL)
    target = count if direction == "absolute" and count >= 0 else cursor.position + count
    yield from cursor.seek(max(target - 1, 0))
    return FetchOperator(cursor, int(target > 0))
