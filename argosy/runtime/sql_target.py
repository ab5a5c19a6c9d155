"""The SQL database and the dialect that the shell or a DB-API connection has chosen.

PostgreSQL's dialect is imported late, because it needs an optional dependency and takes long to load.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from importlib.util import find_spec
from typing import Literal, get_args

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.runtime.sql_workspace import system_workspace
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.databases import (
    DEFAULT_DATABASE_ID,
    DEFAULT_NAMES,
    keyspace_of,
    resolve_database,
)
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR, LoginSettings, read_login_settings
from argosy.txn.client.database import KvDatabase
lazy from argosy.sql.postgres.direct import DirectSession
lazy from argosy.sql.postgres.engine import PostgresEngine

DialectName = Literal["argosy", "postgres"]


@dataclass(frozen=True, slots=True)
class SqlTarget:
    """A database and a dialect. `resolve` fills in the other fields."""

    database: str
    dialect: DialectName
    database_id: int = DEFAULT_DATABASE_ID
    login: LoginSettings = RELEASED_BEHAVIOR

    def __post_init__(self) -> None:
        if not isinstance(self.database, str):
            raise TypeError(f"database must be the name of a SQL database, not {type(self.database).__name__}")
        if self.dialect not in get_args(DialectName):
            raise ValueError(f"dialect must be 'argosy' or 'postgres', not {self.dialect!r}")
        if self.dialect == "postgres" and find_spec("pgparse") is None:
            raise ImportError(
                "this dialect needs the `postgres` extra: run pip install '.[postgres]' in a clone of Argosy"
            )

    @property
    def needs_lookup(self) -> bool:
        """Whether `resolve` has anything to do."""
        return self.dialect == "postgres" or self.database != DEFAULT_NAMES[0]

    def resolve(self, core: KvDatabase) -> Coro["SqlTarget"]:
        """Return a copy with the database's id and settings. Raises 3D000 for any name that does not exist."""
        sql = core.with_keyspace(SQL_SPACE)
        database_id = yield from resolve_database(sql, self.database)
        if database_id != DEFAULT_DATABASE_ID:
            sql.keyspace = keyspace_of(database_id)
        login = (yield from read_login_settings(sql)) if self.dialect == "postgres" else self.login
        return replace(self, database_id=database_id, login=login)

    def new_engine(self, core: KvDatabase, nearest: bool, now: Callable[[], float] | None) -> SqlEngine:
        """Return an engine for this database and dialect."""
        engine: SqlEngine
        if self.dialect == "postgres":
            engine = PostgresEngine(core.router, self.database_id, nearest, now)
        else:
            engine = SqlEngine(core.router, nearest, now, self.database_id)
        engine.database.context = core.context  # Advisory locks and key-value calls use the client's leases.
        engine.workspace = system_workspace()
        return engine

    def postgres_session(self, engine: SqlEngine, for_display: bool = False) -> "DirectSession | None":
        """Return a new session of an engine from `new_engine`, or None if the dialect is Argosy's."""
        if self.dialect != "postgres":
            return None
        assert isinstance(engine, PostgresEngine), "the engine was made for another dialect"
        return DirectSession(engine, self.database, self.login, for_display)


DEFAULT_TARGET = SqlTarget(database="argosy", dialect="argosy")
