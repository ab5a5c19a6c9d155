"""A cache of all descriptors, for completion and for the commands that describe tables."""

from collections.abc import Callable
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.session.session import SqlEngine
from argosy.sql.statements.reflection.objects import Catalog, read_catalog
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import ArgosyError

REFRESH_TIMEOUT_SECONDS = 1.0  # Short, because `refresh` only serves completion.


class CatalogCache:
    """All tables, views and sequences, reloaded when the catalog version changes.

    `_version` is the catalog version of `tables`. A version is never reused, so equal versions mean equal catalogs.
    """

    def __init__(self, engine: SqlEngine, run: Callable[[Coro[Any]], Any]) -> None:
        self._database = KvDatabase(engine.database.router, SQL_SPACE, REFRESH_TIMEOUT_SECONDS)
        self._database.keyspace = engine.database.keyspace
        self._engine = engine
        self._run = run
        self._version: bytes | None = b"unknown"
        self._catalog = Catalog()

    @property
    def tables(self) -> dict[str, Table]:
        """The tables by name, as last loaded."""
        return self._catalog.tables

    def refresh(self) -> None:
        """Try to update the cache. If the cluster does not respond quickly, keep the old tables."""
        try:
            self._run(self._reload(self._database.begin()))
        except NodeError:
            raise
        except ArgosyError:
            pass

    def current(self, transaction: KvTransaction | None) -> Catalog:
        """Return all objects as `transaction` sees them, or as a new one does if it is None. Raises `ArgosyError`."""
        self._run(self._reload(transaction or self._engine.database.begin()))
        return self._catalog

    def current_tables(self, transaction: KvTransaction | None) -> dict[str, Table]:
        """Return the tables of `current`."""
        return self.current(transaction).tables

    def _reload(self, transaction: KvTransaction) -> Coro[None]:
        version = yield from transaction.get(VERSION_KEY)
        if version != self._version:
            self._catalog, self._version = (yield from read_catalog(transaction)), version
