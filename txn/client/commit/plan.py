"""The choices of a commit, as pure functions. `docs/internals/transactions.md` has the rules.

A commit runs in *rounds*, and most need only one. A round chooses who validates the reads, and then a protocol for the
writes. In both tables, the first matching row applies.

    Validation    When                                        Requests before the protocol's                  Rules
    BY_LEADERS    in the first round, with row locks and no   none; the dependencies go with the writes       N13, C9
                  adds, if it depends only on a few keys
    NEW_SNAPSHOT  after a refused add; or with locks or from  Refresh for the reads and, if READ COMMITTED,   N7, C8,
                  SQL: if READ COMMITTED, large, or after an  CheckKeys for the locks, at a new timestamp     K7
                  aborted round
    FRESH         with locks, or `require_fresh_commit`       GetTimestamps, for `min_commit_ts`              C7
    AT_COMMIT_TS  otherwise                                   none; the reads go with the writes              C1

    Protocol      When                                        Requests                                        Rules
    LARGE         the writes have spilled to a file           BeginLargeTxn, LargePrewrite for each batch,    B1 to B6
                                                              LargeRefresh, CommitLargeTxn, HeartbeatTxn
    REFRESH       no writes, and FRESH                        Refresh to each range that was read             C7
    NOTHING       no writes                                   none                                            C0
    ONE_PHASE     the writes are in one range, and the        OnePhaseCommit to its leader; ExactCommit for   C2, G1
                  commit is small                             etcd's keys; LockedCommit if BY_LEADERS
    CHECKED       BY_LEADERS                                  GetTimestamps unless it is a single statement,  C9
                                                              then LockedCommitRequest to a coordinator
    TWO_PHASE     otherwise                                   CommitChunk for all but the last 2 MiB, then    C3 to C6
                                                              CommitRequest to a coordinator

A commit is small if it has at most 20,000 writes and 3 MiB, and has not read too many rows (`_is_small`). A key that is
locked exclusively counts as written (N8). The key-value API also locks a second key for it, in the coordination key
space, which is often in another range. With BY_LEADERS, ONE_PHASE needs the dependencies in the same range too.

A coordinator sends a Prewrite to each written range. That commits if every key that was read is also written, or if the
commit stays at `start_ts` (C4). Otherwise the coordinator sends Refresh and PutTxnRecord (C5).

A leader rejects ONE_PHASE if the commit lies above `start_ts` and has read another range. TWO_PHASE then follows in the
same round. If a round that is validated BY_LEADERS cannot commit, the next one uses the other rows.

Adds travel with the writes if `can_send_adds` and the cluster version allow it (K6). Otherwise, and in the rounds after
a range has refused one, the client reads their keys after the validation, and sends the sums as plain writes (K8).
"""

from enum import Enum, auto
from typing import Final

from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.attempt.state import SENDING, TxnState
from argosy.txn.client.attempt.writes import WriteBuffer
from argosy.txn.client.commit.commit_set import CommitSet
from argosy.txn.protocol.commit_request import CHUNK_BYTES_MAX
from argosy.txn.protocol.config import CHECK_KEYS_MAX, REFRESH_SPAN_KEYS_MAX, WRITE_SET_KEY_BYTES_MAX
from argosy.txn.protocol.counters import SENT_ADDS_MAX
from argosy.txn.protocol.errors import Aborted
from argosy.txn.protocol.lease_names import leases_named_by

ONE_PHASE_BYTES_MAX: Final = 3 << 20  # A larger transaction uses two-phase commit even within one range.
ONE_PHASE_KEYS_MAX: Final = 20_000  # Likewise, because each replica applies a one-phase commit in a single step.
SENT_ADD_KEY_BYTES_MAX: Final = 512 << 10  # A request repeats the keys of its adds, beyond the size of its writes.


class Validation(Enum):
    """The way in which a round shows that the attempt's reads hold at its commit timestamp."""

    BY_LEADERS = auto()
    NEW_SNAPSHOT = auto()
    FRESH = auto()
    AT_COMMIT_TS = auto()


class CommitProtocol(Enum):
    """The way in which a round sends the writes."""

    LARGE = auto()
    REFRESH = auto()
    NOTHING = auto()
    ONE_PHASE = auto()
    CHECKED = auto()
    TWO_PHASE = auto()


def has_dependencies(state: TxnState) -> bool:
    """Return whether the attempt depends on more than its read set."""
    return state.locks is not None or state.terms.revalidation is not None


def choose_validation(state: TxnState, is_first_round: bool, has_aborted: bool, was_refused: bool) -> Validation:
    """Return the row of the first table."""
    if was_refused:
        return Validation.NEW_SNAPSHOT
    if has_dependencies(state):
        if is_first_round and _leaders_can_check(state):
            return Validation.BY_LEADERS
        if has_aborted or state.is_read_committed or state.writes.is_large:  # A large one has much to lose later.
            return Validation.NEW_SNAPSHOT
    return Validation.FRESH if state.terms.is_fresh else Validation.AT_COMMIT_TS


def _leaders_can_check(state: TxnState) -> bool:
    """Return whether the attempt has locks that fence it, and depends only on a few single keys (rule N13)."""
    locks, reads = state.locks, state.reads
    if locks is None or not state.terms.is_fresh or state.writes.is_large or locks.prefixes or locks.log is not None:
        return False
    if reads.spans or reads.key_spans or reads.earlier or state.writes.adds:
        return False
    return bool(locks.wanted) and len(locks.wanted) + len(reads.keys) <= CHECK_KEYS_MAX and max_commit_ts(state) > 0


def max_commit_ts(state: TxnState) -> int:
    """Return the highest timestamp at which the attempt can commit without asking its revalidation, or 0."""
    revalidation = state.terms.revalidation
    return TIMESTAMP_MAX if revalidation is None else revalidation.valid_until(state)


def can_send_adds(writes: WriteBuffer) -> bool:
    """Return whether the ranges can evaluate all pending adds. They cannot in a commit that is or may become large."""
    if writes.is_large or writes.size > WRITE_SET_KEY_BYTES_MAX or len(writes.adds) > SENT_ADDS_MAX:
        return False
    fit_request = sum(map(len, writes.adds)) <= SENT_ADD_KEY_BYTES_MAX
    return fit_request and all(each.can_be_sent for each in writes.adds.values())


def choose_protocol(commit_set: CommitSet, is_in_one_range: bool) -> CommitProtocol | None:
    """Return the row of the second table, or None if no protocol can let the leaders check this commit."""
    if commit_set.spilled is not None:
        return CommitProtocol.LARGE
    if not commit_set.writes:
        return CommitProtocol.REFRESH if commit_set.min_commit_ts else CommitProtocol.NOTHING
    if is_in_one_range and _is_small(commit_set):
        return CommitProtocol.ONE_PHASE
    if commit_set.lock_terms is None:
        return CommitProtocol.TWO_PHASE
    fits_one_request = commit_set.size <= CHUNK_BYTES_MAX and not leases_named_by(commit_set.writes)
    return CommitProtocol.CHECKED if fits_one_request else None


def _is_small(commit_set: CommitSet) -> bool:
    """Return whether each replica can apply the commit in one step, and without a coordinator's help (rule E16)."""
    return (
        len(commit_set.writes) <= ONE_PHASE_KEYS_MAX
        and commit_set.size <= ONE_PHASE_BYTES_MAX
        and len(commit_set.reads) + commit_set.scanned_rows <= REFRESH_SPAN_KEYS_MAX
        and not commit_set.copied_bytes
    )


def may_repeat(state: TxnState, error: Aborted) -> bool:
    """Return whether a commit whose round was aborted can succeed after a turn or a lock, or on a newer snapshot."""
    if state.phase is not SENDING:  # An earlier error is that of a dependency.
        return False
    if error.is_behind_turn and not state.terms.aborts_at_lock:
        return True
    if error.is_behind_lock and state.terms.is_only_attempt:
        return True
    if not has_dependencies(state):
        return False
    if state.is_read_committed or (error.is_blocked and state.waits_for_locks):
        return True
    if state.reads.key_spans:  # The commit has checked spans in place of some keys. A new snapshot checks the keys.
        return True
    if not error.key:  # A coordinator cannot always name the key. The next snapshot shows whether a read has changed.
        return state.locks is not None
    revalidation = state.terms.revalidation
    return revalidation is not None and error.key.startswith(revalidation.key[1:])
