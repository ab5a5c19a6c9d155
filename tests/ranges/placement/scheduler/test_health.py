"""Tests of the cluster status and the node list."""

import pytest

from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.placement.protocol.admin import GetClusterStatus, ListNodes
from argosy.ranges.placement.protocol.messages import ClusterSettings, RangeReport
from argosy.ranges.placement.scheduler.health import format_node_state
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.state.merge import CommitMerge
from tests.ranges.placement.controller.controller_support import Cluster
from tests.ranges.placement.controller.merge_support import Pair
from tests.ranges.support.catalog_harness import FULL_RANGE, CatalogHarness, join_nodes


def test_new_single_node_cluster_is_healthy() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 0, 0))
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.fault_tolerance, status.nodes, status.ranges) == (True, 0, 1, 1)


def test_status_counts_the_effects_of_dead_nodes() -> None:
    harness = CatalogHarness(ClusterSettings(dead_milliseconds=5000))
    harness.become_leader(1)
    join_nodes(harness, 3)
    harness.catalog.configuration = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
    descriptor = RangeDescriptor(
        1, b"\x01", b"\xff", 1, 1, tuple(ReplicaDescriptor(node, node, True) for node in (1, 2, 3))
    )
    harness.heartbeat(3, RangeReport(descriptor, 4, 1, 0, 0))
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.fault_tolerance) == (True, 1)
    harness.run(4.0)
    harness.heartbeat(1)
    harness.heartbeat(2)
    harness.run(2.0)
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.fault_tolerance, status.suspect_nodes) == (False, 0, (3,))
    assert (status.under_replicated, status.unavailable, status.leaderless) == (2, 0, 1)
    harness.run(4.0)
    harness.heartbeat(1)
    status = harness.call(GetClusterStatus())
    assert (status.suspect_nodes, status.under_replicated, status.unavailable) == ((2, 3), 2, 2)


def test_disconnected_node_is_suspect() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 3)
    harness.catalog.is_connected = lambda node: node != 3
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.suspect_nodes) == (False, (3,))
    assert [format_node_state(each) for each in harness.call(ListNodes()).nodes] == ["up", "up", "silent"]


def test_write_stall_is_shown_until_it_ends() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    harness.heartbeat(
        1, RangeReport(FULL_RANGE, 2, 1, 0, 0), write_stall_reason="node 1 takes no writes: its disk is full"
    )
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.write_stall_reasons) == (False, ("node 1 takes no writes: its disk is full",))
    assert harness.call(ListNodes()).nodes[0].write_stall_reason == "node 1 takes no writes: its disk is full"
    harness.heartbeat(1)
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.write_stall_reasons) == (True, ())


def test_silent_node_is_suspect_before_it_is_dead() -> None:
    harness = CatalogHarness(ClusterSettings(dead_milliseconds=300_000))
    harness.become_leader(1)
    join_nodes(harness, 3)
    harness.catalog.configuration = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
    harness.heartbeat(3)
    harness.run(4.0)
    harness.heartbeat(1)
    harness.heartbeat(2)
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.fault_tolerance, status.suspect_nodes) == (False, 0, (3,))
    assert [format_node_state(each) for each in harness.call(ListNodes()).nodes] == ["up", "up", "silent"]
    harness.run(300.0)
    harness.heartbeat(1)
    harness.heartbeat(2)
    assert [format_node_state(each) for each in harness.call(ListNodes()).nodes] == ["up", "up", "dead"]


def test_node_that_has_just_joined_is_not_suspect() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    for _ in range(10):
        harness.run(1.0)
        harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 0, 0))
    join_nodes(harness, 2)
    assert harness.call(GetClusterStatus()).suspect_nodes == ()
    assert harness.call(ListNodes()).nodes[1].silent_milliseconds < 1000


def test_status_counts_moving_replicas_at_their_current_nodes() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 3)
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 0, 0))
    harness.catalog.cluster_view.begin_operator(1, Placement((1, 2, 3), (), 0))
    harness.catalog.configuration = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
    status = harness.call(GetClusterStatus())
    assert (status.healthy, status.fault_tolerance, status.under_replicated, status.leaderless) == (False, 0, 1, 0)
    assert [each.replicas for each in harness.call(ListNodes()).nodes] == [2, 1, 1]


@pytest.mark.parametrize(("size", "load"), [(200, 0), (0, 200)])
def test_status_shows_a_running_split_with_its_reason(size: int, load: int) -> None:
    cluster = Cluster(1, rules=ClusterSettings(replicas=1, split_bytes=150, split_load=150))
    cluster.sizes[1], cluster.groups[1].load = size, load
    cluster.groups[1].scan_steps, cluster.groups[1].load_split_key = 4, b"\x10k"
    seen = []
    for _ in range(5):
        cluster.run_for(0.5)
        seen.append(cluster.call(GetClusterStatus()).splitting)
    assert set(seen) == {(), ((1, bool(load)),)}
    assert (seen[-1], cluster.call(GetClusterStatus()).ranges) == ((), 2)


def test_status_shows_a_pending_merge_across_leader_changes() -> None:
    pair = Pair()
    pair.dropped_reply_types = {CommitMerge}
    pair.merge()
    status = pair.call(GetClusterStatus())
    assert (status.merging, status.splitting, status.active_operators) == (((1, 2),), (), 2)
    pair.catalog.on_step_down()
    pair.become_leader(2)
    assert pair.call(GetClusterStatus()).merging == ((1, 2),)
    pair.start(pair.controller.run(pair.catalog, 2))
    assert pair.call(GetClusterStatus()).merging == ()


def test_node_list_shows_replica_and_leader_counts() -> None:
    harness = CatalogHarness()
    harness.become_leader(1)
    join_nodes(harness, 2)
    harness.heartbeat(1, RangeReport(FULL_RANGE, 2, 1, 0, 0))
    one, two = harness.call(ListNodes()).nodes
    assert (one.node, one.replicas, one.leaders, one.state, one.dead) == (1, 2, 2, "up", False)
    assert (two.node, two.replicas, two.leaders) == (2, 0, 0)
