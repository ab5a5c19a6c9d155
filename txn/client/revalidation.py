"""The moves of a transaction to a newer snapshot, and the commits that repeat on one (rules C8, N7 and N9)."""

from typing import TYPE_CHECKING, Final

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.txn.contention.modes import NO_KEY_UPDATE, UPDATE
from argosy.txn.protocol.errors import Aborted, ArgosyError, LockTimeout

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction

ALL_KEYS: Final = (b"",)  # as the prefixes for `next_snapshot`
CONCURRENT_CHECKS: Final = 16
PAUSE_SECONDS_MAX: Final = 0.05  # between two attempts of a commit


def move_to_present(transaction: "KvTransaction") -> Coro[None]:
    """Take a new snapshot, and check that all dependencies hold there. They then form its read set.

    Those of a READ COMMITTED transaction are its locks and its `earlier_reads`, and not its present read set. Raises
    Aborted or Unavailable. After any exception, the transaction is as it was.
    """
    state, hook = transaction.state, transaction.state.revalidation
    before = state.take_reads()
    sets = state.earlier_reads if state.is_read_committed else (before.without(b"" if hook is None else hook.key),)
    state.move_snapshot(0)
    try:
        if state.is_read_committed and state.locks is not None:
            yield from state.locks.validate()
        if hook is not None:
            yield from hook.read(transaction)
        yield from state.ensure_start_ts()
        checks = [transaction.validate(each) for each in sets if each.keys or each.spans]
        for first in range(0, len(checks), CONCURRENT_CHECKS):
            yield from Gather(tuple(checks[first : first + CONCURRENT_CHECKS]))
    except BaseException:
        state.take_reads()
        state.move_snapshot(before.ts)
        state.add_reads(before)
        raise
    for each in sets:
        state.add_reads(each)


def next_snapshot(transaction: "KvTransaction", kept_prefixes: tuple[bytes, ...] = ()) -> None:
    """Let a READ COMMITTED transaction take a new snapshot with its next read.

    What it has read stays a dependency only under `kept_prefixes`, and under those that it has locked against writers.
    """
    state, hook = transaction.state, transaction.state.revalidation
    protected = () if state.locks is None else state.locks.protected_prefixes()
    reads = state.take_reads().under(kept_prefixes + protected)
    if hook is not None:
        reads.keys.pop(hook.key, None)
    if reads.keys or reads.spans:
        earlier, kept_under = state.earlier_reads, () if kept_prefixes else protected
        if kept_under and kept_under == state.kept_under:  # The same locks have kept writers out since then.
            earlier, reads = earlier[:-1], earlier[-1].joined(reads, state.keys_max)
        state.earlier_reads, state.kept_under = (*earlier, reads), kept_under
    state.move_snapshot(0)


def commit_revalidating(transaction: "KvTransaction", find_conflict: bool) -> Coro[int]:
    """Commit a transaction that has locks or a `Revalidation`, and release its locks."""
    state = transaction.state
    if state.locks is not None:
        state.locks.is_committing = True
    try:
        try:
            commit_ts = yield from _commit_until_decided(transaction, find_conflict)
        finally:
            state.finished = True
            if state.locks is not None:
                state.locks.is_committing = False
    except ArgosyError:
        yield from transaction.release_locks()
        raise
    if state.locks is not None:
        yield from transaction.release_locks()
    return commit_ts


def _commit_until_decided(transaction: "KvTransaction", find_conflict: bool) -> Coro[int]:
    """Repeat the commit on newer snapshots while it fails for reasons that leave the dependencies intact."""
    state, router, hook = transaction.state, transaction.database.router, transaction.state.revalidation
    failures, deadline = 0, 0.0
    if state.is_read_committed:
        next_snapshot(transaction, ALL_KEYS)
    while True:
        if state.is_large and state.locker is not None:
            state.locker.on_commit_wait(True)
        if failures or state.is_read_committed or state.is_large:  # A large one has much to lose by failing later.
            yield from move_to_present(transaction)
            state.fresh_commit = False  # The new snapshot serves for rule C7.
            if hook is not None and state.is_read_committed:
                yield from hook.recheck(transaction)
        if state.locks is not None:
            yield from state.locks.write_marks(transaction)
        try:
            return (yield from transaction.commit_once(find_conflict or hook is not None))
        except Aborted as error:
            is_excused = state.is_read_committed or (hook is not None and error.key == hook.key[1:])
            # A coordinator cannot always name the key. The next snapshot shows whether a read has changed.
            is_excused |= not error.key and state.locks is not None and state.locks.is_firm
            if not (is_excused or (error.is_blocked and state.waits_for_locks)) or (
                failures and router.now() > deadline
            ):
                raise
            failure = error
        state.finished, failures, deadline = False, failures + 1, deadline or router.now() + state.timeout
        if failure.is_blocked:
            yield from _wait_for_lock(transaction, failure)
        if failures > 1:
            yield Sleep(min(PAUSE_SECONDS_MAX, 0.001 * failures) * router.rng())


def _wait_for_lock(transaction: "KvTransaction", failure: Aborted) -> Coro[None]:
    """Wait until the key that has blocked a commit is free. The commit has no intents now (rule N3)."""
    from argosy.txn.client.locks.held import locks_of  # That module needs `KvTransaction`, which needs this one.

    state, key = transaction.state, transaction.range_key(failure.key)
    if not state.waits_for_locks or key not in state.writes:
        return
    locks = locks_of(transaction)
    locks.is_committing = True
    position = locks.position
    assert state.locker is not None, "a transaction with locks has a locker"
    state.locker.on_commit_wait(True)
    try:
        yield from locks.acquire_unread(key, UPDATE if state.writes[key] is None else NO_KEY_UPDATE)
    except LockTimeout:
        raise failure from None
    state.locker.on_commit_wait(False)
    locks.restore(position)  # The lock stays held, but the write did not depend on the key's value.
