"""The timestamp oracle's in-memory state: the allocation window, and samples of past allocations.

Timestamps are unique and increasing because each leader allocates from a window that was first reserved through the
Raft log (rule O1). `ClusterCatalog` extends the window, and the store checks the lease before each allocation (rule
O2). This module counts in the upper 48 bits of a timestamp, and shifts the values that it returns.
"""

from collections import deque

from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.catalog.wall_clock import WatchedClock
from argosy.ranges.placement.protocol.config import WINDOW_TIMESTAMPS
from argosy.ranges.placement.protocol.messages import StaleTimestampResponse

SAMPLE_INTERVAL_SECONDS = 1.0
SAMPLES_MAX = 4_096  # a little over an hour, which is the default retention period


class TimestampSamples:
    """Samples that map "n seconds ago" to a timestamp, taken about once a second while timestamps are allocated.

    A sample (time, ts) states that `ts` was allocated at or after `time` on the leader's clock. Every write
    acknowledged before that time has a smaller timestamp. So the first sample that is at most n seconds old gives a
    snapshot that includes every write acknowledged more than n seconds ago. If samples are missing, as on a new leader,
    the result is a newer timestamp than necessary and never an older one.

    No two clocks are compared. The interval is measured on the leader's clock here and on the caller's clock elsewhere,
    and `node/liveness/support.py` bounds the difference of their rates.

    Both times and timestamps ascend, and the oldest sample is evicted first. `wall_times` has the result of
    `WatchedClock.latest` at each sample, which need not ascend.
    """

    __slots__ = ("_clock", "_samples", "next_sample_at", "wall_times")

    def __init__(self, clock: WatchedClock | None = None) -> None:
        self._clock = clock or WatchedClock()
        self.wall_times: deque[float] = deque(maxlen=SAMPLES_MAX)
        self._samples: deque[tuple[float, int]] = deque(maxlen=SAMPLES_MAX)
        self.next_sample_at = float("-inf")

    def __len__(self) -> int:
        return len(self._samples)

    def record(self, now: float, ts: int) -> None:
        """Record that `ts` is the next timestamp to be allocated."""
        self._samples.append((now, ts))
        self.wall_times.append(self._clock.latest(now))
        self._clock.forget_peak()
        self.next_sample_at = now + SAMPLE_INTERVAL_SECONDS

    def respond(self, now: float, seconds: float, next_ts: int, max_staleness: float) -> StaleTimestampResponse:
        """Answer `GetStaleTimestamp`.

        The age is capped at half of `max_staleness`, so that the timestamp stays readable for as long again.
        """
        return StaleTimestampResponse(self.timestamp_ago(now, min(seconds, max_staleness / 2), next_ts), max_staleness)

    def idle_periods(self, now: float) -> tuple[tuple[float, float, int], ...]:
        """Return the ages of the start and the end of the idle period before each sample, and its read timestamp.

        A sample is taken at the first allocation after an interval has passed. Nothing was therefore allocated from the
        end of the previous sample's interval until then.
        """
        periods = []
        idle_from = float("inf")
        for sampled_at, ts in self._samples:
            periods.append((now - min(idle_from, sampled_at), now - sampled_at, (ts << LOGICAL_BITS) - 1))
            idle_from = sampled_at + SAMPLE_INTERVAL_SECONDS
        return tuple(periods)

    def timestamp_ago(self, now: float, seconds: float, next_ts: int) -> int:
        """Return a read timestamp that covers every write acknowledged more than `seconds` ago.

        The result lies just below the first sample taken since then, or just below `next_ts` if there is none.
        """
        for sampled_at, ts in reversed(self._samples):
            if sampled_at < now - seconds:
                break
            next_ts = ts
        return (next_ts << LOGICAL_BITS) - 1


class TimestampWindow:
    """The timestamps [next, upper_bound) that the current leader may allocate.

    An upper bound is applied through the log before any timestamp below it is allocated. `next` starts at the upper
    bound that the log held when this leader took over, which is above the windows of all earlier leaders (rule O1).
    """

    __slots__ = ("inherited_ts", "low_count", "next", "upper_bound")

    def __init__(self, upper_bound: int) -> None:
        self.inherited_ts = (upper_bound << LOGICAL_BITS) - 1  # It covers all that earlier leaders have allocated.
        self.low_count = WINDOW_TIMESTAMPS // 2  # A window with fewer timestamps `is_low`.
        self.next = upper_bound
        self.upper_bound = upper_bound

    def allocate(self, count: int, reserve: int = 0) -> int | None:
        """Allocate `count` consecutive timestamps and return the first, or None if the window holds too few.

        A window with fewer than `reserve` timestamps gives none.
        """
        first = self.next
        if first + max(count, reserve) > self.upper_bound:
            return None
        self.next = first + count
        return first << LOGICAL_BITS

    def raise_upper_bound(self, upper_bound: int) -> None:
        """Extend the window to an upper bound that the log has applied. A lower bound is ignored."""
        self.upper_bound = max(self.upper_bound, upper_bound)

    def skip_to(self, floor: int) -> None:
        """Allocate nothing below `floor` any more. The log must have applied an upper bound at least as high."""
        self.raise_upper_bound(floor)
        self.next = max(self.next, floor)

    @property
    def read_ts(self) -> int:
        """The read timestamp that lies just below the next timestamp to be allocated."""
        return (self.next << LOGICAL_BITS) - 1

    @property
    def is_low(self) -> bool:
        """Whether less than half a window is left, so that it should be extended before it runs out."""
        return self.upper_bound - self.next < self.low_count

    @property
    def next_upper_bound(self) -> int:
        """The upper bound to propose, which leaves a whole window ahead."""
        return max(self.next + WINDOW_TIMESTAMPS, self.upper_bound)
