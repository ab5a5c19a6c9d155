"""The estimate of how long a process that is short of CPU may pause, from the pauses that were observed lately.

Timeouts that decide whether a process has failed are lengthened by a *margin* from this estimate. Otherwise every pause
on an overloaded host would cause elections and retries, which add to the load. No safety rule depends on a margin.
"""

from collections import deque
from typing import Final

PAUSE_SECONDS_MIN: Final = 0.3  # The fixed timeouts allow for shorter pauses.
MEMORY_SECONDS: Final = 30.0
MARGIN_FACTOR: Final = 3.0  # The next pause may be longer than all before it, and two processes may pause in turn.
MARGIN_SECONDS_MAX: Final = 10.0


class PauseMeter:
    """The recent pauses of one process.

    The longest pause is disregarded. A single one, such as the migration of a virtual machine, predicts no others, and
    must not slow down the next failover.
    """

    __slots__ = ("_pauses",)

    def __init__(self) -> None:
        self._pauses: deque[tuple[float, float]] = deque()  # (end, seconds), oldest first. They do not overlap.

    def record(self, now: float, seconds: float) -> None:
        """Record a pause that has just ended. It is ignored if it is short, or overlaps the previous one."""
        if seconds >= PAUSE_SECONDS_MIN and (not self._pauses or self._pauses[-1][0] <= now - seconds):
            self._forget_old(now)
            self._pauses.append((now, seconds))

    def margin(self, now: float) -> float:
        """Return the seconds by which to lengthen a timeout. The result is 0 for a healthy process."""
        self._forget_old(now)
        if len(self._pauses) < 2:
            return 0.0
        return min(MARGIN_FACTOR * sorted([seconds for _, seconds in self._pauses])[-2], MARGIN_SECONDS_MAX)

    def _forget_old(self, now: float) -> None:
        pauses = self._pauses
        while pauses and pauses[0][0] < now - MEMORY_SECONDS:
            pauses.popleft()
