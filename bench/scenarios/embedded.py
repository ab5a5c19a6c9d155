"""`argosy bench embedded`: an embedded database compared with SQLite and LMDB, all in the same directory.

One thread runs point gets of existing keys: just after a load, when Argosy has the rows in its memtable, and later, in
a store that was opened again. It then runs single durable puts, and SELECT by primary key.

SQLite runs in WAL mode with synchronous=FULL and LMDB syncs each transaction, so all three sync every commit. Argosy's
state store is built on LMDB, so that baseline shows the added cost of MVCC, the Raft log and the event loop.
"""

import os
import random
import sqlite3
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from statistics import median
from typing import Protocol

import click
import lmdb

import argosy
from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
    seed_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.command.section import (
    ID_COLUMNS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
)
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.statistics import ResultRow, ratio_row, round_rate
from argosy.bench.workloads.keys import numeric_key
lazy from argosy import dbapi

KEYS = 10_000
OPS_PER_CLOCK_CHECK = 64
MAP_BYTES = 1 << 30
VALUE = b"v" * 100
type SqlConnection = dbapi.Connection | sqlite3.Connection


def connect_argosy(directory: Path) -> dbapi.Connection:
    """Open an embedded Argosy database."""
    return dbapi.connect(directory / "argosy", autocommit=True)


def connect_sqlite(directory: Path) -> sqlite3.Connection:
    """Open a SQLite file that syncs every commit."""
    connection = sqlite3.connect(directory / "peer.sqlite3", isolation_level=None)
    connection.execute("PRAGMA journal_mode=wal")
    connection.execute("PRAGMA synchronous=full")
    return connection


class KvBackend(Protocol):
    """A key-value store under test."""

    def load(self) -> None:
        """Write all keys."""
        ...

    def get(self, number: int) -> None:
        """Read one key and verify its value."""
        ...

    def put(self, number: int) -> None:
        """Write one key durably."""
        ...

    def close(self) -> None:
        """Close the store."""
        ...


def measure_rate(operation: Callable[[int], None], seconds: float, seed: int) -> float:
    """Call `operation` with random key numbers for `seconds`, and return the calls per second."""
    rng = random.Random(seed)
    numbers = [rng.randrange(KEYS) for _ in range(64 * OPS_PER_CLOCK_CHECK)]
    done, started = 0, time.perf_counter()
    while time.perf_counter() - started < seconds:
        offset = done % len(numbers)
        for number in numbers[offset : offset + OPS_PER_CLOCK_CHECK]:
            operation(number)
        done += OPS_PER_CLOCK_CHECK
    return done / (time.perf_counter() - started)


def _check_value(value: object) -> None:
    assert value == VALUE, "a get returned the wrong value"


class ArgosyBackend:
    """An embedded Argosy database."""

    def __init__(self, directory: Path) -> None:
        self._context = argosy.open(directory / "argosy")
        self._db = self._context.__enter__()

    def load(self) -> None:
        """Write all keys."""
        self._db.batch((numeric_key(number), VALUE) for number in range(KEYS))

    def get(self, number: int) -> None:
        """Read one key and verify its value."""
        _check_value(self._db.get(numeric_key(number)))

    def put(self, number: int) -> None:
        """Write one key durably."""
        self._db.put(numeric_key(number), VALUE)

    def close(self) -> None:
        """Close the database."""
        self._context.__exit__(None, None, None)


class SqliteBackend:
    """A SQLite database with one table."""

    def __init__(self, directory: Path) -> None:
        self._connection = connect_sqlite(directory)

    def load(self) -> None:
        """Write all keys."""
        self._connection.execute("create table rows (key blob primary key, value blob) without rowid")
        rows = [(numeric_key(number), VALUE) for number in range(KEYS)]
        self._connection.execute("begin")
        self._connection.executemany("insert into rows values (?, ?)", rows)
        self._connection.execute("commit")

    def get(self, number: int) -> None:
        """Read one key and verify its value."""
        row = self._connection.execute("select value from rows where key = ?", (numeric_key(number),)).fetchone()
        _check_value(row[0])

    def put(self, number: int) -> None:
        """Write one key durably."""
        self._connection.execute("insert or replace into rows values (?, ?)", (numeric_key(number), VALUE))

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


class LmdbBackend:
    """LMDB through py-lmdb, with one transaction per operation."""

    def __init__(self, directory: Path) -> None:
        self._environment = lmdb.open(str(directory / "lmdb"), map_size=MAP_BYTES)

    def load(self) -> None:
        """Write all keys."""
        with self._environment.begin(write=True) as transaction:
            for number in range(KEYS):
                transaction.put(numeric_key(number), VALUE)

    def get(self, number: int) -> None:
        """Read one key and verify its value."""
        with self._environment.begin() as transaction:
            _check_value(transaction.get(numeric_key(number)))

    def put(self, number: int) -> None:
        """Write one key durably."""
        with self._environment.begin(write=True) as transaction:
            transaction.put(numeric_key(number), VALUE)

    def close(self) -> None:
        """Close the environment."""
        self._environment.close()


BACKENDS: dict[str, Callable[[Path], KvBackend]] = {
    "argosy": ArgosyBackend,
    "sqlite3": SqliteBackend,
    "lmdb": LmdbBackend,
}


def _open_table(connect: Callable[[], SqlConnection]) -> SqlConnection:
    """Fill a table, and open its database again."""
    with closing(connect()) as connection:
        connection.executescript("create table numbered (id integer primary key, value blob)")
        connection.execute("begin")
        connection.executemany("insert into numbered values (?, ?)", [(number, VALUE) for number in range(KEYS)])
        connection.execute("commit")
    return connect()


def _select(connection: SqlConnection, number: int) -> None:
    row = connection.execute("select value from numbered where id = ?", (number,)).fetchone()
    _check_value(row and row[0])


def run(seconds: float, runs: int, seed: int, progress: ProgressFn) -> list[ResultRow]:
    """Measure the stores in alternating runs. Returns their rows and the ratios of Argosy to each baseline."""
    rate_of = partial(measure_rate, seconds=seconds, seed=seed)

    def compare(operation: str, measures: Mapping[str, Callable[[], float]]) -> list[ResultRow]:
        rates: dict[str, list[float]] = {name: [] for name in measures}
        for number in range(runs):
            for name, measure in measures.items():
                progress(f"embedded: {operation}, run {number + 1} of {runs}: {name}")
                rates[name].append(measure())
        ours, *theirs = (rate_row(name, f"embedded-{operation}", {"keys": KEYS}, each) for name, each in rates.items())
        return [ours, *theirs, *(ratio_row(ours, other) for other in theirs)]

    def rate_after_load(make: Callable[[Path], KvBackend]) -> float:
        with closing(make(Path(tempfile.mkdtemp(dir=directory)))) as backend:
            backend.load()
            return rate_of(backend.get)

    with ExitStack() as stack:
        base = os.environ.get("ARGOSY_BENCH_DIR")
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="argosy-", dir=base)))
        after_load = compare(
            "get-after-load", {name: partial(rate_after_load, make) for name, make in BACKENDS.items()}
        )
        for make in BACKENDS.values():
            with closing(make(directory)) as backend:
                backend.load()
        backends = {name: stack.enter_context(closing(make(directory))) for name, make in BACKENDS.items()}
        gets = compare("get", {name: partial(rate_of, each.get) for name, each in backends.items()})
        puts = compare("put", {name: partial(rate_of, each.put) for name, each in backends.items()})
        connectors: dict[str, Callable[[], SqlConnection]] = {
            "argosy": partial(dbapi.connect, directory / "argosy-sql", autocommit=True),
            "sqlite3": partial(sqlite3.connect, directory / "peer.sqlite3", isolation_level=None),
        }
        tables = {name: stack.enter_context(closing(_open_table(each))) for name, each in connectors.items()}
        selects = compare("select", {name: partial(rate_of, partial(_select, each)) for name, each in tables.items()})
    return [*gets, *puts, *after_load, *selects]


def rate_row(name: str, operation: str, shape: ResultRow, rates: list[float]) -> ResultRow:
    """Return the result row of one store, given the rate of each run."""
    median_rate, rounded = round_rate(median(rates)), list(map(round_rate, rates))
    row = {"peer": name, "operation": operation, "shape": shape, "per_second": median_rate}
    row |= {"per_second_min": min(rounded), "per_second_max": max(rounded)}
    return row | {"us": round(1e6 / median_rate, 1), "runs": {"per_second": rounded}}


@click.command("embedded", short_help="Compare an embedded database with SQLite and LMDB.")
@click.option("--seconds", default=2.0, type=SECONDS_TYPE, help="Make each run this long.")
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each store this many times.")
@seed_option
@json_option
def embedded_command(seconds: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare gets, durable puts and SELECT by key of an embedded database with SQLite and LMDB, in alternating runs.

    `embedded-get` reads a store that was opened again, and `embedded-get-after-load` one that was just loaded.
    """
    run_and_print(as_json, lambda progress: run(seconds, runs, seed, progress))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    yield run(0.5, RUNS, seed, progress)


SECTION = Section(
    "embedded",
    "Embedded database, compared with SQLite and LMDB",
    (
        "One node runs inside the program's process, without a network. A single thread runs point gets "
        "of 10,000 existing keys, and puts of 100 bytes that are synced to disk before they return. "
        "SQLite (WAL, synchronous=FULL) and LMDB (through py-lmdb) are measured in alternating runs. "
        "Argosy stores its data in LMDB, so that baseline shows the added cost of versioning, the Raft "
        "log and transactions.",
    ),
    ID_COLUMNS | THROUGHPUT_COLUMNS | {"us": "µs per operation"},
    25.0,
    _run_section,
    "embedded",
)
