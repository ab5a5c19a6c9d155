"""Gets and durable puts of one client, with the bytes that each reads from the disk, beside SQLite.

All processes inherit the memory limit of the benchmark's control group, which also bounds their page cache.
"""

import os
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random

import argosy
from argosy.bench.harness.processes import disk_read_bytes
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.node.storage.state.cold.clean_stop import NOTE_FILE
from tests.perf.large.store import TIMEOUT_SECONDS, LargeStore

Get = Callable[[bytes], object]
Put = Callable[[bytes, bytes], object]


def compare(store: LargeStore) -> Iterator[ResultRow]:
    """Measure the store's node, then its directory as an embedded database, and then SQLite with the same rows."""
    with argosy.connect(store.address(), timeout=TIMEOUT_SECONDS) as db:
        yield from _gets_and_puts(store, "argosy", "node", db.get, db.put)
    store.processes[0].stop()
    for is_verified in (True, False):
        if not is_verified:  # The rows must be verified again, as after a crash.
            (store.data / "state" / NOTE_FILE).unlink(missing_ok=True)
        store.evict()
        with argosy.open(store.data, timeout=TIMEOUT_SECONDS) as db:
            if is_verified:
                yield from _gets_and_puts(store, "argosy", "embedded", db.get, db.put)
            else:
                yield _measure(store, "argosy", "embedded-unverified-get", partial(_check_get, db.get))
    store.evict()
    yield from _sqlite(store, store.directory / "peer.sqlite3")


def _sqlite(store: LargeStore, path: Path) -> Iterator[ResultRow]:
    store.progress("loading SQLite")
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("CREATE TABLE rows (key BLOB PRIMARY KEY, value BLOB)")
        with connection:
            connection.executemany("INSERT INTO rows VALUES (?, ?)", map(store.row, range(store.shape.rows)))
        connection.executescript("PRAGMA journal_mode=wal; PRAGMA synchronous=full")
        connection.isolation_level = None

        def get(key: bytes) -> object:
            return connection.execute("SELECT value FROM rows WHERE key = ?", (key,)).fetchone()[0]

        def put(key: bytes, value: bytes) -> None:
            connection.execute("INSERT OR REPLACE INTO rows VALUES (?, ?)", (key, value))

        yield from _gets_and_puts(store, "sqlite3", "embedded", get, put)


def _check_get(get: Get, key: bytes, value: bytes) -> None:
    if get(key) != value:
        raise BenchFailed(f"the key {key!r} has a wrong value")


def _gets_and_puts(store: LargeStore, peer: str, mode: str, get: Get, put: Put) -> Iterator[ResultRow]:
    yield _measure(store, peer, f"{mode}-get", partial(_check_get, get))
    yield _measure(store, peer, f"{mode}-put", put)


def _measure(store: LargeStore, peer: str, operation: str, act: Put) -> ResultRow:
    """Call `act` with random rows. The bytes include those of child processes, and so of all background work."""
    store.progress(f"measuring {operation} of {peer}")
    rng = Random()  # A repeated sequence would find its rows in memory.
    latencies: list[float] = []
    bytes_before = disk_read_bytes(os.getpid())
    started = time.perf_counter()
    while (now := time.perf_counter()) < started + store.seconds or not latencies:
        act(*store.row(rng.randrange(store.shape.rows)))
        latencies.append(time.perf_counter() - now)
    return {
        "peer": peer,
        "operation": operation,
        "per_second": round(len(latencies) / (now - started)),
        "p99_ms": round(percentile(sorted(latencies), 0.99) * 1000, 2),
        "read_kb": round((disk_read_bytes(os.getpid()) - bytes_before) / len(latencies) / 1000, 1),
    }
