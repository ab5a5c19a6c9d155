"""System calls and options that some systems, or some builds of Python, lack.

A portable build, such as conda-forge's, is compiled against an old C library. It then lacks names that the kernel and
the C library of the machine both have.
"""

import ctypes
import errno
import fcntl
import os
import socket
import sys
import time
from collections.abc import Callable
from functools import cache
from typing import Final

RWF_NOWAIT: Final = 8
NOWAIT_UNSUPPORTED: Final = (errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSYS, errno.EPERM)
# The names that the code which uses them can do without, each with the consequence.
_OPTIONAL_NAMES: Final = (
    (time, "CLOCK_BOOTTIME", "leases do not notice a suspension of the machine"),
    (os, "posix_fadvise", "scans of cold data do not read ahead"),
    (os, "posix_fallocate", "reserving disk space writes zeros"),
    (os, "fdatasync", "each sync also writes the file's metadata"),
    (fcntl, "F_SETPIPE_SZ", "flushes to the state store take more system calls"),
    (socket, "TCP_KEEPIDLE", "dead connections are noticed later"),
    (socket, "TCP_USER_TIMEOUT", "stalled connections are noticed later"),
)


class _IoVector(ctypes.Structure):
    _fields_ = (("base", ctypes.c_void_p), ("length", ctypes.c_size_t))


def read_without_waiting(fd: int, buffer: memoryview, offset: int) -> int:
    """Read from the page cache alone, and return the number of bytes.

    Raises BlockingIOError if the first page is not in memory, and an OSError that may be in NOWAIT_UNSUPPORTED.
    """
    if hasattr(os, "RWF_NOWAIT"):
        return os.preadv(fd, (buffer,), offset, RWF_NOWAIT)
    preadv2 = _find_preadv2()
    if preadv2 is None:
        raise OSError(errno.ENOSYS, "the C library has no preadv2")
    if not buffer:
        return 0
    vector = _IoVector(ctypes.addressof(ctypes.c_char.from_buffer(buffer)), len(buffer))
    count = preadv2(fd, ctypes.byref(vector), 1, ctypes.c_int64(offset), RWF_NOWAIT)
    if count < 0:
        number = ctypes.get_errno()
        raise OSError(errno.EAGAIN if number == errno.EINTR else number, os.strerror(number))
    return count


@cache
def _find_preadv2() -> Callable[..., int] | None:
    return getattr(ctypes.CDLL(None, use_errno=True), "preadv2", None) if sys.platform == "linux" else None


def missing_features(data_file: os.PathLike[str]) -> list[str]:
    """Return a warning for each feature that a node must do without. `data_file` is on its file system."""
    if sys.platform != "linux":  # These are Linux's features, so no other build of Python would help.
        return []
    warnings = [
        f"this Python has no {module.__name__}.{name}, so {consequence}"
        for module, name, consequence in _OPTIONAL_NAMES
        if not hasattr(module, name)
    ]
    try:
        with open(data_file, "rb") as file:
            read_without_waiting(file.fileno(), memoryview(bytearray(1)), 0)
    except OSError as error:
        if error.errno in NOWAIT_UNSUPPORTED:
            warnings.append(
                f"RWF_NOWAIT is not available ({error.strerror}), so a read that misses the page cache holds up the "
                "node; if the data outgrows memory, keep it on ext4 or XFS"
            )
    return warnings
