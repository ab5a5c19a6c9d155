"""The Raft log store: one on-disk log for all groups of a node, with one record per step.

Records have increasing even numbers, and become durable in the WAL (node/storage/log/wal.py). When the WAL is full, a
checkpoint merges its records (node/storage/log/batch.py) and writes the result to LMDB as a few large records, in order
of their numbers. An odd number n + 1 holds the live data that was copied out of old records along with record n.

A background thread does the writing. A caller that would only wait for it can write in its own thread instead, with
`stage` and `write_staged`.
"""

import os
import queue
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import lmdb
from mypy_extensions import mypyc_attr

from argosy.node.base import green
from argosy.node.base.config import DISK_FULL_RETRY_SECONDS
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError
from argosy.node.base.files import make_directory, sync_directory
from argosy.node.base.fork import fork_registry
from argosy.node.base.pinned_path import DataPath, as_path, deleted_message, is_replaced
from argosy.node.base.threads import new_thread
from argosy.node.protocol.events import DiskFailed, LogRecord, LogSynced, PendingWrite, RecoveredLog
from argosy.node.storage.disk.integrity import ID_KEY, check_environment, ensure_environment_id, write_environment_id
from argosy.node.storage.disk.lmdb_environment import (
    LOG_MAP_DIVISOR,
    convert_format,
    describe_error,
    map_size,
    measure_usage,
    open_environment,
)
from argosy.node.storage.disk.space import (
    DiskFullGuard,
    DiskSpaceMonitor,
    LmdbUsage,
    disk_full_message,
    unwritten_disk,
)
from argosy.node.storage.log.batch import LogBatch, encode_group_records
from argosy.node.storage.log.index import GARBAGE_BYTES_MIN, LogIndex, RecordWrite, RunCopy
from argosy.node.storage.log.record import EntryRun, decode_record, encode_record, record_key
from argosy.node.storage.log.wal import WAL_BYTES, WriteAheadLog

WAL_GROWTH_DIVISOR = 8  # The WAL grows if a checkpoint has to write more than this fraction of the WAL's size.
BALLAST_RELEASE_BYTES_MIN = 256 << 10


@mypyc_attr(weakrefs=True)
class LogStore:
    """The Raft log store of one node. It implements `LogStorePort`.

    1. Each write transaction begins and ends in one call, because LMDB binds it to a thread. Every commit is synced,
       because an unsynced one can leave a file that crashes the next process to open it.
    2. The first error is reported once, by `DiskFailed`, and nothing is written afterwards: after a failed sync, later
       writes cannot be trusted. The exception is a full disk that is known to have damaged nothing
       (node/storage/disk/space.py). That write is retried until it succeeds.
    3. Records are written in order. The caller writes `_staged` records only while the background thread is idle, and
       before it queues later ones. After recovery, only the background thread checkpoints and uses the index.
    4. Records up to `_checkpointed` are in LMDB, and later ones are in the WAL. Whatever a start finds in LMDB is
       durable, because LMDB writes and syncs a commit's meta page last, in one call, and reverts it on failure. The end
       of the WAL may be only in the page cache, so `recover` writes it again.
    5. `_compactions` refers only to durable entries, and never to a log that was reset or destroyed since. A checkpoint
       therefore finds all the entries that it refers to.
    6. A record is reported as durable only if the store is still in its data directory. Writes to deleted files
       succeed, but no later start would find them.
    """

    __deletable__ = ("_environment",)  # A forked child deletes this attribute.

    def __init__(
        self,
        path: str | DataPath,
        notify: Callable[[object], None],
        map_bytes: int = 0,
        garbage_bytes_min: int = GARBAGE_BYTES_MIN,
        wal_bytes: int = WAL_BYTES,
        read_only: bool = False,
    ) -> None:
        """Create or open the log store in the directory `path`. Raises `DiskError`.

        `notify` is called from the background thread. `garbage_bytes_min` is the amount of garbage that is always
        tolerated before live data is copied out of old records. `wal_bytes` is the size of a new WAL. A `read_only`
        store changes no file, and reports each record as durable without writing it.
        """
        self._path = as_path(path)
        self._notify = notify
        self._read_only = read_only
        self._index = LogIndex(garbage_bytes_min)
        self._last_number = 0  # The number of the last submitted record.
        # Maps the store's sequences, which restart with every start, to record numbers.
        self._sequence_offset: int | None = None
        self._recovered = False
        self._forked = False
        self._queue: queue.SimpleQueue[PendingWrite | None] = queue.SimpleQueue()
        self._pid = os.getpid()
        self._staged: list[PendingWrite] = []
        self._compactions: dict[int, int] = {}  # Each group's compaction index since the last checkpoint.
        self._checkpointed = 0
        self._checkpoint_writes: list[RecordWrite] = []  # The planned writes of an unfinished checkpoint.
        self._last_written = 0  # The number of the last record that the background thread has written.
        self._last_queued = 0  # The number of the last record that was queued for that thread.
        self._closing = threading.Event()
        # Gets the seconds of each write and sync of the WAL, in the thread that wrote it, once the node is monitored.
        self.on_sync: Callable[[float], None] | None = None
        self.space = unwritten_disk(self._path) if read_only else DiskSpaceMonitor(self._path, owner=self, is_log=True)
        self._open(map_bytes, wal_bytes)

    def _open(self, map_bytes: int, wal_bytes: int) -> None:
        read_only = self._read_only
        try:
            if not read_only:
                make_directory(self._path)
                convert_format(self._path, (None,))
            expected_id = check_environment(self._path, check_leaves=True)
            map_bytes = map_bytes or map_size(self._path, LOG_MAP_DIVISOR)
            self._environment = open_environment(self._path, map_bytes, readonly=read_only, lock=not read_only)
        except (lmdb.Error, OSError) as error:
            raise DiskError(f"the Raft log {self._path} cannot be opened: {describe_error(error)}") from error
        flags = self._environment.flags()
        # A writable memory map would turn a full disk into SIGBUS.
        assert flags["sync"] and flags["metasync"] and not flags["writemap"], "LMDB must sync every commit"
        self._environment.reader_check()
        self._guard, self._wal = self._open_wal(expected_id, wal_bytes)
        self._usage = measure_usage(self._environment, ())
        fork_registry.add(self)
        self._thread = new_thread("argosy-journal", self._run)
        self._thread.start()

    def _open_wal(self, expected_id: bytes, wal_bytes: int) -> tuple[DiskFullGuard, WriteAheadLog]:
        try:
            environment_id = ensure_environment_id(self._path, expected_id, self._environment)
            must_exist = bool(expected_id) or self._read_only
            wal = WriteAheadLog(self._path, environment_id, wal_bytes, must_exist, self._read_only)
            if not must_exist:
                write_environment_id(self._path, environment_id)
            elif not self._read_only:  # A compaction may have renamed the files, and ended before its own sync.
                sync_directory(self._path)
            self._data_file = self._path / "data.mdb"
            self._data_status = self._data_file.stat()
            return DiskFullGuard(self._data_file, self._read_only), wal
        except (lmdb.Error, OSError) as error:
            self._environment.close()
            raise DiskError(f"the Raft log {self._path} cannot be created: {error}") from error
        except DiskError:
            self._environment.close()
            raise

    # -- called by the event loop ------------------------------------------------------------------------------------

    def recover(self) -> dict[int, RecoveredLog]:
        """Read all logs. Call this once, before the first `submit`. Raises `DiskError` if a record is damaged."""
        assert not self._recovered, "a log store can be recovered only once"
        self._recovered = True
        try:
            with self._environment.begin() as transaction:
                for key, value in transaction.cursor():
                    if key == ID_KEY:
                        continue
                    number = int.from_bytes(key, "big")
                    self._index.load_record(number, len(value), *decode_record(key, value))
                    self._checkpointed = number & ~1
            batch, self._last_number = self._build_batch({}, ())
            logs = batch.apply_to(self._index.finish_load())
        except lmdb.Error as error:
            raise DiskError(f"the Raft log {self._path} cannot be read: {error}; {RECOVERY_ADVICE}") from error
        except DiskError as error:
            raise DiskError(f"the Raft log {self._path} cannot be read: {error}") from error
        if not self._read_only:
            self._wal.resync()
        return logs

    def submit(self, record: LogRecord) -> None:
        """Queue a record for the background thread, which reports `LogSynced` when it is durable. Never blocks."""
        self._staged.append(self._prepare_write(record))
        self._queue_staged()

    def stage(self, record: LogRecord) -> bool:
        """Stage a record for `write_staged`, which the caller must then call soon.

        Returns False if the background thread is busy. The record is then queued for that thread, as by `submit`.
        """
        self._staged.append(self._prepare_write(record))
        if self._last_written != self._last_queued:
            self._queue_staged()
        return bool(self._staged)

    def write_staged(self) -> LogSynced | DiskFailed | None:
        """Write the staged records in the calling thread, and return the resulting event. Blocks.

        Returns None if nothing is staged, or if the background thread takes over because the WAL or the disk is full.
        An interrupt loses nothing, because that thread also gets the records that are not written by then.
        """
        writes = self._staged
        if not writes or self._forked:
            return None
        try:
            if not self._append_to_wal(writes):
                self._queue_staged()
                return None
        except Exception as error:
            if not self._guard.is_retryable(error):
                self._staged = []
                self._queue.put(None)  # Stop the background thread, so that nothing more is written.
                return self._failure(error)
            self._queue_staged()
            return None
        except BaseException:
            if self._wal.last_number >= writes[-1].number:
                self._staged = []
                self._notify(LogSynced(writes[-1].sequence))
            else:
                self._queue_staged()
            raise
        self._staged = []
        return LogSynced(writes[-1].sequence)

    def _queue_staged(self) -> None:
        writes, self._staged = self._staged, []
        self._last_queued = writes[-1].number
        for write in writes:
            self._queue.put(write)

    def _prepare_write(self, record: LogRecord) -> PendingWrite:
        assert self._recovered, "a log store must be recovered before the first submit"
        if self._forked:
            raise DiskError(f"this process is a fork of the node that owns {self._path}, and must not write to it")
        number = self._last_number + 2
        if self._sequence_offset is None:
            self._sequence_offset = number - 2 * record.sequence
        assert number == 2 * record.sequence + self._sequence_offset, "record sequences must be consecutive"
        self._last_number = number
        for each in record.groups:
            if each.destroyed or each.base is not None:
                self._compactions.pop(each.group_id, None)
        return PendingWrite(record.sequence, number, encode_group_records(record.groups))

    def compact(self, group_id: int, index: int) -> None:
        """Let the next checkpoint discard a group's entries at or below `index`."""
        self._compactions[group_id] = index

    @property
    def is_checkpointed(self) -> bool:
        """Whether LMDB holds every record, so that the WAL is not needed. Read it after `close`."""
        return self._checkpointed == self._last_number

    def usage(self) -> LmdbUsage:
        """Return the use of the LMDB file as of the last checkpoint."""
        return self._usage

    def commit_soon(self) -> None:
        """Do nothing, because the log store writes every record immediately."""

    def release_after_fork(self) -> None:
        """Drop the environment in a forked child, which shares its locks and handles with the parent.

        The child must not write through the environment. It must not close it either, because closing waits for a
        thread that does not exist in the child.
        """
        self._forked = True
        del self._environment

    def close(self) -> None:
        """Write the submitted records unless the disk is full, stop the background thread, and close the files."""
        if self._thread.is_alive() and not self._forked:
            if self._staged:
                self._queue_staged()
            self._closing.set()
            self._queue.put(None)
            self._thread.join()
        fork_registry.discard(self)
        if not self._forked:
            self._environment.close()
        self._guard.close()
        self._wal.close()

    # -- the background thread ---------------------------------------------------------------------------------------

    def _run(self) -> None:
        while True:
            writes, keep_running = self._drain_queue()
            green.stay_in_process(self._pid)
            if writes and not self._write(writes):
                return
            if not keep_running:
                break
            writes.clear()  # They may be large, and the next ones may be a long time away.
        if self._last_number and not self._read_only:  # A checkpoint is possible only after `recover`.
            # After a failure, the records stay in the WAL, where they are just as durable.
            with suppress(lmdb.Error, OSError, DiskError):
                self._checkpoint([])

    def _write(self, writes: Sequence[PendingWrite]) -> bool:
        """Write records durably and report them, retrying while the disk is full. Returns False if it gave up."""
        while True:
            try:
                if not self._append_to_wal(writes):
                    self._checkpoint(writes)
            except Exception as error:
                if not self._guard.is_retryable(error):
                    self._notify(self._failure(error))
                    return False
                # The state store could take whatever this write leaves over, so the rest of the ballast stays.
                size = sum([len(each.value) for each in self._checkpoint_writes])
                if self.space.release_ballast(max(size, BALLAST_RELEASE_BYTES_MIN)):
                    continue
                self.space.write_error = disk_full_message("Raft log", self._path, error)
                if self._closing.wait(DISK_FULL_RETRY_SECONDS):
                    return False  # The records were never reported as durable, so they can be dropped.
                green.stay_in_process(self._pid)
                continue
            self.space.write_error = ""
            self._last_written = writes[-1].number
            self._notify(LogSynced(writes[-1].sequence))
            return True

    def _failure(self, error: Exception) -> DiskFailed:
        return DiskFailed(f"the Raft log {self._path} cannot be written: {describe_error(error)}; the node stops")

    def _drain_queue(self) -> tuple[list[PendingWrite], bool]:
        """Wait for the queue, and return all queued records and whether the thread should keep running."""
        writes: list[PendingWrite] = []
        while not writes or not self._queue.empty():
            write = self._queue.get()
            if write is None:
                return writes, False
            writes.append(write)
        return writes, True

    def _append_to_wal(self, writes: Sequence[PendingWrite]) -> bool:
        if self._read_only:
            return True
        on_sync = self.on_sync
        started_at = 0.0 if on_sync is None else self.space.now()
        appended = self._wal.append(writes[0].number, [write.value for write in writes])
        if appended and on_sync is not None:
            on_sync(self.space.now() - started_at)
        if is_replaced(self._data_file, self._data_status):
            raise DiskError(deleted_message(self._path.parent))
        return appended

    def _checkpoint(self, writes: Sequence[PendingWrite]) -> None:
        """Move the WAL's records and `writes` into LMDB. After a failed attempt, retry the writes that it planned."""
        if not self._checkpoint_writes:
            batch, last = self._build_batch(self._pop_compactions(), writes)
            self._checkpoint_writes = self._index.plan_checkpoint(batch, self._checkpointed, last)
            del batch  # It holds another copy of the entries.
        if not self._checkpoint_writes:
            return
        # An LMDB write transaction must begin and commit on the same thread.
        with self._environment.begin(write=True) as transaction:
            for record_write in self._checkpoint_writes:
                _append_record(transaction, record_write.number, record_write.value)
                if record_write.copies:
                    runs = list(_read_runs(transaction, record_write.copies))
                    _append_record(
                        transaction, record_write.number + 1, encode_record(record_write.number + 1, (), runs)
                    )
                for number in record_write.deletions:
                    deleted = transaction.delete(record_key(number))
                    assert deleted, f"record {number} was already deleted"
        self._checkpointed = self._checkpoint_writes[-1].number
        size = sum([len(record_write.value) for record_write in self._checkpoint_writes])
        self._checkpoint_writes = []
        self._wal.checkpoint(self._checkpointed)
        self._wal.reset()
        self._usage = measure_usage(self._environment, ())
        if size > self._wal.size // WAL_GROWTH_DIVISOR and self.space.can_spare(self._wal.size):
            self._wal.grow()  # In a larger WAL, most entries are compacted before a checkpoint has to move them.

    def _build_batch(self, compactions: Mapping[int, int], writes: Sequence[PendingWrite]) -> tuple[LogBatch, int]:
        """Merge the WAL's records and `writes`. Returns the batch and the number of its last record."""
        batch, last = LogBatch(compactions), self._checkpointed
        for number, value in self._wal.read(self._checkpointed):
            batch.add_record(number, value)
            last = number
        for write in writes:
            batch.add_record(write.number, write.value)
            last = write.number
        return batch, last

    def _pop_compactions(self) -> dict[int, int]:
        """Take all pending compactions. They are popped one by one, because the event loop may change them."""
        compactions: dict[int, int] = {}
        with suppress(KeyError):
            while True:
                group_id, index = self._compactions.popitem()
                compactions[group_id] = index
        return compactions


def _append_record(transaction: Any, number: int, value: bytes) -> None:
    written = transaction.put(record_key(number), value, append=True)
    assert written, f"record {number} must have a higher number than all stored records"


def _read_runs(transaction: Any, copies: Sequence[RunCopy]) -> Iterator[EntryRun]:
    """Yield the live part of each run to copy. `copies` must be ordered by source record."""
    source = -1
    runs: dict[tuple[int, int], EntryRun] = {}
    for copy in copies:
        if copy.source != source:
            source = copy.source
            value = transaction.get(record_key(source))
            assert value is not None, f"record {source} is missing although it has live entries"
            runs = {(run.group_id, run.sequence): run for run in decode_record(record_key(source), value)[1]}
        yield runs[copy.group_id, copy.sequence].subrange(copy.first, copy.last)
