"""The order between the restart of a sequence and the draws of other transactions (rule N12)."""

from collections.abc import Callable
from typing import NamedTuple, TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.storage.catalog_dependency import dependency_of
from argosy.sql.storage.counters import Counter
from argosy.sql.storage.draws import Guard
from argosy.sql.storage.key_encoding import COUNTERS_PREFIX, sequence_key
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import KEY_SHARE, UPDATE
from argosy.txn.protocol.errors import LockTimeout

T = TypeVar("T")


def lock_restarted_counters(transaction: KvTransaction) -> Coro[None]:
    """Lock the counters that were deleted since the newest savepoint.

    A schema change does this last, because the writers that it waits for may still need values.
    """
    savepoint = transaction.state.savepoint
    assert savepoint is not None, "a schema change runs inside a savepoint"
    prefix = transaction.range_key(COUNTERS_PREFIX)
    for key in sorted(each for each in savepoint.changed_keys() if each.startswith(prefix)):
        yield from locks_of(transaction, fences=False).acquire_unread(key, UPDATE)


def after_restart(transaction: KvTransaction, counter: Counter, change: Callable[[Guard | None], Coro[T]]) -> Coro[T]:
    """Change a counter once no restart of its sequence is open. Raises Restart if the sequence has changed."""
    locker = transaction.state.locker
    if locker is None or not locker.is_firm or not counter.sequence:
        return (yield from change(None))
    while True:
        try:
            return (yield from change(_StatementGuard(transaction, counter)))
        except LockTimeout:
            pass  # The wait belongs to the statement, not to the counter's short transaction.
        yield from _pass_lock(transaction, counter, wait=True)


class _StatementGuard(NamedTuple):
    """The `Guard` of a statement with firm locks. It raises Restart or LockTimeout."""

    transaction: KvTransaction
    counter: Counter

    def valid_until(self) -> int:
        return dependency_of(self.transaction).unchanged_until(self.transaction.state)

    def offer_snapshot(self, read_ts: int) -> None:
        self.transaction.state.accept_read_ts(read_ts)

    def check(self, ts: int) -> Coro[None]:
        transaction = self.transaction
        if (yield from dependency_of(transaction).has_changed(transaction, sequence_key(self.counter.sequence), ts)):
            raise Restart(StaleSnapshot())

    def pass_lock(self) -> Coro[None]:
        return _pass_lock(self.transaction, self.counter, wait=False)


def _pass_lock(transaction: KvTransaction, counter: Counter, wait: bool) -> Coro[None]:
    yield from transaction.ensure_start_ts()
    held = locks_of(transaction, fences=False)
    yield from held.release_unwanted()  # The lock may be that of a restart which this transaction has undone.
    position = held.position
    yield from held.acquire_unread(transaction.range_key(counter.key), KEY_SHARE, wait=wait)
    held.restore(position)
    yield from held.release_unwanted()  # Even this mode would hold up the put that reserves a window (rule N3).
