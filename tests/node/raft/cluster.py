"""An in-process cluster of Raft cores, shared by the golden scripts and the random tests.

The network can delay, lose and reorder messages, and disks can be paused. Faults happen only on request, and time is
simulated. Every step checks the properties that must hold in any schedule:

- Election safety, leader completeness and state machine safety (paper figure 3).
- Votes and acknowledgements are sent only after their disk write.
- A leader sends only a commit index that it has applied (rule M2).
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf
from typing import Any

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import EMPTY_CONFIGURATION, decode_configuration, node_of
from argosy.node.raft.messages import Configuration, Entry, EntryId, HardState, Member
from tests.node.raft.single_replica import Ready, receive, take_work

INITIAL_HARD_STATE = HardState(0, 0, 0)
LOG_START = EntryId(0, 0)
NODE_ID_MAX = 30


@dataclass
class FakeDisk:
    """The data that survives a restart: the log store's contents, and the state machine as of `applied`."""

    hard_state: HardState = INITIAL_HARD_STATE
    base: EntryId = LOG_START
    entries: list[Entry] = field(default_factory=list)
    applied: int = 0
    rows: list[bytes] = field(default_factory=list)
    configuration: Configuration = EMPTY_CONFIGURATION
    restored: EntryId = LOG_START  # The position of the last applied snapshot.

    def rebase(self) -> None:
        """Restart the log at the last applied snapshot, unless the log holds that entry. This runs at startup."""
        index, term = self.restored
        position = index - self.base.index - 1
        if index > self.base.index and (position >= len(self.entries) or self.entries[position].term != term):
            self.base, self.entries = self.restored, []

    def write(self, ready: Ready) -> None:
        """Make the log changes and the hard state of a Ready durable, atomically."""
        if ready.base is not None:
            self.base, self.entries = ready.base, []
        if ready.entries:
            position = ready.first_index - self.base.index - 1
            assert 0 <= position <= len(self.entries), "the log must have no gaps"
            self.entries[position:] = ready.entries
        if ready.hard_state is not None:
            assert ready.hard_state.term >= self.hard_state.term, "the term must not decrease"
            self.hard_state = ready.hard_state

    def last_index(self) -> int:
        return self.base.index + len(self.entries)


class RaftNode:
    """A replica with its disk and state machine. `disk_paused` delays writes and the messages that wait for them."""

    def __init__(self, replica_id: int) -> None:
        self.replica_id = replica_id
        self.disk = FakeDisk()
        self.disk_paused = False
        self.pending_writes: list[tuple[Ready, EntryId]] = []
        self.raft: Raft = None  # type: ignore[assignment]  # The cluster calls `start` immediately.
        self.rows: list[bytes] = []
        self.configuration = EMPTY_CONFIGURATION

    def start(self, settings: RaftSettings, rng: Callable[[], float], now: float) -> None:
        """Start the replica from the contents of its disk."""
        disk = self.disk
        disk.rebase()
        self.pending_writes = []
        self.rows = list(disk.rows)
        self.configuration = disk.configuration
        self.raft = Raft(
            self.replica_id,
            disk.configuration,
            disk.hard_state,
            disk.base,
            disk.entries,
            disk.applied,
            settings,
            rng,
            now,
        )


class RaftCluster:
    """Replicas 1 to n, each on the node with the same id. Messages wait in `queue` until they are delivered."""

    node_class = RaftNode

    def __init__(
        self,
        voters: int = 3,
        learners: int = 0,
        settings: RaftSettings = RaftSettings(),  # noqa: B008  # The settings are frozen.
        rng: Callable[[], float] | None = None,
    ) -> None:
        self.settings = settings
        self.rng = rng
        self.now = 0.0
        self.queue: list[tuple[int, int, Any]] = []
        self.cuts: set[tuple[int, int]] = set()
        self.nodes: dict[int, RaftNode] = {}
        self.observe: Callable[[str], None] = lambda line: None
        self.leaders: dict[int, int] = {}  # Maps a term to its leader.
        self.committed: dict[int, Entry] = {}
        self.snapshots: dict[EntryId, tuple[list[bytes], Configuration]] = {}
        # Maps a read token to the highest index that was committed when the read started.
        self.read_min_indexes: dict[int, int] = {}
        members = [Member(each, each) for each in range(1, voters + learners + 1)]
        configuration = Configuration(1, len(members) + 1, tuple(members[:voters]), (), tuple(members[voters:]))
        for member in members:
            self.add(member.replica_id, configuration)

    def add(self, replica_id: int, configuration: Configuration = EMPTY_CONFIGURATION) -> RaftNode:
        """Add and start a replica with an empty disk."""
        node = self.nodes[replica_id] = self.node_class(replica_id)
        node.disk.configuration = configuration
        self._start(node)
        return node

    def _start(self, node: RaftNode) -> None:
        node.start(self.settings, self._rng_for(node.replica_id), self.now)

    def _rng_for(self, replica_id: int) -> Callable[[], float]:
        """Return a replica's random source. Without `rng`, election timers expire in the order of the replica ids."""
        return self.rng or (lambda: min(0.9, replica_id / 5))

    # -- steps -----------------------------------------------------------------------------------------------------

    def step(self, replica_id: int, event: Any) -> None:
        """Step one input into a replica, and process the resulting work."""
        node = self.nodes[replica_id]
        refusal = node.raft.step(event)
        if refusal is not None:
            self.observe(f"n{replica_id}@{node.raft.term} refused: {refusal}")
        self.process_ready(node)

    def process_ready(self, node: RaftNode) -> None:
        """Handle a core's Readys until it has no more work."""
        self._check_leader(node)
        while (ready := take_work(node.raft)) is not None:
            self._trace_ready(node, ready)
            self._handle_ready(node, ready)
            self._check_leader(node)

    def _handle_ready(self, node: RaftNode, ready: Ready) -> None:
        raft = node.raft
        if ready.hard_state or ready.entries or ready.base or ready.messages_after_append:
            node.pending_writes.append((ready, raft.last_entry_id))
        for target, message in ready.messages:
            self.send(node, target, message)
        if ready.committed:
            self._apply(node, ready.first_committed_index, ready.committed)
        for token, index in ready.read_states:
            assert index <= raft.applied, "a read must not be released before its index is applied"
            assert index >= self.read_min_indexes.get(token, 0), (
                "a read must see everything that was committed before it started"
            )
        for follower in ready.snapshot_targets:
            self._snapshot(node, follower)
        if ready.snapshot is not None:
            self._restore(node, ready.snapshot)
        if not node.disk_paused:
            self.sync(node)

    def sync(self, node: RaftNode) -> None:
        """Complete a node's pending disk writes, and send the messages that waited for them."""
        while node.pending_writes:
            ready, last = node.pending_writes.pop(0)
            node.disk.write(ready)
            for target, message in ready.messages_after_append:
                self._check_after_append(node, target, message)
                self.send(node, target, message)
            node.raft.persisted_to(last.term, last.index)

    def send(self, node: RaftNode, target: int, message: Any) -> None:
        """Queue a message, or drop it if the link is cut."""
        self._check_message(node, message)
        lost = (node.replica_id, target) in self.cuts
        self.observe(f"n{node.replica_id}@{message.term} {'⇥' if lost else '→'} n{target} {message}")
        if not lost:
            self.queue.append((node.replica_id, target, message))

    def deliver(self, position: int = 0) -> None:
        """Deliver one queued message. An unknown target is created as a new replica."""
        source, target, message = self.queue.pop(position)
        if (source, target) in self.cuts:
            self.observe(f"n{source}@{message.term} ⇥ n{target} {message}")
            return
        if target not in self.nodes:
            self.add(target)
        node = self.nodes[target]
        receive(node.raft, source, message)
        self.process_ready(node)

    def deliver_all(self, steps_max: int = 10_000) -> None:
        """Deliver messages in order until the queue is empty."""
        while self.queue:
            self.deliver()
            steps_max -= 1
            assert steps_max, "the replicas never stop sending messages"

    def tick(self, seconds: float, only: tuple[int, ...] = ()) -> None:
        """Advance the time, and tick all replicas or those in `only`."""
        self.now = round(self.now + seconds, 6)
        for replica_id in sorted(self.nodes):
            if not only or replica_id in only:
                self.step(replica_id, m.Tick(self.now))

    def restart(self, replica_id: int) -> None:
        """Crash and restart a replica, which loses its pending disk writes."""
        node = self.nodes[replica_id]
        node.disk_paused = False
        self._start(node)
        self.process_ready(node)

    def compact(self, replica_id: int, index: int) -> None:
        """Make the applied state durable, and drop the log entries up to `index`."""
        node = self.nodes[replica_id]
        assert index <= node.raft.applied == node.disk.base.index + len(node.disk.entries), (
            "the whole log must be applied"
        )
        node.disk.applied, node.disk.rows = node.raft.applied, list(node.rows)
        node.disk.configuration = node.configuration
        term = node.raft.log.term(index)
        assert term is not None
        del node.disk.entries[: index - node.disk.base.index]
        node.disk.base = EntryId(index, term)
        self.step(replica_id, m.Compact(index))

    # -- state machine ---------------------------------------------------------------------------------------------

    def _apply(self, node: RaftNode, first: int, entries: Any) -> None:
        for position, entry in enumerate(entries):
            index = first + position
            assert index <= node.disk.last_index(), "an entry must be locally durable before it is applied"
            expected = self.committed.setdefault(index, entry)
            assert expected == entry, f"state machine safety: {expected} and {entry} at {index}"
            if entry.kind == m.EntryKind.COMMAND:
                node.rows.append(entry.body)
            elif entry.kind == m.EntryKind.CONFIGURATION:
                node.configuration = decode_configuration(entry.body)
        node.raft.applied_to(first + len(entries) - 1)

    def _snapshot(self, node: RaftNode, follower: int) -> None:
        term = node.raft.log.term(node.raft.applied)
        assert term is not None, "the last applied entry must be in the log"
        base = EntryId(node.raft.applied, term)
        self.snapshots[base] = (list(node.rows), node.configuration)
        node.raft.step(m.SnapshotSent(follower, base))

    def _restore(self, node: RaftNode, offer: m.SnapshotOffer) -> None:
        rows, configuration = self.snapshots[offer.base]
        assert configuration == offer.configuration, "an offer must carry the configuration of its snapshot"
        node.rows, node.configuration = list(rows), configuration
        disk = node.disk
        disk.applied, disk.rows, disk.configuration, disk.restored = (
            offer.base.index,
            list(rows),
            configuration,
            offer.base,
        )
        node.raft.step(m.SnapshotApplied(offer.base, configuration))

    # -- checks ----------------------------------------------------------------------------------------------------

    def _check_leader(self, node: RaftNode) -> None:
        raft = node.raft
        if raft.role is not m.Role.LEADER or self.leaders.get(raft.term) == node.replica_id:
            return
        assert raft.term not in self.leaders, f"election safety: two leaders in term {raft.term}"
        self.leaders[raft.term] = node.replica_id
        for index, entry in self.committed.items():
            if index > raft.log.offset:
                logged = raft.log.slice(index, index)
                assert logged == [entry], f"leader completeness: the leader of {raft.term} lacks {index}@{entry.term}"

    def _check_after_append(self, node: RaftNode, target: int, message: Any) -> None:
        disk = node.disk
        if isinstance(message, m.VoteReply) and message.granted and not message.pre_vote:
            voted = disk.hard_state.term == message.term and disk.hard_state.vote == target
            assert voted or disk.hard_state.term > message.term, "a vote must be durable before it is sent"
        if isinstance(message, m.AppendReply):
            assert message.matched <= disk.last_index(), "entries must be durable before they are acknowledged"

    def _check_message(self, node: RaftNode, message: Any) -> None:
        if isinstance(message, m.Append | m.Heartbeat):
            assert message.commit <= node.raft.applied, (
                "a leader must send only a commit index that it has applied (rule M2)"
            )

    def _trace_ready(self, node: RaftNode, ready: Ready) -> None:
        """Report the contents of a Ready to the observer."""
        name = f"n{node.replica_id}@{node.raft.term}"
        if ready.entries:
            truncated = (
                [f"truncate {ready.first_index}@{self._overwritten_term(node, ready.first_index)}"]
                if self._overwritten_term(node, ready.first_index)
                else []
            )
            new = [f"append {ready.first_index + k}@{e.term} {format_body(e)}" for k, e in enumerate(ready.entries)]
            self.observe(f"{name} {', '.join(truncated + new)}")
        if ready.committed:
            formatted = [
                f"{ready.first_committed_index + k}@{e.term} {format_body(e)}" for k, e in enumerate(ready.committed)
            ]
            self.observe(f"{name} apply {', '.join(formatted)}")
        for token, index in ready.read_states:
            self.observe(f"{name} read {token} confirmed at {index}")
        for token in ready.dropped_reads:
            self.observe(f"{name} read {token} dropped")
        for follower in ready.snapshot_targets:
            self.observe(f"{name} snapshot for n{follower}")
        if ready.snapshot is not None:
            self.observe(f"{name} restore {ready.snapshot.base}")

    def _overwritten_term(self, node: RaftNode, first: int) -> int:
        """Return the term of the durable entry at `first`, which is about to be overwritten, or 0 if there is none."""
        position = first - node.disk.base.index - 1
        return node.disk.entries[position].term if position < len(node.disk.entries) else 0

    # -- shortcuts for tests ---------------------------------------------------------------------------------------

    def raft(self, replica_id: int) -> Raft:
        return self.nodes[replica_id].raft

    def elect(self, replica_id: int) -> None:
        """Expire only this replica's election timer, and deliver messages until it is the leader."""
        self.raft(replica_id).deadline = self.now
        self.step(replica_id, m.Tick(self.now))
        self.deliver_all()
        assert self.raft(replica_id).role is m.Role.LEADER, f"replica {replica_id} was not elected"

    def propose(self, replica_id: int, *bodies: bytes) -> None:
        self.step(replica_id, m.Propose(list(bodies)))

    def cut(self, one: int, other: int) -> None:
        self.cuts |= {(one, other), (other, one)}

    def isolate(self, replica_id: int) -> None:
        for other in self.nodes:
            if other != replica_id:
                self.cut(replica_id, other)

    def heal(self) -> None:
        self.cuts.clear()

    def node_of(self, replica_id: int) -> int:
        return node_of(self.nodes[replica_id].raft.configuration, replica_id)


class LeaselessCluster(RaftCluster):
    """A cluster whose nodes all seem live, but whose replicas fortify no leader. No leader then gets a lease."""

    def _start(self, node: RaftNode) -> None:
        super()._start(node)
        for other in range(1, NODE_ID_MAX + 1):
            node.raft.support.record_grant(other, 1, inf)


def format_body(entry: Entry) -> str:
    """Format an entry's body for golden scripts."""
    if entry.kind == m.EntryKind.CONFIGURATION:
        return str(decode_configuration(entry.body))
    return "noop" if entry.kind == m.EntryKind.NOOP else f'"{entry.body.decode()}"'
