"""The part that locks play in a commit: the check of their keys, and their marks (rules N7, N8 and N13)."""

from typing import TYPE_CHECKING, Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.errors import conflict_error
from argosy.txn.client.locks.held import HeldLocks
from argosy.txn.client.locks.requests import check_keys
from argosy.txn.client.spill.runs import Changes
from argosy.txn.contention.modes import EXCLUSIVE_MODES, KEY_MODES, SHARE
from argosy.txn.requests.check import MUST_EXIST, CheckKeys, dependency_holds

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction

DEFERRED_KEYS_MIN: Final = 32  # Fewer locked keys cost a refresh less than a further request costs the commit.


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
    return sorted(exclusive - state.writes.find(exclusive).keys())


def validate_locks(transaction: "KvTransaction", locks: HeldLocks) -> Coro[None]:
    """Check at the attempt's snapshot that the locks have protected their keys, and add those to its read set."""
    yield from _validate(transaction, _locked_keys(locks))
    if locks.log is not None:
        for entries in locks.log.pages():
            # A key that must exist has a check of its own. Of its other entries, the oldest counts.
            yield from _validate(transaction, {key: ts for key, _, ts, _ in reversed(entries) if ts != MUST_EXIST})
            yield from _validate(transaction, {key: ts for key, _, ts, _ in entries if ts == MUST_EXIST})


def defer_locked_reads(state: TxnState) -> None:
    """Leave the reads that locks have protected since the snapshot to the commit, if there are many (rule C8)."""
    locks, reads = state.locks, state.reads
    if locks is None or not state.terms.is_fresh or len(reads.keys) < DEFERRED_KEYS_MIN:
        return
    locked = [key for key in reads.keys if locks.has_protected(key, state.start_ts)]
    if len(locked) >= DEFERRED_KEYS_MIN:
        reads.defer(locked, state.start_ts)


def validate_deferred(transaction: "KvTransaction") -> Coro[None]:
    """Check the deferred reads at the attempt's snapshot, and return them to its read set."""
    reads = transaction.state.reads
    yield from _validate(transaction, reads.deferred)
    reads.deferred = {}


def _validate(transaction: "KvTransaction", since_ts: dict[bytes, int]) -> Coro[None]:
    states = yield from check_keys(transaction.database.router, since_ts, transaction.state)
    for (ts, found), key in {(since_ts[key], found): key for key, found in states.items()}.items():
        if not dependency_holds(ts, found):
            raise conflict_error(key)
    transaction.state.activity.note()
    transaction.state.reads.record_keys(since_ts)


def write_marks(transaction: "KvTransaction", locks: HeldLocks) -> Coro[None]:
    """Write each exclusively locked key that has no write yet, with the value that it has (rule N8)."""
    if unmarked := _unmarked_keys(locks, transaction.state):
        yield from _mark(transaction, unmarked)
    if locks.log is not None:
        for entries in locks.log.pages():
            keys = [key for key, _, _, may_need_mark in entries if may_need_mark]
            yield from _mark(transaction, sorted(keys - transaction.state.writes.find(keys).keys()))
            yield Sleep(0.0)


def _mark(transaction: "KvTransaction", unmarked: list[bytes]) -> Coro[None]:
    for space in sorted({key[:1] for key in unmarked}):
        view = transaction.in_keyspace(space)
        keys = [key[1:] for key in unmarked if key[:1] == space]
        view.write_many(dict(zip(keys, (yield from view.get_many(keys)), strict=True)))


def with_marks(state: TxnState, locks: HeldLocks) -> Changes | None:
    """Return a copy of the writes with the marks of rule N8, or None if a mark needs a read."""
    writes = dict(state.writes.recent)
    for key in _unmarked_keys(locks, state):
        if not locks.wanted[key].is_value_known:
            return None
        writes[key] = locks.wanted[key].value
    return writes


def dependencies_of(state: TxnState, locks: HeldLocks) -> CheckKeys:
    """Return the check of all locked and all read keys, for the leaders to make (rule N13)."""
    assert not (state.is_read_committed and state.reads), "the reads of the last snapshot must be among the earlier"
    hook = state.terms.revalidation
    since_ts = _locked_keys(locks)
    for key in state.reads.keys:
        if hook is None or key != hook.key:
            since_ts[key] = min(state.start_ts, since_ts.get(key, TIMESTAMP_MAX))
    keys, timestamps = zip(*sorted(since_ts.items()), strict=True)
    return CheckKeys(keys, timestamps, read_ts=0)
