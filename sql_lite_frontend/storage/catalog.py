"""Tables as the catalog describes them, and how a statement sees the catalog.

The catalog lies in the key space beside the rows (sql_lite_frontend/storage/key_encoding.py). Its version is a value that no two
changes share; a statement reads it in its own transaction, so a change of the catalog conflicts with every statement
that relied on the one before. What was read or planned under a version is kept with it: a `Schema` never changes.
Owns descriptors, their bytes and their cache. Does not own the changes (sql_lite_frontend/statements/table.py).
Read next: sql_lite_frontend/planner/select.py.
"""

from collections import OrderedDict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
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
    """A column. `default`: its value stored as a row of one column; empty: NULL. `digits` 0: any NUMERIC."""

    name: str
    type: Type
    not_null: bool
    default: bytes = b""
    digits: int = 0
    scale: int = 0


@dataclass(frozen=True, slots=True)
class Index:
    """An index. `columns`: the places of its columns; `rest`: those of the primary key that are not among them.

    `unique`: no two rows have the same values in `columns`, where none of these is NULL. `number` is never used twice.
    `building`: rows may lack their entries, so it is written and never read. The primary key is an index, too, whose
    entries are the rows (`Table.primary`).
    """

    id: int
    name: str
    columns: tuple[int, ...]
    suffix_columns: tuple[int, ...]
    unique: bool
    building: bool = False

    @property
    def entry_columns(self) -> tuple[int, ...]:
        """The places of the columns in whose order its entries stand, the whole primary key among them."""
        return self.columns + self.suffix_columns

    @property
    def key_columns(self) -> tuple[int, ...]:
        """The places of the columns that every entry's key holds, in their order."""
        return self.columns if self.unique else self.entry_columns

    @property
    def is_primary(self) -> bool:
        """Is it the primary key?"""
        return self.id == PRIMARY_INDEX_ID

    def is_unique_prefix(self, count: int) -> bool:
        """Do values for so many leading columns name one row at most?"""
        return self.unique and count == len(self.columns)


@dataclass(frozen=True, slots=True)
class Check:
    """A CHECK constraint: `text` is its condition as it was written, in brackets (sql_lite_frontend/planner/check_constraints.py)."""

    name: str
    text: str


@dataclass(frozen=True, slots=True)
class Table:
    """A table. `key`: the places of the primary key's columns, in its order. `next_index`: the next index's number.

    `indexes` are those beside the primary key.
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
        """How its rows are stored."""
        return row_layout(tuple(each.type for each in self.columns))

    @property
    def prefix(self) -> bytes:
        """What the keys of its rows begin with."""
        return index_prefix(self.id, PRIMARY_INDEX_ID)

    @property
    def primary_index(self) -> Index:
        """The primary key."""
        return Index(PRIMARY_INDEX_ID, "", self.primary_key, (), unique=True)

    @property
    def unique_indexes(self) -> tuple[Index, ...]:
        """The primary key, and the other indexes that are UNIQUE."""
        return (self.primary_index, *(each for each in self.indexes if each.unique))

    @property
    def readable_indexes(self) -> tuple[Index, ...]:
        """The primary key, and the other indexes that may be read."""
        return (self.primary_index, *(each for each in self.indexes if not each.building))

    def stored_columns(self, index: Index) -> tuple[int, ...]:
        """The places of the columns that an entry's value holds, in their order."""
        return tuple(range(len(self.columns))) if index.is_primary else index.entry_columns

    def column_names(self, positions: Sequence[int]) -> str:
        """The names of the columns in these places, for people."""
        return ", ".join(self.columns[position].name for position in positions)

    def constraint_name(self, positions: Sequence[int], kind: str, count: int) -> str:
        """The name of a constraint on these columns that was given none; `count`: so many such names are taken."""
        tail = f"_{kind}{count or ''}"
        names = "_".join((self.name, *(self.columns[position].name for position in positions)))
        return names.encode()[: NAME_BYTES_MAX - len(tail)].decode(errors="ignore") + tail


def encode_table(table: Table) -> bytes:
    """The descriptor's bytes."""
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
    """The descriptor of these bytes."""
    version, *parts = decode_plain(stored)
    assert version == DESCRIPTOR_FORMAT, f"a table's descriptor of format {version}, which this version does not know"
    number, name, columns, key, indexes, next_index, checks = parts
    made = tuple(Column(title, Type(kind), *rest) for title, kind, *rest in columns)
    found = tuple(Index(each, title, tuple(own), tuple(rest), *more) for each, title, own, rest, *more in indexes)
    return Table(number, name, made, tuple(key), found, next_index, tuple(Check(*each) for each in checks))


@dataclass(eq=False)
class Schema:
    """What is known of the catalog at one version: tables by name (None: there is none), and plans."""

    version: bytes | None = None
    tables: dict[str, Table | None] = field(default_factory=dict)
    plans: "OrderedDict[Any, Any]" = field(default_factory=OrderedDict)

    def cache_plan(self, key: Any, plan: T) -> T:
        """Keep a plan under a name, and forget the oldest."""
        self.plans[key] = plan
        if len(self.plans) > PLAN_CACHE_SIZE:
            self.plans.popitem(last=False)
        return plan

    def table(self, transaction: KvTransaction, name: str) -> Coro[Table | None]:
        """The table of this name."""
        if name not in self.tables:
            stored = yield from transaction.get(table_key(name))
            self.tables[name] = None if stored is None else decode_table(stored)
        return self.tables[name]

    def index(self, transaction: KvTransaction, name: str) -> Coro[tuple[Table, Index] | None]:
        """The index of this name, and its table."""
        stored = yield from transaction.get(index_key(name))
        if stored is None:
            return None
        table = yield from self.table(transaction, stored.decode())
        assert table is not None, f"index {name} is on a table that is not there"
        return table, next(each for each in table.indexes if each.name == name)


class SchemaCache:
    """The last few versions. A flow holds on to the one that it began with. `latest` is what was seen last."""

    def __init__(self) -> None:
        self._versions: OrderedDict[bytes | None, Schema] = OrderedDict()
        self.latest = Schema()

    def current(self, transaction: KvTransaction, prefetch_key: bytes | None = None) -> Coro[Schema]:
        """The schema that this transaction sees; `ahead` is a key that is likely to be read next."""
        version = yield from transaction.get(VERSION_KEY, prefetch_key)
        found = self._versions.get(version)
        if found is None:
            found = self._versions[version] = Schema(version)
            if len(self._versions) > SCHEMA_CACHE_SIZE:
                self._versions.popitem(last=False)
        self.latest = found
        return found


def all_tables(transaction: KvTransaction) -> Coro[list[Table]]:
    """Every table, by name."""
    rows = yield from transaction.scan(TABLES_PREFIX, prefix_end(TABLES_PREFIX))
    return [decode_table(value) for _, value in rows]
