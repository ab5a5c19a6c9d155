"""The state that the protocols of one gateway share."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from math import inf
from typing import Any, Final

import trio

from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.containment import log_internal_error
from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, DoneCallback, Send
from argosy.node.transport.readiness import READ
from argosy.runtime.aio.runner import TaskRunner
from argosy.runtime.aio.trio import TrioHost
from argosy.runtime.remote import ClusterConnection
from argosy.txn.client.connection.client import SEED_NODE
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OPERATION_ERRORS, PermissionDenied

BURST_SECONDS: Final = 0.008  # While clients are active, trio's tasks, such as logins, get a turn this often.
BURST_IDLE_SECONDS: Final = 0.002  # A burst ends when nothing has arrived for this long.


class NodeConnection(ClusterConnection):
    """A connection that dials its own node at a local address, and keeps trying for as long as the node is silent.

    It can also poll the sockets of the gateway's clients. Their input, the coroutines that it starts and the nodes'
    replies then share one iteration, and need no pass of trio's scheduler, which costs as much as a simple statement.
    An iteration reads all ready sockets, runs their coroutines, and then sends one frame of requests to each node.
    """

    def __init__(self, config: GatewayConfig) -> None:
        super().__init__(config.node_address, config.tls_dir, cert_name="node")
        self._config = config
        self.is_iterating = False  # A coroutine that is started meanwhile needs no wakeup of the driver.
        self.has_input = False  # A client has just started a coroutine, so more input is likely to come.
        self._may_burst = False
        self.client.range_cache.update_addresses([(config.node, config.node_address)])

    def _dial(self, node: int, address: str, now: float) -> None:
        super()._dial(node, self._config.node_address if node in (SEED_NODE, self._config.node) else address, now)

    def watch(self, descriptor: int, read: Callable[[], None], burst: bool = True) -> None:
        """Call `read`, which must not raise, whenever a socket is readable. Call `unwatch` before closing it.

        A protocol that needs trio's tasks to answer must turn `burst` off, because a burst keeps them waiting.
        """
        self._may_burst = self._may_burst or burst
        self.transport.watch(descriptor, READ, read)

    def unwatch(self, descriptor: int) -> None:
        """Stop watching a socket, if it is watched."""
        self.transport.unwatch(descriptor)

    def spawn(self, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Start a coroutine in the next step. Returns whether the driver must be woken for that."""
        self.client.start_task(coroutine, done)
        return not self.is_iterating

    def run_once(self, timeout: float = 0.0) -> bool:
        """Run one iteration, and a burst of further ones if clients are active."""
        self.is_iterating = True
        self._poll_at = inf
        try:
            has_events = super().run_once(timeout)
            if self.has_input and self._may_burst:
                self._run_burst()
            return has_events
        finally:
            self.is_iterating = False

    def _run_burst(self) -> None:
        """Iterate while input or replies keep coming. After BURST_SECONDS, pause for one pass of trio's scheduler."""
        end = self.clock.now() + BURST_SECONDS
        while self.clock.now() < end:
            self.has_input = False
            if not (super().run_once(BURST_IDLE_SECONDS) or self.has_input):
                return
        self.has_input = True
        self._poll_at = end

    @property
    def connect_failed(self) -> bool:
        """False, because the gateway must report a node that does not answer."""
        return False


@dataclass(frozen=True, slots=True)
class Gateway:
    """A connection to the cluster with the node's certificate, and the node's log."""

    config: GatewayConfig
    connection: NodeConnection
    runner: TaskRunner
    log: Any

    @property
    def database(self) -> KvDatabase:
        """The operations on the user key space, as coroutines for `run`."""
        return self.connection.core

    async def run[T](self, coroutine: Coro[T]) -> T:
        """Run a coroutine on the connection. Cancelling the calling task closes the coroutine."""
        return await self.runner.run(coroutine)

    def spawn(self, coroutine: Coro[Any]) -> None:
        """Start a coroutine that no task waits for. An unexpected error of it is logged."""
        connection = self.connection
        if connection.is_iterating:
            connection.has_input = True
            connection.client.start_task(coroutine, self.on_background_done)
        else:
            self.runner.start(coroutine, self.on_background_done)

    def on_background_done(self, _: object, error: BaseException | None) -> None:
        """Log the error of a coroutine in the background, unless it is an ordinary failure of an operation."""
        if error is not None and not isinstance(error, (*OPERATION_ERRORS, PermissionDenied)):
            log_internal_error(self.log, "a background task", error)

    async def ask_node(self, node: int, message: Message, seconds: float) -> Any:
        """Send a service request to one node, once. Returns the reply, or None after `seconds`."""

        def send() -> Coro[Any]:
            return (yield Send(node, PD_GROUP_ID, 0, message, seconds))

        with trio.move_on_after(seconds):  # The connection may extend a timeout.
            return await self.run(send())
        return None


@contextmanager
def open_gateway(config: GatewayConfig, log: Any) -> Iterator[Gateway]:
    """Prepare the connection in a trio task. Health checks must always answer, so this does not wait for it."""
    connection = NodeConnection(config)
    with closing(connection), closing(TaskRunner(connection, TrioHost())) as runner:
        gateway = Gateway(config, connection, runner, log)
        # By default, such an error would stop the connection, which all clients share.
        connection.client.coroutines.on_background_done = gateway.on_background_done
        yield gateway
