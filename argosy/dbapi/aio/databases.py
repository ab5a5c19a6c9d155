"""The databases that async connections have opened. The connections of one event loop to a directory share its node."""

import os
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack

from argosy.api.asynchronous import AsyncDatabase
from argosy.dbapi.aio.lock import TaskLock
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import DirectoryError, NodeError
from argosy.runtime.aio.host import outside_block
from argosy.runtime.async_entry import current_host

Opener = Callable[[], AbstractAsyncContextManager[AsyncDatabase]]
_directories: dict[str, "SharedDatabase"] = {}  # by real path


class SharedDatabase:
    """A database of one event loop, which its first user opens and its last user closes."""

    def __init__(self) -> None:
        self.host = current_host()
        self._lock = TaskLock()
        self._users = 0
        self._database: AsyncDatabase | None = None
        self._shared = False
        self._stack = AsyncExitStack()

    def reserve(self) -> None:
        """Add a user that does not need the database yet."""
        self._users += 1

    async def join(self, open_database: Opener, shared: bool = False) -> AsyncDatabase:
        """Add a user and return the database. Calls `open_database` unless it is open and its node still runs."""
        self.reserve()
        try:
            async with self._lock:
                if self._database is not None and await _has_stopped(self._database):
                    await self._close()
                if self._database is None:
                    with outside_block():
                        self._database = await self._stack.enter_async_context(open_database())
                    self._shared = shared
                elif shared and not self._shared:
                    raise DirectoryError(
                        "cannot share the directory, because another connection of this process has opened it without "
                        "shared=True; pass shared=True to every connection"
                    )
                return self._database
        except BaseException:
            await self.leave()
            raise

    async def leave(self) -> None:
        """Remove a user, and close the database if it was the last one. A cancellation does not prevent that."""
        self._users -= 1
        if not self._users:
            async with self._lock:  # Its holder would be a user, or another `leave` with nothing left to close.
                await self._close()

    def abandon(self) -> None:
        """Remove a user that cannot wait. The database stays open for the next one, or until its event loop ends."""
        self._users -= 1

    async def _close(self) -> None:
        self._database = None
        try:
            await self._stack.aclose()
        except NodeError:  # The node had stopped, which each of its connections reports.
            pass


def directory(path: str | os.PathLike[str]) -> SharedDatabase:
    """Return the database that the connections of the calling event loop have for the directory `path`."""
    real_path = os.path.realpath(path)
    known = _directories.get(real_path)
    if known is not None and known.host.is_current():
        return known
    created = SharedDatabase()
    if known is None or not (known._users and known.host.is_running()):
        _directories[real_path] = created
    return created


async def _has_stopped(database: AsyncDatabase) -> bool:
    try:
        await database._runner.run(_do_nothing())
    except NodeError:
        return True
    return False


def _do_nothing() -> Coro[None]:
    yield from ()
