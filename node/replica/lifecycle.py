"""The life cycle of a node's replicas: recovery at start, creation, splits, merges, removal and log compaction.

A replica id is never reused. A removed replica leaves a tombstone, so that a late message cannot recreate it with an
empty log and no memory of its votes.
"""

import logging
from collections.abc import Callable
from dataclasses import replace
from math import inf

from argosy.node.base.config import (
    LIVE_FOLLOWER_RETENTION_FACTOR,
    LOG_RETAINED_BYTES,
    NODE_RETENTION_FACTOR,
    SMALL_LOG_BYTES,
)
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError
from argosy.node.protocol.events import TOMBSTONE_INDEX, GroupRecord, RecoveredLog
from argosy.node.protocol.ports import LogStorePort, StateStorePort, StoreHooks
from argosy.node.protocol.replica_state import (
    decode_quarantine,
    decode_replica_state,
    decode_tombstone,
    encode_quarantine,
    encode_replica_state,
    encode_tombstone,
)
from argosy.node.protocol.state_machine import StartGroup, StateMachine, StopGroup
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import EMPTY_CONFIGURATION, all_members, decode_configuration
from argosy.node.raft.messages import Campaign, Compact, Configuration, Entry, EntryId, HardState, Role
from argosy.node.replica.context import StoreContext
from argosy.node.replica.liveness import ReplicaLiveness
from argosy.node.replica.replica import Replica
from argosy.node.storage.disk.space import DiskSpaceMonitor, disk_monitor_of

INITIAL_ENTRY_ID = EntryId(1, 1)  # The start of a new group's log. Its initial data is not in the log.
SPLIT_CAMPAIGN_HEARTBEATS = 1.5
PD_ELECTION_SPREAD_SECONDS = 0.1  # The placement driver is elected sooner, because all other groups need it.

_log = logging.getLogger("argosy")


class ReplicaManager:
    """The replicas of one node, by group.

    1. `tombstones` maps a group to the lowest replica id that may still be created on this node.
    2. `_logs_without_state` holds the logs whose replica state was not durable when the node stopped. The recreated
       replica takes over their term, vote and entries, because it may have sent messages that depend on them. The right
       side of a split is recreated by replaying the split. That happens in the first steps, before the left side could
       receive a snapshot from after the split.
    3. A log is deleted only after its tombstone is durable, and the group gets no new replica until that deletion is
       durable too. Otherwise a crash could leave the new replica's state beside the old replica's log. `destroying`
       maps such a group to the sequence of the log record that deletes its log, or to 0 until there is one.
    4. `quarantined` maps a group to the id of its damaged replica here (node/storage/integrity/repair.py). That replica
       takes no part in its group, as if its node were down. The group gets no other replica here until `remove`
       confirms that the remaining members have removed it. Its log stays in the log store until then.
    """

    def __init__(
        self,
        store: StoreContext,
        log_store: LogStorePort,
        state: StateStorePort,
        hooks: StoreHooks,
        liveness: ReplicaLiveness,
        rng: Callable[[], float],
    ) -> None:
        self._store = store
        self._log_store = log_store
        self._state = state
        self._hooks = hooks
        self._liveness = liveness
        self._rng = rng
        self._pd_settings = replace(
            store.settings, election_spread_seconds=PD_ELECTION_SPREAD_SECONDS, campaigns_per_second_max=inf
        )
        self.by_group: dict[int, Replica] = {}
        self.tombstones: dict[int, int] = {}
        self.quarantined: dict[int, int] = {}
        # The commit index of each log at the start. It is filled only if a split has to be replayed.
        self._replay_targets: dict[int, int] = {}
        self._disk_monitors: tuple[DiskSpaceMonitor, ...] = ()
        self.destroying: dict[int, int] = {}
        self._logs_without_state: dict[int, RecoveredLog] = {}
        # The groups that retain a sizeable log for lagging followers, keyed by whether any such follower is live. The
        # group that was compacted longest ago comes first.
        self._lagging: dict[bool, dict[int, None]] = {False: {}, True: {}}

    def contains(self, replica: Replica) -> bool:
        """Return whether this replica still exists. It may have been removed or replaced since the caller got it."""
        return not replica.is_removed

    # -- creation ----------------------------------------------------------------------------------------------------

    def recover(self) -> None:
        """Load all replicas, tombstones and quarantine records from disk."""
        logs = self._log_store.recover()
        logs_without_state: dict[int, RecoveredLog] = {}
        for group_id, (applied, replica_state) in sorted(self._state.replica_states().items()):
            tombstone = decode_tombstone(replica_state)
            if tombstone:
                self.tombstones[group_id] = tombstone
                has_log = logs.pop(group_id, None) is not None
                if decode_quarantine(replica_state):
                    self.quarantined[group_id] = decode_quarantine(replica_state)
                elif has_log:
                    self.destroying[group_id] = self._store.log_batcher.delete_log(group_id)
                continue
            log = logs.pop(group_id, RecoveredLog())
            if applied == 0 and log.base == INITIAL_ENTRY_ID:
                # A split initialized this replica, but the resulting replica state was not flushed.
                logs_without_state[group_id] = log
            else:
                self._load_replica(group_id, applied, replica_state, log)
        self._logs_without_state = logs | logs_without_state
        if any(log.base == INITIAL_ENTRY_ID for log in self._logs_without_state.values()):
            self._replay_targets = {group_id: log.hard_state[2] for group_id, log in self._logs_without_state.items()}
            self._replay_targets.update((group_id, replica.raft.commit) for group_id, replica in self.by_group.items())
        if not self.quarantined:
            self._state.discard_corrupt_files()
        self._destroy_merged_replicas()
        self._disk_monitors = tuple(
            each for each in map(disk_monitor_of, (self._log_store, self._state)) if each is not None
        )
        for monitor in self._disk_monitors:
            monitor.node = self._store.identity.node
        if self._store.settings.max_disk_bytes and (space := disk_monitor_of(self._state)) is not None:
            space.capacity_max = self._store.settings.max_disk_bytes

    @property
    def disk_monitors(self) -> tuple[DiskSpaceMonitor, ...]:
        """The free space monitors of the log store and the state store. Empty before `recover`, or without a disk."""
        return self._disk_monitors

    def write_stall_reason(self) -> str:
        """Return why this node rejects writes for lack of disk space, or an empty string if it accepts them."""
        return next(filter(None, (monitor.write_stall_reason() for monitor in self._disk_monitors)), "")

    def _destroy_merged_replicas(self) -> None:
        """Destroy the right side of each merge that became durable before the right side's tombstone did."""
        widest: StateMachine | None = None
        for replica, machine in sorted(initialized_replicas(self.by_group), key=lambda pair: pair[1].span()):
            if widest is not None and widest.has_absorbed(machine):
                self._destroy(replica, replica.replica_id, None)
            elif widest is None or machine.span()[1] > widest.span()[1]:
                widest = machine

    def start_group(self, group_id: int, replica_state: bytes) -> None:
        """Start the first replica of a group, whose initial state has just become durable."""
        self._load_replica(group_id, INITIAL_ENTRY_ID.index, replica_state, RecoveredLog())

    def _load_replica(self, group_id: int, applied: int, replica_state: bytes, log: RecoveredLog) -> None:
        """Recreate a replica from its durable replica state and its log."""
        replica_id, configuration, machine_state, start = decode_replica_state(replica_state)
        base, entries, reset_log = reconcile_log(group_id, applied, start, log)
        hard_state = HardState(*log.hard_state)
        term_is_behind = hard_state.term < base.term  # This happens to a split's right side before it has had a leader.
        if term_is_behind:
            hard_state = HardState(base.term, 0, hard_state.commit)
        log = RecoveredLog(hard_state, base, entries)
        replica = self._create_replica(
            group_id, replica_id, configuration, log, applied, machine_state if configuration.voters else None
        )
        if reset_log:
            self._store.log_batcher.persist(
                replica, GroupRecord(group_id, hard_state=hard_state, base=(base.index, base.term)), ()
            )
        elif term_is_behind:
            self._store.log_batcher.persist(replica, GroupRecord(group_id, hard_state=hard_state), ())

    def _create_replica(
        self,
        group_id: int,
        replica_id: int,
        configuration: Configuration,
        log: RecoveredLog,
        applied: int,
        machine_state: bytes | None,
    ) -> Replica:
        """Create a replica from a log and an applied index. Without `machine_state`, it waits for a snapshot."""
        store = self._store
        raft = Raft(
            replica_id, configuration, HardState(*log.hard_state), EntryId(*log.base), log.entries, applied,
            store.settings if group_id else self._pd_settings, self._rng, store.now, self._liveness.table, group_id,
        )  # fmt: skip
        state_machine = (
            None if machine_state is None else self._hooks.create_machine(group_id, machine_state, self._state)
        )
        replica = Replica(store, group_id, replica_id, raft, state_machine)
        previous = self.by_group.get(group_id)
        # The new replica replaces an uninitialized one, and inherits its entry in the liveness index.
        if previous is not None:
            replica.indexed_configuration = previous.indexed_configuration
            previous.is_removed = True
        self.by_group[group_id] = replica
        store.schedule(replica)
        store.timers.reschedule(replica)  # A sole voter elects itself in the first step.
        return replica

    def apply_split(self, parent: Replica, effect: StartGroup) -> None:
        """Create the replica for the right side of a split.

        The state store commits batches in order, so its replica state is durable no later than the left side's.
        """
        group_id = effect.group_id
        configuration = decode_configuration(effect.configuration)
        node = self._store.identity.node
        replica_id = next((each.replica_id for each in all_members(configuration) if each.node == node), 0)
        existing = self.by_group.get(group_id)
        if (
            not replica_id
            or self.tombstones.get(group_id, 0) > replica_id
            or group_id in self.destroying
            or group_id in self.quarantined
            or (existing is not None and existing.machine is not None)
        ):
            return
        # A log exists only if the split is being replayed.
        log = self._logs_without_state.pop(group_id, RecoveredLog())
        term, vote, commit = log.hard_state
        if existing is not None:  # An uninitialized replica may already have voted, and that vote must be kept.
            term, vote = existing.raft.term, existing.raft.vote
        hard_state = HardState(term, vote, max(commit, INITIAL_ENTRY_ID.index))
        entries = log.entries if log.base == INITIAL_ENTRY_ID else []
        self._state.commit_batch(
            group_id,
            INITIAL_ENTRY_ID.index,
            encode_replica_state(replica_id, configuration, effect.machine_state, INITIAL_ENTRY_ID),
        )
        initial_log = RecoveredLog(hard_state, INITIAL_ENTRY_ID, entries)
        replica = self._create_replica(
            group_id, replica_id, configuration, initial_log, INITIAL_ENTRY_ID.index, effect.machine_state
        )
        if log.base != INITIAL_ENTRY_ID:
            base = (INITIAL_ENTRY_ID.index, INITIAL_ENTRY_ID.term)
            self._store.log_batcher.persist(replica, GroupRecord(group_id, hard_state=hard_state, base=base), ())
            # Write the parent's commit index in the same record. A node that has the right side's log then always knows
            # that the split is committed.
            left = parent.raft
            self._store.log_batcher.persist(
                parent, GroupRecord(parent.group_id, hard_state=(left.term, left.vote, left.commit)), ()
            )
        if parent.raft.role == Role.LEADER:
            self._store.start_task(self._campaign(replica))

    def _campaign(self, replica: Replica) -> Coro[None]:
        """Campaign for a split's right side, once the followers have had time to learn that the split is committed."""
        yield Sleep(SPLIT_CAMPAIGN_HEARTBEATS * self._store.settings.heartbeat_seconds)
        if self.contains(replica):
            self._store.schedule(replica)
            replica.raft.step(Campaign())

    def create_uninitialized(self, group_id: int, replica_id: int) -> Replica | None:
        """Create a replica that is addressed for the first time. Returns None if it must not be created."""
        if self.tombstones.get(group_id, 0) > replica_id or group_id in self.destroying or group_id in self.quarantined:
            return None
        log = self._logs_without_state.get(group_id, RecoveredLog())
        if log.base != (0, 0):
            self._quarantine_orphan(group_id, replica_id)
            return None  # This is the right side of a split, and replaying the split will restore it.
        self._logs_without_state.pop(group_id, None)
        term, vote, _ = log.hard_state
        self._state.commit_batch(group_id, 0, encode_replica_state(replica_id, EMPTY_CONFIGURATION, b""))
        return self._create_replica(group_id, replica_id, EMPTY_CONFIGURATION, RecoveredLog((term, vote, 0)), 0, None)

    def _quarantine_orphan(self, group_id: int, replica_id: int) -> None:
        """Quarantine the right side of a split if all logs have been replayed and none has recreated it.

        That happens when the left side was quarantined before the split was durable. The right side has acknowledged
        entries, so it must not restart empty under the same replica id. That id is known only from the messages
        addressed to it.
        """
        for each in self.by_group.values():
            if each.machine is not None and each.raft.applied < self._replay_targets.get(each.group_id, 0):
                return
        del self._logs_without_state[group_id]
        self.tombstones[group_id], self.quarantined[group_id] = replica_id + 1, replica_id
        self._state.destroy_group(group_id, encode_quarantine(replica_id), None)

    def is_removed(self, group_id: int, replica_id: int) -> bool:
        """Return whether this replica id has been removed from this node, or replaced by a later one."""
        replica = self.by_group.get(group_id)
        return (self.tombstones.get(group_id, 0) if replica is None else replica.replica_id) > replica_id

    # -- removal and compaction --------------------------------------------------------------------------------------

    def remove(self, group_id: int, replica_id: int) -> None:
        """Remove the group's replica if its id is at most `replica_id`: delete its rows and leave a tombstone."""
        replica = self.by_group.get(group_id)
        if 0 < self.quarantined.get(group_id, 0) <= replica_id:
            self._end_quarantine(group_id, replica_id)
        elif replica is not None and replica.replica_id <= replica_id:
            if _is_only_copy(replica):
                _log.error("range %d is kept here, because this is its only voter; check `argosy ranges`", group_id)
                return
            self._destroy(replica, replica_id, None if replica.machine is None else replica.machine.span())
            self._store.observer.on_removed(replica)

    def _end_quarantine(self, group_id: int, replica_id: int) -> None:
        """End a quarantine: a healthy quorum has removed the replica, so its log and its old rows are not needed."""
        del self.quarantined[group_id]
        self.tombstones[group_id], self.destroying[group_id] = replica_id + 1, 0
        self._state.destroy_group(group_id, encode_tombstone(replica_id + 1), None)
        if not self.quarantined:
            self._state.discard_corrupt_files()

    def apply_merge(self, parent: Replica, effect: StopGroup) -> None:
        """Destroy the right side of a merge. Its rows stay, because they belong to `parent` from here on.

        The caller has already committed the parent's replica state, so that is durable no later than the tombstone.
        ranges/state/merge.py explains why the right side must be on this node and fully applied.
        """
        replica = self.by_group.get(effect.group_id)
        assert (
            replica is not None and replica.machine is not None and replica.machine.frozen_merge_id == effect.merge_id
        ), f"group {parent.group_id} merges group {effect.group_id}, which is not frozen for merge {effect.merge_id}"
        self._destroy(replica, replica.replica_id, None)

    def _destroy(self, replica: Replica, replica_id: int, span: tuple[bytes, bytes] | None) -> None:
        self._state.destroy_group(replica.group_id, self.detach(replica, replica_id), span)

    def detach(self, replica: Replica, replica_id: int) -> bytes:
        """Remove a replica from memory, and return the tombstone that the caller must make durable."""
        group_id = replica.group_id
        replica.stop()
        del self.by_group[group_id]
        replica.is_removed = True
        self._store.mark_changed(group_id)
        self.tombstones[group_id] = replica_id + 1
        self.destroying[group_id] = 0
        self._clear_lagging(group_id)
        self._liveness.on_replica_removed(replica)
        return encode_tombstone(replica_id + 1)

    def on_log_synced(self, sequence: int) -> None:
        """Finish destroying the groups whose log deletion is in a record up to `sequence`."""
        for group_id in [group_id for group_id, record in self.destroying.items() if 0 < record <= sequence]:
            del self.destroying[group_id]

    def on_state_flushed(self, group_id: int, index: int) -> None:
        """Compact a group's log after its state has become durable up to `index`, or delete it after a tombstone."""
        replica = self.by_group.get(group_id)
        if index == TOMBSTONE_INDEX and group_id in self.destroying:
            self.destroying[group_id] = self._store.log_batcher.delete_log(group_id)
        if replica is None or index <= replica.flushed_index:
            return
        replica.flushed_index = index
        self._compact_log(replica)
        for lagging in self._lagging.values():
            # Compact the oldest lagging group again. Its share of the retention budget may have shrunk, and an idle
            # group gets no flush of its own.
            if len(lagging) > 1:
                self._compact_log(self.by_group[next(iter(lagging))])

    def compact_logs(self) -> None:
        """Compact all logs. A start finds entries whose rows became durable after the log's last checkpoint."""
        for replica in self.by_group.values():
            self._compact_log(replica)

    def on_quiesced(self, replica: Replica) -> None:
        """Compact the log of a group that has quiesced. A follower may have caught up long after the last flush."""
        leader_state = replica.raft.leader_state
        if replica.raft.log.entries and (
            leader_state is None or all(each.match >= replica.flushed_index for each in leader_state.followers)
        ):
            self._compact_log(replica)

    def _compact_log(self, replica: Replica) -> None:
        """Discard the entries that the state store holds durably, except those that lagging followers still need.

        The retention budget is shared, so each group keeps less when more groups have lagging followers.

        While nodes are starved, an active follower keeps entries too. It may soon be elected, and would otherwise have
        to send snapshots to the replicas that lag, which starves the nodes further (rule Z8).
        """
        group_id, raft, index = replica.group_id, replica.raft, replica.flushed_index
        compact_index = index
        leader_state = raft.leader_state
        self._clear_lagging(group_id)
        followers = () if leader_state is None else leader_state.followers
        if leader_state is not None:
            compact_index = min([index, *[each.match for each in followers]])
        elif raft.support.expected_pause and not raft.quiesced and self._has_room_for_logs():
            compact_index = raft.log.offset
        if compact_index < index:
            store = self._store
            is_live = any(raft.support.is_live(each.member.node, store.now) for each in followers if each.match < index)
            lagging = self._lagging[is_live]
            share = NODE_RETENTION_FACTOR * store.settings.memory_scale / (len(lagging) + 1)
            factor = min(LIVE_FOLLOWER_RETENTION_FACTOR if is_live else 1, share)
            entries_in_budget = raft.log.count_within_bytes(index, int(factor * LOG_RETAINED_BYTES))
            compact_index = max(
                compact_index, index - min(int(factor * store.settings.log_retained_entries), entries_in_budget)
            )
            if index - compact_index > raft.log.count_within_bytes(index, SMALL_LOG_BYTES):
                lagging[group_id] = None
        if compact_index > raft.log.offset:
            raft.step(Compact(compact_index))
            assert raft.log.offset <= replica.flushed_index, "a log must keep the entries whose rows are not durable"
            self._log_store.compact(group_id, raft.log.offset)

    def _has_room_for_logs(self) -> bool:
        """Return whether the disk could hold the node's whole retention budget."""
        return all(each.write_headroom >= NODE_RETENTION_FACTOR * LOG_RETAINED_BYTES for each in self._disk_monitors)

    def _clear_lagging(self, group_id: int) -> None:
        for groups in self._lagging.values():
            groups.pop(group_id, None)


def _is_only_copy(replica: Replica) -> bool:
    """Return whether a replica is its group's only voter. Nothing can remove it without an entry in its own log."""
    configuration = replica.raft.configuration
    voter_ids = {each.replica_id for each in (*configuration.voters, *configuration.outgoing)}
    return voter_ids == {replica.replica_id} and replica.machine is not None and not replica.machine.frozen_merge_id


def reconcile_log(group_id: int, applied: int, start: EntryId, log: RecoveredLog) -> tuple[EntryId, list[Entry], bool]:
    """Match a recovered log with the group's durable state. Returns (base, entries, whether the log was reset).

    `applied` is the state's applied index, and `start` is the base in its replica state. The state can be ahead of the
    log only if its rows arrived without a log, as those of a snapshot do. The log then restarts at `start`. It may even
    hold a different entry at that index, if the node stopped before it had recorded the new base.

    Raises `DiskError` if the log and the state cannot belong together.
    """
    base, entries = EntryId(*log.base), log.entries
    reset_log = applied == start.index and _term_at(log, applied) != start.term
    if base.index > applied or (applied > base.index + len(entries) and not reset_log):
        raise DiskError(
            f"the Raft log and the state store of this data directory do not match: group {group_id} is "
            f"applied up to index {applied}, but its log covers {base.index} to {base.index + len(entries)}; "
            f"{RECOVERY_ADVICE}"
        )
    return (start, [], True) if reset_log else (base, entries, False)


def _term_at(log: RecoveredLog, index: int) -> int | None:
    """Return the term at an index of a recovered log, or None if the log does not cover that index."""
    base, term = log.base
    if index == base:
        return term
    return log.entries[index - base - 1].term if base < index <= base + len(log.entries) else None


def initialized_replicas(replicas: dict[int, Replica]) -> list[tuple[Replica, StateMachine]]:
    """Return each replica that has a state machine, with that machine. The others wait for their first snapshot."""
    return [(each, each.machine) for each in replicas.values() if each.machine is not None]


def initial_replica_state(configuration: Configuration, machine_state: bytes) -> bytes:
    """Return the replica state of a group in a new cluster: replica 1, at INITIAL_ENTRY_ID."""
    return encode_replica_state(1, configuration, machine_state, INITIAL_ENTRY_ID)
