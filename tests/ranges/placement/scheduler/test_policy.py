"""Tests of the individual scheduling rules and the operator budget."""

import pytest

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import (
    HEAVY_RANGE_COST,
    LEADER_TRANSFERS_MAX,
    LIGHT_RANGE_BYTES,
    OPERATOR_BUDGET,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, SplitByLoad, SplitBySize
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.projection import desired_voter_count
from argosy.ranges.placement.scheduler.range_info import RangeStats
from tests.ranges.support.scheduler_harness import SchedulerHarness


def describe(operators: object) -> list[str]:
    return [str(operator) for operator in operators]  # type: ignore[attr-defined]


# -- replication factor ----------------------------------------------------------------------------------------------


def test_groups_have_one_voter_until_there_are_three_nodes() -> None:
    harness = SchedulerHarness(1)
    harness.add_range(0, 1)
    harness.add_range(1, 1)
    assert harness.run_until_stable() == []
    harness.set_node(2)
    assert harness.run_until_stable() == []
    harness.set_node(3)
    assert describe(harness.step()) == ["g0 on n1 n2 n3", "g1 on n1 n2 n3"]


def test_desired_voter_count_is_odd_and_survives_node_loss() -> None:
    assert [desired_voter_count(5, nodes, 1) for nodes in range(1, 8)] == [1, 1, 3, 3, 5, 5, 5]
    assert [desired_voter_count(3, 2, voters) for voters in (1, 2, 3, 4)] == [1, 1, 3, 3]


def test_no_second_voter_is_added_while_third_node_is_suspect() -> None:
    harness = SchedulerHarness(3)
    harness.set_node(3, silent_seconds=10)
    harness.add_range(1, 1)
    assert harness.run_until_stable() == []


def test_replicas_follow_a_changed_replication_factor() -> None:
    harness = SchedulerHarness(5)
    harness.add_range(1, 1, 2, 3)
    harness.cluster_view.update_settings(ClusterSettings(replicas=5))
    assert describe(harness.step()) == ["g1 on n1 n2 n3 n4 n5"]
    harness.cluster_view.update_settings(ClusterSettings(replicas=3))
    (operator,) = harness.step()
    assert isinstance(operator, ChangeReplicas)
    assert len(operator.voters) == 3
    assert 1 in operator.voters, "the leader stays"


# -- repair ----------------------------------------------------------------------------------------------------------


def test_policy_replaces_dead_node() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(0, 1, 2, 3)
    harness.add_range(1, 1, 2, 3)
    harness.add_range(2, 2, 3, 4)
    harness.kill(3)
    assert describe(harness.step()) == ["g0 on n1 n2 n4", "g1 on n1 n2 n4", "g2 on n1 n2 n4"]
    harness.run_until_stable()
    assert harness.replica_counts()[3] == 0


def test_node_is_replaced_only_after_the_dead_timeout() -> None:
    harness = SchedulerHarness(4, ClusterSettings(dead_milliseconds=5000))
    harness.add_range(1, 1, 2, 3)
    harness.set_node(3, silent_seconds=4.9)
    assert harness.run_until_stable() == []
    harness.set_node(3, silent_seconds=5.0)
    assert describe(harness.step()) == ["g1 on n1 n2 n4"]


def test_dead_node_stays_a_member_without_a_replacement() -> None:
    harness = SchedulerHarness(3)
    harness.add_range(0, 1, 2, 3)
    harness.add_ranges(5, 1, 2, 3)
    harness.kill(3)
    assert not [operator for operator in harness.run_until_stable() if isinstance(operator, ChangeReplicas)]


def test_a_range_without_a_live_majority_is_left_alone() -> None:
    harness = SchedulerHarness(6)
    harness.add_range(1, 1, 2, 3)
    harness.kill(2)
    harness.kill(3)
    assert harness.run_until_stable() == []


def test_range_closest_to_losing_quorum_is_repaired_first() -> None:
    harness = SchedulerHarness(7, ClusterSettings(replicas=5))
    harness.add_range(1, 1, 2, 3, 4, 6)
    harness.add_range(2, 1, 2, 4, 6, 7)
    harness.kill(6)
    harness.kill(7)
    assert describe(harness.step())[:2] == ["g2 on n1 n2 n3 n4 n5", "g1 on n1 n2 n3 n4 n5"]


@pytest.mark.parametrize(("nodes", "replicas", "leaver"), [(2, 3, 1), (4, 5, 3)])
def test_a_leaving_node_is_emptied_although_another_joins(nodes: int, replicas: int, leaver: int) -> None:
    """The new node raises the desired number of replicas, but the leaving node must not keep any of them."""
    harness = SchedulerHarness(nodes, ClusterSettings(replicas=replicas))
    harness.add_ranges(6, *range(1, nodes))
    harness.run_until_stable()
    harness.set_state(leaver, "leaving")
    harness.set_node(nodes + 1)
    harness.run_until_stable()
    assert not harness.replica_counts()[leaver]


def test_a_leaving_node_is_emptied() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(0, 1, 2, 3)
    harness.add_ranges(4, 1, 2, 3)
    harness.set_state(1, "leaving")
    harness.run_until_stable()
    assert harness.replica_counts()[1] == 0
    assert harness.cluster_view.placement(PD_GROUP_ID) == Placement((2, 3, 4), (), 2)


def test_nothing_moves_to_a_node_with_a_full_disk() -> None:
    harness = SchedulerHarness(5)
    harness.add_range(1, 1, 2, 3)
    harness.set_node(4, write_stall_reason="node 4 takes no writes: its disk is full")
    harness.kill(3)
    assert describe(harness.step()) == ["g1 on n1 n2 n5"]


def test_nothing_moves_to_a_suspect_node() -> None:
    harness = SchedulerHarness(5)
    harness.add_range(1, 1, 2, 3)
    harness.set_node(4, silent_seconds=3.5)
    harness.kill(3)
    assert describe(harness.step()) == ["g1 on n1 n2 n5"]


def test_leftover_learner_is_promoted_to_replace_a_dead_voter() -> None:
    harness = SchedulerHarness(5)
    harness.add_range(1, 1, 2, 3, learners=(5,))
    harness.kill(3)
    assert describe(harness.step()) == ["g1 on n1 n2 n5"]


def test_unneeded_leftover_learner_is_removed() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(1, 1, 2, 3, learners=(4,))
    assert describe(harness.step()) == ["g1 on n1 n2 n3"]


def test_a_group_with_too_many_voters_keeps_its_leader() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(1, 1, 2, 3, 4, leader=4)
    (operator,) = harness.step()
    assert isinstance(operator, ChangeReplicas)
    assert 4 in operator.voters


# -- hosts -----------------------------------------------------------------------------------------------------------


def test_replicas_that_share_a_host_are_separated() -> None:
    harness = SchedulerHarness(4, hosts=("a", "a", "b", "c"))
    harness.add_range(1, 1, 2, 3)
    (operator,) = harness.step()
    assert isinstance(operator, ChangeReplicas)
    assert {3, 4} < set(operator.voters)
    assert harness.run_until_stable() == []


def test_new_replicas_go_to_distinct_hosts() -> None:
    harness = SchedulerHarness(6, hosts=("a", "a", "b", "b", "c", "c"))
    harness.add_ranges(12, 1)
    harness.run_until_stable()
    for placement in harness.cluster_view.groups_by_placement:
        assert len({(node - 1) // 2 for node in placement.voters}) == 3
    assert set(harness.replica_counts().values()) == {6}


def test_a_host_is_shared_only_if_there_is_no_other() -> None:
    harness = SchedulerHarness(3, hosts=("a", "a", "b"))
    harness.add_range(1, 1)
    assert describe(harness.run_until_stable()) == ["g1 on n1 n2 n3"]


def test_balancing_never_puts_two_replicas_on_one_host() -> None:
    harness = SchedulerHarness(4, hosts=("a", "b", "c", "c"))
    harness.add_ranges(20, 1, 2, 3)
    harness.run_until_stable()
    for placement in harness.cluster_view.groups_by_placement:
        assert not {3, 4} <= set(placement.voters)
    counts = harness.replica_counts()
    assert abs(counts[3] - counts[4]) <= 1


@pytest.mark.parametrize("hosts", [("a", "b", "c", "d"), ("a", "a", "b", "c")])
def test_no_balancing_or_diversifying_while_a_replica_is_suspect(hosts: tuple[str, ...]) -> None:
    """From the first step of such a move, the group would also depend on the new replica."""
    harness = SchedulerHarness(4, hosts=hosts)
    harness.add_ranges(20, 1, 2, 3)
    harness.set_node(3, hosts[2], silent_seconds=10)
    assert not [operator for operator in harness.step() if isinstance(operator, ChangeReplicas)]
    harness.set_node(3, hosts[2], silent_seconds=0)
    assert [operator for operator in harness.step() if isinstance(operator, ChangeReplicas)]


# -- splits ----------------------------------------------------------------------------------------------------------


def test_a_large_range_is_split_until_no_part_is_large() -> None:
    harness = SchedulerHarness(3, ClusterSettings(split_bytes=100))
    harness.add_range(0, 1, 2, 3)
    harness.next_group_id = 2
    harness.add_range(1, 1, 2, 3, size=799)
    operators = harness.run_until_stable()
    assert operators[0] == SplitBySize(1)
    assert len(harness.cluster_view) == 1 + 8
    assert all(harness.cluster_view.stats(group).size <= 100 for group in range(1, 9))


def test_hot_range_is_split_only_if_split_load_is_set() -> None:
    harness = SchedulerHarness(1, ClusterSettings(replicas=1))
    harness.add_range(1, 1)
    harness.cluster_view.update_stats(1, RangeStats(9, 1, 10, 5000))
    assert harness.step() == ()
    harness.cluster_view.update_settings(ClusterSettings(replicas=1, split_load=1000))
    assert tuple(schedule(harness.cluster_view)) == (SplitByLoad(1),)


def test_unsplittable_hot_ranges_do_not_starve_the_others() -> None:
    harness = SchedulerHarness(1, ClusterSettings(replicas=1, split_load=1000))
    harness.add_ranges(10, 1)
    for group in range(1, 11):
        harness.cluster_view.update_stats(group, RangeStats(2, 1, 0, 1500))
    scheduled = set()
    for _ in range(10):
        for operator in schedule(harness.cluster_view):
            scheduled.add(operator.group_id)
            harness.cluster_view.begin_operator(operator.group_id, None)
            harness.cluster_view.end_operator(operator.group_id, done=False)
            harness.cluster_view.release(operator.group_id)
    assert scheduled == set(range(1, 11))


def test_placement_driver_is_never_split() -> None:
    harness = SchedulerHarness(1, ClusterSettings(replicas=1, split_bytes=10))
    harness.add_range(0, 1, size=1000)
    assert harness.step() == ()


# -- balancing -------------------------------------------------------------------------------------------------------


def test_policy_spreads_ranges() -> None:
    harness = SchedulerHarness(7)
    harness.add_ranges(70, 1, 2, 3)
    operators = [operator for operator in harness.run_until_stable() if isinstance(operator, ChangeReplicas)]
    counts = harness.replica_counts()
    assert max(counts.values()) - min(counts.values()) <= 2
    assert len(operators) <= 4 * 30 + 10, "there are hardly more operators than replicas that had to move"


@pytest.mark.parametrize("replicas", [3, 5])
def test_fourth_node_gets_its_share_even_with_replication_factor_five(replicas: int) -> None:
    harness = SchedulerHarness(4, ClusterSettings(replicas=replicas))
    harness.add_ranges(40, 1, 2, 3)
    harness.run_until_stable()
    assert harness.replica_counts() == {1: 30, 2: 30, 3: 30, 4: 30}


def test_policy_balances_leaders() -> None:
    harness = SchedulerHarness(3)
    harness.add_ranges(30, 1, 2, 3)
    operators = harness.run_until_stable()
    assert all(isinstance(operator, MoveLeader) for operator in operators)
    assert harness.leader_counts() == {1: 10, 2: 10, 3: 10}
    assert len(operators) == 20


def test_a_node_that_comes_back_gets_its_share_again() -> None:
    harness = SchedulerHarness(5)
    harness.add_ranges(50, 1, 2, 3)
    harness.run_until_stable()
    harness.kill(2)
    harness.run_until_stable()
    assert harness.replica_counts()[2] == 0
    harness.set_node(2)
    harness.run_until_stable()
    assert harness.replica_counts()[2] >= 28
    assert harness.leader_counts()[2] >= 8


def test_small_differences_move_nothing() -> None:
    harness = SchedulerHarness(3, ClusterSettings(replicas=1))
    harness.add_ranges(100, 1)
    harness.add_ranges(104, 2)
    harness.add_ranges(102, 3)
    assert harness.run_until_stable() == []


def test_nothing_is_spread_before_there_are_three_nodes() -> None:
    harness = SchedulerHarness(2)
    harness.add_ranges(10, 1)
    assert harness.run_until_stable() == []


def test_pd_replica_does_not_count_for_balancing() -> None:
    harness = SchedulerHarness(3, ClusterSettings(replicas=1))
    harness.add_range(0, 1)
    harness.add_range(1, 2)
    harness.add_range(2, 3)
    assert harness.run_until_stable() == []


def test_scatter_width_stays_bounded() -> None:
    harness = SchedulerHarness(30)
    harness.add_ranges(150, 1)
    harness.run_until_stable()
    max_partners = max(len(partners) for partners in harness.partners().values())
    assert max_partners <= 24
    counts = harness.replica_counts()
    assert max(counts.values()) - min(counts.values()) <= 3


# -- running operators and budgets -----------------------------------------------------------------------------------


def test_running_operator_counts_as_done_and_reserves_its_range() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(1, 1, 2, 3)
    harness.kill(3)
    (operator,) = schedule(harness.cluster_view)
    harness.cluster_view.begin_operator(1, Placement((1, 2, 4), (), 1))
    assert schedule(harness.cluster_view) == {}
    assert harness.cluster_view.groups_by_placement == {Placement((1, 2, 4), (), 1): {1}}
    harness.cluster_view.check()
    harness.cluster_view.end_operator(1, done=False)
    assert schedule(harness.cluster_view) == {}, "the range is in its cooldown"
    assert harness.cluster_view.groups_by_placement == {Placement((1, 2, 3), (), 1): {1}}, (
        "a failed operator must not count as done"
    )
    harness.cluster_view.check()
    harness.cluster_view.release(1)
    assert tuple(schedule(harness.cluster_view)) == (operator,)
    harness.cluster_view.check()


@pytest.mark.parametrize(("size", "weight"), [(LIGHT_RANGE_BYTES, 1), (LIGHT_RANGE_BYTES + 1, HEAVY_RANGE_COST)])
def test_budget_allows_many_light_operators_but_few_heavy_ones(size: int, weight: int) -> None:
    harness = SchedulerHarness(4)
    harness.add_ranges(100, 1, 2, 3, size=size)
    harness.kill(3)
    assert (
        len([operator for operator in schedule(harness.cluster_view) if isinstance(operator, ChangeReplicas)])
        == OPERATOR_BUDGET // weight
    )
    for group in range(1, 6):
        harness.cluster_view.begin_operator(group, None)
    assert (
        len([operator for operator in schedule(harness.cluster_view) if isinstance(operator, ChangeReplicas)])
        == OPERATOR_BUDGET // weight - 5
    )


@pytest.mark.parametrize(("size", "weight"), [(LIGHT_RANGE_BYTES, 1), (LIGHT_RANGE_BYTES + 1, HEAVY_RANGE_COST)])
def test_balancing_leaves_half_of_the_budget_for_urgent_work(size: int, weight: int) -> None:
    harness = SchedulerHarness(4)
    harness.add_ranges(100, 1, 2, 3, size=size)
    assert (
        len([operator for operator in schedule(harness.cluster_view) if isinstance(operator, ChangeReplicas)])
        == OPERATOR_BUDGET // 2 // weight
    )


def test_scheduling_does_not_modify_the_cluster_view() -> None:
    harness = SchedulerHarness(5)
    harness.add_ranges(40, 1, 2, 3)
    placements = {placement: set(groups) for placement, groups in harness.cluster_view.groups_by_placement.items()}
    assert schedule(harness.cluster_view) == schedule(harness.cluster_view)
    assert harness.cluster_view.groups_by_placement == placements


def test_leader_transfers_per_round_are_limited() -> None:
    harness = SchedulerHarness(3)
    harness.add_ranges(500, 1, 2, 3)
    assert len(schedule(harness.cluster_view)) == LEADER_TRANSFERS_MAX


def test_balancing_parts_neighbors_without_further_transfers() -> None:
    harness = SchedulerHarness(3)
    for group_id in range(1, 9):
        harness.add_range(group_id, 1, 2, 3)
        harness.cluster_view.set_left_neighbor(group_id, group_id - 1)
    assert len(harness.run_until_stable()) == 5
    leaders = [harness.cluster_view.stats(each).leader for each in range(1, 9)]
    assert all(leaders[each] != leaders[each + 1] for each in range(7))


def test_leaders_of_a_split_are_even_if_its_requests_arrive_in_separate_rounds(monkeypatch) -> None:
    monkeypatch.setattr("argosy.ranges.placement.scheduler.policy.LEADER_TOLERANCE_PERCENT", 1000)
    harness = SchedulerHarness(3)
    view = harness.cluster_view
    for group_id in range(1, 10):
        harness.add_range(group_id, 1, 2, 3)
        view.set_left_neighbor(group_id, group_id - 1)
    for group_id in range(2, 10):
        view.set_kept(group_id, True)
        view.unspread[group_id] = []
        harness.step()
    assert [view.stats(each).leader for each in range(1, 10)] == [1, 2, 3] * 3
