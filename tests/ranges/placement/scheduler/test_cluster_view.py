"""Tests of the cluster view: consistency of its incremental indexes, unsplittable ranges, and slow learners."""

from math import inf

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.config import (
    CATCH_UP_BYTES_PER_SECOND,
    CATCH_UP_SECONDS,
    CATCH_UP_SHORT_SECONDS,
    COMMAND_ATTEMPTS,
    COMMAND_TIMEOUT_SECONDS,
    FAILURE_COOLDOWN_SECONDS,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings, PutDescriptors
from argosy.ranges.placement.scheduler.merge_candidates import MergeCandidates
from argosy.ranges.placement.scheduler.operators import ChangeReplicas
from argosy.ranges.placement.scheduler.placement_index import Placement, PlacementIndex
from argosy.ranges.placement.scheduler.range_info import RangeInfo
from argosy.ranges.placement.scheduler.topology import Topology
from tests.ranges.placement.controller.controller_support import Cluster, start
from tests.ranges.support.catalog_harness import CatalogHarness, make_descriptor
from tests.ranges.support.scheduler_harness import SchedulerHarness

NODES = st.integers(1, 6)
PLACEMENTS = st.builds(
    lambda voters, leader: Placement(tuple(sorted(voters)), (), leader if leader in voters else 0),
    st.sets(NODES, min_size=1, max_size=3),
    NODES,
)


@settings(max_examples=150, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 8), st.none() | PLACEMENTS, st.booleans(), NODES, st.sampled_from("abc"))))
def test_placement_index_matches_a_reference_model(steps: list[tuple[int, Placement | None, bool, int, str]]) -> None:
    index, model, hosts = PlacementIndex(), dict[int, Placement](), dict[int, tuple[Locality, int]]()
    for group, placement, refreshes, node, host in steps:
        before = model.pop(group, None)
        if before is not None:
            index.discard(group, before)
        if placement is not None:
            model[group] = placement
            index.add(group, placement)
        if refreshes:
            hosts = {**hosts, node: (Locality(host=host), node)}
            index.set_topology(Topology(hosts))
            index.refresh()
        assert {group: placement for placement, groups in index.groups.items() for group in groups} == model
    index.check()


@settings(max_examples=150, deadline=None)
@given(st.lists(st.tuples(st.integers(1, 6), st.none() | st.integers(0, 9))))
def test_merge_candidates_are_ordered_by_idle_time(steps: list[tuple[int, int | None]]) -> None:
    candidates, model = (
        MergeCandidates({group: RangeInfo(group, ((1,), ())) for group in range(1, 7)}),
        dict[int, int](),
    )
    for right, since in steps:
        candidates.update(right, inf if since is None else since)
        model.pop(right, None)
        if since is not None:
            model[right] = since
        for until in (0, 4, 9):
            due = sorted((time, group) for group, time in model.items() if time <= until)
            assert list(candidates.idle_pairs(until)) == [group for _, group in due]
    candidates.check()


@pytest.mark.long
@settings(max_examples=150, deadline=None)
@given(st.lists(st.lists(st.tuples(st.integers(1, 5), st.integers(1, 5), st.integers(1, 9)), min_size=1, max_size=3)))
def test_neighbors_match_the_range_index_in_any_report_order(
    steps: list[list[tuple[int, int, int]]],
) -> None:
    """A range's start key never changes. A right side may be reported before its truncated left side."""
    harness = CatalogHarness()
    harness.become_leader(1)
    catalog = harness.catalog
    for step in steps:
        descriptors = [
            make_descriptor(group, bytes([group]), bytes([group + size]), range_version, 1, 1)
            for group, size, range_version in step
        ]
        harness.call(PutDescriptors(tuple(descriptors), (2,) * len(descriptors)))
        for group in catalog.range_index.group_ids():
            entry = catalog.range_index.get(group)
            assert entry is not None
            left = catalog.range_index.left_neighbor(entry)
            assert catalog.cluster_view.merge_candidates.left_neighbor(group) == (
                0 if left is None else left.descriptor.group_id
            )
        catalog.range_index.check()
        catalog.cluster_view.check()


def test_unsplittable_range_is_retried_only_after_its_size_changes() -> None:
    cluster = Cluster(1, rules=ClusterSettings(replicas=1, split_bytes=100))
    cluster.groups[1].unsplittable = True
    for size, searches in ((200, 1), (250, 1), (150, 1), (310, 2), (90, 2), (310, 3)):
        cluster.sizes = {1: size}
        cluster.run_for(60)
        assert cluster.sent_requests() == ["FindSizeSplitKey"] * searches, size
        assert not cluster.catalog.cluster_view.oversized and not cluster.catalog.cluster_view.target_placements, (
            "the range must stay available to other operators"
        )


def test_learner_of_a_large_range_gets_more_time() -> None:
    cluster = Cluster(3)
    cluster.groups[1].slow = {2}
    cluster.sizes = {1: 100 * CATCH_UP_BYTES_PER_SECOND}
    cluster.report_all()
    cluster.run_for(CATCH_UP_SECONDS + 90)
    assert cluster.sent_requests() == ["members n1 n2? n3?"]
    cluster.run_for(15)
    assert cluster.sent_requests() == ["members n1 n2? n3?", "members n1"]


def test_replica_for_a_slow_node_goes_to_another_node() -> None:
    cluster = Cluster(5, 1, 2, 3)
    cluster.groups[0].slow = cluster.groups[1].slow = {4}
    cluster.down = {3}
    cluster.run_for(5 + CATCH_UP_SHORT_SECONDS + FAILURE_COOLDOWN_SECONDS + 5)
    assert cluster.voters() == [1, 2, 5]


def test_one_late_learner_does_not_mark_a_fast_node_slow() -> None:
    harness = SchedulerHarness(5)
    harness.add_range(1, 1, 2, 3)
    assert harness.cluster_view.catch_up_timeout(1, (4,)) == CATCH_UP_SHORT_SECONDS
    harness.cluster_view.record_catch_up((4,), 1.0)
    assert harness.cluster_view.should_wait_for_learners(1, (4,), CATCH_UP_SHORT_SECONDS, CATCH_UP_SHORT_SECONDS), (
        "the range is slow, and would be on any other node too"
    )
    assert not harness.cluster_view.should_wait_for_learners(1, (5,), CATCH_UP_SHORT_SECONDS, CATCH_UP_SHORT_SECONDS)
    assert [harness.cluster_view.is_slow(node) for node in (4, 5)] == [False, True]


def test_if_all_nodes_are_slow_each_is_abandoned_only_once() -> None:
    cluster = Cluster(5, 1, 2, 3)
    cluster.groups[0].slow = cluster.groups[1].slow = {4, 5}
    cluster.down = {3}
    cluster.run_for(5 + 2 * (CATCH_UP_SHORT_SECONDS + FAILURE_COOLDOWN_SECONDS) + CATCH_UP_SECONDS - 5)
    tried = [each.rpartition(" ")[2] for each in cluster.sent_requests() if each.endswith("?")]
    assert tried == ["n4?", "n5?", "n4?"]


def test_operator_fails_if_range_stops_responding_during_catch_up() -> None:
    cluster = Cluster(3, scheduling=False)
    cluster.groups[1].slow = {2}
    results = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.run_for(5)
    cluster.unresponsive_groups = {1}
    cluster.run_for(CATCH_UP_SECONDS + COMMAND_ATTEMPTS * (COMMAND_TIMEOUT_SECONDS + 1) + 2 * COMMAND_TIMEOUT_SECONDS)
    assert results == [False]


def test_full_target_gets_no_extra_time_for_a_large_range() -> None:
    harness = SchedulerHarness(3)
    harness.add_range(1, 1, size=100 * CATCH_UP_BYTES_PER_SECOND)
    assert harness.cluster_view.should_wait_for_learners(1, (2, 3), CATCH_UP_SECONDS + 90)
    harness.set_node(3, write_stall_reason="its disk is full")
    assert harness.cluster_view.should_wait_for_learners(1, (2, 3), CATCH_UP_SECONDS - 1)
    assert not harness.cluster_view.should_wait_for_learners(1, (2, 3), CATCH_UP_SECONDS)
