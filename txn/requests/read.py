"""The queries of the commit protocol: what a range's leader answers in one step, after R1 to R4 or without them.

Owns their messages and the order of their checks; class tags 137 to 142. Reads raise floors (R2), look-ups of an
attempt do not: whoever believes one acts through the log afterwards. Does not own the changes (txn/requests/write.py),
nor the read round or lease that stands before `read` (node/replica/replica.py). Read next: txn/__init__.py.
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import READ_KEYS_MAX, SCAN_BYTES_MAX
from argosy.ranges.base.keys import INTENT_KIND, decode_key, encode_key, is_valid_bound, is_valid_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import decode_intent, intent_start_ts
from argosy.ranges.state.requests import RangeQuery, RangeWide
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation import read as sights
from argosy.txn.evaluation.intents import wait_or_die
from argosy.txn.evaluation.read import ScanResult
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
from argosy.txn.protocol.validation import are_non_negative, are_valid_keys, are_valid_spans, is_valid_txn_id, require
from argosy.txn.requests.write import refresh_read_set

SHORT_READ_KEYS_MAX = 64  # of a read that is answered whatever else a step has to do


class ReadRequest(RangeQuery, KeyedRequest, Message, frozen=True, tag=Tag.READ_REQUEST):
    """The values of these keys at `at`; 0 for a one-shot get, at the tick that its node takes for the copy (C2a).

    -> Values, of the first keys only where all are too large for one reply, or BelowSafe.
    """

    write_keys: tuple[bytes, ...]
    read_ts: int
    returns_rows: ClassVar[bool] = True

    def check(self) -> None:
        """Its limits."""
        keys = self.write_keys
        if self.read_ts < 0 or not 0 < len(keys) <= READ_KEYS_MAX or not are_valid_keys(keys):
            raise ValueError(f"a read has 1 to {READ_KEYS_MAX} keys within the limits, and a time")

    @property
    def needs_timestamp(self) -> bool:  # type: ignore[override]
        """Does its node take the time?"""
        return not self.read_ts

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Are its keys many?"""
        return len(self.write_keys) > SHORT_READ_KEYS_MAX

    def within(self, start: bytes, end: bytes) -> bool:
        """Are all of its keys here?"""
        return start <= min(self.write_keys) and max(self.write_keys) < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """From its first key to its last."""
        return min(self.write_keys), max(self.write_keys)

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """R1 to R4 for each key."""
        read_ts = self.read_ts or request.ts
        if read_ts < machine.safe_point:
            return Answer(BelowSafePoint(machine.safe_point))
        return sights.evaluate_read(machine, request, self.write_keys, read_ts)

    def read_applied(self, machine: RangeStateMachine, request: Request) -> ReadResponse | None:
        """R4 alone, from what is applied here; None where R3 has to be carried out first."""
        read_ts, request.keys_scanned = self.read_ts or request.ts, len(self.write_keys)
        found = sights.read_values(machine, self.write_keys, read_ts)
        return None if isinstance(found, Intent) else ReadResponse(read_ts, found)


class ScanRequest(RangeQuery, KeyedRequest, Message, frozen=True, tag=Tag.SCAN_REQUEST):
    """The rows of [start, end) at `at` (0: one-shot), as far as this range, `limit` rows (0: no wish) and the
    bytes and rows that one reply may cost go; the limits are met exactly, and at least one key is covered.

    -> Rows, whose `more` says which part is covered, or BelowSafe. Only that part's floor rises.
    """

    start: bytes
    end: bytes
    read_ts: int
    limit: int
    bytes_max: int
    reverse: bool
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True

    def check(self) -> None:
        """Its limits."""
        require(are_valid_spans(((self.start, self.end),)), "a scan's start or end is no key")
        require(are_non_negative(self.read_ts, self.limit, self.bytes_max), "a scan's numbers are wrong")
        require(self.start < self.end, "a scan goes from a key to a greater one")

    @property
    def needs_timestamp(self) -> bool:  # type: ignore[override]
        """Does its node take the time?"""
        return not self.read_ts

    def within(self, start: bytes, end: bytes) -> bool:
        """Does it begin here? The rest of it is the next range's."""
        return start < self.end <= end if self.reverse else start <= self.start < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Where it begins: how far it goes is not known before."""
        return (self.end, self.end) if self.reverse else (self.start, self.start)

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """R1 to R4 for the part that is covered."""
        read_ts = self.read_ts or request.ts
        if read_ts < machine.safe_point:
            return Answer(BelowSafePoint(machine.safe_point))
        leader_state = machine.active_leader_state
        first, last = self.clip_to_range(machine)
        result = sights.scan_span(machine, first, last, read_ts, self.limit, self.bytes_max, self.reverse)
        request.keys_scanned = result.keys_scanned
        if result.resume_key is not None:
            first, last = (result.resume_key, last) if self.reverse else (first, result.resume_key)
        blocked = leader_state.first_blocked_key(first, last, read_ts)
        if blocked is not None:
            return machine.wait_for_write(blocked)
        leader_state.record_span_read(first, last, read_ts)
        if result.intent is not None:
            return machine.wait_for_intent(result.intent)
        return Answer(self._response(machine, result, read_ts))

    def read_applied(self, machine: RangeStateMachine, request: Request) -> ScanResponse | None:
        """R4 alone, from what is applied here; None where R3 has to be carried out first."""
        read_ts, (first, last) = self.read_ts or request.ts, self.clip_to_range(machine)
        result = sights.scan_span(machine, first, last, read_ts, self.limit, self.bytes_max, self.reverse)
        request.keys_scanned = result.keys_scanned
        return None if result.intent is not None else self._response(machine, result, read_ts)

    def clip_to_range(self, machine: RangeStateMachine) -> tuple[bytes, bytes]:
        """What of it lies in this range."""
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
    """C5: does this part of V, which the attempt read at S, still hold at `at`, its C?

    -> Done; HoldsTo, where a span is too much for one step; Conflict; Locked, by an older attempt's intent after
    C6's grace; or TooOld.
    """

    txn_id: bytes
    start_ts: int
    priority: int
    commit_ts: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_txn_id(self.txn_id) and are_non_negative(self.start_ts, self.priority, self.commit_ts),
            "a check's id or times are wrong",
        )
        require(are_valid_keys(self.reads) and are_valid_spans(self.spans), "a check's reads or spans are wrong")

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Are its keys many, or unknown?"""
        return len(self.reads) > SHORT_READ_KEYS_MAX or bool(self.spans)

    def within(self, start: bytes, end: bytes) -> bool:
        """Is all that it checks here?"""
        return all(start <= key < end for key in self.reads) and all(
            start <= first and last <= end for first, last in self.spans
        )

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """R1 to R3 with T = C, then no version in (S, C]."""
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
        found = refresh_read_set(
            machine, self.reads, self.spans, self.start_ts, read_ts, self.txn_id, REFRESH_SPAN_KEYS_MAX
        )
        request.keys_scanned += found.keys_scanned
        if found.intent is not None:
            return wait_or_die(machine, found.intent, self.priority, self.txn_id, request, now)
        if found.changed_key is not None:
            return Answer(ReadConflict(found.changed_key))
        return Answer(Done() if found.resume_key is None else RefreshResume(found.resume_key))


class CheckTxnStatus(RangeQuery, Message, frozen=True, tag=Tag.CHECK_TXN_STATUS):
    """X1: the attempt's verdict, and its primary's intent. Without a verdict it is waited for, `patience` seconds.

    A version by the attempt on its primary is a verdict, too.

    -> FateIs or TooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: int
    wait_seconds: float

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_key(self.primary) and is_valid_txn_id(self.txn_id) and self.start_ts >= 0,
            "a fate's primary, id or S is wrong",
        )
        require(
            0 <= self.wait_seconds <= TXN_LIVENESS_SECONDS_MAX, f"a patience is 0 to {TXN_LIVENESS_SECONDS_MAX} seconds"
        )

    def within(self, start: bytes, end: bytes) -> bool:
        """Is the primary here?"""
        return start <= self.primary < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """What is, now or when patience is over."""
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        commit_ts = machine.mvcc.txn_status(self.primary, self.txn_id, self.start_ts)
        # in this order: exact near the end, so that it comes to an end
        remaining = request.arrived_at + self.wait_seconds - now
        if commit_ts is None and remaining > 0:
            return machine.wait_for_txn(self.txn_id, remaining)
        intent = machine.mvcc.get_intent(self.primary)
        return Answer(
            TxnStatusResponse(commit_ts, intent if intent is not None and intent.txn_id == self.txn_id else None)
        )


class QueryIntent(RangeQuery, Message, frozen=True, tag=Tag.QUERY_INTENT):
    """X2's look and M4's question: has the attempt written this key? -> AttemptIs or TooOld."""

    key: bytes
    txn_id: bytes
    start_ts: int

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_key(self.key) and is_valid_txn_id(self.txn_id) and self.start_ts >= 0,
            "an attempt's key, id or S is wrong",
        )

    def within(self, start: bytes, end: bytes) -> bool:
        """Is its key here?"""
        return start <= self.key < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Its intent's C_k, else its version's timestamp, else neither."""
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        intent = machine.mvcc.get_intent(self.key)
        if intent is not None and intent.txn_id == self.txn_id:
            return Answer(QueryIntentResponse(intent.commit_ts, True))
        return Answer(QueryIntentResponse(machine.mvcc.find_commit_ts(self.key, self.txn_id, self.start_ts), False))


class ScanIntents(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.SCAN_INTENTS):
    """F5's second step: the intents with S at or below `until`, at most `limit`, from the key `start` on.

    -> IntentsAre, whose `more` says where to go on, maybe without a single intent found.
    """

    start: bytes
    limit: int
    max_start_ts: int

    def check(self) -> None:
        """Its limits."""
        require(self.start == b"" or is_valid_bound(self.start), "intents are looked for from a key on")
        require(self.limit > 0, "a limit is at least 1")
        require(self.max_start_ts >= 0, "intents are looked for up to a timestamp")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """An intent is its key's first row."""
        found: list[Intent] = []
        first, last, size = encode_key(max(self.start, machine.start)), encode_key(machine.end), 0
        for visits, (each, suffix, row) in enumerate(machine.mvcc.scan_keys(first, last)):
            if visits >= INTENT_SCAN_KEYS_MAX or len(found) >= self.limit or size >= SCAN_BYTES_MAX:
                return Answer(ScanIntentsResponse(tuple(found), decode_key(each)))
            if suffix[0] == INTENT_KIND and intent_start_ts(row) <= self.max_start_ts:
                found.append(decode_intent(decode_key(each), row))
                size += len(row)  # that of a primary names all keys of its attempt
        return Answer(ScanIntentsResponse(tuple(found), None))
