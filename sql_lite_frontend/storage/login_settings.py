"""The stored settings that a PostgreSQL connection reads when it logs in."""

from collections.abc import Container
from typing import NamedTuple

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import POSTGRES_DEFAULTS_ON, SQL_SPACE
from argosy.ranges.base.sql_layout import database_prefix
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.databases import catalog_prefix
from argosy.sql.storage.key_encoding import DATABASE_SETTINGS_KEY, POSTGRES_DEFAULTS_KEY, SIZE_LIMIT_KEY
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.txn.size_limits.enforcement import SizeLimit, decode_limit

DATABASE_SETTINGS_MAX = 50


class LoginSettings(NamedTuple):
    """Whether the cluster has `--postgres-defaults`, and the names and values of ALTER DATABASE ... SET."""

    postgres_defaults: bool
    database_settings: tuple[tuple[str, str], ...] = ()
    size_limit: int = 0


RELEASED_BEHAVIOR = LoginSettings(False)


def read_login_settings(source: KvDatabase | KvTransaction) -> Coro[LoginSettings]:
    """Return the settings for the database of the source's keyspace."""
    switch, settings, limit = yield from source.get_many((POSTGRES_DEFAULTS_KEY, DATABASE_SETTINGS_KEY, SIZE_LIMIT_KEY))
    return LoginSettings(switch == POSTGRES_DEFAULTS_ON, _decode_settings(settings), decode_limit(limit).size)


def _decode_settings(stored: bytes | None) -> tuple[tuple[str, str], ...]:
    return () if stored is None else tuple(map(tuple, decode_plain(stored)))


def _settings_key(database_id: int) -> bytes:
    return (catalog_prefix(database_id) if database_id else b"") + DATABASE_SETTINGS_KEY


def read_database_settings(transaction: KvTransaction, database_id: int) -> Coro[tuple[tuple[str, str], ...]]:
    """Return the names and values of the settings of any database."""
    return _decode_settings((yield from transaction.in_keyspace(SQL_SPACE).get(_settings_key(database_id))))


def change_database_setting(
    transaction: KvTransaction, database_id: int, name: str, value: str | None, kept: Container[str]
) -> Coro[None]:
    """Set one of a database's settings. None resets it, or all but those in `kept` if `name` is empty. Raises 54000."""
    earlier = yield from read_database_settings(transaction, database_id)
    settings = [each for each in earlier if (each[0] != name if name else each[0] in kept)]
    settings += [] if value is None else [(name, value)]
    if len(settings) > DATABASE_SETTINGS_MAX:
        raise SqlError("54000", f"a database can have at most {DATABASE_SETTINGS_MAX} settings")
    stored = encode_plain(tuple(settings)) if settings else None
    transaction.in_keyspace(SQL_SPACE).write_many({_settings_key(database_id): stored})


def change_size_limit(transaction: KvTransaction, database_id: int, size: int) -> None:
    """Set the size limit of a database, or remove it for 0. Raises 22023."""
    if size < 0:
        raise SqlError("22023", "a size limit cannot be negative", hint="use a size such as '10GB', or 0 for no limit")
    stored = encode_plain(tuple(SizeLimit(size))) if size else None
    transaction.in_keyspace(SQL_SPACE).write_many({database_prefix(database_id) + SIZE_LIMIT_KEY: stored})


def require_room(database: KvDatabase) -> Coro[None]:
    """Raise 53100 if a database exceeds its size limit. The nodes would learn of new storage only after its writes."""
    limit = decode_limit((yield from database.get(SIZE_LIMIT_KEY)))
    if limit.is_exceeded:
        raise SqlError("53100", limit.refusal("this database"))
