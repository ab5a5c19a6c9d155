"""The part that locks play in a commit: the check of their keys, and their marks (rules N7, N8 and N13)."""

from copy import copy

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.commit.committer import CommitSet, LockTerms, conflict_error
from argosy.txn.client.locks.held import HeldLocks, locks_of
from argosy.txn.client.locks.requests import check_keys
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.client.txn_state import TxnState
from argosy.txn.contention.modes import EXCLUSIVE_MODES, KEY_MODES, NO_KEY_UPDATE, SHARE, UPDATE
from argosy.txn.protocol.config import CHECK_KEYS_MAX, LOCKED_COMMIT_VERSION, SHARDED_COMMIT_VERSION
from argosy.txn.protocol.errors import Aborted, LockTimeout
from argosy.txn.requests.check import MUST_EXIST, CheckKeys, dependency_holds


def _locked_keys(locks: HeldLocks) -> dict[bytes, int]:
    """Return each locked key with the timestamp since which it must be unchanged, or with MUST_EXIST."""
    return {
        key: lock.valid_from if lock.wanted & SHARE else MUST_EXIST
        for key, lock in locks.wanted.items()
        if lock.wanted & KEY_MODES
    }


def _unmarked_keys(locks: HeldLocks, state: TxnState) -> list[bytes]:
    """Return the exclusively locked keys that have no write yet. A user's key is marked through a second key."""
    exclusive = [key for key, lock in locks.wanted.items() if lock.wanted & EXCLUSIVE_MODES and key[:1] != USER_SPACE]
    return sorted(exclusive - state.find_writes(exclusive).keys())


def validate_locks(transaction: KvTransaction, locks: HeldLocks) -> Coro[None]:
    """Check at the attempt's snapshot that the locks have protected their keys, and add those to its read set."""
    yield from _validate(transaction, _locked_keys(locks))
    if locks.log is not None:
        for entries in locks.log.pages():
            # A key that must exist has a check of its own. Of its other entries, the oldest counts.
            yield from _validate(transaction, {key: ts for key, _, ts, _ in reversed(entries) if ts != MUST_EXIST})
            yield from _validate(transaction, {key: ts for key, _, ts, _ in entries if ts == MUST_EXIST})


def _validate(transaction: KvTransaction, since_ts: dict[bytes, int]) -> Coro[None]:
    states = yield from check_keys(transaction.database.router, since_ts, transaction.state)
    for (ts, found), key in {(since_ts[key], found): key for key, found in states.items()}.items():
        if not dependency_holds(ts, found):
            raise conflict_error(key)
    transaction.state.activity.note()
    transaction.state.record_keys(since_ts)


def write_marks(transaction: KvTransaction, locks: HeldLocks) -> Coro[None]:
    """Write each exclusively locked key that has no write yet, with the value that it has (rule N8)."""
    if unmarked := _unmarked_keys(locks, transaction.state):
        yield from _mark(transaction, unmarked)
    if locks.log is not None:
        for entries in locks.log.pages():
            keys = [key for key, _, _, may_need_mark in entries if may_need_mark]
            yield from _mark(transaction, sorted(keys - transaction.state.find_writes(keys).keys()))
            yield Sleep(0.0)


def _mark(transaction: KvTransaction, unmarked: list[bytes]) -> Coro[None]:
    for space in sorted({key[:1] for key in unmarked}):
        view = transaction.in_keyspace(space)
        keys = [key[1:] for key in unmarked if key[:1] == space]
        view.write_many(dict(zip(keys, (yield from view.get_many(keys)), strict=True)))


def commit_in_one_request(transaction: KvTransaction, locks: HeldLocks) -> Coro[int]:
    """Let the nodes check, commit and unlock (rules N13 and C9). Raises like `KvTransaction.commit`.

    Returns the commit timestamp, or 0 if nothing has happened and the transaction must commit step by step.
    """
    state = transaction.state
    terms = _terms(state, locks)
    if terms is None or not (yield from has_cluster_version(transaction.database, LOCKED_COMMIT_VERSION)):
        return 0
    terms.may_span_ranges = yield from has_cluster_version(transaction.database, SHARDED_COMMIT_VERSION)
    if state.statement_ts:
        terms.check_ts = max(state.statement_ts, state.former_ts, locks.latest_ts)
    writes = dict(state.writes)
    for key in _unmarked_keys(locks, state):
        if not locks.wanted[key].is_value_known:
            return 0
        writes[key] = locks.wanted[key].value
    if not writes:
        return 0
    commit_set = CommitSet(
        start_ts=transaction.database.router.latest_ts,
        priority=state.priority,
        reads=terms.dependencies.keys,
        spans=(),
        writes=tuple(sorted(writes.items())),
        waits_for_locks=True,
        lock_terms=terms,
    )
    if commit_set.is_exact:
        return 0
    state.finished = True
    commit_ts = yield from transaction.committer.commit(commit_set, state.timeout)
    if not commit_ts:
        state.finished = False
        return 0
    state.timestamp = commit_ts
    if terms.are_released:
        locks.on_released_by_commit()
    return commit_ts


def _terms(state: TxnState, locks: HeldLocks) -> LockTerms | None:
    """Return the terms of a commit in one request, or None if the attempt depends on more than a few single keys."""
    if not state.fresh_commit or state.is_large or locks.prefixes or locks.log is not None:
        return None
    if state.spans or state.key_spans or state.earlier_reads:
        return None
    if not locks.wanted or len(locks.wanted) + len(state.reads) > CHECK_KEYS_MAX:
        return None
    hook = state.revalidation
    max_commit_ts = TIMESTAMP_MAX if hook is None else hook.valid_until(state)
    if not max_commit_ts:
        return None
    assert not (state.is_read_committed and state.reads), "the reads of the last snapshot must be in `earlier_reads`"
    since_ts = _locked_keys(locks)
    for key in state.reads:
        if hook is None or key != hook.key:
            since_ts[key] = min(state.start_ts, since_ts.get(key, TIMESTAMP_MAX))
    keys, timestamps = zip(*sorted(since_ts.items()), strict=True)
    return LockTerms(locks.owner_id, CheckKeys(keys, timestamps, read_ts=0), max_commit_ts)


def wait_for_lock(transaction: KvTransaction, failure: Aborted) -> Coro[None]:
    """Wait until the key that has blocked a commit is free. The commit has no intents now (rule N3)."""
    state = transaction.state
    key = transaction.range_key(failure.key)
    if not state.waits_for_locks or key not in state.writes:
        return
    locks = locks_of(transaction)
    locks.is_committing = True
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
