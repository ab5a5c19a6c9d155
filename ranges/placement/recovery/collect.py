"""Collection of a stopped node's replicas from its data directory, as input for a recovery plan.

Each log is replayed to its end, in memory only. A replica is therefore described with the span that it would have if
its whole log were committed. The right sides of splits that are still unapplied are included.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from argosy.node.base.codec import Message
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.events import RecoveredLog
from argosy.node.protocol.replica_state import decode_replica_state, decode_tombstone
from argosy.node.protocol.state_machine import StartGroup, StateMachine
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import all_members, decode_configuration, encode_configuration
from argosy.node.raft.messages import Configuration, Entry, EntryId, EntryKind
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID, reconcile_log
from argosy.node.storage.recovery import StoppedNode, last_entry_id
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.state.state_machine import RangeStateMachine


class RecoveryReplicaInfo(Message, frozen=True, tag=Tag.RECOVERY_REPLICA_INFO):
    """A replica that is initialized, or will be after its node restarts.

    - `parent_group_id`: the group whose log creates this replica by a split, or 0 if the replica exists.
    - `is_certain`: the replica exists or its split is known to be committed, whatever happens to the rest of the
      parent's log.
    - `log_reset`: the log restarts after `log_base` when the node starts.
    - `stored_last`, `stored_term`: (index, term) of the last entry, and the current term, as found in the log store.
    - `last`: (index, term) of the last entry after a restart, by which survivors are compared.
    - `committed`: the highest index known to be committed on this node.
    - `configuration`: the latest configuration in the log, encoded.
    - `start` and the following fields: the state after the last entry, empty for the placement driver. `max_ts` is the
      largest timestamp in the range.
    """

    group_id: int
    replica_id: int
    parent_group_id: int
    is_certain: bool
    log_reset: bool
    log_base: tuple[int, int]
    stored_last: tuple[int, int]
    stored_term: int
    last: tuple[int, int]
    committed: int
    applied: int
    configuration: bytes
    start: bytes
    end: bytes
    range_version: int
    frozen_merge_id: int
    merge_target: int
    max_ts: int

    @property
    def members(self) -> Configuration:
        """The latest configuration."""
        return decode_configuration(self.configuration)


class RecoveryCatalogInfo(Message, frozen=True, tag=Tag.RECOVERY_CATALOG_INFO):
    """The contents of a catalog replica after its whole log has been applied.

    `nodes` lists (node, state, address). `next_ids` is (node, group, merge). `next_replica_ids` is parallel to
    `descriptors`. `merged` lists the groups that were merged away.
    """

    nodes: tuple[tuple[int, str, str], ...]
    next_ids: tuple[int, int, int]
    upper_bound: int
    descriptors: tuple[RangeDescriptor, ...]
    next_replica_ids: tuple[int, ...]
    merged: tuple[int, ...]


class RecoveryNodeInfo(Message, frozen=True, tag=Tag.RECOVERY_NODE_INFO):
    """The replicas of one stopped node. `removed_groups` lists groups with a tombstone or an uninitialized replica."""

    cluster: bytes
    node: int
    incarnation: int
    address: str
    replicas: tuple[RecoveryReplicaInfo, ...]
    removed_groups: tuple[int, ...]
    catalog: RecoveryCatalogInfo | None


@dataclass(slots=True)
class _ReplayTask:
    """A replica whose log is to be replayed."""

    group_id: int
    replica_id: int
    configuration: Configuration
    machine_state: bytes
    applied: int
    start: EntryId
    parent_group_id: int = 0
    is_certain: bool = True


def collect_node_info(stopped_node: StoppedNode) -> RecoveryNodeInfo:
    """Describe all replicas of a stopped node. Raises `DiskError` if its data cannot be read."""
    return _InfoCollector(stopped_node).read()


class _InfoCollector:
    """One pass over a data directory: first the stored replicas, then those that splits in their logs create."""

    def __init__(self, stopped_node: StoppedNode) -> None:
        self._stopped_node = stopped_node
        self._queue: deque[_ReplayTask] = deque()
        self._queued_groups: set[int] = set()
        self._tombstones: dict[int, int] = {}  # group id -> lowest replica id that may still be created
        self._catalog: RecoveryCatalogInfo | None = None

    def read(self) -> RecoveryNodeInfo:
        identity = self._stopped_node.identity
        uninitialized = []
        for group_id, (applied, replica_state) in sorted(self._stopped_node.replica_states.items()):
            min_replica_id = decode_tombstone(replica_state)
            if min_replica_id:
                self._tombstones[group_id] = min_replica_id
                continue
            replica_id, configuration, machine, start = decode_replica_state(replica_state)
            if configuration.voters:
                self._queued_groups.add(group_id)
                self._queue.append(_ReplayTask(group_id, replica_id, configuration, machine, applied, start))
            else:
                uninitialized.append(group_id)
        replicas = tuple(sorted(self._replay_all(), key=lambda each: each.group_id))
        removed_groups = sorted({*self._tombstones, *uninitialized} - self._queued_groups)
        return RecoveryNodeInfo(
            identity.cluster,
            identity.node,
            identity.incarnation,
            identity.address,
            replicas,
            tuple(removed_groups),
            self._catalog,
        )

    def _replay_all(self) -> Iterator[RecoveryReplicaInfo]:
        while self._queue:
            yield self._replay(self._queue.popleft())

    def _replay(self, task: _ReplayTask) -> RecoveryReplicaInfo:
        stored = self._stopped_node.logs.get(task.group_id, RecoveredLog())
        base, entries, log_reset = _log_after_restart(task, stored)
        committed = max(task.applied, 0 if log_reset else min(stored.hard_state[2], base.index + len(entries)))
        machine = self._create_machine(task)
        machine.configuration = latest = task.configuration
        for index, entry in enumerate(entries, base.index + 1):
            if entry.kind == EntryKind.CONFIGURATION:
                configuration = decode_configuration(entry.body)
                latest = configuration if configuration.version > latest.version else latest
            if index > task.applied and self._apply(task, machine, entry, index <= committed):
                committed = max(committed, index)
        last = EntryId(base.index + len(entries), entries[-1].term if entries else base.term)
        return RecoveryReplicaInfo(
            task.group_id,
            task.replica_id,
            task.parent_group_id,
            task.is_certain,
            log_reset,
            base,
            last_entry_id(stored),
            stored.hard_state[0],
            last,
            committed,
            task.applied,
            encode_configuration(latest),
            *self._range_summary(machine),
        )

    def _create_machine(self, task: _ReplayTask) -> StateMachine:
        view = self._stopped_node.view
        if task.group_id == PD_GROUP_ID:
            return ClusterCatalog(view, task.machine_state)
        return RangeStateMachine(task.group_id, view, task.machine_state, _unreachable, _unreachable)

    def _apply(self, task: _ReplayTask, machine: StateMachine, entry: Entry, committed: bool) -> bool:
        """Apply one entry. Returns True if this node evidently applied it before, so that it is committed."""
        was_applied = False
        if entry.kind == EntryKind.CONFIGURATION:
            machine.configuration = decode_configuration(entry.body)
        elif entry.kind == EntryKind.COMMAND:
            for effect in machine.apply(entry.body, None).effects:
                if isinstance(effect, StartGroup):
                    was_applied |= self._split_off(task, effect, committed)
        return was_applied

    def _split_off(self, parent: _ReplayTask, effect: StartGroup, committed: bool) -> bool:
        """Queue the right side of a split for replay, mirroring `ReplicaManager.apply_split`.

        Returns True if the node has applied this split before, which proves that it was committed.
        """
        group_id, node = effect.group_id, self._stopped_node.identity.node
        configuration = decode_configuration(effect.configuration)
        replica_id = next((each.replica_id for each in all_members(configuration) if each.node == node), 0)
        if not replica_id or self._tombstones.get(group_id, 0) > replica_id or group_id in self._queued_groups:
            return False
        self._queued_groups.add(group_id)
        was_applied = group_id in self._stopped_node.logs and self._stopped_node.logs[group_id].base == INITIAL_ENTRY_ID
        is_certain = parent.is_certain and (committed or was_applied)
        self._queue.append(
            _ReplayTask(
                group_id,
                replica_id,
                configuration,
                effect.machine_state,
                1,
                INITIAL_ENTRY_ID,
                parent.group_id,
                is_certain,
            )
        )
        return was_applied

    def _range_summary(self, machine: StateMachine) -> tuple[bytes, bytes, int, int, int, int]:
        """Return a range's start, end, range version, frozen merge id, merge target and largest timestamp.

        For the placement driver, store its catalog separately and return empty values.
        """
        if isinstance(machine, RangeStateMachine):
            max_ts = max(machine.min_start_ts, machine.safe_point, machine.mvcc.max_timestamp(*machine.span()))
            return (
                machine.start,
                machine.end,
                machine.range_version,
                machine.frozen_merge_id,
                machine.merge_target,
                max_ts,
            )
        assert isinstance(machine, ClusterCatalog), "a group must be a range or the placement driver"
        self._catalog = _catalog_info(machine, CatalogStorage(self._stopped_node.view))
        return b"", b"", 0, 0, 0, 0


def _log_after_restart(task: _ReplayTask, stored: RecoveredLog) -> tuple[EntryId, Sequence[Entry], bool]:
    """Return (base, entries, whether the log is reset) as they will be after the node has started."""
    if task.parent_group_id and stored.base != INITIAL_ENTRY_ID:
        return INITIAL_ENTRY_ID, (), True
    return reconcile_log(task.group_id, task.applied, task.start, stored)


def _catalog_info(catalog: ClusterCatalog, storage: CatalogStorage) -> RecoveryCatalogInfo:
    lookups = [catalog.range_index.get(group_id) for group_id in catalog.range_index.group_ids()]
    entries = [each for each in lookups if each is not None]
    return RecoveryCatalogInfo(
        tuple((row.node, row.state, row.address) for _, row in sorted(catalog.nodes.items())),
        (catalog.next_ids.node, catalog.next_ids.group_id, catalog.next_ids.merge_id),
        storage.upper_bound(),
        tuple(each.descriptor for each in entries),
        tuple(each.next_replica_id for each in entries),
        tuple(sorted(catalog.merges.merged)),
    )


def _unreachable(*_: object) -> Coro[None]:
    raise AssertionError("log replay must not run leader-only code")
