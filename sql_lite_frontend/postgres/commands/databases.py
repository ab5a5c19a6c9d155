"""CREATE, ALTER and DROP DATABASE, and database names in statements."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.base.settings import SIZE_LIMIT
from argosy.sql.base.system.backend import Backend
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser.pg_query.script import PostgresStatement
from argosy.sql.parser.utility.postgres_ast import AlterDatabase, CreateDatabase, DropDatabase
from argosy.sql.postgres.settings.definitions import (
    ADMIN_ONLY,
    admin_only_warning,
    require_permitted,
    require_settable,
    standard_value,
)
from argosy.sql.session.loading import schema_context
from argosy.sql.session.resources import EngineResources
from argosy.sql.statements.privileges.owners import own_new_database, require_database_creator, require_database_owner
from argosy.sql.storage.databases import (
    DEFAULT_DATABASE_ID,
    DEFAULT_NAMES,
    RESERVED_NAMES,
    create_database,
    created_databases,
    drop_database,
    missing_database,
)
from argosy.sql.storage.login_settings import change_database_setting, change_size_limit
from argosy.sql.storage.privileges import refuse_template
from argosy.sql.storage.unpublished.leases import allow_on_full_disk
from argosy.sql.system.functions.session import parse_size
from argosy.txn.client.revalidation import ALL_KEYS


def change_databases(
    statement: CreateDatabase | DropDatabase, engine: EngineResources, state: TransactionState
) -> Coro[None]:
    """Create or drop a database. Raises SqlError."""
    yield from state.current_schema()  # The commit must know whether this is the first write of SQL.
    name = statement.name
    used = statement.template if isinstance(statement, CreateDatabase) else name
    if used in (yield from created_databases(state.transaction)):
        yield from require_database_owner(state, used)
    if isinstance(statement, CreateDatabase):
        require_database_creator(state)
        transaction = schema_context(state, engine).transaction
        if statement.has_c_ctype:
            state.session.warn("letter case and character classes follow Unicode, also with LC_CTYPE 'C'")
        yield from create_database(name, statement.template, transaction, engine.rng, statement.has_c_ctype)
        yield from own_new_database(state, name, statement.template, statement.owner)
        owner = f" OWNER {quote_unless_plain(statement.owner)}" if statement.owner else ""
        state.audit(f"CREATE DATABASE {quote_unless_plain(name)} TEMPLATE {quote_unless_plain(used)}{owner}")
    elif name in RESERVED_NAMES:
        raise SqlError("42809", f'cannot drop the built-in database "{name}"')
    elif (yield from created_databases(state.transaction)).get(name) == engine.database_id:
        raise SqlError("55006", "cannot drop the currently open database")
    elif (storage := (yield from drop_database(name, state.transaction))) is not None:
        state.schedule(needs_cleanup=True, dropped_storage=(*state.pending.dropped_storage, *storage))
        state.audit(f"DROP DATABASE {quote_unless_plain(name)}")
    elif statement.if_exists:
        state.session.notify(f'database "{name}" does not exist, skipping')
    else:
        raise missing_database(name)


def alter_database(statement: AlterDatabase, backend: Backend, state: TransactionState) -> Coro[None]:
    """Store a setting for the later logins to a database, or its size limit. Raises SqlError."""
    yield from state.current_schema()  # as in `change_databases`
    name, setting, value = statement.name, statement.setting, statement.value
    ids = {backend.database: backend.database_id} | dict.fromkeys(DEFAULT_NAMES, DEFAULT_DATABASE_ID)
    ids |= yield from created_databases(state.transaction)
    if name not in ids:
        raise missing_database(name)
    refuse_template(ids[name])
    yield from require_database_owner(state, name)
    if setting in ("role", "session_authorization") or setting.startswith("transaction_"):
        raise SqlError("0A000", f"ALTER DATABASE cannot set {setting}", hint="set it in the session instead")
    if setting and setting != SIZE_LIMIT:
        require_settable(setting)
    require_permitted(setting, value, backend)
    if setting in ADMIN_ONLY and not backend.is_admin:
        state.session.warn(admin_only_warning(setting))
        return
    allow_on_full_disk(state.transaction)
    state.audit(f"ALTER DATABASE {quote_unless_plain(name)} {'RESET' if value is None else 'SET'} {setting or 'ALL'}")
    if setting == SIZE_LIMIT:
        change_size_limit(state.transaction, ids[name], parse_size(value or "0"))
        return
    value = None if value is None else standard_value(setting, value, backend.user, has_levels=True)
    state.statement.kept_reads, kept = ALL_KEYS, () if backend.is_admin else ADMIN_ONLY
    yield from change_database_setting(state.transaction, ids[name], setting, value, kept)


def require_own_database(statement: PostgresStatement, backend: Backend) -> None:
    """Raise 0A000 if the statement names a table of another database."""
    for name in statement.databases:
        if name != backend.database and (backend.database_id or name != DEFAULT_NAMES[0]):
            raise SqlError("0A000", f'cross-database references are not implemented: "{name}"')
