"""The way of a snapshot: dump, chunks, offer, restore (Raft paper section 7).

Owns what is under way of snapshots, out of this node and into it. Does not own replicas (replicas.py) nor when a
follower needs one: the core says so. Read next: node/storage/state/store.py.
"""

from collections import defaultdict, deque
from dataclasses import dataclass, field

from argosy.node.base.config import (
    CONCURRENT_SNAPSHOTS_MAX,
    EXPORT_RETRY_SECONDS,
    PD_GROUP_ID,
    SNAPSHOT_CHUNK_TIMEOUT_SECONDS,
    SNAPSHOT_CHUNKS_IN_FLIGHT,
    SNAPSHOT_POLL_SECONDS,
)
from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.events import SnapshotExported
from argosy.node.protocol.messages import GetProgress
from argosy.node.protocol.ports import StateStorePort, StoreHooks
from argosy.node.protocol.replica_state import decode_replica_state, encode_replica_state
from argosy.node.protocol.state_machine import StateMachine
from argosy.node.raft.messages import (
    Configuration,
    EntryId,
    Role,
    SnapshotApplied,
    SnapshotOffer,
    SnapshotRejected,
    SnapshotSent,
)
from argosy.node.raft.progress import ProgressState
from argosy.node.replica.context import PeerConnections, StoreContext
from argosy.node.replica.lifecycle import ReplicaManager, initialized_replicas
from argosy.node.replica.replica import Replica


@dataclass(eq=False, slots=True)
class _OutgoingSnapshot:
    """A snapshot that a follower needs, as the core asked for it in this term."""

    replica: Replica
    term: int
    follower: int
    node: int  # the follower's
    span: tuple[bytes, bytes] = (b"", b"")  # whose rows are dumped


@dataclass(slots=True)
class _IncomingSnapshot:
    """A snapshot on its way in: chunks in order, then the mark, which stays empty unless all of them have come."""

    source: int
    index: int
    last_chunk_at: float  # when something of it came last
    chunks: list[bytes] = field(default_factory=list)
    replica_state: bytes = b""


class SnapshotManager:
    """The snapshots of one node that are under way.

    1. Two replicas on one node never overlap: a snapshot whose span another machine here holds is not taken, unless
       it holds all that this one was merged into: then the one goes in the same commit (traps 15).
    2. A snapshot is restored whole or not at all. Some of its chunks may be missed: an earlier one was being
       restored as they came, or its offer came twice. So each says of which index it is, and the mark's place is
       -1 - the number of chunks before it.
    3. A large one never fills a link, nor holds up for long what else goes by it: the next chunks leave when the
       follower's node has answered a question that left after those before them.
    4. Few are under way to one node at once: if it comes back it may need those of all its ranges, and holds what has
       come. No other node waits for that: on a full disk nothing becomes durable for as long as it is full.
    """

    def __init__(
        self,
        store: StoreContext,
        peers: PeerConnections,
        replicas: ReplicaManager,
        state: StateStorePort,
        assembly: StoreHooks,
    ) -> None:
        self._store = store
        self._peers = peers
        self._assembly = assembly
        self._replicas = replicas
        self._state = state
        self._exports: dict[int, _OutgoingSnapshot] = {}  # by ticket
        self._queued: defaultdict[int, deque[_OutgoingSnapshot]] = defaultdict(deque)  # by node
        self._active_nodes: list[int] = []  # the node of each that is under way
        self._last_export_id = 0
        self._incoming: dict[int, _IncomingSnapshot] = {}
        self._restoring: dict[int, tuple[EntryId, Configuration, list[int]]] = {}

    def queue_snapshot(self, replica: Replica, follower: int) -> None:
        """A follower needs a snapshot: dump the span, aside, when its turn has come."""
        outgoing = _OutgoingSnapshot(replica, replica.raft.term, follower, replica.node_of(follower))
        if replica.group_id == PD_GROUP_ID:
            self._queued[outgoing.node].appendleft(outgoing)
        else:
            self._queued[outgoing.node].append(outgoing)
        self._start_queued(outgoing.node)

    def _start_queued(self, node: int) -> None:
        """Begin those for a node whose turn it is; group 0 waits for nobody."""
        queue, store = self._queued[node], self._store
        while queue and (
            self._active_nodes.count(node) < CONCURRENT_SNAPSHOTS_MAX or queue[0].replica.group_id == PD_GROUP_ID
        ):
            outgoing = queue.popleft()
            replica = outgoing.replica
            if store.settings.leases and not replica.raft.support.is_supported_by(node, store.now):
                self._report_sent(outgoing, None)  # others would wait for its silence
            elif self._is_still_leader(outgoing):
                assert replica.machine is not None, "a leader has a machine"
                self._active_nodes.append(node)
                self._last_export_id += 1
                self._exports[self._last_export_id] = outgoing
                outgoing.span = replica.machine.span()
                self._state.export_snapshot(self._last_export_id, replica.group_id, *outgoing.span)
        if not queue:
            del self._queued[node]

    def on_exported(self, event: SnapshotExported) -> None:
        """The rows are there: send them, then let the core offer them."""
        self._store.start_task(self._send_exported(self._exports.pop(event.export_id), event))

    def _send_exported(self, outgoing: _OutgoingSnapshot, export: SnapshotExported) -> Coro[None]:
        """Without a mark there was no room for the rows."""
        if not export.replica_state:
            yield Sleep(EXPORT_RETRY_SECONDS)
        base = (
            self._snapshot_base(outgoing, export) if export.replica_state and self._is_still_leader(outgoing) else None
        )
        if base is None:
            self._report_sent(outgoing, None)
        else:
            yield from self._send_chunks(outgoing, base, export)
        self._active_nodes.remove(outgoing.node)
        self._start_queued(outgoing.node)

    def _snapshot_base(self, outgoing: _OutgoingSnapshot, export: SnapshotExported) -> EntryId | None:
        """Where the rows stand; None if they cannot be used, as where the log does not go on from there any more."""
        term, machine = outgoing.replica.raft.log.term(export.index), outgoing.replica.machine
        if term is None:
            return None  # first of all: at 0 the mark is still that of the empty replica which a split has made whole
        assert machine is not None, "a leader has a machine"
        if machine.span_of_state(decode_replica_state(export.replica_state)[2]) != outgoing.span:
            return None  # a split stands between the mark and the span that was asked for: begin anew
        return EntryId(export.index, term)

    def _send_chunks(self, outgoing: _OutgoingSnapshot, base: EntryId, export: SnapshotExported) -> Coro[None]:
        """Each chunk is read when its turn has come: together they may be larger than memory. The follower holds all of
        them until they are durable there, which is waited for."""
        replica, node, outbox = outgoing.replica, outgoing.node, self._peers
        ok, last = True, len(export.chunks)
        for count in range(last + 1):
            if count and count % SNAPSHOT_CHUNKS_IN_FLIGHT == 0:
                reply = yield Send(node, replica.group_id, 0, GetProgress(), SNAPSHOT_CHUNK_TIMEOUT_SECONDS)
                ok = reply is not None and self._is_still_leader(outgoing)  # a later leadership sends one of its own
            position, chunk = (count, export.chunks[count]) if count < last else (-1 - last, export.replica_state)
            row = (replica.group_id, replica.replica_id, outgoing.follower, position, chunk, base.index)
            if not (ok and outbox.send_snapshot_chunk(node, row)):
                self._report_sent(outgoing, None)
                return
        self._report_sent(outgoing, base)
        while last > 1 and reply is not None and self._is_unacknowledged(outgoing):
            yield Sleep(SNAPSHOT_POLL_SECONDS)
            reply = yield Send(node, replica.group_id, 0, GetProgress(), SNAPSHOT_CHUNK_TIMEOUT_SECONDS)

    def _is_unacknowledged(self, outgoing: _OutgoingSnapshot) -> bool:
        """Whether a follower has yet to say that it holds what it was offered, or that it needs another snapshot.

        Without a link to it others may answer in its place (node/raftstore/proxy.py), and what it held on the way is gone.
        """
        leader_state = (
            outgoing.replica.raft.leader_state
            if self._is_still_leader(outgoing) and outgoing.node in self._peers.connection_by_node
            else None
        )
        progress = None if leader_state is None else leader_state.progress_of(outgoing.follower)
        return progress is not None and progress.state is ProgressState.PROBE

    def _report_sent(self, outgoing: _OutgoingSnapshot, base: EntryId | None) -> None:
        """Tell the core, if it still leads as it did when it asked: the snapshot is on its way, or (None) is not."""
        if self._is_still_leader(outgoing):
            self._store.schedule(outgoing.replica)
            outgoing.replica.raft.step(SnapshotSent(outgoing.follower, base))

    def _is_still_leader(self, outgoing: _OutgoingSnapshot) -> bool:
        raft = outgoing.replica.raft
        return self._replicas.contains(outgoing.replica) and raft.role == Role.LEADER and raft.term == outgoing.term

    def handle_chunk(self, row: tuple[int, int, int, int, bytes, int]) -> None:
        """A chunk of rows, or (place < 0) the mark that ends them."""
        group_id, source, target, position, chunk, index = row
        replica = self._replicas.by_group.get(group_id)
        if replica is None or replica.replica_id != target or replica.restoring:
            return
        incoming = self._incoming.get(group_id)
        if position == 0 or position == -1:  # the first of all, or all there is
            incoming = self._incoming[group_id] = _IncomingSnapshot(source, index, self._store.now)
            self._store.start_task(self._expire_incoming(group_id, incoming))
        if incoming is None or (incoming.source, incoming.index) != (source, index):
            return
        incoming.last_chunk_at = self._store.now
        if position == -1 - len(incoming.chunks):
            incoming.replica_state = chunk
        elif position == len(incoming.chunks):
            incoming.chunks.append(chunk)

    def _expire_incoming(self, group_id: int, incoming: _IncomingSnapshot) -> Coro[None]:
        """What is never offered is not kept for ever."""
        while self._incoming.get(group_id) is incoming:
            remaining = incoming.last_chunk_at + SNAPSHOT_CHUNK_TIMEOUT_SECONDS - self._store.now
            if remaining <= 0:
                del self._incoming[group_id]
            else:
                yield Sleep(remaining)

    def handle_offer(self, replica: Replica, offer: SnapshotOffer) -> None:
        """Restore what has come, unless another replica's span would overlap (traps 15)."""
        base, group_id = offer.base, replica.group_id
        incoming = self._incoming.pop(group_id, None)
        if incoming is None or not incoming.replica_state or incoming.index != base.index:
            # the chunks went by another link than the offer, and were lost with it
            replica.raft.step(SnapshotRejected())
            return
        _, configuration, machine_state, _ = decode_replica_state(incoming.replica_state)
        state_machine = self._assembly.create_machine(group_id, machine_state, self._state)
        first, last = state_machine.span()
        others = [
            pair
            for pair in initialized_replicas(self._replicas.by_group)
            if pair[0] is not replica and _overlaps(first, last, pair[1])
        ]
        if not all(state_machine.has_absorbed(other) for _, other in others):
            replica.raft.step(SnapshotRejected())
            return
        removed = [(each.group_id, self._replicas.detach(each, each.replica_id)) for each, _ in others]
        replica.restoring = True
        self._restoring[group_id] = (base, configuration, [other for other, _ in removed])
        # it counts its moves anew: whatever it says next is to be stored
        replica.machine, replica.saved_configuration = state_machine, None
        replica_state = encode_replica_state(replica.replica_id, configuration, machine_state, base)
        self._state.restore(group_id, base.index, replica_state, first, last, incoming.chunks, removed)

    def on_restored(self, group_id: int) -> None:
        """The snapshot is durable: the machine begins from it, and the log after it."""
        replica = self._replicas.by_group.get(group_id)
        if group_id not in self._restoring:
            return
        base, configuration, removed = self._restoring.pop(group_id)
        for other in removed:
            self._replicas.on_state_flushed(other, 0)
        if replica is None:
            return
        replica.restoring = False
        replica.flushed_index = base.index
        replica.configuration = configuration
        assert replica.machine is not None, "set when the offer was taken"
        replica.machine.configuration = configuration
        replica.machine.restore(replica.machine.encode_state())
        self._store.schedule(replica)
        replica.raft.step(SnapshotApplied(base, configuration))


def _overlaps(first: bytes, last: bytes, other: StateMachine) -> bool:
    start, end = other.span()
    return first < end and start < last
