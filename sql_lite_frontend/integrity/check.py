"""The entry point of the check, and its passes over a table."""

from collections.abc import Mapping

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.executor.references.links import Link
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.integrity.duplicates import DuplicateSearch, can_store_duplicates
from argosy.sql.integrity.indexes import IndexComparison
from argosy.sql.integrity.reader import Progress, TableReader
from argosy.sql.integrity.report import Damage, OutdatedIndex, Report, TableFindings, Unchecked
from argosy.sql.integrity.rows import find_orphans, row_rules
from argosy.sql.planner.stored.host_data import Validity, validity_of
from argosy.sql.storage.catalog import Table, all_tables
from argosy.sql.storage.databases import DEFAULT_NAMES, created_databases, keyspace_of
from argosy.sql.storage.index_entries import tuple_getter
from argosy.sql.storage.key_encoding import dropped_key, table_prefix
from argosy.sql.storage.row_decoder import KeyValues
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Unavailable


def _ignore_progress(stage: str, rows: int) -> Coro[None]:
    yield from ()


def check_databases(database: KvDatabase, workspace: Workspace, progress: Progress = _ignore_progress) -> Coro[Report]:
    """Check the tables of all databases in one new snapshot. Raises Unavailable, or Aborted if that gets too old."""
    database = database.with_keyspace(SQL_SPACE)
    snapshot = yield from database.snapshot()
    read_ts = snapshot.start_ts
    keyspaces = {DEFAULT_NAMES[0]: database.keyspace}
    for name, database_id in (yield from created_databases(database.read_at(read_ts))).items():
        keyspaces[name] = keyspace_of(database_id)
    check = SqlCheck(workspace, progress)
    for name, keyspace in keyspaces.items():
        database.keyspace = keyspace
        yield from check.check_database(database.read_at(read_ts, part_of=snapshot), name)
    snapshot.rollback()
    return check.report


class SqlCheck:
    """A check of any number of databases, whose findings collect in `report`."""

    def __init__(self, workspace: Workspace, progress: Progress = _ignore_progress) -> None:
        self.report = Report()
        self._workspace = workspace
        self._progress = progress
        self._storage = _StorageCheck()

    def check_database(self, snapshot: KvTransaction, database: str = DEFAULT_NAMES[0]) -> Coro[None]:
        """Check the tables in the keyspace of a snapshot."""
        tables = {each.name: each for each in (yield from all_tables(snapshot))}
        for number, table in enumerate(tables.values(), 1):
            name = quote_unless_plain(table.name)
            label = f"database {database}, table {name} ({number} of {len(tables)})"
            reader = TableReader(table, snapshot, self._labelled_progress(label))
            findings = TableFindings(self.report, database, table)
            yield from self._storage.check_table(database, table, snapshot, findings)
            for index in table.indexes:
                if (state := validity_of(table, index)) is not Validity.READY:
                    command = "ANALYZE" if state is Validity.UNCHECKED else "REINDEX TABLE"
                    advice = f"Run {command} {name}."
                    self.report.outdated.append(OutdatedIndex(database, name, index.name, state.value, advice))
            try:
                yield from self._check_table(table, tables, reader, findings)
            except SqlError as error:
                problem = "; ".join(filter(None, (error.message, error.hint)))
                self.report.unchecked.append(Unchecked(database, name, problem))
            except Unavailable as error:
                self.report.unchecked.append(Unchecked(database, name, str(error)))
        self.report.databases += 1

    def _labelled_progress(self, label: str) -> Progress:
        return lambda stage, rows: self._progress(f"{label}, {stage}", rows)

    def _check_table(
        self, table: Table, tables: Mapping[str, Table], reader: TableReader, findings: TableFindings
    ) -> Coro[None]:
        rules = row_rules(table, reader.table)
        links = [Link(table, each, tables.get(each.parent)) for each in table.foreign_keys if each.validated]
        comparisons = [IndexComparison(reader, each, findings) for each in table.indexes]
        primary_key_of = tuple_getter(table.primary_key)

        def visit(pairs: KeyValues) -> Coro[None]:
            rows = reader.decode(pairs)
            for (key, _), row in zip(pairs, rows, strict=True):
                if key != table.row_key(primary_key_of(row)):
                    findings.add_row(Damage.MISPLACED_ROW, table.primary_key_constraint, row)
                for rule in rules:
                    if damage := rule.damage_of(row):
                        findings.add_row(damage, rule.name, row)
            for link in links:
                for row in (yield from find_orphans(link, rows, reader.snapshot)):
                    findings.add_row(Damage.FOREIGN_KEY, link.key.name, row)
            for comparison in comparisons:
                yield from comparison.find_missing(rows)

        self.report.rows += yield from reader.scan("rows", table.prefix, visit)
        for comparison in comparisons:
            yield from comparison.find_stray()
        # Of two rows with the same key in a unique index, one must lack its entry.
        incomplete = [each.index for each in comparisons if each.lacks_entries]
        for index in (table.primary_index, *table.indexes):
            is_unique = index.declared_unique and not index.building
            if is_unique and (index in incomplete or can_store_duplicates(table, index)):
                yield from DuplicateSearch(reader, index, findings, self._workspace).run()
        self.report.tables += 1
        self.report.indexes += len(comparisons)


class _StorageCheck:
    """The search for storage that has two owners, or that is in use although it is marked as dropped.

    It covers all databases, and remembers the first owner of each key prefix.
    """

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
