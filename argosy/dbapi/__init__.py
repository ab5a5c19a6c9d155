"""A DB-API 2.0 (PEP 249) driver for Argosy's SQL.

    from contextlib import closing

    from argosy import dbapi

    with closing(dbapi.connect("dir")) as connection:                 # an embedded node
        with connection:                                              # commits, or rolls back on an exception
            connection.execute("INSERT INTO fruit VALUES (?, ?)", ("apple", 1.5))
        for name, price in connection.execute("SELECT name, price FROM fruit WHERE price < :most", {"most": 2}):
            ...

    dbapi.connect("10.0.0.1:4480,10.0.0.2:4480", tls_dir="tls")       # a client of a cluster

`docs/sql.md` describes the SQL dialect and its types.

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

A cursor fetches rows as they are read. They are valid until their transaction ends, except that RETURNING rows outlive
it. A cursor may or may not see rows that its own transaction writes while the cursor is being read.

Errors
------
Every error has a `sqlstate`, and a `position` and a `hint` if they are known.

    Aborted             40001   Nothing was written. Roll back and retry the transaction.
    Unavailable         08xxx   The cluster did not respond, and nothing was written. Roll back and retry later.
    OutcomeUnknown      40003   The transaction may have committed. Check before retrying.
    OperationalError    58000   The embedded node has stopped. Reconnect, and check what was committed.

Threads
-------
`threadsafety` is 1: threads may share the module but not a connection. A connection has one transaction, so it rejects
calls from other threads. A data directory can be opened only once. For several connections to it, open it using `with
argosy.open("dir") as db:` and call `dbapi.connect(db)` in each thread.

Limitations
-----------
- There is no async variant, because PEP 249 defines none.
- The optional `callproc`, `nextset` and exception attributes on connections are not provided. Neither are sqlite3's
  `executescript`, row factories and adapters.
- There is no TIME type, so a `Time` parameter is rejected. pandas timestamps lose their nanoseconds.
- `lastrowid` is always None, because rows have no ids.
- One `executemany` call is one transaction, and is subject to the transaction size limits.

Modules
-------
- `connection`: `Connection` and `Cursor`.
- `errors`: the exception classes, and the mapping from SQLSTATE codes to them.
- `types`: type objects and constructors.
"""

from contextlib import AbstractContextManager, ExitStack
from os import PathLike

import argosy
from argosy.api.sync import Database
from argosy.dbapi.connection import Connection, Cursor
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
from argosy.dbapi.types import (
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
from argosy.node.base.clock import Clock
from argosy.node.base.errors import NodeError
from argosy.runtime.entry import ReadMode, is_address, is_nearest
from argosy.sql.session.session import SqlEngine
from argosy.txn.protocol.errors import ArgosyError

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Aborted",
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
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Unavailable",
    "Warning",
    "apilevel",
    "connect",
    "paramstyle",
    "threadsafety",
]

apilevel = "2.0"
threadsafety = 1
paramstyle = "qmark"  # `:name` parameters with a mapping also work.

URL_PREFIX = "argosy://"


def connect(
    dsn: str | PathLike[str] | Database,
    *,
    autocommit: bool = False,
    tls_dir: str | PathLike[str] | None = None,
    reads: ReadMode = "leader",
) -> Connection:
    """Open a connection. Call its `close` method when done.

    `dsn` is one of the following:

    - The path of a data directory, which is opened as an embedded node. If the name contains a colon, include a slash,
      as in `./a:b`.
    - The `host:port` addresses of one or more cluster nodes, separated by commas, with an optional `argosy://` prefix.
    - A database from `argosy.open` or `argosy.connect`. Closing the connection leaves that database open.

    `tls_dir` and `reads` have the same meaning as in `argosy.connect`. Raises `OperationalError` if the connection
    fails.
    """
    nearest = is_nearest(reads)
    with ExitStack() as stack:
        if isinstance(dsn, Database):
            database = dsn
        else:
            try:
                database = stack.enter_context(_open_database(dsn, tls_dir))
            except (ArgosyError, NodeError, OSError) as error:
                raise translate_connect_error(error) from error
        engine = SqlEngine(database.router, nearest, Clock().now)
        on_close = stack.pop_all().close
    return Connection(engine, database.runner, on_close, autocommit)


def _open_database(dsn: str | PathLike[str], tls_dir: str | PathLike[str] | None) -> AbstractContextManager[Database]:
    if isinstance(dsn, str) and is_address(dsn):
        return argosy.connect(dsn.removeprefix(URL_PREFIX), tls_dir=tls_dir)
    if tls_dir is not None:
        raise InterfaceError(
            f"tls_dir applies only to cluster addresses, but {str(dsn)!r} is a data directory; omit tls_dir", "08001"
        )
    return argosy.open(dsn)
