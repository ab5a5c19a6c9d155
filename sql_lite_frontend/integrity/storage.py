"""The search for storage that has two owners, or that is in use although it is marked as dropped."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.integrity.report import Damage, TableFindings
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import dropped_key, table_prefix
from argosy.txn.client.transaction import KvTransaction


class StorageCheck:
    """The check of the storage of all databases, which remembers the first owner of each key prefix."""

    def __init__(self) -> None:
        self._owners: dict[bytes, str] = {}

    def check_table(self, database: str, table: Table, snapshot: KvTransaction, findings: TableFindings) -> Coro[None]:
        """Check the storage of a table and of each of its indexes."""
        table_owner = f"table {quote_unless_plain(table.name)} of database {database}"
        for index in (table.primary_index, *table.indexes):
            if index.is_primary:
                prefix = table_prefix(table.storage_id)
                owner = table_owner
            else:
                prefix = table.index_prefix(index)
                owner = f"index {quote_unless_plain(index.name)} of {table_owner}"
            if (first_owner := self._owners.setdefault(prefix, owner)) != owner:
                findings.add(Damage.SHARED_ROWS if index.is_primary else Damage.SHARED_INDEX, index.name, first_owner)
            if (yield from snapshot.get(dropped_key(prefix))) is not None:
                findings.add(Damage.MARKED_STORAGE, index.name, owner)
