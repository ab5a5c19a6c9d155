"""The errors by which a read fails for lack of memory, descriptors or reader slots. They say nothing about the data."""

import errno
from typing import Final

import lmdb

from argosy.node.base.errors import DiskError

_MEMORY_ERRNOS: Final = (errno.ENOMEM, errno.ENOBUFS)
_OTHER_ERRNOS: Final = (errno.EMFILE, errno.ENFILE, errno.ENOLCK, errno.EAGAIN)
_LMDB_LIMITS: Final = (lmdb.ReadersFullError, lmdb.TlsFullError, lmdb.MapResizedError, lmdb.LockError)


def shortage_error(error: BaseException) -> DiskError:
    """Return the error for work on the stored data that a shortage has ended."""
    return DiskError(
        f"the stored data cannot be read for lack of resources ({str(error) or 'out of memory'}), which is no sign of "
        "damage; free some memory or raise the limits of this process (`ulimit -a`), and try again"
    )


def _lacks_memory(error: BaseException) -> bool:
    is_from_system = isinstance(error, OSError) and error.errno in _MEMORY_ERRNOS
    return is_from_system or isinstance(error, (MemoryError, lmdb.MemoryError))


def is_shortage(error: BaseException) -> bool:
    """Return whether an error is a shortage, or was caused by one."""
    if _lacks_memory(error) or isinstance(error, _LMDB_LIMITS):
        return True
    if isinstance(error, OSError) and error.errno in _OTHER_ERRNOS:
        return True
    return error.__cause__ is not None and is_shortage(error.__cause__)


def raise_if_shortage(error: BaseException) -> None:
    """Raise `MemoryError` or `DiskError` for a shortage. Call this before a failed read is taken for damage."""
    if _lacks_memory(error):
        raise MemoryError(str(error)) from error
    if is_shortage(error):
        raise shortage_error(error) from error
