"""The trio driver: one task that runs the event loop, for server nodes and the async API.

There is no task per request or connection. The task waits on the transport's descriptor, which covers all sockets.
"""

from math import inf

import trio

from argosy.node.base.fork import notice_fork
from argosy.node.drivers.event_loop import EventLoop
from argosy.node.drivers.gc_tuning import MallocTuner

TIME_SLICE_SECONDS = 0.05  # The loop yields to other tasks after running for this long.
DIRECT_WAIT_SECONDS = 0.05  # An exclusive loop blocks for this long before it lets trio wait.
# The fraction of its time that an exclusive loop may lose to the disk (`EventLoop.disk_seconds`). A slower disk is left
# to the log store's thread.
DISK_WAIT_FRACTION = 0.25
DISK_CREDIT_SECONDS = 0.25  # The limit of the unused disk time that can be saved up.
# After two such waits within SLOW_REPEAT_SECONDS of inline writing, a thread writes the log. Late timers would make a
# slow disk look like a busy node, so that lasts for longer than they are remembered (node/liveness/delays.py).
SLOW_WAIT_SECONDS = 0.05
SLOW_REPEAT_SECONDS = 3.0
THREADED_SECONDS = 35.0


class TrioDriver:
    """A driver that runs an event loop inside trio.

    1. All calls come from trio's thread.
    2. `exclusive` means that no other task is sensitive to latency. The loop then blocks on the sockets itself, which
       saves a trio wait per iteration, or a third of an idle node's work. Other tasks are delayed by at most
       TIME_SLICE_SECONDS + DIRECT_WAIT_SECONDS.
    3. An exclusive loop also writes the log inline while the disk is fast (node/drivers/event_loop.py). That is a fifth
       faster for many clients over many ranges than handing each sync to a thread.
    """

    def __init__(self, loop: EventLoop, exclusive: bool = False) -> None:
        self.loop = loop
        self._exclusive = loop.write_inline = exclusive
        self._disk_credit = DISK_CREDIT_SECONDS  # The time that the loop may still spend waiting for the disk.
        self._since_slow_wait = inf
        self._threaded_seconds_left = 0.0
        self._wait_until = 0.0
        self._malloc_tuner = MallocTuner()

    async def run(self) -> None:
        """Run the loop until the node stops or the task is cancelled. `loop.stop_reason` says why the node stopped."""
        loop, now = self.loop, self.loop.clock.now
        wait_seconds = DIRECT_WAIT_SECONDS if self._exclusive else 0.0
        slice_start = now()
        while loop.stop_reason is None:
            if not loop.run_once(wait_seconds) or now() >= slice_start + TIME_SLICE_SECONDS:
                await self._wait_for_work()
                notice_fork()
                previous_start, slice_start = slice_start, now()
                if self._exclusive:
                    loop.write_inline = self._may_write_inline(slice_start - previous_start)
                    self._malloc_tuner.adapt(slice_start - loop.transport.large_frame_at)

    def _may_write_inline(self, elapsed: float) -> bool:
        """Update the disk credit for the `elapsed` seconds since the last call, and return whether any is left."""
        loop = self.loop
        waited, loop.disk_seconds = loop.disk_seconds, 0.0
        self._disk_credit = min(DISK_CREDIT_SECONDS, self._disk_credit + DISK_WAIT_FRACTION * elapsed - waited)
        self._since_slow_wait += (elapsed - waited) * loop.write_inline
        self._threaded_seconds_left -= elapsed
        if waited > SLOW_WAIT_SECONDS:
            if self._since_slow_wait < SLOW_REPEAT_SECONDS:
                self._threaded_seconds_left = THREADED_SECONDS
            self._since_slow_wait = 0.0
        return self._disk_credit > 0.0 and self._threaded_seconds_left <= 0.0

    async def _wait_for_work(self) -> None:
        """Yield to other tasks until there is work. Returns at once if the node has stopped."""
        loop = self.loop
        if loop.stop_reason is not None:
            return
        seconds = loop.wake_at - loop.clock.now()
        if seconds <= 0.0:
            await trio.lowlevel.checkpoint()
        else:
            self._wait_until = loop.wake_at
            with trio.move_on_after(seconds):
                await trio.lowlevel.wait_readable(loop.transport.fileno())
            self._wait_until = 0.0

    def step(self) -> None:
        """Run the loop in the calling task until all remaining work has to wait."""
        loop = self.loop
        while loop.stop_reason is None and loop.run_without_poll():
            pass
        if loop.stop_reason is not None or loop.wake_at < self._wait_until:
            loop.transport.wake()
