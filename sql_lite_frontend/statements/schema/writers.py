"""The waits of a schema change for the open writers of its tables (rule N11)."""

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.executor.locks import is_lockable, lock_storage
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.compatibility import keeps_writes_valid
from argosy.txn.client.locks.barriers import raise_barrier, wants_barrier
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import PREFIX_EXCLUSIVE, PREFIX_SHARE_UPDATE_EXCLUSIVE
from argosy.txn.protocol.errors import LockTimeout

ATTEMPT_SECONDS_MIN = 0.25
ATTEMPT_FRACTION = 0.1  # of the time waited so far. Attempts must grow, or overlapping writers could outlast them all.


def lock_changed_tables(context: SchemaContext) -> Coro[None]:
    """Lock the tables whose descriptors a change has replaced. Raises Restart after a wait.

    The lock keeps writers out if the change would abort them, and otherwise only other schema changes.
    """
    transaction = context.transaction
    tables = context.loading.changed_tables
    context.loading.changed_tables = []
    for old in (each for each in tables if is_lockable(transaction, each)):
        new = yield from context.schema.table(transaction, old.name)
        mode = PREFIX_SHARE_UPDATE_EXCLUSIVE if new is not None and keeps_writes_valid(old, new) else PREFIX_EXCLUSIVE
        if (yield from lock_storage(transaction, old, mode)).is_stale:
            raise Restart(StaleSnapshot())


def protect_retry(transaction: KvTransaction) -> Coro[None]:
    """Keep out the writers that have aborted the session's last commits, and take a later snapshot (rule N16)."""
    locker = transaction.state.locker
    if locker is None or transaction.state.is_read_committed:
        return
    if missing := [each for each in sorted(locker.contested) if not wants_barrier(transaction, each)]:
        for prefix in missing:
            yield from raise_barrier(transaction, prefix)
        yield from transaction.refresh()


def lock_between_writers(transaction: KvTransaction, table: Table) -> Coro[bool]:
    """Lock a table once it has no open writer, and return whether that took a wait. Raises LockTimeout or Deadlock.

    New writers queue behind a waiting request. The request therefore withdraws from time to time, so that one long
    transaction does not stop them all. Only a pessimistic session takes the lock.
    """
    locker = transaction.state.locker
    if locker is None or not locker.is_pessimistic:
        return False
    clock = locker.database.context.clock
    timeout = locker.timeout
    started_at = clock()
    waited = 0.0
    try:
        while True:
            locker.timeout = min(max(ATTEMPT_SECONDS_MIN, waited * ATTEMPT_FRACTION), max(timeout - waited, 0.0))
            try:
                return (yield from lock_storage(transaction, table, PREFIX_EXCLUSIVE)).is_stale or waited > 0
            except LockTimeout:
                if clock() - started_at >= timeout:
                    raise
            yield from locker.release_unwanted()
            yield Sleep(min(locker.timeout, max(started_at + timeout - clock(), 0.0)))
            waited = clock() - started_at
    finally:
        locker.timeout = timeout
