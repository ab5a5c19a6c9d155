"""Removal of a merge's right side from its node: in memory, on disk, through a snapshot, and after a crash."""

from typing import Any

import pytest

from argosy.node.base.codec import encode
from argosy.node.base.config import SNAPSHOT_CHUNK_TIMEOUT_SECONDS, NodeSettings
from argosy.node.protocol.events import (
    Connected,
    Frame,
    FrameKind,
    Hello,
    LogSynced,
    PeerRole,
    RecoveredLog,
    StateFlushed,
)
from argosy.node.protocol.messages import Done, DurableStateResponse, GetDurableState
from argosy.node.protocol.ports import NodeIdentity, StoreHooks
from argosy.node.protocol.replica_state import decode_tombstone, encode_replica_state
from argosy.node.protocol.state_machine import ApplyResult, StopGroup
from argosy.node.raft.messages import Append, Entry, EntryId, EntryKind, SnapshotOffer
from argosy.node.raft.rows import encode_row
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore
from tests.node.raftstore.store_support import CONN_ID, TWO_VOTERS, EchoMachine, FakeRoutes, sent_replies
from tests.node.replica.advance_support import append_committed, entry
from tests.node.support.replica_harness import ReplicaHarness

LEFT, RIGHT, MERGE_ID = 5, 7, 3
MERGED_STATE, LEFT_STATE, RIGHT_STATE = b"acb", b"aba", b"bca"  # Each state is a start key, an end key and a version.


class SpanMachine(EchoMachine):
    """A state machine whose state is its span and version, followed by `*` while it is frozen.

    Applying an entry replaces the state with the entry's body.
    """

    def __init__(self, group_id: int, encoded_state: bytes, view: Any) -> None:
        self.restore(encoded_state)

    @property
    def frozen_merge_id(self) -> int:
        return MERGE_ID if self._state.endswith(b"*") else 0

    def has_absorbed(self, other: Any) -> bool:
        return (
            self._state[:1] < other.encode_state()[:1] < self._state[1:2] and self._state[2] > other.encode_state()[2]
        )

    def span(self) -> tuple[bytes, bytes]:
        return self._state[:1], self._state[1:2]

    def restore(self, machine_state: bytes) -> None:
        self._state = machine_state

    def apply(self, body: bytes, request: Any) -> ApplyResult:
        self.restore(body)
        return ApplyResult(Done(), (), (StopGroup(RIGHT, MERGE_ID),) if body == MERGED_STATE else ())


def unflushed_batches(state: MemoryStateStore) -> list[Any]:
    return [batch for batches in (*state._pending_commits, state._memtable) for batch in batches]


class MergeNode:
    """Node 2 with both sides of a merge. Its pending disk operations wait in `pending_io`."""

    def __init__(
        self, disk: SimDisk | None = None, left: bytes = LEFT_STATE, right: bytes = RIGHT_STATE + b"*"
    ) -> None:
        self.pending_io: list[Any] = []
        self.disk = disk or SimDisk()
        if disk is None:
            for group_id, encoded_state in ((LEFT, left), (RIGHT, right)):
                self.disk.replica_states[group_id] = (
                    1,
                    encode_replica_state(2, TWO_VOTERS, encoded_state, INITIAL_ENTRY_ID),
                )
                self.disk.logs[group_id] = RecoveredLog((1, 0, 1), INITIAL_ENTRY_ID, [])
            for prefix in (b"a", b"b"):
                self.disk.put(prefix, b"", b"row")
        schedule_io = lambda seconds, operation: self.pending_io.append(operation)  # noqa: E731
        self.state = MemoryStateStore(self.disk, schedule_io, lambda: 0.0)
        log_store = MemoryLogStore(self.disk, schedule_io, lambda: 0.0)
        hooks = StoreHooks(SpanMachine, {}, lambda count: iter(()), lambda count: None, FakeRoutes())  # type: ignore[arg-type]
        identity = NodeIdentity(b"c" * 16, 2, 1, "n2:1")
        self.store = Store(identity, log_store, self.state, hooks, lambda: 0.5, NodeSettings(), 0.0)
        self.log_store = log_store
        self.step(Connected(CONN_ID, Hello(PeerRole.NODE, b"c" * 16, 1, 1, "n1:1", ())))

    def step(self, *events: Any) -> Any:
        effects = self.store.step(0.0, events)
        if effects.record is not None:
            self.log_store.submit(effects.record)
        return effects

    def complete_io(self) -> None:
        """Complete all pending disk operations."""
        while self.pending_io:
            self.step(self.pending_io.pop(0)())

    def append(self, *bodies: bytes, after: int = 1) -> None:
        """Deliver committed entries from the left side's leader."""
        entries = tuple(Entry(1, EntryKind.COMMAND, body) for body in bodies)
        message = Append(1, EntryId(after, 1), entries, after + len(entries))
        self.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(LEFT, 1, 2, message),)))

    def snapshot(self, encoded_state: bytes, index: int = 9) -> None:
        """Deliver a snapshot without rows from the left side's leader, followed by its offer."""
        rows = (LEFT, 1, 2, -1, encode_replica_state(1, TWO_VOTERS, encoded_state, INITIAL_ENTRY_ID), index)
        self.step(Frame(CONN_ID, FrameKind.SNAPSHOT, rows))
        offer = SnapshotOffer(1, EntryId(index, 1), TWO_VOTERS)
        self.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(LEFT, 1, 2, offer),)))

    @property
    def groups(self) -> list[int]:
        return sorted(self.store.replicas.by_group)

    def replica_states(self) -> dict[int, bytes]:
        return {group_id: encoded_state for group_id, (_, encoded_state) in self.disk.replica_states.items()}


def right_is_destroyed(node: MergeNode) -> bool:
    return decode_tombstone(node.replica_states()[RIGHT]) > 0 and RIGHT not in node.disk.logs


def test_merge_destroys_right_side_and_keeps_its_rows():
    node = MergeNode()
    node.append(MERGED_STATE)
    node.complete_io()
    assert node.groups == [LEFT]
    assert right_is_destroyed(node)
    assert sorted(node.disk.rows) == [b"a", b"b"]
    message = Append(1, EntryId(1, 1), (), 1)
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(RIGHT, 1, 2, message),)))
    assert node.groups == [LEFT], "a late message must not recreate the replica"


def test_right_side_applies_nothing_after_a_merge_in_the_same_step():
    """Its replica state would otherwise replace its tombstone."""
    node = MergeNode()
    rows = tuple(
        encode_row(group_id, 1, 2, Append(1, EntryId(1, 1), (Entry(1, EntryKind.COMMAND, body),), 2))
        for group_id, body in ((LEFT, MERGED_STATE), (RIGHT, RIGHT_STATE + b"*"))
    )
    node.step(Frame(CONN_ID, FrameKind.RAFT, rows))
    node.complete_io()
    assert node.groups == [LEFT]
    assert right_is_destroyed(node)


def test_state_change_after_snapshot_is_saved_despite_version_reset():
    node = MergeNode()
    node.append(b"abb", b"abc")
    node.complete_io()
    node.snapshot(b"abd")
    node.complete_io()
    node.append(b"abe", after=9)
    node.complete_io()
    assert node.replica_states()[LEFT] == encode_replica_state(2, TWO_VOTERS, b"abe")


def test_offer_with_lost_chunks_does_not_block_next_snapshot():
    node = MergeNode()
    offer = SnapshotOffer(1, EntryId(9, 1), TWO_VOTERS)
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(LEFT, 1, 2, offer),)))
    assert not node.store.replicas.by_group[LEFT].restoring
    node.snapshot(MERGED_STATE)
    node.complete_io()
    assert node.groups == [LEFT] and right_is_destroyed(node)


def test_snapshot_with_missing_chunks_is_not_restored():
    encoded_state = encode_replica_state(1, TWO_VOTERS, LEFT_STATE, INITIAL_ENTRY_ID)
    rows = encode(((b"a", b"", b"new"),))
    first, second, end = (0, rows, 9), (1, encode(()), 9), (-3, encoded_state, 9)
    old = (0, rows, 8)
    offer = SnapshotOffer(1, EntryId(9, 1), TWO_VOTERS)
    for sequence in ((end,), (first, end), (second, end), (old, second, end), (first, None, second, end)):
        node = MergeNode()
        for sent in (*sequence, None):  # None stands for the offer, which may arrive twice.
            if sent is None:
                node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(LEFT, 1, 2, offer),)))
            else:
                node.step(Frame(CONN_ID, FrameKind.SNAPSHOT, (LEFT, 1, 2, *sent)))
        assert not node.store.replicas.by_group[LEFT].restoring, sequence
        for position, body, index in (first, second, end):
            node.step(Frame(CONN_ID, FrameKind.SNAPSHOT, (LEFT, 1, 2, position, body, index)))
        node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(LEFT, 1, 2, offer),)))
        node.complete_io()
        assert node.disk.rows[b"a"] == ((b"a", b"", b"new"),), "the next snapshot is complete"


def test_chunks_without_an_offer_expire():
    node = MergeNode()
    rows = (LEFT, 1, 2, 0, b"rows", 0)
    node.step(Frame(CONN_ID, FrameKind.SNAPSHOT, rows))
    node.store.step(
        0.75 * SNAPSHOT_CHUNK_TIMEOUT_SECONDS, (Frame(CONN_ID, FrameKind.SNAPSHOT, (LEFT, 1, 2, 1, b"more", 0)),)
    )
    node.store.step(1.5 * SNAPSHOT_CHUNK_TIMEOUT_SECONDS, ())
    assert len(node.store.snapshots._incoming[LEFT].chunks) == 2, "each chunk extends the timeout"
    node.store.step(1.75 * SNAPSHOT_CHUNK_TIMEOUT_SECONDS, ())
    assert not node.store.snapshots._incoming


def test_merged_span_is_durable_before_the_tombstone():
    node = MergeNode()
    node.append(MERGED_STATE)
    seen = []
    while node.pending_io:
        node.step(node.pending_io.pop(0)())
        replica_states = node.replica_states()
        seen.append((MERGED_STATE in replica_states[LEFT], decode_tombstone(replica_states[RIGHT]) > 0))
    assert (False, True) not in seen
    other_node = MergeNode()
    other_node.append(MERGED_STATE)
    while other_node.pending_io and not other_node.state._pending_commits:
        other_node.step(other_node.pending_io.pop(0)())
    order = [each.group_id for each in unflushed_batches(other_node.state) if each.replica_state is not None]
    assert order == [LEFT, RIGHT, LEFT]


@pytest.mark.parametrize("surviving_batches", [0, 1, 2, 3])
def test_merge_interrupted_by_crash_completes_after_restart(surviving_batches):
    node = MergeNode()
    node.append(MERGED_STATE)
    node.step(node.pending_io.pop(0)())  # Sync the log.
    node.state.crash(lambda count: min(surviving_batches, count))
    node.log_store.crash(lambda count: count)
    restarted = MergeNode(node.disk)
    restarted.complete_io()
    if RIGHT in restarted.groups:
        assert MERGED_STATE not in restarted.replica_states()[LEFT], "only the merge's log entry was durable"
        restarted.append(MERGED_STATE)
        restarted.complete_io()
    assert restarted.groups == [LEFT]
    assert right_is_destroyed(restarted)
    assert sorted(restarted.disk.rows) == [b"a", b"b"]


def test_recovery_destroys_right_side_covered_by_merged_span():
    node = MergeNode(left=MERGED_STATE)
    assert node.groups == [LEFT]
    node.complete_io()
    assert right_is_destroyed(node)
    assert sorted(node.disk.rows) == [b"a", b"b"]


def test_recovery_keeps_right_side_of_a_split():
    assert MergeNode(left=b"aca", right=b"bcb").groups == [LEFT, RIGHT]


@pytest.mark.parametrize("right", [RIGHT_STATE, b"cda*"])
def test_merge_asserts_that_right_side_is_frozen(right):
    """This cannot happen, because a merge is proposed only after every replica has reported a durable freeze."""
    node = MergeNode(right=right) if right == RIGHT_STATE else MergeNode()
    if right != RIGHT_STATE:
        node.store.replicas.remove(RIGHT, 2)
    node.append(MERGED_STATE)
    with pytest.raises(AssertionError, match="is not frozen for merge 3"):
        node.complete_io()


def test_snapshot_of_merged_range_destroys_right_side_atomically():
    node = MergeNode(right=RIGHT_STATE)  # The right side need not know that it was frozen.
    node.snapshot(MERGED_STATE)
    assert node.groups == [LEFT]
    (batch,) = [each for each in unflushed_batches(node.state) if each.tombstones]
    assert [group for group, _ in batch.tombstones] == [RIGHT]
    assert not right_is_destroyed(node)
    node.complete_io()
    assert right_is_destroyed(node)
    assert node.store.replicas.by_group[LEFT].machine.encode_state() == MERGED_STATE


def test_crash_before_snapshot_commit_keeps_both_sides():
    node = MergeNode()
    node.snapshot(MERGED_STATE)
    node.state.crash(lambda count: 0)
    node.log_store.crash(lambda count: count)
    restarted = MergeNode(node.disk)
    assert restarted.groups == [LEFT, RIGHT]
    restarted.append(MERGED_STATE)
    restarted.complete_io()
    assert restarted.groups == [LEFT] and right_is_destroyed(restarted)


@pytest.mark.parametrize("encoded_state", [LEFT_STATE, b"aca"])
def test_snapshot_without_the_merge_keeps_right_side(encoded_state):
    node = MergeNode()
    node.snapshot(encoded_state)
    node.complete_io()
    assert node.groups == [LEFT, RIGHT]
    assert not right_is_destroyed(node)
    assert node.store.replicas.by_group[LEFT].machine.encode_state() == LEFT_STATE


def test_durable_state_reports_only_flushed_freeze():
    node = MergeNode()

    def durable_state(group_id: int) -> Any:
        return sent_replies(node.step(Frame(9, FrameKind.REQUESTS, ((1, group_id, 0, encode(GetDurableState())),))))[0]

    assert durable_state(LEFT) == DurableStateResponse(2, 1, 0)
    assert durable_state(RIGHT) == DurableStateResponse(2, 1, MERGE_ID)
    right = node.store.replicas.by_group[RIGHT]
    node.step(LogSynced(0))
    entry = Entry(1, EntryKind.COMMAND, RIGHT_STATE + b"*")
    message = Append(1, EntryId(1, 1), (entry,), 2)
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(RIGHT, 1, 2, message),)))
    while right.raft.applied < 2:
        node.step(node.pending_io.pop(0)())
    assert durable_state(RIGHT) == DurableStateResponse(2, 1, 0), (
        "the freeze is not reported until the applied index is flushed"
    )
    node.step(StateFlushed(((RIGHT, 2),)))
    assert durable_state(RIGHT) == DurableStateResponse(2, 2, MERGE_ID)


def test_uninitialized_replica_reports_no_durable_state():
    node = MergeNode()
    message = Append(1, EntryId(1, 1), (), 1)
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(9, 1, 2, message),)))
    assert sent_replies(node.step(Frame(9, FrameKind.REQUESTS, ((1, 9, 0, encode(GetDurableState())),))))[
        0
    ] == DurableStateResponse(2, 0, 0)


def test_merged_state_is_committed_before_right_side_is_destroyed():
    effect = StopGroup(8, 3)
    harness = ReplicaHarness(3)
    harness.machine.apply_results[b"merge"] = ApplyResult("merged", effects=(effect,), previous_state=b"before")
    append_committed(harness, entry(b"a"), entry(b"merge"), entry(b"b"))
    assert harness.calls[-7:] == [
        ("apply", b"a", None),
        ("apply", b"merge", None),
        ("commit_batch", 2, encode_replica_state(1, harness.replica.configuration, b"before")),
        ("commit_batch", 3, encode_replica_state(1, harness.replica.configuration, b"state")),
        ("apply_merge", effect),
        ("apply", b"b", None),
        ("commit_batch", 4, encode_replica_state(1, harness.replica.configuration, b"state")),
    ]
