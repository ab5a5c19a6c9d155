"""The reads from the database that system tables and functions need. They run in the statement's transaction."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TypeVar
from zlib import crc32

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.stacks import Stack
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.base.system.relations import system_relations
from argosy.sql.executor.generation.keys import last_key
from argosy.sql.executor.privileges import access_under, read_records, rules_of
from argosy.sql.executor.system.lock_listing import list_locks
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.catalog_dependency import ROWS_PER_DESCRIPTOR
from argosy.sql.storage.counters import sequence_counter
from argosy.sql.storage.databases import created_databases, databases_with_c_ctype
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.mirror import sections
from argosy.sql.storage.privileges import UNMANAGED_DATABASE, Access, RecordStore
from argosy.sql.storage.statistics.model import TableStatistics
from argosy.sql.storage.statistics.records import read_statistics
from argosy.sql.storage.statistics.sampling import estimate_rows
from argosy.sql.system.catalog import CatalogObjects, Sections
from argosy.sql.system.context import CatalogCache, ShownLock, Size, SystemContext
from argosy.sql.system.functions.library import FUNCTIONS
from argosy.sql.system.objects import Relation
from argosy.sql.system.rows.tables import ROW_SOURCES, find_rows
from argosy.sql.system.terms import Descriptor, system_terms
from argosy.txn.access.database_sizes import measure_database
from argosy.txn.access.privileges import DATABASE, MONITOR, SELECT, USAGE, Record, decode_record
from argosy.txn.activity.client import describe_silence, find_gateways
from argosy.txn.activity.messages import SessionInfo, StatementList
from argosy.txn.protocol.errors import ClusterTooOld, PermissionDenied

SIZE_SAMPLE_ROWS = 64  # entries whose average size stands for that of all
SINGLE_READS = 2  # After the statistics of this many tables, a statement reads those of all in one request.
D = TypeVar("D", bound=Descriptor)


class StatementContext(SystemContext):
    """The context of one statement, which waits on its `stack`."""

    def __init__(self, schema: Schema, state: TransactionState, stack: Stack, path: SearchPath) -> None:
        super().__init__(state.session.backend or Backend(), path)
        self._schema = schema
        self._state = state
        self._wait = stack.wait
        self._catalog = schema.system_catalog
        self._sizes: dict[int, Size] = {}
        self._statistics: dict[int, TableStatistics | None] = {}
        self._last_values: dict[int, int | None] = {}
        self._with_c_ctype: set[str] = set()
        self._databases: dict[str, int] | None = None
        self._database_records: dict[int, bytes | None] = {}
        self._database_sizes: dict[int, int | None] = {}
        self._locks: list[ShownLock] | None = None
        self._sessions: dict[int, SessionInfo] | None = None
        self._statements: StatementList | None = None

    def table(self, schema: str, name: str, counts_rows: bool) -> Callable[..., Rows] | None:
        """Return `find_rows` for a system table, or None if that table never has rows."""
        relation = system_relations()[schema, name]
        return partial(find_rows, relation, self, counts_rows=counts_rows) if name in ROW_SOURCES else None

    def xmin(self) -> int:
        """Return the `xmin` of all rows. Clients compare it to detect changes, so it follows the catalog version."""
        return crc32(self._schema.version or b"") >> 1

    def call(self, name: str, *arguments: Value) -> Value:
        """Call a system function."""
        return FUNCTIONS[name](self, *arguments)

    def cache(self) -> CatalogCache:
        """Return the cache of the statement's catalog version."""
        cache = self._catalog
        if not isinstance(cache, CatalogCache):
            keep = partial(setattr, self._schema, "system_catalog")
            cache = self._catalog = self._wait(self._schema.fill(self._state.transaction, self._read_catalog(), keep))
        return cache.for_dumps() if self.is_dump else cache

    def size(self, relation: Relation) -> Size:
        """Return the size of a table or an index."""
        if not self._may_read(relation.table or relation):
            return Size(0, 0)
        if relation.oid not in self._sizes:
            self._wait(self._read_sizes(relation.table or relation))
        return self._sizes[relation.oid]

    def statistics(self, table: Relation) -> TableStatistics | None:
        """Return the stored statistics of a table, if it has any."""
        if not self._may_read(table):
            return None
        if table.oid not in self._statistics:
            wanted = [table] if len(self._statistics) < SINGLE_READS else self.objects.tables
            self._wait(self._read_statistics(list(filter(self._may_read, wanted))))
        return self._statistics[table.oid]

    def last_value(self, sequence: Relation) -> int | None:
        """Return the last value that was drawn from a sequence, or None if there is none."""
        if not self._may_read(sequence):
            return None
        if sequence.oid not in self._last_values:
            self._last_values[sequence.oid] = self._wait(self._read_last_value(sequence))
        return self._last_values[sequence.oid]

    def created_databases(self) -> dict[str, int]:
        """Return the ids of the databases other than the default one, by name."""
        if self._databases is None:
            self._databases = self._wait(self._read_databases())
        return self._databases

    def database_size(self, database_id: int) -> int | None:
        """Return the size of one of the `databases`, or None if the user may not measure it."""
        if database_id not in self._database_sizes:
            self._wait(self._measure_database(database_id, self.roles.access))
        return self._database_sizes[database_id]

    def character_type(self, database: str) -> str:
        """Return the LC_CTYPE that one of the `databases` was created with."""
        return "C" if database in self.created_databases() and database in self._with_c_ctype else "C.UTF-8"

    def database_record(self, database: str) -> Record | None:
        """Return the owner and the grants of one of the `databases`, or None if it is not managed."""
        database_id = self.created_databases().get(database, 0)
        stored = self._database_records[database_id]
        return None if stored is None else decode_record(stored)

    def access(self) -> Access:
        """Return the session's rights."""
        return access_under(rules_of(self._state), self.cache().records, self._state)

    def locks(self) -> list[ShownLock]:
        """Return the locks that are held or awaited in the cluster."""
        if self._locks is None:
            self._locks = self._wait(list_locks(self._state.session.locker.database))
        return self._locks

    def sessions(self) -> dict[int, SessionInfo]:
        """Return the sessions of the cluster that the user may see, by process id."""
        if self._sessions is None:
            self._sessions = self._wait(self._read_sessions())
        return self._sessions

    def statements(self) -> StatementList:
        """Return the statistics of the cluster's statements."""
        if self._statements is None:
            self._statements = self._wait(self._read_statements())
        return self._statements

    def setting(self, name: str) -> str:
        """Return the value of a setting."""
        return self._state.setting(name)

    def now(self) -> float:
        """Return the time of the transaction in seconds since the Unix epoch."""
        return self._state.environment().transaction_time

    def _may_read(self, relation: Relation) -> bool:
        access = self.roles.access
        if not access.is_limited:
            return True
        record = self.roles.of_relation(relation)
        return access.allows(record, SELECT + USAGE) and not access.hides_rows(record)

    def _read_catalog(self) -> Coro[CatalogCache]:
        found = Sections(
            tables=(yield from self._read_section(sections.TABLES)),
            views=(yield from self._read_section(sections.VIEWS)),
            sequences=(yield from self._read_section(sections.SEQUENCES)),
            enums=(yield from self._read_section(sections.ENUMS)),
            user_types=(yield from self._read_section(sections.USER_TYPES)),
            overloads=(yield from self._read_section(sections.OVERLOADS)),
            schemas=(yield from self._read_section(sections.SCHEMAS)),
            extensions=(yield from self._read_section(sections.EXTENSION_NAMES)),
        )
        return CatalogCache(CatalogObjects(found), (yield from read_records(self._state)))

    def _read_section(self, kind: sections.Kind[D]) -> Coro[sections.Section[D]]:
        return self._state.catalog.indexed_section(self._state.transaction, kind, system_terms)

    def _read_databases(self) -> Coro[dict[str, int]]:
        databases = yield from created_databases(self._state.transaction)
        self._with_c_ctype = yield from databases_with_c_ctype(self._state.transaction, databases)
        ids = [0, *databases.values()]
        keys = [RecordStore(self._state.transaction, each).key(DATABASE) for each in ids]
        stored = yield from self._state.transaction.in_keyspace(SQL_SPACE).get_many(keys)
        self._database_records = dict(zip(ids, stored, strict=True))
        return databases

    def _measure_database(self, database_id: int, access: Access) -> Coro[None]:
        snapshot = self._state.transaction.database.with_keyspace(SQL_SPACE).begin()
        size = None
        with suppress(ClusterTooOld, PermissionDenied):
            record = (yield from RecordStore(snapshot, database_id).get(DATABASE)) or UNMANAGED_DATABASE
            if MONITOR in access.roles or access.in_database(record).owns(record):
                size = (yield from measure_database(snapshot, database_id)).size
        snapshot.rollback()
        self._database_sizes[database_id] = size

    def _read_sessions(self) -> Coro[dict[int, SessionInfo]]:
        session = self._state.session
        try:
            gateways = yield from find_gateways(session.locker.database.router)
        except ClusterTooOld as error:  # Tools read pg_stat_activity as a matter of course, so that must not fail.
            session.warn(f"no other session is shown, because {error}")
            return {}
        sessions, silent = yield from gateways.sessions()
        if silent:
            session.warn(f"{describe_silence(silent)}, so sessions may be missing")
        return {each.process_id: each for each in sessions}

    def _read_statements(self) -> Coro[StatementList]:
        session = self._state.session
        gateways = yield from find_gateways(session.locker.database.router)
        statements, silent = yield from gateways.statements()
        if silent:
            session.warn(f"{describe_silence(silent)}, so statistics may be missing")
        return statements

    def _read_statistics(self, tables: list[Relation]) -> Coro[None]:
        found = yield from read_statistics([each.source for each in tables], self._state.transaction)
        for table, statistics in zip(tables, found, strict=True):
            self._statistics[table.oid] = statistics
            yield from self._state.workspace.pace(ROWS_PER_DESCRIPTOR)

    def _read_sizes(self, relation: Relation) -> Coro[None]:
        table = relation.source
        rows = yield from estimate_rows(table, self._state.transaction)
        self._sizes[relation.oid] = yield from self._sample(table.prefix, rows)
        for each in relation.indexes:  # The primary index has no entries besides the rows.
            prefix = table.index_prefix(each.source)
            self._sizes[each.oid] = Size(0, 0) if each.source.is_primary else (yield from self._sample(prefix, rows))

    def _sample(self, prefix: bytes, estimated_rows: int) -> Coro[Size]:
        page = yield from self._state.transaction.peek_page(prefix, prefix_end(prefix), SIZE_SAMPLE_ROWS, False)
        count = len(page.rows)
        rows = count if page.resume_key is None else max(count, estimated_rows)
        return Size(rows, sum(len(key) + len(value) for key, value in page.rows) * rows // max(count, 1))

    def _read_last_value(self, sequence: Relation) -> Coro[int | None]:
        counter = sequence_counter(sequence.source)
        if self._state.transaction.state.read_only:  # The sequence of a past snapshot may be gone by now.
            position = counter.decode((yield from self._state.transaction.get(counter.key)))
        else:
            position = yield from self._state.session.counters.position(counter)
        # An engine gives its unused values back by marking the first of them as the next one.
        previous = position.value - counter.increment
        was_drawn = position.value != counter.first and counter.minimum <= previous <= counter.maximum
        last = position.value if position.used else previous if was_drawn else None
        # An AUTOINCREMENT key follows the highest key in the table. In PostgreSQL it follows only the sequence.
        if self.is_dump and sequence.owner is not None and sequence.owner[1].column.autoincrement:
            highest = yield from last_key(sequence.owner[0].source, self._state.transaction)
            last = highest if highest > (last or 0) else last
        return last
