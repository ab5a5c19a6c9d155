"""The statements that write unpublished storage (sql_lite_frontend/storage/unpublished/__init__.py)."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import CreateIndex
from argosy.sql.session.resources import EngineResources
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.storage import empty_table
from argosy.sql.statements.table import ProgressCallback, purge_dropped
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import VERSION_BYTES, prefix_end
from argosy.sql.storage.unpublished.fence import wait_at_fence
from argosy.sql.storage.unpublished.leases import revoke_leases
from argosy.sql.storage.unpublished.storage import UnpublishedStorage
from argosy.txn.client.revalidation import ALL_KEYS
from argosy.txn.protocol.errors import OPERATION_ERRORS, Aborted, ArgosyError

T = TypeVar("T")
Body = Callable[[TransactionState], Coro[T]]


def schema_context(state: TransactionState, engine: EngineResources) -> SchemaContext:
    """Return the context for a schema change. From now on, the transaction can have unpublished storage."""
    loading = state.transaction.loading
    if loading is None:
        loading = UnpublishedStorage(state.transaction.published, engine.load_limits, engine.ended_leases)
        state.transaction.loading = loading
        loading.locks_tables = state.is_read_committed
    state.kept_reads = ALL_KEYS
    return SchemaContext(state, loading, engine.rng)


def run_alone(
    statement: Any,
    body: Body[T],
    run: Callable[[Body[T]], Coro[T]],
    engine: EngineResources,
    progress: ProgressCallback,
) -> Coro[T]:
    """Run a statement that may create storage, outside BEGIN. `run` commits a body, and retries it after an abort.

    A change that reads all rows of a table conflicts with every concurrent write, so its retry locks the table.
    """
    attempts = list[UnpublishedStorage]()

    def attempt(state: TransactionState) -> Coro[T]:
        loading = schema_context(state, engine).loading
        if attempts and attempts[-1] is not loading:
            loading.follows_scan = attempts[-1].follows_scan or bool(attempts[-1].scanned_tables)
            attempts.pop().rollback()
        attempts[:] = [loading]
        # The retry of CREATE INDEX lets writers go on.
        must_lock = loading.follows_scan or state.is_read_committed
        loading.locks_tables = must_lock and not isinstance(statement, CreateIndex)
        result = yield from body(state)
        yield from loading.prepare_commit()
        return result

    def run_with_retry() -> Coro[T]:
        try:
            try:
                return (yield from run(attempt))
            except Aborted:  # A long first attempt leaves `run` no time for a retry.
                if not (attempts and attempts[-1].scanned_tables):
                    raise
            return (yield from run(attempt))
        finally:
            for each in attempts:
                each.rollback()

    try:
        result = yield from run_with_retry()
    except ArgosyError:
        yield from reclaim(engine, progress)
        raise
    yield from reclaim(engine, progress)
    return result


def respect_fence(schema: Schema, table: str, engine: EngineResources) -> Coro[None]:
    """Wait and raise Aborted if a schema change of an older release has fenced the table."""
    if schema.version is not None and len(schema.version) > VERSION_BYTES:
        yield from wait_at_fence(engine.database, schema.version, table)


def reclaim(engine: EngineResources, progress: ProgressCallback) -> Coro[None]:
    """Delete the storage that ended transactions have not published. What fails is left to garbage collection."""
    if engine.ended_leases:
        prefixes = engine.ended_leases.copy()
        engine.ended_leases.clear()
        with suppress(*OPERATION_ERRORS):
            if (yield from engine.database.run(partial(revoke_leases, prefixes))):
                yield from purge_dropped(engine.database, progress)


def may_create_storage(statement: Any) -> bool:
    """Return whether a statement that writes needs `run_alone` outside BEGIN."""
    return deletes_all_rows(statement) or not isinstance(
        statement, ast.Insert | ast.Update | ast.Delete | ast.WithWrites | ast.Explain
    )


def prepare_load(name: str, engine: EngineResources, state: TransactionState) -> Coro[bool]:
    """Give a table unpublished storage if it is empty, and return whether it has such storage now."""
    schema = yield from state.current_schema()
    table, loading = (yield from schema.table(state.transaction, name)), state.transaction.loading
    if table is None:
        return False
    if loading is not None and loading.is_unpublished(table.prefix):
        return True
    state.catalog.open(table)
    # The scan is in the read set, so a row that another client inserts meanwhile fails the commit and is not lost.
    if (yield from state.transaction.scan(table.prefix, prefix_end(table.prefix), 1)):
        return False
    context = schema_context(state, engine)
    if state.is_read_committed:
        context.will_read_all(table)
    yield from state.atomically(empty_table(context, table))
    return True


def deletes_all_rows(statement: Any) -> bool:
    """Return whether the statement is a DELETE that could replace its table's storage."""
    return isinstance(statement, ast.Delete) and statement == ast.Delete(statement.table, None)


def delete_all_rows(name: ast.TableName, state: TransactionState, engine: EngineResources) -> Coro[int | None]:
    """Empty a large table and return its number of rows. Returns None if the rows must be deleted one by one."""
    transaction = state.transaction
    schema = yield from state.current_schema()
    name = yield from state.resolve(schema, name)
    table = yield from schema.table(transaction, (yield from schema.spelling(transaction, name.name)))
    if table is None or table.triggers:
        return None
    if state.enforces_foreign_keys and (yield from schema.referencing(transaction, table.name)):
        return None
    yield from respect_fence(schema, table.name, engine)
    state.catalog.open(table).removals += 1
    count = yield from transaction.count(table.prefix, prefix_end(table.prefix))
    if count * (1 + len(table.indexes)) <= engine.load_limits.delete_keys:
        return None
    context = schema_context(state, engine)
    context.will_read_all(table)
    yield from state.atomically(empty_table(context, table))
    return count
