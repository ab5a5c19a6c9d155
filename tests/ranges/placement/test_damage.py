"""The choice of the replicas to quarantine for a set of lost keys."""

from node.mark import encode_mark, encode_tombstone
from node.raft.membership import NOBODY
from node.raft.messages import Configuration, Member
from node.repair import classify
from node.spans import SpanSet
from ranges.keys import head
from ranges.marks import Mark
from ranges.placement.damage import affected_groups

THREE = Configuration(1, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))


def marks(configuration=THREE, **ranges):
    found = {int(name[1:]): (5, encode_mark(1, configuration, mark.packed())) for name, mark in ranges.items()}
    others = {0: encode_mark(1, THREE, b""), 8: encode_tombstone(2), 9: encode_mark(1, NOBODY, b"")}
    return found | {group: (0, mark) for group, mark in others.items()}


def lost(*keys):
    spans = SpanSet()
    for key in keys:
        spans.add(key, key + b"\0")
    return spans


def test_only_the_owner_of_a_lost_key_is_affected():
    held = marks(g1=Mark(b"a", b"m"), g2=Mark(b"m", b"t"))
    assert affected_groups(held, lost(head(b"m")), ()) == {2: (head(b"m"), head(b"t"))}
    assert affected_groups(held, lost(b"\0c"), ()).keys() == {0}
    assert affected_groups(held, lost(head(b"x")), ()) == {}
    assert affected_groups(held, lost(), (1,)).keys() == {1}


def test_replicas_that_share_rows_are_affected_together():
    held = marks(g1=Mark(b"a", b"t"), g2=Mark(b"m", b"t"), g3=Mark(b"t", b"z"))
    assert affected_groups(held, lost(head(b"b")), ()).keys() == {1, 2}


def test_the_target_of_an_unfinished_merge_is_affected():
    frozen = {"g2": Mark(b"g", b"m", frozen=7, heir=1), "g3": Mark(b"m", b"t", frozen=6, heir=2)}
    assert affected_groups(marks(g1=Mark(b"a", b"g"), **frozen), lost(head(b"n")), ()).keys() == {1, 2, 3}
    assert affected_groups(marks(g1=Mark(b"a", b"g", ended=7), **frozen), lost(head(b"h")), ()).keys() == {2}


def test_the_only_voter_is_irreplaceable_even_with_a_learner():
    alone = Configuration(2, 3, (Member(1, 1),), (), (Member(2, 2),))
    damage = classify(marks(alone, g1=Mark(b"a", b"m")), lost(b"\0c", head(b"b")), (), affected_groups)
    assert (list(damage.replaceable), list(damage.irreplaceable)) == ([0], [1])


def test_a_verdict_about_an_earlier_replica_is_ignored():
    held = marks(g1=Mark(b"a", b"m"), g2=Mark(b"m", b"t"))
    assert list(classify(held, lost(), [(1, 1), (2, 5), (8, 1)], affected_groups).replaceable) == [1]
