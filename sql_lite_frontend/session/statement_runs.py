"""The snapshots and locks around one statement, which starts again if one of its rows or tables has changed."""

from typing import TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.locks import StaleSnapshot, lock_storage
from argosy.sql.executor.stored_code import NeedsDetach
from argosy.sql.executor.transaction_state import Checkpoint, TransactionState
from argosy.sql.executor.undo import ON_RESTART, ON_ROLLBACK
from argosy.sql.session.loading import Body
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.catalog_dependency import TableChanged
from argosy.txn.client.revalidation import next_snapshot

T = TypeVar("T")


def run_statement(body: Body[T], state: TransactionState) -> Coro[T]:
    """Run `body` until its snapshot is as new as its locks. If it fails, its changes are undone.

    The locks of an earlier run stay held meanwhile, so each run needs fewer. The caller releases those that are left
    unwanted.
    """
    transaction = state.transaction
    undo = state.undo
    state.start_statement()
    locks = transaction.state.locks
    first_lock = 0 if locks is None else locks.position
    table_count = len(state.catalog.handles)
    locked_storage: dict[int, int] = {}  # by table id
    while True:
        if state.is_read_committed:
            next_snapshot(transaction)
        position = undo.open(Checkpoint().attach(state))
        try:
            result = yield from body(state)
            if state.is_read_committed and state.kept_reads:
                state.catalog.keep_tables(table_count)
                next_snapshot(transaction, state.kept_reads)
            elif state.is_read_committed:
                state.catalog.close_tables(table_count, even_kept=False)
            return result
        except BaseException as error:
            if isinstance(error, NeedsDetach):
                preparation = error.results.detach_portals()
            elif isinstance(error, StaleSnapshot):
                preparation = _catch_up(state, error.table, error.mode, locked_storage, first_lock)
            elif isinstance(error, TableChanged) and error.position >= table_count:
                preparation = transaction.refresh()
            else:
                undo.return_to(position, ON_ROLLBACK)
                state.give_up_locks(first_lock)
                raise
            undo.return_to(position, ON_RESTART)
        finally:
            undo.release(position)
        yield from preparation


def _catch_up(
    state: TransactionState, table: Table | None, mode: int, locked_storage: dict[int, int], first_lock: int
) -> Coro[None]:
    """Lock a table, if there is one, for all later runs of a statement. Then move the snapshot to the present."""
    if table is not None:
        if locked_storage.get(table.id, table.storage_id) != table.storage_id:
            state.give_up_locks(first_lock)  # A lock on replaced storage would hold up its purge.
        locked_storage[table.id] = table.storage_id
        yield from lock_storage(state.transaction, table, mode)
        locks = state.transaction.state.locks
        assert locks is not None, "the transaction has just asked for a lock"
        locks.is_firm = True
    if not state.is_read_committed:
        yield from state.transaction.refresh()
