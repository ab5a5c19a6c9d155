"""The requests of large transactions (rules B1 to B7)."""

from collections.abc import Sequence
from math import inf
from typing import ClassVar, Final

from argosy.node.base.codec import Message, UInt
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait, whole_size
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_KEYS_VISITED_MAX
from argosy.ranges.base.keys import (
    ATTACHMENT_PREFIX,
    ETCD_SPACE,
    INTENT_KIND,
    decode_key,
    decode_keys,
    encode_key,
    is_valid_key,
)
from argosy.ranges.state.large_txns import REMEMBERED_TXNS_MAX, Liveness, push_key
from argosy.ranges.state.mvcc import RefreshResult
from argosy.ranges.state.requests import RangeCommand, RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation import intents
from argosy.txn.protocol.config import (
    REFRESH_SPAN_KEYS_MAX,
    RESOLVED_KEYS_MAX,
    SEAL_SECONDS_MAX,
    TXN_LIVENESS_SECONDS_MAX,
    WRITE_SPANS_MAX,
)
from argosy.txn.protocol.replies import (
    IntentMissing,
    StartTsTooOld,
    TimestampPushed,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.protocol.validation import are_valid_spans, is_valid_txn_id, require
from argosy.txn.requests.read import Refresh
from argosy.txn.requests.resolve import ResolutionCommand
from argosy.txn.requests.shapes import AtSpanStart
from argosy.txn.requests.write import NamesLeases, Prewrite, to_prewrite_response

Span = tuple[bytes, bytes]
PREWRITE_KEYS_MAX: Final = 4_096  # in one LargePrewrite
SEAL_POLL_SECONDS: Final = 0.05


class AtPrimary:
    """A mixin for the requests that go to the primary of a large transaction. It must come first in the bases."""

    __slots__ = ()
    primary: bytes
    txn_id: bytes
    start_ts: int

    def check(self) -> None:
        """Validate the fields."""
        valid = is_valid_key(self.primary) and is_valid_txn_id(self.txn_id)
        require(valid, "a request of a large transaction has an invalid primary key or transaction id")

    def key_access(self) -> KeyAccess:
        """Return the primary key as a write. The sender must also know the transaction's id."""
        return KeyAccess(writes=((self.primary, None),))

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the primary key is in [start, end)."""
        return start <= self.primary < end

    def status(self, machine: RangeStateMachine) -> int | None:
        """Return the transaction's commit timestamp, 0 if it is aborted, or None if it is undecided."""
        return machine.mvcc.txn_status(self.primary, self.txn_id, self.start_ts)

    def follow(self, machine: RangeStateMachine, now: float) -> tuple[int | None, Liveness | None]:
        """Return the status, and the liveness of a transaction that has begun and is undecided.

        The leader also makes sure that it will finish the transaction (rule B6).
        """
        live_txns, commit_ts = machine.active_leader_state.live_txns, self.status(machine)
        has_begun = machine.mvcc.has_span_record(self.primary, self.txn_id)
        if has_begun:
            machine.start_leader_task(machine.large_txn_agent.finish(self.primary, self.txn_id, self.start_ts))
        if commit_ts is not None or not has_begun or machine.safe_point >= self.start_ts:
            live_txns.pop(self.txn_id, None)
            return commit_ts, None
        if self.txn_id not in live_txns and len(live_txns) >= REMEMBERED_TXNS_MAX:
            del live_txns[next(iter(live_txns))]
        pushed_ts = self.pushed_ts(machine)
        liveness = live_txns.setdefault(self.txn_id, Liveness(now))
        liveness.pushed_ts = pushed_ts
        # The cache lacks the pushes under earlier leaders until writes are enabled (rule L2).
        liveness.range_version = machine.range_version if machine.active_leader_state.writes_enabled else None
        return None, liveness

    def pushed_ts(self, machine: RangeStateMachine) -> int:
        """Return a timestamp at or above all pushes of the transaction."""
        leader_state = machine.active_leader_state
        liveness = leader_state.live_txns.get(self.txn_id)
        if liveness is not None and liveness.range_version == machine.range_version:
            return liveness.pushed_ts
        return leader_state.max_read_ts(push_key(self.txn_id))


# -- Requests of the owner -------------------------------------------------------------------------------------------


class BeginLargeTxn(AtPrimary, RangeCommand, Message, frozen=True, tag=Tag.BEGIN_LARGE_TXN):
    """A command that writes the span record, whose `spans` cover the write set (rule B1).

    Replies: Done or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: UInt
    spans: tuple[Span, ...]
    permission: ClassVar[Permission] = "keys"
    row_count: ClassVar[int] = 1
    only_deletes: ClassVar[bool] = True  # A full disk must accept a large DELETE. It refuses the prewrites of others.

    def check(self) -> None:
        """Validate the fields."""
        AtPrimary.check(self)
        valid = 0 < len(self.spans) <= WRITE_SPANS_MAX and are_valid_spans(self.spans)
        require(valid, f"a large transaction needs 1 to {WRITE_SPANS_MAX} valid spans")

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Propose the command, which needs no timestamp."""
        return machine.propose(request)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Write the record, unless this is a late attempt."""
        if machine.min_start_ts >= self.start_ts:
            return ApplyResult(StartTsTooOld(0))
        if self.status(machine) is None and not machine.mvcc.has_span_record(self.primary, self.txn_id):
            machine.mvcc.put_span_record(self.primary, self.txn_id, self.start_ts, self.spans)
        return ApplyResult(Done())


class LargePrewrite(Prewrite, Message, frozen=True, tag=Tag.LARGE_PREWRITE):
    """A prewrite that a client sends itself, and whose intents readers can pass (rule B2)."""

    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields. No resolver may take the transaction for an implicit commit."""
        self.check_writes()
        valid = not self.write_keys and not self.reads_in_write_set and self.min_commit_ts > self.start_ts
        require(valid, "a prewrite of a large transaction must lie above its start_ts, and list no write set")
        valid = len(self.writes) <= PREWRITE_KEYS_MAX and self.writes[-1][0] < ETCD_SPACE
        require(valid, f"a prewrite of a large transaction has at most {PREWRITE_KEYS_MAX} keys, and none of etcd")
        require(not self.adds, "a large transaction cannot send adds")

    def key_access(self) -> KeyAccess:
        """Return the writes, and the primary key, at which a resolver may write a transaction record."""
        return KeyAccess(writes=((self.primary, None), *[(key, value) for key, value, _ in self.writes]))

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Admit it like any prewrite, but with a log entry of its own."""
        if self.writes[-1][0] > ATTACHMENT_PREFIX and self.lacks_names():
            return Answer(Refused("the prewrite of a key with a lease must name that lease"))
        return intents.admit_prewrite(machine, request, now, self, None)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply it like any prewrite, and mark its intents."""
        applied = intents.apply_prewrite(machine, self, key_commit_ts, True)
        return ApplyResult(to_prewrite_response(applied.reply), wait=applied.wait)


class LargeNamingPrewrite(NamesLeases, LargePrewrite, Message, frozen=True, tag=Tag.LARGE_NAMING_PREWRITE):
    """A prewrite of a large transaction whose intents name leases."""

    lease_ids: tuple[int, ...]
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        LargePrewrite.check(self)
        self.check_names()

    def lacks_names(self) -> bool:
        """Return False, because it has them."""
        return False

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Apply it like any large prewrite, and name the leases."""
        result = LargePrewrite.apply(self, machine, commit_ts, request_ts, key_commit_ts)
        self.name_intents(machine)
        return result


class HeartbeatTxn(AtPrimary, RangeQuery, Message, frozen=True, tag=Tag.HEARTBEAT_TXN):
    """A sign of life from the owner, which also holds pushes back for `seal_seconds` (rules B5 and B6).

    Replies: TxnStatusResponse or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: UInt
    seal_seconds: float
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        AtPrimary.check(self)
        require(0 <= self.seal_seconds <= SEAL_SECONDS_MAX, f"a seal lasts at most {SEAL_SECONDS_MAX:g} seconds")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Note the heartbeat, unless garbage collection is waiting for the transaction to end."""
        commit_ts, liveness = self.follow(machine, now)
        if machine.write_floor >= self.start_ts:
            return Answer(StartTsTooOld(0))
        if liveness is not None:
            liveness.heard_at = now
            if self.seal_seconds:
                liveness.sealed_until = now + self.seal_seconds
        return Answer(TxnStatusResponse(commit_ts, None))


class LargeRefresh(Refresh, Message, frozen=True, tag=Tag.LARGE_REFRESH):
    """A refresh that skips what an earlier one of its transaction has checked, unless that was written (rule B5)."""

    def check(self) -> None:
        """Validate the fields."""
        Refresh.check(self)
        require(len(self.spans) + bool(self.reads) == 1, "a large transaction refreshes either keys or one span")

    def find_changes(self, machine: RangeStateMachine) -> RefreshResult:
        """Check the keys, or the next part of the span."""
        if self.reads:
            return Refresh.find_changes(self, machine)
        first, last = self.spans[0]
        return machine.mvcc.refresh_span_again(
            first, last, self.start_ts, self.commit_ts, self.txn_id, REFRESH_SPAN_KEYS_MAX
        )


class CommitLargeTxn(AtPrimary, ResolutionCommand, Message, frozen=True, tag=Tag.COMMIT_LARGE_TXN):
    """A command that writes the committed record, unless a reader has pushed the transaction (rule B5).

    Replies: TxnRecordResponse, TimestampPushed, IntentMissing if the transaction has not begun, or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: UInt
    commit_ts: UInt
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        AtPrimary.check(self)
        require(self.commit_ts > self.start_ts, "a large transaction must commit above its start_ts")

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Admit the record like a write of the key under which the pushes are recorded as reads."""
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        leader_state, key = machine.active_leader_state, push_key(self.txn_id)
        # No push has `commit_ts` itself. The owner's refresh has, and an eviction makes that apply to every key.
        if self.pushed_ts(machine) > self.commit_ts:
            if (liveness := leader_state.live_txns.get(self.txn_id)) is not None:
                liveness.sealed_until = 0.0
            return Answer(TimestampPushed())
        leader_state.register_write(key, self.commit_ts)
        return machine.propose(request)

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Return the existing outcome if there is one, otherwise write the record."""
        if (existing := self.status(machine)) is not None:
            return ApplyResult(TxnRecordResponse(existing))
        if not machine.mvcc.has_span_record(self.primary, self.txn_id):
            return ApplyResult(IntentMissing())
        machine.mvcc.put_txn_record(self.primary, self.txn_id, self.start_ts, self.commit_ts)
        return ApplyResult(TxnRecordResponse(self.commit_ts), machine.txn_wake_tokens(self.txn_id))

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight write, and return its key if pushes wait for it."""
        return leader_state.release_writes([push_key(self.txn_id)], self.commit_ts)


# -- Requests of nodes -----------------------------------------------------------------------------------------------


class LargeTxnStatus(Message, frozen=True, tag=Tag.LARGE_TXN_STATUS):
    """The status of a large transaction. `commit_ts` is 0 if it aborted, and None if it is undecided.

    An undecided one can commit only above `pushed_ts`, and its last heartbeat came `idle_seconds` ago.
    """

    commit_ts: int | None
    pushed_ts: int = 0
    idle_seconds: float = 0.0
    spans: tuple[Span, ...] = ()


class PushTxn(AtPrimary, RangeQuery, Message, frozen=True, tag=Tag.PUSH_TXN):
    """A query that makes an undecided transaction commit above the request's timestamp (rule B3).

    Replies: LargeTxnStatus or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: UInt
    needs_timestamp: ClassVar[bool] = True

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the outcome like a key (rules R1 and R2)."""
        commit_ts, liveness = self.follow(machine, now)
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        if commit_ts is not None:
            return Answer(LargeTxnStatus(commit_ts))
        leader_state, key = machine.active_leader_state, push_key(self.txn_id)
        if leader_state.is_blocked(key, request.ts):
            return machine.wait_for_write(key)
        if liveness is not None and now < liveness.sealed_until:  # A refused commit ends the seal without a wake-up.
            return machine.wait_for_txn(self.txn_id, min(liveness.sealed_until - now + 1e-6, SEAL_POLL_SECONDS))
        leader_state.record_read(key, request.ts)
        if liveness is not None:
            liveness.pushed_ts = max(liveness.pushed_ts, request.ts)
        return Answer(LargeTxnStatus(None, request.ts))


class AwaitLargeTxn(AtPrimary, RangeQuery, Message, frozen=True, tag=Tag.AWAIT_LARGE_TXN):
    """A query that waits up to `wait_seconds` for the outcome. With `wants_spans`, an outcome comes with the spans.

    Replies: LargeTxnStatus or StartTsTooOld.
    """

    primary: bytes
    txn_id: bytes
    start_ts: UInt
    wait_seconds: float
    wants_spans: bool

    def check(self) -> None:
        """Validate the fields."""
        AtPrimary.check(self)
        require(0 <= self.wait_seconds <= TXN_LIVENESS_SECONDS_MAX, "a status query has an invalid wait")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Return the status as soon as it is decided or the wait is over."""
        commit_ts, liveness = self.follow(machine, now)
        if machine.safe_point >= self.start_ts:
            return Answer(StartTsTooOld(0))
        if commit_ts is not None:
            spans = machine.mvcc.get_span_record(self.primary, self.txn_id) if self.wants_spans else ()
            return Answer(LargeTxnStatus(commit_ts, spans=spans))
        if (remaining := request.arrived_at + self.wait_seconds - now) > 0:
            return machine.wait_for_txn(self.txn_id, remaining)
        return Answer(LargeTxnStatus(None, 0, inf if liveness is None else now - liveness.heard_at))


class IntentKeys(Message, frozen=True, tag=Tag.INTENT_KEYS):
    """The keys below `resume_key` that have an intent of the transaction."""

    keys: tuple[bytes, ...]
    resume_key: bytes


class FindIntents(AtSpanStart, RangeQuery, Message, frozen=True, tag=Tag.FIND_INTENTS):
    """A query for as many of a transaction's intents in [start, end) as one step can resolve (rule B7).

    The reply is IntentKeys.
    """

    txn_id: bytes
    start: bytes
    end: bytes
    is_long: ClassVar[bool] = True

    def check(self) -> None:
        """Validate the fields."""
        valid = is_valid_txn_id(self.txn_id) and are_valid_spans(((self.start, self.end),))
        require(valid, "a search for intents has an invalid transaction id or span")

    def footprint(self) -> Footprint:
        """Return the first rows of the span."""
        return Footprint(windows=(ScanWindow(self.start, self.end),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Look at the first row of each key, which is where an intent sorts."""
        prefixes: list[bytes] = []
        resume_key, size, visited = min(self.end, machine.end), 0, 0
        machine.mvcc.forget_refreshes(self.txn_id)
        for prefix, suffix, row in machine.mvcc.scan_keys(encode_key(self.start), encode_key(resume_key)):
            if visited >= SCAN_KEYS_VISITED_MAX or len(prefixes) >= RESOLVED_KEYS_MAX or size >= SCAN_BYTES_MAX:
                resume_key = decode_key(prefix)
                break
            visited += 1
            size += len(prefix) + whole_size(machine.mvcc.view, prefix, suffix, row)
            if suffix[0] == INTENT_KIND and row.startswith(self.txn_id):
                prefixes.append(prefix)
        request.keys_scanned = visited
        return Answer(IntentKeys(tuple(decode_keys(prefixes)), resume_key))


class EndLargeTxn(AtPrimary, ResolutionCommand, Message, frozen=True, tag=Tag.END_LARGE_TXN):
    """A command that removes the span record, after all intents are resolved. Replies: Done or StartTsTooOld."""

    primary: bytes
    txn_id: bytes
    start_ts: UInt

    def execute(self, machine: RangeStateMachine) -> ApplyResult:
        """Remove the record if it exists."""
        machine.mvcc.delete_span_record(self.primary, self.txn_id)
        return ApplyResult(Done())
