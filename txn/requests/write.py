"""The commands that write for transactions: writes to one range, intents in several (C2, C3).

Owns their messages and the order of their checks; class tags 129, 130 and 179. A command never raises and never
reads a clock; of several copies one at most is carried out. Does not own one-shot puts (txn/requests/put.py), what ends an
attempt (txn/requests/resolve.py), what a Prewrite does (txn/evaluation/intents.py), leader memory (ranges/state/timestamp_cache.py), rows (ranges/state/mvcc.py)
or who sends what when (txn/coordinator/coordinator.py). Read next: txn/requests/put.py.
"""

from collections.abc import Callable, Sequence
from operator import attrgetter
from struct import unpack
from sys import maxsize
from typing import Any

from argosy.node.base.codec import Message, encode
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import encode_key, is_valid_key
from argosy.ranges.state.mvcc import RefreshResult, decode_intent
from argosy.ranges.state.requests import RangeCommand
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation import intents
from argosy.txn.evaluation.intents import locked_result
from argosy.txn.protocol.reclaiming import only_deletes
from argosy.txn.protocol.replies import (
    Committed,
    OnePhaseRejected,
    PrewriteResponse,
    ReadConflict,
    StartTsTooOld,
    TimestampPushed,
    TxnAborted,
)
from argosy.txn.protocol.validation import (
    are_non_negative,
    are_valid_keys,
    are_valid_spans,
    are_valid_writes,
    is_valid_txn_id,
    require,
)

# -- one range -----------------------------------------------------------------------------------------------------


class OnePhaseCommit(RangeCommand, KeyedRequest, Message, frozen=True, tag=Tag.ONE_PHASE_COMMIT):
    """C2: all of W is in this range. `reads` and `spans` are V, `writes` are W in key order (None: delete).

    -> Committed, IsAborted, Locked, Conflict, Pushed, Above or TooOld.
    """

    txn_id: bytes
    start_ts: int
    priority: int
    min_commit_ts: int
    reads: tuple[bytes, ...]
    spans: tuple[tuple[bytes, bytes], ...]
    writes: tuple[tuple[bytes, bytes | None], ...]

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_txn_id(self.txn_id) and are_non_negative(self.start_ts, self.priority, self.min_commit_ts),
            "a write's id or times are wrong",
        )
        require(are_valid_keys(self.reads) and are_valid_spans(self.spans), "a write's reads or spans are wrong")
        valid = bool(self.writes) and are_valid_writes(self.writes)
        require(valid, "a write needs keys and values within the limits, in the order of the keys")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.writes)

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return only_deletes(self.writes, complete=True)

    def within(self, start: bytes, end: bytes) -> bool:
        """Is all of W here? V need not be."""
        return start <= self.writes[0][0] and self.writes[-1][0] < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """From the first key of W to the last."""
        return self.writes[0][0], self.writes[-1][0]

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4, C6, one C for all of W, Above, the floors of V."""
        if machine.min_start_ts >= self.start_ts:
            return Answer(StartTsTooOld(0))
        leader_state, txn_id, chosen = machine.active_leader_state, self.txn_id, self.min_commit_ts
        for key, _ in self.writes:
            row, latest_ts = machine.mvcc.intent_and_latest(encode_key(key))
            if row is not None and row[:TXN_ID_BYTES] != txn_id:
                # It holds no intent, so that no circle of waiters goes through it, whoever is older.
                return machine.wait_for_intent(decode_intent(key, row))
            commit_ts = leader_state.choose_commit_ts(key, self.min_commit_ts, self.start_ts, latest_ts)
            if not commit_ts:
                return Answer(TimestampPushed())
            chosen = max(chosen, commit_ts)
        if chosen > self.start_ts and not self._reads_within(machine.start, machine.end):
            return Answer(OnePhaseRejected())
        self._record_reads(machine, chosen)
        for key, _ in self.writes:
            leader_state.register_write(key, chosen)
        return machine.propose(request, chosen)

    def _reads_within(self, start: bytes, end: bytes) -> bool:
        return all(start <= key < end for key in self.reads) and all(
            start <= first and last <= end for first, last in self.spans
        )

    def _record_reads(self, machine: RangeStateMachine, commit_ts: int) -> None:
        """V in this range is read at C."""
        leader_state = machine.active_leader_state
        for key in self.reads:
            if machine.start <= key < machine.end:
                leader_state.record_read(key, commit_ts)
        for first, last in self.spans:
            leader_state.record_span_read(max(first, machine.start), min(last, machine.end), commit_ts)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """C2's checks in their order."""
        if machine.min_start_ts >= self.start_ts:
            return ApplyResult(StartTsTooOld(0))
        mvcc, txn_id, first = machine.mvcc, self.txn_id, self.writes[0][0]
        own_commit_ts, rolled_back, row, latest_ts = mvcc.check_write(encode_key(first), txn_id, self.start_ts)
        if own_commit_ts:
            return ApplyResult(Committed(own_commit_ts))
        if rolled_back:
            return ApplyResult(TxnAborted())
        if row is not None and row[:TXN_ID_BYTES] != txn_id:
            return locked_result(machine, decode_intent(first, row))
        for key, _ in self.writes[1:]:
            row, latest = mvcc.intent_and_latest(encode_key(key))
            if row is not None and row[:TXN_ID_BYTES] != txn_id:
                return locked_result(machine, decode_intent(key, row))
            latest_ts = max(latest_ts, latest)
        refused = self._refresh_reads(machine, commit_ts)
        if refused is not None:
            return refused
        if latest_ts >= commit_ts:
            return ApplyResult(TimestampPushed())
        for key, value in self.writes:
            mvcc.put_version(encode_key(key), commit_ts, txn_id, value)
        return ApplyResult(Committed(commit_ts))

    def _refresh_reads(self, machine: RangeStateMachine, commit_ts: int) -> ApplyResult | None:
        """Locked or Conflict because of V, of which at C = S nothing needs to be looked at (C1)."""
        if commit_ts == self.start_ts:
            return None
        valid = self._reads_within(machine.start, machine.end)
        assert valid, "a write above its S was proposed though part of V is elsewhere: the answer is Above"
        found = refresh_read_set(machine, self.reads, self.spans, self.start_ts, commit_ts, self.txn_id)
        if found.intent is not None:
            return locked_result(machine, found.intent)
        return None if found.changed_key is None else ApplyResult(ReadConflict(found.changed_key))

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """All of W."""
        return [key for key, _ in self.writes if leader_state.release_write(key, commit_ts)]


def refresh_read_set(
    machine: RangeStateMachine,
    reads: tuple[bytes, ...],
    spans: tuple[tuple[bytes, bytes], ...],
    start_ts: int,
    read_ts: int,
    txn_id: bytes,
    limit: int = maxsize,
) -> RefreshResult:
    """What happened to this part of V, which is all in this range; of a span it looks at `most` keys."""
    mvcc, changed, keys_scanned = machine.mvcc, None, 0
    for key in reads:
        intent = mvcc.get_intent(key)
        if intent is not None and intent.txn_id != txn_id and intent.commit_ts <= read_ts:
            return RefreshResult(intent, changed)
        if changed is None and mvcc.has_changed(key, start_ts, read_ts, txn_id):
            changed = key
    for first, last in spans:
        found = mvcc.refresh_span(first, last, start_ts, read_ts, txn_id, limit)
        changed, keys_scanned = changed or found.changed_key, keys_scanned + found.keys_scanned
        if found.intent is not None or found.resume_key is not None:
            return RefreshResult(found.intent, changed, found.resume_key, keys_scanned)
    return RefreshResult(None, changed, None, keys_scanned)


# -- several ranges ------------------------------------------------------------------------------------------------


class Prewrite(RangeCommand, KeyedRequest, Message, frozen=True, tag=Tag.PREWRITE):
    """C3: intents on these keys of W, all or none. Each of `writes` is (key, value or None, is the key in V?).

    `keys` are all of W where the primary is among the writes, else (). `inside`: V lies inside W.
    -> Prewritten, or the first of IsAborted, Conflict, Locked, Pushed that any key gives; or TooOld.
    """

    txn_id: bytes
    start_ts: int
    priority: int
    min_commit_ts: int
    writes: tuple[tuple[bytes, bytes | None, bool], ...]
    primary: bytes
    write_keys: tuple[bytes, ...]
    reads_in_write_set: bool

    def check(self) -> None:
        """Its limits."""
        require(
            is_valid_txn_id(self.txn_id) and are_non_negative(self.start_ts, self.priority, self.min_commit_ts),
            "a prewrite's id or times are wrong",
        )
        valid = bool(self.writes) and are_valid_writes(self.writes)
        require(valid, "a prewrite needs keys and values within the limits, in the order of the keys")
        require(is_valid_key(self.primary), "a prewrite's primary is wrong")
        require(are_valid_keys(self.write_keys, ascending=True), "the keys of the attempt are wrong")
        keys = [key for key, _, _ in self.writes]
        valid = not self.write_keys or (self.write_keys[0] == self.primary == keys[0])
        require(valid and bool(self.write_keys) == (self.primary in keys), "the primary, and only it, carries all keys")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return len(self.writes)

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return only_deletes(self.writes, complete=False)

    def within(self, start: bytes, end: bytes) -> bool:
        """Are its keys here?"""
        return start <= self.writes[0][0] and self.writes[-1][0] < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """From the first key of W to the last."""
        return self.writes[0][0], self.writes[-1][0]

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4, C6, a C_k for each key."""
        return intents.admit_prewrite(machine, request, now, _prewrite_fields(self), batch_prewrites)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Alone in its entry; else `Prewrites` does the same for all of them."""
        applied = intents.apply_prewrite(machine, _prewrite_fields(self), key_commit_ts)
        return ApplyResult(_to_response(applied.reply), wait=applied.wait)

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Its keys, each at its own C_k."""
        return intents.release_prewrites(leader_state, (_prewrite_fields(self),), key_commit_ts)


_prewrite_fields: Callable[[Prewrite], intents.PrewriteFields] = attrgetter(*Prewrite.__struct_fields__)


def _to_response(reply: Any) -> Any:
    """What the caller is told: the C_k as a message, a refusal as it is."""
    return PrewriteResponse(reply) if type(reply) is tuple else reply


class PrewriteBatch(Message, frozen=True, tag=Tag.PREWRITE_BATCH):
    """The Prewrites of one step, in the log. `commits` are the C_k of all their keys, one behind another.

    They share an entry and nothing else: each is applied by itself, in order. Nobody sends this message.
    """

    key_commit_ts: tuple[int, ...]
    prewrites: tuple[Prewrite, ...]

    def within(self, start: bytes, end: bytes) -> bool:
        """They were admitted under the entry's span version, so all of their keys are inside."""
        return True

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """C3 for each."""
        return intents.apply_prewrites(machine, [_prewrite_fields(each) for each in self.prewrites], self.key_commit_ts)

    def split_results(self, applied: ApplyResult, batch: Sequence[Request]) -> Sequence[ApplyResult]:
        """The reply of each; all are refused alike where the whole entry was (M1)."""
        waits = applied.batch_waits
        if waits is None:
            return [applied] * len(batch)
        return [ApplyResult(_to_response(reply), wait=waits.get(index)) for index, reply in enumerate(applied.reply)]

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """All of their keys, each at its own C_k."""
        return intents.release_prewrites(
            leader_state, [_prewrite_fields(each) for each in self.prewrites], self.key_commit_ts
        )


def batch_prewrites(admitted: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, PrewriteBatch]:
    """The entry of admitted Prewrites, and its message."""
    first = len(pack_entry_header(0))  # the C_k stand behind what every stamp has
    key_commit_ts = b"".join([proposal.header[first:] for proposal, _ in admitted])
    prewrites: list[Prewrite] = [request.message for _, request in admitted]  # type: ignore[misc]
    batch = PrewriteBatch(unpack(f">{len(key_commit_ts) // 8}Q", key_commit_ts), tuple(prewrites))
    return pack_entry_header(admitted[0][1].range_version) + encode(batch), batch
