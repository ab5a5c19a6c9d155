"""TPC-C on a cluster of Argosy and on PostgreSQL with a synchronous standby, in alternating runs."""

from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

import click

from argosy.bench.command.options import (
    SECONDS_TYPE,
    json_option,
    nodes_option,
    runs_option,
    seed_option,
)
from argosy.bench.command.output import rows_of, run_and_print
from argosy.bench.command.section import (
    CPU_COLUMNS,
    ID_COLUMNS,
    LATENCY_COLUMNS,
    RUNS,
    THROUGHPUT_COLUMNS,
    RowBatches,
    Section,
)
from argosy.bench.harness.postgres import replicated_postgres, unmet_requirement
from argosy.bench.harness.steady.rounds import Trial, alternate
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row, summary_row
from argosy.bench.scenarios.tpcc.database import NOTICE, TpccDatabase, TpccShape, argosy_database, outcomes
from argosy.cli.support.options import StrictFloatRange

ISOLATION_LEVELS = ("read committed", "serializable")
SPARE_CONNECTIONS = 10
# PostgreSQL would scan the smallest tables of a scaled-down database, and at SERIALIZABLE conflict on all their rows.
POSTGRES_SETTINGS = {"enable_seqscan": "off", "jit": "off"}


@dataclass(frozen=True, slots=True)
class TpccParams:
    """Parameters of the TPC-C benchmark."""

    shape: TpccShape = TpccShape()  # noqa: RUF009  (it is frozen)
    nodes: int = 3
    isolation_levels: tuple[str, ...] = ISOLATION_LEVELS
    with_postgres: bool = True
    processes: int = 1
    seconds: float = 5.0
    runs: int = 3
    seed: int = 1


def run(params: TpccParams, progress: ProgressFn) -> Generator[list[ResultRow]]:
    """Yield, for each isolation level, the rows of Argosy, of PostgreSQL and of their ratio."""
    if reason := unmet_requirement(params.with_postgres):
        raise BenchFailed(reason)
    with ExitStack() as stack:
        ours = stack.enter_context(argosy_database(params.shape, params.nodes, params.seed, progress))
        databases = {"argosy": ours}
        if params.with_postgres:
            theirs = stack.enter_context(_postgres_database(params, progress))
            databases[theirs.name] = theirs
        levels = [
            [each.trial(isolation, params.seconds, params.seed) for each in databases.values()]
            for isolation in params.isolation_levels
        ]
        for trials in levels:
            alternate(trials, params.runs, progress, processes=params.processes)
        for database in databases.values():
            database.verify(progress)
    for trials in levels:
        rows = [_summarize(*each, trial) for each, trial in zip(databases.items(), trials, strict=True)]
        yield rows + [ratio_row(rows[0], each) | {"notice": NOTICE} for each in rows[1:]]


@contextmanager
def _postgres_database(params: TpccParams, progress: ProgressFn) -> Iterator[TpccDatabase]:
    progress("tpcc: starting PostgreSQL and its standby")
    connections = {"max_connections": str(2 * params.shape.clients * params.nodes + SPARE_CONNECTIONS)}
    with replicated_postgres(POSTGRES_SETTINGS | connections) as (primary, standby):
        name, servers = f"postgresql-{primary.version()}", [primary.process, standby.process]
        database = TpccDatabase(name, [primary.url], servers, params.shape, params.nodes)
        database.create()
        database.fill(params.seed, progress)
        yield database


def _summarize(peer: str, database: TpccDatabase, trial: Trial) -> ResultRow:
    shape = {"nodes": len(database.servers)} | database.shape_of(trial)
    row = summary_row(peer, "tpcc", shape, [each.as_run() for each in trial.samples])
    return row | outcomes(trial, row["per_second"])


@click.command("tpcc", short_help="Run a benchmark derived from TPC-C.")
@nodes_option
@click.option("--warehouses", default=4, type=click.IntRange(1, 1_000), help="Load this many warehouses per node.")
@click.option("--clients", default=8, type=click.IntRange(1, 90), help="Run this many clients per node.")
@click.option(
    "--scale",
    default=0.01,
    type=StrictFloatRange(0.001, 1),
    help="Load this share of 100,000 items, and of 3,000 customers and orders per district.",
)
@click.option(
    "--isolation",
    multiple=True,
    type=click.Choice(["read-committed", "serializable"]),
    help="Run only at this isolation level.",
)
@click.option(
    "--peer",
    type=click.Choice(["postgresql"]),
    help="Alternate with PostgreSQL and a synchronous standby, and print the ratios.",
)
@click.option("--processes", default=1, type=click.IntRange(1, 256), help="Send the load from this many processes.")
@click.option("--seconds", default=5.0, type=SECONDS_TYPE, help="Make each run this long.")
@runs_option
@seed_option
@json_option
def tpcc_command(as_json: bool, isolation: tuple[str, ...], peer: str | None, **options: Any) -> None:
    """Run the five transactions of TPC-C over PostgreSQL's protocol, at READ COMMITTED and at SERIALIZABLE.

    The benchmark is derived from TPC-C. Its figures are not official results, and cannot be compared with those: the
    clients do not pause, and the tables are scaled down. `per_second` counts all five transactions, and conflicts are
    retried. TPC-C's consistency conditions are checked at the end.

    To measure 3, 6 and 9 nodes with equal CPU shares, run `argosy bench scaling --workload tpcc`.
    """
    shape = TpccShape(options.pop("warehouses"), options.pop("clients"), options.pop("scale"))
    levels = tuple(dict.fromkeys(each.replace("-", " ") for each in isolation)) or ISOLATION_LEVELS
    params = TpccParams(shape, isolation_levels=levels, with_postgres=peer is not None, **options)
    run_and_print(as_json, lambda progress: rows_of(run(params, progress)))


def _run_section(seed: int, progress: ProgressFn) -> RowBatches:
    yield from run(TpccParams(runs=RUNS, seed=seed), progress)


SECTION = Section(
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
    _run_section,
    unmet_requirement=unmet_requirement,
)
