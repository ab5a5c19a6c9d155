"""The chunks of a snapshot in a temporary file, whose pages the kernel can reclaim.

The file has no name, so a crash leaves nothing to clean up.
"""

import mmap
import os
from collections.abc import Sequence
from contextlib import suppress
from typing import IO, overload
lazy import tempfile

from argosy.node.base.errors import DiskError
from argosy.node.base.pinned_path import DataPath

FREE_BYTES_MIN = 1 << 30  # On a fuller disk, the file could take the space that restoring the snapshot needs.


class ChunkFile(Sequence[bytes]):
    """A list of chunks that are read from a file on demand.

    It begins with the chunks of a finished export in `file`, or empty. Its own file is created in `directory`.
    """

    def __init__(self, directory: DataPath, file: IO[bytes] | None = None, sizes: Sequence[int] = ()) -> None:
        self._directory, self._file, self._size = directory, file, 0
        self._chunks: list[slice | bytes] = []  # The extent of each chunk, or the chunk if it is not in the file.
        for size in sizes:
            self._add_extent(size)

    def _add_extent(self, size: int) -> None:
        self._chunks.append(slice(self._size, self._size + size))
        self._size += size

    def append(self, chunk: bytes) -> None:
        """Add a chunk. It stays in memory if the disk has no room, or if it is the first, which is often the last."""
        if self._chunks and self._write(chunk):
            self._add_extent(len(chunk))
        else:
            self._chunks.append(chunk)

    def _write(self, chunk: bytes) -> bool:
        with suppress(OSError):
            disk = os.statvfs(self._directory)
            if disk.f_bavail * disk.f_frsize >= FREE_BYTES_MIN:
                self._file = self._file or tempfile.TemporaryFile(dir=self._directory, prefix="dump-")  # noqa: SIM115
                return os.pwrite(self._file.fileno(), chunk, self._size) == len(chunk)
        return False

    def views(self) -> Sequence[bytes | memoryview]:
        """Return all chunks through a memory map if possible. They stay valid after `close`."""
        if self._file is not None and self._size:
            with suppress(OSError):
                view = memoryview(mmap.mmap(self._file.fileno(), self._size, access=mmap.ACCESS_READ))
                return [view[each] if isinstance(each, slice) else each for each in self._chunks]
        return list(self)

    def __len__(self) -> int:
        return len(self._chunks)

    @overload
    def __getitem__(self, index: int) -> bytes: ...
    @overload
    def __getitem__(self, index: slice) -> list[bytes]: ...
    def __getitem__(self, index: int | slice) -> bytes | list[bytes]:
        if isinstance(index, slice):
            return [self[each] for each in range(*index.indices(len(self)))]
        extent = self._chunks[index]
        if not isinstance(extent, slice):
            return extent
        assert self._file is not None, "an extent must have a file"
        chunk = os.pread(self._file.fileno(), extent.stop - extent.start, extent.start)
        if (end := extent.start + len(chunk)) != extent.stop:
            raise DiskError(f"the file of a snapshot export is truncated at byte {end}, inside a chunk")
        return chunk

    def close(self) -> None:
        """Close the file, which frees its disk space."""
        if self._file is not None:
            self._file.close()

    def __del__(self) -> None:
        self.close()


def new_chunk_list(directory: DataPath, memory_scale: float) -> list[bytes] | ChunkFile:
    """Return an empty list for the chunks of a snapshot. Only a node with a memory budget puts them into a file."""
    return ChunkFile(directory) if memory_scale < 1 else []
