"""The lookup of the SQL tables that a placement rule covers."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.sql.storage.catalog import Schema, all_tables
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID, DEFAULT_NAMES, created_databases
from argosy.sql.storage.key_encoding import table_prefix
from argosy.sql.watch.lookup import parse_table_name, sql_database
from argosy.txn.client.database import KvDatabase
from argosy.txn.placement.subjects import SqlSubject, sql_name


def find_tables(core: KvDatabase, database: str | None, table: str | None) -> Coro[PlacementRule]:
    """Return a rule without settings for a table or a database. It has no subject if that does not exist."""
    table = None if table is None else parse_table_name(table)
    ids = {DEFAULT_NAMES[0]: DEFAULT_DATABASE_ID} | (yield from core.with_keyspace(SQL_SPACE).run(created_databases))
    if database is None or (database in DEFAULT_NAMES and database not in ids):
        database = DEFAULT_NAMES[0]
    if database in ids:
        sql = yield from sql_database(core, database)
        if table is None:
            prefixes = [table_prefix(each.storage_id) for each in (yield from sql.run(all_tables))]
            return SqlSubject(ids[database]).rule(sql_name(database), prefixes)
        name = yield from sql.run(lambda transaction: Schema().spelling(transaction, table))
        if found := (yield from sql.run(lambda transaction: Schema().table(transaction, name))):
            return SqlSubject(ids[database], found.id).rule(sql_name(database, name), [table_prefix(found.storage_id)])
    return PlacementRule(b"", sql_name(database, table))
