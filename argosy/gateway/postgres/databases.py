"""The database and the stored settings that a login gets."""

from contextlib import suppress
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.runtime.postgres_defaults import set_postgres_defaults
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID, keyspace_of, missing_database, resolve_database
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR, LoginSettings, read_login_settings
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, ClusterTooOld, OutcomeUnknown, Unavailable

SETTINGS_SECONDS: Final = 2.0  # After this time, a login to the default database takes the settings of the last one.


class Destination(NamedTuple):
    """A database with its settings. `warning` is for the client, or empty."""

    database_id: int
    settings: LoginSettings
    warning: str = ""


class Databases:
    """The lookups of one gateway.

    `sets_defaults` means that its node was started with `--postgres-defaults`. The first login may come before the node
    has stored that, so it stores the setting itself. It must not undo a later `argosy rules --no-postgres-defaults`.
    """

    def __init__(self, sets_defaults: bool) -> None:
        self._sets_defaults = sets_defaults
        self._last_default: LoginSettings | None = None

    def find(self, database: KvDatabase, name: str) -> Coro[Destination]:
        """Return where a login to `name` leads. Raises 3D000, or 57P03 if the cluster cannot tell."""
        try:
            if self._sets_defaults:
                yield from set_postgres_defaults(database, True, only_first=True)
                self._sets_defaults = False
            database_id = yield from resolve_database(database.with_keyspace(SQL_SPACE), name)
            settings = yield from self._settings(database.with_keyspace(SQL_SPACE), database_id or DEFAULT_DATABASE_ID)
        except (Aborted, ClusterTooOld, OutcomeUnknown, Unavailable) as error:
            raise SqlError("57P03", f'cannot look up the database "{name}": {error}') from None
        if settings is None:
            warning = "the cluster is unavailable, so this connection has none of its stored settings"
            return Destination(DEFAULT_DATABASE_ID, RELEASED_BEHAVIOR, warning)
        if database_id is not None:
            return Destination(database_id, settings)
        if settings.postgres_defaults:
            raise missing_database(name)
        warning = (
            f'database "{name}" does not exist, so this connection uses the default database "argosy"; after `argosy '
            "rules --postgres-defaults`, such a login fails"
        )
        return Destination(DEFAULT_DATABASE_ID, settings, warning)

    def _settings(self, sql: KvDatabase, database_id: int) -> Coro[LoginSettings | None]:
        """Read the settings. The default database accepts logins during an outage too."""
        if database_id != DEFAULT_DATABASE_ID:
            sql.keyspace = keyspace_of(database_id)
            return (yield from read_login_settings(sql.begin()))
        sql.timeout = SETTINGS_SECONDS
        with suppress(Unavailable):
            self._last_default = yield from read_login_settings(sql.begin())
        return self._last_default
