"""The queries of the commit protocol, which a range's leader answers in one step.

Reads and refreshes follow rules R1 to R4 and update the timestamp cache. Status queries do not, because their callers
act on the answer only through the log. The replica confirms its leadership, by lease or ReadIndex, before it calls
`read` (`node/replica/replica.py`).
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, Request, Wait, whole_size
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import READ_KEYS_MAX, SCAN_BYTES_MAX, SKIMMED_BYTES_PER_KEY
from argosy.ranges.base.keys import INTENT_KIND, decode_key, encode_key, is_valid_bound, is_valid_key, key_weight
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import RefreshResult, decode_intent, intent_start_ts
from argosy.ranges.state.requests import RangeQuery, RangeWide
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import ScanResult, evaluate_read, read_values, scan_span
from argosy.txn.protocol.config import INTENT_SCAN_KEYS_MAX, REFRESH_SPAN_KEYS_MAX, TXN_LIVENESS_SECONDS_MAX
from argosy.txn.protocol.replies import (
    BelowSafePoint,
    QueryIntentResponse,
    ReadConflict,
    ReadResponse,
    RefreshResume,
    ScanIntentsResponse,
    ScanResponse,
    StartTsTooOld,
    TxnStatusResponse,
)
from argosy.txn.requests.shapes import SHORT_READ_KEYS_MAX, AtKey, PointRead, SnapshotQuery
from argosy.txn.requests.write import refresh_read_set
lazy from argosy.node.base.footprint import NO_FOOTPRINT, Footprint, ScanWindow
lazy from argosy.txn.evaluation.admission import wait_or_die
lazy from argosy.txn.protocol.validation import (
    are_non_negative,
    are_valid_keys,
    are_valid_spans,
    is_valid_txn_id,
    require,
)


class ReadRequest(PointRead, Message, frozen=True, tag=Tag.READ_REQUEST):
    """A point read of several keys at `read_ts`. If that is 0, the serving node fetches a timestamp (rule C2a).

    Replies: ReadResponse, which covers only the first keys if the values are too large for one reply, or
    BelowSafePoint.
    """

    keys: tuple[bytes, ...]
    read_ts: int
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        keys = self.keys
        if self.read_ts < 0 or not 0 < len(keys) <= READ_KEYS_MAX or not are_valid_keys(keys):
            raise ValueError(f"a read needs 1 to {READ_KEYS_MAX} valid keys and a non-negative timestamp")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the keys on the leader (rules R1 to R4)."""
        read_ts = self.read_ts or request.ts
        if read_ts < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        return evaluate_read(machine, request, self.keys, read_ts)

    def read_applied(self, machine: RangeStateMachine, request: Request) -> ReadResponse | None:
        """Read from applied data only, for a follower read (rule R4). Returns None if an intent blocks the read."""
        read_ts, request.keys_scanned = self.read_ts or request.ts, len(self.keys)
        result = read_values(machine, self.keys, read_ts)
        return None if isinstance(result, Intent) else ReadResponse(read_ts, result)


class ScanRequest(SnapshotQuery, KeyedRequest, Message, frozen=True, tag=Tag.SCAN_REQUEST):
    """A scan of [start, end) at `read_ts`. If that is 0, the serving node fetches a timestamp.

    The scan stops at the end of the range, after `limit` rows or `bytes_max` bytes (0 for the default), or at the
    limits of one reply. It always covers at least one key. Only the covered part enters the timestamp cache.

    Replies: ScanResponse, whose `resume_key` marks the end of the covered part, or BelowSafePoint.
    """

    start: bytes
    end: bytes
    read_ts: int
    limit: int
    bytes_max: int
    reverse: bool
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(are_valid_spans(((self.start, self.end),)), "a scan has an invalid start or end key")
        require(are_non_negative(self.read_ts, self.limit, self.bytes_max), "a scan has a negative timestamp or limit")
        require(self.start < self.end, "a scan's start key must be below its end key")

    def key_access(self) -> KeyAccess:
        """Return the span."""
        return KeyAccess(spans=((self.start, self.end),))

    def footprint(self) -> Footprint:
        """Return the rows of one reply."""
        return Footprint(windows=(ScanWindow(self.start, self.end, self.limit, self.bytes_max, self.reverse),))

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the scan begins in [start, end). It may continue in another range."""
        return start < self.end <= end if self.reverse else start <= self.start < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the key at which the scan begins as both bounds, because its extent is not known in advance."""
        return (self.end, self.end) if self.reverse else (self.start, self.start)

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Scan on the leader, applying rules R1 to R4 to the covered part."""
        return self.evaluate(machine, request, min(self.bytes_max, SCAN_BYTES_MAX), None)

    def evaluate(
        self,
        machine: RangeStateMachine,
        request: Request,
        bytes_max: int,
        versions: list[int] | None,
        cut: bool = False,
    ) -> Answer | Wait:
        """Scan like `read`, up to `bytes_max`. The version of each row is appended to `versions`, if that is given."""
        read_ts = self.read_ts or request.ts
        if read_ts < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        leader_state = machine.active_leader_state
        first, last = self.clip_to_range(machine)
        result = scan_span(machine, first, last, read_ts, self.limit, bytes_max, self.reverse, versions, cut)
        request.keys_scanned = result.keys_scanned
        if result.resume_key is not None:
            first, last = (result.resume_key, last) if self.reverse else (first, result.resume_key)
        blocked = leader_state.first_blocked_key(first, last, read_ts)
        if blocked is not None:
            return machine.wait_for_write(blocked)
        leader_state.record_span_read(first, last, read_ts)
        if result.intent is not None:
            return machine.wait_to_read(result.intent, read_ts)
        return Answer(self._response(machine, result, read_ts))

    def read_applied(self, machine: RangeStateMachine, request: Request) -> ScanResponse | None:
        """Scan applied data only, for a follower read (rule R4). Returns None if an intent blocks the scan."""
        read_ts, (first, last) = self.read_ts or request.ts, self.clip_to_range(machine)
        result = scan_span(machine, first, last, read_ts, self.limit, min(self.bytes_max, SCAN_BYTES_MAX), self.reverse)
        request.keys_scanned = result.keys_scanned
        return None if result.intent is not None else self._response(machine, result, read_ts)

    def clip_to_range(self, machine: RangeStateMachine) -> tuple[bytes, bytes]:
        """Return the part of the span that lies in this range."""
        return max(self.start, machine.start), min(self.end, machine.end)

    def _response(self, machine: RangeStateMachine, result: ScanResult, read_ts: int) -> ScanResponse:
        resume_key = result.resume_key
        if resume_key is None:
            first, last = self.clip_to_range(machine)
            resume_key = (
                (first if self.start < first else None) if self.reverse else (last if last < self.end else None)
            )
        return ScanResponse(read_ts, tuple(result.rows), resume_key)


class Refresh(RangeQuery, Message, frozen=True, tag=Tag.REFRESH):
    """A check that part of the read set has not changed between `start_ts` and `commit_ts` (rule C5).

    Replies: Done; RefreshResume if a span is too large for one step; ReadConflict; Locked if an older transaction's
    intent outlasts the grace period (rule C6); or StartTsTooOld.
    """

    txn_id: bytes
    start_ts: int
    priority: int
    commit_ts: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_txn_id(self.txn_id) and are_non_negative(self.start_ts, self.priority, self.commit_ts),
            "a refresh has an invalid transaction id or timestamp",
        )
        require(are_valid_keys(self.reads) and are_valid_spans(self.spans), "a refresh has invalid keys or spans")

    def key_access(self) -> KeyAccess:
        """Return the read set."""
        return KeyAccess(self.reads, self.spans)

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Whether the refresh may visit many keys."""
        return len(self.reads) > SHORT_READ_KEYS_MAX or bool(self.spans)

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys and spans are in [start, end)."""
        return all(start <= key < end for key in self.reads) and all(
            start <= first and last <= end for first, last in self.spans
        )

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read at `commit_ts` (rules R1 to R3), and check that there is no version in (start_ts, commit_ts]."""
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        leader_state, read_ts = machine.active_leader_state, self.commit_ts
        request.keys_scanned = len(self.reads)
        for key in self.reads:
            if leader_state.is_blocked(key, read_ts):
                return machine.wait_for_write(key)
            leader_state.record_read(key, read_ts)
        for first, last in self.spans:
            blocked = leader_state.first_blocked_key(first, last, read_ts)
            if blocked is not None:
                return machine.wait_for_write(blocked)
            leader_state.record_span_read(first, last, read_ts)
        result = self.find_changes(machine)
        request.keys_scanned += result.keys_scanned
        if result.intent is not None and result.intent.is_large:
            return machine.wait_to_read(result.intent, read_ts)
        if result.intent is not None:
            return wait_or_die(machine, result.intent, self.priority, self.txn_id, request, now)
        if result.changed_key is not None:
            return Answer(ReadConflict(result.changed_key))
        return Answer(Done() if result.resume_key is None else RefreshResume(result.resume_key))

    def find_changes(self, machine: RangeStateMachine) -> RefreshResult:
        """Look for a blocking intent or a changed key, in a bounded part of each span."""
        return refresh_read_set(
            machine, self.reads, self.spans, self.start_ts, self.commit_ts, self.txn_id, REFRESH_SPAN_KEYS_MAX, True
        )


class CheckTxnStatus(RangeQuery, Message, frozen=True, tag=Tag.CHECK_TXN_STATUS):
    """A query for a transaction's status and its primary intent (rule X1).

    The status comes from the transaction record, or from the transaction's version on the primary key. If there is
    neither, the query waits up to `wait_seconds` for one.

    Replies: TxnStatusResponse or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: int
    wait_seconds: float
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_key(self.primary) and is_valid_txn_id(self.txn_id) and self.start_ts >= 0,
            "a status query has an invalid primary key, transaction id or start_ts",
        )
        require(
            0 <= self.wait_seconds <= TXN_LIVENESS_SECONDS_MAX,
            f"a status query's wait must be between 0 and {TXN_LIVENESS_SECONDS_MAX} seconds",
        )

    def key_access(self) -> KeyAccess:
        """Return the primary key."""
        return KeyAccess((self.primary,))

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the primary key is in [start, end)."""
        return start <= self.primary < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Return the status as soon as it is decided or the wait is over."""
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        commit_ts = machine.mvcc.txn_status(self.primary, self.txn_id, self.start_ts)
        # This order of operations is exact near the deadline, so rounding cannot prolong the wait forever.
        remaining = request.arrived_at + self.wait_seconds - now
        if commit_ts is None and remaining > 0:
            return machine.wait_for_txn(self.txn_id, remaining)
        intent = machine.mvcc.get_intent(self.primary)
        return Answer(
            TxnStatusResponse(commit_ts, intent if intent is not None and intent.txn_id == self.txn_id else None)
        )


class QueryIntent(AtKey, RangeQuery, Message, frozen=True, tag=Tag.QUERY_INTENT):
    """A query for whether a transaction has written a key (rules X2 and M4).

    Replies: QueryIntentResponse or StartTsTooOld.
    """

    key: bytes
    txn_id: bytes
    start_ts: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_key(self.key) and is_valid_txn_id(self.txn_id) and self.start_ts >= 0,
            "an intent query has an invalid key, transaction id or start_ts",
        )

    def key_access(self) -> KeyAccess:
        """Return the key."""
        return KeyAccess((self.key,))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Return the timestamp of the transaction's intent, else that of its version, else 0."""
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        intent = machine.mvcc.get_intent(self.key)
        if intent is not None and intent.txn_id == self.txn_id:
            return Answer(QueryIntentResponse(intent.commit_ts, True))
        return Answer(QueryIntentResponse(machine.mvcc.find_commit_ts(self.key, self.txn_id, self.start_ts), False))


class ScanIntents(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.SCAN_INTENTS):
    """A query for up to `limit` intents with start_ts <= `max_start_ts`, from `start` on (step 2 of GC, rule F5).

    The reply is a ScanIntentsResponse. It may have a `resume_key` even if it holds no intents.
    """

    start: bytes
    limit: int
    max_start_ts: int

    def check(self) -> None:
        """Validate the fields."""
        require(self.start == b"" or is_valid_bound(self.start), "an intent scan has an invalid start key")
        require(self.limit > 0, "an intent scan's limit must be at least 1")
        require(self.max_start_ts >= 0, "an intent scan's max_start_ts must not be negative")

    def _skips(self, machine: RangeStateMachine) -> bool:
        return machine.mvcc.statistics.summary().oldest_intent > self.max_start_ts

    def next_footprint(self, machine: RangeStateMachine, request: Request) -> Footprint:
        """Return the rows from `start` on, unless the range's summary answers the query."""
        if self._skips(machine):
            return NO_FOOTPRINT
        return Footprint(windows=(ScanWindow(self.start, machine.end),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Collect intents by looking at the first row of each key, which is where an intent sorts."""
        if self._skips(machine):
            return Answer(ScanIntentsResponse((), None))
        intents: list[Intent] = []
        first, last, size = encode_key(max(self.start, machine.start)), encode_key(machine.end), 0
        visits = 0
        for prefix, suffix, row in machine.mvcc.stored.first_rows(first, last, cut=True):
            if visits >= INTENT_SCAN_KEYS_MAX or len(intents) >= self.limit or size >= SCAN_BYTES_MAX:
                return Answer(ScanIntentsResponse(tuple(intents), decode_key(prefix)))
            visits += key_weight(prefix) + len(row) // SKIMMED_BYTES_PER_KEY
            if suffix[0] == INTENT_KIND and intent_start_ts(row) <= self.max_start_ts:
                intents.append(decode_intent(decode_key(prefix), machine.mvcc.intent_header(prefix, row)))
                size += whole_size(machine.mvcc.view, prefix, suffix, row)  # Its resolution copies the value.
        return Answer(ScanIntentsResponse(tuple(intents), None))
