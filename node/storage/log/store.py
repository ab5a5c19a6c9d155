"""The journal: one log on disk for all groups of a node, one record per disk commit.

Owns the journal's environment and its thread; who has nothing else to do may write in his own. Records have even
numbers, rising. They are durable in the front (node/storage/log/wal.py); when that is full, what they come to (node/storage/log/batch.py)
moves into the environment as few large records, which lie in order of their numbers, and of which number n + 1 holds
what was copied beside record n. Does not own their bytes (node/storage/log/record.py) nor which of them are needed
(node/storage/log/index.py). Read next: node/storage/log/batch.py.
"""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from typing import Any, NamedTuple

import lmdb
from mypy_extensions import mypyc_attr

from argosy.node.base.config import DISK_FULL_RETRY_SECONDS
from argosy.node.base.errors import RECOVERY_ADVICE, DiskError
from argosy.node.base.files import make_directory
from argosy.node.base.fork import fork_registry
from argosy.node.protocol.events import DiskFailed, LogRecord, LogSynced, RecoveredLog
from argosy.node.storage.disk.integrity import ID_KEY, check_environment, ensure_environment_id, write_environment_id
from argosy.node.storage.disk.lmdb_environment import (
    JOURNAL_MAP_DIVISOR,
    convert_format,
    describe_error,
    map_size,
    measure_usage,
    open_environment,
)
from argosy.node.storage.disk.space import (
    LOG_RESERVE_DIVISOR,
    DiskFullGuard,
    DiskSpaceMonitor,
    LmdbUsage,
    disk_full_message,
)
from argosy.node.storage.log.batch import LogBatch, encode_group_records
from argosy.node.storage.log.index import GARBAGE_BYTES_MIN, LogIndex, RecordWrite, RunCopy
from argosy.node.storage.log.record import EntryRun, decode_record, encode_record, record_key
from argosy.node.storage.log.wal import WAL_BYTES, WriteAheadLog

MOVED_SHARE = 8  # of the front's bytes, one part in so many may have to move when it is full


class PendingWrite(NamedTuple):
    """A record that was submitted."""

    sequence: int
    number: int
    value: bytes


@mypyc_attr(weakrefs=True)
class LogStore:
    """The journal of one node (`JournalPort`).

    1. Each write transaction begins and ends in one call, in one thread (traps 21); every commit is synced (traps 22).
    2. The first error is told once, by `Failed`, and nothing is written afterwards (traps 23), but for a full disk
       that is known to have changed nothing (node/storage/disk/space.py): the same is tried again until it is done.
    3. Records are written in their order: what is `_kept` for the caller's own thread is written before anything is
       given to the other one, which is idle then. Only that one moves what the front holds, and looks at the index.
    4. What is durable is in the environment up to record `_moved`, and in the front after it. What a start finds in the
       environment is on the disk: LMDB writes and syncs the page that makes a commit count in one call, after all else,
       and takes it back if that fails. In the front it may not be, so that is written again (node/storage/log/wal.py).
    5. `_cuts` are of entries that are durable, and of no log that ended since: a move finds all that they mean.
    """

    __deletable__ = ("_environment",)  # in a forked child

    def __init__(
        self,
        path: str | Path,
        notify: Callable[[object], None],
        map_bytes: int = 0,
        garbage_bytes_min: int = GARBAGE_BYTES_MIN,
        wal_bytes: int = WAL_BYTES,
    ) -> None:
        """Open the folder `path`, made if missing. `notify` is called from the journal's thread. Raises `DiskError`.

        `garbage_bytes_min`: with more of it, what is needed is copied to the tail. `front_bytes`: of a new journal.
        """
        self._path = Path(path)
        self._notify = notify
        self._index = LogIndex(garbage_bytes_min)
        self._last_number = 0  # number of the last record
        self._sequence_offset: int | None = None  # from a host's sequences to ours: a host begins anew at each start
        self._recovered = False
        self._forked = False
        self._queue: SimpleQueue[PendingWrite | None] = SimpleQueue()
        self._staged: list[PendingWrite] = []
        self._compactions: dict[int, int] = {}  # since the last move: what each group needs no more
        self._checkpointed = 0
        self._checkpoint_writes: list[RecordWrite] = []  # of a move that is not done yet
        self._last_written = 0  # number of the last record that the thread has written
        self._last_queued = 0  # likewise, that it was given
        self._closing = threading.Event()
        self.space = DiskSpaceMonitor(self._path, owner=self, reserve_divisor=LOG_RESERVE_DIVISOR)
        try:
            make_directory(self._path)
            convert_format(self._path, (None,))
            expected_id = check_environment(self._path, check_leaves=True)
            self._environment = open_environment(self._path, map_bytes or map_size(self._path, JOURNAL_MAP_DIVISOR))
        except (lmdb.Error, OSError) as error:
            raise DiskError(f"the journal {self._path} does not open: {describe_error(error)}") from error
        flags = self._environment.flags()
        assert flags["sync"] and flags["metasync"] and not flags["writemap"], "each commit is synced (traps 22, 24)"
        self._environment.reader_check()
        self._guard, self._wal = self._open_wal(expected_id, wal_bytes)
        self._usage = measure_usage(self._environment, ())
        fork_registry.add(self)
        self._thread = threading.Thread(target=self._run, name="argosy-journal", daemon=True)
        self._thread.start()

    def _open_wal(self, expected_id: bytes, wal_bytes: int) -> tuple[DiskFullGuard, WriteAheadLog]:
        try:
            environment_id = ensure_environment_id(self._path, expected_id, self._environment)
            wal = WriteAheadLog(self._path, environment_id, wal_bytes, must_exist=bool(expected_id))
            if not expected_id:
                write_environment_id(self._path, environment_id)
            return DiskFullGuard(self._path / "data.mdb"), wal
        except (lmdb.Error, OSError) as error:
            self._environment.close()
            raise DiskError(f"the journal {self._path} cannot be made: {error}") from error
        except DiskError:
            self._environment.close()
            raise

    # -- on the loop --------------------------------------------------------------------------------------------

    def recover(self) -> dict[int, RecoveredLog]:
        """Read everything once, before the first submit. Raises `DiskError` naming a torn or foreign record."""
        assert not self._recovered, "a journal is recovered once, before anything is submitted"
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
            raise DiskError(f"the journal {self._path} cannot be read: {error}; {RECOVERY_ADVICE}") from error
        except DiskError as error:
            raise DiskError(f"the journal {self._path} cannot be read: {error}") from error
        self._wal.resync()
        return logs

    def submit(self, record: LogRecord) -> None:
        """Write it durably, in the journal's thread; `Synced` follows. Never blocks."""
        self._staged.append(self._prepare_write(record))
        self._queue_staged()

    def stage(self, record: LogRecord) -> bool:
        """Like `submit`, but the caller is to call `write_kept` soon, in place of a wait; False: it need not."""
        self._staged.append(self._prepare_write(record))
        if self._last_written != self._last_queued:
            self._queue_staged()
        return bool(self._staged)

    def write_staged(self) -> LogSynced | DiskFailed | None:
        """Write what is kept in the calling thread; None if the journal's thread goes on with it. Blocks.

        An interrupt loses nothing: what is not written by then is the thread's.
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
                self._queue.put(None)  # nothing is written any more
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
        assert self._recovered, "a journal is recovered before anything is submitted"
        if self._forked:
            raise DiskError(f"this process is a fork of the node that owns {self._path}: it must not write there")
        number = self._last_number + 2
        if self._sequence_offset is None:
            self._sequence_offset = number - 2 * record.sequence
        assert number == 2 * record.sequence + self._sequence_offset, "sequences of records rise by one"
        self._last_number = number
        for each in record.groups:
            if each.destroyed or each.base is not None:
                self._compactions.pop(each.group_id, None)
        return PendingWrite(record.sequence, number, encode_group_records(record.groups))

    def compact(self, group_id: int, index: int) -> None:
        """The group needs no entry at or below `index` any more."""
        self._compactions[group_id] = index

    def usage(self) -> LmdbUsage:
        """Return the use of the LMDB file as of the last move."""
        return self._usage

    def commit_soon(self) -> None:
        """Do nothing: the journal commits every record at once."""

    def release_after_fork(self) -> None:
        """A forked child must not write through its parent's environment (traps 26), nor close it, which waits for a
        thread that it lacks."""
        self._forked = True
        del self._environment

    def close(self) -> None:
        """Write what was submitted, if there is room, end the thread and wait for it."""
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

    # -- in the thread ------------------------------------------------------------------------------------------

    def _run(self) -> None:
        while True:
            writes, more = self._drain_queue()
            if writes and not self._write(writes):
                return
            if not more:
                break
        if self._last_number:  # it was recovered
            with suppress(lmdb.Error, OSError, DiskError):  # then it stays in the front, where it is just as durable
                self._checkpoint([])

    def _write(self, writes: Sequence[PendingWrite]) -> bool:
        """Whether it is durable, and told so; waits while the disk is full."""
        while True:
            try:
                if not self._append_to_wal(writes):
                    self._checkpoint(writes)
            except Exception as error:
                if not self._guard.is_retryable(error):
                    self._notify(self._failure(error))
                    return False
                if self.space.release_ballast():
                    continue
                self.space.write_error = disk_full_message("journal", self._path, error)
                if self._closing.wait(DISK_FULL_RETRY_SECONDS):
                    return False  # nobody was told that it is durable
                continue
            self.space.write_error = ""
            self._last_written = writes[-1].number
            self._notify(LogSynced(writes[-1].sequence))
            return True

    def _failure(self, error: Exception) -> DiskFailed:
        return DiskFailed(f"the journal {self._path} cannot be written: {describe_error(error)}; the node stops")

    def _drain_queue(self) -> tuple[list[PendingWrite], bool]:
        """All that is submitted, at least one; and whether to go on."""
        writes: list[PendingWrite] = []
        queue = self._queue
        while not writes or not queue.empty():
            write = queue.get()
            if write is None:
                return writes, False
            writes.append(write)
        return writes, True

    def _append_to_wal(self, writes: Sequence[PendingWrite]) -> bool:
        return self._wal.append(writes[0].number, [write.value for write in writes])

    def _checkpoint(self, writes: Sequence[PendingWrite]) -> None:
        """Write what the front holds, and these, into the environment; what was begun and not done is done first."""
        if not self._checkpoint_writes:
            batch, last = self._build_batch(self._pop_compactions(), writes)
            self._checkpoint_writes = self._index.plan_checkpoint(batch, self._checkpointed, last)
        if not self._checkpoint_writes:
            return
        # Begin to commit within one call, on this thread (traps 21).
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
                    assert deleted, f"record {number} is deleted once"
        self._checkpointed, size = (
            self._checkpoint_writes[-1].number,
            sum([len(record_write.value) for record_write in self._checkpoint_writes]),
        )
        self._checkpoint_writes = []
        self._wal.checkpoint(self._checkpointed)
        self._wal.reset()
        self._usage = measure_usage(self._environment, ())
        if size > self._wal.size // MOVED_SHARE and self.space.can_spare(self._wal.size):
            self._wal.grow()  # what stays there for longer is mostly not needed any more when it moves

    def _build_batch(self, compactions: Mapping[int, int], writes: Sequence[PendingWrite]) -> tuple[LogBatch, int]:
        """What the front holds and these come to, and the number of the last record."""
        batch, last = LogBatch(compactions), self._checkpointed
        for number, value in self._wal.read(self._checkpointed):
            batch.add_record(number, value)
            last = number
        for write in writes:
            batch.add_record(write.number, write.value)
            last = write.number
        return batch, last

    def _pop_compactions(self) -> dict[int, int]:
        """All cuts, one at a time, as the loop may add and remove some meanwhile."""
        compactions: dict[int, int] = {}
        with suppress(KeyError):
            while True:
                group_id, index = self._compactions.popitem()
                compactions[group_id] = index
        return compactions


def _append_record(transaction: Any, number: int, value: bytes) -> None:
    written = transaction.put(record_key(number), value, append=True)
    assert written, f"record {number} comes after all others"


def _read_runs(transaction: Any, copies: Sequence[RunCopy]) -> Iterator[EntryRun]:
    """The pieces to copy, cut to what is needed; copies come in order of their source."""
    source = -1
    runs: dict[tuple[int, int], EntryRun] = {}
    for copy in copies:
        if copy.source != source:
            source = copy.source
            value = transaction.get(record_key(source))
            assert value is not None, f"record {source} is there as long as a piece of it is needed"
            runs = {(run.group_id, run.sequence): run for run in decode_record(record_key(source), value)[1]}
        yield runs[copy.group_id, copy.sequence].subrange(copy.first, copy.last)
