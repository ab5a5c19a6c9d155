"""The statistics that one engine knows. The statement that needs them checks and refreshes them when that is due."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from copy import copy
from dataclasses import dataclass
from functools import partial
from math import inf

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import statistics_key
from argosy.sql.storage.statistics.model import TableStatistics
from argosy.sql.storage.statistics.records import StatisticsRecord, decode_record, encode_record, put_record
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OPERATION_ERRORS
lazy from argosy.sql.executor.statistics.summary import summarize
lazy from argosy.sql.storage.statistics.sampling import COUNTING, QUICK, SMALL_TABLE_KEYS, THOROUGH, TableSampler
lazy from argosy.txn.client.sampling import Sample, confirm_intents

TABLES_MAX = 4_096
PATIENCE_SECONDS = 1.0  # for each request of a refresh, and for another statement's first sample
RETRY_SECONDS = 10.0
CHECK_SECONDS_MIN = 1.0
CHECK_SECONDS_MAX = 300.0
WRITES_MIN = 200  # Fewer writes of this engine never cause a check.
CHANGED_SHARE = 0.2
CHANGES_MIN = 500
SIZE_FACTOR = 1.5
SIZE_DIFFERENCE_MIN = 50


@dataclass(slots=True)
class _Entry:
    """The knowledge of one table. `refreshing` is present while a statement checks it."""

    record: StatisticsRecord | None = None
    check_at: float = -inf
    writes_left: float = inf
    has_failed: bool = False
    refreshing: Signal | None = None

    def statistics_for(self, table: Table) -> TableStatistics | None:
        """Return the statistics if they fit a descriptor."""
        return self.record.statistics if self.record is not None and self.record.covers(table) else None


class StatisticsCache:
    """The statistics of tables by their key prefixes. They are replaced only by ANALYZE or after many changes."""

    def __init__(self, now: Callable[[], float], workspace: Callable[[], Workspace]) -> None:
        self._now = now
        self._workspace = workspace
        self._entries: dict[bytes, _Entry] = {}

    def known(self, tables: Iterable[Table | None]) -> dict[bytes, TableStatistics]:
        """Return the statistics that are at hand for some tables, by key prefix."""
        return {
            table.prefix: statistics
            for table in tables
            if table and (entry := self._entries.get(table.prefix)) and (statistics := entry.statistics_for(table))
        }

    def note_write(self, table: Table, count: int) -> None:
        """Record that a statement has written `count` rows."""
        if self._entries and (entry := self._entries.get(table.prefix)) is not None:
            entry.writes_left -= count

    def have_changed(
        self, assumed: Iterable[tuple[Table, TableStatistics | None]], transaction: SqlTransaction
    ) -> Coro[bool]:
        """Refresh the statistics that a plan has assumed if that is due, and return whether any are different now."""
        changed = False
        for table, statistics in assumed:
            entry = self._entries.get(table.prefix) or self._add_entry(table)
            is_due = entry.writes_left < 0 or entry.check_at < self._now()
            if not is_due and entry.record is not None and entry.record.statistics is statistics:
                continue
            is_missing = entry.statistics_for(table) is None and not entry.has_failed
            # A sample has the present rows, which the descriptor of a past snapshot may be unable to decode.
            if entry.refreshing is None and (is_due or is_missing) and not transaction.state.read_only:
                yield from self._try_refresh(entry, table, transaction)
            elif entry.refreshing is not None and is_missing:
                yield from Wait(entry.refreshing, PATIENCE_SECONDS)
            changed = changed or entry.statistics_for(table) is not statistics
        return changed

    def analyze(self, table: Table, transaction: SqlTransaction) -> Coro[str]:
        """Take a thorough sample, and store its statistics. Returns like `_try_store`, and raises Unavailable."""
        database = transaction.database
        sampled_ts = (yield from database.router.get_timestamps()) or database.router.latest_ts
        sampler = TableSampler(table, transaction, database)
        sample = yield from sampler.sample(THOROUGH)
        yield from confirm_intents(sample, database)
        record = yield from summarize(table, sample, sampled_ts, self._workspace())
        entry = self._entries.get(table.prefix) or self._add_entry(table)
        entry.record = record
        self._schedule(entry, sample, database)
        if transaction.is_unpublished(table.prefix):
            transaction.put(statistics_key(table.storage_id), encode_record(record))
            return ""
        if sampler.has_own_rows:  # Others must not see these values.
            record = StatisticsRecord(sampled_ts, record.statistics.rows, record.statistics.row_bytes, {})
        return (yield from _try_store(table, record, database))

    def _add_entry(self, table: Table) -> _Entry:
        if len(self._entries) >= TABLES_MAX:
            del self._entries[next(iter(self._entries))]
        entry = self._entries[table.prefix] = _Entry()
        return entry

    def _schedule(self, entry: _Entry, sample: Sample, database: KvDatabase) -> None:
        """Set the next check. A larger table costs more to check, and takes longer to change."""
        seconds = min(CHECK_SECONDS_MIN + sample.keys**0.5 / 10, CHECK_SECONDS_MAX)
        # Engines check at different times, so that one of them samples and the others find its record.
        entry.check_at = self._now() + seconds * (1 - database.router.rng() / 4)
        entry.writes_left = max(sample.rows / 2, sample.keys / 8) + WRITES_MIN
        entry.has_failed = False

    def _try_refresh(self, entry: _Entry, table: Table, transaction: SqlTransaction) -> Coro[None]:
        """Refresh an entry. A failure does not fail the statement, which may not need the range that is down."""
        database = copy(transaction.database)
        database.timeout = min(database.timeout, PATIENCE_SECONDS)
        done = entry.refreshing = Signal()
        sample = None
        try:
            with suppress(*OPERATION_ERRORS):
                sample = yield from self._refresh(entry, table, TableSampler(table, transaction, database), database)
                self._schedule(entry, sample, database)
        finally:
            if sample is None:  # This includes a statement timeout, which would otherwise end each statement here.
                entry.has_failed = True
                entry.check_at = self._now() + RETRY_SECONDS
                entry.writes_left = inf
            entry.refreshing = None
            done.set()

    def _refresh(self, entry: _Entry, table: Table, sampler: TableSampler, database: KvDatabase) -> Coro[Sample]:
        """Replace the record of an entry if it is missing or stale. Returns the last sample that this took."""
        record = entry.record if entry.statistics_for(table) else None
        sampled_ts = database.router.latest_ts
        sample = yield from sampler.sample_small(QUICK, record.sampled_ts if record else 0)
        if sample is not None:
            if record is None or _is_stale(record, sample):
                entry.record = yield from summarize(table, sample, sampled_ts, self._workspace())
            return sample
        stored = decode_record((yield from database.get(statistics_key(table.storage_id))))
        sampled_ts = database.router.latest_ts
        if stored and stored.covers(table) and (record.sampled_ts if record else 0) < stored.sampled_ts <= sampled_ts:
            record = entry.record = stored
        if record is not None:
            sample = yield from sampler.sample_large(COUNTING, record.sampled_ts)
            if not _is_stale(record, sample):
                return sample
        sample = yield from sampler.sample_large(QUICK)
        can_store = sample.keys > SMALL_TABLE_KEYS and not sampler.has_own_rows
        can_store = can_store and (yield from _try_confirm(sample, database))
        record = entry.record = yield from summarize(table, sample, sampled_ts, self._workspace())
        if can_store:
            yield from _try_store(table, record, database)
        return sample


def _try_confirm(sample: Sample, database: KvDatabase) -> Coro[bool]:
    """Confirm the intents of a sample, and return whether that was possible."""
    try:
        yield from confirm_intents(sample, database)
    except OPERATION_ERRORS:
        return False
    return True


def _try_store(table: Table, record: StatisticsRecord, database: KvDatabase) -> Coro[str]:
    """Store a record. Returns the reason for a failure, such as a full disk or a user who may only read, if any."""
    try:
        yield from database.run(partial(put_record, table, record))
    except OPERATION_ERRORS as error:
        return str(error)
    return ""


def _is_stale(record: StatisticsRecord, sample: Sample) -> bool:
    """Return whether a sample shows many changes since a record. Two blocks more or less are within its error."""
    error = 2 * sample.keys / COUNTING.blocks if sample.scale > 1 else 0
    fewer, more = sorted((record.statistics.rows, sample.rows))
    is_resized = more > SIZE_FACTOR * fewer + SIZE_DIFFERENCE_MIN + error
    return is_resized or sample.changes > CHANGED_SHARE * fewer + CHANGES_MIN + error
