"""Paths that stay with their directory when it is renamed, and never lead into another one that takes its name.

LMDB and Unix sockets accept only paths, so `dir_fd` is not enough. A `PinnedPath` therefore has two texts. `str` gives
the path as the user wrote it, for messages. `os.fspath` gives one that leads through the directory's descriptor, and
must be used at once.
"""

import errno
import fcntl
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from argosy.node.base.child_process import private_descriptor
from argosy.node.base.errors import DirectoryError

DESCRIPTOR_LINKS = "/proc/self/fd"
_OPEN_FLAGS: Final = getattr(os, "O_PATH", os.O_RDONLY) | os.O_DIRECTORY | os.O_CLOEXEC


class _Pin:
    """The descriptor that a directory shares with the paths below it. It is open if `status` is set."""

    def __init__(self, origin: "DataPath") -> None:
        self.origin = origin
        self.holders = 0
        self.descriptor = -1
        self.status: os.stat_result | None = None

    def adopt(self, descriptor: int) -> None:
        self.descriptor = descriptor
        self.status = os.fstat(descriptor)

    def is_open(self) -> bool:
        """Return whether the descriptor is the directory's. A forked daemon may have closed all that it inherited."""
        try:
            return self.status is not None and os.path.samestat(os.fstat(self.descriptor), self.status)
        except OSError:
            return False

    def locate(self) -> str:
        """Return a path that leads to the directory now. Raises `OSError` if the system offers none."""
        status = self.status
        if status is None:
            return os.fspath(self.origin)
        for candidate in self._candidates():
            with suppress(OSError):
                if os.path.samestat(os.stat(candidate), status):
                    return candidate
        raise OSError(errno.ESTALE, "the directory was moved or deleted while it was open", str(self.origin))

    def _candidates(self) -> Iterator[str]:
        yield f"{DESCRIPTOR_LINKS}/{self.descriptor}"
        yield os.fspath(self.origin)
        if sys.platform == "darwin":
            yield os.fsdecode(fcntl.fcntl(self.descriptor, fcntl.F_GETPATH, bytes(1024)).partition(b"\x00")[0])


class _SystemPath(str):
    """The text for a system call. The message of an `OSError` quotes it with `repr`, which gives the user's path."""

    shown = ""

    def __repr__(self) -> str:
        return repr(self.shown)


class PinnedPath:
    """A directory or a path below it, with the methods of `Path` that the stores need.

    The directory is pinned from the first `hold` at which it exists until the last `release`. At other times, this is
    an ordinary path.
    """

    def __init__(self, pin: _Pin, parts: tuple[str, ...] = ()) -> None:
        self._pin = pin
        self._parts = parts
        self._relative = "/".join(parts) or "."

    @classmethod
    def of(cls, directory: str | os.PathLike[str]) -> "PinnedPath":
        """Return `directory` as a path that has a pin of its own."""
        if isinstance(directory, PinnedPath) and not directory._parts:
            return directory
        return cls(_Pin(as_path(directory)))

    def hold(self) -> None:
        """Keep the directory pinned until `release`. If it is missing or forbidden, its first use reports that."""
        if not self._pin.is_open():
            try:
                self._pin.adopt(private_descriptor(os.open(self._pin.locate(), _OPEN_FLAGS)))
            except (OSError, ValueError) as error:
                if isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOMEM):
                    raise DirectoryError(f"{self} cannot be opened: {error.strerror}") from error
        self._pin.holders += 1

    def release(self) -> None:
        """End one `hold`."""
        pin = self._pin
        assert pin.holders > 0, "a release needs a matching hold"
        pin.holders -= 1
        if not pin.holders and pin.status is not None:
            pin.status = None
            os.close(pin.descriptor)

    @classmethod
    def from_argument(cls, argument: str) -> "PinnedPath":
        """Decode the argument from `for_child` in a child process, which holds the directory until it exits."""
        descriptor, depth, shown = argument.split(":", 2)
        parts = Path(shown).parts
        boundary = len(parts) - int(depth)
        pin = _Pin(Path(*parts[:boundary]))
        pin.holders = 1
        if descriptor:
            pin.adopt(int(descriptor))
        return cls(pin, parts[boundary:])

    def __str__(self) -> str:
        return str(Path(str(self._pin.origin), *self._parts))

    def __fspath__(self) -> str:
        path = _SystemPath(os.path.join(self._pin.locate(), *self._parts))
        path.shown = str(self)
        return path

    def __truediv__(self, name: str) -> "PinnedPath":
        return PinnedPath(self._pin, (*self._parts, name))

    @property
    def name(self) -> str:
        """The last component."""
        return Path(str(self)).name

    @property
    def parent(self) -> "DataPath":
        """The directory that contains this path."""
        return PinnedPath(self._pin, self._parts[:-1]) if self._parts else self._pin.origin.parent

    def stat(self) -> os.stat_result:
        """Return the file's status, with one system call."""
        return os.stat(self) if self._pin.status is None else os.stat(self._relative, dir_fd=self._pin.descriptor)

    def read_bytes(self) -> bytes:
        """Return the file's content."""
        with open(self, "rb") as file:
            return file.read()


DataPath = Path | PinnedPath


def as_path(path: str | os.PathLike[str]) -> DataPath:
    """Return a path object. Unlike `Path(path)`, this keeps a pin."""
    return path if isinstance(path, PinnedPath) else Path(path)


def for_child(path: DataPath) -> tuple[str, tuple[int, ...]]:
    """Return the argument for `PinnedPath.from_argument`, and the descriptors that the child process must inherit."""
    if isinstance(path, PinnedPath) and path._pin.status is not None:
        return f"{path._pin.descriptor}:{len(path._parts)}:{path}", (path._pin.descriptor,)
    return f":0:{path}", ()


@contextmanager
def pinned(directory: str | os.PathLike[str]) -> Iterator[PinnedPath]:
    """Hold a directory for the length of a block."""
    path = PinnedPath.of(directory)
    path.hold()
    try:
        yield path
    finally:
        path.release()


def other_owner(path: DataPath) -> os.stat_result | None:
    """Return the status of the pinned directory of `path` if it belongs to another user than this process."""
    if not isinstance(path, PinnedPath) or path._pin.status is None:
        return None
    status = os.fstat(path._pin.descriptor)
    return None if status.st_uid == os.geteuid() else status


def shown_filename(error: OSError) -> str:
    """Return the file of an error as the user knows it, or an empty string."""
    return error.filename.shown if isinstance(error.filename, _SystemPath) else str(error.filename or "")


def is_replaced(path: DataPath, opened: os.stat_result) -> bool:
    """Return whether the file that was `opened` at `path` has been deleted or replaced since."""
    try:
        current = path.stat()
    except OSError as error:  # A program that has given up its privileges can still use its open files.
        return error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ESTALE)
    return current.st_ino != opened.st_ino or current.st_dev != opened.st_dev


def deleted_message(directory: DataPath) -> str:
    """Return the error text for a data directory whose files are gone."""
    return f"the files of {directory} were deleted or replaced while it was open; close it and open it again"
