"""Exports a span of the state store for a Raft snapshot.

A small span is exported inline. For a larger one, a child process runs this module and writes the chunks, followed by a
footer, to a temporary file. The file has no name, so a crash leaves nothing to clean up. The encoding of a chunk is
defined in node/storage/state/writer_process.py.

The child reads through LMDB, which is several times faster than parsing pages in Python, and checks every row against
its digest. LMDB trusts its pages, though, so a child that finds anything wrong or crashes is followed by one that reads
with the strict parser (node/storage/disk/lmdb_btree.py). Only that one decides that the store is corrupt.
"""

import gc
import os
import socket
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from operator import itemgetter
from typing import IO
from zlib import crc32
lazy import tempfile

from argosy.node.base.child_process import exit_with_parent
from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.config import SNAPSHOT_CHUNK_BYTES
from argosy.node.base.errors import CorruptionError, DiskError
from argosy.node.base.pinned_path import DataPath, PinnedPath, as_path
from argosy.node.storage.disk.space import DISK_FULL_ERRNOS
from argosy.node.storage.state.chunk_file import ChunkFile
from argosy.node.storage.state.compressed_chunks import compress_chunk
from argosy.node.storage.state.digests import DigestingRowWriter
from argosy.node.storage.state.export_client import ExportClient
from argosy.node.storage.state.format import (
    CHECKSUM_BYTES,
    LMDB_READ_ERRORS,
    StateTrees,
    applied_index_key,
    corruption_error,
    replica_state_key,
)
from argosy.node.storage.state.verify import StateVerifier
from argosy.node.storage.state.writer_process import encode_chunk

EXPORT_ATTEMPTS_MAX = 3  # The child may be killed when memory is short.
SHORTAGE_STATUS = 3  # The exit status of a child that ran out of disk space or memory.
CORRUPT_STATUS = 4
EXPORT_FREE_BYTES_MIN = 256 << 20  # the reserve, and a few ranges
JOB_BYTES_MAX = 32 << 10  # A job holds the two bounds of a span, each of up to 8 KiB when escaped.
FOOTER_BYTES = 8  # The length and checksum of the footer, at the very end of the file.
ROW_OVERHEAD_BYTES = 16
INLINE_EXPORT_BYTES_MAX = 64 * 1024  # Exporting this much takes about 1 ms, and starting a child takes about 100 ms.
EMPTY_EXPORT: tuple[int, bytes, Sequence[bytes]] = (0, b"", ())


class SnapshotExport:
    """An export in the child process. Call `start`, and then `poll` whenever `fileno` is readable."""

    def __init__(
        self, client: ExportClient, path: DataPath, export_id: int, group_id: int, first: bytes, last: bytes,
        compress: bool,
    ) -> None:  # fmt: skip
        self.export_id = export_id
        self._client = client
        self._path = path
        self._job = group_id, first, last, compress
        self._attempts = 0

    def start(self) -> None:
        """Hand the export to the child. Raises `OSError`."""
        self._attempts += 1
        self._file = _new_export_file(self._path)  # `ChunkFile` closes it.
        try:
            self._client.submit(encode_plain((*self._job, self._attempts > 1)), self._file.fileno())
        except OSError:
            self._file.close()
            raise

    def fileno(self) -> int:
        """Return a descriptor that becomes readable when the child has finished or failed."""
        return self._client.fileno()

    def poll(self) -> tuple[int, bytes, Sequence[bytes]] | None:
        """Return (durable applied index, replica state, chunks) if the child has finished, and None otherwise.

        A killed child is restarted. The replica state is empty if the export ran out of disk space or memory. Raises
        `DiskError` if the child failed, and `OSError` if it could not be restarted.
        """
        status = self._client.poll()
        if status is None:
            return None
        if status == 0:
            return self._read_result()
        self._file.close()
        if status == SHORTAGE_STATUS or (status < 0 and self._attempts == EXPORT_ATTEMPTS_MAX):
            return EMPTY_EXPORT
        if status == CORRUPT_STATUS and self._attempts > 1:
            raise corruption_error(self._path, "the rows of a snapshot failed verification")
        if status > 0 and status != CORRUPT_STATUS:
            raise DiskError(
                f"the snapshot export of {self._path} ended with status {status}: see its message on standard error"
            )
        self.start()
        return None

    def _read_result(self) -> tuple[int, bytes, ChunkFile]:
        size = os.fstat(self._file.fileno()).st_size
        end = os.pread(self._file.fileno(), FOOTER_BYTES, size - FOOTER_BYTES)
        length = int.from_bytes(end[:4], "big")
        footer = os.pread(self._file.fileno(), length, size - FOOTER_BYTES - length)
        if crc32(footer) != int.from_bytes(end[4:], "big"):
            raise DiskError(f"the snapshot export of {self._path} has a corrupt footer")
        index, replica_state, sizes = decode_plain(footer)
        return index, replica_state, ChunkFile(self._path, self._file, sizes)

    def cancel(self) -> None:
        """Kill the child if this export was started, and discard its file."""
        if self._attempts:
            self._client.close()
            self._file.close()


def _new_export_file(directory: DataPath) -> IO[bytes]:
    """Return a file without a name. A nearly full node keeps it in memory, so that it can still give replicas away."""
    disk = os.statvfs(directory)
    if not disk.f_blocks or disk.f_bavail * disk.f_frsize >= EXPORT_FREE_BYTES_MIN:
        return tempfile.TemporaryFile(dir=directory, prefix="dump-")
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create("dump"), "w+b")
    return tempfile.TemporaryFile(prefix="dump-")


def export_inline(
    verifier: StateVerifier, group_id: int, first: bytes, last: bytes, compress: bool
) -> tuple[int, bytes, Sequence[bytes]] | None:
    """Return (durable applied index, replica state, at most one chunk) for a small span, or None for a larger one."""
    chunks = list(islice(_encode_chunks(verifier.rows(first, last), INLINE_EXPORT_BYTES_MAX), 2))
    if len(chunks) > 1:
        return None
    return (*_read_replica_state(verifier, group_id), list(map(compress_chunk, chunks)) if compress else chunks)


def write_export(
    trees: StateTrees, group_id: int, first: bytes, last: bytes, file: IO[bytes], compress: bool = False
) -> None:
    """Write the span's chunks and the footer, all from one commit. Every row is verified against its digest."""
    with (
        trees.environment.begin(),
        open(as_path(trees.path) / "data.mdb", "rb") as data,
        StateVerifier(trees.path, data.fileno()) as verifier,
    ):
        index, replica_state = _read_replica_state(verifier, group_id)
        chunks = _encode_chunks(verifier.rows(first, last), SNAPSHOT_CHUNK_BYTES)
        _write_file(file, index, replica_state, chunks, compress)


def write_fast_export(
    trees: StateTrees, group_id: int, first: bytes, last: bytes, file: IO[bytes], compress: bool = False
) -> None:
    """Do the same as `write_export`, but read through LMDB. A damaged page can crash the process."""
    try:
        with trees.environment.begin() as transaction:
            index = trees.metadata_value(transaction, applied_index_key(group_id))
            replica_state = trees.metadata_value(transaction, replica_state_key(group_id))
            if not (index and replica_state):
                raise corruption_error(trees.path, f"the state of group {group_id} was not found")
            segments = DigestingRowWriter(trees, transaction).verified_columns(first, last)
            _write_file(file, int.from_bytes(index, "big"), replica_state, _encode_segments(segments), compress)
    except LMDB_READ_ERRORS as error:
        raise corruption_error(trees.path, error) from error


def _write_file(file: IO[bytes], index: int, replica_state: bytes, chunks: Iterable[bytes], compress: bool) -> None:
    sizes = []
    for chunk in map(compress_chunk, chunks) if compress else chunks:
        file.write(chunk)
        sizes.append(len(chunk))
        del chunk  # It may be large, and so may the next one.
    footer = encode_plain((index, replica_state, sizes))
    file.write(footer + len(footer).to_bytes(4, "big") + crc32(footer).to_bytes(4, "big"))
    file.flush()


def _read_replica_state(verifier: StateVerifier, group_id: int) -> tuple[int, bytes]:
    index = int.from_bytes(verifier.metadata_value(applied_index_key(group_id)), "big")
    return index, verifier.metadata_value(replica_state_key(group_id))


def _encode_chunks(rows: Iterable[tuple[bytes, bytes]], chunk_bytes: int) -> Iterator[bytes]:
    lengths, keys, values, size = bytearray(), [], [], 0
    for key, stored in rows:
        lengths.append(stored[0])
        keys.append(key)
        values.append(stored[1:-CHECKSUM_BYTES])
        size += len(key) + len(stored) + ROW_OVERHEAD_BYTES
        if size >= chunk_bytes:
            yield encode_chunk(bytes(lengths), keys, values)
            lengths, keys, values, size = bytearray(), [], [], 0
    if keys:
        yield encode_chunk(bytes(lengths), keys, values)


def _encode_segments(segments: Iterable[tuple[Sequence[bytes], Sequence[bytes]]]) -> Iterator[bytes]:
    """Join whole segments into chunks of at most SNAPSHOT_CHUNK_BYTES. A larger segment is a chunk by itself."""
    keys: list[bytes] = []
    rows: list[bytes] = []
    size = 0
    for segment_keys, segment_rows in segments:
        added = sum(map(len, segment_keys)) + sum(map(len, segment_rows)) + ROW_OVERHEAD_BYTES * len(segment_keys)
        if keys and size + added > SNAPSHOT_CHUNK_BYTES:
            yield _encode_stored(keys, rows)
            keys, rows, size = [], [], 0
        keys += segment_keys
        rows += segment_rows
        size += added
        if size > SNAPSHOT_CHUNK_BYTES:  # The next segment may be large too, so it is read only afterwards.
            yield _encode_stored(keys, rows)
            keys, rows, size = [], [], 0
    if keys:
        yield _encode_stored(keys, rows)


def _encode_stored(keys: list[bytes], rows: list[bytes]) -> bytes:
    suffix_length, value = itemgetter(0), itemgetter(slice(1, -CHECKSUM_BYTES))
    return encode_chunk(bytes(map(suffix_length, rows)), keys, list(map(value, rows)))


def _serve(path: DataPath, control: socket.socket) -> None:
    """Execute jobs until the node closes the socket. A job is (group id, start, end, compress, read strictly)."""
    while True:
        job, descriptors, _, _ = socket.recv_fds(control, JOB_BYTES_MAX, 1)
        if not job:
            return
        group_id, first, last, compress, is_strict = decode_plain(job)
        trees = StateTrees(path, readonly=True)
        with open(descriptors[0], "wb") as file:
            (write_export if is_strict else write_fast_export)(trees, group_id, first, last, file, compress)
        trees.environment.close()
        control.sendall(b"\x01")


def main(arguments: Sequence[str]) -> int:
    """Write exports, and return the exit status.

    The arguments are the state store's path, the node's process id, and the descriptor of the socket.
    """
    directory, parent, control = arguments
    path = PinnedPath.from_argument(directory)
    exit_with_parent(int(parent))
    gc.disable()  # This process creates no reference cycles, but many rows.
    try:
        _serve(path, socket.socket(fileno=int(control)))
    except ConnectionError:
        return 1  # The node has exited.
    except CorruptionError:
        os._exit(CORRUPT_STATUS)  # The node finds the details when it inspects the store.
    except (DiskError, OSError, MemoryError) as error:
        is_shortage = isinstance(error, MemoryError) or (isinstance(error, OSError) and error.errno in DISK_FULL_ERRNOS)
        print(f"argosy: the snapshot export of {path} failed: {str(error) or 'out of memory'}", file=sys.stderr)
        os._exit(SHORTAGE_STATUS if is_shortage else 1)  # Exit without another attempt to flush the buffer.
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
