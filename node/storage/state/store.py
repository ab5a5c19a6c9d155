"""The applied rows of a node: an overlay in memory over an environment that only the writer process writes.

Owns reading (`View`: overlay shadows disk), batches, back-pressure and what becomes of acknowledgements: the whole
of `StatePort`. Does not own the overlay's order (node/storage/state/memtable.py), the pipe (node/storage/state/writer_client.py), commits (node/storage/state/writer_process.py).
Nothing here blocks but start, `bootstrap` and `close`. Read next: node/storage/state/writer_process.py.
"""

import os
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from mypy_extensions import mypyc_attr

from argosy.node.base.config import DISK_FULL_RETRY_SECONDS, MEMTABLE_BYTES_MAX, MEMTABLE_ROWS_MAX
from argosy.node.base.errors import CorruptionError, DiskError, NodeError
from argosy.node.base.files import make_directory
from argosy.node.base.fork import fork_registry
from argosy.node.protocol.events import DigestComputed, DiskFailed, SnapshotExported, SnapshotRestored, StateFlushed
from argosy.node.storage.disk.lmdb_environment import measure_usage
from argosy.node.storage.disk.space import PAGE_BYTES, DiskSpaceMonitor, LmdbUsage
from argosy.node.storage.disk.suspect_marker import mark_suspect
from argosy.node.storage.state.format import StateTrees, corruption_error
from argosy.node.storage.state.memtable import NO_LOOKUP, ROW_MEMORY_BYTES
from argosy.node.storage.state.reader import CORRUPTION_ERRORS, StateReader
from argosy.node.storage.state.snapshot_export import EMPTY_EXPORT, SnapshotExport, export_inline
from argosy.node.storage.state.verify import StateVerifier
from argosy.node.storage.state.writer_client import WriterClient
from argosy.node.storage.state.writer_process import ERROR_TYPES, WriterCommand, WriterResponse, encode_pipe_frame

FLUSH_ROWS = 100_000  # a generation of this many rows is closed if the writer has nothing to commit
FRAME_ROWS = 1024  # rows gathered before they go into the pipe, unless the writer has none of them yet
RELEASE_ROWS = 2000  # given back per pump, 0.3 ms
CORRUPT_FILE_PATTERN = "corrupt-*.mdb"  # the files that node/storage/integrity/repair.py has replaced


@mypyc_attr(allow_interpreted_subclasses=True, weakrefs=True)
class StateStore(StateReader):
    """The rows of one node (`StatePort`).

    1. A generation leaves only when the writer has acknowledged its last frame; the read transaction is given up in
       the same step, so no read falls between them.
    2. All of a generation's rows are sealed when it is closed.
    3. While the writer has no room, everything is kept; it is reminded until it has (`_remind_at`).
    """

    def __init__(
        self, path: str | Path, notify: Callable[[object], None], writer_class: type[WriterClient] = WriterClient
    ) -> None:
        """Open the folder `path`, made if missing, and start its writer; waits for an older writer to end.

        `notify` is told what happens outside of `pump`. `feed` is `Feed`, or a kind of it. Raises `DiskError`.
        """
        super().__init__()
        self._notify = notify
        self._path = Path(path)
        self.space = DiskSpaceMonitor(self._path, owner=self)
        self._retry_at = float("inf")
        self._commit_requested = False
        self._keys: list[bytes] = []
        self._values: list[bytes | None] = []
        self._suffix_lengths = bytearray()
        self._group_ids: list[int] = []
        self._indexes: list[int] = []
        self._replica_states: list[bytes | None] = []
        self._batched_rows = 0  # how many of the rows in `_keys` are sealed
        self._load = 0.0
        self._poll_count = 0
        self._writer_has_rows = False  # the writer holds rows of the newest generation, so it will ask for their commit
        # None: a generation's end
        self._pending_commits: deque[tuple[int, StateFlushed | SnapshotRestored | None]] = deque()
        self._exports: deque[SnapshotExport] = deque()  # the first one runs
        try:
            make_directory(self._path)
            self._writer = writer_class(self._path)
        except OSError as error:
            raise DiskError(f"the state environment {self._path} cannot be opened: {error}") from error
        fork_registry.add(self)  # from now on a forked child would keep the writer's pipe open
        try:
            self._sequence = self._await_writer_hello()
            self._trees = StateTrees(self._path, readonly=True, map_bytes=self._writer.map_bytes)
            self._initial_replica_states = self._trees.read_replica_states()
            self._data_fd = os.open(self._path / "data.mdb", os.O_RDONLY | os.O_CLOEXEC)
        except BaseException:
            self._writer.close()
            raise

    def _await_writer_hello(self) -> int:
        """Wait for the writer's first word: it makes a fresh environment."""
        while True:
            for response in self._writer.poll(wait=True):
                if response[0] == WriterResponse.FAILED:
                    raise ERROR_TYPES[response[2]](response[1])
                return int(response[1])

    # -- View: writing, and batches -----------------------------------------------------------------------------

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row. Only from inside `Machine.apply`. Raises ValueError for a tail longer than 255 bytes."""
        self._suffix_lengths.append(len(suffix))
        self._keys.append(self.write(prefix, suffix, value))
        self._values.append(value)

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        """Remove one row, if it is there. Only from inside `Machine.apply`."""
        self._suffix_lengths.append(len(suffix))
        self._keys.append(self.write(prefix, suffix, None))
        self._values.append(None)

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """The rows put since the last seal belong to `group` and bring it to `index`; `mark` None: unchanged."""
        self._group_ids.append(group_id)
        self._indexes.append(index)
        self._replica_states.append(replica_state)
        self._batched_rows = len(self._keys)
        self._active.applied_indexes[group_id] = index

    def load(self) -> float:
        """How full the overlay is, 0 to 1 (or more, if rows went on coming), but for the rows of the last frame."""
        return self._load

    def _update_load(self) -> None:
        rows = self.row_count()
        # The frames that are kept hold keys and values once more.
        size = 2 * self._writer.unacked_bytes + ROW_MEMORY_BYTES * rows
        self._load = max(rows / MEMTABLE_ROWS_MAX, size / MEMTABLE_BYTES_MAX)

    def usage(self) -> LmdbUsage:
        """Return the use of the LMDB file. Each uncommitted row is assumed to copy one page."""
        trees = self._trees
        if trees is None:
            return LmdbUsage()
        values = self._writer.unacked_bytes + sum([len(value) for value in self._values if value is not None])
        committed = measure_usage(trees.environment, (trees.rows, trees.metadata, trees.digests))
        return LmdbUsage(*committed[:3], 2 * values + PAGE_BYTES * self.row_count())

    def commit_soon(self) -> None:
        """Commit the sealed rows as soon as the writer has finished its previous commit."""
        self._commit_requested = True

    def replica_states(self) -> dict[int, tuple[int, bytes]]:
        """As they were when this was opened: group -> (durable applied index, mark)."""
        return dict(self._initial_replica_states)

    # -- the writer ---------------------------------------------------------------------------------------------

    def filenos(self) -> tuple[int, ...]:
        """Descriptors to watch for reading (ask again after each `pump`)."""
        if self._failure:
            return ()
        running = (self._exports[0].fileno(),) if self._exports else ()
        return (self._writer.filenos()[0], *running)

    def wants_write(self) -> bool:
        """Whether something waits for room in the pipe: then watch `write_fileno` for writing, and `pump`."""
        return not self._failure and self._writer.wants_write()

    def write_fileno(self) -> int:
        """The descriptor of the writer's pipe (ask again after each `pump`)."""
        return self._writer.filenos()[1]

    def pump(self) -> list[Any]:
        """Move what moves without blocking; returns events. Call it after each step and when a descriptor is ready."""
        if self._failure or self._can_skip_poll():
            return []
        return self._poll_children(wait=False)

    def _can_skip_poll(self) -> bool:
        """Nothing to send or to give back; then only every eighth pump looks for answers, which are rare."""
        self._poll_count += 1
        return bool(
            self._poll_count & 7
            and (not self._group_ids or (self._writer_has_rows and len(self._keys) < FRAME_ROWS))
            and not (
                self._commit_requested
                or self._exports
                or self._retired
                or self._writer.wants_write()
                or self.space.write_error
            )
        )

    def _poll_children(self, wait: bool) -> list[Any]:
        events: list[Any] = []
        try:
            self._send_rows()
            if self.space.write_error and self.space.now() >= self._retry_at:
                self._retry_at = float("inf")  # its answer sets it anew
                self._writer.request_retry()
            for response in self._writer.poll(wait):
                self._on_response(response, events)
            if self._exports:
                self._poll_exports(events)
        except (NodeError, OSError) as error:
            self._fail(error, events)
        self.free_retired(RELEASE_ROWS)
        return events

    def _fail(self, error: Exception, events: list[Any]) -> None:
        if isinstance(error, CorruptionError):
            self._on_corruption(error)
        self._failure = str(error)
        events.append(DiskFailed(self._failure))

    def _next_sequence(self) -> int:
        self._sequence += 1
        return self._sequence

    def _send_rows(self) -> None:
        if self._group_ids and (len(self._keys) >= FRAME_ROWS or not self._writer_has_rows):
            self._push_rows_frame()
        if (self._commit_requested or self.active_row_count() >= FLUSH_ROWS) and self.memtable_count() == 1:
            self._flush_active()

    def _push_rows_frame(self) -> None:
        """Put the sealed rows into a frame."""
        assert self._batched_rows == len(self._keys), "rows are sealed in the step that puts them"
        sequence = self._next_sequence()
        self._writer.push(
            sequence,
            encode_pipe_frame(
                (
                    WriterCommand.ROWS, sequence, self._group_ids, self._indexes, self._replica_states,
                    bytes(self._suffix_lengths), self._keys, self._values,
                )
            ),
        )  # fmt: skip
        for column in (
            self._group_ids,
            self._indexes,
            self._replica_states,
            self._keys,
            self._values,
            self._suffix_lengths,
        ):
            column.clear()
        self._batched_rows = 0
        self._writer_has_rows = True
        self._update_load()

    def _flush_active(self) -> None:
        """End the newest generation, if there is anything in it, and have it committed."""
        self._commit_requested = False
        self._last_lookup = NO_LOOKUP  # what comes next may change rows below
        if self._group_ids:
            self._push_rows_frame()
        if not self._active.applied_indexes:
            return
        sequence = self._next_sequence()
        self._writer.push(sequence, encode_pipe_frame((WriterCommand.COMMIT, sequence)))
        self._pending_commits.append((sequence, None))
        self.rotate()
        self._writer_has_rows = False

    def _on_response(self, response: tuple[Any, ...], events: list[Any]) -> None:
        if response[0] == WriterResponse.FAILED:
            self._fail(ERROR_TYPES[response[2]](response[1]), events)
        elif response[0] == WriterResponse.DIGEST:
            events.append(DigestComputed(response[1], response[2], tuple(response[3])))
        elif response[0] == WriterResponse.DISK_FULL:
            self.space.write_error = str(response[1])
            self._retry_at = self.space.now() + DISK_FULL_RETRY_SECONDS
        elif response[0] == WriterResponse.COMMIT_DUE:
            self._commit_requested = True
            self._send_rows()
        else:  # HELLO of a new writer, or COMMITTED: the environment holds everything up to this sequence
            self._on_durable(response[1], events)

    def _on_durable(self, sequence: int, events: list[Any]) -> None:
        self.space.write_error = ""
        self._end_read()
        while self._pending_commits and self._pending_commits[0][0] <= sequence:
            event = self._pending_commits.popleft()[1]
            events.append(StateFlushed(tuple(self.retire_oldest().applied_indexes.items())) if event is None else event)
        self._update_load()
        self._send_rows()

    def flush(self) -> None:
        """Have everything that is sealed committed now, not only when it is worth a commit."""
        self._flush_active()

    def wait_flushed(self) -> list[Any]:
        """Flush and block until all of it is durable. Returns the events; raises `DiskError`, also for a full disk."""
        events: list[Any] = []
        self.flush()
        while self._pending_commits and not (self._failure or self.space.write_error):
            events += self._poll_children(wait=True)
        if self._pending_commits:
            raise DiskError(self._failure or self.space.write_error)
        return events

    def bootstrap(
        self, rows: Iterable[tuple[bytes, bytes, bytes]], replica_states: Mapping[int, tuple[int, bytes]]
    ) -> None:
        """The first write of a fresh directory: (head, tail, value) rows and marks in one commit; blocks."""
        assert replica_states, "rows belong to groups"
        for prefix, suffix, value in rows:
            self.put(prefix, suffix, value)
        for group_id, (index, replica_state) in replica_states.items():
            self.commit_batch(group_id, index, replica_state)
        self.wait_flushed()
        self._initial_replica_states.update(replica_states)

    # -- snapshots ----------------------------------------------------------------------------------------------

    def restore(
        self, group_id: int, index: int, replica_state: bytes, start: bytes, end: bytes, chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:  # fmt: skip
        """Replace the rows of a span and the mark of a group, and put the tombstones of `gone`, in one commit."""
        self._flush_active()
        sequence = self._next_sequence()
        command = (
            WriterCommand.RESTORE,
            sequence,
            group_id,
            index,
            replica_state,
            start,
            end,
            tuple(tombstones),
            len(chunks),
        )
        self._writer.push(sequence, encode_pipe_frame(command))
        for chunk in chunks:
            self._writer.push(sequence, encode_pipe_frame((WriterCommand.CHUNK, chunk)))
        self._pending_commits.append((sequence, SnapshotRestored(group_id)))

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """Remove a group's rows and set its mark to a tombstone, its index to 0; `Flushed` says when, with that 0."""
        self._flush_active()
        sequence = self._next_sequence()
        self._writer.push(sequence, encode_pipe_frame((WriterCommand.DESTROY, sequence, group_id, tombstone, span)))
        self._pending_commits.append((sequence, StateFlushed(((group_id, 0),))))

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Copy the rows of a span, as durable, and the group's mark aside; `Dumped` follows.

        A small one is copied here and now; of the others one at a time runs.
        """
        if self._transaction is None:
            self._begin_read()
        try:
            with StateVerifier(self._path, self._data_fd) as verifier:
                small = export_inline(verifier, group_id, start, end)
        except CorruptionError as error:
            raise self._on_corruption(error) from None
        if small is not None:
            self._notify(SnapshotExported(export_id, *small))
            return
        self._exports.append(SnapshotExport(self._path, export_id, group_id, start, end))
        if len(self._exports) == 1:
            self._start_export()

    def _start_export(self) -> None:
        """Start the next one; one for which there is no room, of whatever kind, is told as done with nothing."""
        while self._exports:
            try:
                self._exports[0].start()
                return
            except OSError:
                self._notify(SnapshotExported(self._exports.popleft().export_id, *EMPTY_EXPORT))

    def _poll_exports(self, events: list[Any]) -> None:
        try:
            found = self._exports[0].poll()
        except OSError:  # it was killed, and could not be started again
            found = EMPTY_EXPORT
        except DiskError:
            self._exports.popleft()
            raise
        if found is None:
            return
        export = self._exports.popleft()
        index, replica_state, chunks = found
        events.append(SnapshotExported(export.export_id, index, replica_state, chunks))
        self._start_export()

    # -- integrity ----------------------------------------------------------------------------------------------

    def digest(self, group_id: int, index: int, start: bytes, end: bytes) -> None:
        """Have the writer compute the digest of a span, right after it has committed all that is sealed now."""
        self._flush_active()
        self._writer.push(
            self._sequence, encode_pipe_frame((WriterCommand.DIGEST, self._sequence, group_id, index, start, end))
        )

    def verify(self, start: bytes, end: bytes, segments: int) -> tuple[bytes, int]:
        """Verify up to `segments` segments of a span, even if they were verified before (see `StatePort`)."""
        self._verifier = None  # Its cached pages would hide new damage.
        try:
            return self._verify_segments(start, end, segments)
        except CORRUPTION_ERRORS as error:
            found = self._on_corruption(error)
            self._notify(DiskFailed(str(found)))
            raise found from None

    def mark_diverged(self, group_id: int, replica_id: int) -> None:
        """Stop the node, so that its next start quarantines a replica that differs from its majority."""
        mark_suspect(self._path, [(group_id, replica_id)])
        error = corruption_error(self._path, f"the rows of group {group_id} differ from those of its other replicas")
        self._notify(DiskFailed(str(self._on_corruption(error))))

    def discard_corrupt_files(self) -> None:
        """Delete the files that a repair has set aside."""
        for file in self._path.glob(CORRUPT_FILE_PATTERN):
            with suppress(OSError):
                file.unlink()

    # -- the end ------------------------------------------------------------------------------------------------

    def close(self, flush: bool = True) -> None:
        """End the writer; with `flush`, after everything sealed is durable (else the journal still has it).

        A full disk is no reason to wait, nor an error: the journal has it.
        """
        try:
            if flush and not self._failure and not self.space.write_error:
                self.wait_flushed()
        except DiskError:
            if self._failure:
                raise
        finally:
            fork_registry.discard(self)
            for export in self._exports:
                export.cancel()
            self._exports.clear()
            self._end_read()
            if self._trees is not None:
                self._trees.environment.close()
            if self._data_fd >= 0:
                os.close(self._data_fd)
                self._data_fd = -1
            self._writer.close()

    def release_after_fork(self) -> None:
        """In a forked child: the state belongs to the parent (traps 26).

        The environment is let go, not closed: that would end a read of the parent's which a thread had under way.
        """
        self._failure = f"this process is a fork of the node that owns {self._path}: it must not touch the state"
        self._transaction = self._cursor = self._trees = None
        self._memtables = ()
        self._writer.close_in_child()
