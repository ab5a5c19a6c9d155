"""Tests of `QuiescedSet`: its checksums track every change, and its groups are listed by peer node."""

from hypothesis import given
from hypothesis import strategies as st

from argosy.node.liveness.quiesced_set import QuiescedSet, hash_group


class CheckedQuiescedSet(QuiescedSet):
    """A set that can verify its leader checksums against its lists of groups."""

    def check(self, nodes: range) -> None:
        for node in nodes:
            total = 0
            for group, term in self.led_groups(node):
                total ^= hash_group(group, term)
            assert total == self.leader_checksum(node)


@given(st.lists(st.tuples(st.integers(1, 5), st.integers(0, 3), st.sets(st.integers(1, 3))), max_size=20))
def test_checksums_track_every_change(changes: list[tuple[int, int, set[int]]]) -> None:
    quiesced = CheckedQuiescedSet()
    for group, term, nodes in changes:
        if term == 0:
            quiesced.discard(group)
        elif term == 1 and nodes:
            quiesced.add_follower(group, term, min(nodes))
        else:
            quiesced.add_leader(group, term, nodes)
        quiesced.check(range(1, 4))
    for group in range(6):
        quiesced.discard(group)
    assert all(quiesced.leader_checksum(node) == quiesced.follower_checksum(node) == 0 for node in range(1, 4))


def test_group_and_term_hashes_do_not_collide() -> None:
    assert len({hash_group(group, term) for group in range(200) for term in range(200)}) == 40_000


def test_quiesced_groups_are_listed_by_peer_node() -> None:
    quiesced = QuiescedSet()
    quiesced.add_leader(2, 7, [3, 1])
    quiesced.add_leader(1, 7, [3])
    quiesced.add_follower(5, 8, 3)
    assert quiesced.led_groups(3) == ((1, 7), (2, 7)) and quiesced.led_groups(1) == ((2, 7),)
    assert quiesced.mismatched_groups(3, ()) == (5,) and quiesced.mismatched_groups(3, ((5, 8),)) == ()
    assert quiesced.mismatched_groups(3, ((5, 7),)) == (5,), "a different term is a mismatch"
    assert quiesced.mismatched_groups(1, ()) == ()
