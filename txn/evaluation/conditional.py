"""Evaluation of conditional puts and adds (rules K2 and K4).

Both are autocommit puts whose value or success depends on the key's newest version when the entry is applied. The
checks of a put come first, so a repeated attempt gets the result of the first one, whatever was written in between.
"""

from collections.abc import Callable, Sequence
from typing import Any

from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.entry_bytes import condition_failed
from argosy.txn.evaluation.put import admit_put, evaluate_put
from argosy.txn.protocol.counters import REFUSED_VALUE_BYTES
from argosy.txn.protocol.replies import Added, Committed, ConditionFailed, StartTsTooOld

Writers = dict[bytes, int] | None


def admit_conditional(
    machine: RangeStateMachine,
    request: Request,
    now: float,
    created_ts: int,
    key: bytes,
    build_batch: Callable[[Sequence[Any]], tuple[bytes, Any]],
) -> Proposal | Answer | Wait:
    """Admit the command as a put, and record a read at its commit_ts, because a refusal leaves no version there."""
    outcome = admit_put(machine, request, now, created_ts, key, build_batch)
    if isinstance(outcome, Proposal):
        machine.active_leader_state.record_read(key, proposed_commit_ts(outcome))
    return outcome


def proposed_commit_ts(proposal: Proposal) -> int:
    """Return the commit_ts in a proposal's entry header."""
    return int.from_bytes(proposal.header[:8], "big")


def apply_conditional_put(
    machine: RangeStateMachine, command: Any, commit_ts: int, request_ts: int, writers: Writers
) -> ApplyResult:
    """Write the value if the key has the expected version."""
    key = command.key
    prefix = encode_key(key)
    current, version = machine.mvcc.get_versioned(prefix, commit_ts, cut=True)
    refusal = None
    if version != command.version:
        refusal = condition_failed(machine.mvcc, prefix, commit_ts, current, version)
    outcome = evaluate_put(machine, command.txn_id, command.created_ts, key, command.value, commit_ts, writers, refusal)
    if isinstance(outcome, int):
        return ApplyResult(Committed(outcome) if outcome else StartTsTooOld(request_ts))
    return outcome


def apply_add(
    machine: RangeStateMachine, command: Any, commit_ts: int, request_ts: int, writers: Writers, refusal: object = None
) -> ApplyResult:
    """Write the sum if the key holds a counter and the sum is in bounds. `refusal` is as in `evaluate_put`."""
    key, prefix = command.key, encode_key(command.key)
    current, version = machine.mvcc.get_versioned(prefix, commit_ts, cut=True)
    addition = command.addition(command.amount)
    value = addition.added_to(current)
    if refusal is None and value is None:
        refusal = ConditionFailed(commit_ts, current and current[:REFUSED_VALUE_BYTES], version)
    outcome = evaluate_put(machine, command.txn_id, command.created_ts, key, value, commit_ts, writers, refusal)
    if not isinstance(outcome, int):
        return outcome
    if not outcome:
        return ApplyResult(StartTsTooOld(request_ts))
    # The stored value is the result, because this attempt may be a repetition. It is not a counter only if a client
    # has reused the id of another write, and applying a command must never raise.
    total = addition.parse(machine.mvcc.get_versioned(prefix, outcome, cut=True)[0]) or 0
    return ApplyResult(Added(outcome, total))
