"""A cluster of node processes with `--pg-listen`."""

from argosy.bench.harness.cluster import GatewayCluster, wait_for
from argosy.bench.scenarios.pgbench.programs import Clients


class PostgresCluster(GatewayCluster):
    """A cluster that serves PostgreSQL's protocol."""

    listen_option = "--pg-listen"

    def clients(self, slot: int) -> Clients:
        """Wait until a node's gateway answers, and return the programs that connect to it."""
        clients = Clients(self.ports[slot])
        wait_for("the gateway", clients.can_connect)
        return clients
