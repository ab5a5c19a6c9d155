"""A node's measurement of its own load: how busy it is, and the work of each range that it leads."""

from math import exp

from argosy.ranges.base.config import WORK_PER_GET
from argosy.ranges.placement.protocol.config import (
    BUSY_AVERAGE_SECONDS,
    WARM_WORK_FRACTION,
    WARM_WORK_MIN,
    WORK_AVERAGE_SECONDS,
    WORK_CHANGE_FRACTION,
)


class _RangeWork:
    """The moving averages of a range's work, over one leadership term and range version.

    `weight` is the part of the averaging window that has been observed. Dividing by it makes the first samples after a
    transfer or a split count in full, so that a hot range does not look cold on its new leader.
    """

    __slots__ = ("follower_work", "tenure", "weight", "work")

    def __init__(self, tenure: tuple[int, int]) -> None:
        self.tenure = tenure
        self.work = self.follower_work = self.weight = 0.0

    def rates(self) -> tuple[float, float]:
        """Return the work of the leader and of each follower."""
        return (self.work / self.weight, self.follower_work / self.weight) if self.weight else (0.0, 0.0)


class LoadMeter:
    """The figures that a node reports for balancing by load. Work is in gets per second.

    A range is warm if it has at least 1% of the work that the node leads. The other ranges are reported only as the sum
    `minor_work`, which includes their followers' work: there are many of them, so their followers are spread evenly.
    """

    def __init__(self) -> None:
        self.active: dict[int, _RangeWork] = {}  # the ranges that must be sampled even if they were not stepped
        self.minor_work = 0
        self._counters: dict[int, tuple[int, int]] = {}  # the work counters at the last sample, unless they were 0
        self._warm_work = float(WARM_WORK_MIN)
        self._busy = self._busy_seconds = 0.0

    @property
    def busy_percent(self) -> int:
        """The moving average of the share of its time in which the event loop was not waiting for work."""
        return round(100 * self._busy)

    def sample_range(self, group_id: int, tenure: tuple[int, int], counters: tuple[int, int], elapsed: float) -> None:
        """Update a range from its counters of leader and follower work. `tenure` is (term or 0, range version)."""
        work, follower_work = self._counters.pop(group_id, (0, 0))
        if counters[0]:
            self._counters[group_id] = counters
        average = self.active.pop(group_id, None)
        if not tenure[0] or elapsed <= 0.0:
            return
        if average is None or average.tenure != tenure:
            # The first sample is not used. It covers only part of its period, or keys that have been split off.
            if counters[0] > work:
                self.active[group_id] = _RangeWork(tenure)
            return
        weight, scale = 1 - exp(-elapsed / WORK_AVERAGE_SECONDS), 1 / (elapsed * WORK_PER_GET)
        average.work += (max(0, counters[0] - work) * scale - average.work) * weight
        average.follower_work += (max(0, counters[1] - follower_work) * scale - average.follower_work) * weight
        average.weight += (1 - average.weight) * weight
        if average.work >= average.weight:
            self.active[group_id] = average

    def sample_node(self, busy_seconds: float, elapsed: float) -> None:
        """Finish a sample, given the total time for which the event loop has been busy."""
        if elapsed > 0.0:
            busy = min(1.0, (busy_seconds - self._busy_seconds) / elapsed)
            self._busy += (busy - self._busy) * (1 - exp(-elapsed / BUSY_AVERAGE_SECONDS))
        self._busy_seconds = busy_seconds
        rates = [each.rates() for each in self.active.values()]
        self._warm_work = max(WARM_WORK_MIN, WARM_WORK_FRACTION * sum([work for work, _ in rates]))
        self.minor_work = int(
            sum([work + 2 * follower_work for work, follower_work in rates if work < self._warm_work])
        )

    def work(self, group_id: int) -> tuple[int, int]:
        """Return the range's work on its leader and on each follower, or zeros if the range is not warm."""
        average = self.active.get(group_id)
        work, follower_work = (0.0, 0.0) if average is None else average.rates()
        return (round(work), round(follower_work)) if work >= self._warm_work else (0, 0)

    def has_changed(self, group_id: int, reported: tuple[int, int]) -> bool:
        """Return whether the range's work differs enough from the `reported` figures to be reported again."""
        current = self.work(group_id)
        if not current[0] or not reported[0]:
            return current != reported
        tolerance = max(self._warm_work, reported[0] * WORK_CHANGE_FRACTION)
        return abs(current[0] - reported[0]) > tolerance or abs(current[1] - reported[1]) > tolerance
