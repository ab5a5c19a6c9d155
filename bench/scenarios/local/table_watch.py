"""`argosy bench table-watch`: the events per second of a table watch, compared with a watch on keys.

The changes are written first, so the writer's speed does not count. Each transaction writes rows and as many keys of
the same size. A third of the events are inserts, and the others updates. Both watches report the previous values.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.scenarios.local.embedded import rate_row

TRANSACTION_ROWS = (1, 100)
PASSES = 3  # One pass inserts the rows, and the others update them.
NOTE = "x" * 60
VALUE_BYTES = 82  # the size of a stored row
WAIT_SECONDS = 60.0
OpenWatch = Callable[[], argosy.Watch | argosy.TableWatch]


def run(events: int, runs: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the rows of both watches and their ratio, for small and large transactions, embedded and remote."""
    with ProcessCluster() as cluster:
        progress("table-watch: starting a node")
        cluster.start(1, CLUSTER_SETTINGS)
        openers = {
            "embedded": partial(argosy.open, cluster.directory / "embedded"),
            "remote": partial(argosy.connect, cluster.address()),
        }
        for mode, open_database in openers.items():
            with open_database() as db:
                for size in TRANSACTION_ROWS:
                    progress(f"table-watch: {mode}, writing transactions of {size}")
                    yield from _compare(db, mode, size, max(1, events // (PASSES * size)) * size, runs)


def _compare(db: argosy.Database, mode: str, size: int, count: int, runs: int) -> list[ResultRow]:
    name = f"events_{size}"
    after = _write(db, name, size, count)
    watches: dict[str, OpenWatch] = {
        "table": partial(db.watch_table, name, after=after),
        "keys": partial(db.watch, prefix=f"{name}/", after=after, previous=True),
    }
    rates: dict[str, list[float]] = {kind: [] for kind in watches}
    for number in range(runs):
        for kind in sorted(watches, reverse=number % 2 == 1):
            rates[kind].append(_read(watches[kind], PASSES * count))
    rows = [rate_row(kind, "watch-event", {"mode": mode, "batch": size}, each) for kind, each in rates.items()]
    return [*rows, ratio_row(*rows)]


def _write(db: argosy.Database, name: str, size: int, count: int) -> int:
    """Write all events, and return a timestamp below them."""
    upsert = f"INSERT INTO {name} VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET amount = excluded.amount"
    with closing(dbapi.connect(db)) as connection:
        with connection:
            connection.execute(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, amount INTEGER, note TEXT)")
        after = db.put("start", "")
        for amount in range(PASSES):
            for first in range(0, count, size):
                with connection:
                    connection.executemany(upsert, [(key, amount, NOTE) for key in range(first, first + size)])
                    transaction = db.join(connection)
                    for key in range(first, first + size):
                        transaction.put(f"{name}/{key:08}", str(amount).rjust(VALUE_BYTES))
    return after


def _read(open_watch: OpenWatch, expected: int) -> float:
    """Return the events per second from the start of a watch to its last event."""
    started, count = time.perf_counter(), 0
    with open_watch() as watch:
        while count < expected and (batch := watch.next_batch(WAIT_SECONDS)) is not None:
            count += len(batch.changes)
        seconds = time.perf_counter() - started
    if count != expected:
        raise BenchFailed(f"a watch has delivered {count} of {expected} events")
    return count / seconds
