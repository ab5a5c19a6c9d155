"""The cluster setting `--postgres-defaults`. It is a key of SQL's catalog, which clients of older releases ignore."""

from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import POSTGRES_DEFAULTS, SQL_SPACE
from argosy.txn.client.cluster_version import fetch_cluster_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import LOCKS_VERSION
from argosy.txn.protocol.errors import ClusterTooOld

_KEY = POSTGRES_DEFAULTS.removeprefix(SQL_SPACE)


def has_postgres_defaults(database: KvDatabase) -> Coro[bool]:
    """Return whether the setting is on. Raises Unavailable."""
    return (yield from database.with_keyspace(SQL_SPACE).get(_KEY)) is not None


def set_postgres_defaults(database: KvDatabase, enabled: bool) -> Coro[None]:
    """Turn the setting on or off for later logins. Raises ClusterTooOld, and otherwise like `KvDatabase.run`."""
    if enabled and (version := (yield from fetch_cluster_version(database))) < LOCKS_VERSION:
        raise ClusterTooOld(
            f"--postgres-defaults needs cluster version {LOCKS_VERSION}, but the cluster version is {version}; "
            "upgrade all nodes, and run `argosy upgrade finalize`"
        )
    yield from database.with_keyspace(SQL_SPACE).run(partial(_write, enabled))


def _write(enabled: bool, transaction: KvTransaction) -> Coro[None]:
    if ((yield from transaction.get(_KEY)) is not None) != enabled:
        transaction.write_many({_KEY: b"" if enabled else None})
