"""Tests of merges in the placement driver: ids, the controller's steps, leader changes, and scheduling."""

import pytest

from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS, FAILURE_COOLDOWN_SECONDS, MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.merge import AdminMerge, BeginMerge, BeginMergeResponse, EndMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, NodeHeartbeat
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.operators import MergeRanges
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.range_info import RangeStats
from argosy.ranges.state.merge import AbortMerge, CommitMerge, PrepareMerge, RollbackMerge
from tests.ranges.placement.controller.merge_support import BOUNDARY, Pair
from tests.ranges.support.scheduler_harness import SchedulerHarness

UNMERGED = [(1, b"\x01", BOUNDARY), (2, BOUNDARY, b"\xff")]
MERGED = [(1, b"\x01", b"\xff")]


# -- the catalog -------------------------------------------------------------------------------------------------------


def test_merge_ids_increase_and_a_range_has_one_merge() -> None:
    pair = Pair()
    assert pair.call(BeginMerge(1, 2)) == BeginMergeResponse(1)
    assert type(pair.call(BeginMerge(1, 2))) is Refused
    assert pair.call(EndMerge(1, False)) == Done()
    assert pair.call(BeginMerge(1, 2)) == BeginMergeResponse(2), "merge ids are never reused"
    assert pair.call(EndMerge(1, True)) == Done(), "merge 1 has already ended"
    assert list(pair.catalog.merges.pending) == [2]
    assert not pair.catalog.merges.merged


@pytest.mark.parametrize(("left", "right"), [(2, 1), (1, 1), (1, 7), (7, 2)])
def test_only_a_left_neighbor_can_be_the_merge_target(left: int, right: int) -> None:
    assert type(Pair().call(BeginMerge(left, right))) is Refused


def test_reloaded_catalog_keeps_pending_merges_and_merged_groups() -> None:
    pair = Pair()
    pair.call(BeginMerge(1, 2))
    reloaded = ClusterCatalog(pair.view)
    assert reloaded.merges.pending == pair.catalog.merges.pending
    pair.call(EndMerge(1, True))
    reloaded = ClusterCatalog(pair.view)
    assert not reloaded.merges.pending
    assert reloaded.merges.merged == {2}
    assert reloaded.next_ids == pair.catalog.next_ids
    assert [reloaded.cluster_view.merge_candidates.left_neighbor(group) for group in (1, 2)] == [0, 1]


def test_leftover_replica_of_a_merged_range_is_dropped() -> None:
    pair = Pair()
    assert pair.merge() == [Done()]
    leader_state = pair.catalog.leader_state
    assert leader_state is not None
    report = NodeHeartbeat(
        3, 0, pair.catalog.nodes[3].address, leader_state.term, leader_state.address_version, replicas=((1, 3), (2, 3))
    )
    drops = pair.call(report).drops
    assert [(each.group_id, each.replica_id) for each in drops] == [(2, 3)]


def test_cluster_view_tracks_neighbors_across_a_merge() -> None:
    pair = Pair()
    candidates = pair.catalog.cluster_view.merge_candidates
    assert [candidates.left_neighbor(group) for group in (1, 2)] == [0, 1]
    assert pair.merge() == [Done()]
    assert [candidates.left_neighbor(group) for group in (1, 2)] == [0, 0]


# -- the controller --------------------------------------------------------------------------------------------------


def test_admin_request_merges_a_range_into_its_left_neighbor() -> None:
    pair = Pair()
    right = pair.groups[2]
    assert pair.spans() == UNMERGED
    assert pair.merge() == [Done()]
    assert pair.spans() == MERGED
    assert (pair.received(1), right.received) == (["CommitMerge"], ["PrepareMerge"])
    assert not pair.catalog.merges.pending
    assert pair.catalog.merges.merged == {2}


def test_right_range_is_colocated_with_the_left_first() -> None:
    pair = Pair((1, 2, 3), (2, 3, 4), nodes=4)
    right = pair.groups[2]
    replies = pair.merge()
    pair.run_for(10)
    assert replies == [Done()]
    moves = [each for each in right.received if each.startswith(("members", "leader")) or each == "PrepareMerge"]
    assert moves == ["members n2 n3 n4 n1?", "members n1 n2 n3", "PrepareMerge"]
    assert pair.spans() == MERGED


def test_merge_blocks_other_operators_on_both_ranges() -> None:
    pair = Pair()
    pair.groups[2].lagging = {3}
    first, repeat = pair.merge(), pair.merge()
    for request in (MoveLeader(1, 2), MoveLeader(2, 2), AdminSplit(b"\x10a"), AdminSplit(b"\x10q")):
        assert "is being changed" in pair.serve(request)[0].reason
    pair.run_for(FAILURE_COOLDOWN_SECONDS + 30)
    assert "was not confirmed" in first[0].reason and "has begun" in repeat[0].reason
    assert pair.received(2).count("PrepareMerge") == 1
    pair.groups[2].lagging = set()
    replies = pair.merge()
    pair.run_for(COOLDOWN_SECONDS + 1)
    assert replies == [Done()]


@pytest.mark.parametrize("key", [b"", b"\x01", b"\x10a", b"\x10z"])
def test_merge_key_must_start_a_range_with_a_left_neighbor(key: bytes) -> None:
    (reply,) = Pair().serve(AdminMerge(key))
    assert type(reply) is Refused


@pytest.mark.parametrize("group", [1, 2])
def test_nothing_is_frozen_while_a_replica_is_unresponsive(group: int) -> None:
    pair = Pair()
    pair.groups[group].unresponsive = {3}
    replies = pair.merge()
    pair.run_for(5)
    assert type(replies[0]) is Refused
    assert (pair.received(1), pair.received(2)) == ([], [])


def test_merge_is_rolled_back_unless_prepare_is_durable_everywhere() -> None:
    pair = Pair()
    pair.groups[2].lagging = {2}
    replies = pair.merge()
    pair.run_for(10)
    assert type(replies[0]) is Refused
    assert (pair.received(1), pair.received(2)) == (["AbortMerge"], ["PrepareMerge", "RollbackMerge"])
    assert pair.groups[2].frozen_merge_id == 0
    assert pair.spans() == UNMERGED
    assert not pair.catalog.merges.pending


def test_replica_that_stops_responding_aborts_the_merge_quickly() -> None:
    pair = Pair()
    pair.groups[2].lagging = {2}
    pair.merge()
    pair.groups[2].unresponsive = {1}
    pair.run_for(2)
    assert pair.received(2) == ["PrepareMerge", "RollbackMerge"]


def test_rollback_waits_for_the_left_range_to_abort() -> None:
    """The merge can still commit until the left range's log contains the abort."""
    pair = Pair()
    pair.groups[2].lagging = {2}
    pair.merge()
    pair.unresponsive_groups = {1}
    pair.run_for(30)
    assert pair.received(2) == ["PrepareMerge"]
    assert pair.groups[2].frozen_merge_id == 1
    pair.unresponsive_groups = set()


def test_merge_with_a_lost_commit_reply_is_found_committed() -> None:
    pair = Pair()
    pair.dropped_reply_types = {CommitMerge}
    replies = pair.merge()
    pair.run_for(30)
    assert replies == [Done()]
    assert pair.spans() == MERGED


@pytest.mark.parametrize(
    ("lost", "lagging", "spans"),
    [
        (PrepareMerge, (), UNMERGED),
        (CommitMerge, (), MERGED),
        (AbortMerge, (2,), UNMERGED),
        (RollbackMerge, (2,), UNMERGED),
    ],
)
def test_next_pd_leader_resolves_a_pending_merge(lost: type, lagging: tuple[int, ...], spans: object) -> None:
    pair = Pair()
    pair.dropped_reply_types = {lost}
    pair.groups[2].lagging = set(lagging)
    pair.merge()
    pair.run_for(6)
    pair.catalog.on_step_down()
    pair.dropped_reply_types = set()
    pair.run(60)
    assert list(pair.catalog.merges.pending) == [1], "nothing is sent after step-down"
    pair.catalog.on_become_leader(2)
    pair.report_all()
    pair.start(pair.controller.run(pair.catalog, 2))
    pair.run_for(5)
    assert pair.spans() == spans
    assert not pair.catalog.merges.pending
    assert all(each.frozen_merge_id == 0 for each in pair.groups.values())


def test_unanswered_merge_resolution_is_retried() -> None:
    pair = Pair()
    pair.call(BeginMerge(1, 2))
    pair.groups[2].frozen_merge_id = 1
    pair.unresponsive_groups = {2}
    pair.start(pair.controller.run(pair.catalog, 1))
    pair.run_for(20)
    assert list(pair.catalog.merges.pending) == [1]
    pair.unresponsive_groups = set()
    pair.run_for(2 * FAILURE_COOLDOWN_SECONDS + 10)
    assert not pair.catalog.merges.pending
    assert pair.groups[2].frozen_merge_id == 0


# -- the scheduler ---------------------------------------------------------------------------------------------------

SMALL = 1 << 20


def idle_ranges(
    sizes: tuple[int, ...] = (SMALL, SMALL), settings: ClusterSettings | None = None, nodes: int = 3
) -> SchedulerHarness:
    """Return idle ranges 1, 2, ... in key order, on the first three nodes."""
    harness = SchedulerHarness(nodes, settings)
    harness.add_range(0, 1, 2, 3)
    for group, size in enumerate(sizes, 1):
        harness.add_range(group, 1, 2, 3, leader=1 + group % 3, size=size)
        harness.cluster_view.set_left_neighbor(group, group - 1)
    harness.cluster_view.update_nodes(harness.cluster_view.nodes, MERGE_IDLE_SECONDS)
    return harness


def test_small_idle_neighbors_merge_one_pair_at_a_time() -> None:
    assert tuple(schedule(idle_ranges().cluster_view)) == (MergeRanges(2, 1),)
    assert tuple(schedule(idle_ranges((SMALL,) * 6).cluster_view)) == (MergeRanges(2, 1),)


@pytest.mark.parametrize(
    ("sizes", "settings"),
    [
        ((8 << 20, 8 << 20), ClusterSettings()),
        ((SMALL, SMALL), ClusterSettings(merge_bytes=0)),
        ((SMALL, SMALL), ClusterSettings(split_bytes=4 * SMALL)),
    ],
)
def test_ranges_that_are_too_large_together_are_not_merged(sizes: tuple[int, ...], settings: ClusterSettings) -> None:
    """With any settings, a merged range must not be split again soon."""
    assert schedule(idle_ranges(sizes, settings).cluster_view) == {}


def test_recently_active_ranges_are_not_merged() -> None:
    for active in (1, 2):
        harness = idle_ranges()
        harness.cluster_view.update_stats(active, RangeStats(9, 1 + active % 3, SMALL, 0), idle_since=1.0)
        assert schedule(harness.cluster_view) == {}


def test_range_with_load_is_not_mergeable() -> None:
    harness = idle_ranges()
    harness.cluster_view.update_stats(2, RangeStats(9, 3, SMALL, 30))
    assert not harness.cluster_view.is_mergeable(2)
    assert harness.cluster_view.is_mergeable(1)


def test_no_merge_while_either_range_has_an_operator() -> None:
    for group in (1, 2):
        harness = idle_ranges()
        harness.cluster_view.begin_operator(group, None)
        assert schedule(harness.cluster_view) == {}


def test_no_merge_with_a_suspect_node_or_leftover_learner() -> None:
    harness = idle_ranges()
    harness.set_node(3, silent_seconds=10)
    assert schedule(harness.cluster_view) == {}
    harness = idle_ranges(nodes=4)
    harness.add_range(2, 1, 2, 3, learners=(4,), size=SMALL)
    assert not any(isinstance(operator, MergeRanges) for operator in schedule(harness.cluster_view))


def test_idle_time_restarts_on_creation_split_write_or_load() -> None:
    cluster_view = ClusterView(ClusterSettings())
    cluster_view.set_members(1, (1,))

    def since(now: float, size: int, load: int = 0, range_version: int = 2) -> float:
        stats = RangeStats(1, 1, size, load, range_version)
        idle_since = cluster_view.idle_since(1, stats, now)
        cluster_view.update_stats(1, stats, idle_since)
        return idle_since

    assert since(10.0, 5, range_version=1) == 10.0
    assert since(20.0, 5, range_version=1) == 10.0
    assert since(700.0, 5) == 700.0, "the range was split"
    assert since(800.0, 6) == 800.0, "the range was written to"
    assert since(900.0, 6, load=1) == 900.0, "the range has load"
    assert since(910.0, 6) == 900.0


def test_idle_neighbors_merge_automatically() -> None:
    pair = Pair()
    pair.start(pair.controller.run(pair.catalog, 1))
    pair.run_for(MERGE_IDLE_SECONDS - 5)
    assert pair.spans() == UNMERGED
    pair.run_for(15)
    assert pair.spans() == MERGED
