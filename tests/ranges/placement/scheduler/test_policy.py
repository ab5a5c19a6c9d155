import pytest

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import (
    HEAVY_RANGE_COST,
    LEADER_TRANSFERS_MAX,
    LIGHT_RANGE_BYTES,
    OPERATOR_BUDGET,
    SCATTER_WIDTH,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, SplitByLoad, SplitBySize
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.projection import desired_voter_count
from argosy.ranges.placement.scheduler.range_info import RangeStats
from tests.ranges.support.scheduler_harness import SchedulerHarness


def told(moves: object) -> list[str]:
    return [str(move) for move in moves]  # type: ignore[attr-defined]


# -- growing ---------------------------------------------------------------------------------------------------------


def test_groups_have_one_voter_until_three_nodes_are_there() -> None:
    toy = SchedulerHarness(1)
    toy.add_range(0, 1)
    toy.add_range(1, 1)
    assert toy.run_until_stable() == []
    toy.set_node(2)
    assert toy.run_until_stable() == []
    toy.set_node(3)
    assert told(toy.step()) == ["g0 on n1 n2 n3", "g1 on n1 n2 n3"]


def test_wanted_voters_are_odd_and_never_fewer_because_nodes_were_lost() -> None:
    assert [desired_voter_count(5, nodes, 1) for nodes in range(1, 8)] == [1, 1, 3, 3, 5, 5, 5]
    assert [desired_voter_count(3, 2, voters) for voters in (1, 2, 3, 4)] == [1, 1, 3, 3]


def test_two_voters_are_never_ordered_where_a_third_node_is_silent() -> None:
    toy = SchedulerHarness(3)
    toy.set_node(3, silent_seconds=10)
    toy.add_range(1, 1)
    assert toy.run_until_stable() == []


def test_rules_may_ask_for_more_and_for_fewer_replicas() -> None:
    toy = SchedulerHarness(5)
    toy.add_range(1, 1, 2, 3)
    toy.cluster_view.update_settings(ClusterSettings(replicas=5))
    assert told(toy.step()) == ["g1 on n1 n2 n3 n4 n5"]
    toy.cluster_view.update_settings(ClusterSettings(replicas=3))
    (move,) = toy.step()
    assert isinstance(move, ChangeReplicas)
    assert len(move.voters) == 3
    assert 1 in move.voters, "the leader stays"


# -- repair ----------------------------------------------------------------------------------------------------------


def test_policy_replaces_dead_node() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(0, 1, 2, 3)
    toy.add_range(1, 1, 2, 3)
    toy.add_range(2, 2, 3, 4)
    toy.kill(3)
    assert told(toy.step()) == ["g0 on n1 n2 n4", "g1 on n1 n2 n4", "g2 on n1 n2 n4"]
    toy.run_until_stable()
    assert toy.replica_counts()[3] == 0


def test_a_node_is_dead_only_after_its_grace() -> None:
    toy = SchedulerHarness(4, ClusterSettings(dead_milliseconds=5000))
    toy.add_range(1, 1, 2, 3)
    toy.set_node(3, silent_seconds=4.9)
    assert toy.run_until_stable() == []
    toy.set_node(3, silent_seconds=5.0)
    assert told(toy.step()) == ["g1 on n1 n2 n4"]


def test_a_dead_node_stays_a_member_where_there_is_no_other_node() -> None:
    toy = SchedulerHarness(3)
    toy.add_range(0, 1, 2, 3)
    toy.add_ranges(5, 1, 2, 3)
    toy.kill(3)
    assert not [move for move in toy.run_until_stable() if isinstance(move, ChangeReplicas)]


def test_a_range_without_a_live_majority_is_left_alone() -> None:
    toy = SchedulerHarness(6)
    toy.add_range(1, 1, 2, 3)
    toy.kill(2)
    toy.kill(3)
    assert toy.run_until_stable() == []


def test_the_range_that_one_more_death_would_stop_is_repaired_first() -> None:
    toy = SchedulerHarness(7, ClusterSettings(replicas=5))
    toy.add_range(1, 1, 2, 3, 4, 6)
    toy.add_range(2, 1, 2, 4, 6, 7)
    toy.kill(6)
    toy.kill(7)
    assert told(toy.step())[:2] == ["g2 on n1 n2 n3 n4 n5", "g1 on n1 n2 n3 n4 n5"]


@pytest.mark.parametrize(("nodes", "replicas", "leaver"), [(2, 3, 1), (4, 5, 3)])
def test_a_leaving_node_is_emptied_although_another_joins(nodes: int, replicas: int, leaver: int) -> None:
    """More nodes, more replicas: none of them may be its own."""
    toy = SchedulerHarness(nodes, ClusterSettings(replicas=replicas))
    toy.add_ranges(6, *range(1, nodes))
    toy.run_until_stable()
    toy.set_state(leaver, "leaving")
    toy.set_node(nodes + 1)
    toy.run_until_stable()
    assert not toy.replica_counts()[leaver]


def test_a_leaving_node_is_emptied() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(0, 1, 2, 3)
    toy.add_ranges(4, 1, 2, 3)
    toy.set_state(1, "leaving")
    toy.run_until_stable()
    assert toy.replica_counts()[1] == 0
    assert toy.cluster_view.placement(PD_GROUP_ID) == Placement((2, 3, 4), (), 2)


def test_nothing_moves_to_a_node_without_room() -> None:
    toy = SchedulerHarness(5)
    toy.add_range(1, 1, 2, 3)
    toy.set_node(4, write_stall_reason="node 4 takes no writes: its disk is full")
    toy.kill(3)
    assert told(toy.step()) == ["g1 on n1 n2 n5"]


def test_nothing_moves_to_a_node_that_has_just_fallen_silent() -> None:
    toy = SchedulerHarness(5)
    toy.add_range(1, 1, 2, 3)
    toy.set_node(4, silent_seconds=3.5)
    toy.kill(3)
    assert told(toy.step()) == ["g1 on n1 n2 n5"]


def test_a_learner_left_over_becomes_the_voter_that_is_missing() -> None:
    toy = SchedulerHarness(5)
    toy.add_range(1, 1, 2, 3, learners=(5,))
    toy.kill(3)
    assert told(toy.step()) == ["g1 on n1 n2 n5"]


def test_a_learner_left_over_that_nobody_needs_goes() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(1, 1, 2, 3, learners=(4,))
    assert told(toy.step()) == ["g1 on n1 n2 n3"]


def test_a_group_with_too_many_voters_keeps_its_leader() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(1, 1, 2, 3, 4, leader=4)
    (move,) = toy.step()
    assert isinstance(move, ChangeReplicas)
    assert 4 in move.voters


# -- hosts -----------------------------------------------------------------------------------------------------------


def test_replicas_that_share_a_host_part() -> None:
    toy = SchedulerHarness(4, hosts=("a", "a", "b", "c"))
    toy.add_range(1, 1, 2, 3)
    (move,) = toy.step()
    assert isinstance(move, ChangeReplicas)
    assert {3, 4} < set(move.voters)
    assert toy.run_until_stable() == []


def test_new_replicas_go_to_hosts_of_their_own() -> None:
    toy = SchedulerHarness(6, hosts=("a", "a", "b", "b", "c", "c"))
    toy.add_ranges(12, 1)
    toy.run_until_stable()
    for cell in toy.cluster_view.groups_by_placement:
        assert len({(node - 1) // 2 for node in cell.voters}) == 3
    assert set(toy.replica_counts().values()) == {6}


def test_a_host_is_shared_only_if_there_is_no_other() -> None:
    toy = SchedulerHarness(3, hosts=("a", "a", "b"))
    toy.add_range(1, 1)
    assert told(toy.run_until_stable()) == ["g1 on n1 n2 n3"]


def test_evenness_never_crowds_a_host() -> None:
    toy = SchedulerHarness(4, hosts=("a", "b", "c", "c"))
    toy.add_ranges(20, 1, 2, 3)
    toy.run_until_stable()
    for cell in toy.cluster_view.groups_by_placement:
        assert not {3, 4} <= set(cell.voters)
    counts = toy.replica_counts()
    assert abs(counts[3] - counts[4]) <= 1


@pytest.mark.parametrize("hosts", [("a", "b", "c", "d"), ("a", "a", "b", "c")])
def test_nothing_moves_for_evenness_or_hosts_while_a_replica_is_missing(hosts: tuple[str, ...]) -> None:
    """It would make the group depend on the newcomer, too, from the first step of the move on."""
    toy = SchedulerHarness(4, hosts=hosts)
    toy.add_ranges(20, 1, 2, 3)
    toy.set_node(3, hosts[2], silent_seconds=10)
    assert not [move for move in toy.step() if isinstance(move, ChangeReplicas)]
    toy.set_node(3, hosts[2], silent_seconds=0)
    assert [move for move in toy.step() if isinstance(move, ChangeReplicas)]


# -- splits ----------------------------------------------------------------------------------------------------------


def test_a_large_range_is_split_until_no_part_is_large() -> None:
    toy = SchedulerHarness(3, ClusterSettings(split_bytes=100))
    toy.add_range(0, 1, 2, 3)
    toy.next_group_id = 2
    toy.add_range(1, 1, 2, 3, size=799)
    moves = toy.run_until_stable()
    assert moves[0] == SplitBySize(1)
    assert len(toy.cluster_view) == 1 + 8
    assert all(toy.cluster_view.stats(group).size <= 100 for group in range(1, 9))


def test_a_busy_range_is_split_only_if_rules_say_so() -> None:
    toy = SchedulerHarness(1, ClusterSettings(replicas=1))
    toy.add_range(1, 1)
    toy.cluster_view.update_stats(1, RangeStats(9, 1, 10, 5000))
    assert toy.step() == ()
    toy.cluster_view.update_settings(ClusterSettings(replicas=1, split_load=1000))
    assert schedule(toy.cluster_view) == (SplitByLoad(1),)


def test_each_busy_range_has_its_turn_though_others_cannot_be_split() -> None:
    toy = SchedulerHarness(1, ClusterSettings(replicas=1, split_load=1000))
    toy.add_ranges(10, 1)
    for group in range(1, 11):
        toy.cluster_view.update_stats(group, RangeStats(2, 1, 0, 1500))
    asked = set()
    for _ in range(10):
        for move in schedule(toy.cluster_view):
            asked.add(move.group_id)
            toy.cluster_view.begin_operator(move.group_id, None)
            toy.cluster_view.end_operator(move.group_id, done=False)
            toy.cluster_view.release(move.group_id)
    assert asked == set(range(1, 11))


def test_group_zero_is_never_split() -> None:
    toy = SchedulerHarness(1, ClusterSettings(replicas=1, split_bytes=10))
    toy.add_range(0, 1, size=1000)
    assert toy.step() == ()


# -- evenness --------------------------------------------------------------------------------------------------------


def test_policy_spreads_ranges() -> None:
    toy = SchedulerHarness(7)
    toy.add_ranges(70, 1, 2, 3)
    moves = [move for move in toy.run_until_stable() if isinstance(move, ChangeReplicas)]
    counts = toy.replica_counts()
    assert max(counts.values()) - min(counts.values()) <= 2
    assert len(moves) <= 4 * 30 + 10, "hardly more moves than replicas that had to move"


@pytest.mark.parametrize("replicas", [3, 5])
def test_a_fourth_node_gets_its_share_though_the_rules_ask_for_five(replicas: int) -> None:
    toy = SchedulerHarness(4, ClusterSettings(replicas=replicas))
    toy.add_ranges(40, 1, 2, 3)
    toy.run_until_stable()
    assert toy.replica_counts() == {1: 30, 2: 30, 3: 30, 4: 30}


def test_policy_balances_leaders() -> None:
    toy = SchedulerHarness(3)
    toy.add_ranges(30, 1, 2, 3)
    moves = toy.run_until_stable()
    assert all(isinstance(move, MoveLeader) for move in moves)
    assert toy.leader_counts() == {1: 10, 2: 10, 3: 10}
    assert len(moves) == 20


def test_a_node_that_comes_back_gets_its_share_again() -> None:
    toy = SchedulerHarness(5)
    toy.add_ranges(50, 1, 2, 3)
    toy.run_until_stable()
    toy.kill(2)
    toy.run_until_stable()
    assert toy.replica_counts()[2] == 0
    toy.set_node(2)
    toy.run_until_stable()
    assert toy.replica_counts()[2] >= 28
    assert toy.leader_counts()[2] >= 8


def test_small_differences_move_nothing() -> None:
    toy = SchedulerHarness(3, ClusterSettings(replicas=1))
    toy.add_ranges(100, 1)
    toy.add_ranges(104, 2)
    toy.add_ranges(102, 3)
    assert toy.run_until_stable() == []


def test_nothing_is_spread_before_there_are_three_nodes() -> None:
    toy = SchedulerHarness(2)
    toy.add_ranges(10, 1)
    assert toy.run_until_stable() == []


def test_group_zero_does_not_make_a_node_full() -> None:
    toy = SchedulerHarness(3, ClusterSettings(replicas=1))
    toy.add_range(0, 1)
    toy.add_range(1, 2)
    toy.add_range(2, 3)
    assert toy.run_until_stable() == []


def test_partners_stay_few() -> None:
    toy = SchedulerHarness(30)
    toy.add_ranges(150, 1)
    toy.run_until_stable()
    most = max(len(partners) for partners in toy.partners().values())
    assert most <= 3 * SCATTER_WIDTH
    counts = toy.replica_counts()
    assert max(counts.values()) - min(counts.values()) <= 3


# -- one order at a time ---------------------------------------------------------------------------------------------


def test_what_is_under_way_counts_as_done_and_is_left_alone() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(1, 1, 2, 3)
    toy.kill(3)
    (move,) = schedule(toy.cluster_view)
    toy.cluster_view.begin_operator(1, Placement((1, 2, 4), (), 1))
    assert schedule(toy.cluster_view) == ()
    assert toy.cluster_view.groups_by_placement == {Placement((1, 2, 4), (), 1): {1}}
    toy.cluster_view.check()
    toy.cluster_view.end_operator(1, done=False)
    assert schedule(toy.cluster_view) == (), "it rests"
    assert toy.cluster_view.groups_by_placement == {Placement((1, 2, 3), (), 1): {1}}, (
        "an order that failed counts for nothing"
    )
    toy.cluster_view.check()
    toy.cluster_view.release(1)
    assert schedule(toy.cluster_view) == (move,)
    toy.cluster_view.check()


@pytest.mark.parametrize(("size", "weight"), [(LIGHT_RANGE_BYTES, 1), (LIGHT_RANGE_BYTES + 1, HEAVY_RANGE_COST)])
def test_there_is_room_for_many_changes_of_light_ranges_and_for_few_of_heavy_ones(size: int, weight: int) -> None:
    toy = SchedulerHarness(4)
    toy.add_ranges(100, 1, 2, 3, size=size)
    toy.kill(3)
    assert (
        len([move for move in schedule(toy.cluster_view) if isinstance(move, ChangeReplicas)])
        == OPERATOR_BUDGET // weight
    )
    for group in range(1, 6):
        toy.cluster_view.begin_operator(group, None)
    assert (
        len([move for move in schedule(toy.cluster_view) if isinstance(move, ChangeReplicas)])
        == OPERATOR_BUDGET // weight - 5
    )


@pytest.mark.parametrize(("size", "weight"), [(LIGHT_RANGE_BYTES, 1), (LIGHT_RANGE_BYTES + 1, HEAVY_RANGE_COST)])
def test_evenness_leaves_half_of_the_room_to_what_is_urgent(size: int, weight: int) -> None:
    toy = SchedulerHarness(4)
    toy.add_ranges(100, 1, 2, 3, size=size)
    assert (
        len([move for move in schedule(toy.cluster_view) if isinstance(move, ChangeReplicas)])
        == OPERATOR_BUDGET // 2 // weight
    )


def test_deciding_changes_nothing() -> None:
    toy = SchedulerHarness(5)
    toy.add_ranges(40, 1, 2, 3)
    cells = {cell: set(groups) for cell, groups in toy.cluster_view.groups_by_placement.items()}
    assert schedule(toy.cluster_view) == schedule(toy.cluster_view)
    assert toy.cluster_view.groups_by_placement == cells


def test_leaders_moved_at_once_have_a_limit() -> None:
    toy = SchedulerHarness(3)
    toy.add_ranges(500, 1, 2, 3)
    assert len(schedule(toy.cluster_view)) == LEADER_TRANSFERS_MAX
