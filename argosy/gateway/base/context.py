"""The state that the protocols of one gateway share."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any, TypeVar

from argosy.gateway.base.config import GatewayConfig
from argosy.node.base.coroutine import Coro
from argosy.runtime.aio.runner import TaskRunner
from argosy.runtime.aio.trio import TrioHost
from argosy.runtime.remote import ClusterConnection
from argosy.txn.client.database import KvDatabase

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Gateway:
    """A connection to the cluster with the node's certificate, and the node's log."""

    config: GatewayConfig
    connection: ClusterConnection
    runner: TaskRunner
    log: Any

    @property
    def database(self) -> KvDatabase:
        """The operations on the user key space, as coroutines for `run`."""
        return self.connection.core

    async def run(self, coroutine: Coro[T]) -> T:
        """Run a coroutine on the connection. Cancelling the calling task closes the coroutine."""
        return await self.runner.run(coroutine)


@contextmanager
def open_gateway(config: GatewayConfig, log: Any) -> Iterator[Gateway]:
    """Prepare the connection in a trio task. Health checks must always answer, so this does not wait for it."""
    connection = ClusterConnection(config.node_address, config.tls_dir, cert_name="node")
    with closing(connection), closing(TaskRunner(connection, TrioHost())) as runner:
        yield Gateway(config, connection, runner, log)
