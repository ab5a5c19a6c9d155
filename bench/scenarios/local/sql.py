"""`argosy bench sql`: embedded SQL through the DB-API driver, compared with SQLite on a file.

Both drivers implement PEP 249, so the same code runs the same statements on the same data through `connection.execute`.
Each statement is its own transaction, except that a bulk load uses one transaction for all its rows. SQLite runs in WAL
mode with synchronous=FULL, so both systems sync every commit. Every row read is verified.
"""

import os
import random
import sqlite3
import tempfile
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from argosy import dbapi
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row
from argosy.bench.scenarios.local.embedded import rate_row

CUSTOMERS = 10_000
ORDERS = 100_000
LOAD_BATCH_ROWS = 10_000  # Rows per executemany call.
JOIN_ROWS = 10  # Rows returned by the join.
AMOUNT_MAX = 1_000
SETTLE_SECONDS = 2.0  # The pause after filling the tables, while the node still flushes rows to its state store.

TABLES = (
    "CREATE TABLE customers (id INTEGER PRIMARY KEY, name TEXT NOT NULL, visits INTEGER NOT NULL)",
    "CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL, amount INTEGER NOT NULL, note TEXT)",
    "CREATE TABLE loaded (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL, amount INTEGER NOT NULL, note TEXT)",
)
SELECT = "SELECT name FROM customers WHERE id = ?"
UPDATE = "UPDATE customers SET visits = ? WHERE id = ?"
JOIN = (
    "SELECT orders.id, customers.name FROM orders JOIN customers ON customers.id = orders.customer "
    "WHERE orders.id >= ? AND orders.id < ? ORDER BY orders.id"
)
AGGREGATE = "SELECT count(*), sum(amount) FROM orders WHERE amount < ?"
LOAD = "INSERT INTO loaded VALUES (?, ?, ?, ?)"


def customer_of(order: int) -> int:
    """Return the id of the customer who placed an order."""
    return order * 7 % CUSTOMERS


def amount_of(order: int) -> int:
    """Return the amount of an order."""
    return order * 31 % AMOUNT_MAX


def order_rows(first: int, count: int) -> list[tuple[int, int, int, str]]:
    """Return `count` order rows, starting at the id `first`."""
    return [(each, customer_of(each), amount_of(each), f"order {each}") for each in range(first, first + count)]


class SqlBackend:
    """A database under test, and a record of the writes made to it.

    Each measured method returns the number of operations to count: 1, or the number of rows for `load`.
    """

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._execute = connection.execute
        self._visits: dict[int, int] = {}
        self._updates = self._loaded = 0
        for statement in TABLES:
            self._execute(statement)
        self._insert_many(
            "INSERT INTO customers VALUES (?, ?, 0)", [(each, f"name {each}") for each in range(CUSTOMERS)]
        )
        for first in range(0, ORDERS, LOAD_BATCH_ROWS):
            self._insert_many("INSERT INTO orders VALUES (?, ?, ?, ?)", order_rows(first, LOAD_BATCH_ROWS))

    def _insert_many(self, statement: str, rows: Sequence[Any]) -> None:
        """Insert all rows in one transaction."""
        self._execute("BEGIN")
        self._connection.executemany(statement, rows)
        self._execute("COMMIT")

    def select(self, number: int) -> int:
        """Select one row by its primary key."""
        number %= CUSTOMERS
        _require(self._execute(SELECT, (number,)).fetchone() == (f"name {number}",))
        return 1

    def update(self, number: int) -> int:
        """Update one row durably by its primary key."""
        number %= CUSTOMERS
        self._updates += 1
        _require(self._execute(UPDATE, (self._updates, number)).rowcount == 1)
        self._visits[number] = self._updates
        return 1

    def join(self, number: int) -> int:
        """Join `JOIN_ROWS` orders with their customers by primary key."""
        number %= ORDERS - JOIN_ROWS
        rows = self._execute(JOIN, (number, number + JOIN_ROWS)).fetchall()
        _require(rows == [(each, f"name {customer_of(each)}") for each in range(number, number + JOIN_ROWS)])
        return 1

    def aggregate(self, number: int) -> int:
        """Compute a count and a sum over about half of the orders."""
        amount_limit = AMOUNT_MAX // 2 + number % 10
        orders_per_amount = ORDERS // AMOUNT_MAX
        expected = (orders_per_amount * amount_limit, orders_per_amount * amount_limit * (amount_limit - 1) // 2)
        _require(self._execute(AGGREGATE, (amount_limit,)).fetchone() == expected)
        return 1

    def load(self, _: int) -> int:
        """Insert a batch of new rows in one transaction."""
        self._insert_many(LOAD, order_rows(self._loaded, LOAD_BATCH_ROWS))
        self._loaded += LOAD_BATCH_ROWS
        return LOAD_BATCH_ROWS

    def verify(self) -> None:
        """Raise BenchFailed unless all updates and loaded rows can be read back."""
        visits = dict(self._execute("SELECT id, visits FROM customers WHERE visits > 0").fetchall())
        _require(visits == self._visits)
        expected = sum(map(amount_of, range(self._loaded))) if self._loaded else None
        _require(self._execute("SELECT count(*), sum(amount) FROM loaded").fetchone() == (self._loaded, expected))


def _require(condition: bool) -> None:
    if not condition:
        raise BenchFailed("a SQL statement returned an unexpected result")


def connect_argosy(directory: Path) -> dbapi.Connection:
    """Open an embedded Argosy database."""
    return dbapi.connect(directory / "argosy", autocommit=True)


def connect_sqlite(directory: Path) -> sqlite3.Connection:
    """Open a SQLite file that syncs every commit."""
    connection = sqlite3.connect(directory / "peer.sqlite3", isolation_level=None)
    connection.execute("PRAGMA journal_mode=wal")
    connection.execute("PRAGMA synchronous=full")
    return connection


CONNECTORS: dict[str, Callable[[Path], Any]] = {"argosy": connect_argosy, "sqlite3": connect_sqlite}
# The number of statements between two reads of the clock.
OPS_PER_CLOCK_CHECK = {"select": 64, "update": 16, "join": 16, "aggregate": 1, "load": 1}


def run(seconds: float, runs: int, seed: int, progress: ProgressFn) -> Generator[Sequence[ResultRow]]:
    """Measure each operation in alternating runs, and yield Argosy's row, SQLite's row and their ratios."""
    with ExitStack() as stack:
        base = os.environ.get("ARGOSY_BENCH_DIR")
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="argosy-", dir=base)))
        backends = {}
        for name, connect in CONNECTORS.items():
            progress(f"sql: filling the tables in {name}")
            connection = connect(directory)
            stack.callback(connection.close)
            backends[name] = SqlBackend(connection)
        time.sleep(SETTLE_SECONDS)
        for operation, burst in OPS_PER_CLOCK_CHECK.items():
            rates: dict[str, list[float]] = {name: [] for name in backends}
            for number in range(runs):
                for name, backend in backends.items():
                    progress(f"sql: {operation}, run {number + 1} of {runs}: {name}")
                    rates[name].append(_measure_rate(getattr(backend, operation), burst, seconds, seed + number))
            ours, theirs = (
                rate_row(name, f"sql-{operation}", {"rows": ORDERS}, values) for name, values in rates.items()
            )
            yield ours, theirs, ratio_row(ours, theirs)
        for backend in backends.values():
            backend.verify()


def _measure_rate(operation: Callable[[int], int], burst: int, seconds: float, seed: int) -> float:
    """Return the operations per second, after a warm-up that caches the plans and loads the pages."""
    rng = random.Random(seed)
    numbers = [rng.randrange(ORDERS) for _ in range(64 * burst)]
    for number in numbers[:burst]:
        operation(number)
    done = offset = 0
    started = time.perf_counter()
    while (elapsed := time.perf_counter() - started) < seconds or not done:
        for number in numbers[offset : offset + burst]:
            done += operation(number)
        offset = (offset + burst) % len(numbers)
    return done / elapsed
