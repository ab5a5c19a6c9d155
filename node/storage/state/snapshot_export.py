"""A snapshot of a span: a small one is copied at once, a larger one by a child process (`python -m argosy.node.storage.state.snapshot_export`).

Owns `Dump`, the node's side of a child, and the file that the child writes (chunks, then a footer). Does not own
chunks' form (node/storage/state/writer_process.py) or where they travel. The file has no name once it is open: nothing is left to clean up.
Read next: node/storage/state/store.py.
"""

import os
import sys
import tempfile
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import IO, overload
from zlib import crc32

from argosy.node.base.child_process import exit_with_parent, private_descriptor, private_pipe, start_child
from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.config import SNAPSHOT_CHUNK_BYTES
from argosy.node.base.errors import CorruptionError, DiskError
from argosy.node.storage.disk.space import DISK_FULL_ERRNOS
from argosy.node.storage.state.format import (
    CHECKSUM_BYTES,
    StateTrees,
    applied_index_key,
    corruption_error,
    replica_state_key,
)
from argosy.node.storage.state.verify import StateVerifier
from argosy.node.storage.state.writer_process import encode_chunk

EXPORT_ATTEMPTS_MAX = 3  # a child may be killed when memory is short
DISK_FULL_STATUS = 3  # of a child that met a full disk
CORRUPT_STATUS = 4
FOOTER_BYTES = 8  # length and checksum of the table of chunks, at the very end
ROW_OVERHEAD_BYTES = 16
INLINE_EXPORT_BYTES_MAX = 64 * 1024  # read and encoded in about a millisecond; to start a child costs a hundred


class ChunkFile(Sequence[bytes]):
    """The chunks of a finished dump, read from its file when they are asked for."""

    def __init__(self, file: IO[bytes], sizes: Sequence[int]) -> None:
        self._file = file
        self._extents: list[tuple[int, int]] = []
        offset = 0
        for size in sizes:
            self._extents.append((offset, size))
            offset += size

    def __len__(self) -> int:
        return len(self._extents)

    @overload
    def __getitem__(self, index: int) -> bytes: ...
    @overload
    def __getitem__(self, index: slice) -> list[bytes]: ...
    def __getitem__(self, index: int | slice) -> bytes | list[bytes]:
        if isinstance(index, slice):
            return [self[each] for each in range(*index.indices(len(self)))]
        offset, size = self._extents[index]
        chunk = os.pread(self._file.fileno(), size, offset)
        if len(chunk) != size:
            raise DiskError(f"a dump's file ends at {offset + len(chunk)}, within a chunk")
        return chunk

    def close(self) -> None:
        """Give the file back to the system."""
        self._file.close()

    def __del__(self) -> None:
        self._file.close()


EMPTY_EXPORT: tuple[int, bytes, Sequence[bytes]] = (0, b"", ())


class SnapshotExport:
    """One copy of a span: `start`, then `look` when its descriptor is readable."""

    def __init__(self, path: Path, export_id: int, group_id: int, first: bytes, last: bytes) -> None:
        self.export_id = export_id
        self._path = path
        self._arguments = [str(path), str(os.getpid()), str(group_id), first.hex(), last.hex()]
        self._attempts = 0

    def start(self) -> None:
        """Start the child. Raises `OSError`."""
        self._attempts += 1
        self._file = tempfile.TemporaryFile(dir=self._path, prefix="dump-")  # noqa: SIM115 - lives on in `Chunks`
        output = private_descriptor(os.dup(self._file.fileno()))
        self._exit_fd, exit_fd = private_pipe()
        try:
            self._child = start_child(
                "argosy.node.storage.state.snapshot_export", (*self._arguments, str(output)), (exit_fd, output)
            )
        except OSError:
            self._file.close()
            os.close(self._exit_fd)
            raise
        finally:
            os.close(exit_fd)
            os.close(output)
        os.set_blocking(self._exit_fd, False)

    def fileno(self) -> int:
        """Readable when the child has ended."""
        return self._exit_fd

    def poll(self) -> tuple[int, bytes, Sequence[bytes]] | None:
        """(durable applied index, mark, chunks) if the child is done; starts a killed one again.

        The mark is empty if there was no room for it, on the disk or in memory. Raises `DiskError` if it failed, and
        `OSError` if it could not be started again.
        """
        try:
            os.read(self._exit_fd, 1)
        except BlockingIOError:
            return None
        self._child.wait()
        os.close(self._exit_fd)
        if self._child.returncode == 0:
            return self._read_result()
        self._file.close()
        status = self._child.returncode
        if status == DISK_FULL_STATUS or (status < 0 and self._attempts == EXPORT_ATTEMPTS_MAX):
            return EMPTY_EXPORT
        if status == CORRUPT_STATUS:
            raise corruption_error(self._path, "the rows of a snapshot failed verification")
        if status > 0:
            raise DiskError(
                f"the dump of a span of {self._path} ended with status {status}: see its message on standard error"
            )
        self.start()
        return None

    def _read_result(self) -> tuple[int, bytes, ChunkFile]:
        size = os.fstat(self._file.fileno()).st_size
        end = os.pread(self._file.fileno(), FOOTER_BYTES, size - FOOTER_BYTES)
        length = int.from_bytes(end[:4], "big")
        footer = os.pread(self._file.fileno(), length, size - FOOTER_BYTES - length)
        if crc32(footer) != int.from_bytes(end[4:], "big"):
            raise DiskError(f"the dump of a span of {self._path} has a torn footer")
        index, replica_state, sizes = decode_plain(footer)
        return index, replica_state, ChunkFile(self._file, sizes)

    def cancel(self) -> None:
        """Stop the child, if it runs, and drop its file."""
        if self._attempts:
            self._child.kill()
            self._child.wait()
            os.close(self._exit_fd)
            self._file.close()


def export_inline(
    verifier: StateVerifier, group_id: int, first: bytes, last: bytes
) -> tuple[int, bytes, Sequence[bytes]] | None:
    """(durable applied index, mark, at most one chunk) of a small span, None for a larger one."""
    chunks = list(islice(_encode_chunks(verifier, first, last, INLINE_EXPORT_BYTES_MAX), 2))
    return (*_read_replica_state(verifier, group_id), chunks) if len(chunks) < 2 else None


def write_export(trees: StateTrees, group_id: int, first: bytes, last: bytes, file: IO[bytes]) -> None:
    """Write the span's chunks and the footer, all from one commit. Every row is verified against its digest."""
    sizes = []
    with (
        trees.environment.begin(),
        open(Path(trees.path) / "data.mdb", "rb") as data,
        StateVerifier(trees.path, data.fileno()) as verifier,
    ):
        index, replica_state = _read_replica_state(verifier, group_id)
        for chunk in _encode_chunks(verifier, first, last, SNAPSHOT_CHUNK_BYTES):
            file.write(chunk)
            sizes.append(len(chunk))
    footer = encode_plain((index, replica_state, sizes))
    file.write(footer + len(footer).to_bytes(4, "big") + crc32(footer).to_bytes(4, "big"))
    file.flush()


def _read_replica_state(verifier: StateVerifier, group_id: int) -> tuple[int, bytes]:
    return int.from_bytes(verifier.metadata_value(applied_index_key(group_id)), "big"), verifier.metadata_value(
        replica_state_key(group_id)
    )


def _encode_chunks(verifier: StateVerifier, first: bytes, last: bytes, chunk_bytes: int) -> Iterator[bytes]:
    lengths, keys, values, size = bytearray(), [], [], 0
    for key, stored in verifier.rows(first, last):
        lengths.append(stored[0])
        keys.append(key)
        values.append(stored[1:-CHECKSUM_BYTES])
        size += len(key) + len(stored) + ROW_OVERHEAD_BYTES
        if size >= chunk_bytes:
            yield encode_chunk(bytes(lengths), keys, values)
            lengths, keys, values, size = bytearray(), [], [], 0
    if keys:
        yield encode_chunk(bytes(lengths), keys, values)


def main(arguments: Sequence[str]) -> int:
    """`path parent group first last output` (keys in hexadecimal): write the dump to the descriptor `output`."""
    path, parent, group_id, first, last, output = arguments
    exit_with_parent(int(parent))
    try:
        trees = StateTrees(path, readonly=True)
        with open(int(output), "wb") as file:
            write_export(trees, int(group_id), bytes.fromhex(first), bytes.fromhex(last), file)
        trees.environment.close()
    except CorruptionError:
        os._exit(CORRUPT_STATUS)  # The node finds the details when it inspects the store.
    except (DiskError, OSError) as error:
        full = isinstance(error, OSError) and error.errno in DISK_FULL_ERRNOS
        print(f"argosy: no dump of a span of {path}: {error}", file=sys.stderr)
        os._exit(DISK_FULL_STATUS if full else 1)  # without another try to write what is left in the buffer
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
