"""Key-value calls in the transaction of a SQLAlchemy session or connection (`argosy/api/joining.py`)."""

import sys
from functools import partial
from typing import Any, cast

from sqlalchemy import Connection, event, exc
from sqlalchemy.util.concurrency import in_greenlet

from argosy import dbapi
from argosy.api.asynchronous import AsyncTransaction
from argosy.api.awaiting import UnfinishedCalls
from argosy.api.sync import Transaction
from argosy.txn.protocol.errors import BadType


def adapt(owner: object) -> object | None:
    """Return an object with `_join` or `_join_async` for a session or a connection, and None for anything else."""
    orm, aio = sys.modules.get("sqlalchemy.orm"), sys.modules.get("sqlalchemy.ext.asyncio")
    if (orm and isinstance(owner, orm.scoped_session)) or (aio and isinstance(owner, aio.async_scoped_session)):
        owner = owner()
    if isinstance(owner, Connection) or (orm and isinstance(owner, orm.Session)):
        return _Owner(owner)
    return _AsyncOwner(owner) if aio and isinstance(owner, (aio.AsyncSession, aio.AsyncConnection)) else None


class _Owner:
    def __init__(self, owner: object) -> None:
        self._owner = owner

    def _join(self) -> Transaction:
        connection = _begin(self._owner)
        if not isinstance(connection, dbapi.Connection):
            raise BadType("this session belongs to an async engine; pass the AsyncSession to the async API")
        try:
            return connection._join(_wrap)
        except dbapi.Error as error:
            raise _wrap(error) from error


class _AsyncOwner:
    def __init__(self, owner: Any) -> None:
        self._owner = owner

    async def _join_async(self) -> AsyncTransaction:
        connection: dbapi.AsyncConnection = await self._owner.run_sync(_begin)
        try:
            return await connection._join_async(_wrap)
        except dbapi.Error as error:
            raise _wrap(error) from error

    def _unfinished_calls(self) -> UnfinishedCalls:
        session = getattr(self._owner, "sync_session", None)
        if session is None:
            connection = self._owner.sync_connection
            if connection is None or connection.closed or connection.invalidated:  # The call will fail or reconnect.
                return UnfinishedCalls()
            return cast(dbapi.AsyncConnection, _begin(connection))._unfinished_calls()
        if in_greenlet():  # The caller is an event hook, which can run after `_check_calls`, as in the last flush.
            return cast(dbapi.AsyncConnection, _begin(session))._unfinished_calls()
        calls: UnfinishedCalls | None = session.info.get(UnfinishedCalls)
        if calls is None:  # A session may have no connection yet, and getting one would have to be awaited.
            calls = session.info[UnfinishedCalls] = UnfinishedCalls()
            event.listen(session, "before_commit", _check_calls)
            event.listen(session, "after_transaction_end", _forget_calls)
        return calls


def _check_calls(session: Any) -> None:
    session.info[UnfinishedCalls].check()


def _forget_calls(session: Any, transaction: Any) -> None:
    if transaction.parent is None:
        session.info[UnfinishedCalls].clear()


def _begin(owner: Any) -> object:
    """Make SQLAlchemy begin its transaction, which it would otherwise not commit. Returns the driver's connection."""
    connection = owner
    if not isinstance(owner, Connection):
        connection = owner.connection()
        if not event.contains(owner, "after_transaction_create", _send_savepoint):
            event.listen(owner, "after_transaction_create", _send_savepoint)
    if connection.dialect.name != "argosy":
        raise BadType(f"the engine must have an argosy:// URL to share a transaction, not {connection.dialect.name}://")
    if not connection.in_transaction():
        connection.begin()
    return connection.connection.driver_connection


def _send_savepoint(session: Any, transaction: Any) -> None:
    """Send the SAVEPOINT of `begin_nested` at once. A session waits for a statement, but a key may be written first."""
    if transaction.nested:
        session.connection()


_wrap = partial(exc.DBAPIError.instance, None, None, dbapi_base_err=dbapi.Error)
