"""The mapping from past times to timestamps (rules O5 to O8).

The leader's own samples cover its term. Stored periods, which are coarser, cover earlier terms and restarts.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import ApplyResult
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.placement.catalog.leader_state import CatalogLeaderState
from argosy.ranges.placement.catalog.timestamp_oracle import SAMPLE_INTERVAL_SECONDS
from argosy.ranges.placement.catalog.wall_clock import STEP_SECONDS_MIN, WatchedClock
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.protocol.timeline import PastTimestamp, StoreIdlePeriod

STORE_INTERVAL_SECONDS: Final = 5.0
PERIODS_MAX: Final = 2_048
KEEPS_STEPS_SINCE: Final = 14  # Entries that were logged at a lower cluster version must be applied as they were then.
AMBIGUOUS_TIME_MESSAGE: Final = (
    "the cluster's clock was set back by an unknown amount, so it may have shown this time twice; "
    "give an age such as '10 minutes ago', or a timestamp"
)


class DatedPeriod(NamedTuple):
    """An idle period in readings of the wall clock. Allocations followed its end for at most `busy_seconds`."""

    start: float
    end: float
    read_ts: int
    busy_seconds: float

    def aged(self, wall_time: float) -> PastTimestamp:
        """Return the period with the ages that it has at `wall_time`."""
        return PastTimestamp(wall_time - self.start, wall_time - self.end, self.read_ts)


class Timeline:
    """The stored idle periods of the oracle. `_periods` mirrors their rows, in the order of their timestamps."""

    def __init__(self, storage: CatalogStorage, wall_clock: Callable[[], float] = float) -> None:
        self._storage = storage
        self._periods = list(storage.idle_periods())
        self.clock = WatchedClock(wall_clock)
        self._before_unknown_step: StoreIdlePeriod | None = None
        if self._periods:
            self.clock.stepped_ms = self._periods[-1].stepped_ms

    def apply(self, period: StoreIdlePeriod, safe_point: int, cluster_version: int) -> ApplyResult:
        """Store a period. Remove those below the safe point, and at the limit the one that leaves the least gap."""
        periods = self._periods
        if not periods or periods[-1].read_ts < period.read_ts:
            periods.append(period)
            self._storage.put_idle_period(period)
        while len(periods) > 1 and periods[0].read_ts < safe_point:
            self._storage.delete_idle_period(periods.pop(0))
        if len(periods) > PERIODS_MAX:
            self._thin(keeps_steps=cluster_version >= KEEPS_STEPS_SINCE)
        return ApplyResult(Done())

    def _thin(self, keeps_steps: bool) -> None:
        periods = self._periods
        older = periods[: PERIODS_MAX // 2]  # Recent times keep their precision.
        gaps = []
        for before, each, after in zip(older, periods[1:], periods[2:], strict=False):
            shows_step = not before.end_ms <= each.end_ms <= after.end_ms
            gaps.append(inf if keeps_steps and shows_step else after.start_ms - before.end_ms)
        index = 1 + gaps.index(min(gaps))
        removed = periods.pop(index)
        self._storage.delete_idle_period(removed)
        if keeps_steps:  # The next period keeps the start that rule O7 gave it, even beyond its end.
            busy_until_ms = removed.end_ms + int(STORE_INTERVAL_SECONDS * 1000)
            start_ms = max(periods[index].start_ms, removed.start_ms, busy_until_ms)
            follows_unknown_step = removed.follows_unknown_step or periods[index].follows_unknown_step
            periods[index] = periods[index].replace(start_ms=start_ms, follows_unknown_step=follows_unknown_step)
            self._storage.put_idle_period(periods[index])

    def on_become_leader(self) -> None:
        """Notice a clock that is behind the newest period, before it catches up."""
        if self._periods and self.clock.read() < self._periods[-1].wall_time - STEP_SECONDS_MIN:
            self.clock.has_unstored_step = True
            if not self.clock.is_watched:  # Otherwise, the step was measured or two nodes' clocks merely differ.
                self._before_unknown_step = self._periods[-1]

    def ambiguous_after(self, safe_point: int) -> int | None:
        """Return the first readable timestamp after which the clock was set back by an unknown amount (rule O8)."""
        for before, after in pairwise(self._periods):
            if after.follows_unknown_step and before.read_ts >= safe_point:
                return before.read_ts
        return None

    def stored_form(self, present: PastTimestamp, now: float) -> StoreIdlePeriod:
        """Return the command that stores the result of `present`, and with it the steps of the clock so far."""
        latest = self.clock.latest(now)
        self.clock.has_unstored_step = False
        end_ms = max(0, int(latest * 1000) + 1)
        start_ms = max(0, end_ms - int(present.start_age * 1000))
        behind_ms = max(0, int((latest - self.clock.read()) * 1000))
        is_unknown = self._periods[-1:] == [self._before_unknown_step]
        return StoreIdlePeriod(present.read_ts, start_ms, end_ms, self.clock.stepped_ms, behind_ms, is_unknown)

    def present(self, leader: CatalogLeaderState, now: float, wall_time: float, is_only_node: bool) -> PastTimestamp:
        """Return the idle period that lasts until now. It may have no length."""
        idle_seconds = 0.0
        if leader.timestamp_samples:
            idle_seconds = now - leader.timestamp_samples.next_sample_at
        elif is_only_node and self._periods:
            # A later write would follow another period in this node's log. In a cluster, that period could be lost.
            idle_seconds = wall_time - self._periods[-1].end_ms / 1000 - STORE_INTERVAL_SECONDS
            idle_seconds -= self._skipped_since(self._periods[-1])
        return PastTimestamp(max(0.0, idle_seconds), end_age=0.0, read_ts=(leader.window.next << LOGICAL_BITS) - 1)

    def past(
        self, leader: CatalogLeaderState, now: float, wall_time: float, safe_point: int
    ) -> Iterator[PastTimestamp]:
        """Yield the leader's own periods and then the stored ones, each newest first."""
        for start_age, end_age, read_ts in reversed(leader.timestamp_samples.idle_periods(now)):
            yield PastTimestamp(start_age, end_age, read_ts)
        stored = (_dated(each, self._skipped_since(each)) for each in self._periods)
        yield from (each.aged(wall_time) for each in reversed(_with_rising_starts(stored, safe_point)))

    def dated(
        self, leader: CatalogLeaderState, now: float, present: PastTimestamp, wall_time: float, safe_point: int
    ) -> list[DatedPeriod]:
        """Return the periods from the safe point to the present one, by what the wall clock showed (rule O7)."""
        samples = leader.timestamp_samples
        own = [
            DatedPeriod(end - (start_age - end_age), end, read_ts, SAMPLE_INTERVAL_SECONDS)
            for (start_age, end_age, read_ts), end in zip(samples.idle_periods(now), samples.wall_times, strict=True)
        ]
        own.append(DatedPeriod(wall_time - present.start_age, wall_time, present.read_ts, busy_seconds=0.0))
        earlier = [_dated(each) for each in self._periods if each.read_ts <= own[0].read_ts]
        return _with_rising_starts(earlier + own, min(safe_point, present.read_ts))

    def _skipped_since(self, period: StoreIdlePeriod) -> float:
        """Return the seconds by which the clock has been set forward since a period. They are no part of its age."""
        return max(0, self.clock.stepped_ms - period.stepped_ms) / 1000


def _dated(period: StoreIdlePeriod, shift: float = 0.0) -> DatedPeriod:
    start, end = period.start_ms / 1000 + shift, period.end_ms / 1000 + shift
    return DatedPeriod(start, end, period.read_ts, STORE_INTERVAL_SECONDS)


def _with_rising_starts(periods: Iterable[DatedPeriod], safe_point: int) -> list[DatedPeriod]:
    """Return the readable periods, each starting at the latest time that an allocation before it can have had."""
    readable = []
    latest = -inf
    previous = None
    for each in periods:
        if each.read_ts >= safe_point:
            if previous is not None and previous.read_ts < each.read_ts:
                latest = max(latest, previous.end + previous.busy_seconds)
            latest = max(latest, each.start)
            readable.append(each._replace(start=latest))
        previous = each
    return readable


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


def propose_period(period: StoreIdlePeriod) -> Coro[None]:
    """Propose a period once. Its loss only makes the timeline coarser."""
    yield Send(LOCAL_NODE, PD_GROUP_ID, 0, period, STORE_INTERVAL_SECONDS)
