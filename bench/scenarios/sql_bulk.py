"""`argosy bench sql-bulk`: statements on a whole table, on one Argosy node and one PostgreSQL server in turn."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from random import Random
from statistics import median
from threading import Event

from argosy.bench.harness.postgres import BENCH_SETTINGS, PostgresServer, connect, unmet_requirement
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.scenarios.local.embedded import rate_row
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster

COLUMNS = "id int PRIMARY KEY, category int, name text, amount numeric(10, 2)"
COPY_CHUNK_BYTES = 1 << 16
SCANS = {
    "filtered-count": "SELECT count(*) FROM {} WHERE category < 10",
    "grouped-sum": "SELECT category, sum(amount) FROM {} GROUP BY category ORDER BY category",
    "top-20": "SELECT id, name, amount FROM {} ORDER BY amount DESC, id LIMIT 20",
}
SCAN_REPEATS = 10
UPDATES_PER_SECOND = 100
UPDATES_PER_SCAN = 10  # A scan beside the updates starts after the time of this many.


@dataclass(frozen=True, slots=True)
class _Table:
    """The text of a table for COPY, and its number of rows."""

    rows: int
    text: bytes


def run(rows: int, runs: int, seed: int, progress: ProgressFn) -> list[ResultRow]:
    """Return the rows of both systems and of their ratio, for each statement."""
    if reason := unmet_requirement():
        raise BenchFailed(reason)
    rng = Random(seed)
    lines = (f"{key}\t{rng.randrange(rows)}\tname {key}\t{rng.randrange(10**6) / 100}\n" for key in range(1, rows + 1))
    table = _Table(rows, "".join(lines).encode())
    seconds: dict[str, dict[str, list[float]]] = {}
    progress("sql-bulk: starting both servers")
    with PostgresServer(BENCH_SETTINGS) as postgres, PostgresCluster(postgres_defaults=True) as cluster:
        cluster.start_serving(1)
        urls = {"argosy": cluster.urls[0], f"postgresql-{postgres.version()}": postgres.url}
        for number in range(runs):
            for name, url in urls.items():
                progress(f"sql-bulk: {name}, run {number + 1} of {runs}")
                # The tables stay, so that no removal runs during the next measurement.
                for operation, taken in _measure(url, f"bulk_{number}", table):
                    seconds.setdefault(operation, {}).setdefault(name, []).append(taken)
        scans = _compare_scans(urls, rows, runs, progress)
    return [row for operation, by_system in seconds.items() for row in _summarize(operation, rows, by_system)] + scans


def _compare_scans(urls: dict[str, str], rows: int, runs: int, progress: ProgressFn) -> list[ResultRow]:
    """Return the result rows of SCANS. Raises BenchFailed unless all executions of one give the same answer."""
    seconds: dict[str, dict[str, list[float]]] = {}
    for number, (scan, text) in enumerate([*SCANS.items()] * runs):
        answers: set[str] = set()
        for name, url in urls.items():
            progress(f"sql-bulk: {scan} on {name}, run {number // len(SCANS) + 1} of {runs}")
            for form, taken in _measure_scan(url, number, text, rows, answers):
                seconds.setdefault(f"{scan}-{form}", {}).setdefault(name, []).append(taken)
        if len(answers) > 1:
            raise BenchFailed(f"{scan} gave {len(answers)} different answers")
    return [row for operation, by_system in seconds.items() for row in _summarize(operation, rows, by_system)]


def _measure_scan(url: str, number: int, text: str, rows: int, answers: set[str]) -> Iterator[tuple[str, float]]:
    """Yield the seconds of a query on a new table: at first, when it is repeated, and beside updates."""
    table = f"scanned_{number}"
    with connect(url) as connection, ThreadPoolExecutor(1) as pool:
        connection.execute("SET max_parallel_workers_per_gather = 0")
        connection.execute(f"CREATE TABLE {table} ({COLUMNS}, visits int)")
        rng = Random(number)
        with connection.cursor().copy(f"COPY {table} FROM STDIN") as stream:
            for key in range(rows):
                stream.write_row((key, rng.randrange(100), f"name {key}", rng.randrange(10**6) / 100, 0))
        connection.execute(f"ANALYZE {table}")

        def scan(pause: float = 0.0) -> float:
            time.sleep(pause)
            started = time.perf_counter()
            answer = connection.execute(text.format(table)).fetchall()
            taken = time.perf_counter() - started
            answers.add(repr(answer))
            return taken

        yield "first", scan()
        yield "repeated", median(scan() for _ in range(SCAN_REPEATS))
        stop = Event()
        updates = pool.submit(_update, url, table, rows, stop)
        try:
            beside_updates = median(scan(UPDATES_PER_SCAN / UPDATES_PER_SECOND) for _ in range(SCAN_REPEATS))
        finally:
            stop.set()
        updates.result()
        yield "beside-updates", beside_updates


def _update(url: str, table: str, rows: int, stop: Event) -> None:
    """Change random rows at a steady rate, in a column that leaves the answers as they are."""
    rng = Random(table)
    with connect(url) as connection:
        due = time.monotonic()
        while not stop.wait(max(0.0, due - time.monotonic())):
            connection.execute(f"UPDATE {table} SET visits = visits + 1 WHERE id = %s", (rng.randrange(rows),))
            due += 1 / UPDATES_PER_SECOND


def _measure(url: str, name: str, table: _Table) -> Iterator[tuple[str, float]]:
    """Create a table, and yield the seconds of each statement on it. Raises BenchFailed for a wrong result."""
    with connect(url) as connection:

        def copy() -> int:
            cursor = connection.cursor()
            with cursor.copy(f"COPY {name} FROM STDIN") as stream:
                for start in range(0, len(table.text), COPY_CHUNK_BYTES):
                    stream.write(table.text[start : start + COPY_CHUNK_BYTES])
            return cursor.rowcount

        def changed(statement: str) -> int:
            return max(0, connection.execute(statement).rowcount)

        def count(condition: str = "") -> int:
            return int(connection.execute(f"SELECT count(*) FROM {name} {condition}").fetchall()[0][0])

        connection.execute(f"CREATE TABLE {name} ({COLUMNS})")
        tenth = table.rows // 10
        steps: tuple[tuple[str, Callable[[], int], int], ...] = (
            ("copy", copy, table.rows),
            ("create-index", partial(changed, f"CREATE INDEX ON {name} (category)"), 0),
            ("count", count, table.rows),
            ("delete", partial(changed, f"DELETE FROM {name} WHERE id % 10 = 0"), tenth),
            ("", partial(count, "WHERE category >= 0"), table.rows - tenth),
        )
        for operation, step, expected in steps:
            started = time.perf_counter()
            if (result := step()) != expected:
                raise BenchFailed(f"{operation or 'the final count'} gave {result:,} rows instead of {expected:,}")
            if operation:
                yield operation, time.perf_counter() - started


def _summarize(operation: str, rows: int, seconds: dict[str, list[float]]) -> list[ResultRow]:
    ours, theirs = (
        rate_row(name, f"sql-bulk-{operation}", {"rows": rows}, [rows / each for each in runs])
        | {"seconds": round(median(runs), 3)}
        for name, runs in seconds.items()
    )
    time_ratio = median(one / other for one, other in zip(*seconds.values(), strict=True))
    return [ours, theirs, ratio_row(ours, theirs) | {"time_ratio": round(time_ratio, 1)}]
