"""What the picture keeps beside the truth is what the truth says, whatever has happened."""

from math import inf

from hypothesis import given, settings
from hypothesis import strategies as st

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
from tests.ranges.placement.controller.test_controller import Cluster, start
from tests.ranges.support.catalog_harness import CatalogHarness, make_descriptor
from tests.ranges.support.scheduler_harness import SchedulerHarness

NODES = st.integers(1, 6)
CELLS = st.builds(
    lambda voters, leader: Placement(tuple(sorted(voters)), (), leader if leader in voters else 0),
    st.sets(NODES, min_size=1, max_size=3),
    NODES,
)


@settings(max_examples=150, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 8), st.none() | CELLS, st.booleans(), NODES, st.sampled_from("abc"))))
def test_counts_and_indexes_are_those_of_the_cells(steps: list[tuple[int, Placement | None, bool, int, str]]) -> None:
    cells, truth, hosts = PlacementIndex(), dict[int, Placement](), dict[int, str]()
    for group, cell, settles, node, host in steps:
        before = truth.pop(group, None)
        if before is not None:
            cells.discard(group, before)
        if cell is not None:
            truth[group] = cell
            cells.add(group, cell)
        if settles:
            hosts = {**hosts, node: host}
            cells.update_hosts(hosts)
            cells.refresh()
        assert {group: cell for cell, groups in cells.groups.items() for group in groups} == truth
    cells.check()


@settings(max_examples=150, deadline=None)
@given(st.lists(st.tuples(st.integers(1, 6), st.none() | st.integers(0, 9))))
def test_pairs_come_in_the_order_in_which_they_were_left_alone(steps: list[tuple[int, int | None]]) -> None:
    neighbours, truth = (
        MergeCandidates({group: RangeInfo(group, ((1,), ())) for group in range(1, 7)}),
        dict[int, int](),
    )
    for right, since in steps:
        neighbours.update(right, inf if since is None else since)
        truth.pop(right, None)
        if since is not None:
            truth[right] = since
        for until in (0, 4, 9):
            due = sorted((time, group) for group, time in truth.items() if time <= until)
            assert list(neighbours.idle_pairs(until)) == [group for _, group in due]
    neighbours.check()


@settings(max_examples=150, deadline=None)
@given(st.lists(st.lists(st.tuples(st.integers(1, 5), st.integers(1, 5), st.integers(1, 9)), min_size=1, max_size=3)))
def test_neighbours_are_those_of_the_routes_in_whatever_order_ranges_are_heard_of(
    steps: list[list[tuple[int, int, int]]],
) -> None:
    """A group's first key never changes; right sides may come before what became of the left."""
    world = CatalogHarness()
    world.become_leader(1)
    catalog = world.catalog
    for step in steps:
        told = [make_descriptor(group, bytes([group]), bytes([group + size]), span, 1, 1) for group, size, span in step]
        world.call(PutDescriptors(tuple(told), (2,) * len(told)))
        for group in catalog.range_index.group_ids():
            placed = catalog.range_index.get(group)
            assert placed is not None
            left = catalog.range_index.left_neighbor(placed)
            assert catalog.cluster_view.merge_candidates.left_neighbor(group) == (
                0 if left is None else left.descriptor.group_id
            )
        catalog.range_index.check()
        catalog.cluster_view.check()


def test_a_range_that_no_key_divides_is_not_large_until_its_size_is_clearly_another_one() -> None:
    cluster = Cluster(1, rules=ClusterSettings(replicas=1, split_bytes=100))
    cluster.groups[1].unsplittable = True
    for size, asked in ((200, 1), (250, 1), (150, 1), (310, 2), (90, 2), (310, 3)):
        cluster.sizes = {1: size}
        cluster.live(60)
        assert cluster.told() == ["FindSizeSplitKey"] * asked, size
        assert not cluster.catalog.cluster_view.oversized and not cluster.catalog.cluster_view.target_placements, (
            "other orders may come"
        )


def test_whoever_learns_a_large_range_has_more_time_for_it() -> None:
    cluster = Cluster(3)
    cluster.groups[1].slow = {2}
    cluster.sizes = {1: 100 * CATCH_UP_BYTES_PER_SECOND}
    cluster.report_all()
    cluster.live(CATCH_UP_SECONDS + 90)
    assert cluster.told() == ["members n1 n2? n3?"]
    cluster.live(15)
    assert cluster.told() == ["members n1 n2? n3?", "members n1"]


def test_what_a_slow_node_does_not_take_in_time_goes_to_another() -> None:
    cluster = Cluster(5, 1, 2, 3)
    cluster.groups[0].slow = cluster.groups[1].slow = {4}
    cluster.down = {3}
    cluster.live(5 + CATCH_UP_SHORT_SECONDS + FAILURE_COOLDOWN_SECONDS + 5)
    assert cluster.voters() == [1, 2, 5]


def test_who_takes_others_at_once_is_not_slow_because_one_is_late() -> None:
    toy = SchedulerHarness(5)
    toy.add_range(1, 1, 2, 3)
    assert toy.cluster_view.catch_up_timeout(1, (4,)) == CATCH_UP_SHORT_SECONDS
    toy.cluster_view.record_catch_up((4,), 1.0)
    assert toy.cluster_view.should_wait_for_learners(1, (4,), CATCH_UP_SHORT_SECONDS, CATCH_UP_SHORT_SECONDS), (
        "its range is slow, and would be so elsewhere"
    )
    assert not toy.cluster_view.should_wait_for_learners(1, (5,), CATCH_UP_SHORT_SECONDS, CATCH_UP_SHORT_SECONDS)
    assert [toy.cluster_view.is_slow(node) for node in (4, 5)] == [False, True]


def test_where_all_nodes_are_slow_each_is_given_up_once_and_then_waited_for() -> None:
    cluster = Cluster(5, 1, 2, 3)
    cluster.groups[0].slow = cluster.groups[1].slow = {4, 5}
    cluster.down = {3}
    cluster.live(5 + 2 * (CATCH_UP_SHORT_SECONDS + FAILURE_COOLDOWN_SECONDS) + CATCH_UP_SECONDS - 5)
    tried = [each.rpartition(" ")[2] for each in cluster.told() if each.endswith("?")]
    assert tried == ["n4?", "n5?", "n4?"]


def test_a_range_that_answers_nothing_any_more_while_it_is_copied_does_not_hold_others_up_for_long() -> None:
    cluster = Cluster(3, decides=False)
    cluster.groups[1].slow = {2}
    done = start(cluster, ChangeReplicas(1, (1, 2, 3)))
    cluster.live(5)
    cluster.unresponsive_groups = {1}
    cluster.live(CATCH_UP_SECONDS + COMMAND_ATTEMPTS * (COMMAND_TIMEOUT_SECONDS + 1) + 2 * COMMAND_TIMEOUT_SECONDS)
    assert done == [False]


def test_nobody_waits_long_for_a_large_range_to_be_copied_where_there_is_no_room() -> None:
    toy = SchedulerHarness(3)
    toy.add_range(1, 1, size=100 * CATCH_UP_BYTES_PER_SECOND)
    assert toy.cluster_view.should_wait_for_learners(1, (2, 3), CATCH_UP_SECONDS + 90)
    toy.set_node(3, write_stall_reason="its disk is full")
    assert toy.cluster_view.should_wait_for_learners(1, (2, 3), CATCH_UP_SECONDS - 1)
    assert not toy.cluster_view.should_wait_for_learners(1, (2, 3), CATCH_UP_SECONDS)
