"""What reads see where they land (R1 to R4): the values of some keys, and the rows of a span.

Apart from the messages that ask (txn/requests/read.py), since those are never compiled. Does not own rows (ranges/state/mvcc.py)
nor leader memory (ranges/state/timestamp_cache.py). Read next: txn/requests/read.py.
"""

from dataclasses import dataclass

from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base.config import READ_BYTES_MAX, SCAN_BYTES_MAX, SCAN_KEYS_VISITED_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import VERSION_KIND, decode_key, encode_key, version_suffix
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import VERSION_VALUE, decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import ReadResponse


def evaluate_read(machine: RangeStateMachine, request: Request, keys: tuple[bytes, ...], read_ts: int) -> Answer | Wait:
    """R1 to R4 for each key, on the leader; in which order does not matter, since it is all one step (L4)."""
    leader_state = machine.active_leader_state
    request.keys_scanned = len(keys)
    result = read_values(machine, keys, read_ts)
    looked_at = keys.index(result.key) + 1 if isinstance(result, Intent) else len(result)
    for key in keys[:looked_at]:
        if leader_state.in_flight and leader_state.is_blocked(key, read_ts):
            return machine.wait_for_write(key)
        leader_state.record_read(key, read_ts)
    return machine.wait_for_intent(result) if isinstance(result, Intent) else Answer(ReadResponse(read_ts, result))


def read_values(machine: RangeStateMachine, keys: tuple[bytes, ...], read_ts: int) -> tuple[bytes | None, ...] | Intent:
    """R4 for the keys, or the first of them that fill a reply; an intent for which R3 has to be carried out first."""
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
    """A scan on its way: the rows found, the intent that ended it, and where it is to go on."""

    rows: list[tuple[bytes, bytes]]
    intent: Intent | None = None
    resume_key: bytes | None = None
    keys_scanned: int = 0


def scan_span(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, reverse: bool
) -> ScanResult:
    """R3 and R4 for the rows of a span, as far as one reply goes."""
    limit = min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX)
    bytes_left = min(bytes_max or SCAN_BYTES_MAX, SCAN_BYTES_MAX)
    mvcc, result, before, keys_scanned = machine.mvcc, ScanResult([]), b"", 0
    seek = version_suffix(read_ts)
    for keys_scanned, (each, suffix, row) in enumerate(mvcc.scan_keys(encode_key(first), encode_key(last), reverse)):
        if keys_scanned and (len(result.rows) >= limit or bytes_left <= 0 or keys_scanned >= SCAN_KEYS_VISITED_MAX):
            result.resume_key = decode_key(before) if reverse else decode_key(each)
            break
        before = each
        key = decode_key(each)
        if suffix[0] == VERSION_KIND and suffix >= seek:
            intent, value = None, None if row[0] else row[VERSION_VALUE]  # nothing stands before what is asked for
        else:
            intent, value = mvcc.get(each, read_ts)
        if intent is not None:
            result.intent = decode_intent(key, intent)
            # The floor rises up to the intent, so that no younger one takes its place (R2 before R3).
            result.resume_key = key if reverse else key + b"\x00"
            break
        if value is not None:
            result.rows.append((key, value))
            bytes_left -= len(key) + len(value)
    result.keys_scanned = keys_scanned + 1
    return result
