"""Sections on an embedded database."""

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.local import embedded, sql, sql_size
from argosy.bench.scenarios.local.tpch import scenario as tpch
from argosy.bench.suite.section import ID_COLUMNS, RUNS, THROUGHPUT_COLUMNS, RowBatches, Section

LARGE_TABLE_ROWS = 1_000_000
TPCH_SCALE = 0.01


def _run_embedded(seed: int, progress: ProgressFn) -> RowBatches:
    yield embedded.run(0.5, RUNS, seed, progress)


def _run_sql(seed: int, progress: ProgressFn) -> RowBatches:
    yield from sql.run(0.5, RUNS, seed, progress)


def _run_analytics(seed: int, progress: ProgressFn) -> RowBatches:
    yield list(sql_size.run(LARGE_TABLE_ROWS, RUNS, 0, progress))
    yield list(tpch.run(TPCH_SCALE, RUNS, seed, progress))


SECTIONS = (
    Section(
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
        _run_embedded,
        "embedded",
    ),
    Section(
        "sql",
        "Embedded SQL, compared with SQLite",
        (
            "One node runs inside the program's process and is queried through the DB-API driver, "
            "argosy.dbapi. In alternating runs, the same code runs the same statements on the same data "
            "through sqlite3, on a file (WAL, synchronous=FULL). Each statement is its own transaction, "
            "except that a load inserts 10,000 rows with executemany in one transaction. Every row read is "
            "verified, and all writes are verified at the end.",
            "select reads one of 10,000 rows by primary key. update changes one column of such a row and "
            "syncs it to disk. join matches ten rows with another table by primary key. aggregate computes "
            "a count and a sum over the half of 100,000 rows that pass a filter. load is counted in rows "
            "per second. SQLite is written in C and works on pages in memory. In Argosy, every row passes "
            "through Python, and every statement uses transactions that could span a cluster.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | {"us": "µs per operation"},
        30.0,
        _run_sql,
        "embedded",
    ),
    Section(
        "analytics",
        "Large tables and analytic queries, compared with SQLite",
        (
            f"An embedded database and SQLite take turns. Each counts {LARGE_TABLE_ROWS:,} rows, sums those that pass "
            f"a filter, and builds an index. Each then runs 22 queries that are modelled on TPC-H, at scale "
            f"{TPCH_SCALE}. The table gives CPU times, without that of Argosy's process that writes to LMDB.",
        ),
        {
            "operation": "operation",
            "argosy_cpu_ms": "Argosy, ms",
            "sqlite3_cpu_ms": "SQLite, ms",
            "cpu_ratio": "ratio",
        },
        120.0,
        _run_analytics,
        full_only=True,
    ),
)
