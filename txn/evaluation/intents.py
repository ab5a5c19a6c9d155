"""Evaluation of prewrites (rule C3) and of intent resolution (rule X5)."""

from collections.abc import Callable, Hashable, Sequence
from typing import Any

from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.ranges.base.config import INTENT_WAIT_SECONDS, TXN_ID_BYTES
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import WriteCheck, decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.adds import evaluate_adds
from argosy.txn.evaluation.admission import PREWRITE, Admitted, admit_transaction, is_older
from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN, keys_of, put_intents_if_untouched
from argosy.txn.protocol.config import WAIT_DIE_GRACE_SECONDS
from argosy.txn.protocol.replies import AddRefused, Locked, ReadConflict, StartTsTooOld, TimestampPushed, TxnAborted
from argosy.txn.protocol.validation import are_valid_keys
from argosy.txn.protocol.writes import IntentWrite

BatchBuilder = Callable[[Sequence[Any]], tuple[bytes, Any]]
PrewriteError = TxnAborted | ReadConflict | Locked | TimestampPushed

# If keys fail in different ways, the reply is the first of these.
_ERROR_PRECEDENCE = (TxnAborted, ReadConflict, Locked, TimestampPushed)


def locked_result(machine: RangeStateMachine, intent: Intent, timeout: float = INTENT_WAIT_SECONDS) -> ApplyResult:
    """Return a Locked result. The leader delays the reply until the intent is resolved or `timeout` passes."""
    if machine.leader_state is None:
        return ApplyResult(Locked(intent))
    machine.leader_state.note_collision(intent.key)
    return ApplyResult(Locked(intent), wait=machine.wait_for_intent(intent, timeout))


# -- Prewrites -------------------------------------------------------------------------------------------------------


def admit_prewrite(
    machine: RangeStateMachine, request: Request, now: float, prewrite: IntentWrite, build_batch: BatchBuilder | None
) -> Proposal | Answer | Wait:
    """Admit a prewrite on the leader."""
    admitted = admit_transaction(machine, request, now, PREWRITE, prewrite, prewrite.writes, prewrite.min_commit_ts)
    if not isinstance(admitted, Admitted):
        return admitted
    gate = machine.active_leader_state.write_gate
    if prewrite.adds and gate is not None:  # The next add needs no value, so the turns end already (rule Q6).
        gate.on_written([(key, None) for key, _ in prewrite.adds], prewrite.priority)
    return propose_prewrite(machine, request, keys_of(prewrite.writes), admitted.key_commit_ts, build_batch)


def propose_prewrite(
    machine: RangeStateMachine,
    request: Request,
    keys: list[bytes],
    key_commit_ts: list[int],
    build_batch: BatchBuilder | None,
) -> Proposal:
    """Register the in-flight writes at their admitted timestamps, and return the proposal."""
    leader_state = machine.active_leader_state
    if leader_state.collided:
        leader_state.prewriting.update(filter(leader_state.collided.__contains__, keys))
    if len(keys) >= SORTED_WRITES_MIN:
        key_commit_ts = [max(key_commit_ts)] * len(keys)
        leader_state.register_writes(keys, key_commit_ts[0])
    else:
        for key, commit_ts in zip(keys, key_commit_ts, strict=True):
            leader_state.register_write(key, commit_ts)
    return Proposal(machine.propose(request, 0, key_commit_ts).header, build_batch)


def apply_prewrite(
    machine: RangeStateMachine, prewrite: IntentWrite, key_commit_ts: Sequence[int], is_large: bool = False
) -> ApplyResult:
    """Check every key, then write all the intents or none (rule C3). The reply is their timestamps, or an error."""
    txn_id, start_ts, priority = prewrite.txn_id, prewrite.start_ts, prewrite.priority
    writes, primary = prewrite.writes, prewrite.primary
    if machine.min_start_ts >= start_ts:
        return ApplyResult(StartTsTooOld(0))
    if len(writes) >= SORTED_WRITES_MIN and _apply_at_once(machine, prewrite, key_commit_ts, is_large):
        return ApplyResult(tuple(key_commit_ts))
    checks = [machine.mvcc.check_write(encode_key(key), txn_id, start_ts) for key, _, _ in writes]
    replaced_bytes = [size for _, _, _, _, size in checks]
    # Records sort before versions, so the check of the primary has usually shown that it has none.
    has_no_record = writes[0][0] == primary and replaced_bytes[0] is not None
    aborted = not has_no_record and machine.start <= primary < machine.end and _is_aborted(machine, primary, txn_id)
    assigned: list[int] = []
    errors: list[PrewriteError] = []
    for (key, _, was_read), check, commit_ts in zip(writes, checks, key_commit_ts, strict=True):
        outcome = _check_key(check, txn_id, start_ts, key, was_read, commit_ts, aborted)
        if isinstance(outcome, int):
            assigned.append(outcome)
        else:
            errors.append(outcome)
    if errors:
        return _error_result(machine, priority, txn_id, min(errors, key=_error_rank))
    kept: dict[bytes, int] = {}
    if prewrite.adds:
        unwritten = [key for (key, _, _), own_ts in zip(writes, assigned, strict=True) if not own_ts]
        added = evaluate_adds(machine.mvcc, prewrite.adds, prewrite.cbor_adds, prewrite.keeps_leases, unwritten)
        if added is None:
            return ApplyResult(AddRefused())
        sums, kept = added
        writes = tuple([(key, sums.get(key, value), was_read) for key, value, was_read in writes])
    for index, commit_ts in enumerate(key_commit_ts):
        if not assigned[index]:
            assigned[index] = commit_ts
            key, value, _ = writes[index]
            write_keys = prewrite.write_keys if key == primary else ()
            is_implicit = prewrite.reads_in_write_set and key == primary
            intent = Intent(key, txn_id, start_ts, priority, commit_ts, primary, write_keys, is_implicit, is_large)
            machine.mvcc.put_intent(intent, value, replaced_bytes[index])
    for key, lease_id in kept.items():
        machine.mvcc.name_intent(encode_key(key), txn_id, lease_id, is_kept=True)
    if machine.leader_state is not None and machine.leader_state.write_gate is not None:
        machine.leader_state.write_gate.on_written(writes, priority)
    return ApplyResult(tuple(assigned))


def _is_aborted(machine: RangeStateMachine, primary: bytes, txn_id: bytes) -> bool:
    return machine.mvcc.get_txn_record(primary, txn_id) == 0


def _apply_at_once(
    machine: RangeStateMachine, prewrite: IntentWrite, key_commit_ts: Sequence[int], is_large: bool
) -> bool:
    """Apply a large prewrite and return True, if it has one timestamp and needs no checks (rule C2b)."""
    txn_id, priority, writes, primary = prewrite.txn_id, prewrite.priority, prewrite.writes, prewrite.primary
    if prewrite.adds or (machine.start <= primary < machine.end and _is_aborted(machine, primary, txn_id)):
        return False
    key, commit_ts = writes[0][0], key_commit_ts[0]
    is_implicit = prewrite.reads_in_write_set and key == primary
    first = Intent(
        key, txn_id, prewrite.start_ts, priority, commit_ts, primary, prewrite.write_keys, is_implicit, is_large
    )
    if key_commit_ts.count(commit_ts) != len(writes) or not put_intents_if_untouched(machine.mvcc, first, writes):
        return False
    if machine.leader_state is not None and machine.leader_state.write_gate is not None:
        machine.leader_state.write_gate.on_written(writes, priority)
    return True


def _check_key(
    check: WriteCheck, txn_id: bytes, start_ts: int, key: bytes, was_read: bool, commit_ts: int, aborted: bool
) -> int | PrewriteError:
    """Return the key's timestamp if this transaction already wrote it, 0 if it can be written, or an error."""
    own_commit_ts, rolled_back, row, latest_ts, _ = check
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
    """Return the result of a prewrite that has written nothing. An older one keeps its place at the key (rule C6)."""
    if not isinstance(reply, Locked):
        return ApplyResult(reply)
    if not is_older(priority, txn_id, reply.intent):
        return locked_result(machine, reply.intent, WAIT_DIE_GRACE_SECONDS)
    result = locked_result(machine, reply.intent)
    if result.wait is not None:  # A retry by the coordinator would lose again, to a prewrite that waits here.
        result.wait.repeats = True
    return result


def _error_rank(error: PrewriteError) -> int:
    return _ERROR_PRECEDENCE.index(type(error))


def apply_prewrites(
    machine: RangeStateMachine, prewrites: Sequence[IntentWrite], key_commit_ts: Sequence[int]
) -> ApplyResult:
    """Apply a batch of prewrites independently, in order. The reply is the list of their replies.

    `key_commit_ts` holds the timestamps of all their keys, concatenated.
    """
    replies: list[Any] = []
    waits: dict[int, Wait] = {}
    first = 0
    for prewrite in prewrites:
        last = first + len(prewrite.writes)
        applied = apply_prewrite(machine, prewrite, key_commit_ts[first:last])
        first = last
        if applied.wait is not None:
            waits[len(replies)] = applied.wait
        replies.append(applied.reply)
    return ApplyResult(replies, batch_waits=waits)


def release_prewrites(
    leader_state: RangeLeaderState, prewrites: Sequence[IntentWrite], key_commit_ts: Sequence[int]
) -> Sequence[bytes]:
    """Remove the keys of the prewrites from the in-flight writes. Returns the keys that have waiters."""
    keys = [key for prewrite in prewrites for key, _, _ in prewrite.writes]
    if leader_state.prewriting:
        leader_state.prewriting.difference_update(keys)
    if len(keys) >= SORTED_WRITES_MIN and len(prewrites) == 1:
        return leader_state.release_writes(keys, key_commit_ts[0])
    return [
        key for key, commit_ts in zip(keys, key_commit_ts, strict=True) if leader_state.release_write(key, commit_ts)
    ]


# -- Resolution ------------------------------------------------------------------------------------------------------


def resolve_intents(
    machine: RangeStateMachine, keys: Sequence[bytes], txn_ids: bytes, key_commit_ts: Sequence[int]
) -> list[Hashable]:
    """Commit each intent at its timestamp, or remove it if that is 0. Returns the tokens of the waiters to wake.

    A key without an intent of its transaction has already been resolved.
    """
    if machine.leader_state is not None and machine.leader_state.write_gate is not None:
        machine.leader_state.write_gate.on_resolved(txn_ids, key_commit_ts)
    wake_tokens: list[Hashable] = []
    count, txn_id = len(keys), txn_ids[:TXN_ID_BYTES]
    is_large_commit = count >= SORTED_WRITES_MIN and min(key_commit_ts) == max(key_commit_ts) > 0
    if is_large_commit and txn_ids == txn_id * count and are_valid_keys(keys, ascending=True):
        return list(machine.intent_wake_tokens(machine.mvcc.commit_intents(keys, txn_id, key_commit_ts[0]), txn_id))
    offset = 0
    for key, commit_ts in zip(keys, key_commit_ts, strict=True):
        txn_id = txn_ids[offset : offset + TXN_ID_BYTES]
        offset += TXN_ID_BYTES
        if machine.mvcc.resolve_intent(key, txn_id, commit_ts) and machine.leader_state is not None:
            wake_tokens += machine.intent_wake_tokens((key,), txn_id)
    return wake_tokens
