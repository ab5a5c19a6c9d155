"""The forms for trio, of a node in this process and of a client: tasks begin flows, and others beside them serve them.

A module of its own, since `import trio` takes longer than all that a plain program needs. Does not own what it opens
(argosy/embedded.py, argosy/remote.py). Read next: argosy/parking.py.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, TypeVar

import trio
from trio.lowlevel import checkpoint_if_cancelled, enable_ki_protection

from argosy.asynchronous import AsyncDatabase
from argosy.embedded import core_of
from argosy.local import LocalNode, Place
from argosy.parking import Callers, Parked, beside
from argosy.remote import CONNECT_SECONDS, Address, Connection
from node.config import Settings
from node.drivers.engine import CLOSED
from node.drivers.trio import TrioDriver
from node.errors import NodeError
from node.flow import Flow
from ranges.placement.messages import Ticks

POLLS_MAX = 32  # further reads of 256 KiB in one step
T = TypeVar("T")


class TrioCalls:
    """Runs flows in tasks of trio's; another task takes the node's turns."""

    def __init__(self, driver: TrioDriver) -> None:
        self._driver = driver
        self.callers = Callers()

    @enable_ki_protection
    async def run(self, flow: Flow[T]) -> T:
        """The flow's result, or its exception. If it is cancelled, the flow ends; what it has sent may still happen."""
        await checkpoint_if_cancelled()
        parked: Parked[T] = Parked()
        self._driver.engine.begin(flow, parked.take)
        self._driver.step()
        return await self.callers.wait(parked, flow)

    async def turn(self) -> None:
        """The task that takes the node's turns. Raises `NodeError` when the node must stop."""
        await self._driver.run()
        raise NodeError(self._driver.engine.stopped or "the node stopped")


@asynccontextmanager
@enable_ki_protection
async def open_trio(place: Place, nearest: bool = False) -> AsyncIterator[AsyncDatabase]:
    """The form for trio: the node is a task that lives as long as the block."""
    node = LocalNode(place, Settings())
    calls = TrioCalls(TrioDriver(node.engine))
    try:
        async with beside(calls.turn):
            yield AsyncDatabase(core_of(node, nearest), calls)
    finally:
        calls.callers.end(node.engine.stopped or CLOSED)
        node.close()


class TrioRunner:
    """Runs flows of many tasks; one task waits for the sockets, one sends what the others have begun.

    1. Flows begun by tasks that run in one pass of trio's leave together, in one frame for each node.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.callers = Callers()
        self._sender: trio.lowlevel.Task | None = None
        self._wait_until = 0.0
        self._meeting: Parked[Any] = Parked()

    @enable_ki_protection
    async def run(self, flow: Flow[T]) -> T:
        """The flow's result, or its exception. If it is cancelled, the flow ends; what it has sent may still happen."""
        await checkpoint_if_cancelled()
        if self._connection.stopped is not None:
            raise NodeError(self._connection.stopped)
        parked: Parked[T] = Parked()
        self._connection.client.start(flow, parked.take)
        if self._sender is not None:
            task, self._sender = self._sender, None
            trio.lowlevel.reschedule(task)
        return await self.callers.wait(parked, flow)

    async def meet(self) -> None:
        """Wait for group 0's first answer. Raises `AddressError` or `Unavailable`."""
        connection, self._meeting = self._connection, Parked()
        connection.client.start(connection.control(Ticks(1), CONNECT_SECONDS), self._meeting.take)
        connection.step(())
        await self._meeting.wait()

    async def send(self) -> None:
        """The task that steps the client for those who have begun something."""
        connection = self._connection
        while True:
            self._sender = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._forget_sender)
            connection.step(())
            if connection.wake_at < self._wait_until:
                connection.links.wake()

    async def receive(self) -> None:
        """The task that waits for the sockets and for what is due."""
        connection = self._connection
        while True:
            patience = connection.patience
            self._wait_until = connection.clock.now() + patience
            if patience > 0.0:
                with trio.move_on_after(patience):
                    await trio.lowlevel.wait_readable(connection.links.fileno())
            else:
                await trio.lowlevel.checkpoint()
            connection.step(self._poll())
            if connection.nobody:
                self._meeting.take(None, connection.no_answer())

    def _poll(self) -> list[Any]:
        """Return the events of the sockets, and keep reading while large replies arrive.

        One read per pass of trio's scheduler would starve those replies when many other tasks are runnable.
        """
        links, now = self._connection.links, self._connection.clock.now()
        events = links.poll(now)
        if links.large_frame_at == now:
            for _ in range(POLLS_MAX):
                more = links.poll(now)
                if not more:
                    break
                events += more
        return events

    def _forget_sender(self, _: Any) -> trio.lowlevel.Abort:
        self._sender = None
        return trio.lowlevel.Abort.SUCCEEDED


@asynccontextmanager
@enable_ki_protection
async def connect_trio(
    addresses: str, tls_dir: Address | None = None, nearest: bool = False
) -> AsyncIterator[AsyncDatabase]:
    """The form for trio; two tasks live as long as the block. Raises `AddressError` if no node answers."""
    connection = Connection(addresses, tls_dir, nearest=nearest)
    calls = TrioRunner(connection)
    try:
        async with beside(calls.send, calls.receive):
            await calls.meet()
            yield AsyncDatabase(connection.core, calls)
    finally:
        calls.callers.end(CLOSED)
        connection.close()
