"""What the commit protocol's commands and queries answer: expected outcomes, values.

Owns the replies and what each says of the copy that it answers, and of others (F1, F3); class tags 144 to 175.
A reply that "changed nothing" is definite for its copy alone. Does not own the refusals of every range
(ranges/base/messages.py) or of every host (node/protocol/messages.py). Read next: txn/requests/write.py.
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.messages import Intent


class Committed(Message, frozen=True, tag=Tag.COMMITTED):
    """The attempt is committed, and stands at `commit`."""

    commit_ts: int


class TxnAborted(Message, frozen=True, tag=Tag.TXN_ABORTED):
    """A bar or a verdict says that this attempt never happens, whichever copy comes."""


class Locked(Message, frozen=True, tag=Tag.LOCKED):
    """Somebody's intent stands in the way. Changed nothing (F1): send again, or give way (C6)."""

    intent: Intent


class ReadConflict(Message, frozen=True, tag=Tag.READ_CONFLICT):
    """`key` changed after the attempt read it. Changed nothing, and will be the answer for ever (F1)."""

    key: bytes


class TimestampPushed(Message, frozen=True, tag=Tag.TIMESTAMP_PUSHED):
    """The timestamp is taken, or its sub-steps are used up. Changed nothing: send again with a fresh A (F1)."""


class OnePhaseRejected(Message, frozen=True, tag=Tag.ONE_PHASE_REJECTED):
    """C2 cannot do it: part of V is elsewhere and C lies above S. Changed nothing; says nothing of other copies."""


class StartTsTooOld(Message, frozen=True, tag=Tag.START_TS_TOO_OLD):
    """F4: the attempt lies at or below `closed` or the safe point. `tick` is what was taken for a one-shot put."""

    request_ts: int


class PrewriteResponse(Message, frozen=True, tag=Tag.PREWRITE_RESPONSE):
    """Every key has its intent, or its version by this id: the C_k, in the order of the message's writes."""

    key_commit_ts: tuple[int, ...]


class RolledBack(Message, frozen=True, tag=Tag.ROLLED_BACK):
    """The attempt may never write this key."""


class RollbackRefused(Message, frozen=True, tag=Tag.ROLLBACK_REFUSED):
    """The attempt has written this key: its version stands at `commit`, or (0) its intent stands."""

    commit_ts: int


class TxnRecordResponse(Message, frozen=True, tag=Tag.TXN_RECORD_RESPONSE):
    """The attempt's verdict, which is final: its C, or 0 for aborted."""

    commit_ts: int


class IntentMissing(Message, frozen=True, tag=Tag.INTENT_MISSING):
    """An explicit commit was not accepted: the primary's intent does not stand (C5)."""


class GcResponse(Message, frozen=True, tag=Tag.GC_RESPONSE):
    """So many rows went; go on at `next`, or (None) this range is done."""

    resume_key: bytes | None
    removed: int


# -- of queries ----------------------------------------------------------------------------------------------------


class ReadResponse(Message, frozen=True, tag=Tag.READ_RESPONSE):
    """What the keys held at `at`, in the order of the read, or the first of them; None where there was nothing."""

    read_ts: int
    values: tuple[bytes | None, ...]
    holds_rows: ClassVar[bool] = True


class ScanResponse(Message, frozen=True, tag=Tag.SCAN_RESPONSE):
    """What a scan found at `at`, in its order. `more`: the covered part is [start, more), reverse [more, end)."""

    read_ts: int
    rows: tuple[tuple[bytes, bytes], ...]
    resume_key: bytes | None
    holds_rows: ClassVar[bool] = True


class BelowSafePoint(Message, frozen=True, tag=Tag.BELOW_SAFE_POINT):
    """The time lies below the safe point, where versions may be gone (F5, R4)."""

    safe_point: int


class TxnStatusResponse(Message, frozen=True, tag=Tag.TXN_STATUS_RESPONSE):
    """The verdict (C, 0 for aborted, None for none yet), and the primary's intent if it stands."""

    commit_ts: int | None
    intent: Intent | None


class QueryIntentResponse(Message, frozen=True, tag=Tag.QUERY_INTENT_RESPONSE):
    """The attempt's mark on a key: C_k of its intent, C of its version, or 0 for neither."""

    commit_ts: int
    is_intent: bool


class ScanIntentsResponse(Message, frozen=True, tag=Tag.SCAN_INTENTS_RESPONSE):
    """Intents in key order; go on at `more`, or (None) the range is done."""

    intents: tuple[Intent, ...]
    resume_key: bytes | None


class RefreshResume(Message, frozen=True, tag=Tag.REFRESH_RESUME):
    """V holds up to this key, which is as far as was looked: ask for the rest."""

    resume_key: bytes
