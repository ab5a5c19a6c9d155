"""What a decision costs: counted in lines of Python that run, not in time."""

import random

import pytest

from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.policy import schedule
from tests.ranges.support.scheduler_harness import SchedulerHarness
from tests.work import lines_of


def settled(ranges: int, size: int) -> SchedulerHarness:
    """24 nodes, half of them two to a host; ranges in as many placements as there can be, each of whose neighbours
    is cold; nothing to do."""
    toy = SchedulerHarness(
        24, ClusterSettings(merge_bytes=16 << 20), tuple(f"h{node // 2}" for node in range(12)) + ("",) * 12
    )
    chance = random.Random(7)
    for group in range(1, ranges + 1):
        voters = chance.sample(range(12), 3)
        toy.add_range(group, *(1 + (2 * each if each < 6 else 6 + each) for each in voters), size=size)
        toy.cluster_view.set_left_neighbor(group, group - 1)
    toy.next_group_id = ranges + 1
    while moves := schedule(toy.cluster_view):
        for move in moves:
            toy.execute(move)
    return toy


@pytest.mark.parametrize("size", [1 << 20, 12 << 20])
def test_a_quiet_decision_costs_the_same_for_few_ranges_and_placements_as_for_many(size: int) -> None:
    """Neither those that will be cold are looked at, nor those that are cold and too large together."""

    def cost(ranges: int) -> int:
        toy = settled(ranges, size)
        toy.cluster_view.update_nodes(toy.cluster_view.nodes, MERGE_IDLE_SECONDS - 1 if size < 8 << 20 else 1e9)

        def quiet() -> None:
            toy.cluster_view.update_nodes(dict(toy.cluster_view.nodes), toy.cluster_view.now)
            assert schedule(toy.cluster_view) == ()

        quiet()
        return lines_of(quiet)

    few, many = cost(60), cost(400)
    assert many < few * 1.6, (
        "not with the number of ranges; pairs of nodes that share one are more, but they have an end"
    )


def test_a_quiet_decision_costs_no_more_for_many_ranges_while_a_node_drains() -> None:
    def cost(ranges: int) -> int:
        toy = settled(ranges, 12 << 20)
        toy.set_state(1, "draining")
        assert toy.leader_counts()[1]
        while moves := schedule(toy.cluster_view):
            for move in moves:
                toy.execute(move)
        assert not toy.leader_counts()[1] and toy.replica_counts()[1]
        return lines_of(lambda: schedule(toy.cluster_view))

    assert cost(400) < cost(60) * 1.6


def test_what_a_decision_costs_follows_what_changed() -> None:
    """After a report about one range of 400, no other is looked at."""
    toy = settled(400, 12 << 20)
    schedule(toy.cluster_view)
    quiet = lines_of(lambda: schedule(toy.cluster_view))
    facts = toy.cluster_view.stats(7)
    toy.cluster_view.update_stats(7, facts._replace(size=13 << 20))
    assert lines_of(lambda: schedule(toy.cluster_view)) <= quiet + 50


def test_a_decision_looks_at_placements_not_at_ranges() -> None:
    """Many ranges in a few placements cost no more than few."""

    def cost(ranges: int) -> int:
        toy = SchedulerHarness(6)
        for leader in range(1, 7):
            voters = (1, 2, 3) if leader <= 3 else (4, 5, 6)
            toy.add_ranges(ranges, *voters, leader=leader)
        return lines_of(lambda: schedule(toy.cluster_view))

    assert cost(1000) <= cost(10) + 20
