"""The asyncio driver: callbacks that run a node's event loop or a client's connection.

There is no task, so nothing can cancel the driver by accident. One reader watches the transport's descriptor, which
covers all sockets. The driver uses only the public methods of an asyncio loop, so it also runs on uvloop.
"""

import asyncio
from collections.abc import Callable
from math import inf

from argosy.node.base.fork import notice_fork
from argosy.node.base.interrupts import uninterruptible
from argosy.node.drivers.blocking import Drivable

TIME_SLICE_SECONDS = 0.01  # The driver yields to the program's tasks after running for this long.
# uvloop rounds a timer to whole milliseconds, so a shorter one could fire early, again and again.
TIMER_SECONDS_MIN = 0.001


class AsyncioDriver:
    """A driver that runs `loop` inside the running asyncio loop, from its creation until `stop`.

    1. All calls come from the asyncio loop's thread.
    2. If `loop` stops or raises, the driver stops and calls `on_stop` once, with the exception if there is one.
    3. The timer is replaced only by an earlier one. Most deadlines are timeouts that move later with every reply, and
       an iteration that comes too early costs less than a new timer for each of them.
    """

    def __init__(self, loop: Drivable, on_stop: Callable[[BaseException | None], None]) -> None:
        self._loop = loop
        self._on_stop = on_stop
        self._host = asyncio.get_running_loop()
        self._descriptor = loop.transport.fileno()
        self._stopped = False
        self._flush_scheduled = False
        self._timer: asyncio.Handle | None = None
        self._timer_at = inf
        self._host.add_reader(self._descriptor, self._run, loop.run_once)
        self._set_timer()

    def flush(self) -> None:
        """Send the requests of newly started coroutines, together with all others from this pass of asyncio's loop."""
        if not self._flush_scheduled:
            self._flush_scheduled = True
            self._host.call_soon(self._on_flush)

    def stop(self) -> None:
        """Stop running the loop. Call this before the transport is closed."""
        if self._stopped:
            return
        self._stopped = True
        if self._timer is not None:
            self._timer.cancel()
        if not self._host.is_closed():
            self._host.remove_reader(self._descriptor)

    def _on_flush(self) -> None:
        self._flush_scheduled = False
        self._run(self._loop.run_without_poll)

    def _on_timer(self) -> None:
        self._timer, self._timer_at = None, inf
        self._run(self._loop.run_once)

    @uninterruptible
    def _run(self, iterate: Callable[[], bool]) -> None:
        """Iterate until the loop is idle or the time slice ends.

        One iteration per pass of asyncio's loop would starve large replies when many tasks are runnable.
        """
        notice_fork()
        if self._stopped:
            return
        loop, now = self._loop, self._loop.clock.now
        slice_end = now() + TIME_SLICE_SECONDS
        try:
            while loop.stop_reason is None and iterate() and now() < slice_end:
                pass
        except BaseException as error:
            self.stop()
            self._on_stop(error)
            if not isinstance(error, Exception):
                raise
            return
        if loop.stop_reason is None:
            self._set_timer()
        else:
            self.stop()
            self._on_stop(None)

    def _set_timer(self) -> None:
        wake_at = self._loop.wake_at
        if wake_at >= self._timer_at:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at = wake_at
        seconds = wake_at - self._loop.clock.now()
        if seconds <= 0.0:
            self._timer = self._host.call_soon(self._on_timer)
        else:
            self._timer = self._host.call_later(max(seconds, TIMER_SECONDS_MIN), self._on_timer)
