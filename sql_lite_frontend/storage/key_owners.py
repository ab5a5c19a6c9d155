"""The search of all databases for the tables and indexes that stored keys belong to."""

from collections.abc import Collection
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.lexical import quote_identifier, quote_unless_plain
from argosy.sql.base.sharding import BUCKET_COUNT, BUCKETS_MAX
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.storage.catalog import Index, Table, all_tables
from argosy.sql.storage.databases import DEFAULT_NAMES, created_databases, keyspace_of
from argosy.txn.client.database import KvDatabase

ADVISED_BUCKETS = 16


class KeyOwner(NamedTuple):
    """The index that holds a key. For a row, that is the primary index."""

    database: str
    table: Table
    source: Index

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


def find_owners(database: KvDatabase, range_keys: Collection[bytes]) -> Coro[dict[bytes, KeyOwner]]:
    """Return the owner of each key that has one. Raises like any read."""
    database = database.with_keyspace(SQL_SPACE)
    keyspaces = {DEFAULT_NAMES[0]: database.keyspace}
    for name, database_id in (yield from database.run(created_databases)).items():
        keyspaces[name] = keyspace_of(database_id)
    owners: dict[bytes, KeyOwner] = {}
    for name, keyspace in keyspaces.items():
        database.keyspace = keyspace
        for table in (yield from database.run(all_tables)):
            for index in (table.primary_index, *table.indexes):
                prefix = SQL_SPACE + table.index_prefix(index)
                owners.update({key: KeyOwner(name, table, index) for key in range_keys if key.startswith(prefix)})
    return owners
