"""Tests of the range cache: descriptors, leader hints and addresses."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.routing.range_cache import SPARE_LEADERS, RangeCache, key_before
from tests.ranges.support.router_harness import make_range
from tests.work import lines_of


def make_cache(*descriptors: RangeDescriptor) -> RangeCache:
    cache = RangeCache()
    cache.update(descriptors)
    cache.check()
    return cache


def test_key_is_found_only_in_its_own_range():
    left, right = make_range(1, b"b", b"m"), make_range(2, b"m", b"z")
    cache = make_cache(right, left)
    assert [cache.find(key) for key in (b"a", b"b", b"lz", b"m", b"z")] == [None, left, left, right, None]


def test_newer_descriptor_evicts_those_it_overlaps():
    cache = make_cache(make_range(1, b"b", b"z", range_version=1))
    cache.update([make_range(2, b"m", b"z", range_version=2)])
    assert cache.find(b"n") == make_range(2, b"m", b"z", range_version=2)
    assert cache.find(b"c") is None, "the new descriptor of the left side is unknown"


def test_older_descriptor_only_fills_the_gaps():
    right = make_range(2, b"m", b"p", range_version=2)
    cache = make_cache(right)
    cache.update([make_range(1, b"b", b"z", range_version=1)])
    cache.check()
    assert cache.find(b"n") is right
    assert (cache.find(b"c").end, cache.find(b"q").start) == (b"m", b"p")


def test_newer_configuration_replaces_the_descriptor():
    cache = make_cache(make_range(configuration=3))
    moved = RangeDescriptor(1, b"\x01", b"\xff", 1, 4, (ReplicaDescriptor(7, 9, True),))
    cache.update([make_range(configuration=2), moved])
    assert cache.find(b"k") is moved


def test_evicting_a_stale_descriptor_keeps_the_newer_one():
    old = make_range()
    cache = make_cache(old)
    cache.update([make_range(range_version=2)])
    cache.evict(old)
    assert cache.find(b"k") == make_range(range_version=2)
    cache.evict(cache.find(b"k"))
    assert cache.find(b"k") is None


def test_leader_is_the_hint_or_else_the_first_voter():
    cache = make_cache(
        RangeDescriptor(1, b"a", b"z", 1, 1, (ReplicaDescriptor(4, 1, False), ReplicaDescriptor(5, 2, True)))
    )
    descriptor = cache.find(b"k")
    assert cache.leader(descriptor) == 5
    cache.set_leader(1, 4)
    assert cache.leader(descriptor) == 4
    cache.set_leader(1, 0)
    assert cache.leader(descriptor) == 5
    assert cache.leader(RangeDescriptor(2, b"a", b"z", 1, 1, ())) == 0


def test_route_keys_splits_by_range_if_all_leaders_are_known():
    one, two = make_range(1, end=b"m"), make_range(2, b"m", b"x")
    cache = make_cache(one, two)
    cache.set_leader(1, 5)
    assert cache.route_keys((b"a", b"b")) == [(one, 5, slice(0, 2))]
    assert cache.route_keys((b"a", b"m")) == [], "the leader of the second range is unknown"
    cache.set_leader(2, 6)
    assert cache.route_keys((b"a", b"m", b"n")) == [(one, 5, slice(0, 1)), (two, 6, slice(1, 3))]
    assert cache.route_keys((b"a", b"x")) == [], "the range of the second key is unknown"


def test_addresses_are_replaced_but_empty_updates_are_ignored():
    cache = RangeCache()
    cache.update_pd_nodes([(1, "a"), (2, "b")])
    cache.update_pd_nodes([])
    assert (cache.pd_nodes, cache.pd_addresses()) == ((1, 2), ((1, "a"), (2, "b")))
    assert (cache.address(2), cache.address(3), cache.nodes()) == ("b", None, (1, 2))
    cache.replace_addresses(((1, "a"), (3, "c")))
    cache.replace_addresses(())
    assert (cache.address(2), cache.address(3), cache.nodes()) == (None, "c", (1, 3))


KEYS = st.binary(min_size=1, max_size=3).filter(lambda key: b"\x01" <= key < b"\xff")


@given(KEYS, KEYS)
def test_no_range_starts_between_key_before_and_the_key(split, end):
    """Reverse scans are routed by `key_before`, which relies on every split point being a valid key."""
    if end > b"\x01":
        assert split <= key_before(end) or split >= end


SPANS = st.tuples(st.integers(1, 8), st.integers(1, 8)).filter(lambda pair: pair[0] < pair[1])
UPDATES = st.lists(st.tuples(SPANS, st.integers(1, 4), st.integers(1, 2)), max_size=12)


@given(UPDATES)
def test_cached_descriptors_never_overlap_and_the_newer_one_wins(updates):
    cache = RangeCache()
    for number, ((first, last), range_version, configuration) in enumerate(updates):
        new = make_range(number + 1, bytes([first]), bytes([last]), range_version, configuration)
        before = {key_byte: cache.find(bytes([key_byte])) for key_byte in range(1, 9)}
        cache.update([new])
        cache.check()
        for key_byte in range(first, last):
            old, current = before[key_byte], cache.find(bytes([key_byte]))
            assert current.epoch >= (range_version, configuration), "the cache is at least as new as the last update"
            if old is not None:
                assert current.epoch >= old.epoch, "an older descriptor replaced a newer one"


@pytest.mark.parametrize("stem", [b"\x10", b"\x10" + b"k" * (KEY_BYTES_MAX - 1)])
def test_key_before_is_not_below_the_longest_split_key(stem):
    assert (stem + b"a").ljust(KEY_BYTES_MAX + 1, b"\xff") <= key_before(stem + b"b") < stem + b"b"


def test_leaders_of_ranges_that_were_merged_away_are_forgotten():
    cache = make_cache(make_range(1, end=b"m"))
    cache.set_leader(PD_GROUP_ID, 1)
    cache.set_leader(1, 1)
    for group_id in range(2, 4 * SPARE_LEADERS):
        cache.update([make_range(group_id, b"m", range_version=group_id)])
        cache.set_leader(group_id, 2)
        assert len(cache.leaders) <= 4 + SPARE_LEADERS
        assert {PD_GROUP_ID, 1, group_id} <= cache.leaders.keys()


def test_evicting_a_leader_visits_only_the_groups_that_it_still_leads():
    def cost(groups):
        cache = make_cache(*[make_range(each, each.to_bytes(2), (each + 1).to_bytes(2)) for each in range(groups)])
        for node, first in ((1, 0), (2, 3)):
            for group_id in range(first, groups):
                cache.set_leader(group_id, node)
        lines = lines_of(lambda: cache.evict_leader(1))
        assert cache.leaders == dict.fromkeys(range(3, groups), 2)
        return lines

    assert cost(1_000) == cost(10)
