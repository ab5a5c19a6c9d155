"""Opens LMDB environments with a fixed file format and a memory map that fits the process.

py-lmdb 3 bundles two engines: LMDB 0.9 (data format 1) and LMDB 1.0 (data format 3). Unless the caller names one, the
variable LMDB_DEFAULT_LIB_VERSION picks the engine for a new file. The page check in node/storage/disk/lmdb_pages.py
reads format 1, so every environment is opened with the 0.9 engine, and a file in format 3 is converted first.
"""

import errno
import fcntl
import os
import resource
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from struct import calcsize, pack, unpack
from typing import Any, Final
lazy import logging
lazy import shutil

import lmdb
lazy from lmdb.verify import VerifyError, verify

from argosy.node.base.errors import RECOVERY_ADVICE, DirectoryError, DiskError
from argosy.node.base.files import create_file, create_for_owner, make_directory, preallocate, sync_directory
from argosy.node.base.pinned_path import DataPath, as_path
from argosy.node.storage.disk.space import LmdbUsage, btrfs_uuid

LIB_VERSION: Final = 0
FORMAT_3_LIB_VERSION: Final = 1
FORMAT_3_SIGNATURE: Final = pack("=II", 0xBEEFC0DE, 3)  # The magic number and the format version.
FORMAT_3_SIGNATURE_AT: Final = 24  # Directly after the page header.
DATA_FILE: Final = "data.mdb"
LOCK_FILE: Final = "lock.mdb"
MAP_BYTES: Final = 1 << 40  # The map is sparse: it costs address space, but neither memory nor disk space.
GROWTH_BYTES_MIN: Final = 16 << 20  # Every map exceeds its file by at least this much.
STATE_MAP_DIVISOR: Final = 3
LOG_MAP_DIVISOR: Final = 4
META_PAGES: Final = 2
CONVERTED_BYTES_PER_COMMIT: Final = 16 << 20
LOCK_FILE_BYTES: Final = 8192  # LMDB's size for its default of 126 readers
# These come from linux/fs.h.
_FS_IOC_GETFLAGS: Final = 0x8000_6601 | calcsize("l") << 16
_FS_IOC_SETFLAGS: Final = 0x4000_6602 | calcsize("l") << 16
_FS_NOCOW_FL: Final = 0x0080_0000


def map_size(directory: str | DataPath, divisor: int) -> int:
    """Return the map size for the environment in `directory`.

    Under `ulimit -v`, the map takes one `divisor`th of the address space that is still free. The state store takes a
    third and the log store a quarter of the rest, which leaves half for the heap.
    """
    limit = resource.getrlimit(resource.RLIMIT_AS)[0]
    if limit == resource.RLIM_INFINITY:
        return MAP_BYTES
    file_bytes = 0
    with suppress(OSError):
        file_bytes = os.stat(as_path(directory) / DATA_FILE).st_size
    share = min(MAP_BYTES, (limit - _mapped_bytes()) // divisor)
    return max(share, file_bytes + GROWTH_BYTES_MIN) >> 20 << 20


def _mapped_bytes() -> int:
    """Return the address space that this process uses, or 0 if the system does not report it."""
    try:
        return int(Path("/proc/self/statm").read_bytes().split()[0]) * resource.getpagesize()
    except OSError:
        return 0


def open_environment(directory: str | DataPath, map_bytes: int, **options: Any) -> Any:
    """Open the environment in an existing directory. Raises `lmdb.Error`, or `DirectoryError` without the engine.

    No finished read transaction is cached, because a forked child that drops the environment would free the parent's
    slot in the reader table.
    """
    options = {"lib_version": LIB_VERSION, **options}
    try:
        lmdb.version(lib_version=options["lib_version"])
    except lmdb.Error as error:
        raise DirectoryError(
            f"the installed py-lmdb cannot open {directory} ({error}); the data is intact. Replace this build for the "
            "system's LMDB with py-lmdb's own wheel: pip install --force-reinstall --only-binary lmdb lmdb"
        ) from None
    try:
        path = str(os.fspath(directory))
        if not options.get("readonly"):
            create_for_owner(as_path(directory) / DATA_FILE)
        if options.get("lock", True):
            create_for_owner(as_path(directory) / LOCK_FILE)
            if not options.get("readonly") and btrfs_uuid(as_path(directory)):
                _allocate_lock_file(as_path(directory) / LOCK_FILE)
    except OSError as error:
        raise lmdb.Error(str(error)) from error
    try:
        return lmdb.open(
            path, map_size=map_bytes, mode=0o600, create=False, readahead=False, max_spare_txns=0, **options
        )
    except lmdb.Error as error:
        error.args = (str(error).replace(path, str(directory)),)
        raise


def _allocate_lock_file(path: DataPath) -> None:
    """Give LMDB's lock file blocks that btrfs overwrites in place. Raises `OSError`.

    Each read transaction writes to the mapped file, and a page that a full disk cannot copy raises SIGBUS. The caller
    must be the environment's only writer, and must not have it open, because closing a file drops the process's locks.
    """
    descriptor = create_file(path, os.O_RDWR)
    try:
        try:
            fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:  # Another process has the environment open.
            return
        (flags,) = unpack("I", fcntl.ioctl(descriptor, _FS_IOC_GETFLAGS, pack("I", 0)))
        may_set_flags = os.geteuid() in (0, os.fstat(descriptor).st_uid)
        if may_set_flags and not flags & _FS_NOCOW_FL:
            os.ftruncate(descriptor, 0)  # Only an empty file takes the flag. LMDB rebuilds the content.
            # An inherited flag for compression excludes the new one, and must be cleared first.
            fcntl.ioctl(descriptor, _FS_IOC_SETFLAGS, pack("I", 0))
            fcntl.ioctl(descriptor, _FS_IOC_SETFLAGS, pack("I", _FS_NOCOW_FL))
        if not os.fstat(descriptor).st_size:
            preallocate(descriptor, LOCK_FILE_BYTES)
    finally:
        os.close(descriptor)


def measure_usage(environment: Any, databases: Sequence[Any]) -> LmdbUsage:
    """Return how much of an environment's file its `databases` occupy, or zeros if that cannot be read."""
    try:
        info = environment.info()
        with environment.begin() as transaction:
            stats = [transaction.stat(each) for each in databases] or [environment.stat()]
        file_bytes = os.stat(Path(environment.path()) / DATA_FILE).st_size
    except lmdb.Error, OSError:
        return LmdbUsage()
    pages = META_PAGES + sum([each["branch_pages"] + each["leaf_pages"] + each["overflow_pages"] for each in stats])
    page_bytes = stats[0]["psize"]
    return LmdbUsage(info["last_txnid"], (info["last_pgno"] + 1) * page_bytes, max(0, file_bytes - pages * page_bytes))


def describe_error(error: Exception) -> str:
    """Return the text of an error, with the remedy if the memory map is the cause."""
    if isinstance(error, lmdb.MapFullError):
        problem = "the file has outgrown its memory map"
    elif isinstance(error, lmdb.Error) and getattr(error, "code", None) == errno.ENOMEM:
        problem = "the memory map does not fit into the address space"
    else:
        return str(error)
    limit = resource.getrlimit(resource.RLIMIT_AS)[0]
    if limit == resource.RLIM_INFINITY:
        return f"{error} ({problem}; a map holds up to {MAP_BYTES >> 40} TiB)"
    return f"{error} ({problem} under `ulimit -v {limit >> 10}`; no data is lost: raise that limit and start again)"


def convert_format(directory: DataPath, databases: Sequence[bytes | None]) -> None:
    """Rewrite the environment in `directory` in data format 1 if it has format 3. Raises `DiskError`.

    `databases` names all its databases; None is the main one. The caller must hold the directory's lock. The copy
    replaces the original by an atomic rename, so a crash leaves one complete file.
    """
    if not _has_format_3(directory / DATA_FILE):
        return
    message = "converting %s from LMDB data format 3 to format 1; this happens once"
    logging.getLogger("argosy").warning(message, directory / DATA_FILE)
    copy_dir = directory / "converted"
    try:
        problems = verify(os.fspath(directory))  # type: ignore[no-untyped-call]
        if problems:
            raise VerifyError(problems[0])
        shutil.rmtree(copy_dir, ignore_errors=True)
        make_directory(copy_dir)
        _copy_environment(directory, copy_dir, databases)
        os.replace(copy_dir / DATA_FILE, directory / DATA_FILE)
        sync_directory(directory)
    except VerifyError as error:
        raise DiskError(
            f"{directory / DATA_FILE} has LMDB data format 3 and is corrupt: {error}; {RECOVERY_ADVICE}"
        ) from error
    except (lmdb.Error, OSError) as error:
        raise DiskError(
            f"{directory / DATA_FILE} has LMDB data format 3 and could not be converted: "
            f"{describe_error(error)}; the data is intact, and the conversion needs free disk space for one "
            "copy of the file"
        ) from error
    finally:
        shutil.rmtree(copy_dir, ignore_errors=True)


def _has_format_3(file: DataPath) -> bool:
    try:
        with open(file, "rb") as stream:
            return stream.read(FORMAT_3_SIGNATURE_AT + 8)[FORMAT_3_SIGNATURE_AT:] == FORMAT_3_SIGNATURE
    except OSError:
        return False  # The integrity check reports a file that is missing or unreadable.


def _copy_environment(directory: DataPath, copy_dir: DataPath, databases: Sequence[bytes | None]) -> None:
    size = map_size(directory, STATE_MAP_DIVISOR)
    options = {"max_dbs": len(databases), "lock": False}
    with (
        open_environment(directory, size, readonly=True, lib_version=FORMAT_3_LIB_VERSION, **options) as source,
        open_environment(copy_dir, size, **options) as target,
    ):
        for name in databases:
            with suppress(lmdb.NotFoundError):  # An older data directory lacks some of them.
                _copy_database(source, target, name)


def _copy_database(source: Any, target: Any, name: bytes | None) -> None:
    with source.begin(db=source.open_db(name, create=False)) as read_txn:
        database = target.open_db(name)
        cursor = read_txn.cursor()
        more = cursor.first()
        while more:
            with target.begin(write=True, db=database) as write_txn:
                copied = 0
                while more and copied < CONVERTED_BYTES_PER_COMMIT:
                    key, value = cursor.item()
                    write_txn.put(key, value, append=True)
                    copied += len(key) + len(value)
                    more = cursor.next()
