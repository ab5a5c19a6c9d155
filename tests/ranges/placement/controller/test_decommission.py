"""Tests of draining and decommissioning: refusals, progress across failures, and completion."""

from argosy.node.protocol.messages import Done, Refused
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveLeader
from argosy.ranges.placement.protocol.config import PLAN_OPERATORS_PER_STEP
from argosy.ranges.placement.protocol.decommission import (
    AdminNodeOperation,
    DrainProgressResponse,
    GetDrainProgress,
    GetNodePlan,
    NodeRemoved,
)
from argosy.ranges.placement.protocol.messages import NodeHeartbeat, PutNode, SetNodeState
from tests.ranges.placement.controller.controller_support import Cluster, call_service

TRANSFER_SECONDS = 5
MOVE_SECONDS = 8


def state(cluster: Cluster, node: int) -> str:
    return cluster.catalog.nodes[node].state


def decommissioning_cluster(nodes: int = 4) -> Cluster:
    """Return a cluster that is decommissioning node 3, stalled because range 1's learner on node 4 is behind."""
    cluster = Cluster(nodes, 1, 2, 3)
    cluster.groups[1].slow = {4}
    assert call_service(cluster, AdminNodeOperation(3, "decommission"), 2) == Done()
    assert state(cluster, 3) == "leaving"
    assert cluster.sent_requests() == ["members n1 n2 n3 n4?"]
    return cluster


def finish_decommission(cluster: Cluster) -> bool:
    """Let the learners catch up, and return whether node 3 was emptied and removed."""
    cluster.groups[1].slow = set()
    cluster.run_for(2 * MOVE_SECONDS)
    return state(cluster, 3) == "removed" and 3 not in cluster.voters() and 3 not in cluster.voters(0)


# -- decommission ----------------------------------------------------------------------------------------------------


def test_node_is_removed_after_its_last_replica_has_moved() -> None:
    cluster = decommissioning_cluster()
    assert cluster.call(GetDrainProgress(3)) == DrainProgressResponse("leaving", 1, 0, 0, 0), (
        "the placement driver's replica has moved, but that of range 1 has not"
    )
    assert cluster.call(GetClusterStatus()).decommissioning == ((3, 1),)
    assert sum(type(entry) is SetNodeState for entry in cluster.entries) == 1, "removal has not been attempted yet"
    assert finish_decommission(cluster)
    assert cluster.voters() == [1, 2, 4]
    assert cluster.call(GetDrainProgress(3)) == DrainProgressResponse("removed", 0, 0, 0, 0)
    assert cluster.heartbeat(3) == NodeRemoved(has_all_ranges=True)
    assert cluster.call(GetClusterStatus()).decommissioning == ()


def test_decommission_matches_its_plan() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.sizes = {1: 500}
    cluster.run_for(1)
    plan = call_service(cluster, GetNodePlan(1, "decommission"))
    assert (plan.reason, plan.replica_count, plan.leader_count, plan.bytes) == ("", 2, 2, 500)
    assert plan.targets == ((4, 2, 500),)
    assert call_service(cluster, AdminNodeOperation(1, "decommission"), 2 * MOVE_SECONDS) == Done()
    assert state(cluster, 1) == "removed"
    assert cluster.voters() == cluster.voters(0) == [2, 3, 4]


def test_impossible_operation_is_refused_and_changes_nothing() -> None:
    cluster = Cluster(3, 1, 2, 3)
    for request in (
        AdminNodeOperation(3, "decommission"),
        AdminNodeOperation(9, "drain"),
        AdminNodeOperation(9, "undrain"),
    ):
        before = list(cluster.entries)
        assert type(call_service(cluster, request)) is Refused, request
        assert cluster.entries == before
    assert "add a node" in call_service(cluster, GetNodePlan(3, "decommission")).reason
    assert type(call_service(cluster, GetNodePlan(9, "decommission"))) is Refused
    assert type(cluster.call(GetDrainProgress(9))) is Refused


def test_repeated_decommission_is_idempotent() -> None:
    cluster = decommissioning_cluster()
    assert call_service(cluster, AdminNodeOperation(3, "decommission"), 0.5) == Done()
    assert sum(type(entry) is SetNodeState for entry in cluster.entries) == 1
    assert finish_decommission(cluster)
    assert type(call_service(cluster, AdminNodeOperation(3, "recommission"))) is Refused
    assert type(call_service(cluster, GetNodePlan(3, "decommission"))) is Refused


def test_only_one_of_two_conflicting_decommissions_is_accepted() -> None:
    cluster = Cluster(4, 1, 2, 3)
    for group in range(100, 100 + PLAN_OPERATORS_PER_STEP):  # enough groups to make planning pause
        cluster.catalog.cluster_view.set_members(group, (1, 2, 3))
    first, second = (cluster.serve(AdminNodeOperation(node, "decommission")) for node in (3, 4))
    cluster.run(1)
    assert first == [Done()]
    assert "try again" in second[0].reason
    assert "node 3 is leaving" in call_service(cluster, AdminNodeOperation(4, "decommission")).reason


def test_decommission_continues_under_the_next_pd_leader() -> None:
    cluster = decommissioning_cluster()
    cluster.catalog.on_step_down()
    cluster.run_for(1)
    cluster.become_leader(2)
    assert finish_decommission(cluster)


def test_decommission_continues_after_a_restart() -> None:
    cluster = decommissioning_cluster()
    cluster.catalog.on_step_down()
    before = cluster.catalog
    cluster.catalog = ClusterCatalog(cluster.view, before.encode_state(), cluster.controller.run, node=1)
    cluster.catalog.configuration = cluster.groups[0].configuration
    cluster.become_leader(2)
    cluster.report_all()
    assert state(cluster, 3) == "leaving"
    assert finish_decommission(cluster)


def test_node_that_dies_during_decommission_is_still_removed() -> None:
    cluster = decommissioning_cluster()
    cluster.down = {3}
    assert finish_decommission(cluster)


def test_a_target_that_dies_is_replaced_by_another() -> None:
    cluster = decommissioning_cluster(5)
    cluster.down = {4}
    cluster.run_for(10)
    assert finish_decommission(cluster)
    assert cluster.voters() == [1, 2, 5]


def test_recommissioned_node_stays_in_the_cluster() -> None:
    cluster = decommissioning_cluster()
    assert call_service(cluster, AdminNodeOperation(3, "recommission"), 1) == Done()
    assert not finish_decommission(cluster)
    assert state(cluster, 3) == "up"
    late = SetNodeState(3, "removed")  # sent during the decommission and delayed
    assert type(cluster.call(late)) is Refused


def test_node_that_holds_a_replica_cannot_be_removed() -> None:
    cluster = Cluster(5, 1, 2, 3, scheduling=False)
    cluster.catalog.configuration = Configuration(3, 20, (Member(1, 1), Member(2, 2), Member(15, 4)))
    for node, replica_of in ((3, "a range"), (4, "the placement driver")):
        cluster.call(SetNodeState(node, "leaving"))
        assert type(cluster.call(SetNodeState(node, "removed"))) is Refused, replica_of
        assert state(cluster, node) == "leaving"
    cluster.call(SetNodeState(5, "leaving"))
    assert cluster.call(SetNodeState(5, "removed")) == Done()


def test_target_of_a_replica_move_cannot_be_removed() -> None:
    cluster = Cluster(5, 1, 2, 3)
    elsewhere = Configuration(3, 20, (Member(1, 1), Member(2, 2), Member(15, 5)))
    cluster.groups[0].configuration = cluster.catalog.configuration = elsewhere
    cluster.unresponsive_groups = {1}
    cluster.call(SetNodeState(3, "leaving"))
    cluster.run_for(2)
    assert cluster.catalog.cluster_view.target_placements[1].voters == (1, 2, 4)
    assert call_service(cluster, AdminNodeOperation(4, "decommission"), 3) == Done()
    assert state(cluster, 4) == "leaving", "the node may still receive the replica"
    cluster.unresponsive_groups = set()
    cluster.run_for(5 * MOVE_SECONDS)
    assert (state(cluster, 3), state(cluster, 4)) == ("removed", "removed")
    assert cluster.voters() == cluster.voters(0) == [1, 2, 5]


def test_node_that_holds_a_learner_cannot_be_removed() -> None:
    cluster = decommissioning_cluster()
    assert "n4?" in cluster.sent_requests()[-1]
    cluster.run_for(1)
    cluster.call(SetNodeState(4, "leaving"))
    assert type(cluster.call(SetNodeState(4, "removed"))) is Refused


# -- drain -----------------------------------------------------------------------------------------------------------


def drained_cluster() -> Cluster:
    cluster = Cluster(3, 1, 2, 3)
    assert call_service(cluster, AdminNodeOperation(1, "drain"), TRANSFER_SECONDS) == Done()
    return cluster


def test_a_drained_node_leads_nothing_and_keeps_its_replicas() -> None:
    cluster = drained_cluster()
    assert cluster.voters() == cluster.voters(0) == [1, 2, 3]
    assert cluster.groups[1].leader != 1 != cluster.groups[0].leader, "the placement driver's leadership moves too"
    assert cluster.call(GetClusterStatus()).draining == (1,)
    assert cluster.call(GetDrainProgress(1)).replicas == 2


def test_leader_cannot_be_moved_to_a_draining_node() -> None:
    cluster = drained_cluster()
    assert "draining" in call_service(cluster, MoveLeader(1, 1)).reason


def test_drain_ends_with_undrain_or_a_restart() -> None:
    cluster = drained_cluster()
    assert call_service(cluster, AdminNodeOperation(1, "undrain")) == Done()
    assert state(cluster, 1) == "up"
    cluster = drained_cluster()
    for incarnation, expected in ((1, "draining"), (1, "draining"), (2, "up")):
        cluster.call(PutNode(1, incarnation, "host1:1"))
        assert state(cluster, 1) == expected


def test_decommissioning_node_stays_leaving_after_its_restart() -> None:
    cluster = decommissioning_cluster()
    for incarnation in (1, 2):
        cluster.call(NodeHeartbeat(3, incarnation, "host3:3", 1, 1))
    assert (state(cluster, 3), cluster.catalog.nodes[3].incarnation) == ("leaving", 2)


def test_drain_continues_under_the_next_pd_leader() -> None:
    cluster = Cluster(3, 1, 2, 3)
    cluster.run_for(1)
    assert cluster.call(GetDrainProgress(1)).leaders == 2, "the node leads the placement driver and range 1"
    cluster.groups[1].refusals = 1_000
    assert call_service(cluster, AdminNodeOperation(1, "drain"), 2) == Done()
    cluster.catalog.on_step_down()
    cluster.groups[1].refusals = 0
    cluster.become_leader(2)
    assert cluster.call(GetDrainProgress(1)) == DrainProgressResponse("draining", 2, 0, 1, 1), (
        "the leader of range 1 has not been reported in this term"
    )
    cluster.run_for(2 * TRANSFER_SECONDS)
    assert cluster.groups[1].leader != 1


def test_leadership_of_a_removed_replica_avoids_draining_nodes() -> None:
    cluster = Cluster(5, 1, 2, 3)
    cluster.call(SetNodeState(2, "draining"))
    cluster.call(SetNodeState(1, "leaving"))
    cluster.run_for(MOVE_SECONDS)
    assert "leader n3" in cluster.sent_requests() and "leader n2" not in cluster.sent_requests()
