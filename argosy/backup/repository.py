"""The directory of backups, in which each one is a numbered subdirectory. An incremental backup extends the one before.

A backup is written under another name, synced, and then renamed, so an interrupted one is never listed. No path comes
from the content of a file.
"""

import fcntl
import os
import re
import shutil
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from os import PathLike
from pathlib import Path
from typing import IO, Final

from argosy.backup.blocks import BlockWriter, read_blocks
from argosy.backup.manifest import MANIFEST_BYTES_MAX, BackupError, DataFile, Manifest, damaged, decode_manifest
from argosy.node.base.files import make_directory, sync_directory, sync_file, write_atomic
from argosy.node.base.terminal import escape_control_chars
from argosy.txn.evaluation.export import Version

MANIFEST_FILE: Final = "manifest"
LEASES_FILE: Final = "leases"
LOCK_FILE: Final = "backup.lock"
STAGING_DIRECTORY: Final = "unfinished"
WRITEBACK_BYTES: Final = 16 << 20
_BACKUP_NAME: Final = re.compile(r"[0-9]{6}|[1-9][0-9]{6,11}")

StrPath = str | PathLike[str]


@contextmanager
def file_errors(action: str, path: object) -> Iterator[None]:
    """Turn an `OSError` into a `BackupError` that says which `action` failed."""
    try:
        yield
    except OSError as error:
        text = f"cannot {action} {error.filename or path}: {error.strerror or error}"
        raise BackupError(escape_control_chars(text)) from error


def _open_regular(path: Path) -> IO[bytes]:
    """Open a file for reading, without waiting for a pipe or reading a device that stands in its place."""
    stream = open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK))  # noqa: SIM115
    if not stat.S_ISREG(os.fstat(stream.fileno()).st_mode):
        stream.close()
        raise damaged(path, "it is not a regular file")
    return stream


class Repository:
    """The reading side of a directory of backups. Methods raise `BackupError`."""

    def __init__(self, path: StrPath) -> None:
        if not os.fspath(path):
            raise BackupError("the path of the backup directory is empty")
        self.path = Path(path).absolute()
        self.name = escape_control_chars(os.fspath(path))

    def directory(self, number: int) -> Path:
        """Return the directory of one backup."""
        return self.path / f"{number:06d}"

    def numbers(self) -> list[int]:
        """Return the numbers of the finished backups in ascending order."""
        with file_errors("read", self.path):
            return sorted(int(name) for name in os.listdir(self.path) if _BACKUP_NAME.fullmatch(name))

    def require_numbers(self) -> list[int]:
        """Return `numbers`, of which there must be at least one."""
        if numbers := self.numbers():
            return numbers
        if os.path.exists(self.path / MANIFEST_FILE):
            raise BackupError(f"{self.name} is a single backup; name the directory that contains it")
        interrupted = os.path.exists(self.path / STAGING_DIRECTORY)
        advice = "the first one is still running or was interrupted" if interrupted else "check the path"
        raise BackupError(f"there is no complete backup in {self.name}; {advice}")

    def manifest(self, number: int) -> Manifest:
        """Read and validate the manifest of one backup."""
        path = self.directory(number) / MANIFEST_FILE
        if not os.path.exists(path.parent):
            raise BackupError(f"there is no backup {number} in {self.name}; `argosy backup list` shows the backups")
        with file_errors("read", path), _open_regular(path) as stream:
            manifest = decode_manifest(stream.read(MANIFEST_BYTES_MAX), path)
        if manifest.number != number:
            raise damaged(path, f"it belongs to backup {manifest.number}")
        return manifest

    def chain(self, number: int) -> list[Manifest]:
        """Return a backup and those that it depends on, oldest first. Their files must have the right sizes."""
        chain = [self.manifest(number).without_timeline()]
        while (later := chain[-1]).base_id is not None:
            if not os.path.exists(self.directory(later.number - 1)):
                raise damaged(self.path, f"backup {later.number} extends backup {later.number - 1}, which is missing")
            base = self.manifest(later.number - 1)
            if (base.id, base.timestamp, base.cluster_id) != (later.base_id, later.after, later.cluster_id):
                raise damaged(self.path, f"backup {base.number} is not the one that backup {later.number} extends")
            chain.append(base.without_timeline())
        for manifest in chain:
            for path, file in (*self._data_files(manifest), *self._lease_files(manifest)):
                with file_errors("read", path):
                    if (size := path.stat().st_size) != file.size:
                        raise damaged(path, f"it has {size} bytes instead of {file.size}")
        return chain[::-1]

    def blocks(self, manifest: Manifest) -> Iterator[tuple[list[Version], int]]:
        """Yield the versions and the stored size of each block of a backup's data files, in key order."""
        return _read_files(self._data_files(manifest))

    def lease_blocks(self, manifest: Manifest) -> Iterator[tuple[list[Version], int]]:
        """Yield the versions and the stored size of each block of a backup's lease file, if it has one."""
        return _read_files(self._lease_files(manifest))

    def _data_files(self, manifest: Manifest) -> list[tuple[Path, DataFile]]:
        return [(_data_path(self.directory(manifest.number), index), file) for index, file in enumerate(manifest.files)]

    def _lease_files(self, manifest: Manifest) -> list[tuple[Path, DataFile]]:
        return [] if manifest.leases is None else [(self.directory(manifest.number) / LEASES_FILE, manifest.leases)]


def _read_files(files: list[tuple[Path, DataFile]]) -> Iterator[tuple[list[Version], int]]:
    for path, file in files:
        with file_errors("read", path), _open_regular(path) as stream:
            yield from read_blocks(stream, file, path)


def _data_path(directory: Path, index: int) -> Path:
    return directory / f"data-{index + 1}"


class Staging:
    """The backup that is being written. It holds the repository's lock from `open` until `close`."""

    def __init__(self, repository: Repository) -> None:
        self._repository = repository
        self._path = repository.path / STAGING_DIRECTORY
        self._resources = ExitStack()
        self.writers: list[BlockWriter] = []

    def open(self) -> None:
        """Lock the repository, creating it if needed, and remove what an interrupted backup has left."""
        root, name = self._repository.path, self._repository.name
        with file_errors("write", root):
            make_directory(root)
            names = set(os.listdir(root)) - {"lost+found"}
            if names and LOCK_FILE not in names and not any(root.glob(f"[0-9]*/{MANIFEST_FILE}")):
                raise BackupError(f"{name} contains {min(names)!r} and no backup; use a new or empty directory")
            lock = os.open(root / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
            self._resources.callback(os.close, lock)
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise BackupError(f"another backup is being written to {name}; wait for it to end") from None
            self._resources.callback(fcntl.flock, lock, fcntl.LOCK_UN)  # A forked child may share the descriptor.
            with suppress(FileNotFoundError):
                shutil.rmtree(self._path)
            self._path.mkdir(mode=0o700)
            self._resources.callback(shutil.rmtree, self._path, ignore_errors=True)

    def create_files(self, count: int) -> None:
        """Create `count` data files and then the lease file, and fill `writers`."""
        with file_errors("write", self._path):
            for path in (*(_data_path(self._path, index) for index in range(count)), self._path / LEASES_FILE):
                stream = open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600))  # noqa: SIM115
                self._resources.callback(_discard, stream)
                self.writers.append(BlockWriter(stream))

    def write(self, pages: list[tuple[int, tuple[Version, ...]]]) -> None:
        """Append each page to the file with its index."""
        with file_errors("write", self._path):
            for index, versions in pages:
                self.writers[index].write(versions)
                _start_writeback(self.writers[index].stream)

    def commit(self, manifest: Manifest) -> None:
        """Make the data files durable, then the manifest, and then the backup's final name."""
        root = self._repository.path
        with file_errors("write", self._path):
            for writer in self.writers:
                writer.stream.flush()
                sync_file(writer.stream.fileno())
            write_atomic(self._path, MANIFEST_FILE, manifest.encode())
            self._path.rename(self._repository.directory(manifest.number))
            sync_directory(root)
            with suppress(PermissionError):  # The repository may be new, in a directory that the user cannot list.
                sync_directory(root.parent)

    def close(self) -> None:
        """Remove the backup unless it was committed, and release the lock."""
        self._resources.close()


def _start_writeback(stream: IO[bytes]) -> None:
    """Have the end of a file written in the background, which shortens the final sync and spares the page cache."""
    if hasattr(os, "posix_fadvise"):
        with suppress(OSError):
            start = max(0, stream.tell() - WRITEBACK_BYTES)
            os.posix_fadvise(stream.fileno(), start, WRITEBACK_BYTES, os.POSIX_FADV_DONTNEED)


def _discard(stream: IO[bytes]) -> None:
    with suppress(OSError):  # `commit` has flushed everything that matters.
        stream.close()
