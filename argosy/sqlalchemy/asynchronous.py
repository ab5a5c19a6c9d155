"""The dialect of `create_async_engine`, over `dbapi.connect_async`.

SQLAlchemy calls a driver from a greenlet, in which the adapters here wait for the async connection.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from sqlalchemy import URL, AsyncAdaptedQueuePool, Engine, event
from sqlalchemy.engine import AdaptedConnection
from sqlalchemy.util.concurrency import await_only, in_greenlet

import argosy
from argosy import dbapi
from argosy.dbapi.aio.databases import SharedDatabase
from argosy.runtime.entry import MEMORY_PATH
from argosy.sqlalchemy.dialect import ArgosyDialect


class AdaptedCursor:
    """A PEP 249 cursor over an `AsyncCursor`."""

    def __init__(self, cursor: dbapi.AsyncCursor) -> None:
        self._cursor = cursor

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cursor, name)

    def execute(self, operation: str, parameters: Any = ()) -> None:
        """Execute a statement."""
        await_only(self._cursor.execute(operation, parameters))

    def executemany(self, operation: str, rows: Any) -> None:
        """Execute a statement for each set of parameters."""
        await_only(self._cursor.executemany(operation, rows))

    def fetchone(self) -> Any:
        """Return the next row, or None."""
        rows = self.fetchmany(1)
        return rows[0] if rows else None

    def fetchmany(self, size: int | None = None) -> Any:
        """Return up to `size` more rows."""
        return self._fetch(self._cursor._fetch_size(size))

    def fetchall(self) -> Any:
        """Return all remaining rows."""
        return self._fetch(None)

    def _fetch(self, count: int | None) -> Any:
        """Fetch rows. The rows of RETURNING are in memory, and SQLAlchemy reads them outside its greenlet."""
        rows = self._cursor._fetch_nowait(count)
        return await_only(self._cursor._fetch(count)) if rows is None else rows

    def close(self) -> None:
        """Discard the unread rows."""
        self._cursor._discard()

    async def _async_soft_close(self) -> None:
        """Do nothing, because `close` does not wait. SQLAlchemy calls this before it leaves its greenlet."""


class AdaptedAsyncConnection(AdaptedConnection):
    """A PEP 249 connection over an `AsyncConnection`."""

    _connection: Any

    def __init__(self, connection: dbapi.AsyncConnection) -> None:
        self._connection = connection

    @property
    def autocommit(self) -> Any:
        """Whether each statement is its own transaction."""
        return self._connection.autocommit

    @autocommit.setter
    def autocommit(self, enabled: bool) -> None:
        await_only(self._connection.set_autocommit(enabled))

    def cursor(self) -> AdaptedCursor:
        """Return a new cursor."""
        return AdaptedCursor(self._connection.cursor())

    def commit(self) -> None:
        """Commit the open transaction."""
        await_only(self._connection.commit())

    def rollback(self) -> None:
        """Discard the open transaction."""
        await_only(self._connection.rollback())

    def close(self) -> None:
        """Close the connection."""
        await_only(self._connection.close())


class _Driver:
    """The driver's module, with the `connect` that SQLAlchemy calls for an `async_creator`."""

    def __getattr__(self, name: str) -> Any:
        return getattr(dbapi, name)

    def connect(self, async_creator_fn: Callable[[], Awaitable[dbapi.AsyncConnection]]) -> AdaptedAsyncConnection:
        return AdaptedAsyncConnection(await_only(async_creator_fn()))


class AsyncArgosyDialect(ArgosyDialect):
    """The dialect of `argosy://` URLs in an async engine."""

    is_async = has_terminate = supports_statement_cache = True
    _memory_owner: SharedDatabase | None = None  # The engine is one of its users until `dispose`.

    @classmethod
    def import_dbapi(cls) -> Any:
        """Return the driver's module."""
        return _Driver()

    @classmethod
    def get_pool_class(cls, url: URL) -> Any:
        """Return the pool that waits without blocking the event loop."""
        return AsyncAdaptedQueuePool

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        """Make `AsyncEngine.dispose` discard an in-memory database."""
        event.listen(engine, "engine_disposed", _discard_memory)

    def connect(self, *arguments: Any, **options: Any) -> Any:
        """Open a connection, with the same arguments as the sync dialect."""
        if "database" in options:
            arguments = (options.pop("database"),)
        elif arguments == (MEMORY_PATH,):
            arguments = (await_only(self._open_memory()),)
        return AdaptedAsyncConnection(await_only(dbapi.connect_async(*arguments, **options)))

    async def _open_memory(self) -> argosy.AsyncDatabase:
        is_first = self._memory_owner is None
        owner = self._memory_owner = self._memory_owner or SharedDatabase()
        if is_first:
            owner.reserve()
        database = await owner.join(partial(argosy.open, MEMORY_PATH))
        owner.abandon()
        return database

    def get_driver_connection(self, connection: Any) -> Any:
        """Return the `AsyncConnection` behind an adapter."""
        return connection.driver_connection

    def do_terminate(self, dbapi_connection: Any) -> None:
        """Close a connection from the garbage collector, or after a cancellation."""
        if in_greenlet():
            dbapi_connection.close()
        else:
            dbapi_connection.driver_connection.terminate()


def _discard_memory(engine: Any) -> None:
    owner, engine.dialect._memory_owner = engine.dialect._memory_owner, None
    if owner is not None:
        await_only(owner.leave())
