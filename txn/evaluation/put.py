"""Evaluation of autocommit puts and deletes (rule C2a)."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.txn.evaluation.admission import PUT, admit_key
from argosy.txn.protocol.replies import Committed, StartTsTooOld, TimestampPushed, TxnAborted
lazy from argosy.txn.evaluation.intents import locked_result


def admit_put(
    machine: RangeStateMachine,
    request: Request,
    now: float,
    created_ts: int,
    key: bytes,
    build_batch: Callable[[Sequence[Any]], tuple[bytes, Any]],
) -> Proposal | Answer | Wait:
    """Admit a put on the leader. It meets locks as a delete would, because its value is not looked at."""
    commit_ts = admit_key(machine, request, now, PUT, (key, None), created_ts)
    if not isinstance(commit_ts, int):
        return commit_ts
    machine.active_leader_state.register_write(key, commit_ts)
    return Proposal(pack_entry_header(request.range_version, commit_ts, request.ts), build_batch)


def apply_put(
    machine: RangeStateMachine,
    txn_id: bytes,
    created_ts: int,
    key: bytes,
    value: bytes | None,
    commit_ts: int,
    request_ts: int,
) -> ApplyResult:
    """Apply a put that has its own log entry."""
    outcome = evaluate_put(machine, txn_id, created_ts, key, value, commit_ts, None)
    return (
        ApplyResult(Committed(outcome) if outcome else StartTsTooOld(request_ts))
        if isinstance(outcome, int)
        else outcome
    )


def apply_puts(
    machine: RangeStateMachine,
    txn_ids: bytes,
    created_timestamps: Sequence[int],
    key_commit_ts: Sequence[int],
    keys: Sequence[bytes],
    values: Sequence[bytes | None],
) -> ApplyResult:
    """Apply a batch of puts independently. The reply lists each one's commit_ts, 0 if it is too old, or its error."""
    writers = prefetch_writers(machine, created_timestamps, keys)
    replies: list[Any] = []
    waits: dict[int, Wait] = {}
    for key, value, created_ts, commit_ts in zip(keys, values, created_timestamps, key_commit_ts, strict=True):
        index = len(replies)
        txn_id = txn_ids[index * TXN_ID_BYTES : (index + 1) * TXN_ID_BYTES]
        outcome = evaluate_put(machine, txn_id, created_ts, key, value, commit_ts, writers.get(key))
        if isinstance(outcome, int):
            replies.append(outcome)
        else:
            replies.append(outcome.reply)
            if outcome.wait is not None:
                waits[index] = outcome.wait
    return ApplyResult(replies, batch_waits=waits)


def prefetch_writers(
    machine: RangeStateMachine, created_timestamps: Sequence[int], keys: Sequence[bytes]
) -> dict[bytes, dict[bytes, int]]:
    """Look up the recent writers of each key that occurs more than once in the batch.

    A hot key has many recent versions, and each put would otherwise search all of them for its own id.
    """
    if len(set(keys)) == len(keys):
        return {}
    repeated = {key for key, count in Counter(keys).items() if count > 1}
    min_ts = min(
        [created_ts for key, created_ts in zip(keys, created_timestamps, strict=True) if key in repeated], default=0
    )
    return {key: machine.mvcc.writers_since(encode_key(key), max(min_ts, machine.min_start_ts)) for key in repeated}


def evaluate_put(
    machine: RangeStateMachine,
    txn_id: bytes,
    created_ts: int,
    key: bytes,
    value: bytes | None,
    commit_ts: int,
    writers: dict[bytes, int] | None,
    refusal: Any = None,
) -> int | ApplyResult:
    """Check and apply one put, in the order of rule C2. Returns its commit_ts, 0 if it is too old, or an error.

    `writers`, if given, maps the ids of all transactions that wrote the key since `created_ts` to their timestamps.
    `refusal`, if given, is the reply that replaces the write once all other checks have passed (rule K2).
    """
    if created_ts <= machine.min_start_ts and machine.min_start_ts:
        return 0
    mvcc, prefix = machine.mvcc, encode_key(key)
    own_commit_ts, rolled_back, row, latest_ts, replaced_bytes = mvcc.check_write(
        prefix, txn_id, created_ts if writers is None else TIMESTAMP_MAX + 1
    )
    if writers is not None:
        own_commit_ts = writers.get(txn_id, 0)
    if own_commit_ts:
        return own_commit_ts
    if rolled_back:
        return ApplyResult(TxnAborted())
    if row is not None:
        return locked_result(machine, decode_intent(key, row))
    if latest_ts >= commit_ts:
        return ApplyResult(TimestampPushed())
    if refusal is not None:
        return ApplyResult(refusal)
    mvcc.put_version(prefix, commit_ts, txn_id, value, replaced_bytes)
    if writers is not None:
        writers[txn_id] = commit_ts
    return commit_ts
