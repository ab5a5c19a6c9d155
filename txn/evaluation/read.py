"""Evaluation of point reads and scans against a range's MVCC data (rules R1 to R4)."""

from dataclasses import dataclass

from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base.config import READ_BYTES_MAX, SCAN_BYTES_MAX, SCAN_KEYS_VISITED_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import ESCAPED_ZERO, decode_key, encode_key, encoded_key_end, version_suffix
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import VERSION_VALUE, MvccStorage, decode_intent
from argosy.ranges.state.span_cache import RUN_KEYS_MIN, UNCHANGED_KEYS_MIN, CachedSpan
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
    """Scan a span at `read_ts` until it ends, a reply limit is reached, or an intent blocks it (rules R3, R4).

    Long runs of deleted keys are noted for later scans to skip, and long pages without later writes for refreshes.
    """
    rows_left = min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX)
    bytes_left = min(bytes_max or SCAN_BYTES_MAX, SCAN_BYTES_MAX)
    result, mvcc, read_suffix = ScanResult([]), machine.mvcc, version_suffix(read_ts)
    rows, key, keys_scanned, is_unchanged = result.rows, b"", 0, rows_left >= UNCHANGED_KEYS_MIN
    run: list[bytes] = []  # the prefixes of the deleted keys since `run_start`
    run_start = last if reverse else first
    for prefix, suffix, row in mvcc.scan_undeleted(encode_key(first), encode_key(last), read_ts, reverse):
        keys_scanned += 1
        if not rows_left or bytes_left <= 0 or keys_scanned > SCAN_KEYS_VISITED_MAX:
            result.resume_key = key if reverse else decode_key(prefix)
            break
        previous, key = key, prefix[:-2].replace(ESCAPED_ZERO, b"\x00")  # `decode_key`, inlined for every row
        # Versions sort after all other rows, so this holds if the key's first row is the visible version.
        if suffix >= read_suffix:
            value, is_latest = None if row[0] else row[VERSION_VALUE], True
        else:
            intent, value = mvcc.get(prefix, read_ts)
            if intent is not None:
                # The timestamp cache must cover the intent's key, so that no newer intent takes its place (R2, R3).
                result.intent, result.resume_key = decode_intent(key, intent), key if reverse else key + b"\x00"
                break
            is_latest = (is_unchanged or value is None) and _has_no_later_write(mvcc, prefix, read_ts)
            is_unchanged = is_unchanged and is_latest
        if value is not None:
            rows.append((key, value))
            rows_left -= 1
            bytes_left -= len(key) + len(value)
        elif is_latest:
            if previous and not run:
                run_start = previous if reverse else previous + b"\x00"
            run.append(prefix)
            continue
        if run:
            _end_run(mvcc, run, run_start, read_ts, reverse)
    if run:
        _end_run(mvcc, run, run_start, read_ts, reverse)
    if is_unchanged and keys_scanned >= UNCHANGED_KEYS_MIN and result.intent is None:
        low, high = (result.resume_key or first, last) if reverse else (first, result.resume_key or last)
        mvcc.note_unchanged(CachedSpan(encode_key(low), encode_key(high), read_ts, 0))
    result.keys_scanned = keys_scanned or 1
    return result


def _has_no_later_write(mvcc: MvccStorage, prefix: bytes, read_ts: int) -> bool:
    intent, latest_ts = mvcc.intent_and_latest(prefix)
    return intent is None and latest_ts <= read_ts


def _end_run(mvcc: MvccStorage, run: list[bytes], start: bytes, read_ts: int, reverse: bool) -> None:
    """Remember a run of deleted keys if it is long enough, and clear it. `start` is its bound in scan order."""
    if len(run) >= RUN_KEYS_MIN:
        first, last = (run[-1], encode_key(start)) if reverse else (encode_key(start), encoded_key_end(run[-1]))
        mvcc.note_deleted(CachedSpan(first, last, read_ts, len(run)))
    run.clear()
