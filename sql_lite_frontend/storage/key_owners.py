"""The search of all databases for the tables and indexes that stored keys belong to."""

from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import ArgosyError
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import CatalogPart, catalog_key, encode_ids
from argosy.ranges.routing.router import Router
from argosy.sql.base.lexical import quote_identifier, quote_unless_plain
from argosy.sql.base.sharding import BUCKET_COUNT, BUCKETS_MAX
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.key_notation import leading_ids
from argosy.txn.sql_catalog.databases import database_names
from argosy.txn.sql_catalog.owners import DECODING_ERRORS, table_storage, visit_rows

ADVISED_BUCKETS = 16
SEARCH_SECONDS = 3.0  # A report waits this long for names, and at worst as long again for the last request.


class KeyOwner(NamedTuple):
    """The index that holds a key. For a row, that is the primary index."""

    database: str
    table: Table
    source: Index

    @property
    def prefix(self) -> bytes:
        """The prefix of the index's range keys."""
        return SQL_SPACE + self.table.index_prefix(self.source)

    @property
    def table_prefix(self) -> bytes:
        """The prefix of the range keys of the table and all its indexes."""
        return SQL_SPACE + encode_ids(self.table.storage_id)

    @property
    def label(self) -> str:
        """The index's name in the notation of keys."""
        index = "" if self.source.is_primary else f"@{self.index_name}"
        return f"{quote_unless_plain(self.database)}.{self.table_name}{index}"

    @property
    def table_name(self) -> str:
        """The table's name as a statement spells it."""
        return quote_unless_plain(self.table.name)

    @property
    def index_name(self) -> str | None:
        """The index's name as a statement spells it, or None for a row."""
        return None if self.source.is_primary else quote_unless_plain(self.source.name)

    @property
    def description(self) -> str:
        """A phrase that names the table or index, and its database."""
        index = "" if self.source.is_primary else f"index {self.index_name} of "
        return f"{index}table {self.table_name} of database {self.database}"

    def sharding_statement(self) -> str | None:
        """Return the statement, in either dialect, that gives the index more buckets, or None if there is none."""
        if self.source.method or self.source.bucket_count == BUCKETS_MAX:
            return None
        count = min(max(ADVISED_BUCKETS, 2 * self.source.bucket_count), BUCKETS_MAX)
        kind = "TABLE" if self.source.is_primary else "INDEX"
        name = self.table.name if self.source.is_primary else sibling_name(self.table.name, self.source.name)
        return f"ALTER {kind} {quote_identifier(name)} SET ({BUCKET_COUNT} = {count})"


def owners_of(database: str, table: Table) -> list[KeyOwner]:
    """Return the primary index and the other indexes of a table."""
    return [KeyOwner(database, table, each) for each in (table.primary_index, *table.indexes)]


def all_owners(database: KvDatabase) -> Coro[list[KeyOwner]]:
    """Return the indexes of all databases. Raises like any read."""
    owners: list[KeyOwner] = []
    yield from _visit_tables(database, lambda name, _, stored: owners.extend(owners_of(name, decode_table(stored))))
    return owners


def find_owners(router: Router, range_keys: Collection[bytes]) -> Coro[list[KeyOwner]]:
    """Return the indexes of the tables that hold the keys, as far as the catalog can be read in `SEARCH_SECONDS`."""
    missing = {encode_ids(ids[0]) for ids in map(leading_ids, range_keys) if ids and ids[0]}
    deadline = router.now() + SEARCH_SECONDS
    owners: list[KeyOwner] = []

    def visit(database: str, _: bytes, stored: bytes) -> None:
        with suppress(ArgosyError, *DECODING_ERRORS):
            if (prefix := table_storage(stored).prefix) in missing:
                missing.remove(prefix)
                owners.extend(owners_of(database, decode_table(stored)))

    if missing:
        with suppress(ArgosyError):
            database = KvDatabase(router, timeout=SEARCH_SECONDS)
            yield from _visit_tables(database, visit, lambda: not missing or router.now() > deadline)
    return owners


def _visit_tables(
    database: KvDatabase, visit: Callable[[str, bytes, bytes], None], is_done: Callable[[], bool] = bool
) -> Coro[None]:
    snapshot = database.with_keyspace(SQL_SPACE).begin()
    try:
        for database_id, name in (yield from database_names(snapshot)).items():
            yield from visit_rows(partial(visit, name), snapshot, catalog_key(database_id, CatalogPart.TABLES), is_done)
    finally:
        snapshot.rollback()
