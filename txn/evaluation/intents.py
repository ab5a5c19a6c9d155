"""Evaluation of prewrites (rule C3), waiting for intents (rule C6) and intent resolution (rule X5)."""

from bisect import bisect_left
from collections.abc import Callable, Hashable, Sequence
from typing import Any

from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait, whole_size
from argosy.ranges.base.config import INTENT_WAIT_SECONDS, SCAN_BYTES_MAX, TXN_ID_BYTES
from argosy.ranges.base.keys import INTENT_SUFFIX, encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.decided_intents import Decision
from argosy.ranges.state.mvcc import WriteCheck, decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.pauses import wait_for_pauses
from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN, keys_of, keys_to_admit, put_intents_if_untouched
from argosy.txn.protocol.config import RESOLVED_KEYS_MAX, WAIT_DIE_GRACE_SECONDS
from argosy.txn.protocol.replies import Locked, ReadConflict, StartTsTooOld, TimestampPushed, TxnAborted
from argosy.txn.protocol.validation import are_valid_keys

PrewriteFields = tuple[
    bytes, int, int, int, tuple[tuple[bytes, bytes | None, bool], ...], bytes, tuple[bytes, ...], bool
]  # the fields of a Prewrite
BatchBuilder = Callable[[Sequence[Any]], tuple[bytes, Any]]
PrewriteError = TxnAborted | ReadConflict | Locked | TimestampPushed

# If keys fail in different ways, the reply is the first of these.
_ERROR_PRECEDENCE = (TxnAborted, ReadConflict, Locked, TimestampPushed)


# -- Waiting ---------------------------------------------------------------------------------------------------------


def is_older(priority: int, txn_id: bytes, intent: Intent) -> bool:
    """Return whether this transaction is older than the intent's owner, and so may wait for it (rule C6)."""
    return (priority, txn_id) < (intent.priority, intent.txn_id)


def locked_result(machine: RangeStateMachine, intent: Intent, timeout: float = INTENT_WAIT_SECONDS) -> ApplyResult:
    """Return a Locked result. The leader delays the reply until the intent is resolved or `timeout` passes."""
    wait = None if machine.leader_state is None else machine.wait_for_intent(intent, timeout)
    return ApplyResult(Locked(intent), wait=wait)


def wait_or_die(
    machine: RangeStateMachine, intent: Intent, priority: int, txn_id: bytes, request: Request, now: float
) -> Answer | Wait:
    """Apply wait-die for a transaction that holds intents (rule C6).

    It waits for a younger owner. It waits for an older owner only during the grace period, and then gets Locked.
    """
    if is_older(priority, txn_id, intent):
        return machine.wait_for_intent(intent)
    remaining = request.arrived_at + WAIT_DIE_GRACE_SECONDS - now
    return machine.wait_for_intent(intent, remaining) if remaining > 0 else Answer(Locked(intent))


def blocking_intent(machine: RangeStateMachine, key: bytes, row: bytes, keys: list[bytes]) -> Intent:
    """Decode the intent that blocks a write of `keys`. That of a large transaction lists the others that it blocks.

    The write would otherwise wait for one round of resolution per key (rule B7).
    """
    intent = decode_intent(key, row)
    if not intent.is_large:
        return intent
    blocked, size, first = list[bytes](), 0, bisect_left(keys, key)
    for each in keys[first : first + RESOLVED_KEYS_MAX]:
        prefix = encode_key(each)
        other = machine.mvcc.view.get(prefix, INTENT_SUFFIX, cut=True)
        if other is not None and other.startswith(intent.txn_id):
            blocked.append(each)
            size += whole_size(machine.mvcc.view, prefix, INTENT_SUFFIX, other)
            if size >= SCAN_BYTES_MAX:
                break
    return intent.replace(write_keys=tuple(blocked))


def pass_decided(machine: RangeStateMachine, key: bytes, row: bytes) -> int:
    """Return the timestamp at which an intent is committed, if a write need not wait for it, or else 0 (rule X8)."""
    decided = machine.active_leader_state.decided
    commit_ts, is_committed = (machine.mvcc.commit_bounds or {}).get(row[:TXN_ID_BYTES], (0, False))
    if not is_committed or decided is None or decided.range_version != machine.range_version:
        return 0
    intent = decode_intent(key, row)
    if intent.is_large:
        return 0
    decided.by_key[key] = Decision(intent.txn_id, intent.start_ts, commit_ts)
    decided.has_successor = True
    return commit_ts


def refuse_timestamp(machine: RangeStateMachine, key: bytes) -> Answer | Wait:
    """Return the outcome of a write for whose key `choose_commit_ts` has found no timestamp."""
    owed = machine.active_leader_state.owed_reads
    if owed is not None and owed.covers(key):
        return machine.wait_for_owed_reads(owed)
    return machine.wait_for_pins() if machine.active_leader_state.is_pinned(key) else Answer(TimestampPushed())


# -- Prewrites -------------------------------------------------------------------------------------------------------


def admit_prewrite(
    machine: RangeStateMachine, request: Request, now: float, prewrite: PrewriteFields, build_batch: BatchBuilder | None
) -> Proposal | Answer | Wait:
    """Admit a prewrite on the leader."""
    key_commit_ts = choose_timestamps(machine, request, now, prewrite, {})
    if not isinstance(key_commit_ts, list):
        return key_commit_ts
    return propose_prewrite(machine, request, keys_of(prewrite[4]), key_commit_ts, build_batch)


def choose_timestamps(
    machine: RangeStateMachine,
    request: Request,
    now: float,
    prewrite: PrewriteFields,
    newest_versions: dict[bytes, int],
    since_ts: int = TIMESTAMP_MAX,
) -> list[int] | Answer | Wait:
    """Check the GC bound (F4), wait for intents (C6), and choose the timestamps of a prewrite.

    `newest_versions` and `since_ts` are as in `OnePhaseCommit.choose_timestamp`.
    """
    txn_id, start_ts, priority, min_commit_ts, writes, _, _, _ = prewrite
    if machine.write_floor >= start_ts:
        return Answer(StartTsTooOld(0))
    leader_state, key_commit_ts = machine.active_leader_state, []
    gate = leader_state.write_gate
    if gate is not None and (delay := gate.delay(writes, priority, request.arrived_at, WAIT_DIE_GRACE_SECONDS)):
        return delay
    if leader_state.write_pauses and (wait := wait_for_pauses(leader_state, writes, priority, request.arrived_at, now)):
        return wait
    keys = keys_of(writes)
    for key in keys_to_admit(machine.mvcc, leader_state, keys, min_commit_ts, start_ts, since_ts):
        row, latest_ts = machine.mvcc.intent_and_latest(encode_key(key))
        if row is not None and row[:TXN_ID_BYTES] != txn_id:
            latest_ts = pass_decided(machine, key, row)
            if not latest_ts:
                return wait_or_die(machine, blocking_intent(machine, key, row, keys), priority, txn_id, request, now)
        commit_ts = leader_state.choose_commit_ts(key, min_commit_ts, start_ts, latest_ts)
        if not commit_ts:
            return refuse_timestamp(machine, key)
        key_commit_ts.append(commit_ts)
        newest_versions[key] = latest_ts
    return key_commit_ts


def propose_prewrite(
    machine: RangeStateMachine,
    request: Request,
    keys: list[bytes],
    key_commit_ts: list[int],
    build_batch: BatchBuilder | None,
) -> Proposal:
    """Register the in-flight writes at the result of `choose_timestamps`, and return the proposal."""
    leader_state = machine.active_leader_state
    if len(keys) >= SORTED_WRITES_MIN:
        key_commit_ts = [max(key_commit_ts)] * len(keys)
        leader_state.register_writes(keys, key_commit_ts[0])
    else:
        for key, commit_ts in zip(keys, key_commit_ts, strict=True):
            leader_state.register_write(key, commit_ts)
    return Proposal(machine.propose(request, 0, key_commit_ts).header, build_batch)


def apply_prewrite(
    machine: RangeStateMachine, prewrite: PrewriteFields, key_commit_ts: Sequence[int], is_large: bool = False
) -> ApplyResult:
    """Check every key, then write all the intents or none (rule C3). The reply is their timestamps, or an error."""
    txn_id, start_ts, priority, _, writes, primary, keys, reads_in_write_set = prewrite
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
    for index, commit_ts in enumerate(key_commit_ts):
        if not assigned[index]:
            assigned[index] = commit_ts
            key, value, _ = writes[index]
            is_primary = key == primary
            intent = Intent(
                key,
                txn_id,
                start_ts,
                priority,
                commit_ts,
                primary,
                keys if is_primary else (),
                reads_in_write_set and is_primary,
                is_large,
            )
            machine.mvcc.put_intent(intent, value, replaced_bytes[index])
    if machine.leader_state is not None and machine.leader_state.write_gate is not None:
        machine.leader_state.write_gate.on_written(writes, priority)
    return ApplyResult(tuple(assigned))


def _is_aborted(machine: RangeStateMachine, primary: bytes, txn_id: bytes) -> bool:
    return machine.mvcc.get_txn_record(primary, txn_id) == 0


def _apply_at_once(
    machine: RangeStateMachine, prewrite: PrewriteFields, key_commit_ts: Sequence[int], is_large: bool
) -> bool:
    """Apply a large prewrite and return True, if it has one timestamp and needs no checks (rule C2b)."""
    txn_id, start_ts, priority, _, writes, primary, keys, reads_in_write_set = prewrite
    if machine.start <= primary < machine.end and _is_aborted(machine, primary, txn_id):
        return False
    key, commit_ts = writes[0][0], key_commit_ts[0]
    is_implicit = reads_in_write_set and key == primary
    first = Intent(key, txn_id, start_ts, priority, commit_ts, primary, keys, is_implicit, is_large)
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
    machine: RangeStateMachine, prewrites: Sequence[PrewriteFields], key_commit_ts: Sequence[int]
) -> ApplyResult:
    """Apply a batch of prewrites independently, in order. The reply is the list of their replies.

    `key_commit_ts` holds the timestamps of all their keys, concatenated.
    """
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
    """Remove the keys of the prewrites from the in-flight writes. Returns the keys that have waiters."""
    keys = [key for prewrite in prewrites for key, _, _ in prewrite[4]]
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
