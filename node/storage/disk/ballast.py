"""A file that occupies disk space so that the space can be released when the disk is full.

Refusing writes early does not protect a node from other programs that fill its disk. Releasing the ballast gives the
node enough space to restart, to serve reads, and to commit deletes.
"""

import os
from contextlib import suppress
from typing import Final

from argosy.node.base.files import create_file, preallocate, sync_file
from argosy.node.base.pinned_path import DataPath

BALLAST_FILE: Final = "ballast"
GROWTH_BYTES_MAX: Final = 4 << 20  # The limit per call, because some systems allocate by writing zeros.


class Ballast:
    """The ballast file in one directory. It holds no data, so errors are ignored and it need not survive a crash."""

    def __init__(self, directory: DataPath) -> None:
        self._path = directory / BALLAST_FILE

    def size(self) -> int:
        """Return the number of bytes that `release` would free."""
        try:
            return self._path.stat().st_size
        except OSError:
            return 0

    def grow(self, count: int) -> None:
        """Occupy up to `count` more bytes."""
        with suppress(OSError):
            fd = create_file(self._path, os.O_WRONLY)
            try:
                preallocate(fd, min(count, GROWTH_BYTES_MAX))
            finally:
                os.close(fd)

    def release(self, count: int | None = None) -> bool:
        """Return `count` bytes, or all of them, to the file system. Returns False if nothing was freed."""
        size = self.size()
        if not size:
            return False
        with suppress(OSError):
            fd = os.open(self._path, os.O_WRONLY | os.O_CLOEXEC)
            try:
                os.ftruncate(fd, 0 if count is None else max(0, size - count))
                sync_file(fd)  # A journaling file system reuses the blocks only after the truncation is durable.
            finally:
                os.close(fd)
        return self.size() < size
