"""The section on PostgreSQL's protocol."""

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.pgbench import run as pgbench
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


def _run_pgbench(seed: int, progress: ProgressFn) -> RowBatches:
    yield from pgbench.run(pgbench.PgbenchParams(seconds=round(RUN_SECONDS), runs=RUNS, seed=seed), progress)


SECTIONS = (
    Section(
        "pgbench",
        "pgbench, compared with PostgreSQL",
        (
            "The same pgbench command runs against one Argosy node and one PostgreSQL server, in alternating runs, "
            "with 8 clients, prepared statements and a million accounts. Both systems are serializable and sync "
            "every commit. PostgreSQL has its default settings otherwise.",
            "select-only reads one account. tpcb-like updates an account, a teller and one of ten branches, and "
            f"adds a row to the history. pgbench tries a transaction up to {pgbench.TRIES_MAX} times after conflicts, "
            "and counts it as failed if it then gives up, or if the run ends first. The balances are verified at the "
            "end.",
        ),
        ID_COLUMNS
        | THROUGHPUT_COLUMNS
        | {"target": "target"}
        | LATENCY_COLUMNS
        | CPU_COLUMNS
        | {"retried_share": "share retried", "retries_per_transaction": "retries per transaction", "failed": "failed"},
        60.0,
        _run_pgbench,
        unmet_requirement=pgbench.unmet_requirement,
    ),
)
