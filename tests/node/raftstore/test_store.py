"""One node of a group of two, its disks in the test's hands: nothing is promised or forgotten too early."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import NodeSettings
from argosy.node.protocol.events import (
    Connected,
    Disconnected,
    Frame,
    FrameKind,
    Hello,
    LogSynced,
    PeerRole,
    RecoveredLog,
    SnapshotExported,
    StateFlushed,
)
from argosy.node.protocol.messages import Done, GroupNotFound, NotLeader
from argosy.node.protocol.ports import NodeIdentity, StoreHooks
from argosy.node.protocol.raft_codec import decode_raft_row, encode_raft_row
from argosy.node.protocol.replica_state import encode_replica_state, encode_tombstone
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, StartGroup
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import (
    Append,
    AppendReply,
    Campaign,
    Configuration,
    Entry,
    EntryId,
    EntryKind,
    Member,
    ProbeLeader,
    SteppedDown,
)
from argosy.node.raft.progress import ProgressState
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore

TWO = Configuration(1, 3, (Member(1, 1), Member(2, 2)))
GROUP, LINK = 5, 11


class Echo:
    """A machine that applies anything."""

    configuration = TWO
    frozen_merge_id = state_version = 0
    membership_locked = False

    def __init__(self, number: int, mark: bytes, view: Any) -> None:
        self._mark = mark

    def encode_state(self) -> bytes:
        return self._mark

    def span(self) -> tuple[bytes, bytes]:
        return self.span_of_state(self._mark)

    def span_of_state(self, machine_state: bytes) -> tuple[bytes, bytes]:
        return b"\x01", b"\x02" if machine_state == b"echo" else b"\x03"

    def restore(self, machine_state: bytes) -> None:
        self._mark = machine_state

    def has_absorbed(self, other: Any) -> bool:
        return False

    def admit(self, request: Any, now: float) -> Proposal:
        return Proposal(b"")

    def apply(self, body: bytes, request: Any) -> ApplyResult:
        return ApplyResult(Done())

    def read(self, request: Any, now: float) -> Answer:
        return Answer(Done())

    def on_become_leader(self, term: int) -> None: ...

    def on_step_down(self) -> None: ...

    def background_tasks(self, now: float) -> tuple[()]:
        return ()


class Routes:
    def address(self, node: int) -> str | None:
        return f"n{node}:1"

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        return ((1, "n1:1"),)

    def __init__(self) -> None:
        self.learned: list[Any] = []

    def update_pd_nodes(self, nodes: Any) -> None:
        self.learned.append(nodes)


class Node:
    """Node 2, with the leader's node at the other end of `LINK`. Time stands still unless `now` is moved."""

    def __init__(
        self,
        leases: bool = False,
        settings: NodeSettings | None = None,
        mark: Any = None,
        frames=(),
        **logs: RecoveredLog,
    ) -> None:
        disk = SimDisk()
        disk.logs.update({int(number[1:]): log for number, log in logs.items()})
        disk.replica_states[GROUP] = mark or (1, encode_replica_state(2, TWO, b"echo", INITIAL_ENTRY_ID))
        later = lambda seconds, act: None  # noqa: E731  (the test answers for the disks)
        self.state = MemoryStateStore(disk, later, lambda: 0.0)
        assembly = StoreHooks(Echo, {}, lambda count: iter(()), lambda: None, Routes())  # type: ignore[arg-type]
        journal = MemoryLogStore(disk, later, lambda: 0.0)
        identity = NodeIdentity(b"c" * 16, 2, 1, "n2:1")
        self.host = Store(
            identity, journal, self.state, assembly, lambda: 0.5, settings or NodeSettings(leases=leases), 0.0
        )
        self.first = self.step(Connected(LINK, Hello(PeerRole.NODE, b"c" * 16, 1, 1, "n1:1", ())), *frames)

    def step(self, *events: Any) -> Any:
        return self.host.step(0.0, events)

    def append(self, base: EntryId, *entries: Entry, commit: int = 1) -> Any:
        return self.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, Append(1, base, entries, commit)),)))


def said(effects: Any) -> list[Any]:
    return [decode_raft_row(row)[3] for _, kind, rows in effects.sends if kind == FrameKind.RAFT for row in rows]


def answers(effects: Any) -> list[Any]:
    return [decode(body) for _, kind, rows in effects.sends if kind == FrameKind.REPLIES for _, body in rows]


def test_a_disk_that_does_not_answer_is_told_until_it_does():
    node = Node()
    node.step(LogSynced(node.first.record.sequence))
    node.host.step(9.0, ())
    assert node.host.write_stall_reason() == "", "it has nothing to answer for"
    record = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x")).record
    node.host.step(2.9, ())
    assert node.host.write_stall_reason() == ""
    node.host.step(4.0, ())
    assert node.host.write_stall_reason() == "node 2 takes no writes: its disk has not answered for 4 s"
    node.step(LogSynced(record.sequence))
    assert node.host.write_stall_reason() == ""


def test_an_append_is_acknowledged_only_when_its_record_is_synced():
    node = Node()
    effects = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    assert effects.record is not None
    assert not said(effects)
    again = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    assert not said(again), "a copy that needs no record of its own waits for the first one's"
    assert AppendReply(1, 2) in said(node.step(LogSynced(effects.record.sequence)))


def test_a_leader_that_the_configuration_does_not_name_is_answered_where_it_spoke_from():
    node = Node()
    append = Append(1, EntryId(1, 1), (Entry(1, EntryKind.COMMAND, b"x"),), 1)
    effects = node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 9, 2, append),)))
    sends = node.step(LogSynced(effects.record.sequence)).sends
    assert [(kind, decode_raft_row(rows[0])[2]) for link, kind, rows in sends if link == LINK] == [(FrameKind.RAFT, 9)]


def test_an_entry_is_applied_only_when_the_own_journal_holds_it():
    node = Node()
    effects = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"), commit=2)
    raft = node.host.replicas.by_group[GROUP].raft
    assert (raft.commit, raft.applied) == (2, 1)
    node.step(LogSynced(effects.record.sequence))
    assert raft.applied == 2


def test_what_is_to_be_durable_leaves_before_what_is_committed_is_applied():
    node = Node(settings=NodeSettings(leases=False, deferred_apply_bytes=0))
    raft = node.host.replicas.by_group[GROUP].raft
    first = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    node.step(LogSynced(first.record.sequence))
    second = node.append(EntryId(2, 1), Entry(1, EntryKind.COMMAND, b"y"), commit=2)
    assert second.record is not None
    assert (raft.commit, raft.applied) == (2, 1)
    assert node.host.wake_at <= 0.0, "the rest is due at once"
    node.step()
    assert raft.applied == 2
    assert node.host.wake_at > 0.0
    node.step(LogSynced(second.record.sequence))
    assert node.append(EntryId(3, 1), commit=3).record is None
    assert raft.applied == 3, "nothing is to be made durable, so nothing is waited for"


def test_a_log_is_forgotten_only_when_the_tombstone_is_durable():
    node = Node()
    node.host.replicas.remove(GROUP, 2)
    assert node.step().record is None
    assert node.step(StateFlushed(((GROUP, 1),))).record is None, "an earlier batch of the group is not the tombstone"
    record = node.step(StateFlushed(((GROUP, 0),))).record
    assert [(each.group_id, each.destroyed) for each in record.groups] == [(GROUP, True)]


def test_a_removed_replica_is_not_made_again_by_a_late_message():
    node = Node()
    node.host.replicas.remove(GROUP, 2)
    record = node.step(StateFlushed(((GROUP, 0),))).record
    node.step(LogSynced(record.sequence))
    node.append(EntryId(1, 1))
    assert GROUP not in node.host.replicas.by_group
    node.step(named_anew())
    assert node.host.replicas.by_group[GROUP].replica_id == 3, "the next replica id is a new member"


def named_anew() -> Frame:
    """A message to the next replica of the group here."""
    return Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 3, Append(1, EntryId(1, 1), (), 1)),))


def test_a_replica_is_not_made_anew_before_the_log_of_the_old_one_is_durably_forgotten():
    node = Node()
    node.host.replicas.remove(GROUP, 2)
    record = node.step(StateFlushed(((GROUP, 0),))).record
    node.step(named_anew())
    assert GROUP not in node.host.replicas.by_group, "else a mark that knows nothing may stand beside the old log"
    node.step(LogSynced(record.sequence - 1))
    node.step(named_anew())
    assert GROUP not in node.host.replicas.by_group
    node.step(LogSynced(record.sequence))
    node.step(named_anew())
    assert node.host.replicas.by_group[GROUP].replica_id == 3


def test_neither_is_one_whose_node_died_between_the_tombstone_and_the_forgetting():
    log = RecoveredLog((1, 0, 1), (1, 1), [Entry(1, EntryKind.COMMAND, b"x")])
    node = Node(mark=(0, encode_tombstone(3)), g5=log)
    record = node.first.record
    assert [(each.group_id, each.destroyed) for each in record.groups] == [(GROUP, True)]
    node.step(named_anew())
    assert GROUP not in node.host.replicas.by_group
    node.step(LogSynced(record.sequence))
    node.step(named_anew())
    assert node.host.replicas.by_group[GROUP].replica_id == 3


def test_who_asks_a_replica_that_has_left_hears_that_it_does_not_lead():
    node = Node()
    asked = Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, ProbeLeader(7)),))
    assert not [each for each in said(node.step(asked)) if type(each) is SteppedDown], (
        "it is here, and speaks for itself"
    )
    node.host.replicas.remove(GROUP, 2)
    assert said(node.step(asked)) == [SteppedDown(7)], "its tombstone is on its way"
    later = Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 3, ProbeLeader(7)),))
    assert said(node.step(later)) == [], "one that comes after it may lead"
    node.step(StateFlushed(((GROUP, 0),)))
    assert said(node.step(asked)) == [SteppedDown(7)]
    newer = Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 9, ProbeLeader(7)),))
    assert said(node.step(newer)) == [], "of a replica that was never here nothing is known"


def test_a_replica_that_was_dropped_within_a_step_shares_its_nodes_no_longer():
    node = Node(leases=True)
    asked = [kind for _, kind, _ in node.host.step(1.0, ()).sends]
    assert FrameKind.SUPPORT in asked, "a node that shares a group is asked for support"
    node.host.schedule(node.host.replicas.by_group[GROUP])
    node.host.replicas.remove(GROUP, 2)
    node.host.step(1.0, ())
    assert not node.host.step(2.0, ()).sends


def test_a_vote_stands_though_the_mark_of_its_replica_was_not_durable():
    node = Node(g7=RecoveredLog((4, 1, 0)))
    node.step(Frame(LINK, FrameKind.RAFT, (encode_raft_row(7, 1, 2, Append(1, EntryId(1, 1), (), 1)),)))
    raft = node.host.replicas.by_group[7].raft
    assert (raft.term, raft.vote) == (4, 1)


@pytest.mark.parametrize(
    ("entries", "last"), [([], INITIAL_ENTRY_ID), ([Entry(4, EntryKind.COMMAND, b"x")], EntryId(2, 4))]
)
def test_a_right_side_is_made_again_as_it_was_when_its_split_is_applied_again(entries, last):
    left = RecoveredLog((1, 0, 2), INITIAL_ENTRY_ID, [Entry(1, EntryKind.COMMAND, b"split")])
    early = Frame(LINK, FrameKind.RAFT, (encode_raft_row(7, 1, 2, Append(4, EntryId(1, 1), (), 1)),))
    node = Node(frames=[early], g7=RecoveredLog((4, 1, 1), INITIAL_ENTRY_ID, entries), **{f"g{GROUP}": left})
    assert 7 not in node.host.replicas.by_group, "only its split knows what it is"
    parent = node.host.replicas.by_group[GROUP]
    node.host.replicas.apply_split(parent, StartGroup(7, 0, encode_configuration(TWO), b"echo"))
    made = node.host.replicas.by_group[7]
    assert made.machine is not None
    assert (made.raft.term, made.raft.vote, made.raft.last_entry_id) == (4, 1, last)


def test_who_has_the_log_of_a_right_side_knows_that_its_split_is_committed():
    node = Node()
    node.append(INITIAL_ENTRY_ID, Entry(1, EntryKind.COMMAND, b"split"), commit=2)
    parent = node.host.replicas.by_group[GROUP]
    node.host.replicas.apply_split(parent, StartGroup(7, 0, encode_configuration(TWO), b"echo"))
    persisted = {each.group_id: each for each in node.step().record.groups}
    assert (persisted[7].base, persisted[GROUP].hard_state) == (INITIAL_ENTRY_ID, (1, 0, 2))


def led(node: Node) -> Any:
    """The group, led by this node; its other member learns."""
    group = node.host.replicas.by_group[GROUP]
    group.raft.configuration = Configuration(1, 3, (Member(2, 2),))
    node.host.schedule(group)
    group.raft.step(Campaign())
    elected = node.step().record
    first = node.step(LogSynced(elected.sequence)).record
    if first is not None:
        node.step(LogSynced(first.sequence))
    assert group.leader_term
    group.pending().node_by_replica[1] = 1
    return group


def dump(node: Node, group: Any, mark: bytes, chunks: list[bytes]) -> Any:
    """What the node does when the rows for a snapshot are there."""
    node.host.snapshots.queue_snapshot(group, 1)
    return node.step(
        SnapshotExported(
            node.host.snapshots._last_export_id, 1, encode_replica_state(2, TWO, mark, INITIAL_ENTRY_ID), chunks
        )
    )


def pieces(effects: Any) -> list[int]:
    return [payload[3] for _, kind, payload in effects.sends if kind == FrameKind.SNAPSHOT]


def test_a_snapshot_whose_mark_has_another_span_is_not_sent():
    node = Node()
    group = led(node)
    assert pieces(dump(node, group, b"echo", [b"rows"])) == [0, -2]
    assert pieces(dump(node, group, b"before the split", [b"rows"])) == []


def test_the_only_voter_leads_from_the_first_step():
    alone = Configuration(1, 2, (Member(2, 2),))
    node = Node(mark=(1, encode_replica_state(2, alone, b"echo", INITIAL_ENTRY_ID)))
    assert node.host.replicas.by_group[GROUP].raft.leader_state is not None


def test_a_leader_does_what_is_due_when_it_is_touched_and_an_election_waits_for_its_turn():
    """Many may be due before it, and its followers would ask why they hear nothing."""
    leader, follower = Node(), Node()
    for group, moves in ((led(leader), True), (follower.host.replicas.by_group[GROUP], False)):
        group.store.now = group.raft.deadline = 1.0
        group.store.schedule(group)
        assert (group.raft.deadline > 1.0) is moves


def test_a_large_snapshot_waits_for_its_followers_node():
    node = Node()
    effects = dump(node, led(node), b"echo", [b"rows"] * 5)
    for sent in ([0, 1], [2, 3]):
        assert pieces(effects) == sent
        ((_, kind, ((copy, *_),)),) = effects.sends[len(sent) :]
        assert kind == FrameKind.REQUESTS, "its answer says that all before it has come"
        effects = node.step(Frame(LINK, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))
    assert pieces(effects) == [4, -6]


def test_a_large_snapshot_ends_with_the_leadership():
    node = Node()
    group = led(node)
    ((_, _, ((copy, *_),)),) = dump(node, group, b"echo", [b"rows"] * 5).sends[2:]
    node.step(
        Frame(LINK, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, Append(group.raft.term + 1, EntryId(1, 1), (), 1)),))
    )
    effects = node.step(Frame(LINK, FrameKind.REPLIES, ((copy, encode(NotLeader(GROUP, 2))),)))
    assert pieces(effects) == []


def test_a_large_snapshot_ends_with_its_link():
    node = Node()
    group = led(node)
    dump(node, group, b"echo", [b"rows"] * 5)
    group.raft.leader_state.set_configuration(TWO, 1)
    standing = group.raft.leader_state.progress_of(1)
    standing.state = ProgressState.SNAPSHOT
    node.step(Disconnected(LINK, 1))
    assert standing.state is ProgressState.PROBE, "the next heartbeat's answer has the log tried again"


def test_who_does_not_lead_names_who_may_and_where():
    node = Node()
    node.append(EntryId(1, 1))
    ask = encode(GroupNotFound(1))  # no request at all: refused by the group as such
    rows = ((1, GROUP, 1, encode_put()), (2, 0, 0, encode_put()), (3, 9, 0, encode_put()))
    assert answers(node.step(Frame(7, FrameKind.REQUESTS, rows))) == [
        NotLeader(GROUP, 1, "n1:1"), NotLeader(0, 1, "n1:1"), GroupNotFound(9),
    ]  # fmt: skip
    assert "is not a request" in answers(node.step(Frame(7, FrameKind.REQUESTS, ((4, GROUP, 1, ask),))))[0].reason


def test_a_frame_without_sense_closes_its_link_and_nothing_of_it_acts():
    node = Node()
    effects = node.step(Frame(7, FrameKind.REQUESTS, ((1, GROUP, 1, encode_put()), (2, GROUP, 1, b"\xff"))))
    assert effects.disconnects == [7]
    assert not effects.sends
    assert node.step(Frame(7, FrameKind.RAFT, ())).disconnects == [7], "a client speaks no Raft"


def encode_put() -> bytes:
    from argosy.txn.requests.read import ReadRequest

    return encode(ReadRequest((b"\x10a",), 1 << 16))


def test_a_node_says_who_holds_group_0_and_a_client_does_not():
    """A client may not have asked for long."""
    node, known = Node(), ((3, "n3:1"),)
    node.step(Connected(LINK + 1, Hello(PeerRole.CLIENT, b"c" * 16, 0, 0, "", ((1, "n1:1"),))))
    node.step(Connected(LINK + 2, Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", known)))
    assert node.host.hooks.routes.learned[-1] == known
    assert ((1, "n1:1"),) not in node.host.hooks.routes.learned
