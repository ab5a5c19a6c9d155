"""The choice of a snapshot's timestamp, from an explicit timestamp or from a staleness in seconds.

The oracle's leader maps a staleness to a timestamp (`ranges/placement/catalog/timestamp_oracle.py`). While it is down,
the nodes supply the last one that they have received (rule PD2).
"""

from functools import partial
from math import inf
from typing import SupportsFloat

from argosy.node.base.clock import to_seconds
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Done
from argosy.ranges.base.timestamp import LOGICAL_MAX, TIMESTAMP_MAX, TIMESTAMP_STEP
from argosy.ranges.placement.protocol.messages import STALENESS_SECONDS_MAX, GetStaleTimestamp, StaleTimestampResponse
from argosy.ranges.placement.protocol.outage import GetKnownTimestamp, KnownTimestamp
from argosy.ranges.routing.router import Router
from argosy.txn.protocol.errors import NO_TIMESTAMP_MESSAGE, BadInput, Unavailable
lazy from argosy.txn.client.timestamps import fresh_timestamp


class SnapshotTimestamps:
    """A source of snapshot timestamps, with a cache for stale reads.

    A snapshot timestamp has the maximum logical part, so it never equals a transaction's start_ts. Writers rely on that
    when they ignore a read at exactly their own start_ts (rule C1).

    Every write acknowledged before `_covers_until`, on this client's clock, is at or below `_cached_ts`.

    The client asks for a timestamp half as stale as allowed, and reuses it for the other half. Frequent snapshots then
    rarely contact the placement driver, and share one closed timestamp on the replicas. The timestamp is still old
    enough that closing it does not push writers.
    """

    def __init__(self, router: Router) -> None:
        self._router = router
        self._cached_ts = 0
        self._covers_until = -inf
        self._max_staleness = inf  # In seconds. Older versions may have been garbage collected.

    def for_staleness(self, staleness: object, timeout: float) -> Coro[int]:
        """Return a timestamp that includes every write acknowledged more than `staleness` seconds ago."""
        staleness = to_seconds(staleness)
        if not isinstance(staleness, SupportsFloat) or not 0.0 <= float(staleness) <= STALENESS_SECONDS_MAX:
            raise BadInput(f"staleness must be between 0 and {STALENESS_SECONDS_MAX:g} seconds, not {staleness!r}")
        router = self._router
        now, seconds = router.now(), min(float(staleness), self._max_staleness)
        if now - seconds > self._covers_until or not seconds:
            query = GetStaleTimestamp(seconds / 2)
            if seconds:
                reply = yield from router.call_pd_or(query, partial(self._ask_nodes, now, seconds), timeout)
            else:
                reply = yield from router.call_pd(query, timeout)
            if type(reply) is Done:
                return self._cached_ts
            if type(reply) is not StaleTimestampResponse:
                raise Unavailable(NO_TIMESTAMP_MESSAGE)
            router.observe_timestamp(reply.read_ts)
            self._max_staleness = reply.max_staleness
            self._cached_ts, self._covers_until = reply.read_ts, now - min(seconds, reply.max_staleness) / 2
        return self._cached_ts

    def _ask_nodes(self, started_at: float, staleness: float, timeout: float) -> Coro[bool]:
        """Cache the nodes' newest timestamp, and return whether it is recent enough for a snapshot of `started_at`."""
        sent_at = self._router.now()

        def accept(reply: object) -> bool:
            if isinstance(reply, KnownTimestamp) and sent_at - reply.age > self._covers_until:
                self._cached_ts = reply.read_ts
                self._covers_until = sent_at - reply.age
                self._max_staleness = reply.max_staleness
            return started_at - min(staleness, self._max_staleness) <= self._covers_until

        return self._router.ask_nodes(GetKnownTimestamp(), accept, timeout)

    def for_timestamp(self, read_ts: object, timeout: float) -> Coro[int]:
        """Round `read_ts` up to the maximum logical part. Raises BadInput if the result is not in the past."""
        if type(read_ts) is not int or not 0 < read_ts <= TIMESTAMP_MAX:
            raise BadInput(f"`at` must be the timestamp of a transaction or snapshot, or a time, not {read_ts!r}")
        rounded_ts = read_ts | LOGICAL_MAX
        if rounded_ts >= self._router.latest_ts // TIMESTAMP_STEP * TIMESTAMP_STEP:
            latest_ts = yield from fresh_timestamp(self._router, timeout)
            if rounded_ts >= latest_ts:
                raise BadInput(f"snapshot timestamp {read_ts} is in the future (latest timestamp: {latest_ts})")
        return rounded_ts
