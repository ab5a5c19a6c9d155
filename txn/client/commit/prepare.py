"""The first half of a round: the checks that the client makes itself, and the assembly of the `CommitSet`."""

from typing import TYPE_CHECKING

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.txn.client.attempt.reads import ReadSet
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.commit.commit_set import CommitSet, LockTerms, for_reads
from argosy.txn.client.commit.plan import Validation, can_send_adds, max_commit_ts
from argosy.txn.client.locks.committing import dependencies_of, with_marks, write_marks
from argosy.txn.client.revalidation import move_to_present
from argosy.txn.client.spill.reads import cover_unwritten, find_listed, unlisted_spans
from argosy.txn.client.spill.spans import condense_keys
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.protocol.config import (
    READ_SET_KEY_BYTES_MAX,
    TRANSACTION_KEYS_MAX,
    WRITE_SET_KEY_BYTES_MAX,
)
from argosy.txn.protocol.counters import KeyAdds
from argosy.txn.protocol.errors import NotACounter, OutOfBounds

if TYPE_CHECKING:
    from argosy.txn.client.transaction import KvTransaction


def prepare(
    transaction: "KvTransaction", validation: Validation, find_conflict: bool, was_refused: bool
) -> Coro[CommitSet | None]:
    """Return what the round sends, or None if the leaders cannot check it after all.

    Raises Aborted, Unavailable, or the error of a refused add.
    """
    state = transaction.state
    if validation is Validation.BY_LEADERS:
        return _prepare_for_leaders(transaction)
    if validation is Validation.NEW_SNAPSHOT:
        yield from _check_dependencies(transaction)
    if state.locks is not None:
        yield from write_marks(transaction, state.locks)
    adds = (yield from _prepare_adds(transaction, validation, was_refused)) if state.writes.adds else ()
    commit_set = yield from _assemble(transaction, validation is Validation.FRESH, find_conflict)
    assert not adds or commit_set.spilled is None, "a large commit would write the placeholders of its adds"
    commit_set.adds = adds
    return commit_set


def _prepare_adds(transaction: "KvTransaction", validation: Validation, was_refused: bool) -> Coro[KeyAdds]:
    """Return the adds for the ranges to evaluate (rule K6), or else none, and buffer their sums (rule K8)."""
    writes, hook = transaction.state.writes, transaction.state.terms.hook
    if not was_refused and can_send_adds(writes) and (hook is None or (yield from hook.may_send_adds(transaction))):
        return tuple(sorted([(key, pending.addition) for key, pending in writes.adds.items()]))
    may_be_stale = validation is not Validation.NEW_SNAPSHOT and transaction.state.start_ts > 0
    try:
        yield from transaction.state.buffer_sums()
        if hook is not None:
            yield from hook.on_sums_buffered(transaction)
        return ()
    except (NotACounter, OutOfBounds) as error:
        refusal = error  # Compiled code must not wait inside a handler.
    try:
        if may_be_stale:  # A conflict is retried, and a refusal is not.
            yield from move_to_present(transaction)
        raise refusal
    finally:
        del refusal  # The error's traceback refers to this frame.


def _assemble(transaction: "KvTransaction", is_fresh: bool, find_conflict: bool) -> Coro[CommitSet]:
    """Return the write buffer with the read set of the present snapshot."""
    state = transaction.state
    state.begin_sending()
    writes = state.writes
    if not writes and not is_fresh:
        return CommitSet(state.start_ts, state.priority, (), (), ())
    if writes.size > WRITE_SET_KEY_BYTES_MAX and sum(map(len, writes.recent)) > WRITE_SET_KEY_BYTES_MAX:
        writes.spill({})
    spilled, recent = writes.spilled, writes.recent
    yield from state.ensure_start_ts()
    reads = state.reads.at(state.start_ts)
    if reads.key_spans or len(reads.keys) * KEY_BYTES_MAX > READ_SET_KEY_BYTES_MAX:
        reads = yield from _bounded(state, reads)
    commit_set = for_reads(reads, state.priority)
    if spilled is not None:  # It fetches its own timestamps, which makes it fresh.
        assert not state.terms.copied_bytes, "only a coordinator can fill in a value"
        commit_set.spilled = spilled
        return commit_set
    commit_set.writes = tuple(sorted(dict.items(recent)))  # The view of a SortedDict makes a call for each item.
    commit_set.copied_bytes = state.terms.copied_bytes
    commit_set.find_conflict = find_conflict or state.terms.revalidation is not None
    commit_set.waits_for_locks = state.waits_for_locks or state.terms.aborts_at_lock
    if is_fresh:
        commit_set.min_commit_ts = yield from fresh_timestamp(transaction.database.router, state.timeout)
    return commit_set


def _prepare_for_leaders(transaction: "KvTransaction") -> CommitSet | None:
    """Return a commit whose dependencies the leaders check (rules N13 and C9).

    Returns None for etcd's keys, without writes, and if a mark needs a value that is not known.
    """
    state, database = transaction.state, transaction.database
    locks = state.locks
    assert locks is not None, "the leaders check only a transaction with locks"
    dependencies, valid_until = dependencies_of(state, locks), max_commit_ts(state)
    writes = with_marks(state, locks)
    if not writes:
        return None
    check_ts = state.terms.statement_ts and max(state.terms.statement_ts, state.former_ts, locks.latest_ts)
    commit_set = CommitSet(
        start_ts=database.router.latest_ts,
        priority=state.priority,
        reads=dependencies.keys,
        spans=(),
        writes=tuple(sorted(writes.items())),
        waits_for_locks=True,
        lock_terms=LockTerms(locks.owner_id, dependencies, valid_until, check_ts),
    )
    if commit_set.is_exact:
        return None
    state.begin_sending()
    return commit_set


def _check_dependencies(transaction: "KvTransaction") -> Coro[None]:
    """Move to a new snapshot, which serves for rule C7. Raises Aborted unless all dependencies hold there (rule N7)."""
    state = transaction.state
    if state.writes.is_large and state.locker is not None:
        state.locker.on_commit_wait(True)
    yield from move_to_present(transaction)
    if state.terms.revalidation is not None and state.is_read_committed:
        yield from state.terms.revalidation.recheck(transaction)


def _bounded(state: TxnState, reads: ReadSet) -> Coro[ReadSet]:
    """Return a read set that fits into a commit, in which spans replace only keys that are not written (rule B8).

    It leaves out the spilled keys that a large transaction writes, because its prewrites look those up themselves.
    """
    unwritten, spans = yield from cover_unwritten(reads.key_spans, state.writes.find, state.limits.keys)
    written = state.writes.find(reads.keys)
    unwritten.update({key: None for key in reads.keys if key not in written})
    if not state.writes.is_large:
        written.update(find_listed(reads.key_spans, sorted(state.writes.recent)))
    count = len(unwritten)
    if count > TRANSACTION_KEYS_MAX or sum(map(len, unwritten)) > READ_SET_KEY_BYTES_MAX:
        spans += condense_keys(unwritten, READ_SET_KEY_BYTES_MAX // KEY_BYTES_MAX)
    spans += reads.spans + unlisted_spans(reads.key_spans)
    return ReadSet(reads.ts, unwritten | dict.fromkeys(written), spans, reads.rows + count - len(unwritten))
