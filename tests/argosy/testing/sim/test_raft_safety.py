"""Tests that the Raft safety checker detects each safety violation and each difference between replicas."""

from types import SimpleNamespace

import pytest

from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.raft.log import RaftLog
from argosy.node.raft.messages import Configuration, Entry, EntryId, Member
from argosy.ranges.state.state_machine import RangeState
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import SimDisk
from argosy.testing.sim.raft_safety import CheckedLogStore, CheckedStateStore, RaftSafetyChecker
from argosy.testing.sim.state_store import MemoryStateStore
from tests.argosy.testing.sim.raft_safety_support import disk_with


def never(seconds, callback):
    """Drop the callback, so that no write becomes durable."""


def replica(number=7, replica=1, term=3, applied=4, machine_state=b"m", members=1, in_use=None):
    machine = SimpleNamespace(encode_state=lambda: machine_state, span=lambda: (b"a", b"z"))
    configuration = Configuration(1, 2, (Member(1, members),))
    raft = SimpleNamespace(
        term=term, applied=applied, log=RaftLog(EntryId(applied, 1), []),
        configuration_at=lambda index: in_use or configuration,
    )  # fmt: skip
    return SimpleNamespace(
        group_id=number, replica_id=replica, raft=raft, machine=machine, configuration=configuration, restoring=False
    )


def state_store(number, safety, disk):
    return CheckedStateStore(number, safety, disk, never, lambda: 1.0, 0.0)


def test_two_leaders_in_one_term_are_detected():
    safety = RaftSafetyChecker()
    safety.on_leader_elected(1, replica())
    safety.on_leader_elected(1, replica())
    safety.on_leader_elected(2, replica(replica=2, term=4))
    safety.on_leader_elected(2, replica(number=8, replica=2))
    with pytest.raises(Violation, match="two leaders of group 7 in term 3"):
        safety.on_leader_elected(2, replica(replica=2))


def apply_batches(state, *batches):
    for index, value in batches:
        state.put(b"k", b"", value)
        state.commit_batch(7, index, None)


def test_equal_entries_and_rows_pass():
    safety = RaftSafetyChecker()
    for number in (1, 2):
        apply_batches(state_store(number, safety, disk_with(1, 1, 2)), (1, b"x"), (3, b"y"))


def test_different_entries_at_one_index_are_detected():
    safety = RaftSafetyChecker()
    apply_batches(state_store(1, safety, disk_with(1, 1)), (1, b"x"), (2, b"y"))
    with pytest.raises(Violation, match="a different entry of group 7 at index 2"):
        apply_batches(state_store(2, safety, disk_with(1, 2)), (1, b"x"), (2, b"y"))


def test_different_rows_from_the_same_entries_are_detected():
    safety = RaftSafetyChecker()
    apply_batches(state_store(1, safety, disk_with(1, 1)), (1, b"x"), (2, b"y"))
    with pytest.raises(Violation, match="produced different rows on nodes 2 and 1"):
        apply_batches(state_store(2, safety, disk_with(1, 1)), (1, b"x"), (2, b"z"))


def test_applied_entries_must_be_durable_in_the_local_log():
    with pytest.raises(Violation, match="durable log ends at 1"):
        apply_batches(state_store(1, RaftSafetyChecker(), disk_with(1)), (1, b"x"), (2, b"y"))


def test_frozen_range_may_not_change_until_the_merge_is_rolled_back():
    state = state_store(1, RaftSafetyChecker(), disk_with(1, 1, 1, 1, 1))

    def replica_state(merge_id):
        return encode_replica_state(
            1, Configuration(1, 2, (Member(1, 1),)), RangeState(b"a", b"z", 2, frozen_merge_id=merge_id).pack()
        )

    state.put(b"k", b"", b"before")
    state.commit_batch(7, 1, replica_state(5))
    state.commit_batch(7, 2, None)
    state.put(b"k", b"", b"after the merge was rolled back")
    state.commit_batch(7, 3, replica_state(0))
    state.commit_batch(7, 4, replica_state(6))
    state.put(b"k", b"", b"x")
    with pytest.raises(Violation, match="node 1 changed rows of the frozen group 7"):
        state.commit_batch(7, 5, None)


@pytest.mark.parametrize(
    ("value", "machine_state", "members"), [(b"other", b"m", 1), (b"same", b"other", 1), (b"same", b"m", 2)]
)
def test_replicas_at_the_same_applied_index_must_be_equal(value, machine_state, members):
    states = []
    for each in (b"same", value):
        state = MemoryStateStore(SimDisk(), never, lambda: 1.0)
        state.put(b"k", b"", each)
        states.append(state)
    RaftSafetyChecker().compare_replicas(
        [(1, replica(), states[0]), (2, replica(applied=5, machine_state=machine_state), states[1])]
    )
    RaftSafetyChecker().compare_replicas([(1, replica(), states[0]), (2, replica(), states[0])])
    with pytest.raises(Violation, match="group 7 at 4 differs between node 1 and node 2"):
        RaftSafetyChecker().compare_replicas(
            [(1, replica(), states[0]), (2, replica(machine_state=machine_state, members=members), states[1])]
        )


def test_configuration_in_use_must_match_the_applied_one():
    state = MemoryStateStore(SimDisk(), never, lambda: 1.0)
    with pytest.raises(Violation, match="node 1 uses a configuration of group 7 that differs from the applied one"):
        RaftSafetyChecker().compare_replicas([(1, replica(in_use=Configuration(1, 2, (Member(1, 2),))), state)])


def log_store(number, safety, disk=None):
    return CheckedLogStore(number, safety, disk or SimDisk(), never, lambda: 1.0)


def write(store, *terms, first=1, hard_state=None, base=None, group=7):
    entries = [Entry(term, 0, b"%d" % term) for term in terms]
    sequence = store._next_sequence or 1
    store.submit(LogRecord(sequence, [GroupRecord(group, hard_state, first, entries, base)]))


def test_equal_and_truncated_logs_pass():
    safety, disk = RaftSafetyChecker(), disk_with(1, 1, 2)
    store = log_store(1, safety, disk)
    write(store, 3, 3, first=3, hard_state=(3, 2, 1))
    write(store, 4, first=4, hard_state=(4, 0, 1))
    other = log_store(2, safety)
    write(other, 3, 4, first=3, base=(2, 1), hard_state=(4, 1, 2))
    write(log_store(3, safety), 1, 1, 3, 3)


@pytest.mark.parametrize(("terms", "body"), [((2, 2), b"2"), ((1, 2), b"other")])
def test_log_matching_violation_is_detected(terms, body):
    safety = RaftSafetyChecker()
    write(log_store(1, safety), 1, 2)
    entries = [Entry(terms[0], 0, b"%d" % terms[0]), Entry(terms[1], 0, body)]
    with pytest.raises(Violation, match="log mismatch in group 7: entry 2@2"):
        log_store(2, safety).submit(LogRecord(1, [GroupRecord(7, None, 1, entries)]))


def test_leader_may_not_replace_its_own_entries():
    safety = RaftSafetyChecker()
    store = log_store(1, safety)
    write(store, 1, 2, hard_state=(2, 1, 0))
    safety.on_leader_elected(1, replica(term=3))
    write(store, 3, first=3, hard_state=(3, 1, 0))
    with pytest.raises(Violation, match="leads group 7 in term 3, but replaced its entries from index 3"):
        write(store, 3, first=3)


@pytest.mark.parametrize("hard_state", [(2, 1, 0), (3, 2, 0), (3, 0, 0)])
@pytest.mark.parametrize("incarnation", [1, 2])
def test_term_never_decreases_and_vote_never_changes(hard_state, incarnation):
    safety, disk = RaftSafetyChecker(), SimDisk()
    store = log_store(1, safety, disk)
    write(store, hard_state=(3, 1, 0))
    if incarnation == 2:
        store.crash(lambda count: count)
        store = log_store(1, safety, disk)
    write(store, hard_state=(3, 1, 5))
    with pytest.raises(Violation, match="voted for 1 in term 3"):
        write(store, hard_state=hard_state)


def leader(term, *terms):
    fake = replica(term=term)
    fake.raft.log = RaftLog(EntryId(0, 0), [Entry(each, 0, b"%d" % each) for each in terms])
    return fake


def test_new_leader_must_hold_all_applied_entries():
    safety = RaftSafetyChecker()
    safety.on_leader_elected(1, leader(2, 1, 2))
    state = state_store(1, safety, disk_with(1, 2))
    apply_batches(state, (1, b"x"), (2, b"y"))
    safety.on_leader_elected(2, leader(1, 1))  # A late leader of an earlier term, which no replica follows.
    safety.on_leader_elected(2, leader(3, 1, 2, 3))
    apply_batches(state, (2, b"y"))
    with pytest.raises(Violation, match="leads group 7 in term 4 without the applied entry 2@2"):
        safety.on_leader_elected(3, leader(4, 1, 3))
