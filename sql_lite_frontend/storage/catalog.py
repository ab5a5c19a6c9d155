"""Reads of the catalog, and the schema cache.

The catalog is stored in the same key space as the rows (sql_lite_frontend/storage/key_encoding.py). Every schema change
writes a unique catalog version, which each transaction reads (catalog_dependency.py). Descriptors and plans are cached
per version, so a `Schema` never needs invalidation.
"""

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.user_types import TypeDescriptor
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import PLAN_CACHE_SIZE
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table, encode_table
from argosy.sql.storage.descriptors import Check, Column, ForeignKey, Index, Reference, Sequence, Table, View
from argosy.sql.storage.key_encoding import (
    ENUMS_PREFIX,
    EXTENSIONS_PREFIX,
    ROUTINES_PREFIX,
    SEQUENCES_PREFIX,
    TABLES_PREFIX,
    VERSION_KEY,
    VIEWS_PREFIX,
    index_key,
    prefix_end,
    references_prefix,
    sequence_key,
    table_key,
    view_key,
)
from argosy.sql.storage.mirror.refresh import CatalogMirror
from argosy.sql.storage.privileges import Access
from argosy.sql.storage.routines import Overloads, Routine
from argosy.txn.client.transaction import KvTransaction, Row, ScanPage

__all__ = ["Check", "Column", "ForeignKey", "Index", "Sequence", "Table", "View", "decode_table", "encode_table"]

T = TypeVar("T")
SCHEMA_CACHE_SIZE = 4


@dataclass(eq=False)
class Schema:
    """The cached descriptors and plans of one catalog version. A None in a cache records a missing object.

    A schema change reads the catalog through `Schema(caching=False)`. It then sees its own writes, and cannot leave
    them in the cache of the version that it replaces.
    """

    version: bytes | None = None
    caching: bool = True
    tables: dict[str, Table | None] = field(default_factory=dict)
    views: dict[str, View | None] = field(default_factory=dict)
    sequences: dict[str, Sequence | None] = field(default_factory=dict)
    references: dict[str, tuple[Reference, ...]] = field(default_factory=dict)
    lookups: dict[tuple[object, ...], tuple[str, ...]] = field(default_factory=dict)  # for namespaces.py
    spellings: dict[str, str] = field(default_factory=dict)
    links: dict[str, Any] = field(default_factory=dict)  # the resolved foreign keys of each table
    types: dict[int | str, EnumType | TypeDescriptor] = field(default_factory=dict)  # by id or by name
    functions: object = None  # the `Functions` of the planner, once a statement has needed them
    system_catalog: Any = None  # the cache of PostgreSQL's system tables, once a statement has read them
    access: Access | None = None  # the rights under which `plans` were checked, if the engine's user has limited ones
    plans: StatementCache = field(default_factory=StatementCache)

    def cache_plan(self, key: tuple[str, Any], plan: T) -> T:
        """Cache `plan` under its statement's text and parameter types, and return it."""
        self.plans.add(key, plan, key[0], PLAN_CACHE_SIZE)
        return plan

    def table(self, transaction: KvTransaction, name: str) -> Coro[Table | None]:
        """Return the table called `name`, or None if it does not exist."""
        return self._lookup(self.tables, transaction, name, table_key, decode_table)

    def view(self, transaction: KvTransaction, name: str) -> Coro[View | None]:
        """Return the view called `name`, or None if it does not exist."""
        return self._lookup(self.views, transaction, name, view_key, partial(decode_descriptor, View))

    def sequence(self, transaction: KvTransaction, name: str) -> Coro[Sequence | None]:
        """Return the sequence called `name`, or None if it does not exist."""
        return self._lookup(self.sequences, transaction, name, sequence_key, partial(decode_descriptor, Sequence))

    @property
    def _is_shared(self) -> bool:
        """Whether the catalog version covers what is read. A cache miss then adds no dependency, just like a hit."""
        return self.caching and self.version is not None

    def read(self, transaction: KvTransaction, keys: tuple[bytes, ...]) -> Coro[list[bytes | None]]:
        """Read keys of the catalog for a cache of this schema."""
        state = transaction.state
        range_keys = map(transaction.range_key, keys if self._is_shared else ())
        unread = [each for each in range_keys if each not in state.reads]
        values = yield from transaction.get_many(keys)
        for each in unread:
            state.reads.pop(each, None)
        return values

    def _scan(self, transaction: KvTransaction, prefix: bytes) -> Coro[list[Row]]:
        return _peek_all(transaction, prefix) if self._is_shared else transaction.scan(prefix, prefix_end(prefix))

    def _lookup(
        self,
        cache: dict[str, T | None],
        transaction: KvTransaction,
        name: str,
        key: Callable[[str], bytes],
        decode: Callable[[bytes], T],
    ) -> Coro[T | None]:
        if name not in cache or not self.caching:
            (stored,) = yield from self.read(transaction, (key(name),))
            cache[name] = None if stored is None else decode(stored)
        return cache[name]

    def spelling(self, transaction: KvTransaction, name: str) -> Coro[str]:
        """Return `name`, unless nothing has it and exactly one table or view has it in another case."""
        if self.caching and name in self.spellings:
            return self.spellings[name]
        if (yield from self.table(transaction, name)) or (yield from self.kind_of(transaction, name)):
            return name
        tables = yield from transaction.scan(TABLES_PREFIX, prefix_end(TABLES_PREFIX))
        views = yield from transaction.scan(VIEWS_PREFIX, prefix_end(VIEWS_PREFIX))
        wanted = table_key(name).lower(), view_key(name).lower()
        found = [decode_table(value).name for key, value in tables if key.lower() in wanted]
        found += [decode_descriptor(View, value).name for key, value in views if key.lower() in wanted]
        self.spellings[name] = found[0] if len(found) == 1 else name
        return self.spellings[name]

    def kind_of(self, transaction: KvTransaction, name: str) -> Coro[str]:
        """Return `table`, `view` or `sequence` if one has this name, or else the empty string."""
        found = yield from transaction.get_many((table_key(name), view_key(name), sequence_key(name)))
        return next((kind for kind, each in zip(("table", "view", "sequence"), found, strict=True) if each), "")

    def referencing(self, transaction: KvTransaction, name: str) -> Coro[tuple[Reference, ...]]:
        """Return the foreign keys that reference the table called `name`, including its own."""
        if name not in self.references or not self.caching:
            prefix = references_prefix(name)
            found: list[Reference] = []
            for _, child_name in (yield from self._scan(transaction, prefix)):
                child = yield from self.table(transaction, child_name.decode())
                if child is not None:
                    found += [Reference(child, each) for each in child.foreign_keys if each.parent == name]
            self.references[name] = tuple(found)
        return self.references[name]

    def index(self, transaction: KvTransaction, name: str) -> Coro[tuple[Table, Index] | None]:
        """Return the table and the descriptor of the index called `name`, or None if it does not exist."""
        stored = yield from transaction.get(index_key(name))
        if stored is None:
            return None
        table = yield from self.table(transaction, stored.decode())
        assert table is not None, f"index {name} belongs to a table that does not exist"
        return table, next(each for each in table.indexes if each.name == bare_name(name))


class SchemaCache:
    """The schemas of the last few catalog versions. `latest` is the one seen most recently.

    A running statement keeps its own reference to its schema, so eviction does not affect it. A database that
    `can_be_dropped` has a catalog version for as long as it exists.
    """

    def __init__(self, can_be_dropped: bool = False) -> None:
        self._can_be_dropped = can_be_dropped
        self._versions: OrderedDict[bytes | None, Schema] = OrderedDict()
        self.latest = Schema()
        self.mirror = CatalogMirror()

    def current(self, transaction: KvTransaction) -> Coro[Schema]:
        """Return the schema of a transaction that is not a statement's, which any schema change then aborts."""
        return self.of((yield from transaction.get(VERSION_KEY)))

    def known_tables(self) -> list[Table]:
        """Return the cached tables whose keys an error may show, starting with those of the newest version."""
        return [
            table
            for schema in reversed(self._versions.values())
            for table in schema.tables.values()
            if table and (schema.access is None or schema.access.sees_rows(table))
        ]

    def retire(self, schema: Schema) -> None:
        """Stop caching for a schema that a statement still uses although its transaction has changed the catalog."""
        schema.caching = False
        if self._versions.get(schema.version) is schema:
            del self._versions[schema.version]
        self.latest = Schema() if self.latest is schema else self.latest

    def forget(self, kept_version: bytes | None = b"") -> None:
        """Drop the schemas of all versions but one, because their plans were checked under outdated rights."""
        for version in [each for each in self._versions if each != kept_version]:
            del self._versions[version]
        if self.latest.version != kept_version:
            self.latest = Schema()

    def of(self, version: bytes | None) -> Schema:
        """Return the schema of a catalog version. Raises 57P01."""
        schema = self._versions.get(version)
        if schema is None:
            if version is None and self._can_be_dropped:
                raise SqlError("57P01", "terminating connection because its database was dropped")
            schema = self._versions[version] = Schema(version)
            if len(self._versions) > SCHEMA_CACHE_SIZE:
                self._versions.popitem(last=False)
        self.latest = schema
        return schema


def all_tables(transaction: KvTransaction) -> Coro[list[Table]]:
    """Return all tables, ordered by name."""
    rows = yield from transaction.scan(TABLES_PREFIX, prefix_end(TABLES_PREFIX))
    return [decode_table(value) for _, value in rows]


def all_views(transaction: KvTransaction) -> Coro[list[View]]:
    """Return all views, ordered by name."""
    rows = yield from transaction.scan(VIEWS_PREFIX, prefix_end(VIEWS_PREFIX))
    return [decode_descriptor(View, value) for _, value in rows]


def all_sequences(transaction: KvTransaction) -> Coro[list[Sequence]]:
    """Return all sequences, ordered by name."""
    rows = yield from transaction.scan(SEQUENCES_PREFIX, prefix_end(SEQUENCES_PREFIX))
    return [decode_descriptor(Sequence, value) for _, value in rows]


def all_enums(transaction: KvTransaction) -> Coro[list[EnumType]]:
    """Return all enum types, ordered by name."""
    rows = yield from transaction.scan(ENUMS_PREFIX, prefix_end(ENUMS_PREFIX))
    return [decode_descriptor(EnumType, value) for _, value in rows]


def all_routines(transaction: KvTransaction) -> Coro[list[Routine]]:
    """Return all functions, ordered by name. A transaction does not conflict with their changes."""
    rows = yield from _peek_all(transaction, ROUTINES_PREFIX)
    return [each for _, value in rows for each in decode_descriptor(Overloads, value).routines]


def _peek_all(transaction: KvTransaction, prefix: bytes) -> Coro[list[Row]]:
    rows: list[Row] = []
    page = ScanPage([], prefix)
    while page.resume_key is not None:
        page = yield from transaction.peek_page(page.resume_key, prefix_end(prefix), SCAN_ROWS_MAX, False)
        rows += page.rows
    return rows


def all_extensions(transaction: KvTransaction) -> Coro[list[str]]:
    """Return the names of the extensions that were created, in order."""
    rows = yield from transaction.scan(EXTENSIONS_PREFIX, prefix_end(EXTENSIONS_PREFIX))
    return [value.decode() for _, value in rows]
