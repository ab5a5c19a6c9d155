"""Tests of the cost of a scheduling round, measured in executed lines of Python instead of time."""

import random

import pytest

from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.policy import schedule
from tests.ranges.support.scheduler_harness import SchedulerHarness
from tests.work import lines_of


def stable_cluster(ranges: int, size: int) -> SchedulerHarness:
    """Return a stable cluster of 24 nodes, half of which share hosts in pairs.

    The ranges are adjacent and idle, and are spread over as many placements as possible.
    """
    harness = SchedulerHarness(
        24, ClusterSettings(merge_bytes=16 << 20), tuple(f"h{node // 2}" for node in range(12)) + ("",) * 12
    )
    rng = random.Random(7)
    for group in range(1, ranges + 1):
        voters = rng.sample(range(12), 3)
        harness.add_range(group, *(1 + (2 * each if each < 6 else 6 + each) for each in voters), size=size)
        harness.cluster_view.set_left_neighbor(group, group - 1)
    harness.next_group_id = ranges + 1
    while operators := schedule(harness.cluster_view):
        for operator in operators:
            harness.execute(operator)
    return harness


@pytest.mark.sampled(every=2)
@pytest.mark.extended
@pytest.mark.parametrize("size", [1 << 20, 12 << 20])
def test_idle_round_cost_is_independent_of_range_count(size: int) -> None:
    """A round examines neither the pairs that are not idle yet, nor idle pairs that are too large to merge."""

    def cost(ranges: int) -> int:
        harness = stable_cluster(ranges, size)
        harness.cluster_view.update_nodes(harness.cluster_view.nodes, MERGE_IDLE_SECONDS - 1 if size < 8 << 20 else 1e9)

        def idle_round() -> None:
            harness.cluster_view.update_nodes(dict(harness.cluster_view.nodes), harness.cluster_view.now)
            assert schedule(harness.cluster_view) == {}

        idle_round()
        return lines_of(idle_round)

    few, many = cost(60), cost(400)
    assert many < few * 1.6, (
        "the cost may grow with the pairs of nodes that share a range, which are bounded, but not with the ranges"
    )


@pytest.mark.long
def test_idle_round_cost_is_independent_of_range_count_during_drain() -> None:
    def cost(ranges: int) -> int:
        harness = stable_cluster(ranges, 12 << 20)
        harness.set_state(1, "draining")
        assert harness.leader_counts()[1]
        while operators := schedule(harness.cluster_view):
            for operator in operators:
                harness.execute(operator)
        assert not harness.leader_counts()[1] and harness.replica_counts()[1]
        return lines_of(lambda: schedule(harness.cluster_view))

    assert cost(1600) < cost(240) * 1.6, "with fewer ranges, the cost still grows with the number of placements"


def test_round_cost_depends_only_on_what_changed() -> None:
    """After a report about one range out of 400, no other range is examined."""
    harness = stable_cluster(400, 12 << 20)
    schedule(harness.cluster_view)
    idle_cost = lines_of(lambda: schedule(harness.cluster_view))
    stats = harness.cluster_view.stats(7)
    harness.cluster_view.update_stats(7, stats._replace(size=13 << 20))
    assert lines_of(lambda: schedule(harness.cluster_view)) <= idle_cost + 50


def test_round_examines_placements_instead_of_ranges() -> None:
    """Many ranges in a few placements cost no more than a few ranges do."""

    def cost(ranges: int) -> int:
        harness = SchedulerHarness(6)
        for leader in range(1, 7):
            voters = (1, 2, 3) if leader <= 3 else (4, 5, 6)
            harness.add_ranges(ranges, *voters, leader=leader)
        return lines_of(lambda: schedule(harness.cluster_view))

    assert cost(1000) <= cost(10) + 20
