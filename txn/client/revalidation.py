"""The moves of a transaction to a newer snapshot (rules C8, N7 and N9)."""

from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.txn.client.attempt.reads import ReadSet
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.commit.commit_set import for_reads
from argosy.txn.client.locks.committing import validate_locks
from argosy.txn.client.spill.reads import listed_keys, unlisted_spans
lazy from argosy.txn.client.transaction import KvTransaction

ALL_KEYS: Final = (b"",)  # as the prefixes for `next_snapshot`
CONCURRENT_CHECKS: Final = 16


def move_to_present(transaction: "KvTransaction") -> Coro[None]:
    """Take a new snapshot, and check that all dependencies hold there. They then form its read set.

    Those of a READ COMMITTED transaction are its locks and its earlier reads, and not its present read set. Raises
    Aborted or Unavailable. After any exception, the transaction is as it was.
    """
    state = transaction.state
    hook = state.terms.revalidation
    before = state.take_reads()
    sets = state.reads.earlier if state.is_read_committed else (before.without(b"" if hook is None else hook.key),)
    state.move_snapshot(0)
    try:
        if state.is_read_committed and state.locks is not None:
            yield from validate_locks(transaction, state.locks)
        if hook is not None:
            yield from hook.read(transaction)
        yield from state.ensure_start_ts()
        checks = [_validate(transaction, each) for each in sets if each.keys or each.spans or each.key_spans]
        for first in range(0, len(checks), CONCURRENT_CHECKS):
            yield from Gather(tuple(checks[first : first + CONCURRENT_CHECKS]))
    except BaseException:
        state.reads.clear()
        state.move_snapshot(before.ts)
        state.reads.add(before)
        raise
    for each in sets:
        state.reads.add(each)


def _validate(transaction: "KvTransaction", reads: ReadSet) -> Coro[None]:
    """Raise Aborted unless what was read at an earlier snapshot is unchanged at the present one."""
    state = transaction.state
    if reads.key_spans:
        for keys in listed_keys(reads.key_spans):
            state.activity.note()
            yield from _validate(transaction, ReadSet(reads.ts, dict.fromkeys(keys), []))
        reads = ReadSet(reads.ts, reads.keys, reads.spans + unlisted_spans(reads.key_spans), reads.rows)
    commit_set = for_reads(reads, state.priority)
    commit_set.min_commit_ts = state.start_ts
    yield from transaction.committer.validate_reads(commit_set, state.timeout + commit_set.refresh_seconds)


def next_snapshot(transaction: "KvTransaction", kept_prefixes: tuple[bytes, ...] = ()) -> None:
    """Let a READ COMMITTED transaction take a new snapshot with its next read.

    What it has read stays a dependency only under `kept_prefixes`, and under those that it has locked against writers.
    """
    state = transaction.state
    if state.reads:
        protected = state.locks.protected_prefixes() if state.locks is not None and state.locks.prefixes else ()
        if kept_prefixes or protected:
            _keep_reads(state, kept_prefixes, protected)
        else:
            state.reads.clear()
    if state.start_ts:
        state.move_snapshot(0)


def _keep_reads(state: TxnState, kept_prefixes: tuple[bytes, ...], protected: tuple[bytes, ...]) -> None:
    """Empty the read set, and add its part under the prefixes to the earlier reads."""
    reads = state.take_reads().under(kept_prefixes + protected)
    if state.terms.revalidation is not None:
        reads.keys.pop(state.terms.revalidation.key, None)
    if reads.keys or reads.spans:
        state.reads.add_earlier(reads, () if kept_prefixes else protected)
