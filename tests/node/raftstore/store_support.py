"""The helpers that test_store.py shares with other tests."""

from math import inf
from typing import Any

from argosy.node.base.codec import decode
from argosy.node.base.config import NodeSettings
from argosy.node.protocol.events import (
    Connected,
    Frame,
    FrameKind,
    Hello,
    LogSynced,
    PeerRole,
    RecoveredLog,
    SnapshotExported,
)
from argosy.node.protocol.messages import Done
from argosy.node.protocol.ports import NodeIdentity, StoreHooks
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal
from argosy.node.raft.messages import (
    Append,
    Campaign,
    Configuration,
    Entry,
    EntryId,
    Member,
)
from argosy.node.raft.progress import Progress, ProgressState
from argosy.node.raft.rows import decode_row, encode_row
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
    size = 0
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

    def on_become_leader(self, term: int) -> None: ...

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

    def incarnations(self, addresses: Any) -> tuple[()]:
        return ()

    def learn_addresses(self, addresses: Any, incarnations: Any) -> None:
        pass

    def update_pd_nodes(self, nodes: Any, incarnations: Any) -> None:
        self.learned.append(nodes)


class Node:
    """Node 2, connected to the leader's node by `CONN_ID`. Its `step` keeps the time at 0."""

    def __init__(
        self,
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
        self.store = Store(identity, log_store, self.state, hooks, lambda: 0.5, settings or NodeSettings(), 0.0)
        self.first = self.step(Connected(CONN_ID, Hello(PeerRole.NODE, b"c" * 16, 1, 1, "n1:1", ())), *frames)

    def step(self, *events: Any) -> Any:
        return self.store.step(0.0, events)

    def append(self, base: EntryId, *entries: Entry, commit: int = 1) -> Any:
        return self.step(Frame(CONN_ID, FrameKind.RAFT, (encode_row(GROUP, 1, 2, Append(1, base, entries, commit)),)))


def sent_raft_messages(effects: Any) -> list[Any]:
    return [decode_row(row) for _, kind, rows in effects.sends if kind == FrameKind.RAFT for row in rows]


def sent_replies(effects: Any) -> list[Any]:
    return [decode(body) for _, kind, rows in effects.sends if kind == FrameKind.REPLIES for _, body in rows]


def become_leader(node: Node, live: tuple[int, ...] = (1,)) -> Any:
    """Make this node the only voter and leader of the group, and return its replica. Node 1 is a follower."""
    replica = node.store.replicas.by_group[GROUP]
    replica.raft.configuration = Configuration(1, 3, (Member(2, 2),))
    replica.raft.grace_until = 0.0
    for each in live:
        node.store.liveness.table.record_grant(each, 1, inf)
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
