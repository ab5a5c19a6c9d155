"""Tests of the operator controller, for operators from the scheduler and from admin requests."""

from typing import Any

import pytest

from argosy.node.protocol.messages import ChangeMembers, Done, NotLeader, Refused, TransferLeader
from argosy.node.raft.membership import all_members
from argosy.ranges.base.descriptor import ReplicaDescriptor
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.config import (
    CATCH_UP_SECONDS,
    COOLDOWN_SECONDS,
    FAILURE_COOLDOWN_SECONDS,
    MERGE_IDLE_SECONDS,
)
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import (
    ClusterSettings,
    GetRoutes,
    PutDescriptors,
    SetNodeState,
)
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, SplitBySize
from tests.ranges.placement.controller.controller_support import Cluster, call_service, start
from tests.ranges.support.catalog_harness import FakeGroup

# -- scheduled operators ---------------------------------------------------------------------------------------------


def test_replicas_are_added_as_learners_before_they_vote() -> None:
    cluster = Cluster(3)
    cluster.run_for(5)
    assert cluster.sent_requests() == ["members n1 n2? n3?", "members n1 n2 n3"]
    assert cluster.sent_requests(0) == ["members n1 n2? n3?", "members n1 n2 n3"]
    status = cluster.call(GetClusterStatus())
    assert (status.healthy, status.fault_tolerance) == (True, 1)


def test_leadership_is_transferred_before_the_leader_is_removed() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.call(SetNodeState(1, "leaving"))
    cluster.run_for(6)
    assert cluster.sent_requests() == ["members n1 n2 n3 n4?", "leader n2", "members n2 n3 n4"]
    assert cluster.voters(0) == [2, 3, 4]


def test_single_voter_moves_through_a_two_voter_configuration() -> None:
    cluster = Cluster(2, 1, rules=ClusterSettings(replicas=1, dead_milliseconds=5000))
    cluster.call(SetNodeState(1, "leaving"))
    cluster.run_for(6)
    assert cluster.sent_requests() == ["members n1 n2?", "members n1 n2", "leader n2", "members n2"]


def test_learner_that_does_not_catch_up_is_removed() -> None:
    cluster = Cluster(3, scheduling=False)
    cluster.groups[1].slow = {3}
    results = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.run_for(CATCH_UP_SECONDS + 5)
    assert results == [False]
    assert cluster.sent_requests() == ["members n1 n2? n3?", "members n1"]
    assert len(all_members(cluster.groups[1].configuration)) == 1


def test_learner_on_a_dead_node_is_removed_immediately() -> None:
    cluster = Cluster(3, scheduling=False)
    cluster.groups[1].slow = {3}
    results = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.down = {3}
    cluster.run_for(8)
    assert results == [False]
    assert cluster.sent_requests()[-1] == "members n1"


def test_stale_operator_does_not_remove_promoted_learners() -> None:
    """An operator of an earlier term completed but is not reported yet, and one of its learners is the leader."""
    cluster = Cluster(3, scheduling=False)
    group = cluster.groups[1]
    group.handle(ChangeMembers((1,), (2, 3), (1,)))
    cluster.report_all()
    group.handle(ChangeMembers((1, 2, 3), (), (1,)))
    group.handle(TransferLeader(2))
    group.received.clear()
    results = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.run_for(2)
    assert results == [False]
    cluster.run_for(CATCH_UP_SECONDS + 5)
    assert cluster.sent_requests() == []
    assert cluster.voters() == [1, 2, 3]


def test_refused_membership_change_is_retried() -> None:
    cluster = Cluster(3, scheduling=False)
    cluster.groups[1].refusals = 3
    results = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.run_for(5)
    assert results == [True]
    assert cluster.voters() == [1, 2, 3]


def test_change_with_a_lost_reply_is_confirmed_by_heartbeats() -> None:
    """The group applied the change, but the controller sees only the refusal of a retransmission."""
    cluster = Cluster(3, scheduling=False)
    handle = cluster.groups[1].handle

    def lose_success_replies(message: Any) -> Any:
        reply = handle(message)
        return Refused("duplicate request") if type(reply) is Done else reply

    cluster.groups[1].handle = lose_success_replies  # type: ignore[method-assign]
    results = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.run_for(10)
    assert results == [True]
    assert cluster.voters() == [1, 2, 3]


def test_range_has_at_most_one_operator() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.groups[1].slow = {4}
    cluster.call(SetNodeState(3, "leaving"))
    cluster.run_for(3)
    assert cluster.catalog.cluster_view.target_placements[1].voters == (1, 2, 4)
    assert type(cluster.serve(MoveLeader(1, 2))[0]) is Refused
    assert cluster.sent_requests() == ["members n1 n2 n3 n4?"]


def test_range_cools_down_after_an_operator() -> None:
    cluster = Cluster(3, 1, 2, 3, scheduling=False)
    assert start(cluster, MoveLeader(1, 2)) == []
    cluster.run_for(1)
    assert 1 in cluster.catalog.cluster_view.target_placements
    assert not cluster.catalog.cluster_view.operator_costs
    cluster.run_for(COOLDOWN_SECONDS)
    assert 1 not in cluster.catalog.cluster_view.target_placements
    cluster.catalog.cluster_view.check()


def test_cooldown_is_longer_after_a_failure() -> None:
    cluster = Cluster(3, 1, 2, 3, scheduling=False)
    cluster.unresponsive_groups = {1}
    start(cluster, MoveLeader(1, 2))
    cluster.run_for(10.5)
    assert not cluster.catalog.cluster_view.operator_costs
    cluster.run_for(COOLDOWN_SECONDS)
    assert 1 in cluster.catalog.cluster_view.target_placements
    cluster.run_for(FAILURE_COOLDOWN_SECONDS - COOLDOWN_SECONDS)
    assert 1 not in cluster.catalog.cluster_view.target_placements


def test_failed_leader_transfer_does_not_delay_repair() -> None:
    cluster = Cluster(3, 1, 2, 3, scheduling=False)
    cluster.down = {2}
    cluster.run_for(4)
    cluster.groups[1].refusals = 1
    assert start(cluster, MoveLeader(1, 2)) == [False]
    assert 1 in cluster.catalog.cluster_view.target_placements
    cluster.run_for(COOLDOWN_SECONDS)
    assert 1 not in cluster.catalog.cluster_view.target_placements


def test_nothing_is_sent_after_step_down() -> None:
    cluster = Cluster(3)
    cluster.groups[1].slow = {2}
    cluster.run_for(1)
    before = len(cluster.groups[1].received)
    assert before
    cluster.catalog.on_step_down()
    cluster.run_for(10)
    assert len(cluster.groups[1].received) == before
    assert cluster.catalog.cluster_view.target_placements == {}
    assert cluster.controller.context is None


def test_next_leader_continues_with_the_leftover_learner() -> None:
    cluster = Cluster(3)
    cluster.groups[1].slow = {2}
    cluster.run_for(1)
    cluster.catalog.on_step_down()
    cluster.groups[1].slow = set()
    cluster.become_leader(2)
    cluster.run_for(6)
    assert cluster.voters() == [1, 2, 3]


def test_dead_node_is_replaced_after_the_dead_timeout() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.down = {3}
    cluster.run_for(4.5)
    assert cluster.voters() == [1, 2, 3]
    cluster.run_for(5)
    assert cluster.voters() == [1, 2, 4]


def test_large_range_is_split_and_both_sides_are_recorded_together() -> None:
    cluster = Cluster(1, rules=ClusterSettings(replicas=1, split_bytes=100))
    cluster.sizes = {1: 150}
    cluster.run_for(1.5)
    cluster.sizes = {1: 75}
    cluster.run_for(2)
    assert cluster.sent_requests() == ["FindSizeSplitKey", "Split"]
    left, right = cluster.call(GetRoutes(b"\x01", 9)).descriptors
    assert (left.group_id, left.end, right.group_id, right.start) == (1, b"\x10m", 2, b"\x10m")
    (put,) = [entry for entry in cluster.entries if type(entry) is PutDescriptors and len(entry.descriptors) == 2]
    assert put.descriptors == (left, right)


# -- admin requests --------------------------------------------------------------------------------------------------


def test_admin_request_moves_a_replica() -> None:
    cluster = Cluster(4, 1, 2, 3)
    assert call_service(cluster, MoveReplica(1, 3, 4)) == Done()
    assert cluster.voters() == [1, 2, 4]


def test_admin_request_moves_a_leader() -> None:
    cluster = Cluster(3, 1, 2, 3)
    assert call_service(cluster, MoveLeader(1, 3)) == Done()
    assert cluster.groups[1].leader == 3


def test_admin_request_splits_at_the_given_key() -> None:
    cluster = Cluster(1)
    assert call_service(cluster, AdminSplit(b"\x10q")) == Done()
    assert [each.start for each in cluster.call(GetRoutes(b"\x01", 9)).descriptors] == [b"\x01", b"\x10q"]
    assert call_service(cluster, AdminSplit(b"\x10q")) == Done(), "the range is already split at this key"


def test_admin_split_has_no_cooldown() -> None:
    cluster = Cluster(1)
    for key in (b"\x10q", b"\x10g", b"\x10c"):
        assert call_service(cluster, AdminSplit(key), seconds=0.5) == Done()
    starts = [each.start for each in cluster.call(GetRoutes(b"\x01", 9)).descriptors]
    assert starts == [b"\x01", b"\x10c", b"\x10g", b"\x10q"]
    assert cluster.catalog.cluster_view.target_placements == {}


def test_admin_split_halves_the_size_until_the_next_report() -> None:
    cluster = Cluster(1, rules=ClusterSettings(replicas=1, split_bytes=100), scheduling=False)
    cluster.sizes = {1: 150}
    cluster.run_for(1)
    assert cluster.catalog.cluster_view.oversized == {1}
    start(cluster, SplitBySize(1, b"\x10q"))
    assert cluster.catalog.cluster_view.oversized == set() and cluster.catalog.cluster_view.stats(1).size == 75


def hot_cluster(split_key: bytes | None) -> Cluster:
    cluster = Cluster(1, rules=ClusterSettings(replicas=1, split_load=1000))
    cluster.groups[1].load = 1500
    cluster.groups[1].load_split_key = split_key
    cluster.run_for(5)
    return cluster


@pytest.mark.extended
def test_hot_range_is_sampled_split_by_load_and_not_merged() -> None:
    cluster = hot_cluster(b"\x10k")
    assert cluster.sent_requests() == ["FindLoadSplitKey"] * 5 + ["Split"]
    starts = [each.start for each in cluster.call(GetRoutes(b"\x01", 9)).descriptors]
    assert starts == [b"\x01", b"\x10k"]
    (right,) = cluster.catalog.range_index.group_ids()[1:]
    left = cluster.groups[1].current_descriptor()
    right_descriptor = left.replace(group_id=right, start=b"\x10k", end=b"\xff")
    cluster.groups[right] = FakeGroup(right_descriptor, cluster.groups[1].configuration, 1)
    for load, seconds in ((750, 2 * MERGE_IDLE_SECONDS), (0, MERGE_IDLE_SECONDS - 60)):
        for group in (1, right):
            cluster.groups[group].load = load
        cluster.run_for(seconds)
        assert len(cluster.call(GetRoutes(b"\x01", 9)).descriptors) == 2, (
            "the ranges stay split while either has load, and long afterwards"
        )
        assert cluster.sent_requests() == ["FindLoadSplitKey"] * 5 + ["Split"]


def test_hot_range_without_a_split_key_is_retried_after_cooldown() -> None:
    cluster = hot_cluster(None)
    assert cluster.sent_requests() == ["FindLoadSplitKey"] * 5
    cluster.run_for(FAILURE_COOLDOWN_SECONDS / 2)
    assert cluster.sent_requests() == ["FindLoadSplitKey"] * 5
    cluster.run_for(FAILURE_COOLDOWN_SECONDS)
    assert len(cluster.sent_requests()) > 5
    assert len(cluster.call(GetRoutes(b"\x01", 9)).descriptors) == 1


def test_invalid_admin_requests_are_refused() -> None:
    cluster = Cluster(5, 1, 2, 3)
    cluster.call(SetNodeState(5, "draining"))
    for request in (
        MoveReplica(7, 1, 4),
        MoveReplica(1, 4, 4),
        MoveReplica(1, 1, 2),
        MoveReplica(1, 1, 5),
        MoveReplica(1, 1, 9),
        MoveLeader(1, 4),
        MoveLeader(7, 1),
        AdminSplit(b""),
        AdminSplit(b"\x00"),
    ):
        assert type(cluster.serve(request)[0]) is Refused, request
    assert cluster.serve(MoveReplica(1, 4, 1)) == [Done()], "the replica is already on the target node"
    assert cluster.serve(MoveLeader(1, 1)) == [Done()]


def test_admin_requests_that_need_a_suspect_node_are_refused() -> None:
    cluster = Cluster(5, 1, 2, 3)
    assert call_service(cluster, AdminSplit(b"\x10q")) == Done()
    leader, follower, source = cluster.groups[1].leader, *(set(cluster.voters()) - {cluster.groups[1].leader})
    spare = min({1, 2, 3, 4, 5} - {leader, follower, source})
    cluster.catalog.is_connected = lambda node: node not in (follower, spare)
    for request in (MoveLeader(1, follower), MoveReplica(1, source, spare), AdminMerge(b"\x10q")):
        (reply,) = cluster.serve(request)
        assert "is needed for this operation but is not responding; start it first" in reply.reason


def test_follower_redirects_admin_requests_to_the_leader() -> None:
    cluster = Cluster(3, 1, 2, 3)
    cluster.catalog.on_step_down()
    cluster.range_cache.set_leader(0, 2)
    assert cluster.serve(MoveLeader(1, 2)) == [NotLeader(0, 2)]


def test_failed_admin_request_is_reported_as_refused() -> None:
    cluster = Cluster(4, 1, 2, 3)
    cluster.unresponsive_groups = {1}
    replies = cluster.serve(MoveReplica(1, 3, 4))
    cluster.run_for(120)
    assert type(replies[0]) is Refused


def test_descriptor_marks_learners_as_non_voters() -> None:
    cluster = Cluster(3)
    cluster.groups[1].slow = {2}
    cluster.run_for(1)
    (descriptor,) = cluster.call(GetRoutes(b"\x01", 1)).descriptors
    assert descriptor.replicas == (
        ReplicaDescriptor(1, 1, True),
        ReplicaDescriptor(2, 10, False),
        ReplicaDescriptor(3, 11, False),
    )
