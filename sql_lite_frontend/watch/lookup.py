"""Finding a table by its name or its id, at a timestamp."""

import re

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.system.qualified import is_temporary, stored_name
from argosy.sql.storage.catalog import Schema, Table, all_tables
from argosy.sql.storage.databases import keyspace_of, resolve_database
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
    except SqlError:  # It was dropped.
        database_id = None
    if database_id is None:
        raise BadInput(f"database {name[:80]!r} does not exist; omit `database` for the default one")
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
