"""What was true so many seconds ago? Which tick was the next one, and when; class tags 78 and 79.

Owns `Moments`, a memory of the oracle's leader. Does not own ticks (oracle.py). Read next: ranges/placement/catalog/oracle.py.

A sample (moment, tick) says: the tick was handed out at or after that moment, by the leader's own clock. Whatever had
been acknowledged before that moment stands below every tick that is handed out after it (txn/__init__.py, "Why it
holds"), so below this one. So the least such tick for a moment not older than asked for is a time at which all is seen
that was acknowledged before. Where no sample is left, or none was taken since, that is a newer one, at last the tick
that comes next: never an older time. Nobody's clock is compared with another's: the span of time that is asked for
runs on the leader's clock, and elsewhere on the asker's, whose rates differ by at most rho (node/liveness/support.py).
A new leader has no sample before its own first: then what it names is newer than it must be.
"""

from collections import deque

from argosy.node.base.codec import Message
from argosy.ranges.base.keys import LOGICAL_BITS
from argosy.ranges.placement.protocol.requests import PdQuery, require

SAMPLE_INTERVAL_SECONDS = 1.0
SAMPLES_MAX = 4_096  # a little more than an hour of them, as long as versions are usually kept
STALENESS_SECONDS_MAX = 1e9


class GetStaleTimestamp(PdQuery, Message, frozen=True, tag=78):
    """Query: a time at which all is seen that was acknowledged more than so many seconds before this was asked."""

    seconds: float

    def check(self) -> None:
        """Its limits."""
        require(
            0.0 <= self.seconds <= STALENESS_SECONDS_MAX, f"a moment lies 0 to {STALENESS_SECONDS_MAX:g} seconds back"
        )


class StaleTimestampResponse(Message, frozen=True, tag=79):
    """The last sub-step before a tick: everything at or below it has been decided, or is at work.

    What stood more than `most` seconds ago may be gone before it is read.
    """

    read_ts: int
    max_staleness: float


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
