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


def raise_if_shortage(error: BaseException) -> None:
    """Raise `MemoryError` or `DiskError` for a shortage. Call this before a failed read is taken for damage."""
    number = error.errno if isinstance(error, OSError) else None
    if isinstance(error, lmdb.MemoryError) or number in _MEMORY_ERRNOS:
        raise MemoryError(str(error)) from error
    if isinstance(error, _LMDB_LIMITS) or number in _OTHER_ERRNOS:
        raise shortage_error(error) from error
