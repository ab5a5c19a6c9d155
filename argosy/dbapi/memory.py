"""An in-memory database that several connections share, as the connections of a pool must."""

from collections.abc import Callable

from argosy.dbapi.connection import Connection
from argosy.dbapi.lock import CallLock


class SharedMemory:
    """Opens an in-memory database on first use, and keeps it until `release` and the close of all its connections.

    The database belongs to a connection that runs no statements. This object and the other connections refer to that
    owner, whose finalizer closes the database when the last reference is gone.
    """

    def __init__(self) -> None:
        self._lock = CallLock()
        self._owner: Connection | None = None

    def connect(self, open_owner: Callable[[], Connection], autocommit: bool) -> Connection:
        """Return a new connection with a transaction of its own. Calls `open_owner` if no database is open."""
        owner = self._lock.call(self._find_owner, open_owner)
        references = [owner]
        return Connection(owner._database, owner._make_engine, references.clear, autocommit)

    def release(self) -> None:
        """Let the database go. The next connection gets an empty one."""
        self._owner = None

    def _find_owner(self, open_owner: Callable[[], Connection]) -> Connection:
        owner = self._owner = self._owner or open_owner()
        return owner
