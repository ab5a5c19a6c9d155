"""Rewrites the files of a stopped node without their free pages, applied log entries and ballast.

The rows and the replica states stay exactly as they are, so a node of a cluster still agrees with its peers. Each file
is built and synced in a subdirectory, and replaces its original by a rename. After a crash at any point, the directory
thus holds a valid combination of old and new files.
"""

import fcntl
import logging
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from stat import S_IMODE
from typing import Any, Final, NamedTuple
lazy import shutil

import lmdb

from argosy.node.base.errors import DirectoryError, DiskError
from argosy.node.base.files import copy_owner, make_directory, sync_directory, sync_file
from argosy.node.base.pinned_path import DataPath
from argosy.node.protocol.events import GroupRecord, LogRecord, RecoveredLog
from argosy.node.protocol.replica_state import decode_replica_state, decode_tombstone
from argosy.node.storage.disk.ballast import Ballast
from argosy.node.storage.disk.data_dir import DataDir, is_deleted, open_stopped_data_dir
from argosy.node.storage.disk.integrity import ID_KEY, read_environment_id
from argosy.node.storage.disk.lmdb_environment import (
    DATA_FILE,
    LOCK_FILE,
    LOG_MAP_DIVISOR,
    STATE_MAP_DIVISOR,
    describe_error,
    map_size,
    open_environment,
)
from argosy.node.storage.disk.space import LmdbUsage, ballast_bytes, low_space_reason, no_room_reason
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.log.wal import WAL_FILE, WriteAheadLog
from argosy.node.storage.state.format import ROWS_TREE, TREES, corruption_error, decode_replica_states
from argosy.node.storage.state.verify import StateVerifier
lazy from argosy.node.storage.integrity.inspection import Inspection, inspect_state, open_data_file
lazy from argosy.node.storage.integrity.repair import writer_lock

WORK_DIRECTORY: Final = "compacting"
SMALL_WAL_BYTES: Final = 128 << 10  # The WAL grows again under load.
BYTES_PER_COMMIT: Final = 16 << 20
CLOSE_LIVE_BYTES_MAX: Final = 32 << 20  # This bounds the time that a close spends on copying.
CLOSE_PLAIN_BYTES_MAX: Final = 256 << 20  # This bounds the time of its checks, which decompress every row.
CLOSE_SLACK_BYTES: Final = 4 << 20  # The WAL and the ballast of a new directory take three quarters of this.
BLOATED_LOG_BYTES: Final = 32 << 20  # An embedded node of any size rewrites a larger log.
IDLE_LOG_BYTES_MAX: Final = 3 << 19  # A close leaves a log store of this size alone.

Progress = Callable[[str, int, int], None]


class FinalUsage(NamedTuple):
    """The use of a state store's file at its last commit, and the size of its rows before compression."""

    file: LmdbUsage
    plain_bytes: int


def directory_bytes(path: DataPath) -> int:
    """Return the total size of the files in a data directory, whose two stores may be links to other disks."""
    files = [*Path(path).iterdir(), *Path(path, "state").rglob("*"), *Path(path, "journal").rglob("*")]
    return sum([each.stat().st_size for each in files if each.is_file()])


def compact_files(path: DataPath, progress: Progress) -> None:
    """Compact the data directory `path`. Raises `DirectoryError` if it is in use, and otherwise `DiskError`."""
    directory = open_stopped_data_dir(path)
    try:
        if directory.pending_recovery() is not None:
            raise DirectoryError(f"the recovery of {path} was interrupted: run `argosy recover apply` again first")
        with writer_lock(directory.state_path):
            for store in (directory.state_path, directory.log_path):
                shutil.rmtree(store / WORK_DIRECTORY, ignore_errors=True)
            inspection = _inspect_intact(directory.state_path, progress)
            for store in (directory.state_path, directory.log_path):
                Ballast(store).release()
            _compact_log(directory.log_path, decode_replica_states(inspection.records.items(), directory.state_path))
            _compact_state(directory.state_path, inspection, progress)
    except (lmdb.Error, OSError) as error:
        raise DiskError(
            f"{path} could not be compacted: {describe_error(error)}; the data is intact, and compaction needs free "
            "disk space for one copy of the live data"
        ) from error
    finally:
        directory.close()


def _inspect_intact(path: DataPath, progress: Progress) -> Inspection:
    inspection = inspect_state(path, partial(progress, "checking"))
    if inspection.problem:  # LMDB would crash on a damaged page, or copy it into a sound-looking tree.
        raise corruption_error(path, inspection.problem)
    return inspection


def shrink_at_close(directory: DataDir, usage: FinalUsage) -> None:
    """Compact a small directory that is mostly unused, or the bloated log of any other. A failure is only logged.

    The directory must still be locked, and its stores closed.
    """
    stores = directory.state_path, directory.log_path
    try:
        if not usage.file.high_water or is_deleted(directory.path):  # A forked child cannot measure the store.
            return
        for store in stores:
            shutil.rmtree(store / WORK_DIRECTORY, ignore_errors=True)
        live = (directory.state_path / DATA_FILE).stat().st_size - usage.file.reusable
        # Other files in the directory do not count, because they would make every close due.
        unused = usage.file.reusable + _log_bytes(directory) + sum([Ballast(store).size() for store in stores])
        is_small = live <= CLOSE_LIVE_BYTES_MAX and usage.plain_bytes <= CLOSE_PLAIN_BYTES_MAX
        is_due = is_small and unused > live + CLOSE_SLACK_BYTES
        if is_due and all(map(_is_replaceable, stores)):
            with writer_lock(directory.state_path):
                _shrink(directory, live, is_mostly_free=usage.file.reusable > live)
        elif _log_bytes(directory) > BLOATED_LOG_BYTES and _is_replaceable(directory.log_path):
            _shrink_log(directory)
    except Exception as error:
        logging.getLogger("argosy").warning("cannot shrink %s, which keeps its data: %s", directory.path, error)


def _log_bytes(directory: DataDir) -> int:
    return sum([(directory.log_path / name).stat().st_size for name in (DATA_FILE, WAL_FILE)])


def _is_replaceable(store: DataPath) -> bool:
    """Return whether a closed store has room for a copy, no file that is a link, and no reader in another process."""
    if low_space_reason(store) or any(os.path.islink(store / name) for name in (DATA_FILE, WAL_FILE)):
        return False
    # While any process uses LMDB's lock file, that keeps the transaction number of the old data file.
    with open(store / LOCK_FILE, "r+b") as lock:
        try:
            fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def _shrink(directory: DataDir, live: int, is_mostly_free: bool) -> None:
    """Shrink the ballast and the log first. They need almost no room, and so make room for the copy of the rows."""
    path = directory.state_path
    inspection = _inspect_intact(path, lambda *_: None) if is_mostly_free else None
    for ballast in Ballast(path), Ballast(directory.log_path):  # The next open may find the disk full.
        ballast.release(ballast.size() - ballast_bytes(live, ballast.size()))
    if _log_bytes(directory) > IDLE_LOG_BYTES_MAX:
        _shrink_log(directory)
    if inspection is None:
        return
    if reason := no_room_reason(path, live):  # The attempt would fill the disk for other programs too.
        raise DiskError(f"its rows cannot be copied, because {reason}")
    _compact_state(path, inspection, lambda *_: None)


def _shrink_log(directory: DataDir) -> None:
    path = directory.state_path
    with open_data_file(path) as fd, StateVerifier(path, fd) as verifier:
        records = verifier.metadata_records()
    _compact_log(directory.log_path, decode_replica_states(records.items(), path))


@contextmanager
def _work_directory(store: DataPath) -> Iterator[DataPath]:
    path = store / WORK_DIRECTORY
    shutil.rmtree(path, ignore_errors=True)
    make_directory(path)
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)


def _install(file: DataPath, store: DataPath) -> None:
    """Replace the store's file of the same name, and keep its owner and permissions."""
    original = (store / file.name).stat()
    with open(file, "rb") as copy:
        with suppress(PermissionError):  # Some file systems have no permissions.
            os.fchmod(copy.fileno(), S_IMODE(original.st_mode))
        copy_owner(copy.fileno(), original)
        sync_file(copy.fileno())
    os.replace(file, store / file.name)
    sync_directory(store)


def _compact_state(path: DataPath, original: Inspection, progress: Progress) -> None:
    """Copy the trees in key order. Appending fills every page, whereas LMDB's own compaction keeps half-empty ones."""
    rows = original.rows
    size = map_size(path, STATE_MAP_DIVISOR)
    with _work_directory(path) as work:
        with (
            open_environment(path, size, max_dbs=len(TREES), readonly=True) as source,
            open_environment(work, size, max_dbs=len(TREES)) as target,
        ):
            for name in TREES:
                for copied in _copy_tree(source, target, name):
                    if name == ROWS_TREE:
                        progress("copying", min(copied, rows), rows)  # A long key has several entries.
        copy = inspect_state(work, partial(progress, "checking"))
        if copy.problem or copy.rows != rows or copy.records != original.records:
            raise OSError(f"the copy of the rows differs from the original {copy.problem}".rstrip())
        _install(work / DATA_FILE, path)


def _copy_tree(source: Any, target: Any, name: bytes) -> Iterator[int]:
    """Copy one tree in transactions of bounded size, and yield the number of rows so far after each."""
    tree, copied = target.open_db(name), 0
    with source.begin(db=source.open_db(name, create=False)) as reader:
        cursor = reader.cursor()
        more = cursor.first()
        while more:
            batch, size = [], 0
            while more and size < BYTES_PER_COMMIT:
                row = cursor.item()
                batch.append(row)
                size += len(row[0]) + len(row[1])
                more = cursor.next()
            with target.begin(write=True, db=tree) as writer:
                _, added = writer.cursor().putmulti(batch, append=True)
            assert added == len(batch), "the rows of an intact tree must ascend"
            copied += added
            yield copied


def try_compact_log(path: DataPath, replica_states: Mapping[int, tuple[int, bytes]]) -> None:
    """Compact the log store of a starting node. A failure, as on a full disk, leaves it as valid as before."""
    try:
        _compact_log(path, replica_states)
    except (lmdb.Error, OSError, DiskError) as error:
        logging.getLogger("argosy").warning("cannot shrink %s: %s", path, error)


def _compact_log(path: DataPath, replica_states: Mapping[int, tuple[int, bytes]]) -> None:
    """Replace the log store by a new one with the same id, which holds only the entries that are not applied yet.

    The new store numbers its records afresh, so neither of its two files fits the other old one. An empty WAL fits
    both LMDB files, and therefore stands in while they are exchanged.
    """
    store_id = read_environment_id(path)
    if not store_id:
        return  # The node stopped before it had created its log store.
    logs = _use_log_store(LogStore(path, lambda _: None), [])
    records = [_unapplied_part(group_id, log, replica_states.get(group_id)) for group_id, log in logs.items()]
    with _work_directory(path) as work:
        new = work / path.name
        make_directory(new)
        with open_environment(new, map_size(new, LOG_MAP_DIVISOR)) as environment, environment.begin(write=True) as txn:
            txn.put(ID_KEY, store_id)
        events: list[object] = []
        _use_log_store(LogStore(new, events.append, wal_bytes=SMALL_WAL_BYTES), records)
        if _use_log_store(LogStore(new, events.append), []) != _as_logs(records):
            raise OSError(f"the copy of the Raft log is incomplete {events}")
        WriteAheadLog(work, store_id, SMALL_WAL_BYTES, must_exist=False).close()
        for file in (work / WAL_FILE, new / DATA_FILE, new / WAL_FILE):
            _install(file, path)


def _use_log_store(store: LogStore, records: list[GroupRecord]) -> dict[int, RecoveredLog]:
    """Read a store's logs, append `records`, and close it with all its records in LMDB. Raises `OSError` otherwise."""
    try:
        logs = store.recover()
        if records:
            store.submit(LogRecord(1, records))
    finally:
        store.close()
    if not store.is_checkpointed:
        raise OSError("the Raft log could not be written")
    return logs


def _unapplied_part(group_id: int, log: RecoveredLog, state: tuple[int, bytes] | None) -> GroupRecord:
    """Return a group's log without the entries that its durable state includes.

    A log that a start has yet to reconcile with a snapshot or a split stays as it is.
    """
    base, entries = log.base, log.entries
    if state is not None and not decode_tombstone(state[1]):
        applied, count = state[0], state[0] - base[0]
        if 0 < count <= len(entries) and applied != decode_replica_state(state[1])[3].index:
            base, entries = (applied, entries[count - 1].term), entries[count:]
    return GroupRecord(group_id, log.hard_state, base[0] + 1, entries, base)


def _as_logs(records: list[GroupRecord]) -> dict[int, RecoveredLog]:
    return {
        each.group_id: RecoveredLog(each.hard_state or (0, 0, 0), each.base or (0, 0), list(each.entries))
        for each in records
    }
