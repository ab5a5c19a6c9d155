"""The snapshots and locks around one statement, which starts again if one of its rows or tables has changed."""

from typing import TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.locks import StaleSnapshot, lock_storage
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.session.loading import Body
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.catalog_dependency import TableChanged
from argosy.txn.client.revalidation import next_snapshot

T = TypeVar("T")


def run_statement(body: Body[T], state: TransactionState) -> Coro[T]:
    """Run `body` until its snapshot is as new as its locks. A body that raises must have changed nothing.

    The locks of an earlier run stay held meanwhile, so each run needs fewer. The caller releases those that are left
    unwanted.
    """
    transaction = state.transaction
    attempt = transaction.state
    state.start_statement()
    first_position = position = 0 if attempt.locks is None else attempt.locks.position
    search_count = len(state.catalog.searches)
    table_count = len(state.catalog.handles)
    rewind = state.session.rewinder()
    locked_storage: dict[int, int] = {}  # by table id
    while True:
        if attempt.is_read_committed:
            next_snapshot(transaction)
        key_count, spans, span_count = len(attempt.reads), attempt.spans, len(attempt.spans)
        key_spans = attempt.key_spans
        table = None
        try:
            result = yield from body(state)
        except StaleSnapshot as stale:
            table, mode = stale.table, stale.mode
        except BaseException as error:
            if not isinstance(error, TableChanged) or error.position < table_count:
                state.give_up_locks(first_position)
                if attempt.is_read_committed:
                    state.catalog.close_tables(table_count, even_kept=True)
                raise
        else:
            if attempt.is_read_committed and state.kept_reads:
                state.catalog.keep_tables(table_count)
                next_snapshot(transaction, state.kept_reads)
            elif attempt.is_read_committed:
                state.catalog.close_tables(table_count, even_kept=False)
            return result
        state.give_up_locks(position)
        state.catalog.close_tables(table_count, even_kept=True)
        while len(attempt.reads) > key_count:  # No one has seen what this run has read.
            attempt.reads.popitem()
        attempt.spans = spans[:span_count]
        if not key_count:  # Otherwise the new spans may stand for keys that were read before this run.
            attempt.key_spans = key_spans
        state.catalog.forget_searches(search_count)
        if table is not None:
            position = yield from _lock_table(state, table, mode, locked_storage, first_position)
        if not attempt.is_read_committed:
            yield from transaction.refresh()
        rewind()


def _lock_table(
    state: TransactionState, table: Table, mode: int, locked_storage: dict[int, int], first_position: int
) -> Coro[int]:
    """Lock a table for all later runs of a statement, and return the position of the locks that they keep."""
    if locked_storage.get(table.id, table.storage_id) != table.storage_id:
        state.give_up_locks(first_position)  # A lock on replaced storage would hold up its purge.
    locked_storage[table.id] = table.storage_id
    yield from lock_storage(state.transaction, table, mode)
    locks = state.transaction.state.locks
    assert locks is not None, "the transaction has just asked for a lock"
    locks.is_firm = True
    return locks.position
