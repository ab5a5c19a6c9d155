"""The catalog of a database in a snapshot or a backup, and the work that a copy of its descriptors leaves."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.storage import reserve_index_ids
from argosy.sql.storage.catalog_writes import allocate_id
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID, DEFAULT_NAMES, catalog_prefix, name_key
from argosy.sql.storage.descriptors import Sequence, Table
from argosy.sql.storage.key_encoding import new_counter_id, prefix_end, sequence_counter_key, table_prefix
from argosy.txn.client.transaction import Row

Scan = Callable[[bytes, bytes], Coro[list[Row]]]


class PastCatalog(NamedTuple):
    """The catalog of one database. `scan` reads stored keys of the SQL key space."""

    scan: Scan
    database_id: int = DEFAULT_DATABASE_ID

    @property
    def prefix(self) -> bytes:
        """The bytes that precede the database's own keys."""
        return catalog_prefix(self.database_id) if self.database_id else b""

    def of_database(self, name: str | None) -> Coro["PastCatalog"]:
        """Return the catalog of a database, or for None that of the default one. Raises 3D000."""
        stored = None if name is None else (yield from self.get_shared(name_key(name)))
        if stored is None and name in (None, *DEFAULT_NAMES):
            return PastCatalog(self.scan)
        if stored is None:
            raise SqlError("3D000", f'database "{name}" did not exist at that time')
        return PastCatalog(self.scan, decode_plain(stored)[1])

    def get(self, key: bytes) -> Coro[bytes | None]:
        """Return the value of one of the database's own keys."""
        return self.get_shared(self.prefix + key)

    def get_shared(self, key: bytes) -> Coro[bytes | None]:
        """Return the value of a key that all databases share."""
        rows = yield from self.scan(key, key + b"\x00")
        return rows[0][1] if rows else None

    def section(self, prefix: bytes) -> Coro[list[Row]]:
        """Return those of the database's own keys that have a prefix, with their values."""
        rows = yield from self.scan(self.prefix + prefix, prefix_end(self.prefix + prefix))
        return [(key.removeprefix(self.prefix), value) for key, value in rows]


class StorageCopy(NamedTuple):
    """A past table, and the unpublished storage that is to get its rows and index entries."""

    source: Table
    storage_id: int


@dataclass(slots=True)
class RestorePlan:
    """The storage to fill, and sentences for the user about the differences between the copy and its source.

    A copy `keeps_name` if it takes the place of its source. `past_ids` maps the new ids of objects to their old ones.
    """

    keeps_name: bool
    new_database_id: int | None = None
    past_ids: dict[int, int] = field(default_factory=dict)
    copies: list[StorageCopy] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def add_table(self, context: SchemaContext, table: Table) -> Coro[Table]:
        """Return a past table with new, unpublished storage, and without the indexes that were still being built."""
        self.notes += [f"the unfinished index {each.name} was left out" for each in table.indexes if each.building]
        table = replace(table, indexes=tuple(each for each in table.indexes if not each.building))
        if len({each.id for each in table.indexes}) < len(table.indexes):
            self.notes.append(f"indexes of table {table.name} shared their storage; run REINDEX TABLE on its copy")
        yield from reserve_index_ids(context, table)
        storage_id = yield from allocate_id(context.transaction)
        if self.new_database_id:
            context.loading.add_storage(table_prefix(storage_id))
        else:
            yield from context.loading.add_table(table_prefix(storage_id), replace(table, id=storage_id))
        self.copies.append(StorageCopy(table, storage_id))
        return replace(table, storage_id=storage_id)


def with_copied_counter(context: SchemaContext, past: PastCatalog, sequence: Sequence) -> Coro[Sequence]:
    """Return a past sequence with a new counter, which has the position of that time."""
    counter_id = new_counter_id(context.rng)
    if position := (yield from past.get_shared(sequence_counter_key(sequence.counter_id))):
        context.transaction.put(sequence_counter_key(counter_id), position)
    return replace(sequence, counter_id=counter_id)
