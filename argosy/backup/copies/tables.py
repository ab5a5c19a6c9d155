"""The restore of a table or a database: one schema change, whose commit publishes all rows (rule RC1)."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from argosy.backup.copies.sources import BackupSource, Scan, Source
from argosy.backup.jobs import Job, Progress
from argosy.backup.placement import place_copy, rule_like
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import ArgosyError
from argosy.node.base.spans import Span
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.sql.base.datatypes.builtin.text import NAME_BYTES_MAX
from argosy.sql.base.errors import SEPARATOR, SqlError, shown
from argosy.sql.base.system.qualified import is_temporary
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.session.loading import schema_context
from argosy.sql.statements.restore.database import define_database
from argosy.sql.statements.restore.past_catalog import PastCatalog, RestorePlan, StorageCopy
from argosy.sql.statements.restore.table import define_table, find_table
from argosy.sql.storage.databases import (
    DEFAULT_DATABASE_ID,
    DEFAULT_NAMES,
    is_temporary_key,
    resolve_database,
)
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import (
    CATALOG_TABLE_ID,
    TABLES_PREFIX,
    VERSION_KEY,
    prefix_end,
    row_counter_key,
    table_prefix,
)
from argosy.sql.storage.relocation import relocated
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.sql.watch.lookup import parse_table_name
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import Row
from argosy.txn.placement.subjects import SqlSubject, sql_name
from argosy.txn.protocol.errors import BadInput, BadType

_MISSING = ("42P01", "3D000")  # the SQLSTATEs for a table and a database that the source lacks


class SqlCopy:
    """The restore of `table` within `database`, or without a table that of the database. Raises BadInput."""

    space = SQL_SPACE
    expired = 0

    def __init__(self, table: str | None, database: str | None, to: object) -> None:
        self._table = None if table is None else parse_table_name(table)
        self._database = None if database is None else _checked_name(database)
        self._name = _checked_name(to) if table is None else parse_table_name(to)
        if self._table is not None and is_temporary(self._table):
            raise BadInput("a temporary table cannot be restored")
        for part in self._name.split(SEPARATOR) if self._name != self._table else ():
            _checked_name(part)
        self.load_limits = LoadLimits()
        self.rows = 0
        self.is_missing = False
        self.notes: tuple[str, ...] = ()

    def run(self, core: KvDatabase, source: Source, progress: Progress, approve: Callable[[], None]) -> Job[None]:
        """Create and fill the copy. Raises the errors of the key-value API, with BadInput for those of SQL."""
        engine = None
        try:
            engine = yield self._create_engine(core)
            yield from self._run(engine, source, progress, approve)
        except SqlError as error:
            self.is_missing = engine is not None and error.state in _MISSING
            if isinstance(error.__cause__, ArgosyError):
                raise error.__cause__ from None
            raise BadInput(shown(error.message)) from error

    def has_data(self, source: BackupSource) -> Job[bool]:
        """Return whether the backup has a row of the table, or of any table of the database."""
        catalog = yield from _open_catalog(source)
        try:
            tables: list[Table] = yield self._past_tables(catalog)
        except SqlError:
            return False
        for prefix in sorted(each.prefix for each in tables):
            if (yield from source.has_rows(prefix, prefix_end(prefix))):
                return True
        return False

    def _past_tables(self, catalog: Scan) -> Coro[list[Table]]:
        past = yield from PastCatalog(catalog).of_database(self._database)
        if self._table is not None:
            return [(yield from find_table(past, self._table))]
        rows = yield from past.section(TABLES_PREFIX)
        return [decode_table(value) for key, value in rows if not is_temporary_key(key)]

    def _create_engine(self, core: KvDatabase) -> Coro[PostgresEngine]:
        database_id = DEFAULT_DATABASE_ID
        if self._table is not None and self._database is not None:
            database_id = yield from resolve_database(core.with_keyspace(SQL_SPACE), self._database)
        engine = PostgresEngine(core.router, database_id)
        engine.database.timeout = core.timeout
        engine.load_limits = self.load_limits
        return engine

    def _run(
        self, engine: PostgresEngine, source: Source, progress: Progress, approve: Callable[[], None]
    ) -> Job[None]:
        past = PastCatalog((yield from _open_catalog(source)), engine.database_id)
        # The database of a table may have had another name then. The ids in a backup may be another cluster's.
        if not engine.database_id or source.backup is not None or (yield past.get(VERSION_KEY)) is None:
            past = yield past.of_database(self._database)
        session = engine.session()

        def write(copy: StorageCopy | None, rows: list[Row]) -> Coro[None]:
            return session.within(partial(self._write, copy, rows), writes=True)

        session.begin()
        try:
            plan: RestorePlan = yield session.change_schema(partial(self._define, engine, past))
            if source.cluster_id in (None, engine.database.router.cluster.hex()):  # Others have their own storage ids.
                yield session.within(partial(_carry_splits, plan), writes=True)
            if rules := list(self._copied_rules(source, past.database_id, engine.database_id, plan)):
                yield session.within(_lease_storage, writes=True)
                plan.notes += yield from place_copy(engine.database, rules, progress)
            for copy in sorted(plan.copies, key=lambda each: each.source.storage_id):
                for start, end in _spans(copy.source):
                    yield from source.read(start, end, partial(write, copy))
            yield from source.finish(partial(write, None))
            approve()
            yield session.commit()
        except BaseException as error:
            session.rollback()
            if not isinstance(error, GeneratorExit):
                with suppress(ArgosyError):  # Garbage collection reclaims what this leaves.
                    yield session.clean_up()
            raise
        if not plan.copies:  # No lease has kept the rule of an empty database.
            yield from place_copy(engine.database, rules, progress)
        self.notes = tuple(map(shown, plan.notes))

    def _copied_rules(
        self, source: Source, past_database_id: int, database_id: int, plan: RestorePlan
    ) -> Iterator[PlacementRule]:
        """Yield the rules of the source's database and tables, for their copies."""
        rules = {each.subject: each for each in source.placement_rules}
        new_id = plan.new_database_id
        for table, storage_id in plan.copies:
            if rule := rules.get(SqlSubject(past_database_id, table.id).encoded):
                subject = SqlSubject(new_id, table.id) if new_id else SqlSubject(database_id, storage_id)
                names = (self._name, table.name) if new_id else (self._database or DEFAULT_NAMES[0], self._name)
                yield rule_like(rule, subject.rule(sql_name(*names), [table_prefix(storage_id)]))
        if new_id and (rule := rules.get(SqlSubject(past_database_id).encoded)):
            prefixes = [table_prefix(each.storage_id) for each in plan.copies]
            yield rule_like(rule, SqlSubject(new_id).rule(sql_name(self._name), prefixes))

    def _define(self, engine: PostgresEngine, past: PastCatalog, state: TransactionState) -> Coro[RestorePlan]:
        yield from state.current_schema()
        context = schema_context(state, engine)
        if self._table is None:
            return (yield from define_database(context, past, str(self._database), self._name))
        return (yield from define_table(context, past, self._table, self._name))

    def _write(self, copy: StorageCopy | None, rows: list[Row], state: TransactionState) -> Coro[None]:
        """Write a page of one of the `_spans`. Even an empty page renews the transaction's hold."""
        state.transaction.state.activity.note()
        if copy is not None and rows:
            state.transaction.write_many(relocated(copy.source, copy.storage_id, rows))
            yield from state.transaction.checkpoint()
            if rows[0][0].startswith(copy.source.prefix):
                self.rows += len(rows)


def _open_catalog(source: Source) -> Job[Scan]:
    catalog = table_prefix(CATALOG_TABLE_ID)
    return source.open_catalog(catalog, prefix_end(catalog))


def _carry_splits(plan: RestorePlan, state: TransactionState) -> Coro[None]:
    """Give each copy the kept splits that the storage of its source still has."""
    assert state.transaction.loading is not None, "a copy is a schema change"
    for table, storage_id in plan.copies:
        yield from state.transaction.loading.carry_table_splits(table, replace(table, storage_id=storage_id))


def _lease_storage(state: TransactionState) -> Coro[None]:
    """Take the leases of the copies, without which the cluster would remove their rules (rule RF3)."""
    assert state.transaction.loading is not None, "a copy is a schema change"
    return state.transaction.loading.lease()


def _spans(table: Table) -> list[Span]:
    """Return the spans of a table's key counter, rows and index entries, in order. Dropped indexes lie between them."""
    counter = row_counter_key(table.storage_id)
    prefixes = sorted({table.index_prefix(each) for each in (table.primary_index, *table.indexes)})
    return [(counter, counter + b"\x00"), *((each, prefix_end(each)) for each in prefixes)]


def _checked_name(name: object) -> str:
    if not isinstance(name, str):
        raise BadType(f"the name of a database must be a str, not {type(name).__name__}")
    if not name.isprintable() or not 0 < len(name.encode()) <= NAME_BYTES_MAX:
        raise BadInput(f"{name[:80]!r} is not a valid name; use 1 to {NAME_BYTES_MAX} bytes of printable characters")
    return name
