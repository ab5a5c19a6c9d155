"""Atomic apply batches: rows, applied index and replica state must match, whenever the node crashes."""

from argosy.node.protocol.replica_state import ReplicaStateEncoder, encode_replica_state
from argosy.node.protocol.state_machine import ApplyResult, StartGroup
from argosy.node.raft.messages import Append, Configuration, EntryId, Member
from tests.node.replica.advance_support import WITHOUT_REPLICA_1, append_committed, configuration_entry, entry
from tests.node.support.replica_harness import ReplicaHarness


def test_replica_state_is_written_with_every_batch():
    harness = ReplicaHarness(3)
    changed = Configuration(2, 5, WITHOUT_REPLICA_1.voters, (), (Member(1, 11),))
    append_committed(harness, entry(b"a"))
    harness.receive(3, Append(3, EntryId(2, 3), (entry(b"b"),), 3))
    harness.sync()
    harness.machine.saved_state = b"another"
    harness.receive(3, Append(3, EntryId(3, 3), (entry(b"c"),), 4))
    harness.sync()
    harness.receive(3, Append(3, EntryId(4, 3), (configuration_entry(changed),), 5))
    harness.sync()
    harness.receive(3, Append(3, EntryId(5, 3), (entry(b"d"),), 6))
    harness.sync()
    before = ReplicaHarness(3).raft.configuration
    assert harness.calls_of("commit_batch") == [
        ("commit_batch", 2, encode_replica_state(1, before, b"state")),
        ("commit_batch", 3, encode_replica_state(1, before, b"state")),
        ("commit_batch", 4, encode_replica_state(1, before, b"another")),
        ("commit_batch", 5, encode_replica_state(1, changed, b"another")),
        ("commit_batch", 6, encode_replica_state(1, changed, b"another")),
    ]


def test_encoder_fits_every_size_of_state():
    machine = ReplicaHarness(3).machine
    encoder = ReplicaStateEncoder(300, WITHOUT_REPLICA_1, machine)
    for size in (0, 23, 24, 255, 256, 65_535, 65_536):  # The encoding of the length grows at these sizes.
        for byte in (b"s", b"t"):
            machine.saved_state = byte * size
            assert encoder.encode() == encode_replica_state(300, WITHOUT_REPLICA_1, byte * size)


def test_rows_before_split_are_committed_before_right_side_starts():
    effects = [StartGroup(group_id, 0, b"", b"right") for group_id in (8, 9)]
    harness = ReplicaHarness(3)
    harness.machine.apply_results[b"split"] = ApplyResult("split", effects=effects, previous_state=b"before")
    append_committed(harness, entry(b"a"), entry(b"split"), entry(b"b"))
    assert harness.calls[-7:] == [
        ("apply", b"a", None),
        ("apply", b"split", None),
        ("commit_batch", 2, encode_replica_state(1, harness.replica.configuration, b"before")),
        ("apply_split", effects[0]),
        ("apply_split", effects[1]),
        ("apply", b"b", None),
        ("commit_batch", 4, encode_replica_state(1, harness.replica.configuration, b"state")),
    ]


def test_state_change_before_split_is_committed_with_preceding_rows():
    """The node may crash when only these rows are durable, and it does not apply their entries again."""
    harness, changed = ReplicaHarness(3), Configuration(2, 5, WITHOUT_REPLICA_1.voters, (), (Member(1, 11),))
    machine = harness.machine

    def apply(body, request):
        before, machine.saved_state = machine.saved_state, body
        return ApplyResult(
            body, effects=[StartGroup(8, 0, b"", b"right")] if b"split" in body else [], previous_state=before
        )

    machine.apply = apply
    append_committed(harness, configuration_entry(changed), entry(b"split"), entry(b"safe"), entry(b"split again"))
    replica_states = {
        index: replica_state
        for _, index, replica_state in harness.calls_of("commit_batch")
        if replica_state is not None
    }
    assert (replica_states.get(2), replica_states.get(4)) == (
        encode_replica_state(1, changed, b"state"),
        encode_replica_state(1, changed, b"safe"),
    )
    harness.receive(3, Append(3, EntryId(5, 3), (entry(b"safer"), entry(b"third split")), 7))
    harness.sync()
    assert ("commit_batch", 6, encode_replica_state(1, changed, b"safer")) in harness.calls, (
        "the state is also saved without a configuration change"
    )


def test_deferred_state_is_that_of_the_machine_and_the_configuration_of_its_batch():
    """A snapshot replaces both before the store has encoded the last batch."""
    harness, deferred = ReplicaHarness(3), []
    harness.store.state.commit_batch = lambda group_id, index, encode: deferred.append(encode)
    append_committed(harness, entry(b"a"))
    before, replica = harness.replica.configuration, harness.replica
    replica.machine = ReplicaHarness(3).machine
    replica.machine.saved_state = b"restored"
    harness.receive(3, Append(3, EntryId(2, 3), (entry(b"b"),), 3))
    harness.sync()
    replica.configuration = WITHOUT_REPLICA_1
    assert [each() for each in deferred] == [encode_replica_state(1, before, each) for each in (b"state", b"restored")]
