"""What a stopped node holds of each group, read from its directory as it lies: the ground for a recovery's plan.

Owns the forms (class tags 85 to 87) and the reading of them. A log is played to its end, in memory only: a replica is
told with the span that it will have when all of its log counts, and right sides of splits that are still to be made
are told, too. Does not own what is made of it (ranges/placement/recovery/plan.py). Read next: node/storage/recovery.py.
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
    """A replica that holds rows, or will when its node has started again.

    `parent` is the group whose log makes it by a split (0: it is there); `sure` says that this will happen whatever
    becomes of the rest of that log, since it had happened before. `anew`: its log begins anew after `base`. `journal`
    is (last index, its term) and `journal_term` the term as the journal has them, `last` the position that counts.
    `settled` is the last index that was known to be committed here. `configuration` is the latest in the log, encoded;
    the span and what follows are those after the last entry (of group 0 empty). `newest` is the largest timestamp.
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
    """What a replica of group 0 knows when all of its log counts.

    `nodes` are (node, state, address), `ids` the next of (node, group, merge), `descriptors` with their
    `next_replicas`, `merged` the groups that are no more.
    """

    nodes: tuple[tuple[int, str, str], ...]
    next_ids: tuple[int, int, int]
    upper_bound: int
    descriptors: tuple[RangeDescriptor, ...]
    next_replica_ids: tuple[int, ...]
    merged: tuple[int, ...]


class RecoveryNodeInfo(Message, frozen=True, tag=Tag.RECOVERY_NODE_INFO):
    """What one stopped node holds. `gone` are groups of which it held a replica once, or holds an empty one."""

    cluster: bytes
    node: int
    incarnation: int
    address: str
    replicas: tuple[RecoveryReplicaInfo, ...]
    removed_groups: tuple[int, ...]
    catalog: RecoveryCatalogInfo | None


@dataclass(slots=True)
class _ReplayTask:
    """A replica whose log is to be played."""

    group_id: int
    replica_id: int
    configuration: Configuration
    machine_state: bytes
    applied: int
    start: EntryId
    parent_group_id: int = 0
    is_certain: bool = True


def collect_node_info(stopped_node: StoppedNode) -> RecoveryNodeInfo:
    """Everything that the node holds. Raises `DiskError`."""
    return _InfoCollector(stopped_node).read()


class _InfoCollector:
    """One walk over a directory: marks first, then the right sides of splits that logs still make."""

    def __init__(self, stopped_node: StoppedNode) -> None:
        self._stopped_node = stopped_node
        self._queue: deque[_ReplayTask] = deque()
        self._queued_groups: set[int] = set()
        self._tombstones: dict[int, int] = {}  # group -> the least replica id that may still come
        self._catalog: RecoveryCatalogInfo | None = None

    def read(self) -> RecoveryNodeInfo:
        identity = self._stopped_node.identity
        empty = []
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
                empty.append(group_id)
        replicas = tuple(sorted(self._replay_all(), key=lambda each: each.group_id))
        gone = sorted({*self._tombstones, *empty} - self._queued_groups)
        return RecoveryNodeInfo(
            identity.cluster,
            identity.node,
            identity.incarnation,
            identity.address,
            replicas,
            tuple(gone),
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
                known = decode_configuration(entry.body)
                latest = known if known.version > latest.version else latest
            if index > task.applied and self._apply(task, machine, entry, index <= committed):
                committed = max(committed, index)
        last = EntryId(base.index + len(entries), entries[-1].term if entries else base.term)
        return RecoveryReplicaInfo(
            task.group_id, task.replica_id, task.parent_group_id, task.is_certain, log_reset, base, last_entry_id(stored), stored.hard_state[0], last,
            committed, task.applied, encode_configuration(latest), *self._range_summary(machine),
        )  # fmt: skip

    def _create_machine(self, task: _ReplayTask) -> StateMachine:
        view = self._stopped_node.view
        if task.group_id == PD_GROUP_ID:
            return ClusterCatalog(view, task.machine_state)
        return RangeStateMachine(task.group_id, view, task.machine_state, _unreachable, _unreachable)

    def _apply(self, task: _ReplayTask, machine: StateMachine, entry: Entry, committed: bool) -> bool:
        """Whether the entry turns out to have been applied here before, whatever the log says of its commit."""
        known = False
        if entry.kind == EntryKind.CONFIGURATION:
            machine.configuration = decode_configuration(entry.body)
        elif entry.kind == EntryKind.COMMAND:
            for effect in machine.apply(entry.body, None).effects:
                if isinstance(effect, StartGroup):
                    known |= self._split_off(task, effect, committed)
        return known

    def _split_off(self, parent: _ReplayTask, effect: StartGroup, committed: bool) -> bool:
        """As node/replica/lifecycle.py:ReplicaManager.apply_split does; True if it did so before, which shows that it was committed."""
        group_id, node = effect.group_id, self._stopped_node.identity.node
        configuration = decode_configuration(effect.configuration)
        replica_id = next((each.replica_id for each in all_members(configuration) if each.node == node), 0)
        if not replica_id or self._tombstones.get(group_id, 0) > replica_id or group_id in self._queued_groups:
            return False
        self._queued_groups.add(group_id)
        known = group_id in self._stopped_node.logs and self._stopped_node.logs[group_id].base == INITIAL_ENTRY_ID
        is_certain = parent.is_certain and (committed or known)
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
        return known

    def _range_summary(self, machine: StateMachine) -> tuple[bytes, bytes, int, int, int, int]:
        """Start, end, span version, merge, heir and newest timestamp of a range; group 0 is told for itself."""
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
        assert isinstance(machine, ClusterCatalog), "a group is a range, or group 0"
        self._catalog = _catalog_info(machine, CatalogStorage(self._stopped_node.view))
        return b"", b"", 0, 0, 0, 0


def _log_after_restart(task: _ReplayTask, stored: RecoveredLog) -> tuple[EntryId, Sequence[Entry], bool]:
    """(base, entries, whether the log begins anew) as they will be when its node has started."""
    if task.parent_group_id and stored.base != INITIAL_ENTRY_ID:
        return INITIAL_ENTRY_ID, (), True
    return reconcile_log(task.group_id, task.applied, task.start, stored)


def _catalog_info(catalog: ClusterCatalog, storage: CatalogStorage) -> RecoveryCatalogInfo:
    placed = [catalog.range_index.get(group_id) for group_id in catalog.range_index.group_ids()]
    known = [each for each in placed if each is not None]
    return RecoveryCatalogInfo(
        tuple((row.node, row.state, row.address) for _, row in sorted(catalog.nodes.items())),
        (catalog.next_ids.node, catalog.next_ids.group_id, catalog.next_ids.merge_id),
        storage.upper_bound(),
        tuple(each.descriptor for each in known),
        tuple(each.next_replica_id for each in known),
        tuple(sorted(catalog.merges.merged)),
    )


def _unreachable(*_: object) -> Coro[None]:
    raise AssertionError("a log is played without a leader")
