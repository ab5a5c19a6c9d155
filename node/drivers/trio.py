"""The trio driver: one task that takes an engine's turns, for nodes and for the async form.

Owns when the loop waits and when other tasks get their time. Does not own the turn (node/drivers/engine.py).
No task per request and none per link: the task waits for one descriptor, behind which all sockets stand.
"""

import trio

from node.drivers.collector import BulkHeap
from node.drivers.engine import Engine

OWN_SECONDS = 0.05  # of turns in a row, before other tasks get their time
HOT_SECONDS = 0.05  # that a loop with nobody beside it waits by itself, before it lets trio wait
DISK_SHARE = 0.25  # of its time, that such a loop may wait for its disk; a slower disk is the journal's thread's
DISK_CREDIT_SECONDS = 0.25  # what it may wait at once, after it did not for a while


class TrioDriver:
    """Runs an engine inside trio.

    1. All calls come from the thread that trio runs in.
    2. `alone`: no other task needs its time soon. The loop then waits for sockets itself, which spares a wait of trio's
       for every turn: that is a third of what an idle node does. Who waits for his time waits no longer than both of
       the times above. It also writes the journal itself, as long as the disk is quick (node/drivers/engine.py).
    """

    def __init__(self, engine: Engine, alone: bool = False) -> None:
        self.engine = engine
        self._alone = engine.lone = alone
        self._credit = DISK_CREDIT_SECONDS  # for which it may still wait for its disk
        self._wait_until = 0.0
        self._heap = BulkHeap()

    async def run(self) -> None:
        """Take turns until the node stops; returns why in `engine.stopped`. Cancelling it stops the turns."""
        engine, now = self.engine, self.engine.clock.now
        hot_seconds = HOT_SECONDS if self._alone else 0.0
        began = now()
        while engine.stopped is None:
            if not engine.turn(hot_seconds) or now() >= began + OWN_SECONDS:
                await self._rest()
                before, began = began, now()
                if self._alone:
                    engine.lone = self._may_wait(began - before)
                    self._heap.adapt(began - engine.links.large_frame_at)

    def _may_wait(self, seconds: float) -> bool:
        """Whether the loop has waited for its disk for no longer than it may, `seconds` after the last call."""
        engine = self.engine
        waited, engine.disk_seconds = engine.disk_seconds, 0.0
        self._credit = min(DISK_CREDIT_SECONDS, self._credit + DISK_SHARE * seconds - waited)
        return self._credit > 0.0

    async def _rest(self) -> None:
        """Let others have their time, until there is something to do; not if the last turn has ended the node."""
        engine = self.engine
        if engine.stopped is not None:
            return
        seconds = engine.wake_at - engine.clock.now()
        if seconds <= 0.0:
            await trio.lowlevel.checkpoint()
        else:
            self._wait_until = engine.wake_at
            with trio.move_on_after(seconds):
                await trio.lowlevel.wait_readable(engine.links.fileno())
            self._wait_until = 0.0

    def step(self) -> None:
        """Take turns now, inside the calling task, until nothing is left to do without waiting."""
        engine = self.engine
        while engine.stopped is None and engine.quick_turn():
            pass
        if engine.stopped is not None or engine.wake_at < self._wait_until:
            engine.links.wake()
