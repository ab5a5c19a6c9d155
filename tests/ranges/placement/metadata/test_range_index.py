"""Tests of the catalog's index of range descriptors under stale and reordered reports."""

import random
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.placement.metadata.range_index import RangeEntry, RangeIndex


def entry(
    group: int, start: bytes, end: bytes, range_version: int, configuration: int = 1, nodes: int = 1
) -> RangeEntry:
    replicas = tuple(ReplicaDescriptor(node, node, True) for node in range(1, nodes + 1))
    return RangeEntry(RangeDescriptor(group, start, end, range_version, configuration, replicas), nodes + 1)


def spans(index: RangeIndex) -> list[tuple[int, bytes, bytes]]:
    descriptors = [each.descriptor for each in index.iter_from(b"")]
    return [(each.group_id, each.start, each.end) for each in descriptors]


def single_range_index() -> RangeIndex:
    index = RangeIndex()
    index.load(entry(1, b"a", b"z", 1))
    return index


def test_only_a_newer_epoch_is_accepted() -> None:
    index = single_range_index()
    assert index.update(entry(1, b"a", b"z", 1, 1, nodes=3)) is None
    assert index.update(entry(1, b"a", b"z", 1, 2, nodes=3)) is not None
    assert index.update(entry(1, b"a", b"z", 1, 1)) is None
    assert index.get(1) == entry(1, b"a", b"z", 1, 2, nodes=3)


def test_both_halves_of_a_split_leave_no_gap() -> None:
    index = single_range_index()
    assert index.update(entry(1, b"a", b"m", 2)) is not None
    assert index.update(entry(7, b"m", b"z", 2)) is not None
    assert spans(index) == [(1, b"a", b"m"), (7, b"m", b"z")]
    index.check()


def test_right_half_alone_truncates_the_older_left() -> None:
    index = single_range_index()
    change = index.update(entry(7, b"m", b"z", 2))
    assert change is not None
    assert [each.descriptor.end for each in change.removed] == [b"z"]
    assert spans(index) == [(1, b"a", b"m"), (7, b"m", b"z")]
    assert index.update(entry(1, b"a", b"m", 2)) is not None
    assert spans(index) == [(1, b"a", b"m"), (7, b"m", b"z")]


def test_stale_descriptor_does_not_undo_a_later_split() -> None:
    index = single_range_index()
    index.update(entry(1, b"a", b"m", 2))
    index.update(entry(7, b"m", b"p", 3))
    index.update(entry(8, b"p", b"z", 3))
    assert index.update(entry(7, b"m", b"z", 2)) is None  # a delayed report
    assert spans(index) == [(1, b"a", b"m"), (7, b"m", b"p"), (8, b"p", b"z")]


def test_merged_range_evicts_the_absorbed_range() -> None:
    index = single_range_index()
    index.update(entry(1, b"a", b"m", 2))
    index.update(entry(7, b"m", b"z", 2))
    index.update(entry(1, b"a", b"z", 3))
    assert spans(index) == [(1, b"a", b"z")]
    assert index.get(7) is None


def test_adjacent_ranges_share_one_boundary_key_object() -> None:
    index = single_range_index()
    index.update(entry(1, b"a", bytes(bytearray(b"mm")), 2))
    index.update(entry(7, bytes(bytearray(b"mm")), b"z", 2))
    left, right = (each.descriptor for each in index.iter_from(b""))
    assert left.end is right.start
    index.update(entry(1, b"a", bytes(bytearray(b"mm")), 2, 2))
    assert next(index.iter_from(b"")).descriptor.end is right.start


def test_lookups_begin_with_the_range_that_holds_the_key() -> None:
    index = single_range_index()
    index.update(entry(1, b"a", b"m", 2))
    assert [each.descriptor.group_id for each in index.iter_from(b"c")] == [1]
    assert [each.descriptor.group_id for each in index.iter_from(b"m")] == []  # the right half is not reported yet
    index.update(entry(7, b"m", b"z", 2))
    assert [each.descriptor.group_id for each in index.iter_from(b"c")] == [1, 7]
    assert [each.descriptor.group_id for each in index.iter_from(b"m")] == [7]
    assert [each.descriptor.group_id for each in index.iter_from(b"A")] == [1, 7]


@given(st.lists(st.integers(0, 63), max_size=12, unique=True), st.randoms(use_true_random=False))
def test_reports_in_any_order_converge_to_the_actual_ranges(cuts: list[int], rng: random.Random) -> None:
    """The reports of successive splits arrive in any order, followed by the latest report of each range."""
    actual = {1: entry(1, b"\x00", b"\xff", 1)}
    history: list[RangeEntry] = []
    for cut in cuts:
        split_key = bytes((cut * 4 + 1,))
        left = next(
            each.descriptor for each in actual.values() if each.descriptor.start < split_key < each.descriptor.end
        )
        range_version, group = left.range_version + 1, max(actual) + 1
        sides = (
            entry(left.group_id, left.start, split_key, range_version),
            entry(group, split_key, left.end, range_version),
        )
        actual[left.group_id], actual[group] = sides
        history += sides
    index = RangeIndex()
    index.load(entry(1, b"\x00", b"\xff", 1))
    for each in rng.sample(history, len(history)):
        before = {group: index.get(group) for group in actual}
        index.update(replace(each, next_replica_id=rng.randint(2, 9)))
        index.check()
        for group, old in before.items():
            new = index.get(group)
            if old is not None and new is not None:
                assert new.descriptor.epoch >= old.descriptor.epoch, "epochs never decrease"
                assert new.next_replica_id >= old.next_replica_id, "the next replica id never decreases"
    for each in actual.values():
        index.update(each)
    assert spans(index) == sorted(
        ((each.descriptor.group_id, each.descriptor.start, each.descriptor.end) for each in actual.values()),
        key=lambda each: each[1],
    )
