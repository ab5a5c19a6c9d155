"""TPC-C on a cluster of Argosy and on PostgreSQL with a synchronous standby, in alternating runs."""

from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from argosy.bench.harness.postgres import replicated_postgres, unmet_requirement
from argosy.bench.harness.steady.rounds import Trial, alternate
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow, ratio_row, summary_row
from argosy.bench.scenarios.tpcc.database import NOTICE, TpccDatabase, TpccShape, argosy_database, outcomes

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
