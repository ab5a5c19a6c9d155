"""The mapping from past times to timestamps (rules O5 to O7).

The leader's own samples cover its term. Stored periods, which are coarser, cover earlier terms and restarts.
"""

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import ApplyResult
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.catalog.leader_state import CatalogLeaderState
from argosy.ranges.placement.catalog.timestamp_oracle import CLOCK_STEP_SECONDS
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.protocol.timeline import PastTimestamp, StoreIdlePeriod

STORE_INTERVAL_SECONDS: Final = 5.0
PERIODS_MAX: Final = 2_048


class Timeline:
    """The stored idle periods of the oracle. `_periods` mirrors their rows, in the order of their timestamps."""

    def __init__(self, storage: CatalogStorage) -> None:
        self._storage = storage
        self._periods = list(storage.idle_periods())

    def apply(self, period: StoreIdlePeriod, safe_point: int) -> ApplyResult:
        """Store a period. Remove those below the safe point, and at the limit the one that leaves the least gap."""
        periods = self._periods
        if not periods or periods[-1].read_ts < period.read_ts:
            periods.append(period)
            self._storage.put_idle_period(period)
        while len(periods) > 1 and periods[0].read_ts < safe_point:
            self._storage.delete_idle_period(periods.pop(0))
        if len(periods) > PERIODS_MAX:
            gaps = [after.start_ms - before.end_ms for before, after in zip(periods, periods[2:], strict=False)]
            older_gaps = gaps[: PERIODS_MAX // 2]  # Recent times keep their precision.
            self._storage.delete_idle_period(periods.pop(1 + older_gaps.index(min(older_gaps))))
        return ApplyResult(Done())

    def present(self, leader: CatalogLeaderState, now: float, wall_time: float, is_only_node: bool) -> PastTimestamp:
        """Return the idle period that lasts until now. It may have no length."""
        idle_seconds = 0.0
        if leader.timestamp_samples:
            idle_seconds = now - leader.timestamp_samples.next_sample_at
        elif is_only_node and self._periods:
            # A later write would follow another period in this node's log. In a cluster, that period could be lost.
            idle_seconds = wall_time - self._periods[-1].end_ms / 1000 - STORE_INTERVAL_SECONDS
        return PastTimestamp(max(0.0, idle_seconds), end_age=0.0, read_ts=(leader.window.next << LOGICAL_BITS) - 1)

    def past(self, leader: CatalogLeaderState, now: float, wall_time: float) -> Iterator[PastTimestamp]:
        """Yield the leader's own periods and then the stored ones, each newest first."""
        for start_age, end_age, read_ts in reversed(leader.timestamp_samples.idle_periods(now)):
            yield PastTimestamp(start_age, end_age, read_ts)
        yield from (_aged(each, wall_time) for each in reversed(self._periods))

    def before_clock_step(
        self,
        seconds: float,
        present: PastTimestamp,
        leader: CatalogLeaderState,
        now: float,
        wall_time: float,
        safe_point: int,
    ) -> PastTimestamp | None:
        """Return the period of a time of day that the clock showed before it was set back, or None (rule O7)."""
        own = leader.timestamp_samples.idle_periods(now)
        own_ts = min((read_ts for _, _, read_ts in own), default=present.read_ts)
        stored = [_aged(each, wall_time) for each in self._periods if safe_point <= each.read_ts <= own_ts]
        first = 0
        for position, (last, following) in enumerate(pairwise(stored if own else [*stored, present])):
            if following.start_age > last.end_age + CLOCK_STEP_SECONDS:
                # The step may have come as late as the end of the following period.
                step_age = last.end_age - STORE_INTERVAL_SECONDS - (following.start_age - following.end_age)
                if stored[first].start_age >= seconds >= step_age:
                    return find_period(seconds, last, reversed(stored[first:position]), safe_point)
                first = position + 1
        for start_age, end_age, lead in leader.clock_steps.earlier_clocks(now, wall_time):
            if start_age >= seconds + lead >= end_age:
                found = find_period(seconds + lead, present, self.past(leader, now, wall_time + lead), safe_point)
                if found.start_age >= seconds + lead:
                    return PastTimestamp(found.start_age - lead, found.end_age - lead, found.read_ts)
        return None


def _aged(period: StoreIdlePeriod, wall_time: float) -> PastTimestamp:
    return PastTimestamp(wall_time - period.start_ms / 1000, wall_time - period.end_ms / 1000, period.read_ts)


def periods_by_wall_clock(
    leader: CatalogLeaderState, now: float, wall_time: float
) -> Iterator[tuple[float, float, int]]:
    """Yield the leader's own periods for a backup, with the ages that follow from what the clock showed at the time."""
    clocks = leader.clock_steps.earlier_clocks(now, wall_time)
    for start_age, end_age, read_ts in leader.timestamp_samples.idle_periods(now):
        lead = next((each.lead for each in clocks if each.start_age >= start_age >= each.end_age), 0.0)
        yield start_age - lead, end_age - lead, read_ts


def find_period(
    seconds: float, present: PastTimestamp, past: Iterator[PastTimestamp], safe_point: int
) -> PastTimestamp:
    """Answer `GetPastTimestamp`."""
    found = present
    for each in past:
        if found.start_age >= seconds:
            break
        if safe_point <= each.read_ts <= found.read_ts and each.start_age > found.start_age:
            found = each
    return found


def stored_form(present: PastTimestamp, wall_time: float) -> StoreIdlePeriod:
    """Return the command that stores the result of `Timeline.present`."""
    end_ms = max(0, int(wall_time * 1000) + 1)
    return StoreIdlePeriod(present.read_ts, start_ms=max(0, end_ms - int(present.start_age * 1000)), end_ms=end_ms)


def propose_period(period: StoreIdlePeriod) -> Coro[None]:
    """Propose a period once. Its loss only makes the timeline coarser."""
    yield Send(LOCAL_NODE, PD_GROUP_ID, 0, period, STORE_INTERVAL_SECONDS)
