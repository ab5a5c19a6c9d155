"""The trio driver of a client's connection, for the async API."""

from typing import Any

import trio

from argosy.node.base.fork import notice_fork
from argosy.node.drivers.blocking import Drivable

EXTRA_POLLS_MAX = 32  # The additional reads of 256 KiB that a client makes before it yields to other tasks.


class TrioClientDriver:
    """A driver that runs a client's connection inside trio, with a send task and a receive task.

    Requests from all tasks that run in one pass of trio's scheduler are sent together, in one frame per node.
    """

    def __init__(self, loop: Drivable) -> None:
        self._loop = loop
        self._sender: trio.lowlevel.Task | None = None  # The send task, while it waits.
        self._wait_until = 0.0

    async def run(self) -> None:
        """Run the connection until it stops or the task is cancelled. Errors are raised in an exception group."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._send)
            await self._receive()
            nursery.cancel_scope.cancel()

    def step(self) -> None:
        """Wake the send task, which runs after the other tasks of this pass."""
        if self._sender is not None:
            task, self._sender = self._sender, None
            trio.lowlevel.reschedule(task)

    @trio.lowlevel.enable_ki_protection  # A child task does not inherit its parent's protection from Ctrl-C.
    async def _send(self) -> None:
        loop = self._loop
        while loop.stop_reason is None:
            loop.run_without_poll()
            if loop.wake_at < self._wait_until:
                loop.transport.wake()
            self._sender = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._abort_sender)
            notice_fork()

    async def _receive(self) -> None:
        loop = self._loop
        while loop.stop_reason is None:
            self._poll()
            self._wait_until = loop.wake_at
            seconds = self._wait_until - loop.clock.now()
            if seconds > 0.0:
                with trio.move_on_after(seconds):
                    await trio.lowlevel.wait_readable(loop.transport.fileno())
            else:
                await trio.lowlevel.checkpoint()
            notice_fork()

    def _poll(self) -> None:
        """Run one iteration, and more while large replies arrive.

        One read per pass of trio's scheduler would starve those replies when many other tasks are runnable.
        """
        loop, started_at = self._loop, self._loop.clock.now()
        loop.run_once()
        if loop.transport.large_frame_at >= started_at:
            for _ in range(EXTRA_POLLS_MAX):
                if not loop.run_once():
                    break

    def _abort_sender(self, _: Any) -> trio.lowlevel.Abort:
        self._sender = None
        return trio.lowlevel.Abort.SUCCEEDED
