"""Backups, old versions, DROP TABLE, and a node that has nothing to do."""

import time
from contextlib import closing, suppress
from unittest.mock import patch

import argosy
from argosy import dbapi
from argosy.backup.export import Exporter
from argosy.bench.harness.processes import CpuMeter
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from tests.perf.large.store import TIMEOUT_SECONDS, LargeStore

BACKUP_BYTES_MAX = 1 << 30
SHORT_RETENTION_SECONDS = 12
UPDATED_ROWS = 500
SQL_WRITES_MAX = 200_000  # the updates of the small table, and the rows of the dropped one
QUERIES = 200
INSERT_ROWS = 5000


class _LimitReached(Exception):
    """A backup has run for long enough."""


class _BackupLimit:
    """A progress callback that ends a backup after the store's `seconds`, or at BACKUP_BYTES_MAX."""

    def __init__(self, store: LargeStore) -> None:
        self._store = store
        self._started = time.monotonic()
        self.bytes_done = 0
        self.seconds = 0.0

    def __call__(self, stage: str, bytes_done: int, _total: int) -> None:
        self._store.progress(f"backed up {bytes_done >> 20:,} MiB")
        self.bytes_done = bytes_done
        self.seconds = time.monotonic() - self._started
        if self.seconds > self._store.seconds or bytes_done > BACKUP_BYTES_MAX:
            raise _LimitReached


def full_backup(store: LargeStore) -> ResultRow:
    """Measure the rate at which a full backup begins."""
    store.wait_until_quiet()
    with argosy.connect(store.address(), timeout=TIMEOUT_SECONDS) as db, suppress(_LimitReached):
        limit = _BackupLimit(store)
        db.backup(store.directory / "full", throttle=False, progress=limit)
    rate = limit.bytes_done / limit.seconds
    return {"mib_per_second": round(rate / (1 << 20), 1), "rows_per_second": round(rate / store.shape.row_bytes)}


def incremental_backup(store: LargeStore) -> ResultRow:
    """Measure the backup of one changed key. The full backup before it copies no rows, as only its time matters."""
    destination = store.directory / "incremental"
    store.wait_until_quiet()
    rows = None
    with argosy.connect(store.address(), timeout=TIMEOUT_SECONDS) as db:
        with patch.object(Exporter, "done", True):
            db.backup(destination)
        db.put(*store.row(store.shape.rows // 2))
        meter = CpuMeter(store.pids)
        with suppress(_LimitReached):
            rows = db.backup(destination, throttle=False, progress=_BackupLimit(store)).rows
        usage = meter.usage()
    if rows not in (None, 1):
        raise BenchFailed(f"the incremental backup has {rows} rows instead of 1")
    return {"finished": rows == 1, "seconds": round(usage.seconds, 2), "cpu_seconds": round(usage.servers[0], 2)}


def _create_table(cursor: dbapi.Cursor, name: str, rows: int) -> None:
    cursor.execute(f"DROP TABLE IF EXISTS {name}")
    cursor.execute(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, seen INTEGER)")
    for first in range(0, rows, INSERT_ROWS):
        values = ", ".join([f"({number}, 0)" for number in range(first, min(first + INSERT_ROWS, rows))])
        cursor.execute(f"INSERT INTO {name} VALUES {values}")


def _cpu_seconds(meter: CpuMeter) -> float:
    """Return the CPU time of the node and of this process, which runs the SQL."""
    usage = meter.usage()
    return usage.servers[0] + usage.load


def old_versions(store: LargeStore) -> ResultRow:
    """Compare the cost of reading a small table before and after many updates."""

    def query_ms() -> float:
        store.wait_until_quiet()
        meter = CpuMeter(store.pids)
        for _ in range(QUERIES):
            cursor.execute("SELECT sum(seen) FROM updated").fetchall()
        return _cpu_seconds(meter) * 1000 / QUERIES

    updates = min(store.shape.rows, SQL_WRITES_MAX)
    with closing(dbapi.connect(f"argosy://{store.address()}", autocommit=True)) as connection:
        cursor = connection.cursor()
        _create_table(cursor, "updated", UPDATED_ROWS)
        fresh = query_ms()
        for done in range(0, updates, UPDATED_ROWS):
            store.progress(f"updated {done:,} of {updates:,} rows")
            cursor.execute("UPDATE updated SET seen = seen + 1")
        aged = query_ms()
    return {
        "updates": updates,
        "cpu_ms": round(aged, 2),
        "fresh_cpu_ms": round(fresh, 2),
        "cpu_of_fresh": round(aged / fresh, 2),
    }


def drop_table(store: LargeStore) -> ResultRow:
    """Compare the cost of dropping a table with that of loading it. Each includes the background work that follows."""
    rows = min(store.shape.rows, SQL_WRITES_MAX)
    store.wait_until_quiet()
    with closing(dbapi.connect(f"argosy://{store.address()}", autocommit=True)) as connection:
        store.progress(f"loading a table of {rows:,} rows")
        meter = CpuMeter(store.pids)
        _create_table(connection.cursor(), "dropped", rows)
        store.wait_until_quiet()
        load = _cpu_seconds(meter)
        meter = CpuMeter(store.pids)
        connection.cursor().execute("DROP TABLE dropped")
        store.wait_until_quiet()
        drop = _cpu_seconds(meter)
    return {"table_rows": rows, "cpu_seconds": round(drop, 2), "cpu_of_load": round(drop / load, 2)}


def idle(store: LargeStore) -> ResultRow:
    """Measure the CPU use of a node without clients, whose retention period is so short that collection is due."""
    store.reopen("--retention-seconds", str(SHORT_RETENTION_SECONDS))
    store.progress("waiting for the retention period to pass")
    time.sleep(2 * SHORT_RETENTION_SECONDS)
    is_quiet = store.wait_until_quiet()
    store.progress("measuring the idle node")
    return {"cpu_percent": round(100 * store.cores_used(store.seconds), 1), "quiet": is_quiet}
