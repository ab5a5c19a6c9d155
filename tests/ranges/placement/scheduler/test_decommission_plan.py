"""Tests of drain and decommission plans, and that the scheduler then does what they predict."""

from collections import Counter

import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS, PLAN_OPERATORS_PER_STEP
from argosy.ranges.placement.protocol.decommission import TARGET_STATES
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.decommission_plan import check_transition, plan_node_operation
from argosy.ranges.placement.scheduler.health import alive_nodes, spare_voters
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MergeRanges
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from tests.ranges.placement.scheduler.decommission_plan_support import make_plan
from tests.ranges.placement.scheduler.policy_convergence_support import random_clusters
from tests.ranges.support.scheduler_harness import SchedulerHarness


def balanced_cluster(nodes: int, ranges: int = 4, cluster_settings: ClusterSettings | None = None) -> SchedulerHarness:
    harness = SchedulerHarness(nodes, cluster_settings)
    harness.add_range(0, 1, 2, 3)
    harness.add_ranges(ranges, 1, 2, 3, size=100)
    harness.run_until_stable()
    return harness


# -- decommission ----------------------------------------------------------------------------------------------------


def test_plan_counts_moved_replicas_and_fault_tolerance() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(0, 1, 2, 3)
    harness.add_range(1, 1, 2, 3, size=100)
    harness.add_range(2, 2, 3, 4, size=1000)
    plan = make_plan(harness, 1, "decommission")
    assert (plan.reason, plan.blocked, plan.unreported_ranges) == ("", (), 0)
    assert (plan.replica_count, plan.leader_count, plan.bytes) == (2, 2, 100)
    assert plan.targets == ((4, 2, 100),)
    assert (plan.state, plan.dead, plan.fault_tolerance, plan.fault_tolerance_after) == ("up", False, 1, 1)


def test_fault_tolerance_includes_repairs_on_other_nodes() -> None:
    harness = SchedulerHarness(5, ClusterSettings(replicas=5))
    harness.add_range(0, 1, 2, 3, 5)
    harness.set_node(1, silent_seconds=1e6)
    plan = make_plan(harness, 4, "decommission")
    assert (plan.replica_count, plan.fault_tolerance, plan.fault_tolerance_after) == (0, 0, 1), (
        "the group will have three replicas afterwards"
    )


def test_decommission_is_refused_with_three_nodes_and_three_replicas() -> None:
    plan = make_plan(balanced_cluster(3), 3, "decommission")
    assert (plan.blocked_count, plan.blocked[0][0], plan.replica_count) == (5, PD_GROUP_ID, 5)
    assert plan.reason == (
        "node 3 cannot be decommissioned (5 Raft groups, starting with the placement driver): it needs 3 "
        "replicas, but only 2 nodes can hold them; add a node, or lower the number of replicas with `argosy "
        "rules --replicas`"
    )


def test_lower_replication_factor_allows_decommissioning_a_third_node() -> None:
    harness = balanced_cluster(3)
    harness.cluster_view.update_settings(ClusterSettings(replicas=1))
    harness.run_until_stable()
    assert make_plan(harness, 3, "decommission").reason == ""


def test_only_node_cannot_be_decommissioned_or_drained() -> None:
    harness = SchedulerHarness(1)
    harness.add_range(0, 1)
    harness.set_node(2, state="removed")
    assert make_plan(harness, 1, "decommission").reason == "node 1 is the only node; add another node first"
    assert "only node" in make_plan(harness, 1, "drain").reason


def test_either_of_two_nodes_can_be_decommissioned() -> None:
    harness = SchedulerHarness(2)
    harness.add_range(0, 1)
    harness.add_range(1, 2, size=7)
    assert make_plan(harness, 2, "decommission").targets == ((1, 1, 7),)
    assert make_plan(harness, 1, "decommission").reason == ""


def test_running_decommission_can_block_a_second_one() -> None:
    harness = balanced_cluster(4)
    harness.set_state(4, "leaving")
    plan = make_plan(harness, 3, "decommission")
    assert plan.reason.endswith(
        "add a node, or lower the number of replicas with `argosy rules --replicas` (node 4 is leaving)"
    )
    assert make_plan(harness, 4, "decommission").reason == "", "the rest of the first decommission can still be planned"


def test_dead_node_can_be_decommissioned() -> None:
    harness = balanced_cluster(4)
    harness.kill(2)
    plan = make_plan(harness, 2, "decommission")
    assert (plan.reason, plan.dead, plan.fault_tolerance, plan.fault_tolerance_after) == ("", True, 0, 1)
    assert plan.replica_count == harness.replica_counts()[2] + 1


def test_range_without_a_live_majority_blocks_decommission() -> None:
    harness = SchedulerHarness(6)
    harness.add_range(0, 1, 2, 3)
    harness.add_range(1, 4, 5, 6)
    harness.kill(5)
    harness.kill(6)
    plan = make_plan(harness, 4, "decommission")
    assert [group for group, _ in plan.blocked] == [1]
    assert "its live replicas are not a majority" in plan.reason
    assert "(node 5 is dead, node 6 is dead)" in plan.reason


def test_plan_counts_unreported_ranges() -> None:
    harness = SchedulerHarness(4)
    harness.cluster_view.set_members(1, (1, 2, 3))
    assert make_plan(harness, 1, "decommission").unreported_ranges == 1


def test_running_operator_counts_as_done() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(1, 1, 2, 3)
    harness.cluster_view.begin_operator(1, Placement((2, 3, 4), (), 2))
    assert make_plan(harness, 1, "decommission").replica_count == 0
    assert make_plan(harness, 4, "decommission").replica_count == 1


def test_hypothetical_view_is_independent_of_the_original() -> None:
    harness = SchedulerHarness(4)
    harness.add_ranges(3, 1, 2, 3)
    harness.cluster_view.begin_operator(1, Placement((2, 3, 4), (), 4))
    harness.cluster_view.begin_operator(9, None)
    hypothetical = harness.cluster_view.hypothetical(harness.cluster_view.nodes)
    hypothetical.check()
    assert (
        hypothetical.groups_by_placement == harness.cluster_view.groups_by_placement
        and not hypothetical.target_placements
    )
    assert hypothetical.placement(1) == Placement((2, 3, 4), (), 4) and hypothetical.placement(9) is None
    harness.set_leader(2, 3)
    harness.cluster_view.set_members(3, (2, 4))
    assert hypothetical.groups_by_placement == {Placement((2, 3, 4), (), 4): {1}, Placement((1, 2, 3), (), 1): {2, 3}}
    for each in (hypothetical, harness.cluster_view):
        each.check()


def test_large_plan_is_computed_in_steps() -> None:
    harness = SchedulerHarness(4)
    harness.add_ranges(1000, 1, 2, 3)
    *steps, plan = plan_node_operation(harness.cluster_view, 1, "decommission")
    assert len(steps) == 1000 // PLAN_OPERATORS_PER_STEP and plan is not None and plan.replica_count == 1000


# -- drain -----------------------------------------------------------------------------------------------------------


def test_drain_transfers_leaders_and_moves_no_replicas() -> None:
    harness = balanced_cluster(4)
    plan = make_plan(harness, 1, "drain")
    assert (plan.reason, plan.fault_tolerance, plan.fault_tolerance_after, plan.bytes) == ("", 1, 0, 0)
    assert plan.leader_count == harness.leader_counts()[1] + 1 == sum(count for _, count, _ in plan.targets)


def test_drain_is_refused_if_a_range_would_become_unavailable() -> None:
    harness = SchedulerHarness(2)
    harness.add_range(0, 1)
    harness.add_range(1, 2)
    assert "range 1): its only replica is on this node" in make_plan(harness, 2, "drain").reason
    harness = balanced_cluster(4)
    harness.kill(2)
    assert "its other live replicas are not a majority" in make_plan(harness, 1, "drain").reason


def test_drain_is_refused_if_draining_nodes_form_a_majority() -> None:
    harness = SchedulerHarness(3)
    harness.add_range(1, 1, 2, 3)
    harness.set_state(3, "draining")
    assert "other nodes that hold it are draining; restart or undrain them" in make_plan(harness, 2, "drain").reason
    harness.set_state(2, "draining")
    assert make_plan(harness, 1, "drain").reason.endswith(
        "or undrain them first (node 2 is draining, node 3 is draining)"
    )


def test_drain_is_refused_without_an_eligible_new_leader() -> None:
    harness = SchedulerHarness(3)
    harness.add_range(1, 1, 2, 3)
    harness.set_state(2, "leaving")
    harness.set_state(3, "leaving")
    assert (
        "none of its other replicas can become the leader (node 2 is leaving, node 3 is"
        in make_plan(harness, 1, "drain").reason
    )


def test_suspect_node_cannot_be_drained() -> None:
    harness = balanced_cluster(4)
    harness.set_node(4, silent_seconds=12)
    assert "has been silent for 12 s" in make_plan(harness, 4, "drain").reason


def test_draining_node_receives_no_leaders_or_replicas() -> None:
    harness = SchedulerHarness(4)
    harness.add_range(0, 1, 2, 4)
    harness.add_ranges(12, 1, 2, 4)
    harness.set_state(4, "draining")
    harness.run_until_stable()
    before = harness.replica_counts()
    assert before[4] == 12
    assert {placement.leader for placement in harness.cluster_view.groups_by_placement} == {1, 2, 3}
    harness.set_state(4, "up")
    harness.run_until_stable()
    assert harness.leader_counts()[4] > 0


def test_small_neighbors_do_not_merge_on_a_draining_node() -> None:
    harness = SchedulerHarness(3)
    harness.add_ranges(2, 1, 2, 3)
    harness.cluster_view.set_left_neighbor(2, 1)
    harness.cluster_view.update_nodes(harness.cluster_view.nodes, MERGE_IDLE_SECONDS)
    assert any(isinstance(operator, MergeRanges) for operator in schedule(harness.cluster_view))
    harness.set_state(3, "draining")
    assert not any(isinstance(operator, MergeRanges) for operator in schedule(harness.cluster_view))


# -- state transitions -----------------------------------------------------------------------------------------------


def test_operations_allowed_in_each_node_state() -> None:
    allowed = {
        state: [operation for operation in TARGET_STATES if check_transition(state, 1, operation) is None]
        for state in ("up", "draining", "leaving", "removed", None)
    }
    assert allowed == {
        "up": ["drain", "undrain", "decommission", "recommission"],
        "draining": ["drain", "undrain", "decommission"],
        "leaving": ["decommission", "recommission"],
        "removed": [],
        None: [],
    }


# -- properties ------------------------------------------------------------------------------------------------------


@pytest.mark.long
@settings(max_examples=200, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(random_clusters(), st.data())
def test_a_decommission_does_what_its_plan_says(harness: SchedulerHarness, data: st.DataObject) -> None:
    harness.run_until_stable()
    cluster_view = harness.cluster_view
    candidates = sorted(node for node, view in cluster_view.nodes.items() if view.state in ("up", "draining"))
    assume(len(candidates) > 0)
    node = data.draw(st.sampled_from(candidates))
    plan = make_plan(harness, node, "decommission")
    harness.set_state(node, "leaving")
    moved_off: Counter[int] = Counter()
    copied = 0
    for _ in range(1000):
        before = {
            group: cluster_view.placement(group)
            for placement in cluster_view.groups_by_placement
            for group in cluster_view.groups_by_placement[placement]
        }
        operators = harness.step()
        for operator in operators:
            placement = before[operator.group_id]
            assert placement is not None
            if isinstance(operator, ChangeReplicas) and node in placement.voters:
                assert node not in operator.voters or plan.reason
                moved_off[operator.group_id] += 1
                copied += cluster_view.stats(operator.group_id).size * len(set(operator.voters) - set(placement.voters))
        if not operators:
            break
    on_node = [
        placement for placement in cluster_view.groups_by_placement if node in placement.voters + placement.learners
    ]
    if plan.reason:
        assert on_node or "only node" in plan.reason
        return
    assert not on_node and not set(moved_off.values()) - {1}
    assert (moved_off.total(), copied) == (plan.replica_count, plan.bytes)
    assert (
        max(0, spare_voters(cluster_view.groups_by_placement, alive_nodes(cluster_view) - {node}))
        == plan.fault_tolerance_after
    )


@pytest.mark.long
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(random_clusters(), st.data())
def test_a_drain_does_what_its_plan_says(harness: SchedulerHarness, data: st.DataObject) -> None:
    harness.run_until_stable()
    cluster_view = harness.cluster_view
    up = sorted(node for node, view in cluster_view.nodes.items() if view.state == "up")
    assume(len(up) > 0)
    node = data.draw(st.sampled_from(up))
    plan = make_plan(harness, node, "drain")
    harness.set_state(node, "draining")
    operators = harness.run_until_stable()
    if plan.reason:
        return
    assert not [placement for placement in cluster_view.groups_by_placement if placement.leader == node]
    assert not [operator for operator in operators if isinstance(operator, ChangeReplicas) and node in operator.voters]
    assert len([operator for operator in operators if isinstance(operator, MoveLeader)]) >= plan.leader_count
    harness.set_node(node, silent_seconds=10)
    assert (
        max(0, spare_voters(cluster_view.groups_by_placement, alive_nodes(cluster_view))) == plan.fault_tolerance_after
    )
    for other in [view.node for view in cluster_view.nodes.values() if view.state == "draining"]:
        harness.set_node(other, silent_seconds=10)
    removed = {view.node for view in cluster_view.nodes.values() if view.state == "removed"}  # These hold no replicas.
    on_node = [
        placement
        for placement in cluster_view.groups_by_placement
        if node in placement.voters and not removed.intersection(placement.voters)
    ]
    assert spare_voters(on_node, alive_nodes(cluster_view)) >= 0
