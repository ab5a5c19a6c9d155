"""One store in a group of two, with disks that the test controls: nothing is acknowledged or deleted too early."""

from typing import Any

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import NodeSettings
from argosy.node.protocol.events import (
    TOMBSTONE_INDEX,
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
from argosy.node.raft.progress import Progress, ProgressState
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore

TWO_VOTERS = Configuration(1, 3, (Member(1, 1), Member(2, 2)))
GROUP, CONN_ID = 5, 11


class EchoMachine:
    """A state machine that accepts every command."""

    configuration = TWO_VOTERS
    frozen_merge_id = 0
    membership_locked = False
    may_have_tasks = False

    def __init__(self, group_id: int, machine_state: bytes, view: Any) -> None:
        self._state = machine_state

    def encode_state(self) -> bytes:
        return self._state

    def span(self) -> tuple[bytes, bytes]:
        return self.span_of_state(self._state)

    def span_of_state(self, machine_state: bytes) -> tuple[bytes, bytes]:
        return b"\x01", b"\x02" if machine_state == b"echo" else b"\x03"

    def restore(self, machine_state: bytes) -> None:
        self._state = machine_state

    def has_absorbed(self, other: Any) -> bool:
        return False

    def admit(self, request: Any, now: float) -> Proposal:
        return Proposal(b"")

    def apply(self, body: bytes, request: Any) -> ApplyResult:
        return ApplyResult(Done())

    def read(self, request: Any, now: float) -> Answer:
        return Answer(Done())

    def on_become_leader(self, term: int, previous_term: int) -> None: ...

    def on_step_down(self) -> None: ...

    def background_tasks(self, now: float) -> tuple[()]:
        return ()


class FakeRoutes:
    def address(self, node: int) -> str | None:
        return f"n{node}:1"

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        return ((1, "n1:1"),)

    def __init__(self) -> None:
        self.learned: list[Any] = []

    def update_pd_nodes(self, nodes: Any) -> None:
        self.learned.append(nodes)


class Node:
    """Node 2, connected to the leader's node by `CONN_ID`. Its `step` keeps the time at 0."""

    def __init__(
        self,
        leases: bool = False,
        settings: NodeSettings | None = None,
        replica_state: Any = None,
        frames=(),
        other_states=(),
        **logs: RecoveredLog,
    ) -> None:
        disk = SimDisk()
        disk.logs.update({int(group_id[1:]): log for group_id, log in logs.items()})
        disk.replica_states.update(other_states)
        disk.replica_states[GROUP] = replica_state or (
            1,
            encode_replica_state(2, TWO_VOTERS, b"echo", INITIAL_ENTRY_ID),
        )
        schedule_io = lambda seconds, operation: None  # noqa: E731  (The test reports disk completions itself.)
        self.state = MemoryStateStore(disk, schedule_io, lambda: 0.0)
        hooks = StoreHooks(EchoMachine, {}, lambda count: iter(()), lambda count: None, FakeRoutes())  # type: ignore[arg-type]
        log_store = MemoryLogStore(disk, schedule_io, lambda: 0.0)
        identity = NodeIdentity(b"c" * 16, 2, 1, "n2:1")
        self.store = Store(
            identity, log_store, self.state, hooks, lambda: 0.5, settings or NodeSettings(leases=leases), 0.0
        )
        self.first = self.step(Connected(CONN_ID, Hello(PeerRole.NODE, b"c" * 16, 1, 1, "n1:1", ())), *frames)

    def step(self, *events: Any) -> Any:
        return self.store.step(0.0, events)

    def append(self, base: EntryId, *entries: Entry, commit: int = 1) -> Any:
        return self.step(
            Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, Append(1, base, entries, commit)),))
        )


def sent_raft_messages(effects: Any) -> list[Any]:
    return [decode_raft_row(row)[3] for _, kind, rows in effects.sends if kind == FrameKind.RAFT for row in rows]


def sent_replies(effects: Any) -> list[Any]:
    return [decode(body) for _, kind, rows in effects.sends if kind == FrameKind.REPLIES for _, body in rows]


def test_stalled_disk_is_reported_until_it_responds():
    node = Node()
    node.step(LogSynced(node.first.record.sequence))
    node.store.step(9.0, ())
    assert node.store.write_stall_reason() == "", "no write is in flight"
    record = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x")).record
    node.store.step(2.9, ())
    assert node.store.write_stall_reason() == ""
    node.store.step(4.0, ())
    assert node.store.write_stall_reason() == "node 2 takes no writes: its disk has not responded for 4 s"
    node.step(LogSynced(record.sequence))
    assert node.store.write_stall_reason() == ""


def test_append_is_acknowledged_only_after_sync():
    node = Node()
    effects = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    assert effects.record is not None
    assert not sent_raft_messages(effects)
    duplicate = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    assert not sent_raft_messages(duplicate), "a duplicate needs no record, but waits for the original's record"
    assert AppendReply(1, 2) in sent_raft_messages(node.step(LogSynced(effects.record.sequence)))


def test_leader_missing_from_configuration_is_answered_on_its_connection():
    node = Node()
    append = Append(1, EntryId(1, 1), (Entry(1, EntryKind.COMMAND, b"x"),), 1)
    effects = node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 9, 2, append),)))
    sends = node.step(LogSynced(effects.record.sequence)).sends
    assert [(kind, decode_raft_row(rows[0])[2]) for conn_id, kind, rows in sends if conn_id == CONN_ID] == [
        (FrameKind.RAFT, 9)
    ]


def test_entry_is_applied_only_after_local_sync():
    node = Node()
    effects = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"), commit=2)
    raft = node.store.replicas.by_group[GROUP].raft
    assert (raft.commit, raft.applied) == (2, 1)
    node.step(LogSynced(effects.record.sequence))
    assert raft.applied == 2


def test_log_record_is_issued_before_deferred_apply():
    node = Node(settings=NodeSettings(leases=False, deferred_apply_bytes=0))
    raft = node.store.replicas.by_group[GROUP].raft
    first = node.append(EntryId(1, 1), Entry(1, EntryKind.COMMAND, b"x"))
    node.step(LogSynced(first.record.sequence))
    second = node.append(EntryId(2, 1), Entry(1, EntryKind.COMMAND, b"y"), commit=2)
    assert second.record is not None
    assert (raft.commit, raft.applied) == (2, 1)
    assert node.store.wake_at <= 0.0, "the deferred apply is due immediately"
    node.step()
    assert raft.applied == 2
    assert node.store.wake_at > 0.0
    node.step(LogSynced(second.record.sequence))
    assert node.append(EntryId(3, 1), commit=3).record is None
    assert raft.applied == 3, "a step without a log record does not defer the apply"


def test_log_is_deleted_only_after_tombstone_is_durable():
    node = Node()
    node.store.replicas.remove(GROUP, 2)
    assert node.step().record is None
    assert node.step(StateFlushed(((GROUP, 1),))).record is None, "an earlier batch of the group is not the tombstone"
    assert node.step(StateFlushed(((GROUP, 0),))).record is None, "nor is the creation of an uninitialized replica"
    record = node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),))).record
    assert [(each.group_id, each.destroyed) for each in record.groups] == [(GROUP, True)]


def test_late_message_does_not_recreate_removed_replica():
    node = Node()
    node.store.replicas.remove(GROUP, 2)
    record = node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),))).record
    node.step(LogSynced(record.sequence))
    node.append(EntryId(1, 1))
    assert GROUP not in node.store.replicas.by_group
    node.step(frame_for_next_replica())
    assert node.store.replicas.by_group[GROUP].replica_id == 3, "the next replica id is a new member"


def frame_for_next_replica() -> Frame:
    """Return a message for the group's next replica on this node."""
    return Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 3, Append(1, EntryId(1, 1), (), 1)),))


def test_new_replica_waits_for_durable_deletion_of_old_log():
    node = Node()
    node.store.replicas.remove(GROUP, 2)
    record = node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),))).record
    node.step(frame_for_next_replica())
    assert GROUP not in node.store.replicas.by_group, (
        "a crash could leave the new replica's empty state beside the old log"
    )
    node.step(LogSynced(record.sequence - 1))
    node.step(frame_for_next_replica())
    assert GROUP not in node.store.replicas.by_group
    node.step(LogSynced(record.sequence))
    node.step(frame_for_next_replica())
    assert node.store.replicas.by_group[GROUP].replica_id == 3


def test_new_replica_waits_for_log_deletion_after_crash():
    log = RecoveredLog((1, 0, 1), (1, 1), [Entry(1, EntryKind.COMMAND, b"x")])
    node = Node(replica_state=(0, encode_tombstone(3)), g5=log)
    record = node.first.record
    assert [(each.group_id, each.destroyed) for each in record.groups] == [(GROUP, True)]
    node.step(frame_for_next_replica())
    assert GROUP not in node.store.replicas.by_group
    node.step(LogSynced(record.sequence))
    node.step(frame_for_next_replica())
    assert node.store.replicas.by_group[GROUP].replica_id == 3


def test_probe_of_removed_replica_gets_stepped_down():
    node = Node()
    probe = Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 2, ProbeLeader(7)),))
    assert not [each for each in sent_raft_messages(node.step(probe)) if type(each) is SteppedDown], (
        "an existing replica answers for itself"
    )
    node.store.replicas.remove(GROUP, 2)
    assert sent_raft_messages(node.step(probe)) == [SteppedDown(7)], "the tombstone need not be durable"
    later_probe = Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 3, ProbeLeader(7)),))
    assert sent_raft_messages(node.step(later_probe)) == [], "a later replica may be the leader"
    node.step(StateFlushed(((GROUP, TOMBSTONE_INDEX),)))
    assert sent_raft_messages(node.step(probe)) == [SteppedDown(7)]
    unknown_probe = Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(GROUP, 1, 9, ProbeLeader(7)),))
    assert sent_raft_messages(node.step(unknown_probe)) == [], (
        "nothing is known about a replica that was never on this node"
    )


def test_replica_removed_mid_step_stops_support_requests():
    node = Node(leases=True)
    frame_kinds = [kind for _, kind, _ in node.store.step(1.0, ()).sends]
    assert FrameKind.SUPPORT in frame_kinds, "a node that shares a group is asked for support"
    node.store.schedule(node.store.replicas.by_group[GROUP])
    node.store.replicas.remove(GROUP, 2)
    node.store.step(1.0, ())
    assert not node.store.step(2.0, ()).sends


def test_vote_survives_without_durable_replica_state():
    node = Node(g7=RecoveredLog((4, 1, 0)))
    node.step(Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(7, 1, 2, Append(1, EntryId(1, 1), (), 1)),)))
    raft = node.store.replicas.by_group[7].raft
    assert (raft.term, raft.vote) == (4, 1)


@pytest.mark.parametrize(
    ("entries", "last"), [([], INITIAL_ENTRY_ID), ([Entry(4, EntryKind.COMMAND, b"x")], EntryId(2, 4))]
)
def test_replayed_split_restores_right_side_with_its_log(entries, last):
    left = RecoveredLog((1, 0, 2), INITIAL_ENTRY_ID, [Entry(1, EntryKind.COMMAND, b"split")])
    early = Frame(CONN_ID, FrameKind.RAFT, (encode_raft_row(7, 1, 2, Append(4, EntryId(1, 1), (), 1)),))
    node = Node(frames=[early], g7=RecoveredLog((4, 1, 1), INITIAL_ENTRY_ID, entries), **{f"g{GROUP}": left})
    assert 7 not in node.store.replicas.by_group, "only the replayed split can recreate the replica"
    parent = node.store.replicas.by_group[GROUP]
    node.store.replicas.apply_split(parent, StartGroup(7, 0, encode_configuration(TWO_VOTERS), b"echo"))
    right = node.store.replicas.by_group[7]
    assert right.machine is not None
    assert (right.raft.term, right.raft.vote, right.raft.last_entry_id) == (4, 1, last)


def test_split_persists_parent_commit_index_with_right_side_log():
    node = Node()
    node.append(INITIAL_ENTRY_ID, Entry(1, EntryKind.COMMAND, b"split"), commit=2)
    parent = node.store.replicas.by_group[GROUP]
    node.store.replicas.apply_split(parent, StartGroup(7, 0, encode_configuration(TWO_VOTERS), b"echo"))
    persisted = {each.group_id: each for each in node.step().record.groups}
    assert (persisted[7].base, persisted[GROUP].hard_state) == (INITIAL_ENTRY_ID, (1, 0, 2))


def become_leader(node: Node) -> Any:
    """Make this node the only voter and leader of the group, and return its replica. Node 1 is a follower."""
    replica = node.store.replicas.by_group[GROUP]
    replica.raft.configuration = Configuration(1, 3, (Member(2, 2),))
    node.store.schedule(replica)
    replica.raft.step(Campaign())
    elected = node.step().record
    first = node.step(LogSynced(elected.sequence)).record
    if first is not None:
        node.step(LogSynced(first.sequence))
    assert replica.leader_term
    replica.pending().node_by_replica[1] = 1
    return replica


def await_snapshot(replica: Any, member: Member) -> None:
    """Put a follower into the state in which the Raft core asks for its snapshot."""
    leader = replica.raft.leader_state
    if leader.progress_of(member.replica_id) is None:
        leader.followers += (Progress(member, 1),)
    leader.progress_of(member.replica_id).state = ProgressState.SNAPSHOT


def export_snapshot(node: Node, replica: Any, machine_state: bytes, chunks: list[bytes]) -> Any:
    """Queue a snapshot, complete its export, and return the effects of that step."""
    await_snapshot(replica, Member(1, 1))
    node.store.snapshots.queue_snapshot(replica, 1)
    return node.step(
        SnapshotExported(
            node.store.snapshots._last_export_id,
            1,
            encode_replica_state(2, TWO_VOTERS, machine_state, INITIAL_ENTRY_ID),
            chunks,
        )
    )


def chunk_positions(effects: Any) -> list[int]:
    return [payload[3] for _, kind, payload in effects.sends if kind == FrameKind.SNAPSHOT]


def test_snapshot_with_a_different_span_is_not_sent():
    node = Node()
    replica = become_leader(node)
    assert chunk_positions(export_snapshot(node, replica, b"echo", [b"rows"])) == [0, -2]
    assert chunk_positions(export_snapshot(node, replica, b"before the split", [b"rows"])) == []


def test_sole_voter_leads_from_the_first_step():
    alone = Configuration(1, 2, (Member(2, 2),))
    node = Node(replica_state=(1, encode_replica_state(2, alone, b"echo", INITIAL_ENTRY_ID)))
    assert node.store.replicas.by_group[GROUP].raft.leader_state is not None


def test_schedule_runs_due_leader_tick_but_not_due_election():
    """Many replicas may be due before the leader, and its followers would probe it for the missing heartbeats."""
    leader, follower = Node(), Node()
    for replica, deadline_advances in ((become_leader(leader), True), (follower.store.replicas.by_group[GROUP], False)):
        replica.store.now = replica.raft.deadline = 1.0
        replica.store.schedule(replica)
        assert (replica.raft.deadline > 1.0) is deadline_advances


def test_large_snapshot_is_paced_by_follower_replies():
    node = Node()
    effects = export_snapshot(node, become_leader(node), b"echo", [b"rows"] * 5)
    for sent in ([0, 1], [2, 3]):
        assert chunk_positions(effects) == sent
        ((_, kind, ((request_id, *_),)),) = effects.sends[len(sent) :]
        assert kind == FrameKind.REQUESTS, "the reply confirms that all earlier chunks have arrived"
        effects = node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    assert chunk_positions(effects) == [4, -6]


def test_large_snapshot_stops_on_leadership_loss():
    node = Node()
    replica = become_leader(node)
    ((_, _, ((request_id, *_),)),) = export_snapshot(node, replica, b"echo", [b"rows"] * 5).sends[2:]
    node.step(
        Frame(
            CONN_ID,
            FrameKind.RAFT,
            (encode_raft_row(GROUP, 1, 2, Append(replica.raft.term + 1, EntryId(1, 1), (), 1)),),
        )
    )
    effects = node.step(Frame(CONN_ID, FrameKind.REPLIES, ((request_id, encode(NotLeader(GROUP, 2))),)))
    assert chunk_positions(effects) == []


def test_large_snapshot_fails_on_disconnect():
    node = Node()
    replica = become_leader(node)
    export_snapshot(node, replica, b"echo", [b"rows"] * 5)
    replica.raft.leader_state.set_configuration(TWO_VOTERS, 1)
    progress = replica.raft.leader_state.progress_of(1)
    progress.state = ProgressState.SNAPSHOT
    node.step(Disconnected(CONN_ID, 1))
    assert progress.state is ProgressState.PROBE, "the leader probes the log again after the next heartbeat reply"


def test_non_leader_redirects_with_node_and_address():
    node = Node()
    node.append(EntryId(1, 1))
    non_request = encode(GroupNotFound(1))  # This is not a request, so the replica refuses it.
    rows = ((1, GROUP, 1, encode_read()), (2, 0, 0, encode_read()), (3, 9, 0, encode_read()))
    assert sent_replies(node.step(Frame(7, FrameKind.REQUESTS, rows))) == [
        NotLeader(GROUP, 1, "n1:1"), NotLeader(0, 1, "n1:1"), GroupNotFound(9),
    ]  # fmt: skip
    assert (
        "is not a request"
        in sent_replies(node.step(Frame(7, FrameKind.REQUESTS, ((4, GROUP, 1, non_request),))))[0].reason
    )


def test_malformed_frame_closes_connection_without_effect():
    node = Node()
    effects = node.step(Frame(7, FrameKind.REQUESTS, ((1, GROUP, 1, encode_read()), (2, GROUP, 1, b"\xff"))))
    assert effects.disconnects == [7]
    assert not effects.sends
    assert node.step(Frame(7, FrameKind.RAFT, ())).disconnects == [7], "a client may not send Raft messages"


def test_invalid_request_is_refused_and_its_connection_stays_open():
    from argosy.txn.requests.read import ReadRequest

    node = Node()
    effects = node.step(Frame(7, FrameKind.REQUESTS, ((1, GROUP, 1, encode(ReadRequest((), 1))),)))
    assert not effects.disconnects
    assert sent_replies(effects)[0].reason.startswith("invalid ReadRequest message: a read needs 1 to")


def encode_read() -> bytes:
    from argosy.txn.requests.read import ReadRequest

    return encode(ReadRequest((b"\x10a",), 1 << 16))


def test_pd_addresses_are_learned_from_nodes_but_not_clients():
    """A client's list may be long out of date."""
    node, known = Node(), ((3, "n3:1"),)
    node.step(Connected(CONN_ID + 1, Hello(PeerRole.CLIENT, b"c" * 16, 0, 0, "", ((1, "n1:1"),))))
    node.step(Connected(CONN_ID + 2, Hello(PeerRole.NODE, b"c" * 16, 3, 1, "n3:1", known)))
    assert node.store.hooks.routes.learned[-1] == known
    assert ((1, "n1:1"),) not in node.store.hooks.routes.learned
