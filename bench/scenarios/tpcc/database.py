"""A TPC-C database on any server of PostgreSQL's protocol: its loading, its loads and its final checks."""

import subprocess
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from argosy.bench.harness.postgres import connect
from argosy.bench.harness.steady.rounds import Trial
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.bench.scenarios.tpcc.placement import place_by_warehouse
from argosy.bench.workloads.tpcc.consistency import violations
from argosy.bench.workloads.tpcc.rules import Size
from argosy.bench.workloads.tpcc.schema import DEFINITIONS, Population
from argosy.bench.workloads.tpcc.transactions import DECK

NOTICE = "derived from TPC-C; not an official result"
COPY_ROWS = 20_000  # Argosy limits the rows and index entries of a transaction.


@dataclass(frozen=True, slots=True)
class TpccShape:
    """The size of the database and of the load. `warehouses` and `clients` are per node of Argosy."""

    warehouses: int = 4
    clients: int = 8
    scale: float = 0.01


@dataclass(slots=True)
class TpccDatabase:
    """A database that is as large as a cluster of `nodes` nodes needs. Each of `urls` serves all of it."""

    name: str
    urls: list[str]
    servers: Sequence["subprocess.Popen[bytes]"]
    shape: TpccShape
    nodes: int
    trials: list[Trial] = field(default_factory=list)

    @property
    def size(self) -> Size:
        """The size of the whole database."""
        return Size(self.shape.warehouses * self.nodes, self.shape.scale)

    def create(self) -> None:
        """Create the empty tables."""
        with connect(self.urls[0]) as connection:
            for definition in DEFINITIONS:
                connection.execute(definition)

    def fill(self, seed: int, progress: ProgressFn) -> None:
        """Load the initial rows."""
        with connect(self.urls[0]) as connection:
            for number, part in enumerate(Population(self.size, seed).parts()):
                progress(f"tpcc: loading {self.name}, warehouse {number} of {self.size.warehouses}")
                for table, rows in part.items():
                    for start in range(0, len(rows), COPY_ROWS):
                        with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                            for row in rows[start : start + COPY_ROWS]:
                                copy.write_row(row)
            connection.execute("VACUUM ANALYZE")

    def trial(self, isolation: str, seconds: float, seed: int) -> Trial:
        """Return a load on this database. `verify` expects its commits."""
        clients, size = self.shape.clients * self.nodes, self.size
        spec = LoadSpec(
            "libpq", "tpcc", ",".join(self.urls), clients, 0,
            seed=seed, warehouses=size.warehouses, scale=size.scale, isolation=isolation,
        )  # fmt: skip
        self.trials.append(Trial(f"tpcc: {self.name} at {isolation}", self.servers, spec, seconds))
        return self.trials[-1]

    def verify(self, progress: ProgressFn) -> None:
        """Check the consistency conditions. Raises BenchFailed."""
        progress(f"tpcc: checking the consistency of {self.name}")
        counts: Counter[str] = sum((each.counts for each in self.trials), Counter())
        with connect(self.urls[0]) as connection:
            if found := violations(lambda text: connection.execute(text).fetchall(), self.size, counts):
                raise BenchFailed(f"{self.name} is inconsistent after TPC-C: {'; '.join(found)}")

    def shape_of(self, trial: Trial) -> ResultRow:
        """Return the parameters of a trial for its result row."""
        size = self.size
        load = {"isolation": trial.spec.isolation, "clients": trial.spec.inflight, "warehouses": size.warehouses}
        return load | {"scale": size.scale, "items": size.items, "customers_per_district": size.customers}


def outcomes(trial: Trial, per_second: float) -> ResultRow:
    """Return the results of a verified trial that only TPC-C has. The counts include the warm-up."""
    counts = {name: trial.counts[name] for name in (*dict.fromkeys(DECK), "rollbacks")}
    total = sum(counts.values())
    return {
        "new_orders_per_minute": round(60 * per_second * (counts["new-order"] + counts["rollbacks"]) / total),
        "retries_per_transaction": round(trial.counts["retries"] / total, 3),
        "transactions": counts,
        "consistent": True,
        "notice": NOTICE,
    }


@contextmanager
def argosy_database(shape: TpccShape, nodes: int, seed: int, progress: ProgressFn) -> Iterator[TpccDatabase]:
    """Yield a loaded database on a new cluster, in which every node has a gateway and its own warehouses."""
    progress(f"tpcc: starting {nodes} nodes")
    with PostgresCluster(postgres_defaults=True) as cluster:
        cluster.start_serving(1)
        database = TpccDatabase(f"{nodes} nodes", cluster.urls, cluster.processes, shape, nodes)
        database.create()
        progress(f"tpcc: dividing the tables among {nodes} nodes")
        place_by_warehouse(cluster, nodes, database.size, progress)
        database.urls = cluster.urls
        database.fill(seed, progress)
        yield database
