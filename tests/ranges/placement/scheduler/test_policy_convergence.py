"""Property tests that scheduling converges from any cluster state and reaches its goals."""

from itertools import combinations

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.config import LEADER_TOLERANCE_PERCENT
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.projection import ProjectedView, desired_voter_count
from tests.ranges.placement.scheduler.policy_convergence_support import random_clusters
from tests.ranges.support.scheduler_harness import SchedulerHarness


@pytest.mark.extended
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(random_clusters())
def test_scheduling_converges_and_meets_its_goals(harness: SchedulerHarness) -> None:
    harness.run_until_stable(max_steps=300)
    cluster_view = harness.cluster_view
    targets = [view.node for view in cluster_view.nodes.values() if view.state == "up" and view.silent_seconds < 3]
    staying_states = ("up", "draining")
    departing = {
        view.node
        for view in cluster_view.nodes.values()
        if view.state not in staying_states or cluster_view.is_dead(view)
    }
    for placement, groups in cluster_view.groups_by_placement.items():
        live = [node for node in placement.voters if cluster_view.nodes[node].silent_seconds < 3]
        if len(live) <= len(placement.voters) // 2:
            continue  # without a quorum, nothing can be changed
        if any(3 <= cluster_view.nodes[node].silent_seconds < 1e6 for node in placement.voters):
            continue  # the best placement depends on whether the suspect node returns
        assert not placement.learners
        desired = desired_voter_count(cluster_view.settings.replicas, cluster_view.node_count, len(placement.voters))
        if groups == {PD_GROUP_ID}:
            desired = ProjectedView(cluster_view).desired_voters(placement, is_pd=True)
        free = [node for node in targets if node not in placement.voters]
        assert len(placement.voters) <= desired
        if len(free) >= 2:
            assert len(placement.voters) == desired
        if len(free) >= 2:
            assert not departing & set(placement.voters)
    assert not {group for group in cluster_view.oversized if not cluster_view.placement(group).learners}  # type: ignore[union-attr]


def test_range_shrinking_on_departing_nodes_keeps_a_responsive_voter() -> None:
    harness = SchedulerHarness(0, ClusterSettings(replicas=1, split_bytes=1000))
    harness.set_node(1, state="leaving", silent_seconds=1e6)
    harness.set_node(2, state="removed")
    harness.set_node(3, state="removed")
    harness.add_range(1, 1, 2, 3, leader=2)
    harness.run_until_stable()
    (placement,) = harness.cluster_view.groups_by_placement
    assert placement.voters == (2,)


EVENTS = st.tuples(st.sampled_from(("dies", "returns", "draining", "up", "removed", "silent")), st.integers(1, 12))


@pytest.mark.long
@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(
    st.lists(st.sampled_from(("", "", "a", "b", "c", "d")), min_size=5, max_size=12),
    st.lists(st.tuples(st.sets(st.integers(0, 11), min_size=3, max_size=3), st.integers(0, 4000)), max_size=40),
    st.lists(EVENTS, max_size=6),
)
def test_scheduling_converges_after_any_sequence_of_node_events(
    hosts: list[str], ranges: list[tuple[set[int], int]], events: list[tuple[str, int]]
) -> None:
    harness = SchedulerHarness(len(hosts), ClusterSettings(split_bytes=3000, merge_bytes=1000), tuple(hosts))
    for group, (indexes, size) in enumerate(ranges, 1):
        voters = sorted({1 + index % len(hosts) for index in indexes})
        harness.add_range(group, *voters, size=size)
    harness.next_group_id = 100
    harness.run_until_stable()
    for event, node in events:
        node = 1 + node % len(hosts)
        match event:
            case "dies":
                harness.kill(node)
            case "returns" | "silent":
                harness.set_node(
                    node, hosts[node - 1], harness.cluster_view.nodes[node].state, 0.0 if event == "returns" else 10.0
                )
            case state:
                harness.set_state(node, state)
        harness.run_until_stable()
        for _ in range(3):
            assert harness.step() == ()
    targets = [view for view in harness.cluster_view.nodes.values() if view.state == "up" and view.silent_seconds < 3]
    available_hosts = {harness.cluster_view.topology.path(view.node)[:-1] for view in targets}
    for placement in harness.cluster_view.groups_by_placement:
        used_hosts = {harness.cluster_view.topology.path(node)[:-1] for node in placement.voters}
        all_healthy = all(
            view.state == "up" and view.silent_seconds < 3
            for view in map(harness.cluster_view.nodes.__getitem__, placement.voters)
        )
        if all_healthy and available_hosts - used_hosts:
            assert len(used_hosts) == len(placement.voters), "replicas must not share a host while another is available"


@settings(max_examples=60, deadline=None)
@given(
    st.integers(3, 6),
    st.sampled_from((3, 5, 7)),
    st.lists(st.tuples(st.integers(0, 19), st.integers(0, 5)), max_size=40),
)
def test_healthy_cluster_ends_up_balanced(nodes: int, replicas: int, ranges: list[tuple[int, int]]) -> None:
    """This also holds with fewer nodes than the replication factor."""
    harness = SchedulerHarness(nodes, ClusterSettings(replicas=replicas))
    triples = list(combinations(range(1, nodes + 1), 3))
    for group, (index, leader) in enumerate(ranges, 1):
        voters = triples[index % len(triples)]
        harness.add_range(group, *voters, leader=voters[leader % 3])
    harness.run_until_stable()
    counts = harness.replica_counts()
    assert max(counts.values(), default=0) - min((counts[node] for node in range(1, nodes + 1)), default=0) <= 1
    leaders = harness.leader_counts()
    tolerance = max(1, len(ranges) // nodes * LEADER_TOLERANCE_PERCENT // 100)
    for placement in harness.cluster_view.groups_by_placement:
        assert all(leaders[placement.leader] - leaders[node] <= tolerance for node in placement.voters)
