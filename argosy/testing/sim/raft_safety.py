"""Continuous checks of Raft's safety properties (Raft paper, figure 3), and of the equality of replicas.

- Election Safety: a term has at most one leader.
- Leader Append-Only: a leader never replaces entries of its own log.
- Log Matching: an index and term identify one entry and its predecessor, and therefore all earlier entries.
- Leader Completeness: a new leader holds the last entry that was applied under an earlier leader.
- State Machine Safety: no two replicas apply different entries at one index.
- A replica's stored term never decreases, and its vote never changes within a term (section 5.2).
- A node applies only entries that are durable in its own log.
- A removed replica is never created again on its node.
- The same entries produce the same rows. Replicas at one applied index have the same rows, bounds and members.
- The rows of a range that is frozen for a merge do not change until the merge is rolled back (rule M3).

Each property is checked where it could break: on log records as they are submitted, on batches of applied rows, and on
leaders after each step.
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
from argosy.testing.sim.summaries import check_intent_owner, check_summary


class SubmittedLog:
    """One replica's log, including records that are not yet durable. `terms` starts at the index `base`."""

    __slots__ = ("base", "term", "terms", "vote")

    def __init__(self, log: RecoveredLog) -> None:
        self.term, self.vote, _ = log.hard_state
        self.base = log.base[0]
        self.terms = [log.base[1], *[entry.term for entry in log.entries]]


class GroupHistory:
    """The entries that the replicas of one group have logged and applied."""

    __slots__ = ("applied", "batches", "entries", "logged")

    def __init__(self) -> None:
        # term -> index -> (previous term, entry)
        self.logged: dict[int, dict[int, tuple[int, Entry]]] = defaultdict(dict)
        self.entries: dict[int, Entry] = {}  # applied entries, by index
        # Number of entries in the batch -> last index -> (first node to apply it, rows).
        self.batches: dict[int, dict[int, tuple[int, list[RowMutation]]]] = defaultdict(dict)
        self.applied = 0, 0, 0  # last applied index, its term, and the term of the leader at that time


class RaftSafetyChecker:
    """The history of every group. Each `on_` method compares a new observation with it."""

    def __init__(self) -> None:
        self.leaders: dict[tuple[int, int], tuple[int, int]] = {}  # (group, term) -> (node, replica)
        self._histories: dict[int, GroupHistory] = defaultdict(GroupHistory)
        self.snapshot_exports: set[tuple[int, int, bytes, bytes]] = set()  # (group, index, span start, span end)
        self.mvcc_model = MvccModel()
        self.comparisons = 0
        self.intents_written = 0
        self.intents_resolved = 0  # intents that were committed or removed
        self.rollbacks_written = 0
        # One-shot hooks with which faults wait for an event.
        self.on_intent: Callable[[], None] | None = None  # An intent was written.
        # A merge ended a group. The arguments are the first node to apply it, and the other node that leads the group.
        self.on_merge: Callable[[int, int], None] | None = None
        self._merged: set[int] = set()
        self.on_split: Callable[[int], None] | None = None  # This node started the log of a split's right-hand range.
        self.on_transfer: Callable[[int, int], None] | None = None  # The first node sent TimeoutNow to the second.
        self._latest_term: dict[int, int] = {}  # group -> the highest term that had a leader

    def clear_hooks(self) -> None:
        """Cancel all one-shot hooks."""
        self.on_intent = self.on_merge = self.on_split = self.on_transfer = None

    def on_leader_elected(self, node: int, replica: Any) -> None:
        """Check Election Safety and Leader Completeness for a new leader."""
        group_id, raft = replica.group_id, replica.raft
        first = self.leaders.setdefault((group_id, raft.term), (node, replica.replica_id))
        if first != (node, replica.replica_id):
            raise Violation(f"two leaders of group {group_id} in term {raft.term}: node {first[0]} and node {node}")
        self._latest_term[group_id] = max(raft.term, self._latest_term.get(group_id, 0))
        index, term, leader_term = self._histories[group_id].applied
        log = raft.log
        if raft.term > leader_term and index > log.offset and log.term(index) != term:
            raise Violation(
                f"node {node} leads group {group_id} in term {raft.term} without the applied entry "
                f"{index}@{term}; its log has term {log.term(index)} at that index, and ends at {log.last}"
            )

    def leader_node(self, group_id: int) -> int:
        """Return the node of the group's latest known leader, or 0 if it has had none."""
        return self.leaders.get((group_id, self._latest_term.get(group_id, 0)), (0, 0))[0]

    def on_log_write(self, node: int, submitted: SubmittedLog, record: GroupRecord) -> None:
        """Check a record against the replica's submitted log, and add it to that log."""
        group_id = record.group_id
        if record.hard_state is not None:
            term, vote, _ = record.hard_state
            if term < submitted.term or (term == submitted.term and submitted.vote and vote != submitted.vote):
                raise Violation(
                    f"node {node} voted for {submitted.vote} in term {submitted.term} of group {group_id}, "
                    f"and then wrote a vote for {vote} in term {term}"
                )
            submitted.term, submitted.vote = term, vote
        if record.entries and record.first_index < submitted.base + len(submitted.terms):
            if self.leaders.get((group_id, submitted.term), (0, 0))[0] == node:
                raise Violation(
                    f"node {node} leads group {group_id} in term {submitted.term}, but replaced its entries "
                    f"from index {record.first_index}"
                )
            del submitted.terms[record.first_index - submitted.base :]
        if record.base is not None:
            submitted.base, submitted.terms = record.base[0], [record.base[1]]
            if self.on_split is not None and record.base == INITIAL_ENTRY_ID:
                callback, self.on_split = self.on_split, None
                callback(node)
        index, terms, logged = record.first_index, submitted.terms, self._histories[group_id].logged
        for entry in record.entries:
            term, link = entry[0], (terms[-1], entry)
            first_seen = logged[term].setdefault(index, link)
            if first_seen != link:
                raise Violation(
                    f"log mismatch in group {group_id}: entry {index}@{term} on node {node}, or the term of "
                    f"its predecessor ({terms[-1]}), differs from an earlier copy (predecessor term "
                    f"{first_seen[0]})"
                )
            terms.append(term)
            index += 1

    def on_applied(
        self, node: int, disk: SimDisk, group_id: int, prev_index: int, last_index: int, rows: list[RowMutation]
    ) -> None:
        """Check State Machine Safety for a node that applied the entries from `prev_index` + 1 to `last_index`."""
        log, history = disk.logs.get(group_id) or RecoveredLog(), self._histories[group_id]
        base = log.base[0]
        if last_index > base + len(log.entries):
            last = base + len(log.entries)
            raise Violation(
                f"node {node} applied group {group_id} up to {last_index}, but its durable log ends at {last}"
            )
        index = prev_index if prev_index > base else base
        for entry in log.entries[index - base : last_index - base]:
            index += 1
            if type(entry[2]) is CorruptBytes:
                continue  # The node applied the intact copy that it still had in memory.
            if history.entries.setdefault(index, entry) != entry:
                raise Violation(
                    f"node {node} applied a different entry of group {group_id} at index {index} than was "
                    "applied before"
                )
        if prev_index >= history.applied[0]:
            history.applied = last_index, log.entries[last_index - base - 1][0], self._latest_term.get(group_id, 0)
            self._count_txn_rows(rows)
        first, expected = history.batches[last_index - prev_index].setdefault(last_index, (node, rows))
        if expected != rows:
            raise Violation(
                f"entries {prev_index + 1} to {last_index} of group {group_id} produced different rows "
                f"on nodes {node} and {first}:\n  {rows}\n  {expected}"
            )

    def on_group_merged(self, node: int, group_id: int) -> None:
        """Note that a merge ended a group on this node. Its other replicas may run for a while longer."""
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
        """Check that replicas with the same applied index are equal. Each item is (node, replica, state store)."""
        by_index: dict[tuple[int, int], list[tuple[int, Any, MemoryStateStore]]] = defaultdict(list)
        for node, replica, state in replicas:
            if replica.machine is None or replica.restoring:
                continue
            self._check_min_start_ts(node, replica)
            if isinstance(machine := replica.machine, RangeStateMachine):
                owner = f"group {replica.group_id} on node {node}"
                rows = list(state.scan(*machine.span()))
                check_summary(owner, machine.mvcc.statistics.summary(), rows)
                check_intent_owner(owner, machine.mvcc.statistics, rows)
            if replica.raft.configuration_at(replica.raft.applied) != replica.configuration:
                raise Violation(
                    f"node {node} uses a configuration of group {replica.group_id} that differs from the applied one"
                )
            by_index[replica.group_id, replica.raft.applied].append((node, replica, state))
        for (group_id, applied), ((first, replica, state), *others) in by_index.items():
            contents = others and _replica_contents(replica, state)
            for node, other, others_state in others:
                self.comparisons += 1
                if _replica_contents(other, others_state) != contents:
                    raise Violation(
                        f"group {group_id} at {applied} differs between node {first} and node {node}:\n"
                        + _format_row_diff(
                            [*state.scan(*replica.machine.span())], [*others_state.scan(*other.machine.span())]
                        )
                    )

    def _check_min_start_ts(self, node: int, replica: Any) -> None:
        """Check that no leader admits writes below the safe point, also after splits and merges (rules F5 and GC4)."""
        machine, safe_point = replica.machine, self.mvcc_model.safe_point
        if not isinstance(machine, RangeStateMachine) or machine.frozen_merge_id or machine.write_floor >= safe_point:
            return
        if machine.leader_state is not None and not machine.leader_state.writes_enabled:
            return
        if replica.leader_term and replica.leader_term == self._latest_term.get(replica.group_id):
            raise Violation(
                f"node {node} leads group {replica.group_id} with a min_start_ts below the safe point {safe_point}"
            )


def _format_row_diff(left: list[Any], right: list[Any]) -> str:
    """Format the first few rows that are in only one of the two lists."""
    only_left = [row for row in left if row not in right][:5]
    only_right = [row for row in right if row not in left][:5]
    return f"  only in the first: {only_left}\n  only in the second: {only_right}"


class CheckedStateStore(MemoryStateStore):
    """A `MemoryStateStore` that reports every batch to the `RaftSafetyChecker`."""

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
        self._applied_index = {group_id: index for group_id, (index, _) in disk.replica_states.items()}
        self._frozen: dict[int, int] = {}  # group -> id of the merge that froze it, as of its last batch
        self._tombstones = {
            group_id: tombstone
            for group_id, (_, replica_state) in disk.replica_states.items()
            if (tombstone := decode_tombstone(replica_state))
        }

    def _seal_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """Check a batch, then commit it. A group's first batch only sets its starting index, and 0 means none yet."""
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
            raise Violation(f"node {self._node} re-created a removed replica of group {group_id}")
        self._applied_index[group_id] = index
        super()._seal_batch(group_id, index, replica_state)

    def _check_frozen(self, group_id: int, replica_state: bytes | None) -> None:
        """Check that a frozen range's rows do not change until the merge is rolled back (rule M3)."""
        previous_merge_id = self._frozen.pop(group_id, 0)
        range_state = decode_replica_state(replica_state)[2] if group_id and replica_state is not None else b""
        merge_id = unpack_range_state(range_state).frozen_merge_id if range_state else previous_merge_id
        if merge_id:
            self._frozen[group_id] = merge_id
        if previous_merge_id and merge_id == previous_merge_id and self._unsealed_rows:
            raise Violation(f"node {self._node} changed rows of the frozen group {group_id}: {self._unsealed_rows}")

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Record the index and span of the snapshot, then export it."""
        self._safety.snapshot_exports.add((group_id, self._disk.replica_states.get(group_id, (0, b""))[0], start, end))
        super().export_snapshot(export_id, group_id, start, end)

    def restore(
        self, group_id: int, index: int, replica_state: bytes, start: bytes, end: bytes, chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:  # fmt: skip
        """Restore a group from a snapshot. `tombstones` ends the groups that were merged into it before."""
        for each in (group_id, *(group_id for group_id, _ in tombstones)):
            self._applied_index.pop(each, None)
            self._frozen.pop(each, None)
        self._applied_index[group_id] = index
        self._tombstones.update((group_id, decode_tombstone(tombstone)) for group_id, tombstone in tombstones)
        self._safety.mvcc_model.record_restore(group_id, start, end)
        super().restore(group_id, index, replica_state, start, end, chunks, tombstones)

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """Remove a replica from this node. `span` is None after a merge, which keeps the rows."""
        self._applied_index.pop(group_id, None)
        self._frozen.pop(group_id, None)
        self._tombstones[group_id] = decode_tombstone(tombstone)
        if span is None:
            self._safety.on_group_merged(self._node, group_id)
        super().destroy_group(group_id, tombstone, span)


class CheckedLogStore(MemoryLogStore):
    """A `MemoryLogStore` that reports every record to the `RaftSafetyChecker` before writing it."""

    def __init__(
        self, node: int, safety: RaftSafetyChecker, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency
    ) -> None:
        super().__init__(disk, schedule, latency)
        self._node = node
        self._safety = safety
        self._submitted_logs: dict[int, SubmittedLog] = {}

    def submitted_log(self, group_id: int) -> SubmittedLog:
        """Return a group's log, including records that are not yet durable."""
        return self._submitted_logs.get(group_id) or SubmittedLog(self._disk.logs.get(group_id) or RecoveredLog())

    def submit(self, record: LogRecord) -> None:
        """Check a record, then submit it."""
        logs = self._submitted_logs
        for each in record.groups:
            if each.destroyed:
                logs.pop(each.group_id, None)
                continue
            if each.group_id not in logs:
                logs[each.group_id] = self.submitted_log(each.group_id)
            self._safety.on_log_write(self._node, logs[each.group_id], each)
        super().submit(record)


def _replica_contents(replica: Any, state: MemoryStateStore) -> tuple[Any, ...]:
    """Return the rows, configuration and state of a replica, without its size, which is only an estimate."""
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
