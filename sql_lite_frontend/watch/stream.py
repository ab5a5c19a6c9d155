"""A watch on a table, which merges a watch on its descriptor with one on its rows (rule W9)."""

from collections import deque
from itertools import islice
from math import inf

from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.storage.catalog import Schema, Table, decode_table
from argosy.sql.storage.key_encoding import prefix_end, table_key
from argosy.sql.watch.changes import RowChange, RowFormat, TableBatch, decode_changes
from argosy.sql.watch.compare import Comparison, changes_unwritten_rows
from argosy.sql.watch.lookup import sql_database, table_by_id, table_by_name
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.protocol.errors import Aborted, BadInput, HistoryCollected, Unavailable
from argosy.txn.watch.buffer import Batch
from argosy.txn.watch.client import KvWatch
from argosy.txn.watch.limits import BUFFER_BYTES_MAX

STEP_CHANGES = 4_096  # A larger transaction is decoded in several steps, between which other work runs.
RETRY_SECONDS = 0.2  # the pause after a read that the cluster has not answered
TURN_SECONDS = 0.01  # how often a consumer checks whether another one has finished its read
COLLECTED_MESSAGE = (
    "the history of the table has been garbage collected; watch it again with a snapshot, or increase the retention "
    "period (retention_seconds)"
)


class TableStream:
    """The changes of the table with the stored name `name`. It is used like a `KvWatch`.

    1. All changes up to `_position` are in `batches`, have left it, or are the work of `_comparison`.
    2. `_format` describes the table at `_position`. It is None if the table did not exist yet.
    3. `_catalog` watches the key of the descriptor, and `_rows` the rows. Both start again after a schema change that
       moves either. A batch of `_rows` is decoded only after `_catalog` has reached its timestamp.
    4. State changes only after the last wait of a step, so a cancellation loses nothing.
    """

    def __init__(
        self,
        core: KvDatabase,
        name: str,
        database_name: str | None = None,
        after: int | None = None,
        snapshot: bool = False,
        progress: bool = False,
        buffer_bytes: int = BUFFER_BYTES_MAX,
    ) -> None:
        self.after = after
        self.closed = self._abandoned = False
        self.batches: deque[TableBatch] = deque()
        self._database, self._router = core, core.router
        self._name, self._database_name = name, database_name
        self.has_snapshot, self._progress, self._buffer_bytes = snapshot, progress, buffer_bytes
        self._position = 0
        self._is_open = self._is_reading = False
        self._format: RowFormat | None = None
        self._comparison: Comparison | None = None
        self._catalog: KvWatch | None = None
        self._rows: KvWatch | None = None
        self._marks: list[int] = []  # the timestamps for which the consumer expects a batch
        self._decoded: list[RowChange] = []  # from the first `_decoded_writes` of the next batch of `_rows`
        self._decoded_writes = 0
        self._signal = Signal()

    @property
    def abandoned(self) -> bool:
        """Whether the consumer has gone. Any thread may set this."""
        return self._abandoned

    @abandoned.setter
    def abandoned(self, abandoned: bool) -> None:
        self._abandoned = abandoned
        for watch in filter(None, (self._catalog, self._rows)):
            watch.abandoned = abandoned

    def open(self) -> Coro[None]:
        """Find the table. Raises BadInput, HistoryCollected or Unavailable."""
        database = yield from sql_database(self._database, self._database_name)
        now = yield from fresh_timestamp(self._router, self._database.timeout)
        after = now if self.after is None else self.after
        if not 0 <= after <= now:
            raise BadInput(
                f"`after` must be a timestamp that this database has returned (the latest is {now}), not {after}"
            )
        past, name = database.read_at(max(after, 1)), self._name
        try:
            table = yield from table_by_name(past, name)
            if table is None:  # It may have been created or renamed since.
                if (present := (yield from table_by_name(database.read_at(now), name))) is None:
                    is_view = (yield from Schema().view(database.read_at(now), name)) is not None
                    advice = "; it is a view, which cannot be watched" if is_view else ""
                    raise BadInput(f"table {quote_unless_plain(name)} does not exist{advice}")
                table, name = (yield from table_by_id(past, present.id)), present.name
        except Aborted as error:
            raise HistoryCollected(0, COLLECTED_MESSAGE) from error
        if not self._is_open:  # Of several concurrent calls, the first decides.
            self._is_open, self._database, self._name = True, database, name if table is None else table.name
            self.after = self._position = after
            self._format = None if table is None else RowFormat(table)
            if self.has_snapshot and self._format is not None:
                self._comparison = Comparison(database, None, self._format, after, b"")

    def fetch(self, timeout: float | None) -> Coro[None]:
        """Wait until `batches` is not empty, the watch is closed, or `timeout` has passed.

        Raises HistoryCollected, PermissionDenied, or BadInput if the table was dropped.
        """
        deadline = inf if timeout is None else self._router.now() + timeout
        while not self.batches and not self.closed:
            self._signal.clear()
            pause = TURN_SECONDS if self._is_reading else (yield from self._guarded_step())
            remaining = deadline - self._router.now()
            if self.batches or self.closed:
                break
            if pause:
                was_woken = yield from Wait(self._signal, min(pause, remaining))
                if not was_woken and remaining <= pause:
                    break
            elif self._comparison is not None or self._decoded_writes:
                yield Sleep(0.0)  # Local reads would otherwise keep the event loop.
                if remaining <= 0:
                    break

    def sync(self) -> Coro[int]:
        """Request a batch at or above a fresh timestamp, and return that timestamp."""
        timestamp = yield from fresh_timestamp(self._router, self._database.timeout)
        self._marks.append(timestamp)
        if self._rows is not None:
            self._rows.request_batch(timestamp)
        self._signal.set()
        return timestamp

    def close(self) -> None:
        """End the watch, and wake its consumers. Closing it again does nothing."""
        self.closed, self._comparison, self._decoded = True, None, []
        self._stop_watches()
        self.batches.clear()
        self._signal.set()

    def _guarded_step(self) -> Coro[float]:
        """Take a step, and return how long to wait for the signal before the next one."""
        self._is_reading = True
        try:
            return 0.0 if (yield from self._step()) else inf
        except Unavailable:
            return RETRY_SECONDS
        except Aborted as error:  # A read at a fixed timestamp is aborted only if that is too old.
            raise HistoryCollected(0, COLLECTED_MESSAGE) from error
        finally:
            self._is_reading = False

    def _step(self) -> Coro[bool]:
        """Do the next piece of work, and return False if that has to wait for a watch."""
        if self._comparison is not None:
            if (part := (yield from self._comparison.step(self._buffer_bytes))) is not None:
                self._comparison = self._comparison if part.more else None
                self._deliver(part)
            return True
        if self._catalog is None:
            yield from self._start_watches()
            return True
        if self._marks and min(self._marks) <= self._position and self._format is not None:
            self._deliver(TableBatch(self._position, (), self._format.columns))
            return True
        catalog, rows = self._catalog, self._rows
        change = catalog.batches[0] if catalog.poll() else None
        known_ts = catalog.buffer.resolved if change is None else change.timestamp - 1
        if rows is not None and rows.poll() and rows.batches[0].timestamp <= known_ts:
            self._deliver_rows(rows.batches, known_ts)
            return True
        if change is not None and (rows is None or rows.batches or rows.buffer.resolved >= change.timestamp):
            yield from self._change_schema(change, catalog, rows)
            return True
        if rows is not None and change is not None:
            rows.advance_to(change.timestamp)
        elif rows is not None and rows.batches:
            catalog.advance_to(max(rows.buffer.newest, rows.batches[-1].timestamp))
        return False

    def _start_watches(self) -> Coro[None]:
        key, database, after, size = table_key(self._name), self._database, self._position, self._buffer_bytes
        catalog, rows = KvWatch(database, key, key + b"\x00", after, signal=self._signal), None
        if self._format is not None:
            prefix = self._format.table.prefix
            rows = KvWatch(database, prefix, prefix_end(prefix), after, True, self._progress, size, self._signal)
        try:
            for watch in filter(None, (catalog, rows)):
                yield from watch.open()
        except BaseException:
            catalog.close()
            raise
        self._catalog, self._rows = catalog, rows
        for mark in self._marks:
            if rows is not None and mark > after:
                rows.request_batch(mark)
        if self.closed:
            self._stop_watches()

    def _stop_watches(self) -> None:
        for watch in filter(None, (self._catalog, self._rows)):
            watch.close()
        self._catalog = self._rows = None

    def _deliver(self, batch: TableBatch) -> None:
        self.batches.append(batch)
        if not batch.more:
            self._marks = [each for each in self._marks if each > batch.timestamp]

    def _deliver_rows(self, stored: deque[Batch], known_ts: int) -> None:
        """Decode the batches up to `known_ts` together, and deliver them."""
        row_format, batches = self._format, []
        assert row_format is not None, "only the rows of an existing table are watched"
        if len(stored[0].changes) > STEP_CHANGES:
            self._decode_slice(stored, row_format)
            return
        while stored and stored[0].timestamp <= known_ts and len(stored[0].changes) <= STEP_CHANGES:
            timestamp, changes = stored.popleft()
            real = row_format.real_changes(row_format.in_key_order(changes))
            if real or not changes or self._progress:
                batches.append((timestamp, real))
        decoded = iter(decode_changes([each for _, real in batches for each in real], row_format, row_format))
        self._position, columns = timestamp, row_format.columns
        self.batches.extend([TableBatch(ts, tuple(islice(decoded, len(real))), columns) for ts, real in batches])
        if batches and self._marks:
            self._marks = [each for each in self._marks if each > batches[-1][0]]

    def _decode_slice(self, stored: deque[Batch], row_format: RowFormat) -> None:
        """Decode the next writes of a large batch, and deliver it after the last."""
        if not self._decoded_writes:
            stored[0] = stored[0]._replace(changes=tuple(row_format.in_key_order(stored[0].changes)))
        (timestamp, writes), first = stored[0], self._decoded_writes
        real = row_format.real_changes(writes[first : first + STEP_CHANGES])
        self._decoded += decode_changes(real, row_format, row_format)
        self._decoded_writes += STEP_CHANGES
        if self._decoded_writes >= len(writes):
            stored.popleft()
            changes, self._decoded, self._decoded_writes, self._position = tuple(self._decoded), [], 0, timestamp
            if changes:
                self._deliver(TableBatch(timestamp, changes, row_format.columns))

    def _change_schema(self, change: Batch, catalog: KvWatch, rows: KvWatch | None) -> Coro[None]:
        """Deliver the transaction that has written the descriptor, together with the rows that it has written."""
        timestamp, (_, value, _, transaction) = change.timestamp, change.changes[0]
        old, table = self._format, None if value is None else decode_table(value)
        if old is not None and (table is None or table.id != old.table.id):
            table = yield from self._find_renamed(old.table, timestamp)
        if self.closed:
            return
        catalog.batches.popleft()
        self._position = timestamp
        if table is None:
            return
        self._format = new = RowFormat(table)
        if old is None or changes_unwritten_rows(old.table, table):
            self._comparison = Comparison(self._database, old, new, timestamp, transaction)
        else:
            has_rows = rows is not None and rows.batches and rows.batches[0].timestamp == timestamp
            written = rows.batches.popleft().changes if rows is not None and has_rows else ()
            real = new.real_changes(new.in_key_order(written))
            if real or new.columns != old.columns:
                self._deliver(TableBatch(timestamp, tuple(decode_changes(real, old, new)), new.columns))
        if self._comparison is not None or table.name != self._name:
            self._name = table.name
            self._stop_watches()

    def _find_renamed(self, table: Table, timestamp: int) -> Coro[Table]:
        renamed = yield from table_by_id(self._database.read_at(timestamp), table.id)
        if renamed is None:
            raise BadInput(f"table {quote_unless_plain(table.name)} was dropped at timestamp {timestamp}")
        return renamed
