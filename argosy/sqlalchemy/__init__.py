"""A SQLAlchemy 2 dialect over `argosy.dbapi`. It needs the `sqlalchemy` extra.

    engine = sqlalchemy.create_engine("argosy:///dir")           # an embedded node
    engine = sqlalchemy.create_engine("argosy://10.0.0.1:4480")  # a client of a cluster

SQLAlchemy finds the dialect through an entry point, so a program needs this package only for `insert`, which has the
ON CONFLICT clauses. `docs/reference/drivers.md#sqlalchemy` describes the URLs, the types and the differences from other
databases.

Modules
-------
- `dialect`: the dialect's capabilities, URLs, connections, isolation levels and cursors.
- `asynchronous`: the dialect of `create_async_engine`.
- `joining`: key-value calls in the transaction of a session or connection.
- `compiler`: the SQL text of names, queries and writes.
- `ddl`: the SQL text of column types and schema changes.
- `conversions`: conversions of parameters, literals and results.
- `reflection`: the inspection methods, which read SHOW CATALOG.
- `migrations`: the implementation that Alembic needs for each dialect.
"""

try:
    from sqlalchemy.dialects.postgresql import JSONB, insert
except ImportError as error:
    raise ImportError(
        "the dialect requires SQLAlchemy 2: run pip install '.[sqlalchemy]' in a clone of Argosy"
    ) from error

from argosy.sqlalchemy.dialect import ArgosyDialect

__all__ = ["JSONB", "ArgosyDialect", "insert"]
