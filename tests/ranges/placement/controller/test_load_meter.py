"""Tests of a node's measurement of its own load."""

import pytest

from argosy.ranges.base.config import WORK_PER_GET
from argosy.ranges.placement.controller.load_meter import LoadMeter


class Meter(LoadMeter):
    """A meter that is fed with rates instead of counters."""

    def __init__(self) -> None:
        super().__init__()
        self.totals: dict[int, int] = {}
        self.busy_total = 0.0

    def run(self, samples: int, rates: dict[int, int], tenure: tuple[int, int] = (1, 1), busy: float = 0.0) -> None:
        for _ in range(samples):
            for group_id, rate in rates.items():
                total = self.totals[group_id] = self.totals.get(group_id, 0) + rate * WORK_PER_GET // 2
                self.sample_range(group_id, tenure, (total, total // 4), 0.5)
            self.busy_total += busy / 2
            self.sample_node(self.busy_total, 0.5)


@pytest.mark.parametrize("tenure", [(2, 1), (1, 2)], ids=["new term", "split"])
def test_work_is_accurate_one_second_after_a_change(tenure: tuple[int, int]) -> None:
    meter = Meter()
    meter.run(2, {1: 1000})
    assert meter.work(1) == (1000, 250)
    meter.run(2, {1: 200}, tenure)
    assert meter.work(1) == (200, 50)


def test_only_large_changes_are_reported_and_an_idle_range_is_forgotten() -> None:
    meter = Meter()
    meter.run(20, {1: 1000})
    assert not meter.has_changed(1, (970, 240))
    assert meter.has_changed(1, (900, 225)) and meter.has_changed(1, (1000, 100)) and meter.has_changed(1, (0, 0))
    meter.run(60, {1: 0})
    assert meter.has_changed(1, (6, 0)) and not meter.active


def test_follower_has_no_work_to_report() -> None:
    meter = Meter()
    meter.run(4, {1: 1000})
    meter.run(1, {1: 0}, tenure=(0, 1))
    assert meter.work(1) == (0, 0)


def test_many_small_ranges_are_reported_as_one_sum() -> None:
    meter = Meter()
    meter.run(3, {1: 1000} | dict.fromkeys(range(2, 202), 20))
    assert [group_id for group_id in range(1, 202) if meter.work(group_id)[0]] == [1]
    assert meter.minor_work == pytest.approx(200 * 20 * 1.5, abs=1)


@pytest.mark.parametrize(("busy", "percent"), [(0.3, 30), (4.0, 100)])
def test_busy_fraction_is_averaged_and_at_most_one(busy: float, percent: int) -> None:
    meter = Meter()
    meter.run(1, {}, busy=busy)
    assert meter.busy_percent < percent / 2
    meter.run(40, {}, busy=busy)
    assert meter.busy_percent == percent
