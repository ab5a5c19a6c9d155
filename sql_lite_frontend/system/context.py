"""The inputs from which system tables and functions are computed."""

from abc import ABC, abstractmethod
from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from argosy.ranges.base.sql_layout import TEMPLATE_DATABASE_ID
from argosy.ranges.placement.protocol.admin import RangeStatus
from argosy.sql.base.arrays import Array
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import TEMPORARY, TEMPORARY_PREFIX, SearchPath, bare_name, qualified_name
from argosy.sql.base.system.relations import PG_CATALOG, PUBLIC
from argosy.sql.storage.databases import DEFAULT_NAMES
from argosy.sql.storage.privileges import Access, FindRecord
from argosy.sql.storage.statistics.model import TableStatistics
from argosy.sql.system.catalog import CatalogObjects
from argosy.sql.system.objects import (
    DATABASE_OID,
    Relation,
)
from argosy.sql.system.roles import ShownRoles
from argosy.txn.access.privileges import Record
from argosy.txn.activity.messages import SessionInfo, StatementList
from argosy.txn.sequences.model import Position

UNINDEXED_ROWS_MAX = 8


@dataclass(eq=False, slots=True)
class TableRows:
    """The rows of a system table, with the hash indexes that statements have needed, by column positions."""

    rows: Rows
    indexes: dict[tuple[int, ...], dict[tuple[Value, ...], Rows]] = field(default_factory=dict)

    def find(self, positions: tuple[int, ...], values: tuple[Value, ...]) -> Rows:
        """Return the rows whose columns at `positions` equal `values`."""
        if not positions:
            return self.rows
        if len(self.rows) <= UNINDEXED_ROWS_MAX and None not in values:
            return [row for row in self.rows if tuple([row[each] for each in positions]) == values]
        index = self.indexes.get(positions)
        if index is None:
            index = {}
            for row in self.rows:
                index.setdefault(tuple([row[each] for each in positions]), []).append(row)
            self.indexes[positions] = index
        return [] if None in values else index.get(values, [])


# The rows of one table that were computed: all of them under None, and otherwise those of an owner or of a wide key.
TableParts = dict[Hashable, TableRows]


@dataclass(eq=False, slots=True)
class CatalogCache:
    """The objects of one catalog version, and the rows that were computed from them. All sessions share it.

    `tables` holds each table's rows with the other inputs of their `Lifetime`, or with None if it has none.
    """

    objects: CatalogObjects
    records: FindRecord
    tables: dict[int, tuple[tuple[object, ...] | None, TableParts]] = field(default_factory=dict)
    _for_dumps: "CatalogCache | None" = None

    def for_dumps(self) -> "CatalogCache":
        """Return the cache of the catalog as pg_dump sees it."""
        if self._for_dumps is None:
            self._for_dumps = CatalogCache(self.objects.for_dumps(), self.records)
        return self._for_dumps


class Size(NamedTuple):
    """The estimated size of a table's rows or of an index's entries."""

    rows: int
    bytes: int


class ShownLock(NamedTuple):
    """A row of pg_locks. The lock of a row or a table has its `storage` prefix, and an advisory one its `numbers`."""

    kind: str
    mode: str
    process_id: int
    is_granted: bool
    storage: bytes
    database_id: int = 0
    numbers: tuple[int, ...] = ()


class SystemContext(ABC):
    """The catalog and the session as one statement sees them.

    The executor implements the methods that read the database. They may wait.
    """

    def __init__(self, backend: Backend, path: SearchPath) -> None:
        self.backend, self.path = backend, path
        self._roles: ShownRoles | None = None
        self.statement_tables: dict[Hashable, TableParts] = {}  # those that it has read, by OID and lifetime

    @abstractmethod
    def cache(self) -> CatalogCache:
        """Return the cache of the statement's catalog version."""

    @abstractmethod
    def size(self, relation: Relation) -> Size:
        """Return the size of a table or an index."""

    @abstractmethod
    def statistics(self, table: Relation) -> TableStatistics | None:
        """Return the stored statistics of a table, if it has any."""

    @abstractmethod
    def last_value(self, sequence: Relation) -> int | None:
        """Return the last value that was drawn from a sequence, or None if there is none."""

    @abstractmethod
    def position(self, sequence: Relation) -> Position:
        """Return the position of a sequence. The caller checks the privileges."""

    @abstractmethod
    def created_databases(self) -> dict[str, int]:
        """Return the ids of the databases other than the default one, by name."""

    @abstractmethod
    def database_size(self, database_id: int) -> int | None:
        """Return the size of one of the `databases`, or None if the user may not measure it."""

    @abstractmethod
    def character_type(self, database: str) -> str:
        """Return the LC_CTYPE that one of the `databases` was created with."""

    @abstractmethod
    def database_record(self, database: str) -> Record | None:
        """Return the owner and the grants of one of the `databases`, or None if it is not managed."""

    @abstractmethod
    def database_settings(self, database_id: int) -> tuple[tuple[str, str], ...]:
        """Return the names and values that ALTER DATABASE has set."""

    @abstractmethod
    def access(self) -> Access:
        """Return the session's rights."""

    @abstractmethod
    def ranges(self) -> tuple[list[RangeStatus], bool]:
        """Return the ranges that hold SQL data, and whether the user may see their sizes and loads."""

    @abstractmethod
    def may_read(self, relation: Relation) -> bool:
        """Return whether the user may read all of a table or a sequence."""

    @abstractmethod
    def locks(self) -> list[ShownLock]:
        """Return the locks that are held or awaited in the cluster."""

    @abstractmethod
    def sessions(self) -> Mapping[int, SessionInfo]:
        """Return the sessions of the cluster that the user may see, by process id."""

    @abstractmethod
    def statements(self) -> StatementList:
        """Return the statistics of the cluster's statements."""

    @abstractmethod
    def setting(self, name: str) -> str:
        """Return the value of a setting."""

    @abstractmethod
    def now(self) -> float:
        """Return the time of the transaction in seconds since the Unix epoch."""

    @property
    def objects(self) -> CatalogObjects:
        """The relations and constraints."""
        return self.cache().objects

    @property
    def database_oid(self) -> int:
        """The OID of the session's database."""
        return DATABASE_OID + self.backend.database_id

    @property
    def databases(self) -> dict[str, int]:
        """The OIDs of all databases by name. A session in the default database sees it under the name that it used."""
        default = DEFAULT_NAMES[0] if self.backend.database_id else self.backend.database
        own = {self.backend.database: TEMPLATE_DATABASE_ID} if self.backend.database_id == TEMPLATE_DATABASE_ID else {}
        return {name: DATABASE_OID + each for name, each in ({default: 0} | own | self.created_databases()).items()}

    @cached_property
    def searched(self) -> list[str]:
        """The schemas in which a name is sought, in order, with those that the setting does not have to list."""
        schemas = self.path.searched()
        position = bool(self.path.temporary) and TEMPORARY not in self.path.schemas
        return schemas if PG_CATALOG in schemas else [*schemas[:position], PG_CATALOG, *schemas[position:]]

    def searched_oids(self) -> Array:
        """Return the OIDs of the `searched` schemas."""
        return Array(self.objects.namespaces.get(each, 0) for each in self.searched)

    def schemas_for(self, schema: str) -> list[str]:
        """Return the schemas in which a name is sought, given the one that it is written with, which may be empty."""
        return [self.path.temporary if schema == TEMPORARY else schema] if schema else self.searched

    def find(self, schema: str, name: str) -> Relation | None:
        """Return the relation that a name stands for, or None."""
        return next(filter(None, (self.objects.named(each, name) for each in self.schemas_for(schema))), None)

    def is_visible(self, relation: Relation) -> bool:
        """Return whether a relation's bare name stands for it."""
        return self.find("", relation.name) is self.objects.named(relation.schema, relation.name)

    def spell(self, stored: str) -> str:
        """Return the name of a relation as SQL, with its schema unless the search path leads to it."""
        relation = self.objects.find(stored)
        is_visible = relation is not None and self.is_visible(relation)
        return quote_name(bare_name(stored) if is_visible else qualified_name(stored))

    def is_foreign_temporary(self, schema: str) -> bool:
        """Return whether a schema is the temporary one of another session."""
        return schema.startswith(TEMPORARY_PREFIX) and schema != self.path.temporary

    @cached_property
    def qualifies_names(self) -> bool:
        """Whether stored texts are shown with the schema `public`. pg_dump asks for that with an empty search path."""
        return self.path.writable[:1] != [PUBLIC]

    @cached_property
    def is_dump(self) -> bool:
        """Whether the session gets definitions in a form that PostgreSQL can load. pg_dump empties the search path."""
        return not self.setting("search_path").strip('" ')

    @property
    def roles(self) -> ShownRoles:
        """The roles, owners and grants."""
        self._roles = self._roles or ShownRoles(self.backend, self.access())
        return self._roles
