"""A cluster of node processes with `--pg-listen`."""

from argosy.bench.harness.cluster import CLUSTER_SETTINGS, GatewayCluster, wait_for
from argosy.bench.harness.launcher import LoggedProcess
from argosy.bench.harness.postgres import USER, connect
from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.pgbench.programs import Clients
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.descriptors import Table
from argosy.txn.client.database import KvDatabase


class PostgresCluster(GatewayCluster):
    """A cluster that serves PostgreSQL's protocol."""

    listen_option = "--pg-listen"

    def __init__(self, postgres_defaults: bool = False) -> None:
        super().__init__()
        self._options = ["--postgres-defaults"] if postgres_defaults else []

    def _spawn(self, slot: int, extra_args: list[str]) -> LoggedProcess:
        return super()._spawn(slot, extra_args + self._options)

    @property
    def urls(self) -> list[str]:
        """The URL of the default database on each gateway."""
        return [f"postgresql://{USER}@{endpoint}/argosy" for endpoint in self.endpoints]

    def start_serving(self, count: int, settings: ClusterSettings = CLUSTER_SETTINGS) -> None:
        """Start the cluster or grow it to `count` nodes, and wait until psycopg can use every gateway."""
        if not self.processes:
            self.start(1, settings)
        while len(self.processes) < count:
            self.add_node()
        self.wait_healthy(count)
        wait_for("the gateways", lambda: all(map(is_serving, self.urls)))

    def tables(self) -> list[Table]:
        """Return the tables of the default database."""
        tables: list[Table] = []

        def read_tables(database: KvDatabase) -> Coro[None]:
            tables.extend((yield from all_tables(KvDatabase(database.router, SQL_SPACE).begin())))

        self.run(read_tables)
        return tables

    def clients(self, slot: int) -> Clients:
        """Wait until a node's gateway answers, and return the programs that connect to it."""
        clients = Clients(self.ports[slot], database="argosy")
        wait_for("the gateway", clients.can_connect)
        return clients


def is_serving(url: str) -> bool:
    """Return whether a PostgreSQL port accepts a connection."""
    try:
        with connect(url):
            return True
    except BenchFailed:
        return False
