"""The order of the scheduler's goals (rules GO1 and GO4), and the reports that depend on placement rules."""

import pytest

from argosy.ranges.placement.scheduler.decommission_plan import plan_node_operation
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.obstacles import room_warnings
from argosy.ranges.placement.scheduler.policy import SCHEDULING_RULES, labelled_voters
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.topology import Policy
from tests.ranges.support.goal_checks import HEAVY, GoalCluster, competing_goals, full_preferred_node, shrinking_range

EU = Policy(required=(("region", "eu"),))


def two_regions(in_eu, *voters, policy=EU):
    """Return some nodes in eu and then three in us, with one range."""
    cluster = GoalCluster([("eu", zone) for zone in "abcd"[:in_eu]] + [("us", zone) for zone in "abc"])
    cluster.add_ranges(1, *voters, size=HEAVY)
    cluster.cluster_view.set_policy(1, policy)
    return cluster


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(12))
def test_generated_cluster_keeps_the_order_of_goals(seed):
    competing_goals(seed)


def test_rules_that_copy_run_in_the_order_of_their_reasons():
    ranks = [reason.rank for _, _, reason in SCHEDULING_RULES if reason not in (Reason.SPLIT_BYTES, Reason.SPLIT_LOAD)]
    assert ranks == sorted(ranks)


def test_one_repair_cancels_only_the_newest_copy():
    cluster = two_regions(4, 1, 2, 7, policy=Policy())
    cluster.add_ranges(8, 1, 5, 6, size=HEAVY)
    for group_id in range(2, 10):
        cluster.cluster_view.set_policy(group_id, EU)
    cluster.run_until_stable()
    cluster.change(7, state="leaving")
    cluster.step()
    assert cluster.cancelled == [9]
    assert cluster.cluster_view.copies[1] is Reason.REPAIR


def test_room_comes_before_a_preference():
    full_preferred_node(1)


def test_shrinking_range_drops_its_silent_voter_or_waits():
    shrinking_range(1)


@pytest.mark.parametrize(
    ("silent", "draining", "expected"),
    [((4,), (), (1, 2, 3)), ((4,), (3,), (1, 2, 3)), ((3,), (), None), ((), (2, 3), None), ((4, 5), (), None)],
)
def test_empty_range_moves_in_one_step_if_that_is_safe(silent, draining, expected):
    cluster = two_regions(3, 1, 4, 5)
    for node in silent:
        cluster.change(node, silent_seconds=10.0)
    for node in draining:
        cluster.change(node, state="draining")
    assert labelled_voters(ProjectedView(cluster.cluster_view), cluster.cluster_view.placement(1)) == expected


def test_second_decommission_must_not_strand_the_first():
    cluster = two_regions(4, 1, 2, 3)

    def refusal(node):
        return list(plan_node_operation(cluster.cluster_view, node, "decommission"))[-1].reason

    cluster.change(1, state="leaving")
    assert "could then not leave node 1" in refusal(4)
    assert not refusal(5)
    cluster.change(4, silent_seconds=1e6)
    assert not refusal(5), "a decommission that is stuck anyway holds up no other"


@pytest.mark.parametrize(("policy", "in_eu", "warns"), [(EU, 4, True), (Policy(), 4, False), (EU, 3, False)])
def test_warning_counts_only_the_room_that_a_repair_would_use(policy, in_eu, warns):
    cluster = two_regions(in_eu, 1, 2, 3, policy=policy)
    cluster.fill(4, room=1)
    assert any("no room to rebuild" in each for each in room_warnings(ProjectedView(cluster.cluster_view))) == warns


def test_empty_range_is_repaired_while_heavy_repairs_use_the_budget():
    cluster = GoalCluster([("eu", zone) for zone in "abcd"])
    cluster.add_ranges(20, 1, 2, 3, size=HEAVY)
    cluster.change(3, state="leaving")
    cluster.run_until_stable()
    cluster.add_ranges(1, 1, 2, 3, size=0)
    cluster.run_until_stable()
    cluster.check_no_repair_waits()
