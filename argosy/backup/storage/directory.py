"""Backups in a directory. Each is written under another name, synced, and then renamed."""

import fcntl
import os
import shutil
import stat
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import IO, Final

from argosy.backup.manifest import BackupError, Manifest, damaged
from argosy.backup.storage.base import BACKUP_NAME, LOCK_FILE, MANIFEST_FILE, Storage, StrPath, folder_name
from argosy.node.base.files import exists, make_directory, sync_directory, sync_file, write_atomic
from argosy.node.base.terminal import escape_control_chars

STAGING_DIRECTORY: Final = "unfinished"
WRITEBACK_BYTES: Final = 16 << 20


class Directory(Storage):
    """A directory of backups, which a writer locks."""

    def __init__(self, path: StrPath) -> None:
        self._root, self._name = Path(path).absolute(), escape_control_chars(os.fspath(path))
        self._staging = self._root / STAGING_DIRECTORY
        self._streams: list[IO[bytes]] = []

    def path(self, name: str = "") -> str:
        return str(self._root / name)

    def numbers(self) -> list[int]:
        return sorted(int(name) for name in os.listdir(self._root) if BACKUP_NAME.fullmatch(name))

    def has(self, name: str) -> bool:
        return exists(self._root / name)

    def is_unfinished(self) -> bool:
        return self.has(STAGING_DIRECTORY)

    def size(self, name: str) -> int:
        return (self._root / name).stat().st_size

    def open(self, name: str) -> IO[bytes]:
        """Open a file, without waiting for a pipe or reading a device that stands in its place."""
        path = self._root / name
        stream = open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK))  # noqa: SIM115
        if not stat.S_ISREG(os.fstat(stream.fileno()).st_mode):
            stream.close()
            raise damaged(path, "it is not a regular file")
        return stream

    def begin(self, resources: ExitStack) -> None:
        """Lock the directory, creating it if needed, and remove what an interrupted backup has left."""
        root = self._root
        make_directory(root)
        names = set(os.listdir(root)) - {"lost+found"}
        if names and LOCK_FILE not in names and not any(root.glob(f"[0-9]*/{MANIFEST_FILE}")):
            raise BackupError(f"{self._name} contains {min(names)!r} and no backup; use a new or empty directory")
        lock = os.open(root / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        resources.callback(os.close, lock)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BackupError(f"another backup is being written to {self._name}; wait for it to end") from None
        resources.callback(fcntl.flock, lock, fcntl.LOCK_UN)  # A forked child may share the descriptor.
        with suppress(FileNotFoundError):
            shutil.rmtree(self._staging)
        self._staging.mkdir(mode=0o700)
        resources.callback(shutil.rmtree, self._staging, ignore_errors=True)

    def create(self, number: int, backup_id: str, file: str, resources: ExitStack) -> Callable[[bytes], object]:
        path = self._staging / file
        stream = open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600))  # noqa: SIM115
        resources.callback(_discard, stream)
        self._streams.append(stream)
        return partial(_append, stream)

    def commit(self, manifest: Manifest, content: bytes) -> None:
        for stream in self._streams:
            stream.flush()
            sync_file(stream.fileno())
        write_atomic(self._staging, MANIFEST_FILE, content)
        self._staging.rename(self._root / folder_name(manifest.number))
        sync_directory(self._root)
        with suppress(PermissionError):  # The directory may be new, in one that the user cannot list.
            sync_directory(self._root.parent)

    def remove_below(self, boundary: int, kept: set[int]) -> None:
        for number in reversed(self.numbers()):
            folder = self._root / folder_name(number)
            if number < boundary and number not in kept and not folder.is_symlink():
                folder.rename(self._staging)
                sync_directory(self._root)
                shutil.rmtree(self._staging)


def _append(stream: IO[bytes], data: bytes) -> None:
    """Write, and have the file's end flushed in the background, which shortens the final sync and spares the cache."""
    stream.write(data)
    if hasattr(os, "posix_fadvise"):
        with suppress(OSError):
            start = max(0, stream.tell() - WRITEBACK_BYTES)
            os.posix_fadvise(stream.fileno(), start, WRITEBACK_BYTES, os.POSIX_FADV_DONTNEED)


def _discard(stream: IO[bytes]) -> None:
    with suppress(OSError):  # `commit` has flushed everything that matters.
        stream.close()
