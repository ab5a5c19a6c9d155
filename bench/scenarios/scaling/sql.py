"""The SQL workloads of `argosy bench scaling`. A node's gateway is its child, so it counts against the node's share.

Only `tpcc` has its ranges placed by hand. The others start on one range of a cluster with the default settings.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace

from argosy.bench.harness.postgres import connect
from argosy.bench.harness.steady.rounds import Trial
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.bench.scenarios.scaling.measurement import ScalingParams, result_row, run_rounds
from argosy.bench.scenarios.tpcc.database import TpccDatabase, TpccShape, argosy_database, outcomes
from argosy.bench.workloads import events
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS

INSERT_CLIENTS = 32  # per node
# The workloads of one tuple take turns, so that their rates can be compared.
GROUPS = (("insert",), ("tpcc", "tpcc-auto"))


@dataclass(frozen=True, slots=True)
class Case:
    """A workload on one cluster. `finish` verifies the data after the last run, and returns the result row."""

    trial: Trial
    finish: Callable[[], ResultRow]


def run(params: ScalingParams, progress: ProgressFn) -> Iterator[list[ResultRow]]:
    """Yield the rows of each group of the SQL workloads in `params`."""
    for group in GROUPS:
        if workloads := [each for each in group if each in params.workloads]:
            yield _measure(workloads, params, progress)


def _measure(workloads: Sequence[str], params: ScalingParams, progress: ProgressFn) -> list[ResultRow]:
    with ExitStack() as stack:
        cases = [
            stack.enter_context(WORKLOADS[workload](params, nodes, progress))
            for nodes in params.sql_sizes
            for workload in workloads
        ]
        trials = [each.trial for each in cases]
        run_rounds([trials[index :: len(workloads)] for index in range(len(workloads))], (), params, progress)
        return [each.finish() for each in cases]


@contextmanager
def _inserts(params: ScalingParams, nodes: int, progress: ProgressFn) -> Iterator[Case]:
    progress(f"insert: starting {nodes} nodes")
    with PostgresCluster() as cluster:
        cluster.start_serving(nodes, NEW_CLUSTER_SETTINGS)
        with connect(cluster.urls[0]) as connection:
            for definition in events.DEFINITIONS:
                connection.execute(definition)
        spec = LoadSpec("libpq", "insert", ",".join(cluster.urls), inflight=INSERT_CLIENTS * nodes, ranges=0)
        trial = Trial(f"scaling: insert on {nodes} nodes", cluster.processes, spec, params.seconds)
        trial.settle(params.share, params.processes, params.settle, progress)

        def finish() -> ResultRow:
            expected = trial.counts["inserts"]
            with connect(cluster.urls[0]) as connection:
                found = connection.execute(events.COUNTS).fetchone()
            if found != (expected, expected):
                raise BenchFailed(f"{expected} inserts were acknowledged, but the table and its index have {found}")
            return _row(trial, params) | _placement(cluster)

        yield Case(trial, finish)


@contextmanager
def _tpcc_by_hand(params: ScalingParams, nodes: int, progress: ProgressFn) -> Iterator[Case]:
    with argosy_database(TpccShape(), nodes, params.seed, progress) as database:
        trial = database.trial("read committed", params.run_seconds("tpcc"), params.seed)
        yield Case(trial, lambda: _tpcc_row(database, trial, params, progress))


@contextmanager
def _tpcc_by_cluster(params: ScalingParams, nodes: int, progress: ProgressFn) -> Iterator[Case]:
    progress(f"tpcc-auto: starting {nodes} nodes")
    with PostgresCluster(postgres_defaults=True) as cluster:
        cluster.start_serving(nodes, NEW_CLUSTER_SETTINGS)
        database = TpccDatabase(f"{nodes} balancing nodes", cluster.urls, cluster.processes, TpccShape(), nodes)
        database.create()
        database.fill(params.seed, progress)
        trial = database.trial("read committed", params.run_seconds("tpcc-auto"), params.seed)
        trial.spec = replace(trial.spec, workload="tpcc-auto")
        trial.settle(params.share, params.processes, params.settle, progress)
        yield Case(trial, lambda: _tpcc_row(database, trial, params, progress) | _placement(cluster))


def _row(trial: Trial, params: ScalingParams) -> ResultRow:
    row = result_row(trial.spec, len(trial.servers), params.share, trial.samples)
    del row["shape"]["ranges"]
    return row


def _tpcc_row(database: TpccDatabase, trial: Trial, params: ScalingParams, progress: ProgressFn) -> ResultRow:
    database.verify(progress)
    row = _row(trial, params)
    del row["shape"]["inflight"]
    row["shape"] |= database.shape_of(trial)
    return row | outcomes(trial, row["per_second"])


def _placement(cluster: PostgresCluster) -> ResultRow:
    leaders = {each.address: each.leaders for each in cluster.nodes()}
    return {"leaders_per_node": [leaders[each] for each in cluster.addresses]}


WORKLOADS = {"insert": _inserts, "tpcc": _tpcc_by_hand, "tpcc-auto": _tpcc_by_cluster}
