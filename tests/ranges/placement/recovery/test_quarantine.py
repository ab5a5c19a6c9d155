"""The choice of the replicas to quarantine for a set of lost keys."""

from argosy.node.base.spans import SpanSet
from argosy.node.protocol.replica_state import encode_replica_state, encode_tombstone
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.messages import Configuration, Member
from argosy.node.storage.integrity.repair import classify_damage
from argosy.ranges.base.keys import encode_key
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.ranges.state.state_machine import RangeState

THREE_VOTERS = Configuration(1, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))


def replica_states(configuration=THREE_VOTERS, **ranges):
    encoded = {
        int(name[1:]): (5, encode_replica_state(1, configuration, state.pack())) for name, state in ranges.items()
    }
    others = {
        0: encode_replica_state(1, THREE_VOTERS, b""),
        8: encode_tombstone(2),
        9: encode_replica_state(1, EMPTY_CONFIGURATION, b""),
    }
    return encoded | {group: (0, state) for group, state in others.items()}


def lost(*keys):
    spans = SpanSet()
    for key in keys:
        spans.add(key, key + b"\0")
    return spans


def test_only_the_owner_of_a_lost_key_is_affected():
    states = replica_states(g1=RangeState(b"a", b"m"), g2=RangeState(b"m", b"t"))
    assert affected_groups(states, lost(encode_key(b"m")), ()) == {2: (encode_key(b"m"), encode_key(b"t"))}
    assert affected_groups(states, lost(b"\0c"), ()).keys() == {0}
    assert affected_groups(states, lost(encode_key(b"x")), ()) == {}
    assert affected_groups(states, lost(), (1,)).keys() == {1}


def test_replicas_that_share_rows_are_affected_together():
    states = replica_states(g1=RangeState(b"a", b"t"), g2=RangeState(b"m", b"t"), g3=RangeState(b"t", b"z"))
    assert affected_groups(states, lost(encode_key(b"b")), ()).keys() == {1, 2}


def test_the_target_of_an_unfinished_merge_is_affected():
    frozen = {
        "g2": RangeState(b"g", b"m", frozen_merge_id=7, merge_target=1),
        "g3": RangeState(b"m", b"t", frozen_merge_id=6, merge_target=2),
    }
    assert affected_groups(replica_states(g1=RangeState(b"a", b"g"), **frozen), lost(encode_key(b"n")), ()).keys() == {
        1,
        2,
        3,
    }
    assert affected_groups(
        replica_states(g1=RangeState(b"a", b"g", finished_merge_id=7), **frozen), lost(encode_key(b"h")), ()
    ).keys() == {2}


def test_the_only_voter_is_irreplaceable_even_with_a_learner():
    single_voter = Configuration(2, 3, (Member(1, 1),), (), (Member(2, 2),))
    damage = classify_damage(
        replica_states(single_voter, g1=RangeState(b"a", b"m")), lost(b"\0c", encode_key(b"b")), (), affected_groups
    )
    assert (list(damage.replaceable), list(damage.irreplaceable)) == ([0], [1])


def test_divergence_of_an_earlier_replica_id_is_ignored():
    states = replica_states(g1=RangeState(b"a", b"m"), g2=RangeState(b"m", b"t"))
    assert list(classify_damage(states, lost(), [(1, 1), (2, 5), (8, 1)], affected_groups).replaceable) == [1]
