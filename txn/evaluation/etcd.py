"""The envelope of a value in the etcd key space, comparisons, and the evaluation of `EtcdWrite` (rules G2 and G3).

A user who may write a key can store any bytes in it with native requests, so no reader assumes a valid envelope.
"""

from collections.abc import Callable, Sequence
from struct import Struct
from typing import Any, Final

from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.state.state_machine import RangeStateMachine, pack_entry_header
from argosy.txn.evaluation.admission import ETCD_WRITE, admit_key
from argosy.txn.evaluation.entry_bytes import (
    CUT_VALUE_BYTES_MIN,
    condition_failed,
)
from argosy.txn.evaluation.put import evaluate_put
from argosy.txn.protocol.replies import Committed, StartTsTooOld

# The create revision or 0 for that of this version, the number of puts, the lease, and the revision of the replaced
# value or 0. The value follows.
ENVELOPE: Final = Struct(">qqqq")
ENVELOPE_BYTES: Final = 32
INT64_MAX: Final = (1 << 63) - 1
VALUE_TARGET: Final = 3

# The version, create revision, mod revision, value and lease of a key. The index is etcd's number of the target.
Fields = tuple[int, int, int, bytes, int]
Condition = tuple[int, int, int, bytes]  # etcd's target and result, and the operand as a number or as a value


def unpack_fields(row: bytes, commit_ts: int) -> Fields:
    """Decode the stored value that was committed at `commit_ts`."""
    revision = commit_ts >> LOGICAL_BITS
    if len(row) < ENVELOPE_BYTES:
        return 1, revision, revision, row, 0
    create_revision, version, lease, _ = ENVELOPE.unpack_from(row)
    return version, create_revision or revision, revision, row[ENVELOPE_BYTES:], lease


def next_version(version: int) -> int:
    """Return the version of a key after one more put."""
    return version + 1 if version < INT64_MAX else version


def holds(condition: Condition, fields: Fields | None) -> bool:
    """Return whether a key meets a condition. The numbers of a missing key are 0, and its value meets none."""
    target, result, number, value = condition
    actual: Any = 0 if fields is None else fields[target]
    operand: Any = number
    if target == VALUE_TARGET:
        if fields is None:
            return False
        operand = value
    return bool((actual == operand, actual > operand, actual < operand, actual != operand)[result])


def admit_etcd_write(
    machine: RangeStateMachine,
    request: Request,
    command: Any,
    now: float,
    build_batch: Callable[[Sequence[Any]], tuple[bytes, Any]] | None,
) -> Proposal | Answer | Wait:
    """Admit the command like a conditional put, but only at exactly the request's timestamp (rule G1)."""
    request_ts, key, leader_state = request.ts, command.key, machine.active_leader_state
    admitted = admit_key(machine, request, now, ETCD_WRITE, (key, b""), command.created_ts, priority=request_ts)
    if not isinstance(admitted, int):
        return admitted
    leader_state.register_write(key, request_ts)
    if command.conditions or command.value is None:  # A refusal is a read (rule K2).
        leader_state.record_read(key, request_ts)
    return Proposal(pack_entry_header(request.range_version, request_ts, request_ts), build_batch)


def apply_etcd_write(
    machine: RangeStateMachine,
    command: Any,
    commit_ts: int,
    request_ts: int,
    writers: dict[bytes, int] | None,
    lease: int = 0,
    refusal: object = None,
) -> ApplyResult:
    """Write the value in a new envelope, or delete an existing key, if all conditions hold.

    `refusal` is as in `evaluate_put`.
    """
    key, value = command.key, command.value
    prefix = encode_key(key)
    cut = True
    for _, _, _, operand in command.conditions:  # A cut value compares like the whole one with any shorter operand.
        cut = cut and ENVELOPE_BYTES + len(operand) < CUT_VALUE_BYTES_MIN
    current, current_ts = machine.mvcc.get_versioned(prefix, commit_ts, cut)
    fields = None if current is None else unpack_fields(current, current_ts)
    is_refused = value is None and fields is None
    for condition in command.conditions:
        is_refused = is_refused or not holds(condition, fields)
    if is_refused:
        refusal = condition_failed(machine.mvcc, prefix, commit_ts, current, current_ts)
    if value is not None:
        version, create_revision, mod_revision = (0, 0, 0) if fields is None else fields[:3]
        value = ENVELOPE.pack(create_revision, next_version(version), lease, mod_revision) + value
    outcome = evaluate_put(machine, command.txn_id, command.created_ts, key, value, commit_ts, writers, refusal)
    if isinstance(outcome, int):
        return ApplyResult(Committed(outcome) if outcome else StartTsTooOld(request_ts))
    return outcome
