"""Reads of a file that know whether the operating system has its pages in memory.

This needs Linux's RWF_NOWAIT, on a file system that supports it. Elsewhere every page counts as cached.
"""

import os
from collections.abc import Iterable, Sequence
from typing import Final

from argosy.node.base.clock import Clock
from argosy.node.base.optional_calls import NOWAIT_UNSUPPORTED, read_without_waiting
from argosy.node.storage.disk.lmdb_btree import Extent

REQUEST_BYTES_MAX: Final = 128 << 10  # Linux cuts a longer request down to the read-ahead size of the device.


class NotCached(Exception):
    """A read would have had to wait for `extents`."""

    def __init__(self, extents: list[Extent]) -> None:
        self.extents = extents


def request_pages(fd: int, extents: Iterable[Extent]) -> None:
    """Have the disk start on all extents, without waiting for any."""
    if hasattr(os, "posix_fadvise"):
        for start, size in extents:
            for offset in range(start, start + size, REQUEST_BYTES_MAX):
                os.posix_fadvise(fd, offset, min(start + size - offset, REQUEST_BYTES_MAX), os.POSIX_FADV_WILLNEED)


def disable_read_ahead(fd: int) -> None:
    """Make each read through a descriptor fetch only its own pages."""
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)


class CachedFile:
    """A file that is open as `fd`. Its reads have waited for `waits` extents, which took `waited_seconds`.

    Where the page cache cannot be probed, `waited_seconds` has the time of all reads.
    """

    def __init__(self, fd: int) -> None:
        self.fd = fd
        self.may_wait = True
        self.waits = 0
        self.waited_seconds = 0.0
        self.bytes_asked = 0
        self._can_probe = True
        self._buffer = memoryview(bytearray(REQUEST_BYTES_MAX))

    def read(self, extents: Sequence[tuple[int, int]]) -> list[bytes]:
        """Return the bytes of each (offset, size). The missing ones are requested from the disk together.

        Raises `NotCached` in place of that unless `may_wait` is set, and `OSError`.
        """
        parts = [self._read_cached(offset, size) for offset, size in extents]
        return parts if all(parts) else self._complete(extents, parts)

    def read_one(self, offset: int, size: int) -> bytes:
        """Return one extent, as `read` does."""
        return self._read_cached(offset, size) or self._complete([(offset, size)], [b""])[0]

    def _complete(self, extents: Sequence[tuple[int, int]], parts: list[bytes]) -> list[bytes]:
        missing = [Extent(*extent) for extent, part in zip(extents, parts, strict=True) if not part]
        if not self.may_wait:
            raise NotCached(missing)
        self.waits += len(missing)
        started = Clock.now()
        request_pages(self.fd, missing)
        parts = [part or os.pread(self.fd, size, offset) for (offset, size), part in zip(extents, parts, strict=True)]
        self.waited_seconds += Clock.now() - started
        return parts

    def _read_cached(self, offset: int, size: int) -> bytes:
        """Return an extent, or empty bytes if a part of it is not in memory."""
        self.bytes_asked += size
        if self._can_probe:
            buffer = self._buffer[:size] if size <= REQUEST_BYTES_MAX else memoryview(bytearray(size))
            try:
                return buffer.tobytes() if read_without_waiting(self.fd, buffer, offset) == size else b""
            except BlockingIOError:
                return b""
            except OSError as error:
                if error.errno not in NOWAIT_UNSUPPORTED:
                    raise
                self._can_probe = False
        started = Clock.now()
        data = os.pread(self.fd, size, offset)
        self.waited_seconds += Clock.now() - started
        return data
