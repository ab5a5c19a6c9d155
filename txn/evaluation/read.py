"""Evaluation of point reads and scans against a range's MVCC data (rules R1 to R4)."""

from dataclasses import dataclass

from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base.config import READ_BYTES_MAX, SCAN_BYTES_MAX, SCAN_KEYS_VISITED_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import ESCAPED_ZERO, decode_key, encode_key, version_suffix
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import VERSION_VALUE, decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import ReadResponse


def evaluate_read(machine: RangeStateMachine, request: Request, keys: tuple[bytes, ...], read_ts: int) -> Answer | Wait:
    """Read keys on the leader: wait for in-flight writes and intents, and update the timestamp cache.

    Rules R1 to R4 can be applied in any order here, because the function runs in one step (rule L4).
    """
    leader_state = machine.active_leader_state
    request.keys_scanned = len(keys)
    result = read_values(machine, keys, read_ts)
    keys_read = keys.index(result.key) + 1 if isinstance(result, Intent) else len(result)
    for key in keys[:keys_read]:
        if leader_state.in_flight and leader_state.is_blocked(key, read_ts):
            return machine.wait_for_write(key)
        leader_state.record_read(key, read_ts)
    return machine.wait_for_intent(result) if isinstance(result, Intent) else Answer(ReadResponse(read_ts, result))


def read_values(machine: RangeStateMachine, keys: tuple[bytes, ...], read_ts: int) -> tuple[bytes | None, ...] | Intent:
    """Return the values at `read_ts` (rule R4), or an intent that must be resolved first (rule R3).

    The result covers only a prefix of `keys` if the values reach the size limit of a reply.
    """
    result: list[bytes | None] = []
    bytes_left = READ_BYTES_MAX
    for key in keys:
        row, value = machine.mvcc.get(encode_key(key), read_ts)
        if row is not None:
            return decode_intent(key, row)
        result.append(value)
        if value is not None:
            bytes_left -= len(value)
            if bytes_left <= 0:
                break
    return tuple(result)


@dataclass(slots=True)
class ScanResult:
    """The rows that a scan found, the intent that stopped it if any, and the key at which to resume."""

    rows: list[tuple[bytes, bytes]]
    intent: Intent | None = None
    resume_key: bytes | None = None
    keys_scanned: int = 0


def scan_span(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, reverse: bool
) -> ScanResult:
    """Scan a span at `read_ts` until it ends, a reply limit is reached, or an intent blocks it (rules R3, R4)."""
    rows_left = min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX)
    bytes_left = min(bytes_max or SCAN_BYTES_MAX, SCAN_BYTES_MAX)
    rows: list[tuple[bytes, bytes]] = []
    mvcc, read_suffix, key, keys_scanned = machine.mvcc, version_suffix(read_ts), b"", 0
    for prefix, suffix, row in mvcc.scan_keys(encode_key(first), encode_key(last), reverse):
        keys_scanned += 1
        if not rows_left or bytes_left <= 0 or keys_scanned > SCAN_KEYS_VISITED_MAX:
            return ScanResult(rows, None, key if reverse else decode_key(prefix), keys_scanned)
        key = prefix[:-2].replace(ESCAPED_ZERO, b"\x00")  # `decode_key`, inlined because every row passes here
        # Versions sort after all other rows, so this holds if the key's first row is the visible version.
        if suffix >= read_suffix:
            if row[0]:
                continue
            value = row[VERSION_VALUE]
        else:
            intent, visible = mvcc.get(prefix, read_ts)
            if intent is not None:
                # The timestamp cache must cover the intent's key, so that a newer intent cannot take its place (R2
                # before R3).
                return ScanResult(rows, decode_intent(key, intent), key if reverse else key + b"\x00", keys_scanned)
            if visible is None:
                continue
            value = visible
        rows.append((key, value))
        rows_left -= 1
        bytes_left -= len(key) + len(value)
    return ScanResult(rows, None, None, keys_scanned or 1)
