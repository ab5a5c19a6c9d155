"""What must hold in every node at every moment: Raft's safety, and that replicas are copies.

Owns `Safety`, fed by a cluster as it runs. Does not own what clients see (linear.py, serial.py).

    Election Safety         one leader in a term                                         (Raft paper, figure 3)
    Leader Append-Only      who leads a term replaces nothing of its log in it
    Log Matching            an index and term name one entry, and one entry before it: so all before it, too
    Leader Completeness     who takes office holds the last entry that was applied under an earlier leader
    State Machine Safety    no two replicas apply different entries at an index
    one vote                a term never falls, and in one term a vote never changes       (5.2, traps 1)
    durable first           what is applied lies durably in the own journal                (traps 3)
    gone for good           who has left a node is not made there again                   (traps 9)
    copies                  the same entries make the same rows; replicas at an index hold the same rows, bounds,
                            members
    frozen for a merge      a range keeps its rows until it thaws                                             (M3)

Each is looked at where it could change: records on their way to a journal, batches of rows, who leads after a step.
Read next: argosy/testing/sim/cluster.py.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from argosy.node.protocol.events import GroupRecord, LogRecord, RecoveredLog
from argosy.node.protocol.replica_state import decode_replica_state, decode_tombstone
from argosy.node.raft.messages import Entry
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.base.keys import INTENT_SUFFIX, ROLLBACK_SUFFIX
from argosy.ranges.state.state_machine import RangeStateMachine, unpack_range_state
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.disk import CorruptBytes, DiskLatency, MemoryLogStore, ScheduleEvent, SimDisk
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.testing.sim.state_store import MemoryStateStore, RowMutation


class SubmittedLog:
    """The log of one group on one node, as of all that was submitted: `terms` are those from the index `base` on."""

    __slots__ = ("base", "term", "terms", "vote")

    def __init__(self, log: RecoveredLog) -> None:
        self.term, self.vote, _ = log.hard_state
        self.base = log.base[0]
        self.terms = [log.base[1], *[entry.term for entry in log.entries]]


class GroupHistory:
    """What replicas of one group have written and applied, by index."""

    __slots__ = ("applied", "batches", "entries", "logged")

    def __init__(self) -> None:
        self.logged: dict[int, dict[int, tuple[int, Entry]]] = defaultdict(dict)  # term -> index -> term before, entry
        self.entries: dict[int, Entry] = {}  # that were applied
        # entries -> to -> node, rows
        self.batches: dict[int, dict[int, tuple[int, list[RowMutation]]]] = defaultdict(dict)
        self.applied = 0, 0, 0  # the last index and term, under which leader


class RaftSafetyChecker:
    """Remembers what was seen, by group; every `note` compares with it."""

    def __init__(self) -> None:
        self.leaders: dict[tuple[int, int], tuple[int, int]] = {}  # (group, term) -> (node, replica)
        self._histories: dict[int, GroupHistory] = defaultdict(GroupHistory)
        self.snapshot_exports: set[tuple[int, int, bytes, bytes]] = set()  # (group, index, first head, last one)
        self.mvcc_model = MvccModel()
        self.comparisons = 0
        self.intents_written = 0  # put, as far as counted
        self.intents_resolved = 0  # intents that became versions or went
        self.rollbacks_written = 0
        self.on_intent: Callable[[], None] | None = None  # called once, when an intent has been put
        self.on_merge: Callable[[int, int], None] | None = None  # called once, with the first node on which a group
        self._merged: set[int] = set()  # has ended by a merge, and with the other node that leads it
        self.on_split: Callable[[int], None] | None = None  # called once, when a node begins the log of a right side
        self.on_transfer: Callable[[int, int], None] | None = None  # called once, when one node makes another one lead
        self._latest_term: dict[int, int] = {}  # group -> the highest term that had a leader

    def clear_hooks(self) -> None:
        """Nobody waits for anything to happen any more."""
        self.on_intent = self.on_merge = self.on_split = self.on_transfer = None

    def on_leader_elected(self, node: int, replica: Any) -> None:
        """A replica has taken office: no other has in this term, and it holds what was applied under earlier ones."""
        group_id, raft = replica.group_id, replica.raft
        first = self.leaders.setdefault((group_id, raft.term), (node, replica.replica_id))
        if first != (node, replica.replica_id):
            raise Violation(f"two leaders of group {group_id} in term {raft.term}: node {first[0]} and node {node}")
        self._latest_term[group_id] = max(raft.term, self._latest_term.get(group_id, 0))
        index, term, leader_term = self._histories[group_id].applied
        log = raft.log
        if raft.term > leader_term and index > log.offset and log.term(index) != term:
            raise Violation(
                f"node {node} leads group {group_id} in term {raft.term} without the entry {index}@{term}, which was "
                f"applied before; it holds {log.term(index)} there, and ends at {log.last}"
            )

    def leader_node(self, group_id: int) -> int:
        """The node that leads a group, as far as was seen; 0 before there is one."""
        return self.leaders.get((group_id, self._latest_term.get(group_id, 0)), (0, 0))[0]

    def on_log_write(self, node: int, submitted: SubmittedLog, record: GroupRecord) -> None:
        """What a node is about to write of one group, beside what it has written so far; that then includes it."""
        group_id = record.group_id
        if record.hard_state is not None:
            term, vote, _ = record.hard_state
            if term < submitted.term or (term == submitted.term and submitted.vote and vote != submitted.vote):
                raise Violation(
                    f"node {node}, group {group_id}, voted for {submitted.vote} in term {submitted.term}, "
                    f"and writes {vote} in term {term}"
                )
            submitted.term, submitted.vote = term, vote
        if record.entries and record.first_index < submitted.base + len(submitted.terms):
            if self.leaders.get((group_id, submitted.term), (0, 0))[0] == node:
                raise Violation(
                    f"node {node} leads group {group_id} in term {submitted.term}, and replaces entries from {record.first_index}"
                )
            del submitted.terms[record.first_index - submitted.base :]
        if record.base is not None:
            submitted.base, submitted.terms = record.base[0], [record.base[1]]
            if self.on_split is not None and record.base == INITIAL_ENTRY_ID:
                callback, self.on_split = self.on_split, None
                callback(node)
        index, terms, logged = record.first_index, submitted.terms, self._histories[group_id].logged
        for entry in record.entries:
            term, held = entry[0], (terms[-1], entry)
            known = logged[term].setdefault(index, held)
            if known != held:
                raise Violation(
                    f"node {node} holds another entry {index}@{term} of group {group_id}, or another one before it, "
                    f"of term {terms[-1]}, than was held before, of term {known[0]}"
                )
            terms.append(term)
            index += 1

    def on_applied(
        self, node: int, disk: SimDisk, group_id: int, prev_index: int, last_index: int, rows: list[RowMutation]
    ) -> None:
        """State machine safety: a node has applied the entries after `after`, up to `to`, and made these rows."""
        log, history = disk.logs.get(group_id) or RecoveredLog(), self._histories[group_id]
        base = log.base[0]
        if last_index > base + len(log.entries):
            last = base + len(log.entries)
            raise Violation(
                f"node {node} applied group {group_id} to {last_index}, but its journal durably ends at {last}"
            )
        index = prev_index if prev_index > base else base
        for entry in log.entries[index - base : last_index - base]:
            index += 1
            if type(entry[2]) is CorruptBytes:
                continue  # what changed on the disk is not what was applied: that was still in memory
            if history.entries.setdefault(index, entry) != entry:
                raise Violation(
                    f"node {node} applied another entry of group {group_id} at {index} than was applied before"
                )
        if prev_index >= history.applied[0]:
            history.applied = last_index, log.entries[last_index - base - 1][0], self._latest_term.get(group_id, 0)
            self._count_txn_rows(rows)
        first, expected = history.batches[last_index - prev_index].setdefault(last_index, (node, rows))
        if expected != rows:
            raise Violation(
                f"group {group_id}, entries {prev_index + 1} to {last_index}, made other rows at node {node} than at {first}:\n"
                f"  {rows}\n  {expected}"
            )

    def on_group_merged(self, node: int, group_id: int) -> None:
        """A group has ended on this node, since another one took its span over; elsewhere it may go on for a while."""
        if group_id in self._merged:
            return
        self._merged.add(group_id)
        leader = self.leader_node(group_id)
        if self.on_merge is not None and leader not in (0, node):
            callback, self.on_merge = self.on_merge, None
            callback(node, leader)

    def _count_txn_rows(self, rows: list[RowMutation]) -> None:
        for _, suffix, value in rows:
            if suffix == INTENT_SUFFIX:
                self.intents_written += value is not None
                self.intents_resolved += value is None
                if value is not None and self.on_intent is not None:
                    callback, self.on_intent = self.on_intent, None
                    callback()
            elif suffix.startswith(ROLLBACK_SUFFIX):
                self.rollbacks_written += value is not None

    def compare_replicas(self, replicas: Iterable[tuple[int, Any, MemoryStateStore]]) -> None:
        """(node, group, its rows) of all replicas: those that have applied as far hold the same rows and bounds."""
        known: dict[tuple[int, int], list[tuple[int, Any, MemoryStateStore]]] = defaultdict(list)
        for node, replica, state in replicas:
            if replica.machine is None or replica.restoring:
                continue
            self._check_min_start_ts(node, replica)
            if replica.raft.configuration_at(replica.raft.applied) != replica.configuration:
                raise Violation(f"node {node} has other members of group {replica.group_id} in use than it has applied")
            known[replica.group_id, replica.raft.applied].append((node, replica, state))
        for (group_id, applied), ((first, replica, state), *others) in known.items():
            held = others and _replica_contents(replica, state)
            for node, other, others_state in others:
                self.comparisons += 1
                if _replica_contents(other, others_state) != held:
                    raise Violation(
                        f"group {group_id} at {applied} differs between node {first} and node {node}:\n"
                        + _format_row_diff(
                            [*state.scan(*replica.machine.span())], [*others_state.scan(*other.machine.span())]
                        )
                    )

    def _check_min_start_ts(self, node: int, replica: Any) -> None:
        """`closed` goes with the keys: once all ranges are closed, so is whatever becomes of them (F5)."""
        machine, until = replica.machine, self.mvcc_model.safe_point
        if not isinstance(machine, RangeStateMachine) or machine.frozen_merge_id or machine.min_start_ts >= until:
            return
        if replica.leader_term and replica.leader_term == self._latest_term.get(replica.group_id):
            raise Violation(f"node {node} leads group {replica.group_id}, which is open below {until} again")


def _format_row_diff(left: list[Any], right: list[Any]) -> str:
    """The first rows that only one of two lists has."""
    only_left = [row for row in left if row not in right][:5]
    only_right = [row for row in right if row not in left][:5]
    return f"  only the first: {only_left}\n  only the second: {only_right}"


class CheckedStateStore(MemoryStateStore):
    """A `MemoryState` that tells `Safety` of every batch as it is sealed."""

    def __init__(
        self,
        node: int,
        safety: RaftSafetyChecker,
        disk: SimDisk,
        schedule: ScheduleEvent,
        latency: DiskLatency,
        memtable_flush_seconds: float,
    ) -> None:
        super().__init__(disk, schedule, latency, memtable_flush_seconds)
        self._node = node
        self._safety = safety
        self._applied_index = {group: index for group, (index, _) in disk.replica_states.items()}
        self._frozen: dict[int, int] = {}  # group -> for which merge, as of its last batch
        self._tombstones = {
            group: gone for group, (_, mark) in disk.replica_states.items() if (gone := decode_tombstone(mark))
        }

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """Compare, then seal. A group's first batch only says where it begins; at 0 it has not begun."""
        prev_index = self._applied_index.get(group_id, 0)
        if 0 < prev_index < index:
            self._safety.on_applied(self._node, self._disk, group_id, prev_index, index, self._unsealed_rows)
        self._safety.mvcc_model.record_rows(group_id, index, self._unsealed_rows, prev_index)
        if replica_state is not None or self._frozen:
            self._check_frozen(group_id, replica_state)
        if (
            replica_state is not None
            and group_id in self._tombstones
            and decode_replica_state(replica_state)[0] < self._tombstones[group_id]
        ):
            raise Violation(f"node {self._node} makes a replica of group {group_id} again that has left")
        self._applied_index[group_id] = index
        super().commit_batch(group_id, index, replica_state)

    def _check_frozen(self, group_id: int, replica_state: bytes | None) -> None:
        """A frozen range's rows do not change any more, but after a thaw (M3)."""
        before = self._frozen.pop(group_id, 0)
        said = decode_replica_state(replica_state)[2] if group_id and replica_state is not None else b""
        frozen = unpack_range_state(said).frozen_merge_id if said else before
        if frozen:
            self._frozen[group_id] = frozen
        if before and frozen == before and self._unsealed_rows:
            raise Violation(
                f"node {self._node} changes rows of group {group_id}, which is frozen: {self._unsealed_rows}"
            )

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Note of which span it is."""
        self._safety.snapshot_exports.add((group_id, self._disk.replica_states.get(group_id, (0, b""))[0], start, end))
        super().export_snapshot(export_id, group_id, start, end)

    def restore(
        self, group_id: int, index: int, replica_state: bytes, start: bytes, end: bytes, chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:  # fmt: skip
        """The group goes on from a snapshot; `gone` were merged into it before that was taken, and end here."""
        for each in (group_id, *(group_id for group_id, _ in tombstones)):
            self._applied_index.pop(each, None)
            self._frozen.pop(each, None)
        self._applied_index[group_id] = index
        self._tombstones.update((group_id, decode_tombstone(tombstone)) for group_id, tombstone in tombstones)
        super().restore(group_id, index, replica_state, start, end, chunks, tombstones)

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """The group is gone from this node; another replica of it may come. Its rows stay if it was merged."""
        self._applied_index.pop(group_id, None)
        self._frozen.pop(group_id, None)
        self._tombstones[group_id] = decode_tombstone(tombstone)
        if span is None:
            self._safety.on_group_merged(self._node, group_id)
        super().destroy_group(group_id, tombstone, span)


class CheckedLogStore(MemoryLogStore):
    """A `MemoryJournal` that tells `Safety` of every record before it is written."""

    def __init__(
        self, node: int, safety: RaftSafetyChecker, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency
    ) -> None:
        super().__init__(disk, schedule, latency)
        self._node = node
        self._safety = safety
        self._submitted_logs: dict[int, SubmittedLog] = {}

    def submitted_log(self, group_id: int) -> SubmittedLog:
        """A group's log as of all that was submitted."""
        return self._submitted_logs.get(group_id) or SubmittedLog(self._disk.logs.get(group_id) or RecoveredLog())

    def submit(self, record: LogRecord) -> None:
        """Compare, then write."""
        known = self._submitted_logs
        for each in record.groups:
            if each.destroyed:
                known.pop(each.group_id, None)
                continue
            if each.group_id not in known:
                known[each.group_id] = self.submitted_log(each.group_id)
            self._safety.on_log_write(self._node, known[each.group_id], each)
        super().submit(record)


def _replica_contents(replica: Any, state: MemoryStateStore) -> tuple[Any, ...]:
    """The rows, the members, and what the machine's mark says, but for the size, which is only about right."""
    machine = replica.machine
    rows = state.span_contents(*machine.span())
    if isinstance(machine, RangeStateMachine):
        bounds = machine.start, machine.end, machine.range_version, machine.min_start_ts, machine.safe_point
        return (
            rows,
            replica.configuration,
            *bounds,
            machine.frozen_merge_id,
            machine.finished_merge_id,
            machine.committed_merge_id,
        )
    return rows, replica.configuration, machine.encode_state()
