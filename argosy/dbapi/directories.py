"""The data directories that this process's connections have open, each with one database for all its connections.

1. A directory is opened, joined and closed under its own lock. A connection that arrives during the close waits for
   it, and then opens the directory again.
2. An open directory is recognized by the inodes of the directory and its lock file. Every spelling of its path finds
   it, and a new directory at the path of a deleted one does not.
3. The table has no lock, because finalizers change it. Each access is one atomic dictionary operation, and an entry is
   removed only under its own lock.
"""

import os
import sys
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from os import PathLike

from argosy.api.sync import Database
from argosy.dbapi.lock import CallLock, is_nested
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import DirectoryError, NodeError
from argosy.node.base.fork import fork_registry

Opener = Callable[[], AbstractContextManager[Database]]
_directories: dict[str, "_Directory"] = {}  # by real path


def acquire(path: str | PathLike[str], shared: bool, open_database: Opener, stack: ExitStack) -> Database:
    """Return the database of the directory `path`, and keep it open until `stack` is closed.

    Calls `open_database` unless another connection already has the directory open.
    """
    real_path, user = os.path.realpath(path), object()
    while True:
        directory = _find(real_path) or _directories.setdefault(real_path, _Directory(real_path))
        stack.callback(directory.leave, user)
        database = directory.lock.call(directory.join, user, real_path, shared, open_database)
        if database is not None:
            return database


def _find(real_path: str) -> "_Directory | None":
    """Return the entry of the directory at `real_path`, which may have been opened under another real path.

    That happens with bind mounts, on case-insensitive file systems, and after a rename.
    """
    inode = _inode(real_path)
    for each in _directories.copy().values():
        if inode is not None and inode == (each.inodes[0] if each.inodes else _inode(each.real_path)):
            return each
    return None


def _inode(path: str) -> tuple[int, int] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_dev, status.st_ino


def _inodes(real_path: str) -> tuple[tuple[int, int] | None, ...]:
    """Identify a data directory. A node keeps the lock file open, so that no new file can get its inode."""
    return _inode(real_path), _inode(os.path.join(real_path, "lock"))


class _Directory:
    """A data directory and the connections that use it. It is opened at most once."""

    def __init__(self, real_path: str) -> None:
        self.real_path = real_path
        self.inodes: tuple[tuple[int, int] | None, ...] = ()  # empty until the directory is open
        self.lock = CallLock()
        self._users: set[object] = set()
        self._database: Database | None = None
        self._shared = False
        self._stack = ExitStack()
        fork_registry.add(self)

    def join(self, user: object, real_path: str, shared: bool, open_database: Opener) -> Database | None:
        """Add a user and return the database, or return None if the caller must look the directory up again."""
        if _directories.get(self.real_path) is not self:
            return None
        if self._database is None:
            self._database, self._shared = self._stack.enter_context(open_database()), shared
            self.inodes = _inodes(real_path)
        elif self.inodes != _inodes(real_path):  # The directory was deleted or replaced. Its users keep their node.
            self._unlist()
            return None
        elif _has_stopped(self._database):  # Reconnecting must work even while a pool holds other connections.
            self._close()
            return None
        elif shared and not self._shared:
            raise DirectoryError(
                f"cannot share {real_path}, because another connection of this process has opened it without "
                "shared=True; pass shared=True to every connection"
            )
        self._users.add(user)
        return self._database

    def leave(self, user: object) -> None:
        """Remove a user, and close the database if it was the last one.

        A finalizer or signal handler that interrupts another call must not wait, so a new thread does the work for it.
        """
        self._users.discard(user)
        if self._users:
            return
        if is_nested(sys._getframe()):
            arguments = (self._close_if_unused,)
            threading.Thread(target=self.lock.call, args=arguments, name="argosy-dbapi-close", daemon=False).start()
        else:
            self.lock.call(self._close_if_unused)

    def release_after_fork(self) -> None:
        """Remove the entry in a forked child, unless its database can reconnect. The parent's node is not there."""
        if self._shared and self._users:
            fork_registry.add(self)
        else:
            self._unlist()

    def _close_if_unused(self) -> None:
        if not self._users:
            self._close()

    def _close(self) -> None:
        try:
            self._stack.close()
        finally:
            self._unlist()

    def _unlist(self) -> None:
        if _directories.get(self.real_path) is self:
            del _directories[self.real_path]


def _has_stopped(database: Database) -> bool:
    runner = database.runner  # In a forked child this reconnects. A failure there is no reason to close the database.
    try:
        runner.run(_do_nothing())
    except NodeError:
        return True
    return False


def _do_nothing() -> Coro[None]:
    yield from ()
