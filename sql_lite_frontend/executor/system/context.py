"""The reads from the database that system tables and functions need. They run in the statement's transaction."""

import re
from collections.abc import Callable, Hashable, Iterator
from contextlib import suppress
from functools import partial
from typing import NamedTuple, cast
from zlib import crc32

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import COORDINATION_SPACE, SQL_SPACE
from argosy.ranges.placement.protocol.admin import RangeStatus
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.base.stacks import Stack
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.base.system.relations import SystemRelation
from argosy.sql.executor.generation.keys import last_key
from argosy.sql.executor.locks import ROW_MODES, TABLE_MODES
from argosy.sql.executor.privileges import access_under, read_records, rules_of
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import Schema, Sequence
from argosy.sql.storage.counters import Counter, sequence_counter
from argosy.sql.storage.databases import created_databases, databases_with_c_ctype
from argosy.sql.storage.key_encoding import (
    MAX_BYTE,
    PRIMARY_INDEX_ID,
    index_prefix,
    prefix_end,
    storage_prefix_of,
    table_lock_key,
    writers_key,
)
from argosy.sql.storage.login_settings import read_database_settings
from argosy.sql.storage.mirror import sections
from argosy.sql.storage.privileges import UNMANAGED_DATABASE, Access, RecordStore
from argosy.sql.storage.statistics.model import TableStatistics
from argosy.sql.storage.statistics.records import read_statistics
from argosy.sql.storage.statistics.sampling import estimate_rows
from argosy.sql.system.catalog import CatalogObjects, Sections
from argosy.sql.system.context import CatalogCache, ShownLock, Size, SystemContext
from argosy.sql.system.functions.library import FUNCTIONS
from argosy.sql.system.objects import Relation
from argosy.sql.system.rows.registry import Lifetime
from argosy.sql.system.terms import Descriptor, system_terms
from argosy.txn.access.privileges import DATABASE, MONITOR, SELECT, USAGE, Record, decode_record
from argosy.txn.activity.client import describe_silence, find_gateways
from argosy.txn.activity.messages import SessionInfo, StatementList
from argosy.txn.client.admin import ranges_between
from argosy.txn.client.database import KvDatabase
from argosy.txn.contention.lock_messages import ListedLock, ListLocks, LocksListed, lock_kind, process_id_of
from argosy.txn.contention.modes import KEY_MODES, PREFIX_BARRIER
from argosy.txn.protocol.errors import PermissionDenied
from argosy.txn.recipes.lock import ENTRY_HEADER, Sharing
from argosy.txn.recipes.names import ADVISORY_LOCKS, LOCK, NAME_END, kind_prefix
from argosy.txn.sequences.model import Position
from argosy.txn.size_limits.measurement import measure_database

SIZE_SAMPLE_ROWS = 64  # entries whose average size stands for that of all
SINGLE_READS = 2  # After the statistics of this many tables, a statement reads those of all in one request.

# PostgreSQL shows the lock of a row under the name of a table's lock that has the same conflicts.
_ROW_NAMES = {
    "key share": "access share",
    "share": "row share",
    "no key update": "exclusive",
    "update": "access exclusive",
}
_MODE_NAMES = {bit: name for name, bit in TABLE_MODES.items() if bit and name != "access exclusive"} | {
    bit: _ROW_NAMES[name] for name, bit in ROW_MODES.items()
}
_MODE_NAMES[PREFIX_BARRIER] = "share"
_ADVISORY_NAME = re.compile(rb"(\d{1,9}/)?-?\d{1,20}(,-?\d{1,20})?")  # A client can take a lock of any other name too.
_TABLE_MARK_END = table_lock_key(0)[1:]
_WRITERS_END = writers_key(index_prefix(0, PRIMARY_INDEX_ID))[1:]


class _KnownPosition(NamedTuple):
    """The position of a sequence, which a statement reads again only after its own calls have moved it."""

    position: Position
    moves: Hashable


class StatementContext(SystemContext):
    """The context of one statement, which waits on its `stack`."""

    def __init__(
        self,
        schema: Schema,
        state: TransactionState,
        stack: Stack,
        path: SearchPath,
        as_altered: Callable[[Sequence], Sequence],
    ) -> None:
        super().__init__(state.session.backend or Backend(), path)
        self._schema = schema
        self._state = state
        self._as_altered = as_altered
        self.wait = stack.wait
        self._catalog = schema.system_catalog
        self._statistics: dict[int, TableStatistics | None] = {}
        self._results: dict[Hashable, object] = {}
        self._positions: dict[int, _KnownPosition] = {}
        self._moves: tuple[int, ...] = ()  # This differs after the statement has moved a sequence.

    def _once[T](self, read: Callable[..., Coro[T]], *arguments: Hashable) -> T:
        """Return the result of a read, which stays the same for the rest of the statement."""
        key = read.__name__, arguments
        if key not in self._results:
            self._results[key] = self.wait(read(*arguments))
        return cast(T, self._results[key])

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
            cache = self._catalog = self.wait(self._schema.fill(self._state.transaction, self._read_catalog(), keep))
        return cache.for_dumps() if self.is_dump else cache

    def size(self, relation: Relation) -> Size:
        """Return the size of a table or an index."""
        table = relation.table or relation
        return self._once(self._read_sizes, table)[relation.oid] if self.may_read(table) else Size(0, 0)

    def statistics(self, table: Relation) -> TableStatistics | None:
        """Return the stored statistics of a table, if it has any."""
        if not self.may_read(table):
            return None
        if table.oid not in self._statistics:
            wanted = [table] if len(self._statistics) < SINGLE_READS else self.objects.tables
            tables = list(filter(self.may_read, wanted))
            found = self.wait(read_statistics([each.source for each in tables], self._state.transaction))
            self._statistics.update(zip((each.oid for each in tables), paced(found), strict=True))
        return self._statistics[table.oid]

    def last_value(self, sequence: Relation) -> int | None:
        """Return the last value that was drawn from a sequence, or None if there is none."""
        if not self.may_read(sequence):
            return None
        position = self.position(sequence)
        return position.value if position.used else None

    def position(self, sequence: Relation) -> Position:
        """Return the position of a sequence. The caller checks the privileges."""
        self._state.session.unsteady_calls += 1
        source = self._as_altered(sequence.source)
        statement = self._state.statement
        last_drawn = self._state.session.drawn.get(source.id)
        moves = last_drawn, statement.setval_calls.get(source.id, 0), statement.sequence_changes
        known = self._positions.get(sequence.oid)
        if known is None or known.moves != moves:
            position = self.wait(self._read_position(sequence, sequence_counter(source)))
            known = self._positions[sequence.oid] = _KnownPosition(position, moves)
        return known.position

    def forget_outdated_rows(self, relation: SystemRelation) -> None:
        """Drop the cached rows of a view that shows positions, if the statement has moved a sequence since."""
        statement = self._state.statement
        moves = statement.sequence_changes, sum(statement.setval_calls.values()), *self._state.session.drawn.values()
        if moves != self._moves:
            self._moves = moves
            self.statement_tables.pop((relation.oid, Lifetime.STATEMENT), None)

    def created_databases(self) -> dict[str, int]:
        """Return the ids of the databases other than the default one, by name."""
        return self._once(created_databases, self._state.transaction)

    def database_size(self, database_id: int) -> int | None:
        """Return the size of one of the `databases`, or None if the user may not measure it."""
        return self._once(self._measure_database, database_id)

    def character_type(self, database: str) -> str:
        """Return the LC_CTYPE that one of the `databases` was created with."""
        return "C" if database in self._once(self._read_with_c_ctype) else "C.UTF-8"

    def database_record(self, database: str) -> Record | None:
        """Return the owner and the grants of one of the `databases`, or None if it is not managed."""
        stored = self._once(self._read_database_records)[self.created_databases().get(database, 0)]
        return None if stored is None else decode_record(stored)

    def database_settings(self, database_id: int) -> tuple[tuple[str, str], ...]:
        """Return the names and values that ALTER DATABASE has set. A limited user sees those of its own database."""
        if self.roles.access.is_limited and database_id != self.backend.database_id:
            return ()
        return self._once(read_database_settings, self._state.transaction, database_id)

    def access(self) -> Access:
        """Return the session's rights."""
        return access_under(rules_of(self._state), self.cache().records, self._state)

    def ranges(self) -> tuple[list[RangeStatus], bool]:
        """Return the ranges that hold SQL data, and whether the user may see their sizes and loads."""
        return self._once(self._read_ranges)

    def locks(self) -> list[ShownLock]:
        """Return the locks that are held or awaited in the cluster."""
        return self._once(_list_locks, self._state.session.locker.database)

    def sessions(self) -> dict[int, SessionInfo]:
        """Return the sessions of the cluster that the user may see, by process id."""
        return self._once(self._read_sessions)

    def statements(self) -> StatementList:
        """Return the statistics of the cluster's statements."""
        return self._once(self._read_statements)

    def setting(self, name: str) -> str:
        """Return the value of a setting."""
        return self._state.setting(name)

    def now(self) -> float:
        """Return the time of the transaction in seconds since the Unix epoch."""
        return self._state.environment().transaction_time

    def may_read(self, relation: Relation) -> bool:
        """Return whether the user may read all of a table or a sequence."""
        access = self.roles.access
        if not access.is_limited:
            return True
        record = self.roles.of_relation(relation)
        return access.allows(record, SELECT + USAGE) and not access.hides_rows(record)

    def _read_ranges(self) -> Coro[tuple[list[RangeStatus], bool]]:
        read = partial(ranges_between, self._state.transaction.database, SQL_SPACE, after_prefix(SQL_SPACE))
        if self.backend.is_admin:
            with suppress(PermissionDenied):
                return (yield from read()), True
        return (yield from read(with_figures=False)), False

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

    def _read_section[D: Descriptor](self, kind: sections.Kind[D]) -> Coro[sections.Section[D]]:
        return self._state.catalog.indexed_section(self._state.transaction, kind, system_terms)

    def _read_with_c_ctype(self) -> Coro[set[str]]:
        return databases_with_c_ctype(self._state.transaction, self.created_databases())

    def _read_database_records(self) -> Coro[dict[int, bytes | None]]:
        ids = [0, *self.created_databases().values()]
        keys = [RecordStore(self._state.transaction, each).key(DATABASE) for each in ids]
        stored = yield from self._state.transaction.in_keyspace(SQL_SPACE).get_many(keys)
        return dict(zip(ids, stored, strict=True))

    def _measure_database(self, database_id: int) -> Coro[int | None]:
        access = self.roles.access
        snapshot = self._state.transaction.database.with_keyspace(SQL_SPACE).begin()
        size = None
        with suppress(PermissionDenied):
            record = (yield from RecordStore(snapshot, database_id).get(DATABASE)) or UNMANAGED_DATABASE
            if MONITOR in access.roles or access.in_database(record).owns(record):
                size = (yield from measure_database(snapshot, database_id)).size
        snapshot.rollback()
        return size

    def _read_sessions(self) -> Coro[dict[int, SessionInfo]]:
        session = self._state.session
        gateways = yield from find_gateways(session.locker.database.router)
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

    def _read_sizes(self, relation: Relation) -> Coro[dict[int, Size]]:
        table = relation.source
        rows = yield from estimate_rows(table, self._state.transaction)
        sizes = {relation.oid: (yield from self._sample(table.prefix, rows))}
        for each in relation.indexes:  # The primary index has no entries besides the rows.
            prefix = table.index_prefix(each.source)
            sizes[each.oid] = Size(0, 0) if each.source.is_primary else (yield from self._sample(prefix, rows))
        return sizes

    def _sample(self, prefix: bytes, estimated_rows: int) -> Coro[Size]:
        page = yield from self._state.transaction.peek_page(prefix, prefix_end(prefix), SIZE_SAMPLE_ROWS, False)
        count = len(page.rows)
        rows = count if page.resume_key is None else max(count, estimated_rows)
        return Size(rows, sum(len(key) + len(value) for key, value in page.rows) * rows // max(count, 1))

    def _read_position(self, sequence: Relation, counter: Counter) -> Coro[Position]:
        if self._state.transaction.state.read_only:  # The sequence of a past snapshot may be gone by now.
            position = counter.decode((yield from self._state.transaction.get(counter.key)))
        else:
            yield from self._state.transaction.ensure_start_ts()
            counters, drawn_ahead = self._state.session.counters, self._state.statement.drawn_ahead.get(counter)
            position = yield from counters.position(counter, self._state.transaction.start_ts, drawn_ahead)
        # Releases up to 0.6.0 give unused values back by marking the first of them as the next one. Only in epoch 0 is
        # that certainly not the work of `setval`.
        previous = position.value - counter.increment
        was_given_back = not (position.used or position.epoch) and position.value != counter.first
        if was_given_back and counter.minimum <= previous <= counter.maximum:
            position = Position(position.epoch, previous, True)
        # An AUTOINCREMENT key follows the highest key in the table. In PostgreSQL it follows only the sequence.
        if self.is_dump and sequence.owner is not None and sequence.owner[1].column.autoincrement:
            highest = yield from last_key(sequence.owner[0].source, self._state.transaction)
            if highest >= position.value:
                return Position(position.epoch, highest, True)
        return position


def _list_locks(database: KvDatabase) -> Coro[list[ShownLock]]:
    """Return what pg_locks shows: the locks of rows and tables on the nodes that answer, and the advisory locks."""
    query = ListLocks(SQL_SPACE, SQL_SPACE + MAX_BYTE)
    sends = [Send(node, 0, 0, query, RPC_TIMEOUT_SECONDS) for node in database.router.range_cache.nodes()]
    replies = yield from Gather(tuple(sends))
    listed = dict.fromkeys(lock for reply in replies if type(reply) is LocksListed for lock in reply.locks)
    prefix = kind_prefix(LOCK) + ADVISORY_LOCKS.encode()
    entries = yield from database.with_keyspace(COORDINATION_SPACE).begin().scan_versioned(prefix, after_prefix(prefix))
    return [*(each for lock in listed for each in _storage_locks(lock)), *_advisory_locks(entries, len(prefix))]


def _storage_locks(lock: ListedLock) -> Iterator[ShownLock]:
    key, is_row = lock.key[1:], bool(lock.modes & KEY_MODES)
    storage = storage_prefix_of(key)
    if key == storage + _WRITERS_END:
        yield ShownLock("relation", "row exclusive", process_id_of(lock.party), lock.is_granted, storage)
        return
    held = [bit for bit in sorted(_MODE_NAMES) if lock.modes & bit] if key != storage + _TABLE_MARK_END else []
    for bit in held[-1:] if is_row else held:
        yield ShownLock(lock_kind(lock.modes), _MODE_NAMES[bit], process_id_of(lock.party), lock.is_granted, storage)


def _advisory_locks(entries: list[tuple[bytes, bytes, int]], prefix_length: int) -> Iterator[ShownLock]:
    """Yield a lock for each entry. One is granted unless an older entry of the same name excludes it."""
    older: dict[bytes, list[bytes]] = {}
    for key, stored, _ in sorted(entries, key=lambda each: each[2]):
        name, sharing = key[prefix_length:].partition(NAME_END)[0], Sharing.decode(stored[ENTRY_HEADER.size :])
        is_granted = not any(map(sharing.is_excluded_by, older.setdefault(name, [])))
        older[name].append(stored[ENTRY_HEADER.size :])
        database, _, numbers = name.rpartition(b"/")
        if _ADVISORY_NAME.fullmatch(name):
            mode, identity = "share" if sharing.is_shared else "exclusive", tuple(map(int, numbers.split(b",")))
            yield ShownLock(
                "advisory", mode, process_id_of(sharing.party), is_granted, b"", int(database or 0), identity
            )
