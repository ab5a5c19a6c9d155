"""Evaluation of point reads and scans against a range's MVCC data (rules R1 to R4, and R7)."""

from bisect import bisect_left
from dataclasses import dataclass
from itertools import accumulate
from operator import add
from typing import Final

from argosy.node.protocol.state_machine import CUT_BYTES, WAIT_FOR_TIMESTAMP, Answer, Request, Wait, whole_value
from argosy.ranges.base.config import (
    READ_BYTES_MAX,
    SCAN_BYTES_MAX,
    SCAN_KEYS_VISITED_MAX,
    SCAN_ROWS_MAX,
    SKIMMED_BYTES_PER_KEY,
)
from argosy.ranges.base.keys import (
    ESCAPED_ZERO,
    HEAVY_KEY_BYTES,
    decode_key,
    encode_key,
    encoded_key_end,
    key_weight,
    version_commit_ts,
    version_suffix,
)
from argosy.ranges.base.messages import Intent
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import MvccStorage, decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.version_rows import (
    TOMBSTONE,
    VALUE_BY_KIND,
)
from argosy.txn.protocol.replies import BelowSafePoint, ReadResponse
lazy from argosy.ranges.state.owed_reads import OwedReads
lazy from argosy.ranges.state.span_cache import RUN_KEYS_MIN, UNCHANGED_KEYS_MIN, CachedSpan

HEAD_ROWS: Final = 64  # A forward scan reads in bulk once it has found this many rows, if it may return many more.
NEW_KEYS_MIN: Final = 32  # A read of this many keys first tests whether all are new.
Values = tuple[bytes | None, ...]


def evaluate_read(machine: RangeStateMachine, request: Request, keys: tuple[bytes, ...], read_ts: int) -> Answer | Wait:
    """Read keys on the leader, or wait for the in-flight write or the intent that is in the way."""
    request.keys_scanned = len(keys)
    result = read_at(machine, keys, read_ts)
    if isinstance(result, bytes):
        return machine.wait_for_write(result)
    if isinstance(result, Intent):
        return machine.wait_to_read(result, read_ts)
    return Answer(ReadResponse(read_ts, result))


def read_at(machine: RangeStateMachine, keys: tuple[bytes, ...], read_ts: int) -> Values | Intent | bytes:
    """Return the result of `read_values`, or a key with an in-flight write, and update the timestamp cache.

    Rules R1 to R4 can be applied in any order here, because the function runs in one step (rule L4).
    """
    leader_state = machine.leader_state
    assert leader_state is not None, "only a leader records reads"
    result = read_values(machine, keys, read_ts)
    keys_read = len(result) if isinstance(result, tuple) else keys.index(result.key) + 1
    for key in keys[:keys_read]:
        if leader_state.in_flight and leader_state.is_blocked(key, read_ts):
            return key
        leader_state.record_read(key, read_ts)
    return result


def evaluate_get(machine: RangeStateMachine, request: Request, keys: tuple[bytes, ...], now: float) -> Answer | Wait:
    """Return the newest values without a timestamp (rule R7). A get that meets a writer becomes an ordinary read."""
    if request.ts:
        if request.ts < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        return evaluate_read(machine, request, keys, request.ts)
    newest = read_newest(machine, keys, now)
    if newest is None:
        return WAIT_FOR_TIMESTAMP
    request.keys_scanned = len(keys)
    if isinstance(newest, Intent):
        # An intent is resolved without the oracle, but only a timestamp lets a get pass a series of them.
        if newest.is_large or request.progress is not None:
            return WAIT_FOR_TIMESTAMP
        request.progress = newest
        return machine.wait_for_intent(newest)
    return Answer(ReadResponse(0, newest))


def read_newest(machine: RangeStateMachine, keys: tuple[bytes, ...], now: float) -> Values | Intent | None:
    """Return the newest values and owe their entries in the timestamp cache (rules R7 and R8).

    Returns an intent that is in the way, or None if the get needs a timestamp.
    """
    leader_state = machine.leader_state
    assert leader_state is not None, "only a leader serves gets"
    owed = leader_state.owed_reads
    if owed is None:
        owed = leader_state.owed_reads = OwedReads()
    if now < owed.diverted_until:
        return None
    if leader_state.in_flight and not leader_state.in_flight.keys().isdisjoint(keys):
        return None
    newest = read_values(machine, keys, TIMESTAMP_MAX)
    if not isinstance(newest, tuple):
        return newest
    owed.add(keys, now)
    machine.owing_leaders[machine.group_id] = leader_state
    return newest


def read_values(machine: RangeStateMachine, keys: tuple[bytes, ...], read_ts: int) -> Values | Intent:
    """Return the values at `read_ts` (rule R4), or an intent that must be resolved first (rule R3).

    The result covers only a prefix of `keys` if the values reach the size limit of a reply.
    """
    if len(keys) == 1:
        row, value = machine.mvcc.get(encode_key(keys[0]), read_ts)
        return (value,) if row is None else decode_intent(keys[0], row)
    result: list[bytes | None] = []
    bytes_left = READ_BYTES_MAX
    # The keys of a large INSERT have no rows, which is much faster to establish for all at once.
    if len(keys) >= NEW_KEYS_MIN and not any(any(machine.mvcc.heads_of(each)) for each in (keys[:2], keys)):
        return (None,) * len(keys)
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
    """The rows that a scan found, the intent that stopped it if any, and the key at which to resume.

    `is_unchanged` means that the covered keys are known to have no later write. `versions`, unless it is None, has the
    commit timestamp of each row. With `is_cut`, large values may lack their ends.
    """

    rows: list[tuple[bytes, bytes]]
    intent: Intent | None = None
    resume_key: bytes | None = None
    keys_scanned: int = 0
    is_unchanged: bool = False
    versions: list[int] | None = None
    is_cut: bool = False


def scan_span(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, reverse: bool,
    versions: list[int] | None = None, cut: bool = False,
) -> ScanResult:  # fmt: skip
    """Scan a span at `read_ts` until it ends, a reply limit is reached, or an intent blocks it (rules R3, R4).

    The commit timestamp of each row is appended to `versions`, if that is given.

    Long runs of deleted keys are noted for later scans to skip, and long pages without later writes for refreshes.
    """
    rows_max = min(limit or SCAN_ROWS_MAX, SCAN_ROWS_MAX)
    bytes_left = bytes_max or SCAN_BYTES_MAX
    result, mvcc = ScanResult([], None, None, 0, rows_max >= UNCHANGED_KEYS_MIN, versions, cut), machine.mvcc
    head_rows = rows_max if reverse or rows_max < 4 * HEAD_ROWS else HEAD_ROWS
    bytes_left = _scan_each(result, mvcc, first, last, read_ts, head_rows, bytes_left, reverse)
    position = result.resume_key
    if position is not None and len(result.rows) == head_rows < rows_max and bytes_left > 0 and result.intent is None:
        result.keys_scanned -= 1  # The key at `position` is visited again.
        if not _scan_in_bulk(result, mvcc, position, last, read_ts, rows_max - head_rows, bytes_left):
            _scan_each(result, mvcc, position, last, read_ts, rows_max - head_rows, bytes_left, False)
    if result.is_unchanged and result.intent is None:
        low, high = (result.resume_key or first, last) if reverse else (first, result.resume_key or last)
        note_unchanged(mvcc, low, high, read_ts, result.keys_scanned)
    result.keys_scanned = result.keys_scanned or 1
    return result


def note_unchanged(mvcc: MvccStorage, first: bytes, last: bytes, read_ts: int, keys_scanned: int) -> None:
    """Remember that a span has no write above `read_ts`, if it is long enough."""
    if keys_scanned >= UNCHANGED_KEYS_MIN:
        mvcc.note_unchanged(CachedSpan(encode_key(first), encode_key(last), read_ts, 0))


def _scan_in_bulk(
    result: ScanResult, mvcc: MvccStorage, first: bytes, last: bytes, read_ts: int, rows_left: int, bytes_left: int
) -> bool:
    """Continue a forward scan with rows on disk. Returns False, and changes nothing, if they do not allow that."""
    from argosy.txn.evaluation.stored import scan_stored  # It loads LMDB, which a client does not need.

    stored = scan_stored(mvcc, first, last, read_ts, rows_left, bytes_left)
    if stored is None or 2 * len(stored.rows) < stored.keys_scanned:  # Only `_scan_each` notes deleted keys.
        return False
    keys, values = stored.keys(), stored.values()
    count = 1 + bisect_left(list(accumulate(map(add, map(len, keys), map(len, values)))), bytes_left)
    result.rows += zip(keys[:count], values, strict=False)
    if result.versions is not None:
        result.versions += stored.versions()[:count]
    result.resume_key = keys[count] if count < len(keys) else stored.resume_key
    result.keys_scanned += stored.keys_scanned
    result.is_unchanged = result.is_unchanged and stored.is_unchanged
    return True


def _scan_each(
    result: ScanResult, mvcc: MvccStorage, first: bytes, last: bytes, read_ts: int, rows_left: int, bytes_left: int,
    reverse: bool,
) -> int:  # fmt: skip
    """Continue a scan key by key, and return the bytes that its reply has left."""
    rows, key, keys_scanned, is_unchanged = result.rows, b"", result.keys_scanned, result.is_unchanged
    result.resume_key, read_suffix, versions = None, version_suffix(read_ts), result.versions
    run: list[bytes] = []  # the prefixes of the deleted keys since `before_run`
    before_run = b""  # the prefix of the last other key, if there was one
    start = last if reverse else first
    for prefix, suffix, row in mvcc.scan_undeleted(encode_key(first), encode_key(last), read_ts, reverse):
        keys_scanned += 1 if len(prefix) < HEAVY_KEY_BYTES else key_weight(prefix)
        if not rows_left or bytes_left <= 0 or keys_scanned > SCAN_KEYS_VISITED_MAX:
            result.resume_key = key if reverse else decode_key(prefix)
            break
        key = prefix[:-2].replace(ESCAPED_ZERO, b"\x00")  # `decode_key`, inlined for every row
        # Versions sort after all other rows, so this holds if the key's first row is the visible version.
        if suffix >= read_suffix:
            if len(row) == CUT_BYTES and not result.is_cut:
                row = whole_value(mvcc.view, prefix, suffix, row)
            value, is_latest = None if row[0] == TOMBSTONE else row[VALUE_BY_KIND[row[0]]], True
        else:
            keys_scanned += len(row) // SKIMMED_BYTES_PER_KEY
            intent, value = mvcc.get(prefix, read_ts, result.is_cut)
            if intent is not None:
                # The timestamp cache must cover the intent's key, so that no newer intent takes its place (R2, R3).
                result.intent, result.resume_key = decode_intent(key, intent), key if reverse else key + b"\x00"
                break
            is_latest = (is_unchanged or value is None) and _has_no_later_write(mvcc, prefix, read_ts)
            is_unchanged = is_unchanged and is_latest
        if value is not None:
            rows.append((key, value))
            if versions is not None:
                is_first = suffix >= read_suffix
                versions.append(version_commit_ts(suffix) if is_first else mvcc.visible_version(prefix, read_ts))
            rows_left -= 1
            bytes_left -= len(key) + len(value)
        elif is_latest:
            run.append(prefix)
            continue
        if run:
            _end_run(mvcc, run, start, before_run, prefix, read_ts, reverse)
        before_run = prefix
    if run:
        _end_run(mvcc, run, start, before_run, b"", read_ts, reverse)
    result.keys_scanned, result.is_unchanged = keys_scanned, is_unchanged
    return bytes_left


def _has_no_later_write(mvcc: MvccStorage, prefix: bytes, read_ts: int) -> bool:
    intent, latest_ts = mvcc.intent_and_latest(prefix)
    return intent is None and latest_ts <= read_ts


def _end_run(
    mvcc: MvccStorage, run: list[bytes], start: bytes, before: bytes, after: bytes, read_ts: int, reverse: bool
) -> None:
    """Remember a run of deleted keys if it is long, or if it separates two known runs. Then clear it.

    `before` and `after` are the prefixes of its neighbours in the order of the scan, which began at the key `start`.
    They are empty at the ends of the scan. The span reaches the neighbours, so that a single one needs only a lookup.
    """
    if len(run) >= RUN_KEYS_MIN or mvcc.has_deleted_spans:
        if reverse:
            first = encoded_key_end(after) if after else run[-1]
            last = before or encode_key(start)
        else:
            first = encoded_key_end(before) if before else encode_key(start)
            last = after or encoded_key_end(run[-1])
        if len(run) >= RUN_KEYS_MIN or mvcc.is_between_deleted(first, run[0], last):
            mvcc.note_deleted(CachedSpan(first, last, read_ts, len(run)))
    run.clear()
