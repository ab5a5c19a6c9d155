"""What a node's going would do, and that it is then done so."""

from collections import Counter

from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS, PLAN_OPERATORS_PER_STEP
from argosy.ranges.placement.protocol.decommission import TARGET_STATES, NodePlanResponse
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.decommission_plan import check_transition, plan_node_operation
from argosy.ranges.placement.scheduler.health import alive_nodes, spare_voters
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MergeRanges
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from tests.ranges.placement.scheduler.test_policy_convergence import toys
from tests.ranges.support.scheduler_harness import SchedulerHarness


def planned(toy: SchedulerHarness, node: int, order: str) -> NodePlanResponse:
    before = dict(toy.cluster_view.groups_by_placement)
    *steps, found = plan_node_operation(toy.cluster_view, node, order)
    assert not any(steps) and found is not None
    assert toy.cluster_view.groups_by_placement == before, "a plan changes nothing"
    return found


def even(nodes: int, ranges: int = 4, rules: ClusterSettings | None = None) -> SchedulerHarness:
    toy = SchedulerHarness(nodes, rules)
    toy.add_range(0, 1, 2, 3)
    toy.add_ranges(ranges, 1, 2, 3, size=100)
    toy.run_until_stable()
    return toy


# -- decommission ----------------------------------------------------------------------------------------------------


def test_a_plan_counts_what_moves_and_what_may_die() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(0, 1, 2, 3)
    toy.add_range(1, 1, 2, 3, size=100)
    toy.add_range(2, 2, 3, 4, size=1000)
    found = planned(toy, 1, "decommission")
    assert (found.reason, found.blocked, found.unreported_ranges) == ("", (), 0)
    assert (found.replica_count, found.leader_count, found.bytes) == (2, 2, 100)
    assert found.targets == ((4, 2, 100),)
    assert (found.state, found.dead, found.fault_tolerance, found.fault_tolerance_after) == ("up", False, 1, 1)


def test_what_moves_beside_the_nodes_own_replicas_counts_for_who_may_die() -> None:
    toy = SchedulerHarness(5, ClusterSettings(replicas=5))
    toy.add_range(0, 1, 2, 3, 5)
    toy.set_node(1, silent_seconds=1e6)
    found = planned(toy, 4, "decommission")
    assert (found.replica_count, found.fault_tolerance, found.fault_tolerance_after) == (0, 0, 1), (
        "three nodes are to hold it then"
    )


def test_three_nodes_with_three_replicas_let_none_go() -> None:
    found = planned(even(3), 3, "decommission")
    assert (found.blocked_count, found.blocked[0][0], found.replica_count) == (5, PD_GROUP_ID, 5)
    assert found.reason == (
        "node 3 cannot be decommissioned (5 groups, the first is group 0): it is to have 3 replicas, and 2 nodes may "
        "hold them: add a node, or have fewer replicas by `argosy rules --replicas`"
    )


def test_fewer_replicas_let_a_third_node_go() -> None:
    toy = even(3)
    toy.cluster_view.update_settings(ClusterSettings(replicas=1))
    toy.run_until_stable()
    assert planned(toy, 3, "decommission").reason == ""


def test_the_only_node_never_goes() -> None:
    toy = SchedulerHarness(1)
    toy.add_range(0, 1)
    toy.set_node(2, state="removed")
    assert planned(toy, 1, "decommission").reason == "node 1 is the only node: add another first"
    assert "only node" in planned(toy, 1, "drain").reason


def test_two_nodes_hold_what_one_leaves() -> None:
    toy = SchedulerHarness(2)
    toy.add_range(0, 1)
    toy.add_range(1, 2, size=7)
    assert planned(toy, 2, "decommission").targets == ((1, 1, 7),)
    assert planned(toy, 1, "decommission").reason == ""


def test_a_second_node_may_not_be_able_to_go_while_the_first_leaves() -> None:
    toy = even(4)
    toy.set_state(4, "leaving")
    found = planned(toy, 3, "decommission")
    assert found.reason.endswith("add a node, or have fewer replicas by `argosy rules --replicas` (node 4 is leaving)")
    assert planned(toy, 4, "decommission").reason == "", "what is left of the first may be asked for"


def test_a_dead_node_goes_as_well() -> None:
    toy = even(4)
    toy.kill(2)
    found = planned(toy, 2, "decommission")
    assert (found.reason, found.dead, found.fault_tolerance, found.fault_tolerance_after) == ("", True, 0, 1)
    assert found.replica_count == toy.replica_counts()[2] + 1


def test_a_group_without_a_live_majority_hinders() -> None:
    toy = SchedulerHarness(6)
    toy.add_range(0, 1, 2, 3)
    toy.add_range(1, 4, 5, 6)
    toy.kill(5)
    toy.kill(6)
    found = planned(toy, 4, "decommission")
    assert [group for group, _ in found.blocked] == [1]
    assert "its live replicas are no majority" in found.reason
    assert "(node 5 is dead, node 6 is dead)" in found.reason


def test_what_nobody_has_told_yet_is_counted() -> None:
    toy = SchedulerHarness(4)
    toy.cluster_view.set_members(1, (1, 2, 3))
    assert planned(toy, 1, "decommission").unreported_ranges == 1


def test_a_move_under_way_counts_as_done() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(1, 1, 2, 3)
    toy.cluster_view.begin_operator(1, Placement((2, 3, 4), (), 2))
    assert planned(toy, 1, "decommission").replica_count == 0
    assert planned(toy, 4, "decommission").replica_count == 1


def test_a_plan_looks_at_a_picture_of_its_own() -> None:
    toy = SchedulerHarness(4)
    toy.add_ranges(3, 1, 2, 3)
    toy.cluster_view.begin_operator(1, Placement((2, 3, 4), (), 4))
    toy.cluster_view.begin_operator(9, None)
    made = toy.cluster_view.hypothetical(toy.cluster_view.nodes)
    made.check()
    assert made.groups_by_placement == toy.cluster_view.groups_by_placement and not made.target_placements
    assert made.placement(1) == Placement((2, 3, 4), (), 4) and made.placement(9) is None
    toy.set_leader(2, 3)
    toy.cluster_view.set_members(3, (2, 4))
    assert made.groups_by_placement == {Placement((2, 3, 4), (), 4): {1}, Placement((1, 2, 3), (), 1): {2, 3}}
    for each in (made, toy.cluster_view):
        each.check()


def test_a_long_plan_pauses_on_its_way() -> None:
    toy = SchedulerHarness(4)
    toy.add_ranges(1000, 1, 2, 3)
    *steps, found = plan_node_operation(toy.cluster_view, 1, "decommission")
    assert len(steps) == 1000 // PLAN_OPERATORS_PER_STEP and found is not None and found.replica_count == 1000


# -- drain -----------------------------------------------------------------------------------------------------------


def test_a_drain_hands_leaders_on_and_moves_nothing() -> None:
    toy = even(4)
    found = planned(toy, 1, "drain")
    assert (found.reason, found.fault_tolerance, found.fault_tolerance_after, found.bytes) == ("", 1, 0, 0)
    assert found.leader_count == toy.leader_counts()[1] + 1 == sum(count for _, count, _ in found.targets)


def test_a_node_that_a_range_stops_with_is_not_drained() -> None:
    toy = SchedulerHarness(2)
    toy.add_range(0, 1)
    toy.add_range(1, 2)
    assert "range 1): it has its only replica there" in planned(toy, 2, "drain").reason
    toy = even(4)
    toy.kill(2)
    assert "its other live replicas are no majority" in planned(toy, 1, "drain").reason


def test_not_all_nodes_drain_at_once() -> None:
    toy = SchedulerHarness(3)
    toy.add_range(1, 1, 2, 3)
    toy.set_state(3, "draining")
    assert "beside those that drain already: start these again" in planned(toy, 2, "drain").reason
    toy.set_state(2, "draining")
    assert planned(toy, 1, "drain").reason.endswith("or undrain them (node 2 is draining, node 3 is draining)")


def test_a_leader_without_an_heir_is_not_drained() -> None:
    toy = SchedulerHarness(3)
    toy.add_range(1, 1, 2, 3)
    toy.set_state(2, "leaving")
    toy.set_state(3, "leaving")
    assert (
        "none of the others that hold it may lead it (node 2 is leaving, node 3 is" in planned(toy, 1, "drain").reason
    )


def test_a_node_that_is_not_heard_of_is_not_drained() -> None:
    toy = even(4)
    toy.set_node(4, silent_seconds=12)
    assert "has not been heard of for 12 s" in planned(toy, 4, "drain").reason


def test_what_drains_gets_no_leader_and_no_replica() -> None:
    toy = SchedulerHarness(4)
    toy.add_range(0, 1, 2, 4)
    toy.add_ranges(12, 1, 2, 4)
    toy.set_state(4, "draining")
    toy.run_until_stable()
    before = toy.replica_counts()
    assert before[4] == 12
    assert {cell.leader for cell in toy.cluster_view.groups_by_placement} == {1, 2, 3}
    toy.set_state(4, "up")
    toy.run_until_stable()
    assert toy.leader_counts()[4] > 0


def test_small_neighbours_do_not_merge_on_a_node_that_drains() -> None:
    toy = SchedulerHarness(3)
    toy.add_ranges(2, 1, 2, 3)
    toy.cluster_view.set_left_neighbor(2, 1)
    toy.cluster_view.update_nodes(toy.cluster_view.nodes, MERGE_IDLE_SECONDS)
    assert any(isinstance(move, MergeRanges) for move in schedule(toy.cluster_view))
    toy.set_state(3, "draining")
    assert not any(isinstance(move, MergeRanges) for move in schedule(toy.cluster_view))


# -- orders ----------------------------------------------------------------------------------------------------------


def test_which_order_a_state_allows() -> None:
    allowed = {
        state: [order for order in TARGET_STATES if check_transition(state, 1, order) is None]
        for state in ("up", "draining", "leaving", "removed", None)
    }
    assert allowed == {
        "up": ["drain", "undrain", "decommission", "recommission"],
        "draining": ["drain", "undrain", "decommission"],
        "leaving": ["decommission", "recommission"],
        "removed": [],
        None: [],
    }


# -- always ----------------------------------------------------------------------------------------------------------


@settings(max_examples=200, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(toys(), st.data())
def test_a_decommission_does_what_its_plan_says(toy: SchedulerHarness, data: st.DataObject) -> None:
    toy.run_until_stable()
    picture = toy.cluster_view
    here = sorted(node for node, view in picture.nodes.items() if view.state in ("up", "draining"))
    assume(len(here) > 0)
    node = data.draw(st.sampled_from(here))
    found = planned(toy, node, "decommission")
    toy.set_state(node, "leaving")
    left: Counter[int] = Counter()
    copied = 0
    for _ in range(1000):
        before = {
            group: picture.placement(group)
            for cell in picture.groups_by_placement
            for group in picture.groups_by_placement[cell]
        }
        moves = toy.step()
        for move in moves:
            cell = before[move.group_id]
            assert cell is not None
            if isinstance(move, ChangeReplicas) and node in cell.voters:
                assert node not in move.voters or found.reason
                left[move.group_id] += 1
                copied += picture.stats(move.group_id).size * len(set(move.voters) - set(cell.voters))
        if not moves:
            break
    held = [cell for cell in picture.groups_by_placement if node in cell.voters + cell.learners]
    if found.reason:
        assert held or "only node" in found.reason
        return
    assert not held and not set(left.values()) - {1}
    assert (left.total(), copied) == (found.replica_count, found.bytes)
    assert (
        max(0, spare_voters(picture.groups_by_placement, alive_nodes(picture) - {node})) == found.fault_tolerance_after
    )


@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(toys(), st.data())
def test_a_drain_does_what_its_plan_says(toy: SchedulerHarness, data: st.DataObject) -> None:
    toy.run_until_stable()
    picture = toy.cluster_view
    up = sorted(node for node, view in picture.nodes.items() if view.state == "up")
    assume(len(up) > 0)
    node = data.draw(st.sampled_from(up))
    found = planned(toy, node, "drain")
    toy.set_state(node, "draining")
    moves = toy.run_until_stable()
    if found.reason:
        return
    assert not [cell for cell in picture.groups_by_placement if cell.leader == node]
    assert not [move for move in moves if isinstance(move, ChangeReplicas) and node in move.voters]
    assert len([move for move in moves if isinstance(move, MoveLeader)]) >= found.leader_count
    toy.set_node(node, silent_seconds=10)
    assert max(0, spare_voters(picture.groups_by_placement, alive_nodes(picture))) == found.fault_tolerance_after
    for other in [view.node for view in picture.nodes.values() if view.state == "draining"]:
        toy.set_node(other, silent_seconds=10)
    removed = {view.node for view in picture.nodes.values() if view.state == "removed"}  # which holds nothing any more
    held = [
        cell for cell in picture.groups_by_placement if node in cell.voters and not removed.intersection(cell.voters)
    ]
    assert spare_voters(held, alive_nodes(picture)) >= 0
