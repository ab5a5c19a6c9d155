"""Intents, where they land (C3) and where they are settled (X5), and who waits for one (C6).

Apart from the messages that bring them (txn/requests/write.py, txn/requests/resolve.py), since those are never compiled. Does not own
rows (ranges/state/mvcc.py) nor leader memory (ranges/state/timestamp_cache.py). Read next: txn/requests/resolve.py.
"""

from collections.abc import Callable, Hashable, Sequence
from typing import Any

from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.ranges.base.config import INTENT_WAIT_SECONDS, TXN_ID_BYTES
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.protocol.config import WAIT_DIE_GRACE_SECONDS
from argosy.txn.protocol.replies import Locked, ReadConflict, StartTsTooOld, TimestampPushed, TxnAborted

PrewriteFields = tuple[
    bytes, int, int, int, tuple[tuple[bytes, bytes | None, bool], ...], bytes, tuple[bytes, ...], bool
]  # the fields of a Prewrite
BatchBuilder = Callable[[Sequence[Any]], tuple[bytes, Any]]
PrewriteError = TxnAborted | ReadConflict | Locked | TimestampPushed

_ERROR_PRECEDENCE = (TxnAborted, ReadConflict, Locked, TimestampPushed)  # in the order in which they are told


# -- waiting -------------------------------------------------------------------------------------------------------


def is_older(priority: int, txn_id: bytes, intent: Intent) -> bool:
    """C6: is this attempt older than the intent's, so that it may wait for it?"""
    return (priority, txn_id) < (intent.priority, intent.txn_id)


def locked_result(machine: RangeStateMachine, intent: Intent, timeout: float = INTENT_WAIT_SECONDS) -> ApplyResult:
    """Refuse because of an intent; a leader holds the reply back until it has seen to the settling."""
    wait = None if machine.leader_state is None else machine.wait_for_intent(intent, timeout)
    return ApplyResult(Locked(intent), wait=wait)


def wait_or_die(
    machine: RangeStateMachine, intent: Intent, priority: int, txn_id: bytes, request: Request, now: float
) -> Answer | Wait:
    """C6 for an attempt that holds intents: wait for a younger one; for an older one until the grace is over."""
    if is_older(priority, txn_id, intent):
        return machine.wait_for_intent(intent)
    remaining = request.arrived_at + WAIT_DIE_GRACE_SECONDS - now
    return machine.wait_for_intent(intent, remaining) if remaining > 0 else Answer(Locked(intent))


# -- landing -------------------------------------------------------------------------------------------------------


def admit_prewrite(
    machine: RangeStateMachine, request: Request, now: float, prewrite: PrewriteFields, build_batch: BatchBuilder
) -> Proposal | Answer | Wait:
    """F4, C6, a C_k for each key."""
    txn_id, start_ts, priority, min_commit_ts, writes, _, _, _ = prewrite
    if machine.min_start_ts >= start_ts:
        return Answer(StartTsTooOld(0))
    leader_state, key_commit_ts = machine.active_leader_state, []
    for key, _, _ in writes:
        row, latest_ts = machine.mvcc.intent_and_latest(encode_key(key))
        if row is not None and row[:TXN_ID_BYTES] != txn_id:
            return wait_or_die(machine, decode_intent(key, row), priority, txn_id, request, now)
        commit_ts = leader_state.choose_commit_ts(key, min_commit_ts, start_ts, latest_ts)
        if not commit_ts:
            return Answer(TimestampPushed())
        key_commit_ts.append(commit_ts)
    for (key, _, _), commit_ts in zip(writes, key_commit_ts, strict=True):
        leader_state.register_write(key, commit_ts)
    return Proposal(machine.propose(request, 0, key_commit_ts).header, build_batch)


def apply_prewrite(machine: RangeStateMachine, prewrite: PrewriteFields, key_commit_ts: Sequence[int]) -> ApplyResult:
    """C3's checks in their order for each key; then all of its intents, or none. The reply is the C_k, or why not."""
    txn_id, start_ts, priority, _, writes, primary, keys, reads_in_write_set = prewrite
    if machine.min_start_ts >= start_ts:
        return ApplyResult(StartTsTooOld(0))
    aborted = machine.start <= primary < machine.end and machine.mvcc.get_txn_record(primary, txn_id) == 0
    assigned: list[int] = []
    errors: list[PrewriteError] = []
    for (key, _, was_read), chosen in zip(writes, key_commit_ts, strict=True):
        outcome = _check_key(machine, txn_id, start_ts, key, was_read, chosen, aborted)
        if isinstance(outcome, int):
            assigned.append(outcome)
        else:
            errors.append(outcome)
    if errors:
        return _error_result(machine, priority, txn_id, min(errors, key=_error_rank))
    for place, chosen in enumerate(key_commit_ts):
        if not assigned[place]:
            assigned[place] = chosen
            key, value, _ = writes[place]
            is_primary = key == primary
            intent = Intent(
                key,
                txn_id,
                start_ts,
                priority,
                chosen,
                primary,
                keys if is_primary else (),
                reads_in_write_set and is_primary,
            )
            machine.mvcc.put_intent(intent, value)
    return ApplyResult(tuple(assigned))


def _check_key(
    machine: RangeStateMachine, txn_id: bytes, start_ts: int, key: bytes, was_read: bool, commit_ts: int, aborted: bool
) -> int | PrewriteError:
    """What one key says: the C_k that it already has, 0 for a place to put the intent, or why not."""
    own_commit_ts, rolled_back, row, latest_ts = machine.mvcc.check_write(encode_key(key), txn_id, start_ts)
    if row is not None and row[:TXN_ID_BYTES] == txn_id:
        return decode_intent(key, row).commit_ts
    if own_commit_ts:
        return own_commit_ts
    if rolled_back or aborted:
        return TxnAborted()
    if row is not None:
        return Locked(decode_intent(key, row))
    if was_read and latest_ts > start_ts:
        return ReadConflict(key)
    return TimestampPushed() if latest_ts >= commit_ts else 0


def _error_result(machine: RangeStateMachine, priority: int, txn_id: bytes, reply: PrewriteError) -> ApplyResult:
    if not isinstance(reply, Locked):
        return ApplyResult(reply)
    return locked_result(
        machine,
        reply.intent,
        INTENT_WAIT_SECONDS if is_older(priority, txn_id, reply.intent) else WAIT_DIE_GRACE_SECONDS,
    )


def _error_rank(error: PrewriteError) -> int:
    return _ERROR_PRECEDENCE.index(type(error))


def apply_prewrites(
    machine: RangeStateMachine, prewrites: Sequence[PrewriteFields], key_commit_ts: Sequence[int]
) -> ApplyResult:
    """Each by itself, in order; `commits` are the C_k of all their keys. The reply holds that of each."""
    replies: list[Any] = []
    waits: dict[int, Wait] = {}
    first = 0
    for prewrite in prewrites:
        last = first + len(prewrite[4])
        applied = apply_prewrite(machine, prewrite, key_commit_ts[first:last])
        first = last
        if applied.wait is not None:
            waits[len(replies)] = applied.wait
        replies.append(applied.reply)
    return ApplyResult(replies, batch_waits=waits)


def release_prewrites(
    leader_state: RangeLeaderState, prewrites: Sequence[PrewriteFields], key_commit_ts: Sequence[int]
) -> Sequence[bytes]:
    """Give back all of their keys, each at its own C_k; those that somebody waits for."""
    keys = [key for prewrite in prewrites for key, _, _ in prewrite[4]]
    return [key for key, chosen in zip(keys, key_commit_ts, strict=True) if leader_state.release_write(key, chosen)]


# -- settling ------------------------------------------------------------------------------------------------------


def resolve_intents(
    machine: RangeStateMachine, keys: Sequence[bytes], txn_ids: bytes, key_commit_ts: Sequence[int]
) -> list[Hashable]:
    """Intents become versions at their `commits`, or (0) go; whom to wake. One that is not there is settled already."""
    wakes: list[Hashable] = []
    place = 0
    for key, commit_ts in zip(keys, key_commit_ts, strict=True):
        txn_id = txn_ids[place : place + TXN_ID_BYTES]
        place += TXN_ID_BYTES
        if machine.mvcc.resolve_intent(key, txn_id, commit_ts):
            wakes += machine.intent_wake_tokens(key, txn_id)
    return wakes
