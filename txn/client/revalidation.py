"""The moves of a transaction to a newer snapshot, and the commits that repeat on one (rules C8, N7, N9 and N16).

The code for locks is imported where it is needed, because it depends on `KvTransaction`.
"""

from typing import TYPE_CHECKING, Final

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.txn.protocol.errors import Aborted, ArgosyError

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction
    from argosy.txn.client.txn_state import TxnState

ALL_KEYS: Final = (b"",)  # as the prefixes for `next_snapshot`
CONCURRENT_CHECKS: Final = 16
PAUSE_SECONDS_MAX: Final = 0.05  # between two attempts of a commit
STARVING_SECONDS: Final = 1.0  # A commit that has kept failing for this long raises barriers, whatever its size.
FAILURES_PER_BARRIER: Final = 4  # A commit survives these even after its deadline, because open writers pass a barrier.


def move_to_present(transaction: "KvTransaction") -> Coro[None]:
    """Take a new snapshot, and check that all dependencies hold there. They then form its read set.

    Those of a READ COMMITTED transaction are its locks and its `earlier_reads`, and not its present read set. Raises
    Aborted or Unavailable. After any exception, the transaction is as it was.
    """
    state = transaction.state
    hook = state.revalidation
    before = state.take_reads()
    sets = state.earlier_reads if state.is_read_committed else (before.without(b"" if hook is None else hook.key),)
    state.move_snapshot(0)
    try:
        if state.is_read_committed and state.locks is not None:
            from argosy.txn.client.locks.committing import validate_locks

            yield from validate_locks(transaction, state.locks)
        if hook is not None:
            yield from hook.read(transaction)
        yield from state.ensure_start_ts()
        checks = [transaction.validate(each) for each in sets if each.keys or each.spans or each.key_spans]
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
    state = transaction.state
    if state.reads or state.spans or state.key_spans:
        protected = state.locks.protected_prefixes() if state.locks is not None and state.locks.prefixes else ()
        if kept_prefixes or protected:
            _keep_reads(state, kept_prefixes, protected)
        else:
            state.forget_reads()
    if state.start_ts:
        state.move_snapshot(0)


def _keep_reads(state: "TxnState", kept_prefixes: tuple[bytes, ...], protected: tuple[bytes, ...]) -> None:
    """Empty the read set, and add its part under the prefixes to `earlier_reads`."""
    reads = state.take_reads().under(kept_prefixes + protected)
    if state.revalidation is not None:
        reads.keys.pop(state.revalidation.key, None)
    if not (reads.keys or reads.spans):
        return
    earlier = state.earlier_reads
    kept_under = () if kept_prefixes else protected
    if kept_under and kept_under == state.kept_under:  # The same locks have kept writers out since then.
        reads = earlier[-1].joined(reads, state.keys_max)
        earlier = earlier[:-1]
    state.earlier_reads = (*earlier, reads)
    state.kept_under = kept_under


def commit_revalidating(transaction: "KvTransaction", find_conflict: bool) -> Coro[int]:
    """Commit a transaction that has locks or a `Revalidation`, and release its locks."""
    state = transaction.state
    if state.locks is not None:
        state.locks.is_committing = True
    failure = None
    try:
        commit_ts = yield from _commit_until_decided(transaction, find_conflict)
    except ArgosyError as error:
        failure = error
    finally:
        if state.locks is not None:
            state.locks.is_committing = False
        state.finish()
    if state.locks is not None:
        yield from transaction.release_locks()
    if state.locker is not None and failure is None:
        state.locker.contested = frozenset()
    elif state.locker is not None and (state.is_large or state.is_delayed) and isinstance(failure, Aborted):
        prefix = _contested_prefix(transaction, failure)
        if prefix is not None and not state.is_read_committed:
            state.locker.contested |= {prefix}
    if failure is not None:
        try:
            raise failure
        finally:
            del failure  # The error's traceback refers to this frame.
    return commit_ts


def _commit_until_decided(transaction: "KvTransaction", find_conflict: bool) -> Coro[int]:
    """Repeat the commit on newer snapshots while it fails for reasons that leave the dependencies intact."""
    from argosy.txn.client.locks.committing import commit_in_one_request, wait_for_lock, write_marks

    state = transaction.state
    router = transaction.database.router
    failures = failures_min = 0
    failing_since = 0.0
    if state.is_read_committed:
        next_snapshot(transaction, ALL_KEYS)
    while True:
        try:
            if state.locks is not None and not failures:
                commit_ts = yield from commit_in_one_request(transaction, state.locks)
                if commit_ts:
                    return commit_ts
            if failures or state.is_read_committed or state.is_large:  # A large one has much to lose by failing later.
                yield from _check_dependencies(transaction)
            if state.locks is not None:
                yield from write_marks(transaction, state.locks)
            return (yield from transaction.commit_once(find_conflict or state.revalidation is not None))
        except Aborted as error:
            is_late = failures > failures_min and router.now() > failing_since + state.timeout
            if is_late or not _may_repeat(state, error):
                raise
            failure = error.with_traceback(None)  # The error's traceback refers to this frame.
        state.finished = False
        failures += 1
        failing_since = failing_since or router.now()
        if failure.is_blocked:
            yield from wait_for_lock(transaction, failure)
        is_starving = state.is_large or state.key_spans or router.now() > failing_since + STARVING_SECONDS
        if is_starving and (yield from _keep_writers_out(transaction, failure)):
            failures_min = failures + FAILURES_PER_BARRIER - 1
        if failures > 1:
            yield Sleep(min(PAUSE_SECONDS_MAX, 0.001 * failures) * router.rng())


def _contested_prefix(transaction: "KvTransaction", failure: Aborted) -> bytes | None:
    """Return the prefix on which a barrier can prevent such a failure. There is none for a lock on a written key."""
    state = transaction.state
    if state.revalidation is None or state.locker is None:
        return None
    if failure.space != state.revalidation.key[:1]:  # The key of a joined key-value call belongs to no table.
        return None
    if failure.is_blocked and state.waits_for_locks and transaction.range_key(failure.key) in state.writes:
        return None
    return state.revalidation.scope_of(failure.key)


def _keep_writers_out(transaction: "KvTransaction", failure: Aborted) -> Coro[bool]:
    """Raise a barrier against the writers that have failed a commit, and return whether it is new (rule N16)."""
    from argosy.txn.client.locks.barriers import raise_barrier, wants_barrier
    from argosy.txn.client.locks.held import locks_of

    prefix = _contested_prefix(transaction, failure)
    if prefix is None:
        return False
    locks_of(transaction).is_committing = True
    is_new = not wants_barrier(transaction, prefix)
    yield from raise_barrier(transaction, prefix)
    return is_new


def _check_dependencies(transaction: "KvTransaction") -> Coro[None]:
    """Move to the snapshot of the commit, and raise Aborted unless all dependencies hold there (rule N7)."""
    state = transaction.state
    if state.is_large and state.locker is not None:
        state.locker.on_commit_wait(True)
    yield from move_to_present(transaction)
    state.fresh_commit = False  # The new snapshot serves for rule C7.
    if state.revalidation is not None and state.is_read_committed:
        yield from state.revalidation.recheck(transaction)


def _may_repeat(state: "TxnState", error: Aborted) -> bool:
    """Return whether a commit that has failed can succeed on a newer snapshot."""
    if not state.finished:  # The writes were not sent yet, so the error is that of a dependency.
        return False
    if state.is_read_committed or (error.is_blocked and state.waits_for_locks):
        return True
    if state.key_spans:  # The commit has checked spans in place of some keys, whereas a new snapshot checks the keys.
        return True
    if not error.key:  # A coordinator cannot always name the key. The next snapshot shows whether a read has changed.
        return state.locks is not None and state.locks.is_firm
    return state.revalidation is not None and error.key.startswith(state.revalidation.key[1:])
