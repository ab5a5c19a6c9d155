"""The order between the restart of a sequence and the draws of other transactions (rule N12)."""

from collections.abc import Callable
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.storage.catalog_dependency import dependency_of
from argosy.sql.storage.counters import Counter
from argosy.sql.storage.descriptors import Sequence
from argosy.sql.storage.draws import Guard
from argosy.sql.storage.key_encoding import COUNTERS_PREFIX, sequence_counter_key, sequence_key
from argosy.sql.storage.mirror.sections import SEQUENCES
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import KEY_SHARE, UPDATE
from argosy.txn.protocol.errors import Aborted, LockTimeout


def lock_restarted_counters(transaction: KvTransaction) -> Coro[None]:
    """Lock the counters that were deleted since the newest savepoint.

    A schema change does this last, because the writers that it waits for may still need values.
    """
    savepoint = transaction.state.writes.savepoint
    assert savepoint is not None, "a schema change runs inside a savepoint"
    prefix = transaction.range_key(COUNTERS_PREFIX)
    for key in sorted(each for each in savepoint.changed_keys() if each.startswith(prefix)):
        yield from locks_of(transaction, fences=False).acquire_unread(key, UPDATE)


def after_restart[T](
    transaction: KvTransaction, counter: Counter, change: Callable[[Guard | None], Coro[T]]
) -> Coro[T]:
    """Change a counter once no restart of its sequence is open. Raises Restart or Aborted after one."""
    locker = transaction.state.locker
    if locker is None or not locker.is_pessimistic:
        yield from transaction.ensure_start_ts()
        return (yield from change(_StatementGuard(transaction, counter, is_pessimistic=False)))
    while True:
        try:
            return (yield from change(_StatementGuard(transaction, counter, is_pessimistic=True)))
        except LockTimeout:
            pass  # The wait belongs to the statement, not to the counter's short transaction.
        yield from _pass_lock(transaction, counter, wait=True)


class _StatementGuard(NamedTuple):
    """The `Guard` of a statement. In a pessimistic session it raises Restart or LockTimeout.

    Otherwise the statement keeps the definition of its snapshot, and is aborted if that has lost its counter. A deleted
    counter looks like that of an unused sequence, and would give its values again.
    """

    transaction: KvTransaction
    counter: Counter
    is_pessimistic: bool

    def valid_until(self) -> int:
        return dependency_of(self.transaction).unchanged_until(self.transaction.state)

    def offer_snapshot(self, read_ts: int) -> None:
        self.transaction.state.accept_read_ts(read_ts)

    def check(self, ts: int) -> Coro[None]:
        transaction = self.transaction
        dependency = dependency_of(transaction)
        if self.is_pessimistic:
            if (yield from dependency.has_changed(transaction, sequence_key(self.counter.sequence), ts)):
                raise Restart(StaleSnapshot())
        elif (yield from dependency.has_other_result(transaction, self._is_counter_in_use, ts)):
            raise Aborted(f"a concurrent transaction restarted or dropped {self.counter.label}; retry the transaction")

    def _is_counter_in_use(self, snapshot: KvTransaction) -> Coro[bool]:
        """Search by the counter, because either transaction may have renamed the sequence."""
        if (yield from dependency_of(self.transaction).committed_version(snapshot)) is None:
            return False  # A dropped database may lose its counters before its descriptors.
        sequences = yield from dependency_of(self.transaction).indexed_section(snapshot, SEQUENCES, _counter_keys)
        return bool(sequences.find(_counter_keys, self.counter.key))

    def pass_lock(self) -> Coro[None]:
        return _pass_lock(self.transaction, self.counter, wait=False)


def _counter_keys(sequence: Sequence) -> tuple[bytes]:
    return (sequence_counter_key(sequence.counter_id),)


def _pass_lock(transaction: KvTransaction, counter: Counter, wait: bool) -> Coro[None]:
    yield from transaction.ensure_start_ts()
    held = locks_of(transaction, fences=False)
    yield from held.release_unwanted()  # The lock may be that of a restart which this transaction has undone.
    position = held.position
    yield from held.acquire_unread(transaction.range_key(counter.key), KEY_SHARE, wait=wait)
    held.restore(position)
    yield from held.release_unwanted()  # Even this mode would hold up the put that reserves a window (rule N3).
