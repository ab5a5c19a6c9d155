"""CREATE DATABASE and DROP DATABASE, each of which is a transaction of its own, and database names in statements."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.backend import Backend
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser.pg_query.script import PostgresStatement
from argosy.sql.parser.utility.postgres_ast import CreateDatabase, DropDatabase
from argosy.sql.session.loading import schema_context
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.versions import require_postgres_version
from argosy.sql.storage.databases import (
    DEFAULT_NAMES,
    RESERVED_NAMES,
    create_database,
    created_databases,
    drop_database,
    missing_database,
)


def change_databases(
    statement: CreateDatabase | DropDatabase, engine: EngineResources, state: TransactionState
) -> Coro[None]:
    """Create or drop a database. Raises SqlError."""
    yield from require_postgres_version(engine)
    name = statement.name
    if isinstance(statement, CreateDatabase):
        yield from create_database(name, statement.template, schema_context(state, engine).loading, engine.rng)
    elif name in RESERVED_NAMES:
        raise SqlError("42809", f'cannot drop "{name}", which is a name of the default database')
    elif (yield from created_databases(state.transaction)).get(name) == engine.database_id:
        raise SqlError("55006", "cannot drop the currently open database")
    elif (yield from drop_database(name, state.transaction)):
        state.schedule(needs_cleanup=True)
    elif statement.if_exists:
        state.session.notify(f'database "{name}" does not exist, skipping')
    else:
        raise missing_database(name)


def require_own_database(statement: PostgresStatement, backend: Backend) -> None:
    """Raise 0A000 if the statement names a table of another database."""
    for name in statement.databases:
        if name != backend.database and (backend.database_id or name not in DEFAULT_NAMES):
            raise SqlError("0A000", f'cross-database references are not implemented: "{name}"')
