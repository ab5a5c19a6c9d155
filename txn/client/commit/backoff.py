"""The waits and barriers by which a commit gets past other writers (rules N3, N16 and Q4)."""

from copy import copy
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.txn.client.locks.barriers import raise_barrier, wants_barrier
from argosy.txn.client.locks.held import locks_of
from argosy.txn.contention.modes import NO_KEY_UPDATE, UPDATE
from argosy.txn.protocol.errors import Aborted, LockTimeout
lazy from argosy.txn.client.transaction import KvTransaction

PAUSE_SECONDS_MAX: Final = 0.05  # between two rounds
STARVING_SECONDS: Final = 1.0  # A commit that has kept failing for this long raises barriers, whatever its size.
FAILURES_PER_BARRIER: Final = 4  # A commit survives these even after its deadline, because open writers pass a barrier.


class CommitBackoff:
    """The aborted rounds of one commit."""

    def __init__(self, transaction: "KvTransaction") -> None:
        self._transaction = transaction
        self._router = transaction.database.router
        self._failing_since = self._router.now()
        self._failures = 0
        self._failures_min = 0

    def is_exhausted(self) -> bool:
        """Return whether the commit has failed for too long to try another round."""
        deadline = self._failing_since + self._transaction.state.timeout
        return self._failures > self._failures_min and self._router.now() > deadline

    def wait(self, failure: Aborted) -> Coro[None]:
        """Give the next round a better chance than the one that has ended with `failure`."""
        state = self._transaction.state
        self._failures += 1
        if failure.is_blocked and not failure.is_behind_turn:
            yield from _wait_for_lock(self._transaction, failure)
        is_large = state.writes.is_large or bool(state.reads.key_spans)
        is_starving = is_large or self._router.now() > self._failing_since + STARVING_SECONDS
        if is_starving and (prefix := _contested_prefix(self._transaction, failure)) is not None:
            if not wants_barrier(self._transaction, prefix):
                self._failures_min = self._failures + FAILURES_PER_BARRIER - 1
            yield from raise_barrier(self._transaction, prefix)
        if self._failures > 1:
            yield Sleep(min(PAUSE_SECONDS_MAX, 0.001 * self._failures) * self._router.rng())


def remember_contest(transaction: "KvTransaction", failure: Aborted) -> None:
    """Let the session's next transaction raise a barrier early, if writers have aborted a large or delayed one."""
    state = transaction.state
    is_slow = state.writes.is_large or state.terms.is_delayed
    if state.locker is not None and is_slow and not state.is_read_committed:
        prefix = _contested_prefix(transaction, failure)
        if prefix is not None:
            state.locker.contested |= {prefix}


def _contested_prefix(transaction: "KvTransaction", failure: Aborted) -> bytes | None:
    """Return the prefix on which a barrier can prevent such a failure. There is none for a lock on a written key."""
    state = transaction.state
    if state.terms.revalidation is None or state.locker is None:
        return None
    if failure.space != state.terms.revalidation.key[:1]:  # The key of a joined key-value call belongs to no table.
        return None
    if failure.is_blocked and state.waits_for_locks and transaction.range_key(failure.key) in state.writes:
        return None
    return state.terms.revalidation.scope_of(failure.key)


def _wait_for_lock(transaction: "KvTransaction", failure: Aborted) -> Coro[None]:
    """Wait until the key that has blocked a commit is free. The commit has no intents now (rule N3)."""
    state = transaction.state
    key = transaction.range_key(failure.key)
    if not state.waits_for_locks or key not in state.writes:
        return
    locks = locks_of(transaction)
    locks.doubt(key)  # After the loss of that lock, only a real wait lets a deadlock be found.
    position = locks.position
    assert state.locker is not None, "a transaction with locks has a locker"
    state.locker.on_commit_wait(True)
    try:
        yield from locks.acquire_unread(key, UPDATE if state.writes[key] is None else NO_KEY_UPDATE)
    except LockTimeout:
        # `failure` itself would form a cycle with the callers' frames.
        raise copy(failure) from None
    state.locker.on_commit_wait(False)
    locks.restore(position)  # The lock stays held, but the write did not depend on the key's value.
