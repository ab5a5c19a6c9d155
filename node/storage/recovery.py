"""The directory of a stopped node, as a recovery reads it, and the one change that a recovery makes in it.

Owns the order of the steps by which a directory is changed, and that they may be cut short anywhere. Does not own what
is changed: that is decided from the directories of all surviving nodes (ranges/placement/recovery/plan.py).

1. A copy of what stood there is kept in `recovered-….json`, then `recovering` says that the rest is under way: from
   now on no node starts here, until all is done.
2. Logs are amended by one record of the journal, so by all of them or none. Rows and marks are not touched: all that a
   recovery changes is in entries at the ends of logs, which are applied as any entry is.
3. The identity names the new cluster.
4. `recovering` goes. After a kill at any moment the same plan goes on where it was, and done twice it changes nothing.

Read next: ranges/placement/recovery/plan.py.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from argosy.node.base.codec import Message
from argosy.node.base.errors import DirectoryError, DiskError
from argosy.node.protocol.events import GroupRecord, LogRecord, LogSynced, RecoveredLog
from argosy.node.protocol.tags import Tag
from argosy.node.raft.messages import Entry, EntryId
from argosy.node.storage.disk.data_dir import DataDir, StoredIdentity, open_stopped_data_dir
from argosy.node.storage.integrity.repair import FindAffected, open_state_store
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.state.store import StateStore


class LogRewrite(Message, frozen=True, tag=Tag.LOG_REWRITE):
    """What becomes of one group's log: `hard`, and `entries` (term, kind, body) from index `first` on.

    `last` (index, term) and `term` are those of the log as it was looked at. With a `base` (index, term) the log
    begins anew after it; (0, 0) for none.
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
        """(index, term) of the last entry, once it is done."""
        return self.first_index + len(self.entries) - 1, self.entries[-1][0]


class DataDirChange(Message, frozen=True, tag=Tag.DATA_DIR_CHANGE):
    """All that a recovery changes in the directory of `node`, as it was looked at in its `life`.

    `cluster` becomes `successor`, and `routes` are where group 0 is then.
    """

    node: int
    incarnation: int
    cluster: bytes
    new_cluster: bytes
    routes: tuple[tuple[int, str], ...]
    rewrites: tuple[LogRewrite, ...]


@dataclass(frozen=True, slots=True)
class StoppedNode:
    """What lies in the directory of a stopped node: logs, (applied index, mark) by group, and the applied rows.

    What is put into `view` is forgotten when the directory is closed.
    """

    identity: StoredIdentity
    logs: dict[int, RecoveredLog]
    replica_states: dict[int, tuple[int, bytes]]
    view: StateStore


@contextmanager
def open_stopped_node(path: str | Path, find_affected: FindAffected) -> Iterator[StoppedNode]:
    """Look at the directory of a stopped node. Raises `DirectoryError` (it runs, or is none) and `DiskError`."""
    directory = open_stopped_data_dir(path)
    try:
        if directory.pending_recovery() is not None:
            raise DirectoryError(
                f"recover was cut short in {path}: run `argosy recover apply` again, with the same plan"
            )
        identity = _identity(directory)
        logs = read_logs(directory)
        state = open_state_store(directory.state_path, lambda _: None, find_affected)
        try:
            yield StoppedNode(identity, logs, state.replica_states(), state)
        finally:
            state.close(flush=False)
    finally:
        directory.close()


def apply_data_dir_change(
    path: str | Path, change: DataDirChange, make_backup: Callable[[dict[int, RecoveredLog]], bytes]
) -> bool:
    """Carry the change out, or go on with it where it was cut short; False if it was done before.

    `before` makes, of the logs as they were, what is kept for people. Raises `DirectoryError` where the directory is
    not as it was looked at; then nothing is changed.
    """
    directory = open_stopped_data_dir(path)
    try:
        identity = _identity(directory)
        if identity.node != change.node:
            raise DirectoryError(f"{path} is that of node {identity.node}, not of node {change.node}")
        pending_plan = directory.pending_recovery()
        if pending_plan not in (None, change.new_cluster):
            raise DirectoryError(f"in {path} another plan was begun and cut short: apply that one to its end")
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
    """One record holds them all."""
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
    """The position of a log's last entry, or its base."""
    index, term = log.base
    return EntryId(index + len(log.entries), log.entries[-1].term if log.entries else term)


def _identity(directory: DataDir) -> StoredIdentity:
    assert directory.identity is not None, "an opened directory of a stopped node has an identity"
    return directory.identity


def read_logs(directory: DataDir) -> dict[int, RecoveredLog]:
    """Read and check the whole Raft log store of a stopped node."""
    log_store = LogStore(directory.log_path, lambda _: None)
    try:
        return log_store.recover()
    finally:
        log_store.close()
