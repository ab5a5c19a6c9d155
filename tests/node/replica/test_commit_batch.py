"""What a replica seals: rows, applied index and mark belong together, wherever its node may die (traps 4)."""

from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.protocol.state_machine import ApplyResult, StartGroup
from argosy.node.raft.messages import Append, Configuration, EntryId, Member
from tests.node.replica.test_handle_ready import OTHERS, configures, entry, follow
from tests.node.support.replica_harness import ReplicaHarness


def test_a_mark_is_sealed_only_when_it_or_the_configuration_has_changed():
    stage = ReplicaHarness(3)
    changed = Configuration(2, 5, OTHERS.voters, (), (Member(1, 11),))
    follow(stage, entry(b"a"))
    stage.receive(3, Append(3, EntryId(2, 3), (entry(b"b"),), 3))
    stage.sync()
    stage.machine.saved_state, stage.machine.state_version = b"another", 1
    stage.receive(3, Append(3, EntryId(3, 3), (entry(b"c"),), 4))
    stage.sync()
    stage.receive(3, Append(3, EntryId(4, 3), (configures(changed),), 5))
    stage.sync()
    stage.receive(3, Append(3, EntryId(5, 3), (entry(b"d"),), 6))
    stage.sync()
    before = ReplicaHarness(3).raft.configuration
    assert stage.calls_of("seal") == [
        ("seal", 2, encode_replica_state(1, before, b"mark")),
        ("seal", 3, None),
        ("seal", 4, encode_replica_state(1, before, b"another")),
        ("seal", 5, encode_replica_state(1, changed, b"another")),
        ("seal", 6, None),
    ]


def test_the_rows_before_a_split_are_sealed_before_its_right_side_begins():
    effects = [StartGroup(number, 0, b"", b"right") for number in (8, 9)]
    stage = ReplicaHarness(3)
    stage.machine.apply_results[b"split"] = ApplyResult("split", effects=effects)
    follow(stage, entry(b"a"), entry(b"split"), entry(b"b"))
    assert stage.calls[-7:] == [
        ("apply", b"a", None),
        ("apply", b"split", None),
        ("seal", 2, None),
        ("start group", effects[0]),
        ("start group", effects[1]),
        ("apply", b"b", None),
        ("seal", 4, encode_replica_state(1, stage.replica.configuration, b"mark")),
    ]


def test_what_has_changed_the_mark_before_a_split_is_sealed_with_the_rows_before_it():
    """The node may die when only these are durable, and applies none of their entries again (traps 4)."""
    stage, changed = ReplicaHarness(3), Configuration(2, 5, OTHERS.voters, (), (Member(1, 11),))
    machine = stage.machine

    def apply(body, request):
        machine.saved_state, machine.state_version = body, machine.state_version + 1
        return ApplyResult(body, effects=[StartGroup(8, 0, b"", b"right")] if b"split" in body else [])

    machine.apply = apply
    follow(stage, configures(changed), entry(b"split"), entry(b"safe"), entry(b"split again"))
    marks = {index: mark for _, index, mark in stage.calls_of("seal") if mark is not None}
    assert (marks.get(2), marks.get(4)) == (
        encode_replica_state(1, changed, b"mark"),
        encode_replica_state(1, changed, b"safe"),
    )
    stage.receive(3, Append(3, EntryId(5, 3), (entry(b"safer"), entry(b"third split")), 7))
    stage.sync()
    assert ("seal", 6, encode_replica_state(1, changed, b"safer")) in stage.calls, (
        "also where no configuration comes with it"
    )
