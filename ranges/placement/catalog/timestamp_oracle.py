"""What was true so many seconds ago? Which tick was the next one, and when; class tags 78 and 79.

Owns `Moments`, a memory of the oracle's leader. Does not own ticks (oracle.py). Read next: ranges/placement/catalog/timestamp_oracle.py.

A sample (moment, tick) says: the tick was handed out at or after that moment, by the leader's own clock. Whatever had
been acknowledged before that moment stands below every tick that is handed out after it (txn/__init__.py, "Why it
holds"), so below this one. So the least such tick for a moment not older than asked for is a time at which all is seen
that was acknowledged before. Where no sample is left, or none was taken since, that is a newer one, at last the tick
that comes next: never an older time. Nobody's clock is compared with another's: the span of time that is asked for
runs on the leader's clock, and elsewhere on the asker's, whose rates differ by at most rho (node/liveness/support.py).
A new leader has no sample before its own first: then what it names is newer than it must be.

The oracle's window: which ticks this leader may still hand out.

Owns the arithmetic of rule O1. Does not own the ceiling's way through group 0's log (catalog.py) nor the lease
that O2 asks for (the host reads only under one). Read next: ranges/placement/catalog/state_machine.py.
"""

from collections import deque

from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.protocol.config import WINDOW_TIMESTAMPS
from argosy.ranges.placement.protocol.messages import StaleTimestampResponse

SAMPLE_INTERVAL_SECONDS = 1.0
SAMPLES_MAX = 4_096  # a little more than an hour of them, as long as versions are usually kept


class TimestampSamples:
    """When which tick was the next, about once a second while any are handed out.

    1. Both the moments and the ticks ascend; what is forgotten is the oldest.
    """

    __slots__ = ("_samples", "next_sample_at")

    def __init__(self) -> None:
        self._samples: deque[tuple[float, int]] = deque(maxlen=SAMPLES_MAX)
        self.next_sample_at = float("-inf")

    def record(self, now: float, ts: int) -> None:
        """This tick is about to be handed out."""
        self._samples.append((now, ts))
        self.next_sample_at = now + SAMPLE_INTERVAL_SECONDS

    def respond(self, now: float, seconds: float, next_ts: int, max_staleness: float) -> StaleTimestampResponse:
        """What `MomentAgo` asks for: a moment that can serve for as long again as it is old."""
        return StaleTimestampResponse(self.timestamp_ago(now, min(seconds, max_staleness / 2), next_ts), max_staleness)

    def timestamp_ago(self, now: float, seconds: float, next_ts: int) -> int:
        """The least tick known to be handed out after that moment; `following` is the one that comes next."""
        for sampled_at, ts in reversed(self._samples):
            if sampled_at < now - seconds:
                break
            next_ts = ts
        return (next_ts << LOGICAL_BITS) - 1


class TimestampWindow:
    """The ticks [next, ceiling) of one leadership.

    1. `ceiling` is applied through the log before a tick below it is handed out.
    2. `next` begins at the ceiling that the log held when this leader began: above every older leader's window (O1).
    """

    __slots__ = ("next", "upper_bound")

    def __init__(self, upper_bound: int) -> None:
        self.next = upper_bound
        self.upper_bound = upper_bound

    def allocate(self, count: int) -> int | None:
        """The first of `count` consecutive ticks, as a timestamp, or None if the window holds fewer."""
        first = self.next
        if first + count > self.upper_bound:
            return None
        self.next = first + count
        return first << LOGICAL_BITS

    def raise_upper_bound(self, upper_bound: int) -> None:
        """The log holds this ceiling now; a lower one than before changes nothing."""
        self.upper_bound = max(self.upper_bound, upper_bound)

    @property
    def is_low(self) -> bool:
        """Less than half a window is left: time to extend it, well before it is used up."""
        return self.upper_bound - self.next < WINDOW_TIMESTAMPS // 2

    @property
    def next_upper_bound(self) -> int:
        """The ceiling to propose, so that a whole window lies ahead."""
        return max(self.next + WINDOW_TIMESTAMPS, self.upper_bound)
