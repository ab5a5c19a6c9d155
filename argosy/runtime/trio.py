"""The async API over an embedded node or a connection to a cluster.

The caller's tasks start coroutines, and background tasks do the I/O for them. This module is separate so that
synchronous programs do not import trio, which takes longer than all their other imports.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, TypeVar

import trio
from trio.lowlevel import checkpoint_if_cancelled, enable_ki_protection

from argosy.api.asynchronous import AsyncDatabase
from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError
from argosy.node.drivers.event_loop import CLOSED_MESSAGE
from argosy.node.drivers.trio import TrioDriver
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.runtime.embedded import make_core
from argosy.runtime.local_node import LocalNode, NodeOptions
from argosy.runtime.remote import ClusterConnection
from argosy.runtime.trio_wait import PendingCalls, TrioFuture, background_tasks
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS

EXTRA_POLLS_MAX = 32  # additional reads of 256 KiB in one step
T = TypeVar("T")


class EmbeddedTrioRunner:
    """A runner for the coroutines of trio tasks on an embedded node. A background task runs the node's event loop."""

    def __init__(self, driver: TrioDriver) -> None:
        self._driver = driver
        self.pending_calls = PendingCalls()

    @enable_ki_protection
    async def run(self, coroutine: Coro[T]) -> T:
        """Run a coroutine and return its result. After a cancellation, writes already sent may still be applied."""
        await checkpoint_if_cancelled()
        future: TrioFuture[T] = TrioFuture()
        self._driver.loop.spawn(coroutine, future.resolve)
        self._driver.step()
        return await self.pending_calls.wait(future, coroutine)

    async def serve(self) -> None:
        """Run the node's event loop. Raises `NodeError` when the node stops."""
        await self._driver.run()
        raise NodeError(self._driver.loop.stop_reason or "the node stopped")


@asynccontextmanager
@enable_ki_protection
async def open_trio(
    options: NodeOptions, nearest: bool = False, timeout: float = OPERATION_TIMEOUT_SECONDS
) -> AsyncIterator[AsyncDatabase]:
    """Start an embedded node and yield its `AsyncDatabase`. The node runs as a task until the block ends."""
    node = LocalNode(options, NodeSettings())
    runner = EmbeddedTrioRunner(TrioDriver(node.event_loop))
    try:
        async with background_tasks(runner.serve):
            yield AsyncDatabase(make_core(node, nearest, timeout), runner)
    finally:
        runner.pending_calls.fail_all(node.event_loop.stop_reason or CLOSED_MESSAGE)
        node.close()


class RemoteTrioRunner:
    """A runner for the coroutines of trio tasks over a cluster connection, with a send task and a receive task.

    Requests from all tasks that run in one pass of trio's scheduler are sent together, in one frame per node.
    """

    def __init__(self, connection: ClusterConnection) -> None:
        self._connection = connection
        self.pending_calls = PendingCalls()
        self._sender: trio.lowlevel.Task | None = None
        self._wait_until = 0.0
        self._connected: TrioFuture[Any] = TrioFuture()

    @enable_ki_protection
    async def run(self, coroutine: Coro[T]) -> T:
        """Run a coroutine and return its result. After a cancellation, writes already sent may still be applied."""
        await checkpoint_if_cancelled()
        if self._connection.stop_reason is not None:
            raise NodeError(self._connection.stop_reason)
        future: TrioFuture[T] = TrioFuture()
        self._connection.client.start_task(coroutine, future.resolve)
        if self._sender is not None:
            task, self._sender = self._sender, None
            trio.lowlevel.reschedule(task)
        return await self.pending_calls.wait(future, coroutine)

    async def wait_connected(self) -> None:
        """Wait for the placement driver's first reply. Raises `AddressError` or `Unavailable`."""
        connection, self._connected = self._connection, TrioFuture()
        connection.client.start_task(
            connection.admin_request(GetTimestamps(1), connection.connect_timeout), self._connected.resolve
        )
        connection.step(())
        await self._connected.wait()

    async def send_loop(self) -> None:
        """Step the client whenever tasks have started new coroutines, which sends their requests."""
        connection = self._connection
        while True:
            self._sender = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._abort_sender)
            connection.step(())
            if connection.wake_at < self._wait_until:
                connection.transport.wake()

    async def receive_loop(self) -> None:
        """Step the client whenever a socket is readable or a timer is due."""
        connection = self._connection
        while True:
            timeout = connection.poll_timeout
            self._wait_until = connection.clock.now() + timeout
            if timeout > 0.0:
                with trio.move_on_after(timeout):
                    await trio.lowlevel.wait_readable(connection.transport.fileno())
            else:
                await trio.lowlevel.checkpoint()
            connection.step(self._poll())
            if connection.connect_failed:
                self._connected.resolve(None, connection.no_response_error())

    def _poll(self) -> list[Any]:
        """Return the events of the sockets, and keep reading while large replies arrive.

        One read per pass of trio's scheduler would starve those replies when many other tasks are runnable.
        """
        transport, now = self._connection.transport, self._connection.clock.now()
        events = transport.poll(now)
        if transport.large_frame_at == now:
            for _ in range(EXTRA_POLLS_MAX):
                new_events = transport.poll(now)
                if not new_events:
                    break
                events += new_events
        return events

    def _abort_sender(self, _: Any) -> trio.lowlevel.Abort:
        self._sender = None
        return trio.lowlevel.Abort.SUCCEEDED


@asynccontextmanager
@enable_ki_protection
async def connect_trio(make_connection: Callable[[], ClusterConnection]) -> AsyncIterator[AsyncDatabase]:
    """Connect to a cluster and yield its `AsyncDatabase`. Raises `AddressError` or `Unavailable` on failure."""
    connection = make_connection()
    runner = RemoteTrioRunner(connection)
    try:
        async with background_tasks(runner.send_loop, runner.receive_loop):
            await runner.wait_connected()
            yield AsyncDatabase(connection.core, runner)
    finally:
        runner.pending_calls.fail_all(CLOSED_MESSAGE)
        connection.close()
