"""The sums over sleeping groups follow every change, and what is the same for many is held once."""

from hypothesis import given
from hypothesis import strategies as some

from argosy.node.liveness.quiesced_set import QuiescedSet, hash_group


class Sleep(QuiescedSet):
    """With the sums worked out from the lists."""

    def check(self, nodes: range) -> None:
        for node in nodes:
            total = 0
            for group, term in self.led_groups(node):
                total ^= hash_group(group, term)
            assert total == self.leader_checksum(node)


@given(some.lists(some.tuples(some.integers(1, 5), some.integers(0, 3), some.sets(some.integers(1, 3))), max_size=20))
def test_sums_follow_every_change(changes: list[tuple[int, int, set[int]]]) -> None:
    sleepers = Sleep()
    for group, term, nodes in changes:
        if term == 0:
            sleepers.discard(group)
        elif term == 1 and nodes:
            sleepers.add_follower(group, term, min(nodes))
        else:
            sleepers.add_leader(group, term, nodes)
        sleepers.check(range(1, 4))
    for group in range(6):
        sleepers.discard(group)
    assert all(sleepers.leader_checksum(node) == sleepers.follower_checksum(node) == 0 for node in range(1, 4))


def test_groups_and_terms_are_not_mixed_up() -> None:
    assert len({hash_group(group, term) for group in range(200) for term in range(200)}) == 40_000


def test_who_sleeps_is_listed_by_the_node_at_the_other_end() -> None:
    sleepers = QuiescedSet()
    sleepers.add_leader(2, 7, [3, 1])
    sleepers.add_leader(1, 7, [3])
    sleepers.add_follower(5, 8, 3)
    assert sleepers.led_groups(3) == ((1, 7), (2, 7)) and sleepers.led_groups(1) == ((2, 7),)
    assert sleepers.mismatched_groups(3, ()) == (5,) and sleepers.mismatched_groups(3, ((5, 8),)) == ()
    assert sleepers.mismatched_groups(3, ((5, 7),)) == (5,), "in another term it is another sleep"
    assert sleepers.mismatched_groups(1, ()) == ()
