"""The limits that a user's SQL role puts on its logins, and on the plans that its engines keep."""

from collections.abc import Collection
from contextlib import suppress

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import TEMPLATE_DATABASE_ID
from argosy.ranges.placement.protocol.access import AccessRules, User
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage.privileges import RecordStore
from argosy.txn.access.privileges import CONNECT, DATABASE, roles_of, version_key
from argosy.txn.activity.client import find_gateways
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, InternalError, Unavailable

VERSIONS_SECONDS = 3.0


def require_connect(database: KvDatabase, rules: AccessRules, user: User, database_id: int, name: str) -> Coro[None]:
    """Raise 42501 if a user may not connect to a database, or 57P03 if the cluster cannot tell."""
    if user.sql is None or user.reads_all_tables or database_id == TEMPLATE_DATABASE_ID:  # A template is empty.
        return
    try:
        record = yield from RecordStore(database.begin(), database_id).get(DATABASE)
    except (Aborted, Unavailable) as error:
        raise SqlError("57P03", f'cannot look up the privileges of database "{name}": {error}') from None
    if record is None or not record.allows(roles_of(rules, user.sql.id, record.owner), CONNECT):
        raise SqlError("42501", f'permission denied for database "{name}"', hint="the user needs the CONNECT privilege")


def connections_allowed(database: KvDatabase, user: User, node: int) -> Coro[int | None]:
    """Return how many connections a user may have on a node, or None for no limit. Silent gateways do not count."""
    if user.sql is None or user.sql.connection_limit < 0 or user.is_admin:
        return None
    elsewhere = 0
    with suppress(Unavailable):
        gateways = yield from find_gateways(database.router)
        sessions, _ = yield from gateways.sessions(normalized=True)
        elsewhere = sum(each.user == user.number and each.node != node for each in sessions)
    return user.sql.connection_limit - elsewhere


def forget_outdated_plans(database: KvDatabase, engines: Collection[PostgresEngine]) -> Coro[None]:
    """Drop the plans of earlier catalog versions, which old snapshots would use despite a REVOKE (rule AC5)."""
    database = database.with_keyspace(SQL_SPACE)
    database.timeout = VERSIONS_SECONDS
    versions: list[bytes | None] = [b""] * len(engines)
    with suppress(Aborted, InternalError, Unavailable):
        versions = yield from database.get_many([version_key(each.database_id) for each in engines])
    for engine, version in zip(engines, versions, strict=True):
        engine.schemas.forget(version)
