"""A cluster of node processes with `--pg-listen`."""

import subprocess

from argosy.bench.harness.cluster import GatewayCluster, wait_for
from argosy.bench.scenarios.pgbench.programs import Clients


class PostgresCluster(GatewayCluster):
    """A cluster that serves PostgreSQL's protocol."""

    listen_option = "--pg-listen"

    def __init__(self, postgres_defaults: bool = False) -> None:
        super().__init__()
        self._options = ["--postgres-defaults"] if postgres_defaults else []

    def _spawn(self, slot: int, extra_args: list[str]) -> "subprocess.Popen[bytes]":
        return super()._spawn(slot, extra_args + self._options)

    def clients(self, slot: int) -> Clients:
        """Wait until a node's gateway answers, and return the programs that connect to it."""
        clients = Clients(self.ports[slot])
        wait_for("the gateway", clients.can_connect)
        return clients
