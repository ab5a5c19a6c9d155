"""A copy of the names and the storage of one database's tables, which follows the catalog's change log (rule SC1)."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.sql_layout import CatalogPart, catalog_key, database_prefix
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.catalog_log import LOG_SUFFIX, decode_log, keys_between
from argosy.txn.sql_catalog.owners import TableStorage, table_storage, visit_rows


class DatabaseTables:
    """The tables of a database by id, as of the last `advance` that has finished."""

    def __init__(self, database_id: int) -> None:
        self.by_id: dict[int, TableStorage] = {}
        self.version_key = catalog_key(database_id, CatalogPart.VERSION)
        self._catalog = database_prefix(database_id)
        self._prefix = catalog_key(database_id, CatalogPart.TABLES)
        self._version: bytes | None = None
        self._by_key: dict[bytes, TableStorage] = {}

    def advance(self, snapshot: KvTransaction, version: bytes | None) -> Coro[None]:
        """Move to the snapshot's catalog `version`. A dropped database has none, and no tables.

        Raises one of `DECODING_ERRORS` for a damaged descriptor.
        """
        if version == self._version:
            return
        tables: dict[bytes, TableStorage] = {}

        def add_row(key: bytes, descriptor: bytes | None) -> None:
            if descriptor is None:
                tables.pop(key, None)
            else:
                tables[key] = table_storage(descriptor)

        log = decode_log((yield from snapshot.get(self.version_key + LOG_SUFFIX)))
        if version and self._version and (logged := keys_between(log, version, self._version)) is not None:
            tables.update(self._by_key)
            keys = sorted({self._catalog + each for each in logged if (self._catalog + each).startswith(self._prefix)})
            for key, descriptor in zip(keys, (yield from snapshot.get_many(keys)), strict=True):
                add_row(key, descriptor)
        elif version:
            yield from visit_rows(add_row, snapshot, self._prefix)
        self._version = version
        self._by_key = tables
        self.by_id = {each.id: each for each in tables.values()}
