"""The snapshots and locks around one statement, which starts again if one of its rows or tables has changed."""

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.locks import lock_storage
from argosy.sql.executor.transaction_state import Checkpoint, TransactionState
from argosy.sql.executor.undo import ON_RESTART, ON_ROLLBACK
from argosy.sql.session.loading import Body
from argosy.sql.storage.catalog_dependency import TableChanged
from argosy.txn.client.locks.locker import unrequested
lazy from argosy.sql.executor.restart import OpenCursors, Restart, StaleSnapshot
lazy from argosy.txn.client.revalidation import next_snapshot


def run_statement[T](body: Body[T], state: TransactionState) -> Coro[T]:
    """Run `body` until its snapshot is as new as its locks. If it fails, its changes are undone.

    The locks of an earlier run stay held unless the next one has to wait (rule N17). The caller releases those that are
    left unwanted.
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
            if state.is_read_committed and state.statement.kept_reads:
                state.catalog.keep_tables(table_count)
                next_snapshot(transaction, state.statement.kept_reads)
            elif state.is_read_committed and len(state.catalog.handles) > table_count:
                state.catalog.close_tables(table_count, even_kept=False)
            return result
        except BaseException as error:
            if isinstance(error, Restart):
                preparation = _remove_reason(error.reason, state, locked_storage, first_lock)
            elif isinstance(error, TableChanged) and error.position >= table_count:
                preparation = transaction.refresh()  # The conflict concerns no earlier statement.
            else:
                undo.return_to(position, ON_ROLLBACK)
                state.give_up_locks(first_lock)
                raise
            undo.return_to(position, ON_RESTART)
        finally:
            undo.release(position)
        yield from preparation


def _remove_reason(
    reason: StaleSnapshot | OpenCursors, state: TransactionState, locked_storage: dict[int, int], first_lock: int
) -> Coro[None]:
    """Prepare the next run of a statement. The lock on a table serves all later runs."""
    if isinstance(reason, OpenCursors):
        return (yield from reason.results.detach_portals())
    table, mode = reason
    if table is not None:
        if locked_storage.get(table.id, table.storage_id) != table.storage_id:
            state.give_up_locks(first_lock)  # A lock on replaced storage would hold up its purge.
        locked_storage[table.id] = table.storage_id
        wait = lock_storage(state.transaction, table, mode)
        yield from unrequested(wait, state.session.locker, state.transaction.range_key(table.prefix))
    if not state.is_read_committed:
        yield from state.transaction.refresh()
