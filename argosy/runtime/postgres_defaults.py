"""The cluster setting `--postgres-defaults`. It is a key of SQL's catalog."""

from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import POSTGRES_DEFAULTS, POSTGRES_DEFAULTS_ON, SQL_SPACE
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

_KEY = POSTGRES_DEFAULTS.removeprefix(SQL_SPACE)
_OFF = b"off"  # It replaces the value for on. A cluster that never had the setting has no such key.


def has_postgres_defaults(database: KvDatabase) -> Coro[bool]:
    """Return whether the setting is on. Raises Unavailable."""
    return (yield from database.with_keyspace(SQL_SPACE).get(_KEY)) == POSTGRES_DEFAULTS_ON


def set_postgres_defaults(database: KvDatabase, enabled: bool, only_first: bool = False) -> Coro[None]:
    """Turn the setting on or off for later logins. With `only_first`, keep it if it has ever been set.

    Raises like `KvDatabase.run`.
    """
    yield from database.with_keyspace(SQL_SPACE).run(partial(_write, enabled, only_first))


def _write(enabled: bool, only_first: bool, transaction: KvTransaction) -> Coro[None]:
    stored = yield from transaction.get(_KEY)
    if (stored == POSTGRES_DEFAULTS_ON) != enabled and (stored is None or not only_first):
        transaction.put(_KEY, POSTGRES_DEFAULTS_ON if enabled else _OFF)
