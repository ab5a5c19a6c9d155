"""`argosy bench sql-size`: statements that read a whole large table.

The embedded part measures the CPU time of this process, in which the node serves the reads, beside that of SQLite. It
leaves out the node's writer process, which stores the entries of a new index. The cluster part counts the bytes of the
replies that a client receives.
"""

import os
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median
from typing import Any

from argosy import dbapi
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.local.sql import (
    AMOUNT_MAX,
    LOAD_BATCH_ROWS,
    SETTLE_SECONDS,
    amount_of,
    connect_argosy,
    connect_sqlite,
    order_rows,
)
from argosy.runtime import remote
from argosy.sql.session.session import SqlEngine

TABLE = "CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL, amount INTEGER NOT NULL, note TEXT)"
COUNT = "SELECT count(*) FROM orders"
FILTERED_SUM = f"SELECT sum(amount) FROM orders WHERE amount < {AMOUNT_MAX // 2}"
CREATE_INDEX = "CREATE INDEX orders_customer ON orders (customer)"


def run(rows: int, runs: int, nodes: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield a row for each embedded statement, and two for the cluster. Raises BenchFailed for a wrong result."""
    yield from _run_embedded(rows, runs, progress)
    if nodes:
        yield from _run_cluster(rows, nodes, progress)


def load(connection: Any, first: int, end: int, progress: ProgressFn) -> None:
    """Insert the orders with ids in [first, end), in one transaction per batch."""
    for start in range(first, end, LOAD_BATCH_ROWS):
        progress(f"sql-size: loading row {start:,} of {end:,}")
        connection.execute("BEGIN")
        batch = order_rows(start, min(LOAD_BATCH_ROWS, end - start))
        connection.executemany("INSERT INTO orders VALUES (?, ?, ?, ?)", batch)
        connection.execute("COMMIT")


def _filtered_sum(rows: int) -> list[tuple[int]]:
    return [(sum(amount for amount in map(amount_of, range(rows)) if amount < AMOUNT_MAX // 2),)]


def _verify(statement: str, actual: Any, expected: Any) -> None:
    if actual != expected:
        raise BenchFailed(f"{statement} returned {actual}, not {expected}")


def _run_embedded(rows: int, runs: int, progress: ProgressFn) -> Iterator[ResultRow]:
    with ExitStack() as stack:
        base = os.environ.get("ARGOSY_BENCH_DIR")
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="argosy-", dir=base)))
        for connect in (connect_argosy, connect_sqlite):
            with closing(connect(directory)) as connection:
                connection.execute(TABLE)
                load(connection, 0, rows, progress)
        # Both are opened again, so that the rows are read from their files and not from what the load left in memory.
        connections = [stack.enter_context(closing(each(directory))) for each in (connect_argosy, connect_sqlite)]
        for operation, statement, expected in (
            ("count", COUNT, [(rows,)]),
            ("filtered-sum", FILTERED_SUM, _filtered_sum(rows)),
        ):
            progress(f"sql-size: {statement}")
            for each in connections:  # This also warms the caches.
                _verify(statement, each.execute(statement).fetchall(), expected)
            yield _compare(operation, rows, runs, connections, lambda each, text=statement: _cpu_seconds(each, text))
        progress(f"sql-size: {CREATE_INDEX}")
        yield _compare("create-index", rows, runs, connections, _index_cpu_seconds)


def _cpu_seconds(connection: Any, statement: str) -> float:
    started = time.process_time()
    cursor = connection.execute(statement)
    if cursor.description:
        cursor.fetchall()
    return time.process_time() - started


def _index_cpu_seconds(connection: Any) -> float:
    connection.execute("DROP INDEX IF EXISTS orders_customer")
    return _cpu_seconds(connection, CREATE_INDEX)


def _compare(operation: str, rows: int, runs: int, connections: list[Any], measure: Callable[..., float]) -> ResultRow:
    samples = [[measure(each) for each in connections] for _ in range(runs)]
    ours, theirs = map(median, zip(*samples, strict=True))
    row = {"ratio": "argosy/sqlite3", "operation": f"sql-size-{operation}", "shape": {"rows": rows}}
    times = {"argosy_cpu_ms": round(ours * 1000, 2), "sqlite3_cpu_ms": round(theirs * 1000, 2)}
    return row | times | {"cpu_ratio": round(ours / max(theirs, 1e-6), 1)}


def _run_cluster(rows: int, nodes: int, progress: ProgressFn) -> Iterator[ResultRow]:
    with ProcessCluster() as cluster:
        progress(f"sql-size: starting {nodes} nodes")
        cluster.start(nodes)
        with closing(dbapi.connect(cluster.live_addresses(), autocommit=True)) as connection:
            connection.execute(TABLE)
            for first, end in ((0, rows // 10), (rows // 10, rows)):
                load(connection, first, end, progress)
                time.sleep(SETTLE_SECONDS)
                row = {"peer": "argosy", "operation": "sql-size-received", "shape": {"rows": end, "nodes": nodes}}
                yield row | {"received_bytes": _received_bytes(cluster.address(), end)}


def _received_bytes(address: str, rows: int) -> int:
    """Return the bytes of the replies for the filtered sum, once the client knows the table and its ranges."""
    with remote.open_connection(address, None) as (connection, driver):
        session, expected, before = SqlEngine(connection.core.router).session(), _filtered_sum(rows), 0
        for _ in range(2):
            before = connection.client.reply_bytes
            result = driver.run(session.execute(FILTERED_SUM))
            _verify(FILTERED_SUM, driver.run(result.next()), expected)
        return connection.client.reply_bytes - before
