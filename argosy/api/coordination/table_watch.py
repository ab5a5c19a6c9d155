"""`TableWatch` and `AsyncTableWatch`, the streams of changes that `db.watch_table` returns."""

from argosy.api.coordination.watch import AsyncStream, SyncStream
from argosy.api.runners import AsyncRunner
from argosy.sql.watch.changes import TableBatch
from argosy.sql.watch.lookup import parse_table_name
from argosy.sql.watch.stream import TableStream
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import BadType


def new_stream(
    core: KvDatabase, table: str, after: int | None, snapshot: bool, progress: bool, database: str | None
) -> TableStream:
    """Check the arguments of `db.watch_table`, and return a stream that is not open yet. Raises BadInput."""
    if after is not None and type(after) is not int:
        raise BadType(f"`after` must be an integer timestamp, not {type(after).__name__}")
    if database is not None and not isinstance(database, str):
        raise BadType(f"`database` must be the name of a SQL database, not {type(database).__name__}")
    return TableStream(core, parse_table_name(table), database, after, bool(snapshot), bool(progress))


class _Cursor:
    """The position of a consumer, which moves only with the last part of a batch."""

    def __init__(self, stream: TableStream) -> None:
        self._stream = stream
        self._timestamp = 0

    @property
    def timestamp(self) -> int:
        return self._timestamp or (0 if self._stream.has_snapshot else self._stream.after or 0)

    def advance(self, batch: TableBatch) -> TableBatch:
        if not batch.more:
            self._timestamp = batch.timestamp
        return batch


class TableWatch(SyncStream[TableBatch]):
    """An iterator over the batches of changes to a table, and a context manager that closes it."""


class AsyncTableWatch(AsyncStream[TableBatch]):
    """The async form of `TableWatch`. It starts when its `async with` block is entered, or else at its first use."""

    def __init__(self, stream: TableStream, runner: AsyncRunner) -> None:
        self._cursor = _Cursor(stream)
        super().__init__(runner, stream, self._cursor.advance)

    @property
    def timestamp(self) -> int:
        """The timestamp of the last complete batch, or the watch's start, to pass as `after`. It is 0 in a snapshot."""
        return self._cursor.timestamp
