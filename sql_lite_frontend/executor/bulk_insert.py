"""An INSERT of any number of rows into unpublished storage."""

from copy import copy
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.builder import Executable
from argosy.sql.executor.generation.session_functions import SessionCalls
from argosy.sql.executor.scan import InMemoryScan
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write import WriteResult
from argosy.sql.planner import plan
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.unpublished.storage import UnpublishedStorage

# With the largest number of indexes, this many rows stay within the limit of one statement's write buffer.
LOAD_BATCH_ROWS = 2_000


def is_bulk_insert(root: Any, state: TransactionState, loading: UnpublishedStorage) -> bool:
    """Return whether a plan inserts a query's rows into unpublished storage, and can do so batch by batch.

    It cannot if a row may depend on a later one: through a foreign key, or because ON CONFLICT may update it.
    """
    if not isinstance(root, plan.Insert) or isinstance(root.source, plan.Values) or root.returning is not None:
        return False
    table = root.table
    references_itself = state.enforces_foreign_keys and any(each.parent == table.name for each in table.foreign_keys)
    updates = root.conflict is not None and (root.conflict.update is not None or root.conflict.alternative == "replace")
    return loading.is_unpublished(table.prefix) and not references_itself and not updates


def bulk_insert(
    compiled: Executable, params: tuple[Any, ...], schema: Schema, state: TransactionState
) -> Coro[WriteResult]:
    """Execute an INSERT batch by batch. The caller undoes it if it fails."""
    run = partial(_insert_batches, compiled, params, schema, state)
    return SessionCalls(schema, state, compiled.prepared).run(run) if compiled.prepared.uses_session else run()


def _insert_batches(
    compiled: Executable, params: tuple[Any, ...], schema: Schema, state: TransactionState
) -> Coro[WriteResult]:
    loading, writer = state.transaction.loading, compiled.writer
    assert loading is not None, "only a transaction with unpublished storage can insert in bulk"
    assert writer is not None, "the executable of an INSERT must have a writer"
    reading = yield from compiled.start(
        state.transaction.as_of(state.transaction.open_savepoint()), params, state.environment, state.workspace
    )
    source, writing, count, last_row_id = compiled.factory(reading), copy(reading), 0, None
    writing.transaction = state.transaction
    while (rows := (yield from source.next())) is not None:
        if count:
            state.session.progress(count, None)
        for start in range(0, len(rows), LOAD_BATCH_ROWS):
            batch = InMemoryScan(iter((rows[start : start + LOAD_BATCH_ROWS],)))
            written = yield from writer.execute(batch, writing, schema, state)
            count, last_row_id = (
                count + written.count,
                last_row_id if written.last_row_id is None else written.last_row_id,
            )
        yield from loading.checkpoint()
    state.table_sizes.note_write(compiled.prepared.write.table, count)
    return WriteResult(count, [], last_row_id)
