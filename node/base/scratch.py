"""The temporary files of large transactions, bulk loads and SQL operators."""

import os
from collections.abc import Callable
from typing import IO
from weakref import finalize
lazy import tempfile

from argosy.node.base.errors import NodeError


def open_temporary_file() -> IO[bytes]:
    """Open a file that only this user can read. It has no name, so it vanishes even if the process is killed."""
    return tempfile.TemporaryFile(buffering=0, prefix="argosy-")


class ScratchFile:
    """A temporary file that is only appended to. It is created by the first write, and deleted with its last reference.

    A failure raises OSError, unless a subclass translates it. `reads` measures work, in calls of `read`.
    """

    def __init__(self, open_file: Callable[[], IO[bytes]] = open_temporary_file) -> None:
        self._open_file = open_file
        self._stream: IO[bytes] | None = None
        self._pid = os.getpid()
        self.size = 0
        self.reads = 0

    def append(self, data: bytes) -> int:
        """Write `data` at the end, and return its offset."""
        self._check_process()
        try:
            if self._stream is None:
                self._stream = self._open_file()
                finalize(self, self._stream.close)
            offset = self._stream.seek(self.size)
            rest = memoryview(data)
            while rest:  # An unbuffered file may accept only a part.
                rest = rest[self._stream.write(rest) :]
        except OSError as error:
            raise self._failure("write", error) from None
        self.size += len(data)
        return offset

    def read(self, first: int, last: int) -> bytes:
        """Return the bytes between two offsets."""
        assert self._stream is not None, "a block must be written before it is read"
        self._check_process()
        self.reads += 1
        try:
            self._stream.seek(first)
            return self._stream.read(last - first)
        except OSError as error:
            raise self._failure("read", error) from None

    def close(self) -> None:
        """Delete the file now. It cannot be used afterwards."""
        if self._stream is not None:
            self._stream.close()
        self.size = 0

    def _check_process(self) -> None:
        """Refuse a forked child, which shares the file and its position with the parent."""
        if os.getpid() != self._pid:
            raise NodeError("this transaction or load began before the process was forked; start a new one")

    def _failure(self, verb: str, error: OSError) -> Exception:
        return error
