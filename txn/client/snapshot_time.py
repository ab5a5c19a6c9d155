"""The time of a snapshot: one that has passed, as the caller states it, or what was true so many seconds ago.

Owns its check against a tick, and the memory of the last moment that group 0 named. Does not own when which tick was
the next one: only the oracle's leader knows (ranges/placement/catalog/timestamp_oracle.py). Read next: ranges/placement/catalog/timestamp_oracle.py.
"""

from math import inf
from typing import SupportsFloat

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_MAX, TIMESTAMP_STEP
from argosy.ranges.placement.protocol.messages import STALENESS_SECONDS_MAX, GetStaleTimestamp, StaleTimestampResponse
from argosy.ranges.routing.router import Router
from argosy.txn.protocol.errors import BadInput, Unavailable


class SnapshotTimestamps:
    """Times in the past, as the last sub-step before a tick: nobody's S (C1).

    1. All that was acknowledged before `_until`, by this caller's clock, is at or below `_at`.

    Group 0 is asked for a moment half as old as is allowed. That one serves as long again: clients that take a
    snapshot often ask seldom, replicas stay quiet at a time that many snapshots share, and it is still an old time,
    to which no leader has to raise anything that a writer would feel.
    """

    def __init__(self, router: Router) -> None:
        self._router = router
        self._cached_ts = 0
        self._covers_until = -inf
        self._max_staleness = inf  # seconds; older ones may not be kept any more

    def for_staleness(self, staleness: object, timeout: float) -> Coro[int]:
        """A time that includes all that was acknowledged more than so many seconds ago."""
        if not isinstance(staleness, SupportsFloat) or not 0.0 <= float(staleness) <= STALENESS_SECONDS_MAX:
            raise BadInput(f"a staleness is 0 to {STALENESS_SECONDS_MAX:g} seconds, not {staleness!r}")
        router = self._router
        now, seconds = router.now(), min(float(staleness), self._max_staleness)
        if now - seconds > self._covers_until or not seconds:
            reply = yield from router.call_pd(GetStaleTimestamp(seconds / 2), timeout)
            if type(reply) is not StaleTimestampResponse:
                raise Unavailable("nobody named a timestamp in time")
            router.observe_timestamp(reply.read_ts)
            self._max_staleness = reply.max_staleness
            self._cached_ts, self._covers_until = reply.read_ts, now - min(seconds, reply.max_staleness) / 2
        return self._cached_ts

    def for_timestamp(self, read_ts: object, timeout: float) -> Coro[int]:
        """The end of the tick in `at`, which must have passed."""
        if type(read_ts) is not int or not 0 < read_ts <= TIMESTAMP_MAX:
            raise BadInput(f"a snapshot's time is a timestamp that a transaction or snapshot had, not {read_ts!r}")
        last = read_ts | LOGICAL_MAX
        if last >= self._router.latest_ts // TIMESTAMP_STEP * TIMESTAMP_STEP:
            latest_ts = yield from self._router.get_timestamps(1, timeout)
            if latest_ts is None:
                raise Unavailable("nobody gave a timestamp in time")
            if last >= latest_ts:
                raise BadInput(f"the time {read_ts} has not come yet: the newest tick is {latest_ts}")
        return last
