"""The database and the stored settings that a login gets."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.runtime.postgres_defaults import set_postgres_defaults
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID, keyspace_of, resolve_database
from argosy.sql.storage.login_settings import LoginSettings, read_login_settings
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, ClusterTooOld, OutcomeUnknown, Unavailable


class Databases:
    """The lookups of one gateway.

    `sets_defaults` means that its node was started with `--postgres-defaults`. The first login may come before the node
    has stored that, so it stores the setting itself. It must not undo a later `argosy rules --no-postgres-defaults`.
    """

    def __init__(self, sets_defaults: bool) -> None:
        self._sets_defaults = sets_defaults

    def find(self, database: KvDatabase, name: str) -> Coro[tuple[int, LoginSettings]]:
        """Return the id and the settings of a database. Raises 3D000, or 57P03 if the cluster cannot tell.

        The reads take no timestamp, so they usually succeed without the placement driver.
        """
        sql = database.with_keyspace(SQL_SPACE)
        try:
            if self._sets_defaults:
                yield from set_postgres_defaults(database, True, only_first=True)
                self._sets_defaults = False
            database_id = yield from resolve_database(sql, name)
            if database_id != DEFAULT_DATABASE_ID:
                sql.keyspace = keyspace_of(database_id)
            return database_id, (yield from read_login_settings(sql))
        except (Aborted, ClusterTooOld, OutcomeUnknown, Unavailable) as error:
            raise SqlError("57P03", f'cannot look up the database "{name}": {error}') from None
