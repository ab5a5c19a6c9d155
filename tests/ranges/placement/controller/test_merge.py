"""Merges from the catalog's side: ids, the driver's steps, what it leaves to a later leadership, and when to merge."""

from typing import Any

import pytest

from argosy.node.protocol.messages import Done, Refused
from argosy.node.raft.messages import Configuration, Member
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS, FAILURE_COOLDOWN_SECONDS, MERGE_IDLE_SECONDS
from argosy.ranges.placement.protocol.merge import AdminMerge, BeginMerge, BeginMergeResponse, EndMerge
from argosy.ranges.placement.protocol.messages import ClusterSettings, GetRoutes, NodeHeartbeat
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.operators import MergeRanges
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.placement.scheduler.range_info import RangeStats
from argosy.ranges.state.merge import AbortMerge, CommitMerge, PrepareMerge, RollbackMerge
from tests.ranges.placement.controller.test_controller import EVERYTHING, Cluster
from tests.ranges.support.catalog_harness import FakeGroup
from tests.ranges.support.scheduler_harness import SchedulerHarness

AT = b"\x10m"


class Pair(Cluster):
    """Groups 1 and 2, neighbours at `AT`, on these nodes."""

    def __init__(self, left: tuple[int, ...] = (1, 2, 3), right: tuple[int, ...] = (1, 2, 3), nodes: int = 3) -> None:
        super().__init__(nodes, *left, decides=False)
        self.driver._context = LeaderContext(self.catalog, 1, self)
        self.sides = (
            EVERYTHING.replace(end=AT, range_version=2),
            EVERYTHING.replace(group_id=2, start=AT, range_version=2),
        )
        for group, side, voters in zip((1, 2), self.sides, (left, right), strict=True):
            members = tuple(Member(node, node) for node in voters)
            self.groups[group] = FakeGroup(side, Configuration(2, 10, members), voters[0])
        self.report_all()

    def merge(self) -> list[Any]:
        return self.serve(AdminMerge(AT))

    def spans(self) -> list[tuple[int, bytes, bytes]]:
        return [(each.group_id, each.start, each.end) for each in self.call(GetRoutes(b"\x01", 9)).descriptors]

    def received(self, group: int) -> list[str]:
        return [each for each in self.told(group) if not each.startswith(("members", "leader"))]


APART = [(1, b"\x01", AT), (2, AT, b"\xff")]
JOINED = [(1, b"\x01", b"\xff")]


# -- the catalog -------------------------------------------------------------------------------------------------------


def test_ids_of_merges_rise_and_a_group_is_in_one_at_a_time() -> None:
    pair = Pair()
    assert pair.call(BeginMerge(1, 2)) == BeginMergeResponse(1)
    assert type(pair.call(BeginMerge(1, 2))) is Refused
    assert pair.call(EndMerge(1, False)) == Done()
    assert pair.call(BeginMerge(1, 2)) == BeginMergeResponse(2), "no id is used twice"
    assert pair.call(EndMerge(1, True)) == Done(), "which is over already"
    assert list(pair.catalog.merges.pending) == [2]
    assert not pair.catalog.merges.merged


@pytest.mark.parametrize(("left", "right"), [(2, 1), (1, 1), (1, 7), (7, 2)])
def test_only_neighbours_merge_to_the_left(left: int, right: int) -> None:
    assert type(Pair().call(BeginMerge(left, right))) is Refused


def test_a_catalog_read_anew_knows_merges_and_who_is_no_more() -> None:
    pair = Pair()
    pair.call(BeginMerge(1, 2))
    again = ClusterCatalog(pair.view)
    assert again.merges.pending == pair.catalog.merges.pending
    pair.call(EndMerge(1, True))
    again = ClusterCatalog(pair.view)
    assert not again.merges.pending
    assert again.merges.merged == {2}
    assert again.next_ids == pair.catalog.next_ids
    assert [again.cluster_view.merge_candidates.left_neighbor(group) for group in (1, 2)] == [0, 1]


def test_what_is_left_of_a_merged_group_is_dropped() -> None:
    pair = Pair()
    assert pair.merge() == [Done()]
    memory = pair.catalog.leader_state
    assert memory is not None
    report = NodeHeartbeat(
        3, 0, pair.catalog.nodes[3].address, memory.term, memory.address_version, replicas=((1, 3), (2, 3))
    )
    drops = pair.call(report).drops
    assert [(each.group_id, each.replica_id) for each in drops] == [(2, 3)]


def test_the_picture_follows_who_is_whose_neighbour() -> None:
    pair = Pair()
    neighbours = pair.catalog.cluster_view.merge_candidates
    assert [neighbours.left_neighbor(group) for group in (1, 2)] == [0, 1]
    assert pair.merge() == [Done()]
    assert [neighbours.left_neighbor(group) for group in (1, 2)] == [0, 0]


# -- the driver --------------------------------------------------------------------------------------------------------


def test_people_merge_a_range_into_its_left_neighbour() -> None:
    pair = Pair()
    right = pair.groups[2]
    assert pair.spans() == APART
    assert pair.merge() == [Done()]
    assert pair.spans() == JOINED
    assert (pair.received(1), right.received) == (["CommitMerge"], ["PrepareMerge"])
    assert not pair.catalog.merges.pending
    assert pair.catalog.merges.merged == {2}


def test_the_right_moves_to_the_nodes_of_the_left_first() -> None:
    pair = Pair((1, 2, 3), (2, 3, 4), nodes=4)
    right = pair.groups[2]
    done = pair.merge()
    pair.live(10)
    assert done == [Done()]
    moves = [each for each in right.received if each.startswith(("members", "leader")) or each == "PrepareMerge"]
    assert moves == ["members n2 n3 n4 n1?", "members n1 n2 n3", "PrepareMerge"]
    assert pair.spans() == JOINED


def test_both_sides_are_left_alone_for_a_while() -> None:
    pair = Pair()
    pair.groups[2].lagging = {3}
    pair.merge()
    for order in (MoveLeader(1, 2), MoveLeader(2, 2), AdminSplit(b"\x10a"), AdminSplit(b"\x10q"), AdminMerge(AT)):
        assert "is being changed" in pair.serve(order)[0].reason
    pair.live(FAILURE_COOLDOWN_SECONDS + 30)
    pair.groups[2].lagging = set()
    done = pair.merge()
    pair.live(COOLDOWN_SECONDS + 1)
    assert done == [Done()]


@pytest.mark.parametrize("key", [b"", b"\x01", b"\x10a", b"\x10z"])
def test_what_does_not_begin_a_range_with_a_left_neighbour_is_refused(key: bytes) -> None:
    (reply,) = Pair().serve(AdminMerge(key))
    assert type(reply) is Refused


@pytest.mark.parametrize("group", [1, 2])
def test_nothing_is_frozen_while_a_node_is_away(group: int) -> None:
    pair = Pair()
    pair.groups[group].unresponsive = {3}
    done = pair.merge()
    pair.live(5)
    assert type(done[0]) is Refused
    assert (pair.received(1), pair.received(2)) == ([], [])


def test_a_freeze_that_is_not_durable_everywhere_is_thawed() -> None:
    pair = Pair()
    pair.groups[2].lagging = {2}
    done = pair.merge()
    pair.live(10)
    assert type(done[0]) is Refused
    assert (pair.received(1), pair.received(2)) == (["AbortMerge"], ["PrepareMerge", "RollbackMerge"])
    assert pair.groups[2].frozen_merge_id == 0
    assert pair.spans() == APART
    assert not pair.catalog.merges.pending


def test_a_node_that_falls_silent_meanwhile_ends_the_merge_soon() -> None:
    pair = Pair()
    pair.groups[2].lagging = {2}
    pair.merge()
    pair.groups[2].unresponsive = {1}
    pair.live(2)
    assert pair.received(2) == ["PrepareMerge", "RollbackMerge"]


def test_a_thaw_waits_for_the_left_to_forgo() -> None:
    """Until the left's log says so, the merge may still come about."""
    pair = Pair()
    pair.groups[2].lagging = {2}
    pair.merge()
    pair.unresponsive_groups = {1}
    pair.live(30)
    assert pair.received(2) == ["PrepareMerge"]
    assert pair.groups[2].frozen_merge_id == 1
    pair.unresponsive_groups = set()


def test_a_merge_whose_answer_was_lost_is_found_done() -> None:
    pair = Pair()
    pair.dropped_reply_types = {CommitMerge}
    done = pair.merge()
    pair.live(30)
    assert done == [Done()]
    assert pair.spans() == JOINED


@pytest.mark.parametrize(
    ("lost", "lagging", "spans"),
    [(PrepareMerge, (), APART), (CommitMerge, (), JOINED), (AbortMerge, (2,), APART), (RollbackMerge, (2,), APART)],
)
def test_a_later_leadership_ends_what_it_finds(lost: type, lagging: tuple[int, ...], spans: object) -> None:
    pair = Pair()
    pair.dropped_reply_types = {lost}
    pair.groups[2].lagging = set(lagging)
    pair.merge()
    pair.live(6)
    pair.catalog.on_step_down()
    pair.dropped_reply_types = set()
    pair.run(60)
    assert list(pair.catalog.merges.pending) == [1], "nothing is sent for a leadership that has ended"
    pair.catalog.on_become_leader(2)
    pair.report_all()
    pair.start(pair.driver.run(pair.catalog, 2))
    pair.live(5)
    assert pair.spans() == spans
    assert not pair.catalog.merges.pending
    assert all(each.frozen_merge_id == 0 for each in pair.groups.values())


def test_a_settlement_without_an_answer_is_tried_again() -> None:
    pair = Pair()
    pair.call(BeginMerge(1, 2))
    pair.groups[2].frozen_merge_id = 1
    pair.unresponsive_groups = {2}
    pair.start(pair.driver.run(pair.catalog, 1))
    pair.live(20)
    assert list(pair.catalog.merges.pending) == [1]
    pair.unresponsive_groups = set()
    pair.live(2 * FAILURE_COOLDOWN_SECONDS + 10)
    assert not pair.catalog.merges.pending
    assert pair.groups[2].frozen_merge_id == 0


# -- the policy --------------------------------------------------------------------------------------------------------

SMALL = 1 << 20


def cold(
    sizes: tuple[int, ...] = (SMALL, SMALL), rules: ClusterSettings | None = None, nodes: int = 3
) -> SchedulerHarness:
    """Ranges 1, 2, … in key order, on the first three nodes, all of them cold."""
    toy = SchedulerHarness(nodes, rules)
    toy.add_range(0, 1, 2, 3)
    for group, size in enumerate(sizes, 1):
        toy.add_range(group, 1, 2, 3, leader=1 + group % 3, size=size)
        toy.cluster_view.set_left_neighbor(group, group - 1)
    toy.cluster_view.update_nodes(toy.cluster_view.nodes, MERGE_IDLE_SECONDS)
    return toy


def test_small_cold_neighbours_merge_one_pair_at_a_time() -> None:
    assert schedule(cold().cluster_view) == (MergeRanges(2, 1),)
    assert schedule(cold((SMALL,) * 6).cluster_view) == (MergeRanges(2, 1),)


@pytest.mark.parametrize(
    ("sizes", "rules"),
    [
        ((8 << 20, 8 << 20), ClusterSettings()),
        ((SMALL, SMALL), ClusterSettings(merge_bytes=0)),
        ((SMALL, SMALL), ClusterSettings(split_bytes=4 * SMALL)),
    ],
)
def test_what_is_large_together_stays_apart(sizes: tuple[int, ...], rules: ClusterSettings) -> None:
    """However the rules are set, two that merge are not split again soon."""
    assert schedule(cold(sizes, rules).cluster_view) == ()


def test_ranges_that_are_not_cold_stay_apart() -> None:
    for warm in (1, 2):
        toy = cold()
        toy.cluster_view.update_stats(warm, RangeStats(9, 1 + warm % 3, SMALL, 0), idle_since=1.0)
        assert schedule(toy.cluster_view) == ()


def test_a_busy_range_is_not_small() -> None:
    toy = cold()
    toy.cluster_view.update_stats(2, RangeStats(9, 3, SMALL, 30))
    assert not toy.cluster_view.is_mergeable(2)
    assert toy.cluster_view.is_mergeable(1)


def test_nothing_merges_during_other_moves_of_either_side() -> None:
    for group in (1, 2):
        toy = cold()
        toy.cluster_view.begin_operator(group, None)
        assert schedule(toy.cluster_view) == ()


def test_nothing_merges_while_a_node_is_silent_or_members_are_missing() -> None:
    toy = cold()
    toy.set_node(3, silent_seconds=10)
    assert schedule(toy.cluster_view) == ()
    toy = cold(nodes=4)
    toy.add_range(2, 1, 2, 3, learners=(4,), size=SMALL)
    assert not any(isinstance(move, MergeRanges) for move in schedule(toy.cluster_view))


def test_something_has_happened_to_a_range_that_is_new_split_written_to_or_busy() -> None:
    picture = ClusterView(ClusterSettings())
    picture.set_members(1, (1,))

    def since(now: float, size: int, load: int = 0, span: int = 2) -> float:
        facts = RangeStats(1, 1, size, load, span)
        alone = picture.idle_since(1, facts, now)
        picture.update_stats(1, facts, alone)
        return alone

    assert since(10.0, 5, span=1) == 10.0
    assert since(20.0, 5, span=1) == 10.0
    assert since(700.0, 5) == 700.0, "it was split"
    assert since(800.0, 6) == 800.0, "it was written to"
    assert since(900.0, 6, load=1) == 900.0, "it is busy"
    assert since(910.0, 6) == 900.0


def test_cold_neighbours_merge_by_themselves() -> None:
    pair = Pair()
    pair.start(pair.driver.run(pair.catalog, 1))
    pair.live(MERGE_IDLE_SECONDS - 5)
    assert pair.spans() == APART
    pair.live(15)
    assert pair.spans() == JOINED
