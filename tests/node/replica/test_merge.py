"""How a right side's replica ends on its node when its left takes over the span: in memory, on disk, after a crash."""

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
from argosy.node.protocol.raft_codec import encode_raft_row
from argosy.node.protocol.replica_state import decode_tombstone, encode_replica_state
from argosy.node.protocol.state_machine import ApplyResult, StopGroup
from argosy.node.raft.messages import Append, Entry, EntryId, EntryKind, SnapshotOffer
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore
from tests.node.raftstore.test_store import LINK, TWO, Echo, Routes, answers
from tests.node.replica.test_handle_ready import entry, follow
from tests.node.support.replica_harness import ReplicaHarness

LEFT, RIGHT, MERGE = 5, 7, 3
LONG, SHORT, OTHER = b"acb", b"aba", b"bca"  # first head, last head, version


class Piece(Echo):
    """A machine of one mark: its span and version, and `*` while it is frozen. An entry is the mark that it makes."""

    def __init__(self, number: int, mark: bytes, view: Any) -> None:
        self.restore(mark)

    @property
    def frozen_merge_id(self) -> int:
        return MERGE if self._mark.endswith(b"*") else 0

    def has_absorbed(self, other: Any) -> bool:
        return self._mark[:1] < other.encode_state()[:1] < self._mark[1:2] and self._mark[2] > other.encode_state()[2]

    def span(self) -> tuple[bytes, bytes]:
        return self._mark[:1], self._mark[1:2]

    def restore(self, machine_state: bytes) -> None:
        self._mark = machine_state
        self.state_version += 1

    def apply(self, body: bytes, request: Any) -> ApplyResult:
        self.restore(body)
        return ApplyResult(Done(), (), (StopGroup(RIGHT, MERGE),) if body == LONG else ())


def not_durable(state: MemoryStateStore) -> list[Any]:
    return [batch for batches in (*state._pending_commits, state._memtable) for batch in batches]


class Node:
    """Node 2 with both sides; what its disks are to do waits in `later`."""

    def __init__(self, disk: SimDisk | None = None, left: bytes = SHORT, right: bytes = OTHER + b"*") -> None:
        self.later: list[Any] = []
        self.disk = disk or SimDisk()
        if disk is None:
            for number, mark in ((LEFT, left), (RIGHT, right)):
                self.disk.replica_states[number] = (1, encode_replica_state(2, TWO, mark, INITIAL_ENTRY_ID))
                self.disk.logs[number] = RecoveredLog((1, 0, 1), INITIAL_ENTRY_ID, [])
            for head in (b"a", b"b"):
                self.disk.put(head, b"", b"row")
        wait = lambda seconds, act: self.later.append(act)  # noqa: E731
        self.state = MemoryStateStore(self.disk, wait, lambda: 0.0)
        journal = MemoryLogStore(self.disk, wait, lambda: 0.0)
        assembly = StoreHooks(Piece, {}, lambda count: iter(()), lambda: None, Routes())  # type: ignore[arg-type]
        identity = NodeIdentity(b"c" * 16, 2, 1, "n2:1")
        self.host = Store(identity, journal, self.state, assembly, lambda: 0.5, NodeSettings(leases=False), 0.0)
        self.journal = journal
        self.step(Connected(LINK, Hello(PeerRole.NODE, b"c" * 16, 1, 1, "n1:1", ())))

    def step(self, *events: Any) -> Any:
        effects = self.host.step(0.0, events)
        if effects.record is not None:
            self.journal.submit(effects.record)
        return effects

    def settle(self) -> None:
        """The disks do what they have to."""
        while self.later:
            self.step(self.later.pop(0)())

    def append(self, *bodies: bytes, after: int = 1) -> None:
        """The left's leader appends entries, which are committed."""
        entries = tuple(Entry(1, EntryKind.COMMAND, body) for body in bodies)
        message = Append(1, EntryId(after, 1), entries, after + len(entries))
        self.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(LEFT, 1, 2, message),)))

    def snapshot(self, mark: bytes, index: int = 9) -> None:
        """The left's leader sends its rows, and offers them."""
        rows = (LEFT, 1, 2, -1, encode_replica_state(1, TWO, mark, INITIAL_ENTRY_ID), index)
        self.step(Frame(LINK, FrameKind.SNAPSHOT, rows))
        offer = SnapshotOffer(1, EntryId(index, 1), TWO)
        self.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(LEFT, 1, 2, offer),)))

    @property
    def groups(self) -> list[int]:
        return sorted(self.host.replicas.by_group)

    def marks(self) -> dict[int, bytes]:
        return {number: mark for number, (_, mark) in self.disk.replica_states.items()}


def buried(node: Node) -> bool:
    return decode_tombstone(node.marks()[RIGHT]) > 0 and RIGHT not in node.disk.logs


def test_the_right_ends_where_the_left_takes_over_and_no_row_goes():
    node = Node()
    node.append(LONG)
    node.settle()
    assert node.groups == [LEFT]
    assert buried(node)
    assert sorted(node.disk.rows) == [b"a", b"b"]
    message = Append(1, EntryId(1, 1), (), 1)
    node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(RIGHT, 1, 2, message),)))
    assert node.groups == [LEFT], "a late message makes it not again"


def test_what_changes_a_mark_after_a_snapshot_is_stored_however_often_it_changed_before():
    node = Node()
    node.append(b"abb", b"abc")
    node.settle()
    node.snapshot(b"abd")
    node.settle()
    node.append(b"abe", after=9)
    node.settle()
    assert node.marks()[LEFT] == encode_replica_state(2, TWO, b"abe")


def test_an_offer_whose_rows_were_lost_does_not_stop_the_next_one():
    node = Node()
    offer = SnapshotOffer(1, EntryId(9, 1), TWO)
    node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(LEFT, 1, 2, offer),)))
    assert not node.host.replicas.by_group[LEFT].restoring
    node.snapshot(LONG)
    node.settle()
    assert node.groups == [LEFT] and buried(node)


def test_a_snapshot_that_lacks_rows_is_not_restored():
    mark = encode_replica_state(1, TWO, SHORT, INITIAL_ENTRY_ID)
    rows = encode(((b"a", b"", b"new"),))
    first, second, end = (0, rows, 9), (1, encode(()), 9), (-3, mark, 9)
    old = (0, rows, 8)
    offer = SnapshotOffer(1, EntryId(9, 1), TWO)
    for some in ((end,), (first, end), (second, end), (old, second, end), (first, None, second, end)):
        node = Node()
        for sent in (*some, None):  # None: the offer, which may also come twice
            if sent is None:
                node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(LEFT, 1, 2, offer),)))
            else:
                node.step(Frame(LINK, FrameKind.SNAPSHOT, (LEFT, 1, 2, *sent)))
        assert not node.host.replicas.by_group[LEFT].restoring, some
        for place, body, index in (first, second, end):
            node.step(Frame(LINK, FrameKind.SNAPSHOT, (LEFT, 1, 2, place, body, index)))
        node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(LEFT, 1, 2, offer),)))
        node.settle()
        assert node.disk.rows[b"a"] == ((b"a", b"", b"new"),), "the next one is whole"


def test_rows_that_are_never_offered_are_forgotten():
    node = Node()
    rows = (LEFT, 1, 2, 0, b"rows", 0)
    node.step(Frame(LINK, FrameKind.SNAPSHOT, rows))
    node.host.step(
        0.75 * SNAPSHOT_CHUNK_TIMEOUT_SECONDS, (Frame(LINK, FrameKind.SNAPSHOT, (LEFT, 1, 2, 1, b"more", 0)),)
    )
    node.host.step(1.5 * SNAPSHOT_CHUNK_TIMEOUT_SECONDS, ())
    assert len(node.host.snapshots._incoming[LEFT].chunks) == 2, "it is being fed"
    node.host.step(1.75 * SNAPSHOT_CHUNK_TIMEOUT_SECONDS, ())
    assert not node.host.snapshots._incoming


def test_the_longer_span_is_durable_before_the_tombstone():
    node = Node()
    node.append(LONG)
    seen = []
    while node.later:
        node.step(node.later.pop(0)())
        marks = node.marks()
        seen.append((LONG in marks[LEFT], decode_tombstone(marks[RIGHT]) > 0))
    assert (False, True) not in seen
    batches = Node()
    batches.append(LONG)
    while batches.later and not batches.state._pending_commits:
        batches.step(batches.later.pop(0)())
    order = [each.group_id for each in not_durable(batches.state) if each.replica_state is not None]
    assert order == [LEFT, RIGHT]


@pytest.mark.parametrize("survive", [0, 1, 2, 3])
def test_a_node_that_dies_between_the_two_ends_the_right_at_its_next_start(survive):
    node = Node()
    node.append(LONG)
    node.step(node.later.pop(0)())  # the journal
    node.state.crash(lambda count: min(survive, count))
    node.journal.crash(lambda count: count)
    again = Node(node.disk)
    again.settle()
    if RIGHT in again.groups:
        assert LONG not in again.marks()[LEFT], "nothing of the merge was durable but its entry"
        again.append(LONG)
        again.settle()
    assert again.groups == [LEFT]
    assert buried(again)
    assert sorted(again.disk.rows) == [b"a", b"b"]


def test_a_start_finds_both_spans_and_buries_the_right():
    node = Node(left=LONG)
    assert node.groups == [LEFT]
    node.settle()
    assert buried(node)
    assert sorted(node.disk.rows) == [b"a", b"b"]


def test_a_start_leaves_what_was_split_off_alone():
    assert Node(left=b"aca", right=b"bcb").groups == [LEFT, RIGHT]


@pytest.mark.parametrize("right", [OTHER, b"cda*"])
def test_a_right_that_has_not_stopped_here_for_this_merge_is_a_surprise(right):
    """Never seen: the merge is proposed only when every node has said that its replica holds the freeze durably."""
    node = Node(right=right) if right == OTHER else Node()
    if right != OTHER:
        node.host.replicas.remove(RIGHT, 2)
    node.append(LONG)
    with pytest.raises(AssertionError, match="has not stopped here for merge 3"):
        node.settle()


def test_a_snapshot_with_the_longer_span_ends_the_right_in_the_same_commit():
    node = Node(right=OTHER)  # it need not even know of its freeze
    node.snapshot(LONG)
    assert node.groups == [LEFT]
    (batch,) = [each for each in not_durable(node.state) if each.tombstones]
    assert [group for group, _ in batch.tombstones] == [RIGHT]
    assert not buried(node)
    node.settle()
    assert buried(node)
    assert node.host.replicas.by_group[LEFT].machine.encode_state() == LONG


def test_a_crash_before_that_commit_leaves_both_sides_as_they_were():
    node = Node()
    node.snapshot(LONG)
    node.state.crash(lambda count: 0)
    node.journal.crash(lambda count: count)
    again = Node(node.disk)
    assert again.groups == [LEFT, RIGHT]
    again.append(LONG)
    again.settle()
    assert again.groups == [LEFT] and buried(again)


@pytest.mark.parametrize("mark", [SHORT, b"aca"])
def test_any_other_snapshot_leaves_the_right_alone(mark):
    node = Node()
    node.snapshot(mark)
    node.settle()
    assert node.groups == [LEFT, RIGHT]
    assert not buried(node)
    assert node.host.replicas.by_group[LEFT].machine.encode_state() == SHORT


def test_a_node_says_what_its_replica_holds_durably():
    node = Node()

    def ask(number: int) -> Any:
        return answers(node.step(Frame(9, FrameKind.REQUESTS, ((1, number, 0, encode(GetDurableState())),))))[0]

    assert ask(LEFT) == DurableStateResponse(2, 1, 0)
    assert ask(RIGHT) == DurableStateResponse(2, 1, MERGE)
    right = node.host.replicas.by_group[RIGHT]
    node.step(LogSynced(0))
    entry = Entry(1, EntryKind.COMMAND, OTHER + b"*")
    message = Append(1, EntryId(1, 1), (entry,), 2)
    node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(RIGHT, 1, 2, message),)))
    while right.raft.applied < 2:
        node.step(node.later.pop(0)())
    assert ask(RIGHT) == DurableStateResponse(2, 1, 0), "it is frozen, but not durably for all that it knows"
    node.step(StateFlushed(((RIGHT, 2),)))
    assert ask(RIGHT) == DurableStateResponse(2, 2, MERGE)


def test_a_replica_without_rows_holds_nothing():
    node = Node()
    message = Append(1, EntryId(1, 1), (), 1)
    node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(9, 1, 2, message),)))
    assert answers(node.step(Frame(9, FrameKind.REQUESTS, ((1, 9, 0, encode(GetDurableState())),))))[
        0
    ] == DurableStateResponse(2, 0, 0)


def test_the_longer_span_of_a_merge_is_sealed_before_its_right_side_ends():
    effect = StopGroup(8, 3)
    stage = ReplicaHarness(3)
    stage.machine.apply_results[b"merge"] = ApplyResult("merged", effects=(effect,))
    follow(stage, entry(b"a"), entry(b"merge"), entry(b"b"))
    assert stage.calls[-7:] == [
        ("apply", b"a", None),
        ("apply", b"merge", None),
        ("seal", 2, None),
        ("seal", 3, encode_replica_state(1, stage.replica.configuration, b"mark")),
        ("stop group", effect),
        ("apply", b"b", None),
        ("seal", 4, None),
    ]
