"""A cluster of node processes with `--pg-listen`."""

import subprocess

from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports
from argosy.bench.scenarios.pgbench.programs import Clients


class PostgresCluster(ProcessCluster):
    """The node in slot k serves PostgreSQL's protocol on `ports[k]`, also after a restart."""

    def __init__(self) -> None:
        super().__init__()
        self.ports: dict[int, int] = {}

    def _spawn(self, slot: int, extra_args: list[str]) -> "subprocess.Popen[bytes]":
        port = self.ports.setdefault(slot, free_ports(1)[0])
        return super()._spawn(slot, [*extra_args, f"--pg-listen=127.0.0.1:{port}"])

    def clients(self, slot: int) -> Clients:
        """Wait until a node's gateway answers, and return the programs that connect to it."""
        clients = Clients(self.ports[slot])
        wait_for("the gateway", clients.can_connect)
        return clients
