from hypothesis import given
from hypothesis import strategies as st

from argosy.ranges.base.descriptor import RangeDescriptor, ReplicaDescriptor
from argosy.ranges.routing.range_cache import RangeCache, key_before
from tests.ranges.support.router_harness import make_range


def directory(*descriptors: RangeDescriptor) -> RangeCache:
    made = RangeCache()
    made.update(descriptors)
    made.check()
    return made


def test_a_key_is_found_in_its_range_and_nowhere_else():
    left, right = make_range(1, b"b", b"m"), make_range(2, b"m", b"z")
    made = directory(right, left)
    assert [made.find(key) for key in (b"a", b"b", b"lz", b"m", b"z")] == [None, left, left, right, None]


def test_a_newer_span_puts_out_what_it_overlaps():
    made = directory(make_range(1, b"b", b"z", range_version=1))
    made.update([make_range(2, b"m", b"z", range_version=2)])
    assert made.find(b"n") == make_range(2, b"m", b"z", range_version=2)
    assert made.find(b"c") is None, "nobody knows what the left has become"


def test_an_older_descriptor_leads_only_where_nothing_newer_does():
    right = make_range(2, b"m", b"p", range_version=2)
    made = directory(right)
    made.update([make_range(1, b"b", b"z", range_version=1)])
    made.check()
    assert made.find(b"n") is right
    assert (made.find(b"c").end, made.find(b"q").start) == (b"m", b"p")


def test_a_change_of_members_replaces_the_same_span():
    made = directory(make_range(configuration=3))
    moved = RangeDescriptor(1, b"\x01", b"\xff", 1, 4, (ReplicaDescriptor(7, 9, True),))
    made.update([make_range(configuration=2), moved])
    assert made.find(b"k") is moved


def test_only_the_same_descriptor_is_forgotten():
    old = make_range()
    made = directory(old)
    made.update([make_range(range_version=2)])
    made.evict(old)
    assert made.find(b"k") == make_range(range_version=2)
    made.evict(made.find(b"k"))
    assert made.find(b"k") is None


def test_the_leader_is_the_hint_else_the_first_voter():
    made = directory(
        RangeDescriptor(1, b"a", b"z", 1, 1, (ReplicaDescriptor(4, 1, False), ReplicaDescriptor(5, 2, True)))
    )
    found = made.find(b"k")
    assert made.leader(found) == 5
    made.set_leader(1, 4)
    assert made.leader(found) == 4
    made.set_leader(1, 0)
    assert made.leader(found) == 5
    assert made.leader(RangeDescriptor(2, b"a", b"z", 1, 1, ())) == 0


def test_keys_are_cut_at_the_borders_of_ranges_whose_leaders_are_known():
    one, two = make_range(1, end=b"m"), make_range(2, b"m", b"x")
    known = directory(one, two)
    known.set_leader(1, 5)
    assert known.route_keys((b"a", b"b")) == [(one, 5, slice(0, 2))]
    assert known.route_keys((b"a", b"m")) == [], "nobody knows who leads the second one"
    known.set_leader(2, 6)
    assert known.route_keys((b"a", b"m", b"n")) == [(one, 5, slice(0, 1)), (two, 6, slice(1, 3))]
    assert known.route_keys((b"a", b"x")) == [], "nobody knows where the second key is"


def test_control_nodes_have_addresses():
    made = RangeCache()
    made.update_pd_nodes([(1, "a"), (2, "b")])
    made.update_pd_nodes([])
    assert (made.pd_nodes, made.pd_addresses()) == ((1, 2), ((1, "a"), (2, "b")))
    assert (made.address(2), made.address(3), made.nodes()) == ("b", None, (1, 2))
    made.replace_addresses(((1, "a"), (3, "c")))
    made.replace_addresses(())
    assert (made.address(2), made.address(3), made.nodes()) == (None, "c", (1, 3))


KEYS = st.binary(min_size=1, max_size=3).filter(lambda key: b"\x01" <= key < b"\xff")


@given(KEYS, KEYS)
def test_no_range_starts_between_a_key_and_what_is_just_below_it(split, end):
    """A reverse scan is routed by it: every split is at a key."""
    if end > b"\x01":
        assert split <= key_before(end) or split >= end


SPANS = st.tuples(st.integers(1, 8), st.integers(1, 8)).filter(lambda pair: pair[0] < pair[1])
LEARNT = st.lists(st.tuples(SPANS, st.integers(1, 4), st.integers(1, 2)), max_size=12)


@given(LEARNT)
def test_cached_descriptors_never_overlap_and_the_newer_one_stands(rows):
    made = RangeCache()
    for number, ((first, last), span, configuration) in enumerate(rows):
        new = make_range(number + 1, bytes([first]), bytes([last]), span, configuration)
        before = {place: made.find(bytes([place])) for place in range(1, 9)}
        made.update([new])
        made.check()
        for place in range(first, last):
            old, now = before[place], made.find(bytes([place]))
            assert now.epoch >= (span, configuration), "what was just learnt is known"
            if old is not None:
                assert now.epoch >= old.epoch, "an older one took the place"
