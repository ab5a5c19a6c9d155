"""The run of the TPC-H-like queries in an embedded database and in SQLite.

Both get the same rows, and SQLite also gets ANALYZE. A query first runs once in each, which checks the result and warms
the caches. The measure is the CPU time of this process, in which the embedded node serves the reads.
"""

import math
import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from datetime import date
from pathlib import Path
from statistics import median
from typing import Any

import click

from argosy.bench.command.options import (
    json_option,
    seed_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.command.section import (
    RUNS,
    RowBatches,
    Section,
)
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.embedded import connect_argosy, connect_sqlite
from argosy.bench.scenarios.tpch.data import SCHEMA, Generator, Rows
from argosy.bench.scenarios.tpch.queries import QUERIES
from argosy.cli.support.options import StrictFloatRange

LOAD_BATCH_ROWS = 10_000
SETTLE_SECONDS = 2.0  # The pause after filling the tables, while the node still flushes rows to its state store.
SUITE_SCALE = 0.01


def run(scale: float, runs: int, seed: int, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield a row for each query, and one for all of them. Raises BenchFailed if a result differs from SQLite's."""
    with ExitStack() as stack:
        base = os.environ.get("ARGOSY_BENCH_DIR")
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="argosy-", dir=base)))
        ours = stack.enter_context(closing(connect_argosy(directory)))
        theirs = stack.enter_context(closing(connect_sqlite(directory)))
        progress("tpch: generating the rows")
        load(ours, theirs, Generator(scale, seed).tables(), progress)
        time.sleep(SETTLE_SECONDS)
        results = []
        for number, text in enumerate(QUERIES, 1):
            progress(f"tpch: query {number} of {len(QUERIES)}")
            count = check_query(ours, theirs, number)
            samples = [(_cpu_seconds(ours, text), _cpu_seconds(theirs, text)) for _ in range(runs)]
            our_seconds, their_seconds = map(median, zip(*samples, strict=True))
            results.append((our_seconds, their_seconds))
            yield _result_row(f"tpch-q{number}", scale, our_seconds, their_seconds) | {"rows": count}
        total = _result_row("tpch-all", scale, sum(each for each, _ in results), sum(each for _, each in results))
        yield total | {"worst_cpu_ratio": max(_ratio(*each) for each in results)}


def load(ours: Any, theirs: Any, tables: dict[str, Rows], progress: ProgressFn) -> None:
    """Create and fill the tables in both databases."""
    theirs.execute("PRAGMA case_sensitive_like = ON")
    for name, rows in tables.items():
        insert = f"INSERT INTO {name} VALUES ({', '.join('?' * len(rows[0]))})"
        for connection in (ours, theirs):
            connection.execute(f"CREATE TABLE {name} ({SCHEMA[name]})")
        for start in range(0, len(rows), LOAD_BATCH_ROWS):
            progress(f"tpch: loading {name}, row {start:,} of {len(rows):,}")
            batch = rows[start : start + LOAD_BATCH_ROWS]
            ours.executemany(insert, batch)
            theirs.execute("BEGIN")
            theirs.executemany(insert, [tuple(map(_sqlite_value, row)) for row in batch])
            theirs.execute("COMMIT")
    theirs.execute("ANALYZE")


def check_query(ours: Any, theirs: Any, number: int) -> int:
    """Run a query in both databases and return the number of its rows. Raises BenchFailed if they differ."""
    actual, expected = (each.execute(QUERIES[number - 1]).fetchall() for each in (ours, theirs))
    if len(actual) != len(expected) or not all(map(_is_same_row, actual, expected)):
        raise BenchFailed(f"query {number} returned other rows than it does in SQLite")
    return len(actual)


def _sqlite_value(value: Any) -> Any:
    return value.isoformat() if isinstance(value, date) else value


def _is_same_row(actual: Sequence[Any], expected: Sequence[Any]) -> bool:
    """Compare two rows, allowing for sums that were rounded differently."""
    return all(
        math.isclose(one, other, rel_tol=1e-9) if isinstance(one, float) and other is not None else one == other
        for one, other in zip(map(_sqlite_value, actual), expected, strict=True)
    )


def _cpu_seconds(connection: Any, text: str) -> float:
    started = time.process_time()
    connection.execute(text).fetchall()
    return time.process_time() - started


def _ratio(ours: float, theirs: float) -> float:
    return round(ours / max(theirs, 1e-6), 1)


def _result_row(operation: str, scale: float, ours: float, theirs: float) -> ResultRow:
    row = {"ratio": "argosy/sqlite3", "operation": operation, "shape": {"scale": scale}}
    times = {"argosy_cpu_ms": round(ours * 1000, 2), "sqlite3_cpu_ms": round(theirs * 1000, 2)}
    return row | times | {"cpu_ratio": _ratio(ours, theirs)}


@click.command("tpch", short_help="Compare TPC-H-like queries with SQLite.")
@click.option(
    "--scale", default=0.01, type=StrictFloatRange(0.001, 0.5), help="Generate this share of 6 million items."
)
@click.option("--runs", default=3, type=click.IntRange(1), help="Measure each query this many times.")
@seed_option
@json_option
def tpch_command(scale: float, runs: int, seed: int, as_json: bool) -> None:
    """Compare the CPU time of 22 analytical queries in an embedded database with that in SQLite.

    The schema, the data and the queries are modelled on TPC-H, but this is not the official benchmark. Every result is
    checked against SQLite's.
    """
    run_and_print(as_json, lambda progress: run(scale, runs, seed, progress))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    yield list(run(SUITE_SCALE, RUNS, seed, progress))


SECTION = Section(
    "analytics",
    "Analytic queries, compared with SQLite",
    (
        "An embedded database and SQLite take turns. Each runs 22 queries that are modelled on TPC-H, at scale "
        f"{SUITE_SCALE}. The table gives CPU times, without that of Argosy's process that writes to LMDB.",
    ),
    {"operation": "operation", "argosy_cpu_ms": "Argosy, ms", "sqlite3_cpu_ms": "SQLite, ms", "cpu_ratio": "ratio"},
    90.0,
    _run_section,
    full_only=True,
)
