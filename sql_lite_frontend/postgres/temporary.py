"""The temporary schema of a session, and the removal of those whose sessions are gone.

A temporary object is an ordinary one in a schema `pg_temp_N`, where N is never used again. The session first takes a
lock of that name under its gateway's lease. The transaction that creates the schema lists it in a registry that all
databases share. Whoever else gets the lock of a listed schema therefore knows that its session is gone, and drops it.

A session that has lost its lock ends, because its names could now stand for permanent tables. It may not know of the
loss yet. But the drop changes the catalog version, so it asks the cluster before it resolves names under a new one.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import TEMPORARY_PREFIX
from argosy.sql.executor.session_state import Participant
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.session.loading import schema_context
from argosy.sql.session.session import Session
from argosy.sql.statements.namespaces.statements import drop_namespace
from argosy.sql.statements.privileges.tracking import keeping_records
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.removal import drop
from argosy.sql.statements.schema.storage import empty_table
from argosy.sql.statements.types.dependents import release_row_types
from argosy.sql.storage.catalog_writes import allocate_id
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.descriptors import Namespace, Table
from argosy.sql.storage.key_encoding import (
    TABLES_PREFIX,
    TEMPORARY_SCHEMAS_PREFIX,
    prefix_end,
    table_prefix,
    temporary_schema_key,
)
from argosy.sql.storage.namespaces import namespace_span
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import ArgosyError, LeaseExpired
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import ADVISORY_LOCKS, LOCK

DELETED_KEYS_MAX = 1_000  # ON COMMIT DELETE ROWS replaces the storage of a larger table, which is a schema change.

_log = logging.getLogger("argosy")


def _change(engine: PostgresEngine, body: Callable[[SchemaContext], Coro[None]]) -> Coro[None]:
    """Commit a schema change in a session of its own, which no setting or interruption of the client concerns."""

    def run(state: TransactionState) -> Coro[None]:
        yield from state.current_schema()
        context = schema_context(state, engine)
        yield from keeping_records(context, body(context))

    return Session(engine).change_schema(run)


class TemporarySchema(Participant):
    """The temporary schema of one session. `name` is empty until the first `claim`.

    1. `on_commit` holds the ON COMMIT clauses by table id.
    2. No other session can use these tables, so the clauses are applied after the commit. They are `is_due` from a
       commit with writes until that is done, which is before the next transaction begins.
    """

    def __init__(self, engine: PostgresEngine, on_commit: dict[int, str]) -> None:
        self._engine, self._on_commit = engine, on_commit
        self._lock: Contender | None = None
        self._namespace = Namespace(0, "")
        self._confirmed_under: bytes | int | None = None
        self.is_due = False

    def claim(self, transaction: KvTransaction) -> Coro[Namespace]:
        """Return the schema, for which the caller writes the descriptor."""
        engine = self._engine
        if not self._namespace.name:
            yield from self._unlock()  # An earlier call may have been interrupted.
            number = yield from allocate_id(transaction)
            name = f"{TEMPORARY_PREFIX}{number}"
            self._lock = _lock_of(engine, name)
            try:
                yield from self._lock.acquire(None)
            except LeaseExpired:
                raise SqlError("40001", "an outage interrupted the creation of the temporary schema") from None
            self._namespace = Namespace(number, name)
        name = self._namespace.name
        transaction.put(temporary_schema_key(name), encode_plain((name, engine.database_id)))
        return self._namespace

    def confirm(self, catalog: bytes | int) -> Coro[None]:
        """Raise 57P01 if the schema may have been dropped in `catalog`, which is a version or a past snapshot."""
        if catalog != self._confirmed_under:
            yield from self._require_lock()
            self._confirmed_under = catalog

    def _require_lock(self) -> Coro[None]:
        if self._lock is not None and not (yield from self._lock.confirm()):
            raise SqlError("57P01", "terminating connection because its temporary tables were lost in an outage")

    def before_commit(self, transaction: KvTransaction) -> Coro[None]:
        """Note that a transaction with writes is about to commit."""
        yield from ()
        self.is_due = bool(self._on_commit)

    def needs_clean_up(self, in_transaction: bool) -> bool:
        """Return whether the ON COMMIT clauses are to be applied now."""
        return self.is_due and not in_transaction

    def clean_up(self) -> Coro[None]:
        """Apply the clauses. The commit has succeeded, so only the next statement reports a failure."""
        with suppress(SqlError):
            yield from self.finish_commit()

    def prepare_statement(self, is_first: bool) -> Coro[None]:
        """Make sure that the schema is the session's own, and ready for a transaction. Raises 57P01."""
        if self._lock is not None and not self._lock.held:
            yield from self._require_lock()
        if is_first:
            yield from self.finish_commit()

    def finish_commit(self) -> Coro[None]:
        """Apply the ON COMMIT clauses, if they are due. Raises SqlError."""
        if self.is_due:
            kept = dict[int, str]()
            yield from _change(self._engine, partial(self._apply_clauses, kept))
            self._on_commit.clear()
            self._on_commit.update(kept)
            self.is_due = False

    def _apply_clauses(self, kept: dict[int, str], context: SchemaContext) -> Coro[None]:
        for _, stored in (yield from context.transaction.scan(*namespace_span(TABLES_PREFIX, self._namespace.name))):
            table = decode_table(stored)
            if (action := self._on_commit.get(table.id)) == "drop":
                statement = changes.Drop("table", (ast.TableName(table.name, table.name),), cascade=True)
                yield from release_row_types(context, statement)
                yield from drop(context, statement)
            elif action:
                kept[table.id] = action
                yield from _delete_rows(context, (yield from context.current(table)))

    def release(self) -> Coro[None]:
        """Drop the schema, and give up its name. What cannot be dropped now is left to `remove_abandoned`."""
        name, self._namespace, self.is_due = self._namespace.name, Namespace(0, ""), False
        self._on_commit.clear()
        with suppress(ArgosyError):
            if name:
                yield from _remove(self._engine, name)
        yield from self._unlock()

    def _unlock(self) -> Coro[None]:
        if self._lock is not None:
            yield from self._lock.entry.abandon()
            self._lock = None


def _delete_rows(context: SchemaContext, table: Table) -> Coro[None]:
    end = prefix_end(table_prefix(table.storage_id))
    page = yield from context.transaction.scan_page(table.prefix, end, DELETED_KEYS_MAX)
    if page.resume_key is None:
        context.transaction.write_many({key: None for key, _ in page.rows})
    else:
        yield from empty_table(context, table)


def _lock_of(engine: PostgresEngine, name: str) -> Contender:
    return Contender(engine.database, LOCK, ADVISORY_LOCKS + name)


def _remove(engine: PostgresEngine, name: str) -> Coro[None]:
    if not name.startswith(TEMPORARY_PREFIX):  # CREATE SCHEMA refuses such names.
        _log.error("schema %r was listed as temporary but is not, so it is kept", name)
        yield from engine.database.delete(temporary_schema_key(name))
        return

    def remove(context: SchemaContext) -> Coro[None]:
        yield from drop_namespace(context, name)
        context.transaction.delete(temporary_schema_key(name))

    try:
        return (yield from _change(engine, remove))
    except SqlError as error:
        if error.state != "57P01":  # Otherwise the schema has gone with its database.
            raise
    yield from engine.database.delete(temporary_schema_key(name))


def remove_abandoned(engine_of: Callable[[int], PostgresEngine]) -> Coro[None]:
    """Drop the temporary schemas of sessions that are gone. `engine_of` takes a database id. Raises ArgosyError."""
    default = engine_of(0)
    for _, stored in (yield from default.database.scan(TEMPORARY_SCHEMAS_PREFIX, prefix_end(TEMPORARY_SCHEMAS_PREFIX))):
        name, database_id = decode_plain(stored)
        lock = _lock_of(default, name)
        if (yield from lock.acquire(0)):
            with suppress(ArgosyError):  # One schema must not hold up the others.
                yield from _remove(engine_of(database_id), name)
            yield from lock.entry.abandon()
