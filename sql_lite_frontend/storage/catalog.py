"""Reads of the catalog, and the schema cache.

The catalog is stored in the same key space as the rows (sql_lite_frontend/storage/key_encoding.py). Every schema change
writes a unique catalog version, which each transaction reads (catalog_dependency.py). Descriptors and plans are cached
per version, so a `Schema` never needs invalidation.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from functools import partial
from types import FunctionType

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import PLAN_CACHE_SIZE
from argosy.sql.base.system.qualified import bare_name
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
from argosy.txn.client.context import Revalidation
from argosy.txn.client.transaction import KvTransaction, Row, ScanPage
lazy from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table, encode_table

__all__ = ["Check", "Column", "ForeignKey", "Index", "Sequence", "Table", "View", "decode_table", "encode_table"]

PlanKey = tuple[str, Hashable]  # the text of the statement, and all else that has gone into its plan
SCHEMA_CACHE_SIZE = 4
DERIVED_MAX = 8_192  # the results of `Schema.derived` that one catalog version keeps


class VersionReader(Revalidation):
    """A transaction's dependency on the catalog, which mostly knows the version of a snapshot without a request."""

    def committed_version(self, transaction: KvTransaction) -> Coro[bytes | None]:
        """Return the catalog version at the present snapshot of a transaction. This adds no dependency."""
        raise NotImplementedError


@dataclass(eq=False)
class Schema:
    """The cached descriptors and plans of one catalog version. A None in a cache records a missing object.

    Every entry but `access` is created by `fill`, which keeps it only if it was read at this version. A schema that
    `is_private` belongs to one piece of work, and to no version.

    A schema change reads the catalog through `Schema(caching=False)`. It then sees its own writes, and cannot leave
    them in the cache of the version that it replaces.
    """

    version: bytes | None = None
    caching: bool = True
    is_private: bool = True
    tables: dict[str, Table | None] = field(default_factory=dict)
    views: dict[str, View | None] = field(default_factory=dict)
    sequences: dict[str, Sequence | None] = field(default_factory=dict)
    system_catalog: object = None  # the cache of PostgreSQL's system tables, once a statement has read them
    access: Access | None = None  # the rights under which `plans` were checked, if the engine's user has limited ones
    plans: StatementCache = field(default_factory=StatementCache)
    point_queries: StatementCache = field(default_factory=StatementCache)  # plans of reads by key, bound for a text
    sites: StatementCache = field(default_factory=StatementCache)  # the expressions and statements of stored code
    _derived: dict[Hashable, object] = field(default_factory=dict)

    def fill[T](self, transaction: KvTransaction, work: Coro[T], keep: Callable[[T], object]) -> Coro[T]:
        """Return the result of `work`, and `keep` it if the transaction saw this version before and after the work.

        A statement can outlast its version, because stored code takes new snapshots and can change the schema.
        """
        was_seen = yield from self._is_seen_by(transaction)
        result = yield from work
        if was_seen and (yield from self._is_seen_by(transaction)):
            keep(result)
        return result

    def _is_seen_by(self, transaction: KvTransaction) -> Coro[bool]:
        if self.is_private or not transaction.start_ts:  # Without a snapshot, nothing has been read.
            return True
        reader = transaction.state.terms.revalidation
        if not isinstance(reader, VersionReader):
            return (yield from transaction.get(VERSION_KEY)) == self.version
        own_version = transaction.state.writes.get(reader.key)
        return (own_version or (yield from reader.committed_version(transaction))) == self.version

    def derived[*Inputs, T](
        self, transaction: KvTransaction, build: Callable[["Schema", KvTransaction, *Inputs], Coro[T]], *inputs: *Inputs
    ) -> Coro[T]:
        """Return the result of a function of the catalog and of `inputs`. The function and its inputs are the key."""
        key = build, inputs
        if self.caching and key in self._derived:
            return self._derived[key]  # type: ignore[return-value]  # The key determines the type.
        assert _has_no_hidden_inputs(build), "the key must hold all inputs"
        if len(self._derived) >= DERIVED_MAX:
            self._derived.clear()
        keep = partial(self._derived.__setitem__, key)
        return (yield from self.fill(transaction, build(self, transaction, *inputs), keep))

    def compiled[*Inputs, T](
        self, transaction: KvTransaction, build: Callable[["Schema", KvTransaction, *Inputs], Coro[T]], *inputs: *Inputs
    ) -> Coro[T]:
        """Like `derived`, for a plan that has no text. It is large, and so counts against the limits of `plans`."""
        key = "", (build, inputs)
        plan: T | None = self.plans.get(key)
        if plan is None:
            assert _has_no_hidden_inputs(build), "the key must hold all inputs"
            plan = yield from self.fill(transaction, build(self, transaction, *inputs), partial(self.cache_plan, key))
        return plan

    def cache_plan(self, key: PlanKey, plan: object) -> None:
        """Keep a plan for `fill`."""
        self.plans.add(key, plan, key[0], PLAN_CACHE_SIZE)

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
        return transaction.peek_many(keys) if self._is_shared else transaction.get_many(keys)

    def _scan(self, transaction: KvTransaction, prefix: bytes) -> Coro[list[Row]]:
        return _peek_all(transaction, prefix) if self._is_shared else transaction.scan(prefix, prefix_end(prefix))

    def _lookup[T](
        self,
        cache: dict[str, T | None],
        transaction: KvTransaction,
        name: str,
        key: Callable[[str], bytes],
        decode: Callable[[bytes], T],
    ) -> Coro[T | None]:
        if self.caching and name in cache:
            return cache[name]

        def read() -> Coro[T | None]:
            (stored,) = yield from self.read(transaction, (key(name),))
            return None if stored is None else decode(stored)

        return (yield from self.fill(transaction, read(), partial(cache.__setitem__, name)))

    def spelling(self, transaction: KvTransaction, name: str) -> Coro[str]:
        """Return `name`, unless nothing has it and exactly one table or view has it in another case."""
        return self.derived(transaction, Schema._find_spelling, name)

    def _find_spelling(self, transaction: KvTransaction, name: str) -> Coro[str]:
        if (yield from self.table(transaction, name)) or (yield from self.kind_of(transaction, name)):
            return name
        tables = yield from transaction.scan(TABLES_PREFIX, prefix_end(TABLES_PREFIX))
        views = yield from transaction.scan(VIEWS_PREFIX, prefix_end(VIEWS_PREFIX))
        wanted = table_key(name).lower(), view_key(name).lower()
        found = [decode_table(value).name for key, value in tables if key.lower() in wanted]
        found += [decode_descriptor(View, value).name for key, value in views if key.lower() in wanted]
        return found[0] if len(found) == 1 else name

    def kind_of(self, transaction: KvTransaction, name: str) -> Coro[str]:
        """Return `table`, `view` or `sequence` if one has this name, or else the empty string."""
        found = yield from transaction.get_many((table_key(name), view_key(name), sequence_key(name)))
        return next((kind for kind, each in zip(("table", "view", "sequence"), found, strict=True) if each), "")

    def referencing(self, transaction: KvTransaction, name: str) -> Coro[tuple[Reference, ...]]:
        """Return the foreign keys that reference the table called `name`, including its own."""
        return self.derived(transaction, Schema._find_references, name)

    def _find_references(self, transaction: KvTransaction, name: str) -> Coro[tuple[Reference, ...]]:
        found: list[Reference] = []
        for _, child_name in (yield from self._scan(transaction, references_prefix(name))):
            child = yield from self.table(transaction, child_name.decode())
            if child is not None:
                found += [Reference(child, each) for each in child.foreign_keys if each.parent == name]
        return tuple(found)

    def index(self, transaction: KvTransaction, name: str) -> Coro[tuple[Table, Index] | None]:
        """Return the table and the descriptor of the index called `name`, or None if it does not exist."""
        stored = yield from transaction.get(index_key(name))
        if stored is None:
            return None
        table = yield from self.table(transaction, stored.decode())
        assert table is not None, f"index {name} belongs to a table that does not exist"
        return table, next(each for each in table.indexes if each.name == bare_name(name))


def _has_no_hidden_inputs(build: object) -> bool:
    """Return whether `build` is a plain function. A closure, a partial or a bound method carries further values."""
    return isinstance(build, FunctionType) and build.__closure__ is None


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
            schema = self._versions[version] = Schema(version, is_private=False)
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
