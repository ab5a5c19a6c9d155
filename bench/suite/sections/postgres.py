"""Sections on PostgreSQL's protocol."""

from argosy.bench.harness.postgres import unmet_requirement
from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios import sql_bulk
from argosy.bench.scenarios.pgbench import run as pgbench
from argosy.bench.scenarios.tpcc import run as tpcc
from argosy.bench.suite.section import (
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    RUN_SECONDS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
)

BULK_ROWS = 300_000


def _run_pgbench(seed: int, progress: ProgressFn) -> RowBatches:
    for read_committed in (True, False):
        params = pgbench.PgbenchParams(seconds=round(RUN_SECONDS), runs=RUNS, seed=seed, read_committed=read_committed)
        yield from pgbench.run(params, progress, pgbench.SCRIPTS if read_committed else ("tpcb-like",))


def _run_tpcc(seed: int, progress: ProgressFn) -> RowBatches:
    yield from tpcc.run(tpcc.TpccParams(runs=RUNS, seed=seed), progress)


def _run_sql_bulk(seed: int, progress: ProgressFn) -> RowBatches:
    yield sql_bulk.run(BULK_ROWS, RUNS, seed, progress)


SECTIONS = (
    Section(
        "pgbench",
        "pgbench, compared with PostgreSQL",
        (
            "The same pgbench command runs against one Argosy node and one PostgreSQL server, in alternating runs, "
            "with 8 clients, prepared statements and a million accounts. Both systems sync every commit, and run "
            "first at READ COMMITTED and then at SERIALIZABLE, where PostgreSQL spends most of its time on retries. "
            "PostgreSQL has its default settings otherwise.",
            "select-only reads one account. tpcb-like updates an account, a teller and one of ten branches, and "
            f"adds a row to the history. pgbench tries a transaction up to {pgbench.TRIES_MAX} times after conflicts, "
            "and counts it as failed if it then gives up, or if the run ends first. The balances are verified at the "
            "end.",
        ),
        ID_COLUMNS
        | {"isolation": "isolation"}
        | THROUGHPUT_COLUMNS
        | {"target": "target"}
        | LATENCY_COLUMNS
        | CPU_COLUMNS
        | {"retried_share": "share retried", "retries_per_transaction": "retries per transaction", "failed": "failed"},
        100.0,
        _run_pgbench,
        unmet_requirement=pgbench.unmet_requirement,
    ),
    Section(
        "tpcc",
        "Derived from TPC-C, compared with PostgreSQL",
        (
            "This benchmark is derived from TPC-C. Its figures are not official results, and cannot be compared with "
            "those: the clients do not pause, and each warehouse has a hundredth of the items, customers and orders.",
            "The same clients send the same prepared statements to three Argosy nodes and to PostgreSQL with a "
            "synchronous standby, in alternating runs. The rate counts all five transactions, and conflicts are "
            "retried. The consistency conditions are checked at the end.",
        ),
        ID_COLUMNS
        | {"isolation": "isolation", "warehouses": "warehouses", "clients": "clients"}
        | THROUGHPUT_COLUMNS
        | {"new_orders_per_minute": "new orders per minute"}
        | LATENCY_COLUMNS
        | CPU_COLUMNS
        | {"retries_per_transaction": "retries per transaction"},
        130.0,
        _run_tpcc,
        unmet_requirement=unmet_requirement,
    ),
    Section(
        "sql-bulk",
        "Bulk SQL, compared with PostgreSQL",
        (
            f"One Argosy node and one PostgreSQL server take turns. Each loads {BULK_ROWS:,} rows of four columns with "
            "COPY, builds an index on a random integer, counts the rows, and deletes every tenth one. The rates count "
            "the rows of the whole table. Three scans follow, each on a new table: at first, repeated, and beside 100 "
            "updates a second. PostgreSQL scans with one process.",
        ),
        ID_COLUMNS | THROUGHPUT_COLUMNS | {"seconds": "seconds", "time_ratio": "ratio of the times"},
        150.0,
        _run_sql_bulk,
        full_only=True,
        unmet_requirement=unmet_requirement,
    ),
)
