"""Finding a table by its name or its id, at a timestamp."""

import re

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.system.qualified import is_temporary, sibling_name, stored_name
from argosy.sql.storage.catalog import Schema, Table, all_tables
from argosy.sql.storage.databases import DEFAULT_NAMES, keyspace_of, resolve_database
from argosy.sql.storage.key_owners import KeyOwner, owners_of
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput, BadType

_IDENTIFIER = r'"(?:[^"]|"")+"|[^".]+'
_TABLE_NAME = re.compile(rf"(?:({_IDENTIFIER})\.)?({_IDENTIFIER})")


def parse_table_name(text: object) -> str:
    """Return the stored name for `table` or `schema.table`, with quotes as in SQL. Raises BadInput."""
    if not isinstance(text, str):
        raise BadType(f"the name of a table must be a str, not {type(text).__name__}")
    is_valid = len(text) <= 4 * NAME_BYTES_MAX and text.isprintable() and SEPARATOR not in text
    if not is_valid or (match := _TABLE_NAME.fullmatch(text)) is None:
        raise BadInput(f'{text[:80]!r} is not a table name; write it as in SQL: orders, sales.orders or "Order Lines"')
    schema, name = (each[1:-1].replace('""', '"') if each[:1] == '"' else each.lower() for each in match.groups(""))
    return stored_name("" if schema == "main" else schema, name)  # That is the name of `public` in SQLite.


def sql_database(core: KvDatabase, name: str | None) -> Coro[KvDatabase]:
    """Return a copy of `core` for the keys of the SQL database `name`, or of the default one. Raises BadInput."""
    database = core.with_keyspace(SQL_SPACE)
    if name is None:
        return database
    try:
        database_id = yield from resolve_database(database, name)
    except SqlError:
        raise BadInput(f"database {name[:80]!r} does not exist; omit `database` for the default one") from None
    if database_id:
        database.keyspace = keyspace_of(database_id)
    return database


def table_by_name(snapshot: KvTransaction, name: str) -> Coro[Table | None]:
    """Return the table with a stored name, or else the only one whose name differs from it in case.

    Raises BadInput for a temporary table.
    """
    schema = Schema()
    name = yield from schema.spelling(snapshot, name)
    if is_temporary(name):
        raise BadInput("a temporary table cannot be watched, because only its own session can use it")
    return (yield from schema.table(snapshot, name))


def table_by_id(snapshot: KvTransaction, table_id: int) -> Coro[Table | None]:
    """Return the table with an id, whatever its name is in the snapshot."""
    return next((each for each in (yield from all_tables(snapshot)) if each.id == table_id), None)


def index_by_name(core: KvDatabase, database: str | None, table: str | None, index: str | None) -> Coro[KeyOwner]:
    """Return an index, or without its name the primary index of `table`. Raises BadInput."""
    sql = yield from sql_database(core, database)
    if table is None:
        tables = yield from sql.run(all_tables)
    elif found := (yield from sql.run(lambda snapshot: table_by_name(snapshot, parse_table_name(table)))):
        tables = [found]
    else:
        raise BadInput(f"table {table!r} does not exist; check its name and its database")
    wanted = "" if index is None else parse_table_name(index)
    for each in tables:
        for owner in owners_of(database or DEFAULT_NAMES[0], each):
            if wanted == sibling_name(each.name, owner.source.name) or (table and wanted == owner.source.name):
                return owner
    raise BadInput(f"index {index!r} does not exist; check its name, or select the table for its primary key")
