"""`argosy bench sql-async`: embedded queries by primary key, through the async connection and the sync one."""

import asyncio
import random
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import trio

from argosy import dbapi
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.scenarios.local.embedded import rate_row

ROWS = 10_000
ROUND_QUERIES = 200  # between two readings of the clock
WARMUP_FRACTION = 0.2
QUERY = "SELECT id, name FROM items WHERE id = ?"


class _Run:
    """The keys to query, round after round, and the rate that follows the warm-up."""

    def __init__(self, seconds: float, seed: int) -> None:
        self._seconds, self._rng = seconds, random.Random(seed)
        self.rate = 0.0

    def rounds(self) -> Iterator[list[int]]:
        for seconds in (WARMUP_FRACTION * self._seconds, self._seconds):
            started, count = time.perf_counter(), 0
            while not count or time.perf_counter() < started + seconds:
                yield self._rng.choices(range(ROWS), k=ROUND_QUERIES)
                count += ROUND_QUERIES
            self.rate = count / (time.perf_counter() - started)


def _query_sync(directory: Path, run: _Run) -> None:
    with closing(dbapi.connect(directory, autocommit=True)) as connection:
        for keys in run.rounds():
            for key in keys:
                row = connection.execute(QUERY, (key,)).fetchone()
                if row is None or row[0] != key:
                    raise BenchFailed("a query returned the wrong row")


async def _query_async(directory: Path, run: _Run) -> None:
    async with dbapi.connect_async(directory, autocommit=True) as connection:
        for keys in run.rounds():
            for key in keys:
                row = await (await connection.execute(QUERY, (key,))).fetchone()
                if row is None or row[0] != key:
                    raise BenchFailed("a query returned the wrong row")


FORMS: dict[str, Callable[[Path, _Run], None]] = {
    "sync": _query_sync,
    "asyncio": lambda directory, run: asyncio.run(_query_async(directory, run)),
    "trio": lambda directory, run: trio.run(_query_async, directory, run),
}


def run(seconds: float, runs: int, seed: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the row of each form, and the ratios of the async forms to the sync one."""
    rates: dict[str, list[float]] = {name: [] for name in FORMS}
    with ProcessCluster() as cluster:
        directory = cluster.directory / "embedded"
        with closing(dbapi.connect(directory)) as connection, connection:
            connection.execute("CREATE TABLE items (id INTEGER PRIMARY KEY, name TEXT)")
            connection.executemany("INSERT INTO items VALUES (?, ?)", [(key, f"item {key}") for key in range(ROWS)])
        for number in range(runs):
            for name in sorted(FORMS, reverse=number % 2 == 1):
                progress(f"sql-async: run {number + 1} of {runs}: {name}")
                FORMS[name](directory, measured := _Run(seconds, seed))
                rates[name].append(measured.rate)
    sync, *others = (rate_row(name, "sql-point-query", {"mode": "embedded"}, each) for name, each in rates.items())
    yield from (sync, *others, *(ratio_row(each, sync) for each in others))
