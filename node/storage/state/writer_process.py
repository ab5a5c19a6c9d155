"""The writer process, which is the only writer of a running node's state store, and the protocol of its pipes.

Each commit writes rows, their applied indexes and the sequence of the last frame in one synced LMDB transaction. After
a crash, the rows therefore always match their applied index.

The first error is reported and ends the process, because nothing written after a failed sync can be trusted. The
exception is a full disk that has damaged nothing. That commit is retried when the node asks for it.
"""

import gc
import os
import signal
import sys
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from enum import IntEnum
from functools import partial
from operator import lt
from typing import Any, cast
from zlib import crc32

import lmdb

from argosy.node.base.child_process import exit_with_parent
from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.compression import Compressor
from argosy.node.base.errors import CorruptionError, DiskError, Malformed, UpgradeNeeded
from argosy.node.base.files import sync_directory
from argosy.node.base.pinned_path import DataPath, PinnedPath, as_path
from argosy.node.storage.disk.integrity import check_environment, ensure_environment_id, write_environment_id
from argosy.node.storage.disk.lmdb_environment import convert_format, describe_error
from argosy.node.storage.disk.space import DiskFullGuard, disk_full_message
from argosy.node.storage.state.chunk_file import new_chunk_list
from argosy.node.storage.state.compressed_chunks import expand_chunk, is_compressed_chunk
from argosy.node.storage.state.compressed_rows import compress_rows
from argosy.node.storage.state.digests import EMPTY_DIGEST, DigestingRowWriter, encode_digest
from argosy.node.storage.state.format import (
    FORMAT_KEY,
    STATE_FORMAT,
    TREES,
    StateTrees,
    applied_index_key,
    corruption_error,
    encode_row,
    encode_rows,
    replica_state_key,
)
from argosy.node.storage.state.verify import StateVerifier

ROWS_PER_COMMIT = 100_000
ROWS_PER_COMMIT_MIN = 12_000
COMMIT_DUE_SECONDS = 3.0  # The time from the first buffered row until the writer asks the node for a commit.
LARGE_COMMIT_ROWS = 2048
LARGE_SNAPSHOT_CHUNKS = 8
READ_BYTES = 1 << 20
FRAME_HEADER_BYTES = 4
_decode_frame = typed_decoder(tuple[Any, ...])
_decode_columns = typed_decoder(tuple[bytes, tuple[bytes, ...], tuple[bytes, ...]])


class WriterCommand(IntEnum):
    """The first field of a frame from the node. The comments list the remaining fields."""

    ROWS = 1  # sequence, group ids, applied indexes, replica states, suffix lengths, keys, values, may compress
    COMMIT = 2  # sequence
    RESTORE = 3  # sequence, group id, index, replica state, start, end, tombstones, number of chunks that follow
    CHUNK = 4  # one encoded chunk
    DESTROY = 5  # sequence, group id, tombstone, span or None
    RETRY = 6  # No fields. Retries the commit that hit a full disk, if there is one.
    DIGEST = 7  # sequence of the preceding commit, group id, index, start, end


class WriterResponse(IntEnum):
    """The first field of a frame from the writer. The comments list the remaining fields."""

    HELLO = 1  # last committed sequence
    COMMITTED = 2  # sequence
    COMMIT_DUE = 3  # No fields. Buffered rows have waited for COMMIT_DUE_SECONDS.
    FAILED = 4  # error text, position of the error's class in ERROR_TYPES
    DISK_FULL = 5  # error text. The failed commit and all later commands wait for RETRY.
    STARTED = 6  # No fields. This precedes HELLO, which may take long for a large environment.
    DIGEST = 7  # group id, index, digest


ERROR_TYPES = (CorruptionError, UpgradeNeeded, DiskError)


# -- frames and chunks ---------------------------------------------------------------------------------------------


def encode_pipe_frame(fields: tuple[Any, ...]) -> bytes:
    """Encode a frame as its length followed by its fields."""
    body = encode(fields)
    return len(body).to_bytes(FRAME_HEADER_BYTES, "big") + body


class PipeFrameDecoder:
    """A decoder that splits a byte stream into frames."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, received: bytes | memoryview) -> list[tuple[Any, ...]]:
        """Add received bytes, and return the frames that they complete."""
        buffer = self._buffer
        buffer += received
        frames = []
        offset = 0
        while len(buffer) - offset >= FRAME_HEADER_BYTES:
            begin = offset + FRAME_HEADER_BYTES
            end = begin + int.from_bytes(buffer[offset:begin], "big")
            if end > len(buffer):
                break
            with memoryview(buffer)[begin:end] as body:
                frames.append(_decode_frame(body))
            offset = end
        del buffer[:offset]
        return frames


def encode_chunk(lengths: bytes, keys: Sequence[bytes], values: Sequence[bytes]) -> bytes:
    """Encode rows of a snapshot as a checksum followed by three columns: suffix lengths, keys and values."""
    body = encode((lengths, keys, values))
    return crc32(body).to_bytes(4, "big") + body


def decode_chunk(chunk: bytes, first: bytes, last: bytes) -> tuple[bytes, tuple[bytes, ...], tuple[bytes, ...]]:
    """Return a chunk's columns. Raises `Malformed` if it is corrupt, unsorted or has keys outside [first, last)."""
    body = memoryview(chunk)[4:]
    if crc32(body) != int.from_bytes(chunk[:4], "big"):
        raise Malformed(f"a snapshot chunk of {len(chunk)} bytes has a wrong checksum")
    lengths, keys, values = _decode_columns(expand_chunk(chunk) if is_compressed_chunk(chunk) else body)
    if not len(lengths) == len(keys) == len(values):
        raise Malformed("a snapshot chunk has columns of different lengths")
    if not all(map(lt, keys, keys[1:])):
        raise Malformed("a snapshot chunk has rows that are out of order")
    if keys and not (first <= keys[0] and keys[-1] < last):
        raise Malformed("a snapshot chunk has rows outside its span")
    return lengths, keys, values


# -- commits -------------------------------------------------------------------------------------------------------


def rows_per_commit(memory_scale: float) -> int:
    """Return the rows after which the writer commits. Until then, LMDB may keep a page in memory for each of them."""
    return min(ROWS_PER_COMMIT, max(ROWS_PER_COMMIT_MIN, int(ROWS_PER_COMMIT * memory_scale)))


def _encode_uint64(value: int) -> bytes:
    return value.to_bytes(8, "big")


def _write_sorted(writer: DigestingRowWriter, rows: dict[bytes, bytes | None], compressor: Compressor | None) -> None:
    keys = sorted(rows)
    ordered = list(rows.values() if keys == list(rows) else map(rows.__getitem__, keys))
    writer.write_columns(keys, ordered if compressor is None else compress_rows(keys, ordered, compressor))


def check_state_file(path: DataPath) -> bytes:
    """Check a state store before LMDB opens it, and return its recorded id. Raises `DiskError`."""
    expected_id = check_environment(path, check_leaves=False)
    if expected_id:
        with open(path / "data.mdb", "rb") as file, StateVerifier(path, file.fileno()) as verifier:
            verifier.metadata_records()
    return expected_id


class StateCommitter:
    """The executor of the writer's commands, which buffers rows and commits them to LMDB.

    1. The rows and replica states of a frame are committed in one transaction, together with the frame's sequence.
    2. Every commit is synced. The first error is raised, and nothing is committed afterwards.
    3. A commit that hit a full disk waits in `_blocked_commit`, and later commands wait in `_backlog`, so the order is
       preserved.
    """

    def __init__(self, path: str | DataPath, map_bytes: int = 0, memory_scale: float = 1.0) -> None:
        self._memory_scale = memory_scale
        expected_id = check_state_file(as_path(path))
        self.trees = StateTrees(path, readonly=False, map_bytes=map_bytes)
        self._environment = self.trees.environment
        flags = self._environment.flags()
        assert flags["sync"] and flags["metasync"] and not flags["writemap"], "LMDB must sync every commit"
        self._rows: dict[bytes, bytes | None] = {}
        self._indexes: dict[int, int] = {}
        self._replica_states: dict[int, bytes] = {}
        self._buffered_sequence = 0  # The sequence of the last buffered frame, or 0 if nothing is buffered.
        self._compressor: Compressor | None = None  # It is absent until the node allows compression.
        self._restoring: list[Any] = []
        self._blocked_commit: Callable[[], list[tuple[Any, ...]]] | None = None
        self._backlog: deque[tuple[Any, ...]] = deque()
        self._guard = DiskFullGuard(as_path(path) / "data.mdb")
        self.sequence = self.trees.sequence
        try:
            if self.trees.is_new:
                with self._environment.begin(write=True) as transaction:
                    transaction.put(FORMAT_KEY, STATE_FORMAT, db=self.trees.metadata)
                    transaction.put(*encode_digest(b"", EMPTY_DIGEST), db=self.trees.digests)
            environment_id = ensure_environment_id(as_path(path), expected_id, self._environment, self.trees.metadata)
            if not expected_id:
                write_environment_id(as_path(path), environment_id)
            else:  # A compaction or a repair may have renamed the file, and ended before its own sync.
                sync_directory(as_path(path))
        except (lmdb.Error, OSError) as error:
            self.close()
            raise DiskError(f"the state store {path} cannot be created: {error}") from error
        except BaseException:
            self.close()
            raise

    @property
    def has_uncommitted(self) -> bool:
        """Whether any frame is buffered and not committed yet."""
        return self._buffered_sequence > 0

    def close(self) -> None:
        """Close the environment, and discard the buffered rows."""
        self._environment.close()
        self.detach()

    def detach(self) -> None:
        """Stop committing, and leave the environment open for its readers."""
        self._guard.close()

    def discard_uncommitted(self) -> None:
        """Forget the commands since the last commit, which the node is going to send again."""
        self._rows, self._indexes, self._replica_states, self._buffered_sequence = {}, {}, {}, 0
        self._restoring, self._blocked_commit = [], None
        self._backlog.clear()

    def handle(self, command: tuple[Any, ...]) -> list[tuple[Any, ...]]:
        """Execute a command, or queue it while the disk is full. Returns the responses to send.

        The command's values are kept until they are committed. Raises `DiskError` or `Malformed`, after which the
        process must exit.
        """
        is_retry = command[0] == WriterCommand.RETRY
        if self._blocked_commit is None:
            return [] if is_retry else self._execute(command)
        if not is_retry:
            self._backlog.append(command)
            return []
        action, self._blocked_commit = self._blocked_commit, None
        responses = self._commit(action)
        while self._backlog and self._blocked_commit is None:
            responses += self._execute(self._backlog.popleft())
        return responses

    def _execute(self, command: tuple[Any, ...]) -> list[tuple[Any, ...]]:
        return self._HANDLERS[command[0]](self, *command[1:])

    def _commit(self, action: Callable[[], list[tuple[Any, ...]]]) -> list[tuple[Any, ...]]:
        """Run a commit, and keep it for a retry if the disk is full. A failed `action` must leave this object
        unchanged.
        """
        path = self.trees.path
        try:
            self._environment.reader_check()  # The reader of a killed process would keep all freed pages from reuse.
            return action()
        except (lmdb.CorruptedError, lmdb.PageNotFoundError) as error:
            raise corruption_error(path, error) from error
        except (lmdb.Error, OSError) as error:
            if not self._guard.is_retryable(error):
                raise DiskError(f"a commit to the state store {path} failed: {describe_error(error)}") from error
            self._blocked_commit = action
            return [(WriterResponse.DISK_FULL, disk_full_message("state store", path, error))]

    def _on_rows(
        self, sequence: int, group_ids: Sequence[int], indexes: Sequence[int], replica_states: Sequence[bytes | None],
        lengths: bytes, keys: Sequence[bytes], values: Sequence[bytes | None], may_compress: bool = False,
    ) -> list[tuple[Any, ...]]:  # fmt: skip
        if may_compress and self._compressor is None:
            self._compressor = Compressor()
        if None in values:
            columns = zip(keys, lengths, values, strict=True)
            self._rows.update(
                (key, None if value is None else encode_row(key, length, value)) for key, length, value in columns
            )
        else:
            self._rows.update(zip(keys, encode_rows(keys, lengths, cast(Sequence[bytes], values)), strict=True))
        self._indexes.update(zip(group_ids, indexes, strict=True))
        self._replica_states.update(
            (group_id, replica_state)
            for group_id, replica_state in zip(group_ids, replica_states, strict=True)
            if replica_state is not None
        )
        self._buffered_sequence = sequence
        return self._on_commit(sequence) if len(self._rows) >= rows_per_commit(self._memory_scale) else []

    def _on_commit(self, sequence: int) -> list[tuple[Any, ...]]:
        return self._commit(partial(self._commit_rows, sequence))

    def _commit_rows(self, sequence: int) -> list[tuple[Any, ...]]:
        with self._environment.begin(write=True) as transaction:
            self._put_rows(transaction)
            self._put_metadata(transaction, sequence, self._indexes, self._replica_states)
        if len(self._rows) >= LARGE_COMMIT_ROWS:
            self._release_old_pages(sequence)
        self._rows, self._indexes, self._replica_states, self._buffered_sequence = {}, {}, {}, 0
        return self._finish_commit(sequence)

    def _release_old_pages(self, sequence: int) -> None:
        """Add a commit that changes nothing, because LMDB reuses a freed page only in the second commit after.

        Scattered rows copy a page each, so the file would otherwise hold the old pages of two large commits.
        """
        try:
            with self._environment.begin(write=True) as transaction:
                self._put_metadata(transaction, sequence, {}, {})
        except lmdb.Error as error:
            if not self._guard.is_retryable(error):  # The rows are durable, so a full disk must not repeat them.
                raise DiskError(f"a commit to the state store {self.trees.path} failed: {error}") from error

    def _put_rows(self, transaction: Any) -> None:
        _write_sorted(DigestingRowWriter(self.trees, transaction), self._rows, self._compressor)

    def _put_metadata(
        self,
        transaction: Any,
        sequence: int,
        indexes: dict[int, int],
        replica_states: dict[int, bytes],
    ) -> None:
        table = self.trees.metadata
        for group_id, index in indexes.items():
            key = applied_index_key(group_id)
            transaction.put(key, encode_row(key, 0, _encode_uint64(index)), db=table)
        for group_id, replica_state in replica_states.items():
            key = replica_state_key(group_id)
            transaction.put(key, encode_row(key, 0, replica_state), db=table)
        transaction.put(b"s", encode_row(b"s", 0, _encode_uint64(sequence)), db=table)

    def _finish_commit(self, sequence: int) -> list[tuple[Any, ...]]:
        assert sequence > self.sequence, "commit sequences must increase"
        self.sequence = sequence
        return [(WriterResponse.COMMITTED, sequence)]

    def _on_restore(self, *fields: Any) -> list[tuple[Any, ...]]:
        assert not self._restoring, "another restore is in progress"
        assert not self.has_uncommitted, "the node must flush its memtable before a restore"
        self._restoring = [fields, new_chunk_list(as_path(self.trees.path), self._memory_scale)]
        return self._commit(self._restore) if fields[-1] == 0 else []

    def _on_chunk(self, chunk: bytes) -> list[tuple[Any, ...]]:
        fields, chunks = self._restoring
        chunks.append(chunk)
        return self._commit(self._restore) if len(chunks) == fields[-1] else []

    def _restore(self) -> list[tuple[Any, ...]]:
        (sequence, group_id, index, replica_state, first, last, tombstones, _), chunks = self._restoring
        with self._environment.begin(write=True) as transaction:
            # All pages of the range stay in memory until the commit.
            writer = DigestingRowWriter(self.trees, transaction)
            writer.clear(first, last)
            for chunk in chunks:
                lengths, keys, values = decode_chunk(chunk, first, last)
                rows: Sequence[bytes | None] = list(encode_rows(keys, lengths, values))
                if is_compressed_chunk(chunk):  # Its sender knows that every node has promised the version (rule UP2).
                    rows = compress_rows(keys, rows, Compressor())
                writer.write_columns(keys, rows)
                del rows  # They may be large, and so may the next ones.
            replica_states = dict(tombstones)
            self._put_metadata(
                transaction,
                sequence,
                {group_id: index, **dict.fromkeys(replica_states, 0)},
                {group_id: replica_state, **replica_states},
            )
        self._restoring = []
        if self._memory_scale < 1 and len(chunks) >= LARGE_SNAPSHOT_CHUNKS:
            self._free_pages()
        return self._finish_commit(sequence)

    def _free_pages(self) -> None:
        """Reopen the environment, because LMDB keeps the page buffers of its largest transaction until it is closed."""
        map_bytes = self._environment.info()["map_size"]
        self._environment.close()
        try:
            self.trees = StateTrees(self.trees.path, readonly=False, map_bytes=map_bytes)
        except (lmdb.Error, OSError) as error:  # The commit has succeeded, and so must not be retried.
            raise DiskError(f"the state store {self.trees.path} cannot be opened again: {error}") from error
        self._environment = self.trees.environment

    def _on_destroy(self, *fields: Any) -> list[tuple[Any, ...]]:
        assert not self.has_uncommitted, "the node must flush its memtable before it destroys a group"
        return self._commit(partial(self._destroy, *fields))

    def _destroy(
        self, sequence: int, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None
    ) -> list[tuple[Any, ...]]:
        with self._environment.begin(write=True) as transaction:
            if span is not None:
                DigestingRowWriter(self.trees, transaction).clear(*span)
            self._put_metadata(transaction, sequence, {group_id: 0}, {group_id: tombstone})
        return self._finish_commit(sequence)

    def _on_digest(self, sequence: int, group_id: int, index: int, first: bytes, last: bytes) -> list[tuple[Any, ...]]:
        assert not self.has_uncommitted, "the node must flush its memtable before it requests a digest"
        try:
            with self._environment.begin() as transaction:
                digest = DigestingRowWriter(self.trees, transaction).span_digest(first, last)
                return [(WriterResponse.DIGEST, group_id, index, tuple(digest))]
        except lmdb.Error as error:
            raise corruption_error(self.trees.path, error) from error

    _HANDLERS: dict[int, Callable[..., list[tuple[Any, ...]]]] = {  # noqa: RUF012  # The table is never modified.
        WriterCommand.ROWS: _on_rows,
        WriterCommand.COMMIT: _on_commit,
        WriterCommand.RESTORE: _on_restore,
        WriterCommand.CHUNK: _on_chunk,
        WriterCommand.DESTROY: _on_destroy,
        WriterCommand.DIGEST: _on_digest,
    }


# -- the process ---------------------------------------------------------------------------------------------------

# The node has closed the pipe, which a child that was forked from C may keep open. By default the signal is ignored.
END_SIGNAL = signal.SIGURG


def _send_responses(pipe: int, responses: Iterable[tuple[Any, ...]]) -> None:
    for response in responses:
        os.write(pipe, encode_pipe_frame(response))


def _serve(committer: StateCommitter, commands: int, responses: int) -> None:
    """Execute commands until the pipe is closed. A timer requests a commit when rows have waited long enough."""
    decoder = PipeFrameDecoder()
    armed = False
    signal.signal(signal.SIGALRM, lambda *_: _send_responses(responses, [(WriterResponse.COMMIT_DUE,)]))
    # `os.read` would allocate READ_BYTES for each read and then shrink the block, which fragments malloc's heap.
    buffer = memoryview(bytearray(READ_BYTES))
    while count := os.readv(commands, [buffer]):
        pending = deque(decoder.feed(buffer[:count]))
        while pending:  # A command's values are freed before the next command commits their encoded copies.
            _send_responses(responses, committer.handle(pending.popleft()))
            if committer.has_uncommitted != armed:
                armed = committer.has_uncommitted
                signal.setitimer(signal.ITIMER_REAL, COMMIT_DUE_SECONDS if armed else 0)


def main(arguments: Sequence[str]) -> int:
    """Serve a node. Returns the exit status.

    The arguments are the environment's path, the node's process id, the map size, the descriptors of the two pipes, and
    the memory scale.
    """
    path = PinnedPath.from_argument(arguments[0])
    parent, map_bytes, commands, responses = map(int, arguments[1:5])
    exit_with_parent(parent)
    signal.signal(END_SIGNAL, lambda *_: os.set_blocking(commands, False))
    gc.disable()  # This process creates no reference cycles, and collections would scan all its buffered rows.
    try:
        _send_responses(responses, [(WriterResponse.STARTED,)])
        convert_format(path, TREES)
        committer = StateCommitter(path, map_bytes, float(arguments[5]))
        _send_responses(responses, [(WriterResponse.HELLO, committer.sequence)])
        with suppress(BlockingIOError):  # The pipe is empty after END_SIGNAL.
            _serve(committer, commands, responses)
        committer.close()
    except BrokenPipeError:
        return 1  # The node has exited.
    except (DiskError, Malformed) as error:
        kind = ERROR_TYPES.index(type(error) if type(error) in ERROR_TYPES else DiskError)
        _send_responses(responses, [(WriterResponse.FAILED, str(error), kind)])
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
