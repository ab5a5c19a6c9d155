"""Portable sync, preallocation and creation of files.

On macOS, fsync(2) hands data to the drive without flushing the drive's cache, so only `F_FULLFSYNC` survives a power
cut. macOS also lacks `os.fdatasync` and `os.posix_fallocate`. The LMDB that py-lmdb bundles needs no help: it issues
`F_FULLFSYNC` for both the data pages and the meta page of a commit (mdb.c: MDB_FDATASYNC, mdb_env_write_meta).
"""

import errno
import fcntl
import os
from contextlib import suppress
from pathlib import Path
from stat import S_IMODE, S_ISLNK
from typing import Final

from argosy.node.base.pinned_path import DataPath, other_owner

UNSUPPORTED_ERRNOS: Final = frozenset((errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY))
DATA_DIRECTORY_DEPTH: Final = 3  # as in `state/converted/data.mdb`
ZERO_FILL_BYTES: Final = 1 << 20  # the largest single write where preallocation is emulated


def sync_file(descriptor: int) -> None:
    """Make the data and metadata of a file or directory durable. Raises `OSError`."""
    if not (hasattr(fcntl, "F_FULLFSYNC") and _full_sync(descriptor)):
        os.fsync(descriptor)


def sync_data(descriptor: int) -> None:
    """Make the data of a file durable, with the metadata that is needed to read it. Raises `OSError`."""
    if not (hasattr(fcntl, "F_FULLFSYNC") and _full_sync(descriptor)):
        getattr(os, "fdatasync", os.fsync)(descriptor)


def _full_sync(descriptor: int) -> bool:
    """Flush the drive's cache with `F_FULLFSYNC`. Returns False if the file system lacks that call.

    An I/O error is raised and never retried with fsync, because a second sync can succeed after the data was lost.
    """
    try:
        fcntl.fcntl(descriptor, vars(fcntl)["F_FULLFSYNC"])
    except OSError as error:
        if error.errno in UNSUPPORTED_ERRNOS:
            return False
        raise
    return True


def preallocate(descriptor: int, count: int) -> None:
    """Append `count` zero bytes to a file and allocate disk blocks for them. Raises `OSError`."""
    offset = os.fstat(descriptor).st_size
    allocate = getattr(os, "posix_fallocate", None)
    if allocate is not None:
        try:
            allocate(descriptor, offset, count)
            return
        except OSError as error:
            if error.errno not in UNSUPPORTED_ERRNOS:
                raise
    end = offset + count
    while offset < end:
        offset += os.pwrite(descriptor, bytes(min(ZERO_FILL_BYTES, end - offset)), offset)


def exists(path: DataPath) -> bool:
    """Return whether a file exists. Unlike `Path.exists`, this raises `OSError` if the file cannot be examined."""
    try:
        os.stat(path)
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


def make_directory(path: DataPath) -> None:
    """Create a directory if it is missing. Raises `OSError`, with a specific message for a dangling symlink."""
    is_new = not os.path.lexists(path)
    try:
        Path(path).mkdir(mode=0o700, parents=True, exist_ok=True)
        if is_new:
            give_to_owner(path)
    except OSError as error:
        link = Path(error.filename)
        if link == Path(path):
            error.filename = str(path)
        if not isinstance(error, FileExistsError) or exists(link):
            raise
        raise OSError(
            f"{error.filename} is a link to {link.readlink()}, which does not exist; check that its disk is mounted"
        ) from error


def create_file(path: DataPath, flags: int, mode: int = 0o600) -> int:
    """Open a file, and create it if it is missing. In a data directory, a new file gets the owner of that directory.

    An existing file keeps its owner, because it could be a link to any file of the system.
    """
    flags |= os.O_CREAT | os.O_CLOEXEC
    if (owner := other_owner(path)) is not None:
        with suppress(FileExistsError):
            descriptor = os.open(path, flags | os.O_EXCL, mode)
            copy_owner(descriptor, owner)
            return descriptor
    return os.open(path, flags, mode)


def create_for_owner(path: DataPath) -> None:
    """Create an empty file for the data directory's owner, if a library would create it for another user."""
    if other_owner(path) is not None and not exists(path):
        os.close(create_file(path, os.O_WRONLY))


def give_to_owner(path: DataPath) -> None:
    """Give a new socket or subdirectory the owner of its data directory, if this process is allowed to."""
    if (owner := other_owner(path)) is not None:
        with suppress(OSError):
            os.lchown(path, owner.st_uid, owner.st_gid)


def refuse_foreign_links(directory: DataPath, depth: int = DATA_DIRECTORY_DEPTH) -> None:
    """Raise `PermissionError` if root would follow a user's link in a data directory to something of another user."""
    if not depth or os.geteuid() != 0 or other_owner(directory) is None:
        return
    for name in os.listdir(directory):
        path = directory / name
        with suppress(FileNotFoundError):  # A running node may have removed it.
            link = os.lstat(path)
            is_users_link = S_ISLNK(link.st_mode) and link.st_uid != 0
            if is_users_link and not (exists(path) and path.stat().st_uid == link.st_uid):
                raise PermissionError(f"{path} is a link whose owner does not own its target, so root must not use it")
            if os.path.isdir(path):
                refuse_foreign_links(path, depth - 1)


def copy_owner(descriptor: int, model: os.stat_result) -> None:
    """Give an open file the user and the group of `model`, if this process is allowed to."""
    with suppress(OSError):
        os.fchown(descriptor, model.st_uid, model.st_gid)


def write_atomic(
    directory: DataPath, name: str, content: bytes, mode: int = 0o600, like: os.stat_result | None = None
) -> None:
    """Replace a file's content durably and atomically: after a crash it has either the old or the new content.

    With `like`, the file gets that owner and those permissions.
    """
    temporary = directory / f"{name}.new"
    with suppress(FileNotFoundError):  # A leftover could be a link, or have other permissions.
        os.unlink(temporary)
    fd = create_file(temporary, os.O_WRONLY | os.O_EXCL, mode)
    try:
        if like is not None:
            os.fchmod(fd, S_IMODE(like.st_mode))
            copy_owner(fd, like)
        written = os.write(fd, content)
        if written != len(content):
            raise OSError(f"only {written} of {len(content)} bytes could be written")
        sync_file(fd)
    finally:
        os.close(fd)
    os.replace(temporary, directory / name)
    sync_directory(directory)


def sync_directory(directory: DataPath) -> None:
    """Make the creation, renaming and removal of a directory's entries durable."""
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        sync_file(fd)
    finally:
        os.close(fd)
