"""The tables as they are now: for completion, and for commands that describe them.

Owns a copy of all descriptors, fetched anew when the catalog's version is another one. Does not own descriptors
(sql_lite_frontend/storage/catalog.py). Read next: sql_lite_frontend/storage/catalog.py.
"""

from collections.abc import Callable
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.catalog import Table, all_tables
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import ArgosyError

REFRESH_TIMEOUT_SECONDS = 1.0  # for what only helps to type


class CatalogCache:
    """All tables by name.

    1. `version` is that of `tables`; a version is never written twice, so the same version is the same catalog.
    """

    def __init__(self, engine: SqlEngine, run: Callable[[Coro[Any]], Any]) -> None:
        self._database = KvDatabase(engine.database.router, SQL_SPACE, REFRESH_TIMEOUT_SECONDS)
        self._engine = engine
        self._run = run
        self._version: bytes | None = b"unknown"
        self.tables: dict[str, Table] = {}

    def refresh(self) -> None:
        """Look for a new version; whoever types is not kept waiting for long where nobody answers."""
        try:
            self._run(self._reload(self._database.begin()))
        except ArgosyError:
            pass

    def current_tables(self, transaction: KvTransaction | None) -> dict[str, Table]:
        """The tables, surely as they are, or as an open transaction sees them. Raises ArgosyError."""
        self._run(self._reload(transaction or self._engine.database.begin()))
        return self.tables

    def _reload(self, transaction: KvTransaction) -> Coro[None]:
        version = yield from transaction.get(VERSION_KEY)
        if version != self._version:
            tables = yield from all_tables(transaction)
            self.tables, self._version = {each.name: each for each in tables}, version
