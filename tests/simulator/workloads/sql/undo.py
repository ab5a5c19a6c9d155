"""The `sql-undo` workload: snapshots as of a time, and restores of a table that is written and truncated.

A snapshot has no write that began after its time, and each that was acknowledged before (rules O5 and O6). A restored
copy is absent, or equals its source through every index (rules RC1 and RC2).
"""

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from math import inf
from random import Random

from argosy.backup.copies.job import Copy, SourceOptions, copy_job
from argosy.backup.copies.keys import KeyCopy
from argosy.backup.copies.tables import SqlCopy
from argosy.backup.jobs import Job
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.sql.base.rows import Rows
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, index_prefix
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.world import CLOCK_RATE_ERROR_LARGE
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.past import open_snapshot
from argosy.txn.protocol.errors import Aborted, HistoryCollected, OutcomeUnknown, Unavailable
from tests.simulator.workloads.sql.connections import TRANSIENT_STATES, GatewayWorkload, query

SCHEMA = "CREATE TABLE IF NOT EXISTS notes (id int PRIMARY KEY, body text UNIQUE)"
MARKS = (b"mark/", b"mark0")
ROUNDING_SECONDS = 0.005


class _Interrupt(Exception):
    """The stand-in for Ctrl-C."""


class SqlUndoWorkload(GatewayWorkload):
    """Writes, reads of the past, and restores of which some are interrupted."""

    name = "sql-undo"
    concurrency = 3

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [index_prefix(FIRST_TABLE_ID + each, PRIMARY_INDEX_ID) + encode_value(9) for each in range(30)]
        self._began_at: dict[bytes, float] = {}
        self._acknowledged_at: dict[bytes, float] = {}
        self._errors: list[str] = []

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the table."""
        yield from self.retry_until_ok(lambda: self._query(database, SCHEMA))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one random operation."""
        choices = (self._mark, self._read_past, self._insert, self._restore_table, self._restore_keys)
        (work,) = self.rng.choices(choices, (10, 14, 10, 1, 1))
        with suppress(HistoryCollected):
            yield from self.run_operation(client, work(database))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Restore the table once more."""
        yield from self.retry_until_ok(lambda: self._restore_table(database))

    def check(self) -> None:
        """Report the first error that a client saw."""
        if self._errors:
            raise Violation(self._errors[0])

    def _query(self, database: KvDatabase, text: str) -> Coro[Rows]:
        session = self._gateways.connect(database, {"lock_timeout": "2s"})
        try:
            rows = yield from query(session, text, (*TRANSIENT_STATES, "72000"))
        except Aborted, OutcomeUnknown:
            yield from session.close()
            raise
        yield from session.close()
        return rows

    def _insert(self, database: KvDatabase) -> Coro[None]:
        key = self.rng.randrange(20)
        values = f"({key}, repeat('x', {30 * key}) || {self.next_unique_id()})"
        yield from self._query(database, f"INSERT INTO notes VALUES {values} ON CONFLICT DO NOTHING")

    def _mark(self, database: KvDatabase) -> Coro[None]:
        key = MARKS[0] + b"%07d" % self.next_unique_id()
        self._began_at[key] = database.context.wall_clock()
        yield from database.put(key, b"")
        self._acknowledged_at[key] = database.context.wall_clock()

    def _read_past(self, database: KvDatabase) -> Coro[None]:
        age = self.rng.uniform(0, self.rng.choice((1, 4, 12)))
        wanted = database.context.wall_clock() - age
        snapshot, time = yield from open_snapshot(database, timedelta(seconds=age))
        assert time is not None, "a snapshot that was chosen by time reports its time"
        used = time.timestamp()
        drift = ROUNDING_SECONDS + 2 * CLOCK_RATE_ERROR_LARGE * (database.context.wall_clock() - used)
        delay = database.context.wall_clock() - age - wanted
        seen = dict((yield from snapshot.scan(*MARKS)))
        snapshot.rollback()
        for key, began_at in self._began_at.items() if self.clocks_are_bounded else ():
            if key in seen and began_at > min(used + delay, wanted) + drift:
                self._errors.append(f"the snapshot of {used} has {key!r}, which was written after {began_at}")
            if key not in seen and self._acknowledged_at.get(key, inf) < used - drift:
                self._errors.append(f"the snapshot of {used} lacks {key!r}, which was written before")

    def _restore(self, database: KvDatabase, copy: Copy, timestamp: int) -> Coro[bool | None]:
        """Run a restore, and return whether it has committed, or None if that is unknown."""

        def progress(stage: str, done: int, total: int) -> None:
            if self.rng.random() < 0.1:
                raise _Interrupt

        try:
            yield from _as_coroutine(copy_job(database, copy, SourceOptions(timestamp, allow_empty=True), progress))
        except _Interrupt, Aborted, Unavailable:
            return False
        except OutcomeUnknown:
            return None
        return True

    def _restore_keys(self, database: KvDatabase) -> Coro[None]:
        snapshot = yield from database.snapshot()
        prefix = b"copy%d" % self.next_unique_id()
        span = (prefix + b"/", prefix + b"0")
        # The copies stay, so each takes at most the newest hundred marks. The data would otherwise grow quadratically.
        newest = next(reversed(self._began_at))[:-2] if self._began_at else MARKS[0]
        source = (newest, after_prefix(newest))
        expected = [(key.replace(newest, span[0]), value) for key, value in (yield from snapshot.scan(*source))]
        snapshot.rollback()
        outcome = yield from self._restore(database, KeyCopy(source, span), snapshot.timestamp)
        found = yield from database.scan(*span)
        if found != (expected if outcome or (outcome is None and found) else []):
            self._errors.append(f"a restore of {expected} with the outcome {outcome} has left {found}")

    def _restore_table(self, database: KvDatabase) -> Coro[None]:
        timestamp = (yield from database.snapshot()).timestamp
        if self.rng.random() < 0.3:
            yield from self._query(database, "TRUNCATE notes")
        past = f"BEGIN; SET TRANSACTION SNAPSHOT '{timestamp}'; SELECT * FROM notes ORDER BY id"
        expected = yield from self._query(database, past)
        name = f"copy{self.next_unique_id()}"
        copy = SqlCopy(table="notes", database=None, to=name)
        copy.load_limits = LoadLimits(spill_bytes=self.rng.choice((500, 1 << 20)))
        outcome = yield from self._restore(database, copy, timestamp)
        ((exists,),) = yield from self._query(database, f"SELECT to_regclass('{name}') IS NOT NULL")
        if outcome not in (None, exists):
            self._errors.append(f"a restore with the outcome {outcome} contradicts the existence of {name}")
        elif exists:
            # The unique index must refuse each of these rows.
            duplicates = f"INSERT INTO {name} SELECT id + 100, body FROM {name} ON CONFLICT DO NOTHING"
            if (found := (yield from self._query(database, f"{duplicates}; TABLE {name} ORDER BY id"))) != expected:
                self._errors.append(f"table {name} has {found} instead of {expected}")


def _as_coroutine[T](job: Job[T]) -> Coro[None]:
    """Run a job that reads no files."""
    with suppress(StopIteration):
        step = next(job)
        while True:
            assert not callable(step), "the simulator cannot block"
            try:
                value = yield from step
            except Exception as error:
                step = job.throw(error)
            else:
                step = job.send(value)
