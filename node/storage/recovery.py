"""Reads and rewrites the data directory of a stopped node for loss-of-quorum recovery.

ranges/placement/recovery/plan.py decides the changes from the directories of all surviving nodes. This module applies
them to one directory in four steps:

1. Save a backup in `recovered-*.json`, and then create the file `recovering`, which prevents the node from starting.
2. Rewrite the logs in a single log record, so that either all or none of them change. Rows and replica states are not
   touched. Every change is an entry at the end of a log, and is applied like any other entry.
3. Write the new cluster id to the identity file.
4. Remove `recovering`.

After a crash at any point, applying the same plan again resumes the work. Applying a finished plan changes nothing.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass

from argosy.node.base.codec import Message
from argosy.node.base.errors import DirectoryError, DiskError
from argosy.node.base.pinned_path import DataPath
from argosy.node.protocol.events import GroupRecord, LogRecord, LogSynced, RecoveredLog
from argosy.node.protocol.tags import Tag
from argosy.node.raft.messages import Entry, EntryId
from argosy.node.storage.disk.data_dir import DataDir, StoredIdentity, open_stopped_data_dir
from argosy.node.storage.integrity.repair import FindAffected, repair_or_upgrade
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.state.store import StateStore, open_state_store


class LogRewrite(Message, frozen=True, tag=Tag.LOG_REWRITE):
    """A change to one group's log: a new hard state, and `entries` (term, kind, body) from `first_index` on.

    `last` (index, term) and `term` describe the log as the plan saw it. Unless `base` (index, term) is (0, 0), the log
    restarts after that position.
    """

    group_id: int
    last: tuple[int, int]
    term: int
    hard_state: tuple[int, int, int]
    base: tuple[int, int]
    first_index: int
    entries: tuple[tuple[int, int, bytes], ...]

    @property
    def end(self) -> tuple[int, int]:
        """The (index, term) of the last entry after the rewrite."""
        return self.first_index + len(self.entries) - 1, self.entries[-1][0]


class DataDirChange(Message, frozen=True, tag=Tag.DATA_DIR_CHANGE):
    """All changes that a recovery makes to the data directory of `node`, which the plan saw at `incarnation`.

    The cluster id changes from `cluster` to `new_cluster`, and `routes` lists the new members of the placement driver.
    """

    node: int
    incarnation: int
    cluster: bytes
    new_cluster: bytes
    routes: tuple[tuple[int, str], ...]
    rewrites: tuple[LogRewrite, ...]


@dataclass(frozen=True, slots=True)
class StoppedNode:
    """The contents of a stopped node's data directory.

    `replica_states` maps each group to its applied index and replica state. `view` reads the applied rows, and anything
    written to it is discarded when the directory is closed.
    """

    identity: StoredIdentity
    logs: dict[int, RecoveredLog]
    replica_states: dict[int, tuple[int, bytes]]
    view: StateStore


@contextmanager
def open_stopped_node(path: str | DataPath, find_affected: FindAffected) -> Iterator[StoppedNode]:
    """Open a stopped node's data directory for reading.

    Raises `DirectoryError` if the node is running or the path is not a data directory, and `DiskError` for damage.
    """
    directory = open_stopped_data_dir(path)
    try:
        if directory.pending_recovery() is not None:
            raise DirectoryError(
                f"the recovery of {path} was interrupted: run `argosy recover apply` again with the same plan"
            )
        identity = _identity(directory)
        logs = read_logs(directory)
        state = open_state_store(
            directory.state_path, lambda _: None, lambda path: repair_or_upgrade(path, find_affected)
        )
        try:
            yield StoppedNode(identity, logs, state.replica_states(), state)
        finally:
            state.close(flush=False)
    finally:
        directory.close()


def apply_data_dir_change(
    path: str | DataPath, change: DataDirChange, make_backup: Callable[[dict[int, RecoveredLog]], bytes]
) -> bool:
    """Apply a change, or resume it after an interruption. Returns False if it had already been applied.

    `make_backup` turns the original logs into the contents of the backup file. Raises `DirectoryError`, and changes
    nothing, if the directory differs from what the plan saw.
    """
    directory = open_stopped_data_dir(path)
    try:
        identity = _identity(directory)
        if identity.node != change.node:
            raise DirectoryError(f"{path} belongs to node {identity.node}, not to node {change.node}")
        pending_plan = directory.pending_recovery()
        if pending_plan not in (None, change.new_cluster):
            raise DirectoryError(f"another recovery plan was interrupted in {path}: finish applying that plan first")
        if identity.cluster == change.cluster:
            _rewrite_logs(directory, change, make_backup, fresh=pending_plan is None)
            directory.switch_cluster(change.new_cluster, change.routes)
        elif identity.cluster != change.new_cluster:
            raise DirectoryError(f"{path} belongs to cluster {identity.cluster.hex()}, not to {change.cluster.hex()}")
        elif pending_plan is None:
            return False
        directory.end_recovery()
        return True
    finally:
        directory.close()


def _rewrite_logs(
    directory: DataDir, change: DataDirChange, make_backup: Callable[[dict[int, RecoveredLog]], bytes], fresh: bool
) -> None:
    events: list[object] = []
    log_store = LogStore(directory.log_path, events.append)
    try:
        logs = log_store.recover()
        if fresh or not _is_done(logs, change.rewrites):
            _check_unchanged(directory, logs, change)
            directory.begin_recovery(change.new_cluster, change.new_cluster.hex()[:8], make_backup(logs))
            if change.rewrites:
                log_store.submit(LogRecord(1, [_to_group_record(each) for each in change.rewrites]))
        else:
            events.append(LogSynced(0))
    finally:
        log_store.close()
    if change.rewrites and not any(isinstance(each, LogSynced) for each in events):
        raise DiskError(f"the logs in {directory.path} were not changed: {log_store.space.write_error or events}")


def _to_group_record(rewrite: LogRewrite) -> GroupRecord:
    entries = [Entry(*entry) for entry in rewrite.entries]
    return GroupRecord(
        rewrite.group_id,
        rewrite.hard_state,
        rewrite.first_index,
        entries,
        None if rewrite.base == (0, 0) else rewrite.base,
    )


def _is_done(logs: dict[int, RecoveredLog], rewrites: Sequence[LogRewrite]) -> bool:
    """Return whether the rewrites have been written. They share one record, so a partial result is impossible."""
    return all(last_entry_id(logs.get(each.group_id, RecoveredLog())) == each.end for each in rewrites)


def _check_unchanged(directory: DataDir, logs: dict[int, RecoveredLog], change: DataDirChange) -> None:
    identity = _identity(directory)
    changed = identity.incarnation != change.incarnation
    for each in change.rewrites:
        log = logs.get(each.group_id, RecoveredLog())
        changed |= last_entry_id(log) != each.last or log.hard_state[0] != each.term
    if changed:
        raise DirectoryError(
            f"{directory.path} has changed since the plan was made (was its node started?): "
            "stop all nodes and make a new plan"
        )


def last_entry_id(log: RecoveredLog) -> EntryId:
    """Return the id of a log's last entry, or its base if it has no entries."""
    index, term = log.base
    return EntryId(index + len(log.entries), log.entries[-1].term if log.entries else term)


def _identity(directory: DataDir) -> StoredIdentity:
    assert directory.identity is not None, "the data directory of a stopped node must have an identity"
    return directory.identity


def read_logs(directory: DataDir) -> dict[int, RecoveredLog]:
    """Read and check the whole Raft log store of a stopped node."""
    log_store = LogStore(directory.log_path, lambda _: None)
    try:
        return log_store.recover()
    finally:
        log_store.close()


def restart_logs(path: DataPath, bases: Mapping[int, EntryId]) -> None:
    """Empty the logs of some groups in a salvaged copy of a single node, and continue each after its base."""
    records = [
        GroupRecord(group_id, (base.term, 0, base.index), base.index + 1, [], (base.index, base.term))
        for group_id, base in bases.items()
    ]
    events: list[object] = []
    with (
        closing(open_stopped_data_dir(path)) as directory,
        closing(LogStore(directory.log_path, events.append)) as store,
    ):
        store.recover()
        store.submit(LogRecord(1, records))
    if not any(isinstance(each, LogSynced) for each in events):
        raise DiskError(f"the logs in {path} could not be written: {store.space.write_error or events}")
