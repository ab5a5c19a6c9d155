"""Table descriptors, their encoding, and the schema cache.

The catalog is stored in the same key space as the rows (sql_lite_frontend/storage/key_encoding.py). Every schema change
writes a unique catalog version. Each statement reads the version in its own transaction, so a change conflicts with
every statement that relied on the previous version. Descriptors and plans are cached per version, so a `Schema` never
needs invalidation.
"""

from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.limits import NAME_BYTES_MAX, PLAN_CACHE_SIZE
from argosy.sql.base.types import Type
from argosy.sql.storage.key_encoding import (
    PRIMARY_INDEX_ID,
    TABLES_PREFIX,
    VERSION_KEY,
    index_key,
    index_prefix,
    prefix_end,
    table_key,
)
from argosy.sql.storage.row_encoding import RowLayout, row_layout
from argosy.txn.client.transaction import KvTransaction

T = TypeVar("T")
DESCRIPTOR_FORMAT = 3
SCHEMA_CACHE_SIZE = 4


@dataclass(frozen=True, slots=True)
class Column:
    """A column descriptor.

    `default` is the default value encoded as a one-column row, or empty for NULL. `digits` is 0 unless the type is
    NUMERIC(p, s).
    """

    name: str
    type: Type
    not_null: bool
    default: bytes = b""
    digits: int = 0
    scale: int = 0


@dataclass(frozen=True, slots=True)
class Index:
    """An index descriptor. The primary key is also an index, whose entries are the rows (`Table.primary_index`).

    - `id` is never reused within the table.
    - `columns` holds the positions of the indexed columns, and `suffix_columns` those of the other primary key columns.
    - `unique` forbids two rows with equal values in `columns`, unless one of those values is NULL.
    - `building` means that rows may lack entries, so the index is written but never read.
    """

    id: int
    name: str
    columns: tuple[int, ...]
    suffix_columns: tuple[int, ...]
    unique: bool
    building: bool = False

    @property
    def entry_columns(self) -> tuple[int, ...]:
        """The positions of the columns that order the entries. They include the whole primary key."""
        return self.columns + self.suffix_columns

    @property
    def key_columns(self) -> tuple[int, ...]:
        """The positions of the columns that are part of every entry's key, in key order."""
        return self.columns if self.unique else self.entry_columns

    @property
    def is_primary(self) -> bool:
        """Whether this index is the primary key."""
        return self.id == PRIMARY_INDEX_ID

    def is_unique_prefix(self, count: int) -> bool:
        """Return whether values for the first `count` columns identify at most one row."""
        return self.unique and count == len(self.columns)


@dataclass(frozen=True, slots=True)
class Check:
    """A CHECK constraint. `text` is the source text of its condition, in parentheses."""

    name: str
    text: str


@dataclass(frozen=True, slots=True)
class Table:
    """A table descriptor.

    `primary_key` holds the positions of the key columns, in key order. `indexes` holds the secondary indexes.
    """

    id: int
    name: str
    columns: tuple[Column, ...]
    primary_key: tuple[int, ...]
    indexes: tuple[Index, ...] = ()
    next_index_id: int = PRIMARY_INDEX_ID + 1
    checks: tuple[Check, ...] = ()

    @property
    def layout(self) -> RowLayout:
        """The storage layout of the table's rows."""
        return row_layout(tuple(each.type for each in self.columns))

    @property
    def prefix(self) -> bytes:
        """The key prefix of the table's rows."""
        return index_prefix(self.id, PRIMARY_INDEX_ID)

    @property
    def primary_index(self) -> Index:
        """The primary key as an index."""
        return Index(PRIMARY_INDEX_ID, "", self.primary_key, (), unique=True)

    @property
    def unique_indexes(self) -> tuple[Index, ...]:
        """The primary index and all unique secondary indexes."""
        return (self.primary_index, *(each for each in self.indexes if each.unique))

    @property
    def readable_indexes(self) -> tuple[Index, ...]:
        """The primary index and all secondary indexes that are fully built."""
        return (self.primary_index, *(each for each in self.indexes if not each.building))

    def stored_columns(self, index: Index) -> tuple[int, ...]:
        """Return the positions of the columns that an entry of `index` stores in its value, in order."""
        return tuple(range(len(self.columns))) if index.is_primary else index.entry_columns

    def column_names(self, positions: Sequence[int]) -> str:
        """Return the names of the columns at `positions`, separated by commas."""
        return ", ".join(self.columns[position].name for position in positions)

    def constraint_name(self, positions: Sequence[int], kind: str, count: int) -> str:
        """Generate a name for an unnamed constraint. `count` is the number of earlier candidates that were taken."""
        suffix = f"_{kind}{count or ''}"
        names = "_".join((self.name, *(self.columns[position].name for position in positions)))
        return names.encode()[: NAME_BYTES_MAX - len(suffix)].decode(errors="ignore") + suffix


def encode_table(table: Table) -> bytes:
    """Encode a table descriptor."""
    columns = tuple(
        (each.name, each.type.value, each.not_null, each.default, each.digits, each.scale) for each in table.columns
    )
    indexes = tuple(
        (each.id, each.name, each.columns, each.suffix_columns, each.unique, each.building) for each in table.indexes
    )
    checks = tuple((each.name, each.text) for each in table.checks)
    parts = (table.id, table.name, columns, table.primary_key, indexes, table.next_index_id, checks)
    return encode_plain((DESCRIPTOR_FORMAT, *parts))


def decode_table(stored: bytes) -> Table:
    """Decode a table descriptor."""
    version, *parts = decode_plain(stored)
    assert version == DESCRIPTOR_FORMAT, (
        f"table descriptor has format {version}, which this version of Argosy cannot read"
    )
    table_id, name, stored_columns, primary_key, stored_indexes, next_index_id, checks = parts
    columns = tuple(Column(column_name, Type(type_name), *rest) for column_name, type_name, *rest in stored_columns)
    indexes = tuple(
        Index(index_id, index_name, tuple(positions), tuple(suffix), *flags)
        for index_id, index_name, positions, suffix, *flags in stored_indexes
    )
    return Table(
        table_id, name, columns, tuple(primary_key), indexes, next_index_id, tuple(Check(*each) for each in checks)
    )


@dataclass(eq=False)
class Schema:
    """The cached descriptors and plans of one catalog version. A None in `tables` records a missing table."""

    version: bytes | None = None
    tables: dict[str, Table | None] = field(default_factory=dict)
    plans: StatementCache = field(default_factory=StatementCache)

    def cache_plan(self, key: tuple[str, Any], plan: T) -> T:
        """Cache `plan` under its statement's text and parameter types, and return it."""
        self.plans.add(key, plan, key[0], PLAN_CACHE_SIZE)
        return plan

    def table(self, transaction: KvTransaction, name: str) -> Coro[Table | None]:
        """Return the table called `name`, or None if it does not exist."""
        if name not in self.tables:
            stored = yield from transaction.get(table_key(name))
            self.tables[name] = None if stored is None else decode_table(stored)
        return self.tables[name]

    def index(self, transaction: KvTransaction, name: str) -> Coro[tuple[Table, Index] | None]:
        """Return the table and the descriptor of the index called `name`, or None if it does not exist."""
        stored = yield from transaction.get(index_key(name))
        if stored is None:
            return None
        table = yield from self.table(transaction, stored.decode())
        assert table is not None, f"index {name} belongs to a table that does not exist"
        return table, next(each for each in table.indexes if each.name == name)


class SchemaCache:
    """The schemas of the last few catalog versions. `latest` is the one seen most recently.

    A running statement keeps its own reference to its schema, so eviction does not affect it.
    """

    def __init__(self) -> None:
        self._versions: OrderedDict[bytes | None, Schema] = OrderedDict()
        self.latest = Schema()

    def current(self, transaction: KvTransaction, prefetch_key: bytes | None = None) -> Coro[Schema]:
        """Return the schema that `transaction` sees. `prefetch_key` is read along with the catalog version."""
        version = yield from transaction.get(VERSION_KEY, prefetch_key)
        schema = self._versions.get(version)
        if schema is None:
            schema = self._versions[version] = Schema(version)
            if len(self._versions) > SCHEMA_CACHE_SIZE:
                self._versions.popitem(last=False)
        self.latest = schema
        return schema


def all_tables(transaction: KvTransaction) -> Coro[list[Table]]:
    """Return all tables, ordered by name."""
    rows = yield from transaction.scan(TABLES_PREFIX, prefix_end(TABLES_PREFIX))
    return [decode_table(value) for _, value in rows]
