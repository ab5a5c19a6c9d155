"""A DB-API 2.0 (PEP 249) driver for Argosy's SQL.

    from contextlib import closing

    from argosy import dbapi

    with closing(dbapi.connect("dir")) as connection:                 # an embedded node
        with connection:                                              # commits, or rolls back on an exception
            connection.execute("INSERT INTO fruit VALUES (?, ?)", ("apple", 1.5))
        for name, price in connection.execute("SELECT name, price FROM fruit WHERE price < :most", {"most": 2}):
            ...

    dbapi.connect("10.0.0.1:4480,10.0.0.2:4480", tls_dir="tls")       # a client of a cluster

`connect_async` gives a connection for asyncio and trio, with the same methods.
`docs/reference/sql-statements.md#the-two-dialects` describes the SQL dialect and its types.

Transactions
------------
`autocommit` works as in sqlite3 since Python 3.12:

- False (the default, as PEP 249 requires): the first statement begins a transaction, even a SELECT or CREATE TABLE. The
  transaction reads one snapshot until `commit` or `rollback`, so end it after reading too. A failed statement changes
  nothing and the transaction continues, except that `Aborted` and `Unavailable` require a `rollback`.
- True: each statement is its own transaction, and an aborted write is retried automatically. BEGIN starts a
  multi-statement transaction. CREATE INDEX on a large table needs this mode, because it takes several transactions.

`commit` and `rollback` do nothing if no transaction is open. While a transaction that created or dropped a table or
index is committing, the statements of all clients wait, so commit a new table before loading many rows into it.

A cursor fetches rows as they are read. They outlive a commit, and a rollback unless the transaction wrote before the
query. Until the commit, neither later writes nor a rollback to a savepoint change them.

Errors
------
Every error is an `argosy.ArgosyError`. It has a `sqlstate`, and a `position` and a `hint` if they are known.

    Aborted             40001   Nothing was written. Roll back and retry the transaction.
    Unavailable         08xxx   The cluster did not respond, and nothing was written. Roll back and retry later.
    OutcomeUnknown      40003   The transaction may have committed. Check before retrying.
    OperationalError    58000   The embedded node has stopped. Reconnect, and check what was committed.

Threads and processes
---------------------
`threadsafety` is 2: connections and cursors may move between threads, and concurrent calls on one connection run one
after the other. A connection has one transaction, so threads that need their own transactions need their own
connections. The connections of a process to one directory share its node, which stops when the last of them closes.
With `shared=True`, several processes can use the directory.

A connection that is inherited through `fork` reconnects if it is a client of a cluster or of a shared directory. Its
open transaction and its unread rows stay with the parent, and raise `InternalError` in the child.

Limitations
-----------
- The optional `callproc` and `nextset` are not provided. Neither are sqlite3's adapters.
- pandas timestamps lose their nanoseconds.
- One `executemany` call is one transaction, and is subject to the transaction size limits.

Modules
-------
- `aio/`: `AsyncConnection` and `AsyncCursor`.
- `base`: the parts that the sync and the async classes share.
- `connection`: `Connection` and `Cursor`.
- `directories`: the data directories that connections have open.
- `errors`: the exception classes, and the mapping from SQLSTATE codes to them.
- `habits`: the parts of sqlite3's interface that go beyond PEP 249.
- `lock`: the lock that serializes calls from threads, signal handlers and finalizers.
- `memory`: an in-memory database that the connections of a pool share.
- `type_objects`: type objects and constructors.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack
from functools import partial
from os import PathLike
from weakref import WeakValueDictionary

import argosy
from argosy.dbapi.errors import (
    Aborted,
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    OutcomeUnknown,
    ProgrammingError,
    Unavailable,
    Warning,
    translate_connect_error,
)
from argosy.node.base.imports import import_tree
lazy from argosy.api.asynchronous import AsyncDatabase
lazy from argosy.api.sync import Database
lazy from argosy.dbapi import directories
lazy from argosy.dbapi.aio import databases
lazy from argosy.dbapi.aio.connection import AsyncConnection, AsyncCursor, PendingConnection
lazy from argosy.dbapi.base import ConnectionBase
lazy from argosy.dbapi.connection import Connection, Cursor
lazy from argosy.dbapi.habits import Row, check_isolation_level
lazy from argosy.dbapi.type_objects import (
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    Date,
    DateFromTicks,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
)
lazy from argosy.node.base.clock import Clock, Duration
lazy from argosy.node.base.errors import ArgosyError
lazy from argosy.runtime.entry import MEMORY_PATH, ReadMode, check_timeout, is_address, is_nearest
lazy from argosy.runtime.handles.handle import DatabaseHandle
lazy from argosy.runtime.sql_target import DialectName, SqlTarget
lazy from argosy.sql.session.session import SqlEngine
lazy from argosy.sql.session.sources import simulated_sources
lazy from argosy.txn.client.database import KvDatabase
lazy from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS

import_tree("argosy.dbapi.connection")

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Aborted",
    "AsyncConnection",
    "AsyncCursor",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "OutcomeUnknown",
    "ProgrammingError",
    "Row",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Unavailable",
    "Warning",
    "apilevel",
    "connect",
    "connect_async",
    "paramstyle",
    "threadsafety",
]

apilevel = "2.0"
threadsafety = 2
paramstyle = "qmark"  # `:name` parameters with a mapping also work.

URL_PREFIX = "argosy://"
# The keys hold the id of a router, which its engine keeps alive.
_engines: WeakValueDictionary[tuple[int, SqlTarget, bool, float], SqlEngine] = WeakValueDictionary()


def connect(
    dsn: str | PathLike[str] | Sequence[str] | Database,
    *,
    autocommit: bool = False,
    tls_dir: str | PathLike[str] | None = None,
    reads: ReadMode = "leader",
    shared: bool = False,
    timeout: Duration | None = None,
    database: str = "argosy",
    dialect: DialectName = "argosy",
    read_only: bool = False,
    isolation_level: str | None = "",
    check_same_thread: bool = False,
) -> Connection:
    """Open a connection. Call its `close` method when done. `dsn` is one of these:

    - The path of a data directory, which is opened as an embedded node unless another connection of this process has
      it open. If the name contains a colon, include a slash, as in `./a:b`.
    - `":memory:"`, for an empty database that only this connection can use and that is discarded when it closes.
    - The `host:port` addresses of one or more cluster nodes, in a list or separated by commas, with an optional
      `argosy://` prefix.
    - A database from `argosy.open` or `argosy.connect`. Closing the connection leaves that database open.

    `database` names one that CREATE DATABASE has made. With `dialect="postgres"`, statements are those of a PostgreSQL
    connection, and their parameters are `$1`, `$2` and so on.

    `shared` and `read_only` are as in `argosy.open`, and `tls_dir`, `reads` and `timeout` as in `argosy.connect`. A
    database passed as `dsn` gives the default `timeout`. Raises `OperationalError` if the connection fails.
    sqlite3's `check_same_thread` has no effect, because any thread may use a connection.
    """
    del check_same_thread
    target = SqlTarget(database, dialect)
    check_isolation_level(isolation_level)
    nearest = is_nearest(reads)
    seconds = OPERATION_TIMEOUT_SECONDS if timeout is None else check_timeout(timeout)
    _check_options(dsn, tls_dir, shared, Database)
    with ExitStack() as stack:
        try:
            if isinstance(dsn, Database):
                seconds = dsn._core.timeout if timeout is None else seconds
            opened = (
                dsn if isinstance(dsn, Database) else _open_database(dsn, tls_dir, shared, read_only, seconds, stack)
            )
            if target.needs_lookup:
                target = opened.runner.run(target.resolve(opened._core))
            make_engine = partial(_new_engine if opened is dsn else _shared_engine, target, nearest, seconds)
            connection = Connection(opened, make_engine, stack.pop_all().close, autocommit, target)
            return _configured(connection, read_only, isolation_level)
        except (ArgosyError, OSError) as error:
            raise translate_connect_error(error) from error


def connect_async(
    dsn: str | PathLike[str] | Sequence[str] | AsyncDatabase,
    *,
    autocommit: bool = False,
    tls_dir: str | PathLike[str] | None = None,
    reads: ReadMode = "leader",
    shared: bool = False,
    timeout: Duration | None = None,
    database: str = "argosy",
    dialect: DialectName = "argosy",
    read_only: bool = False,
    isolation_level: str | None = "",
    check_same_thread: bool = False,
) -> PendingConnection:
    """Open a connection for asyncio or trio. The arguments are those of `connect`, with an `AsyncDatabase`.

    Await the result and call the connection's `close` when done, or write `async with connect_async(...) as
    connection:`, which commits or rolls back, and then closes it.
    """
    del check_same_thread
    target = SqlTarget(database, dialect)
    check_isolation_level(isolation_level)
    nearest = is_nearest(reads)
    seconds = OPERATION_TIMEOUT_SECONDS if timeout is None else check_timeout(timeout)
    _check_options(dsn, tls_dir, shared, AsyncDatabase)

    async def open_connection() -> AsyncConnection:
        if isinstance(dsn, AsyncDatabase):
            return await _async_connection(
                dsn, None, target, nearest, dsn._core.timeout if timeout is None else seconds, autocommit
            )
        if not isinstance(dsn, (str, PathLike)) or is_address(dsn):
            owner = databases.SharedDatabase()
            open_database = partial(argosy.connect, _seeds(dsn), tls_dir=tls_dir, timeout=seconds)
        else:
            owner = databases.SharedDatabase() if dsn in (MEMORY_PATH, "") else databases.directory(dsn)
            open_database = _opener(dsn, shared, read_only, seconds)
        try:
            opened = await owner.join(open_database, shared)
        except (ArgosyError, OSError) as error:
            raise translate_connect_error(error) from error
        try:
            _require_access(opened._core, read_only)
            return await _async_connection(opened, owner, target, nearest, seconds, autocommit)
        except BaseException:
            await owner.leave()
            raise

    return PendingConnection(_configured_async(open_connection, read_only, isolation_level))


async def _configured_async(
    open_connection: Callable[[], Awaitable[AsyncConnection]], read_only: bool, isolation_level: str | None
) -> AsyncConnection:
    return _configured(await open_connection(), read_only, isolation_level)


def _configured[C: ConnectionBase](connection: C, read_only: bool, isolation_level: str | None) -> C:
    if read_only:
        connection.read_only = True
    if isolation_level != "":
        connection.isolation_level = isolation_level
    return connection


def _opener(path: str | PathLike[str], shared: bool, read_only: bool, timeout: float) -> partial[DatabaseHandle]:
    """Return the function that opens a directory. The node of a shared one must write for other processes."""
    keeps_files = read_only and not shared and path != MEMORY_PATH
    return partial(argosy.open, path, shared=shared, read_only=keeps_files, timeout=timeout)


def _require_access(core: KvDatabase, read_only: bool) -> None:
    if core.context.read_only_ts and not read_only:
        message = "another connection of this process has opened the directory read-only"
        raise OperationalError(message, "08001", hint="close it, or open the connection that writes first")


async def _async_connection(
    database: AsyncDatabase,
    owner: databases.SharedDatabase | None,
    target: SqlTarget,
    nearest: bool,
    seconds: float,
    autocommit: bool,
) -> AsyncConnection:
    if target.needs_lookup:
        try:
            target = await database._runner.run(target.resolve(database._core))
        except ArgosyError as error:
            raise translate_connect_error(error) from error
    engine = _shared_engine(target, nearest, seconds, database._core)
    if database._core.context.is_simulated:
        engine.sources = simulated_sources(database._core.router)
    return AsyncConnection(database, engine, owner, autocommit, target)


def _new_engine(target: SqlTarget, nearest: bool, timeout: float, core: KvDatabase) -> SqlEngine:
    engine = target.new_engine(core, nearest, core.context.clock if core.context.is_simulated else Clock().now)
    engine.database.timeout = timeout
    return engine


def _shared_engine(target: SqlTarget, nearest: bool, timeout: float, core: KvDatabase) -> SqlEngine:
    """Return the engine of another connection with the same router and options, or else a new one.

    An engine caches statements and plans. Without them, a connection for one request takes ten times as long.
    """
    key = id(core.router), target, nearest, timeout
    return _engines.get(key) or _engines.setdefault(key, _new_engine(target, nearest, timeout, core))


def _check_options(dsn: object, tls_dir: str | PathLike[str] | None, shared: bool, kind: type) -> None:
    """Raise an error for a `dsn` of the wrong type, or for an option that does not apply to it."""
    if not isinstance(dsn, (str, PathLike, Sequence, kind)) or isinstance(dsn, bytes):
        raise TypeError(
            f"dsn must be a directory path, addresses or an argosy.{kind.__name__}, not {type(dsn).__name__}; "
            "dbapi.connect takes a database from `with`, and dbapi.connect_async one from `async with`"
        )
    is_local = isinstance(dsn, (str, PathLike)) and not is_address(dsn)
    if tls_dir is not None and is_local:
        raise InterfaceError(
            f"tls_dir applies only to cluster addresses, but {str(dsn)!r} is a data directory; omit tls_dir", "08001"
        )
    if shared and (dsn == MEMORY_PATH or not is_local):
        raise InterfaceError(f"shared=True applies only to a data directory, not to {dsn!r}; omit it", "08001")


def _open_database(
    dsn: str | PathLike[str] | Sequence[str],
    tls_dir: str | PathLike[str] | None,
    shared: bool,
    read_only: bool,
    timeout: float,
    stack: ExitStack,
) -> Database:
    """Return the database that `dsn` names. It stays open until `stack` is closed."""
    if not isinstance(dsn, (str, PathLike)) or is_address(dsn):
        return stack.enter_context(argosy.connect(_seeds(dsn), tls_dir=tls_dir, timeout=timeout))
    open_database = _opener(dsn, shared, read_only, timeout)
    if dsn in (MEMORY_PATH, ""):  # The empty path is an error, although its real path is the current directory.
        return stack.enter_context(open_database())
    database = directories.acquire(dsn, shared, open_database, stack)
    _require_access(database._core, read_only)
    return database


def _seeds(dsn: str | PathLike[str] | Sequence[str]) -> list[str]:
    addresses = dsn if isinstance(dsn, Sequence) and not isinstance(dsn, str) else [dsn]
    return [str(each).removeprefix(URL_PREFIX) for each in addresses]
