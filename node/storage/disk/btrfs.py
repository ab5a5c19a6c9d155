"""The special treatment that btrfs needs. The constants are those of linux/btrfs.h and linux/fs.h."""

import fcntl
import os
import sys
from struct import calcsize, pack, unpack
from typing import Final

from argosy.node.base.files import create_file, preallocate
from argosy.node.base.pinned_path import DataPath

_BTRFS_IOC_FS_INFO: Final = 0x8400_941F
_FS_INFO_LAYOUT: Final = "16x16s992x"  # It skips all fields but the UUID.
_FS_IOC_GETFLAGS: Final = 0x8000_6601 | calcsize("l") << 16
_FS_IOC_SETFLAGS: Final = 0x4000_6602 | calcsize("l") << 16
_FS_NOCOW_FL: Final = 0x0080_0000
LOCK_FILE_BYTES: Final = 8192  # LMDB's size for its default of 126 readers


def btrfs_uuid(path: DataPath) -> bytes | None:
    """Return the UUID of the btrfs that holds `path`, or None. Unlike `st_dev`, it is the same in all subvolumes."""
    if sys.platform != "linux":
        return None
    try:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            info = fcntl.ioctl(descriptor, _BTRFS_IOC_FS_INFO, bytes(calcsize(_FS_INFO_LAYOUT)))
        finally:
            os.close(descriptor)
    except OSError:
        return None
    return bytes(unpack(_FS_INFO_LAYOUT, info)[0])


def allocate_lock_file(path: DataPath) -> None:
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
