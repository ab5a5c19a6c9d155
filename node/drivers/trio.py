"""The trio driver: one task that takes an engine's turns, for nodes and for the async form.

Owns when the loop waits and when other tasks get their time. Does not own the turn (node/drivers/event_loop.py).
No task per request and none per link: the task waits for one descriptor, behind which all sockets stand.
"""

import trio

from argosy.node.drivers.event_loop import EventLoop
from argosy.node.drivers.gc_tuning import MallocTuner

TIME_SLICE_SECONDS = 0.05  # of turns in a row, before other tasks get their time
DIRECT_WAIT_SECONDS = 0.05  # that a loop with nobody beside it waits by itself, before it lets trio wait
# of its time, that such a loop may wait for its disk; a slower disk is the journal's thread's
DISK_WAIT_FRACTION = 0.25
DISK_CREDIT_SECONDS = 0.25  # what it may wait at once, after it did not for a while


class TrioDriver:
    """Runs an engine inside trio.

    1. All calls come from the thread that trio runs in.
    2. `alone`: no other task needs its time soon. The loop then waits for sockets itself, which spares a wait of trio's
       for every turn: that is a third of what an idle node does. Who waits for his time waits no longer than both of
       the times above. It also writes the journal itself, as long as the disk is quick (node/drivers/event_loop.py).
    """

    def __init__(self, loop: EventLoop, exclusive: bool = False) -> None:
        self.loop = loop
        self._exclusive = loop.write_inline = exclusive
        self._disk_credit = DISK_CREDIT_SECONDS  # for which it may still wait for its disk
        self._wait_until = 0.0
        self._malloc_tuner = MallocTuner()

    async def run(self) -> None:
        """Take turns until the node stops; returns why in `engine.stopped`. Cancelling it stops the turns."""
        loop, now = self.loop, self.loop.clock.now
        wait_seconds = DIRECT_WAIT_SECONDS if self._exclusive else 0.0
        slice_start = now()
        while loop.stop_reason is None:
            if not loop.run_once(wait_seconds) or now() >= slice_start + TIME_SLICE_SECONDS:
                await self._wait_for_work()
                previous_start, slice_start = slice_start, now()
                if self._exclusive:
                    loop.write_inline = self._may_write_inline(slice_start - previous_start)
                    self._malloc_tuner.adapt(slice_start - loop.transport.large_frame_at)

    def _may_write_inline(self, elapsed: float) -> bool:
        """Whether the loop has waited for its disk for no longer than it may, `seconds` after the last call."""
        loop = self.loop
        waited, loop.disk_seconds = loop.disk_seconds, 0.0
        self._disk_credit = min(DISK_CREDIT_SECONDS, self._disk_credit + DISK_WAIT_FRACTION * elapsed - waited)
        return self._disk_credit > 0.0

    async def _wait_for_work(self) -> None:
        """Let others have their time, until there is something to do; not if the last turn has ended the node."""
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
        """Take turns now, inside the calling task, until nothing is left to do without waiting."""
        loop = self.loop
        while loop.stop_reason is None and loop.run_without_poll():
            pass
        if loop.stop_reason is not None or loop.wake_at < self._wait_until:
            loop.transport.wake()
