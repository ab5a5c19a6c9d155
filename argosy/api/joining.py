"""Key-value calls inside the transaction of a SQL connection, which higher packages provide.

A connection of `argosy.dbapi` has the method `_join`, or `_join_async` and `_unfinished_calls`. The SQLAlchemy
dialect adds a function to `ADAPTERS` that gives these methods to the sessions and connections of SQLAlchemy.
"""

from collections.abc import Callable
from typing import Any, NoReturn, Protocol, cast

from argosy.api.awaiting import UnfinishedCalls, unfinished_calls
from argosy.api.blocking import InlineRunner
from argosy.api.runners import AsyncRunner
from argosy.api.transaction_base import TransactionBase
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput, BadType
lazy from argosy.api.asynchronous import AsyncTransaction

ADAPTERS: list[Callable[[object], object | None]] = []


class SqlConnection(Protocol):
    """A connection of `argosy.dbapi`, or a session or connection of SQLAlchemy."""

    def commit(self) -> object:
        """Commit the open transaction."""

    def rollback(self) -> object:
        """Discard the open transaction."""


AnyTransaction = TransactionBase | SqlConnection


def join(database: KvDatabase, connection: object) -> TransactionBase:
    """Return the open transaction of a sync SQL connection to the cluster of `database`, and begin one if needed."""
    transaction: TransactionBase = getattr(_adapt(connection), "_join", _refuse_async)()
    _require_same_cluster(database, transaction._txn)
    return transaction


async def join_async(database: KvDatabase, connection: object) -> TransactionBase:
    """Do the same as `join` for an async SQL connection."""
    transaction: TransactionBase = await getattr(_adapt(connection), "_join_async", _refuse_sync)()
    _require_same_cluster(database, transaction._txn)
    return transaction


async def transaction_of(tx: object, database: KvDatabase, caller: AsyncRunner) -> AsyncTransaction:
    """Return the transaction that a `tx` argument stands for, or its twin. A SQL connection has a client of its own."""
    is_async = not isinstance(caller, InlineRunner)
    if not (isinstance(tx, TransactionBase) and tx._is_async == is_async):
        tx = await join_async(database, tx) if is_async else join(database, tx)
    return cast("AsyncTransaction", tx if is_async else cast(Any, tx)._twin)


def calls_in(tx: object) -> UnfinishedCalls:
    """Return the async calls that the commit of a `tx` argument checks.

    A sync argument raises BadType at once. No commit checks its calls, and sync code would never await the error.
    """
    if isinstance(tx, TransactionBase) and tx._is_async:
        return unfinished_calls(tx._txn)
    calls: UnfinishedCalls = getattr(_adapt(tx), "_unfinished_calls", _refuse_sync)()
    return calls


def _adapt(connection: object) -> object:
    if isinstance(connection, TransactionBase) or hasattr(connection, "_join") or hasattr(connection, "_join_async"):
        return connection
    for adapter in ADAPTERS:
        if (adapted := adapter(connection)) is not None:
            return adapted
    raise BadType(
        "tx must be a transaction, from db.run or db.transaction, a connection of argosy.dbapi, or a SQLAlchemy "
        f"session or connection with an argosy:// URL, not {type(connection).__name__}"
    )


def _refuse_async() -> TransactionBase:
    raise BadType("the sync API needs a sync connection or session; open the database with `async with` instead")


def _refuse_sync() -> NoReturn:
    raise BadType("the async API needs an async connection or session, as from dbapi.connect_async")


def _require_same_cluster(database: KvDatabase, transaction: KvTransaction) -> None:
    if transaction.database.router.cluster != database.router.cluster:
        raise BadInput("the SQL connection belongs to another database; a transaction cannot span two databases")
