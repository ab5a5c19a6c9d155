"""The recent delays of a node's disk, links and event loop, from which the placement driver finds sick nodes."""

from collections import deque
from itertools import islice
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.codec import UInt

MICROSECONDS: Final = 1_000_000
SYNC_WINDOW: Final = 7  # samples, one for each heartbeat. Most of them must be slow.
ROUND_TRIP_WINDOW: Final = 30  # samples, five in a second. Packet loss delays only some of them.
SLOW_SAMPLES: Final = 4
BACKGROUND_WINDOWS: Final = 5


class Delay(NamedTuple):
    """A summary of samples, in microseconds.

    `recent` was reached by SLOW_SAMPLES samples of the last window, so a single pause does not raise it. `background`
    was reached by one sample less within several windows. Noise that raises `recent` on one node has therefore already
    raised `background` on others.
    """

    latest: UInt = 0
    recent: UInt = 0
    background: UInt = 0
    least_recent: UInt = 0
    least_ever: UInt = 0


class DelayMeter:
    """The samples of one kind of delay."""

    def __init__(self, window: int) -> None:
        self._window = window
        self._samples: deque[int] = deque(maxlen=BACKGROUND_WINDOWS * window)
        self._least = 0
        self._last_end = -inf

    def add(self, seconds: float) -> None:
        """Add a sample."""
        sample = max(0, round(seconds * MICROSECONDS))
        self._least = min(self._least, sample) if self._samples else sample
        self._samples.append(sample)

    def add_wait(self, start: float, end: float) -> None:
        """Add the length of a wait, unless it overlaps the previous one, which probably had the same cause."""
        if start >= self._last_end:
            self._last_end = end
            self.add(end - start)

    def least_recent(self) -> int:
        """Return the least sample of the last window, or 0 if there is none."""
        return min(islice(reversed(self._samples), self._window), default=0)

    def summary(self) -> Delay:
        """Return the summary of the samples."""
        samples = list(self._samples) or [0]
        window = sorted(samples[-self._window :])
        is_known = len(samples) >= SLOW_SAMPLES
        return Delay(
            latest=samples[-1],
            recent=window[-SLOW_SAMPLES] if is_known else 0,
            background=sorted(samples)[1 - SLOW_SAMPLES] if is_known else window[-1],
            least_recent=window[0],
            least_ever=self._least,
        )
