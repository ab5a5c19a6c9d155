"""The replies to the commands and queries of the commit protocol.

A reply that says "nothing was written" speaks only for the RPC attempt that it answers. Another attempt of the same
request may still be applied (rules F1 and F3). Routing errors are in `ranges/base/messages.py` and
`node/protocol/messages.py`.
"""

from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.messages import Intent


class Committed(Message, frozen=True, tag=Tag.COMMITTED):
    """The transaction is committed at `commit_ts`."""

    commit_ts: int


class TxnAborted(Message, frozen=True, tag=Tag.TXN_ABORTED):
    """A rollback record or an aborted transaction record prevents every attempt of this transaction."""


class Locked(Message, frozen=True, tag=Tag.LOCKED):
    """Another transaction's intent blocks the request. Nothing was written. Resend it or abort (rules F1, C6)."""

    intent: Intent


class ReadConflict(Message, frozen=True, tag=Tag.READ_CONFLICT):
    """`key` changed after the transaction read it. Nothing was written.

    For a Prewrite this is permanent. Another attempt of a one-phase commit may still succeed at start_ts (rule F1).
    """

    key: bytes


class TimestampPushed(Message, frozen=True, tag=Tag.TIMESTAMP_PUSHED):
    """The commit timestamp is too low, or its logical part is exhausted.

    Nothing was written. Resend the request with a fresh min_commit_ts (rule F1).
    """


class OnePhaseRejected(Message, frozen=True, tag=Tag.ONE_PHASE_REJECTED):
    """One-phase commit is not possible: commit_ts is above start_ts, and part of the read set is in another range.

    The client must fall back to two-phase commit (rule C3). This attempt wrote nothing, but another may still be
    applied.
    """


class StartTsTooOld(Message, frozen=True, tag=Tag.START_TS_TOO_OLD):
    """The transaction began at or below the range's `min_start_ts` or safe point (rule F4).

    For an autocommit put, `request_ts` is the fresh timestamp that the node fetched for it. Otherwise it is 0.
    """

    request_ts: int


class ConditionFailed(Message, frozen=True, tag=Tag.CONDITION_FAILED):
    """A conditional put or an add found this value and version at `read_ts`, and wrote nothing.

    Another attempt of the request may still succeed (rule K3).
    """

    read_ts: int
    value: bytes | None
    version: int
    holds_rows: ClassVar[bool] = True


class AddRefused(Message, frozen=True, tag=Tag.ADD_REFUSED):
    """A key has refused a transaction's add, so this attempt wrote nothing. Another may still succeed (rule K7)."""


class NeedsTransaction(Message, frozen=True, tag=Tag.NEEDS_TRANSACTION):
    """A write that keeps a TTL wrote nothing, because it may have to write an attachment row too (rule E11)."""


class KeyLeases(Message, frozen=True, tag=Tag.KEY_LEASES):
    """The version and the named lease of each of the first requested keys. Either is 0 if there is none."""

    read_ts: int
    found: tuple[tuple[int, int], ...]


class Added(Message, frozen=True, tag=Tag.ADDED):
    """An add is committed at `commit_ts`, and has set the counter to `total`."""

    commit_ts: int
    total: int


class PrewriteResponse(Message, frozen=True, tag=Tag.PREWRITE_RESPONSE):
    """Every key has an intent or a version of this transaction. The timestamps are in the order of the writes."""

    key_commit_ts: tuple[int, ...]


class RolledBack(Message, frozen=True, tag=Tag.ROLLED_BACK):
    """A rollback record exists, so the transaction can never write this key."""


class RollbackRefused(Message, frozen=True, tag=Tag.ROLLBACK_REFUSED):
    """The transaction has already written this key: as a version at `commit_ts`, or as an intent if that is 0."""

    commit_ts: int


class TxnRecordResponse(Message, frozen=True, tag=Tag.TXN_RECORD_RESPONSE):
    """The transaction's final outcome: its `commit_ts`, or 0 if it aborted."""

    commit_ts: int


class IntentMissing(Message, frozen=True, tag=Tag.INTENT_MISSING):
    """An explicit commit was rejected because the primary's intent does not exist (rule C5)."""


class SurveyBegun(Message, frozen=True, tag=Tag.SURVEY_BEGUN):
    """The leader's bound on the timestamps of the versions that existed when a survey began."""

    newest_write: int


class GcResponse(Message, frozen=True, tag=Tag.GC_RESPONSE):
    """The number of rows removed, and the key at which to continue. `resume_key` is None at the end of the range."""

    resume_key: bytes | None
    removed: int


# -- Replies to queries ----------------------------------------------------------------------------------------------


class ReadResponse(Message, frozen=True, tag=Tag.READ_RESPONSE):
    """The values at `read_ts` in request order, with None for a missing key. A large read returns only a prefix."""

    read_ts: int
    values: tuple[bytes | None, ...]
    holds_rows: ClassVar[bool] = True


class ScanResponse(Message, frozen=True, tag=Tag.SCAN_RESPONSE):
    """The rows at `read_ts`, in scan order.

    If `resume_key` is set, the scan covered only [start, resume_key), or [resume_key, end) in reverse.
    """

    read_ts: int
    rows: tuple[tuple[bytes, bytes], ...]
    resume_key: bytes | None
    holds_rows: ClassVar[bool] = True


class SpansResponse(Message, frozen=True, tag=Tag.SPANS_RESPONSE):
    """A page for each of the first spans of a request."""

    read_ts: int
    pages: tuple[ScanResponse, ...]
    holds_rows: ClassVar[bool] = True


class VersionedResponse(Message, frozen=True, tag=Tag.VERSIONED_RESPONSE):
    """The reply to a read or scan, and the version of each of its values or rows. A missing key has version 0.

    In the reply to `ScanHeads`, `sizes` has the full length of each value.
    """

    response: ReadResponse | ScanResponse
    versions: tuple[int, ...]
    sizes: tuple[int, ...] = ()
    holds_rows: ClassVar[bool] = True

    @property
    def read_ts(self) -> int:
        """The timestamp of the read."""
        return self.response.read_ts


class CountResponse(Message, frozen=True, tag=Tag.COUNT_RESPONSE):
    """The number of keys at `read_ts`. If `resume_key` is set, the count covered only [start, resume_key)."""

    read_ts: int
    count: int
    resume_key: bytes | None


class ComputeResponse(Message, frozen=True, tag=Tag.COMPUTE_RESPONSE):
    """The result of a program for the `row_count` values in [start, covered_end) at `read_ts`.

    If `result` is None, the node has declined for `reason`, and the reply covers nothing.
    """

    read_ts: int
    result: bytes | None
    row_count: int
    covered_end: bytes
    reason: str = ""
    holds_rows: ClassVar[bool] = True


class BelowSafePoint(Message, frozen=True, tag=Tag.BELOW_SAFE_POINT):
    """The read timestamp is below the GC safe point, so its versions may be gone (rules R4, F5)."""

    safe_point: int


class TxnStatusResponse(Message, frozen=True, tag=Tag.TXN_STATUS_RESPONSE):
    """A transaction's status, and its primary intent if that exists.

    `commit_ts` is positive if the transaction committed, 0 if it aborted, and None if it is undecided.
    """

    commit_ts: int | None
    intent: Intent | None


class QueryIntentResponse(Message, frozen=True, tag=Tag.QUERY_INTENT_RESPONSE):
    """The timestamp of the transaction's intent or version on a key, or 0 if it has neither."""

    commit_ts: int
    is_intent: bool


class ScanIntentsResponse(Message, frozen=True, tag=Tag.SCAN_INTENTS_RESPONSE):
    """Intents in key order, and the key at which to continue. `resume_key` is None at the end of the range."""

    intents: tuple[Intent, ...]
    resume_key: bytes | None


class RefreshResume(Message, frozen=True, tag=Tag.REFRESH_RESUME):
    """The span is unchanged up to `resume_key`, where the step's key limit was reached. Refresh the rest next."""

    resume_key: bytes


PRESENT: Final = 1
CHANGED: Final = 2


class KeysChecked(Message, frozen=True, tag=Tag.KEYS_CHECKED):
    """The reply to `CheckKeys`. `states` has a byte for each key, with the bits PRESENT and CHANGED."""

    read_ts: int
    states: bytes


def locked_by_lock(key: bytes, turn_priority: int = 0) -> Locked:
    """Return the refusal of a write by a lock (rule N3), or by the protected turn with `turn_priority`."""
    return Locked(Intent(key, bytes(TXN_ID_BYTES), 0, turn_priority, 0, key, (), False))


def is_turn(intent: Intent) -> bool:
    """Return whether the intent of a `Locked` reply stands for a turn after which the prewrite is next (rule Q4)."""
    return is_lock(intent) and intent.priority > 0


def is_lock(intent: Intent) -> bool:
    """Return whether the intent of a `Locked` reply stands for a lock."""
    return not intent.start_ts


# The replies of successful reads. Each has a `read_ts`.
READ_RESPONSES = (
    ReadResponse,
    ScanResponse,
    SpansResponse,
    CountResponse,
    ComputeResponse,
    VersionedResponse,
    KeyLeases,
)
