"""The dialect's capabilities, URLs, connections, isolation levels and cursors."""

import sys
from collections.abc import Callable, Sequence
from importlib import import_module
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from sqlalchemy import URL, Engine, Index, event, exc, util
from sqlalchemy.engine.cursor import FullyBufferedCursorFetchStrategy
from sqlalchemy.engine.default import DefaultExecutionContext
from sqlalchemy.engine.interfaces import ExecuteStyle
from sqlalchemy.sql.compiler import InsertmanyvaluesSentinelOpts

import argosy
from argosy import dbapi
from argosy.api.joining import ADAPTERS
from argosy.dbapi.memory import SharedMemory
from argosy.runtime.entry import MEMORY_PATH
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sqlalchemy.compiler import ArgosyCompiler, ArgosyIdentifierPreparer
from argosy.sqlalchemy.conversions import IMPLEMENTATIONS
from argosy.sqlalchemy.ddl import ArgosyDDLCompiler, ArgosyTypeCompiler
from argosy.sqlalchemy.joining import adapt
from argosy.sqlalchemy.reflection import ReflectingDialect

ISOLATION_LEVELS = ("SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED", "READ UNCOMMITTED", "AUTOCOMMIT")
# The connection is closed, or its embedded node has stopped. A client of a cluster reconnects by itself after 08006.
DISCONNECT_STATES = ("08003", "58000")
ADAPTERS.append(adapt)

DEFAULT_PORT = 4480
_URL_OPTIONS: dict[str, Callable[[str], object]] = {
    "autocommit": util.asbool,
    "reads": str,
    "shared": util.asbool,
    "timeout": float,
    "tls_dir": lambda text: Path(text).absolute(),
}


class StreamingCursor(dbapi.Cursor):
    """The cursor of a statement with `stream_results` or `yield_per`, whose rows are fetched as they are read."""


class ArgosyExecutionContext(DefaultExecutionContext):
    """The state of one execution."""

    def create_server_side_cursor(self) -> Any:
        """Return a cursor whose rows `post_exec` leaves unread."""
        cursor: Any = self._dbapi_connection.cursor()
        return cursor if self.dialect.is_async else StreamingCursor(cursor.connection)

    def pre_exec(self) -> None:
        """Replace the literals in the conflict target of a cached statement with those of this execution."""
        compiled: Any = self.compiled
        if cached := getattr(compiled, "literal_conflict_target", ""):
            statement: Any = self.invoked_statement
            current = ArgosyCompiler(self.dialect, None).index_target(statement._post_values_clause)
            self.statement = self.statement.replace(f"ON CONFLICT {cached} DO", f"ON CONFLICT {current} DO")

    def post_exec(self) -> None:
        """Keep the row count of a write, which a closed cursor forgets, or fetch all rows of a query.

        Programs expect to commit or write while they read a result, as they can with other drivers.
        """
        cursor = self.cursor
        if cursor.rowcount >= 0:
            if self.execute_style is not ExecuteStyle.INSERTMANYVALUES:  # That has run several statements.
                self._rowcount = cursor.rowcount
        elif not self._is_server_side and (columns := cursor.description):
            self.cursor_fetch_strategy = FullyBufferedCursorFetchStrategy(cursor, columns, cursor.fetchall())

    def fire_sequence(self, sequence: Any, type_: Any) -> Any:
        """Return the next value of a sequence."""
        return self._execute_scalar(f"SELECT {sequence.next_value().compile(dialect=self.dialect)}", type_)


class ArgosyDialect(ReflectingDialect):
    """The dialect of `argosy://` URLs. Each engine has an instance of its own."""

    name = "argosy"
    driver = "dbapi"
    default_paramstyle = "qmark"
    max_identifier_length = NAME_BYTES_MAX

    statement_compiler = ArgosyCompiler
    ddl_compiler = ArgosyDDLCompiler
    type_compiler_cls = ArgosyTypeCompiler
    preparer = ArgosyIdentifierPreparer
    execution_ctx_cls = ArgosyExecutionContext
    colspecs = IMPLEMENTATIONS
    construct_arguments = [(Index, {"where": None, "include": None})]  # noqa: RUF012

    supports_statement_cache = supports_server_side_cursors = True
    supports_schemas = False
    supports_comments = supports_constraint_comments = True
    supports_native_boolean = supports_native_decimal = supports_native_uuid = returns_native_bytes = True
    supports_sequences = sequences_optional = supports_identity_columns = True
    supports_default_values = supports_default_metavalue = supports_multivalues_insert = True
    supports_empty_insert = False

    insert_returning = update_returning = delete_returning = True
    update_returning_multifrom = delete_returning_multifrom = True
    favor_returning_over_lastrowid = True  # An upsert that updates a row has no `lastrowid`.
    use_insertmanyvalues = True
    insertmanyvalues_page_size = 100  # A longer statement is no faster per row, and its cached plans are large.
    insertmanyvalues_implicit_sentinel = InsertmanyvaluesSentinelOpts.ANY_AUTOINCREMENT

    # PostgreSQL's statement compiler reads these two.
    _backslash_escapes = False
    _supports_jsonb_subscripting = False

    def __init__(self, json_serializer: Any = None, json_deserializer: Any = None, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._json_serializer = json_serializer
        self._json_deserializer = json_deserializer
        self._memory = SharedMemory()
        self._levels: WeakKeyDictionary[dbapi.Connection, str] = WeakKeyDictionary()
        if "alembic" in sys.modules:  # Importing Alembic would slow down the start of programs that do not use it.
            import_module("argosy.sqlalchemy.migrations")

    @classmethod
    def import_dbapi(cls) -> Any:
        """Return the driver's module."""
        return dbapi

    @classmethod
    def get_async_dialect_cls(cls, url: URL) -> Any:
        """Return the dialect that `create_async_engine` uses."""
        return import_module("argosy.sqlalchemy.asynchronous").AsyncArgosyDialect

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        """Make `Engine.dispose` discard an in-memory database."""
        event.listen(engine, "engine_disposed", _discard_memory)

    def retrieve_dbapi_version(self, dbapi: Any) -> Any:
        """Return the version of Argosy. SQLAlchemy 2.1 and later ask for it."""
        return util.parse_version_string(argosy.__version__)

    def create_connect_args(self, url: URL) -> Any:
        """Return the arguments of `connect` for a URL."""
        dsn, options = connect_arguments(url)
        return [dsn], options

    def connect(self, *arguments: Any, **options: Any) -> Any:
        """Open a connection. All connections of an engine to `:memory:` share one database.

        `connect_args={"database": db}` takes the place of the URL's path or addresses.
        """
        if "database" in options:
            return dbapi.connect(options.pop("database"), **options)
        if arguments == (MEMORY_PATH,):
            return self._memory.connect(lambda: dbapi.connect(MEMORY_PATH, **options), options.get("autocommit", False))
        return dbapi.connect(*arguments, **options)

    def do_ping(self, dbapi_connection: Any) -> bool:
        """Check a pooled connection, and leave no transaction open whose snapshot the next user would read."""
        try:
            return super().do_ping(dbapi_connection)
        finally:
            dbapi_connection.rollback()

    def is_disconnect(self, e: Exception, connection: Any, cursor: Any) -> bool:
        """Return whether an error means that the pool must replace its connections."""
        return isinstance(e, dbapi.Error) and e.sqlstate in DISCONNECT_STATES

    def get_isolation_level_values(self, dbapi_conn: Any) -> Any:
        """Return the levels that can be named. Transactions are serializable at all of them."""
        return ISOLATION_LEVELS

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        """Return the level that was last named."""
        return "AUTOCOMMIT" if dbapi_connection.autocommit else self._levels.get(dbapi_connection, "SERIALIZABLE")

    def set_isolation_level(self, dbapi_connection: Any, level: str) -> None:
        """Switch autocommit on or off, and remember the level's name."""
        dbapi_connection.autocommit = level == "AUTOCOMMIT"
        self._levels[dbapi_connection] = level

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        """Return whether each statement is its own transaction."""
        return bool(dbapi_conn.autocommit)


def _discard_memory(engine: Any) -> None:
    engine.dialect._memory.release()


def connect_arguments(url: URL) -> tuple[str | Path | list[str], dict[str, Any]]:
    """Return the `dsn` and the keyword arguments that a URL stands for. Raises `ArgumentError`.

    Paths are made absolute, because a pool may connect after the program has changed its working directory.
    """
    if url.username or url.password:
        raise exc.ArgumentError("an argosy URL takes no user name or password; pass a certificate with ?tls_dir=DIR")
    query = dict(url.normalized_query)
    addresses = [address for hosts in query.pop("host", ()) for address in hosts.split(",")]
    if url.host:
        host = f"[{url.host}]" if ":" in url.host else url.host
        addresses.insert(0, f"{host}:{url.port or DEFAULT_PORT}")
    elif url.port:
        raise exc.ArgumentError(f"the URL has a port but no host; write argosy://HOST:{url.port}")
    options = {name: _url_option(name, values) for name, values in query.items()}
    if not addresses:
        return MEMORY_PATH if url.database in (None, "", MEMORY_PATH) else Path(url.database).absolute(), options
    if url.database:
        raise exc.ArgumentError(
            f"the URL has both a host and the path {url.database!r}; write argosy://HOST:PORT for a cluster's "
            "default database, or argosy:///PATH with three slashes for a directory"
        )
    return addresses, options


def _url_option(name: str, values: Sequence[str]) -> object:
    if name not in _URL_OPTIONS:
        raise exc.ArgumentError(f"unknown URL option {name!r}; the options are host, {', '.join(_URL_OPTIONS)}")
    if len(values) > 1:
        raise exc.ArgumentError(f"the URL option {name} is given {len(values)} times; give it once")
    try:
        return _URL_OPTIONS[name](values[0])
    except ValueError:
        expected = "a number of seconds" if name == "timeout" else "true or false"
        raise exc.ArgumentError(f"the URL option {name} must be {expected}, not {values[0]!r}") from None
