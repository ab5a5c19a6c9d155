"""Forward scans for computations that need only values, and for counts (rules R3 and R4)."""

from dataclasses import dataclass
from typing import Final

from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import decode_key, encode_key, key_weight
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.span_cache import UNCHANGED_KEYS_MIN
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import note_unchanged, scan_span
from argosy.txn.evaluation.stored import scan_stored
from argosy.txn.protocol.config import SKIMMED_BYTES_MAX, SKIMMED_BYTES_PER_KEY

BULK_ROWS_MIN: Final = 64  # A shorter scan gains nothing from reading in bulk.


@dataclass(slots=True)
class ValueScan:
    """The values that a scan found, the intent that stopped it if any, and the key at which to resume."""

    values: list[bytes]
    intent: Intent | None
    resume_key: bytes | None
    keys_scanned: int
    is_unchanged: bool = False  # The covered keys are known to have no later write.


def scan_values(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, extract: bool
) -> ValueScan:
    """Scan like `scan_span`, with positive limits. The scan may stop before it reaches them, but not before a key.

    Without `extract`, the caller only counts the values, so anything may stand in for them. Such a scan reads no span
    that an earlier one has counted, unless it was written since.
    """
    if extract:
        return _scan(machine, first, last, read_ts, limit, bytes_max, True)
    mvcc, start, end = machine.mvcc, encode_key(first), encode_key(last)
    counted, stop = mvcc.first_counted(start, end), last
    if counted is not None:
        stop = decode_key(counted.first if start < counted.first else min(counted.last, end))
    if counted and counted.first == start and counted.last <= end and counted.ts <= read_ts and counted.values <= limit:
        scan = ValueScan([b""] * counted.values, None, None, 1)
    else:
        scan = _scan(machine, first, stop, read_ts, limit, bytes_max, False)
        # A few large values are as costly to count again as many small ones.
        scan.keys_scanned += sum(map(len, scan.values)) // SKIMMED_BYTES_PER_KEY
        if scan.intent is None and scan.is_unchanged and scan.keys_scanned >= UNCHANGED_KEYS_MIN:
            note_unchanged(mvcc, first, scan.resume_key or stop, read_ts, scan.keys_scanned)
            mvcc.note_count(start, encode_key(scan.resume_key or stop), read_ts, len(scan.values))
    if scan.resume_key is None and stop < last:
        scan.resume_key = stop
    return scan


def count_span(machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int) -> tuple[int, ValueScan]:
    """Add up the counted spans that follow each other from `first` on, and then scan one page.

    Returns the number of all those keys, and the scan of the page, which may be empty.
    """
    position, end, count = encode_key(first), encode_key(last), 0
    while (counted := machine.mvcc.first_counted(position, end)) is not None:
        if counted.first != position or counted.last > end or counted.ts > read_ts:
            break
        position, count = counted.last, count + counted.values
    if position == end:
        return count, ValueScan([], None, None, 1)
    scan = scan_values(machine, decode_key(position), last, read_ts, SCAN_ROWS_MAX, SKIMMED_BYTES_MAX, False)
    return count + len(scan.values), scan


def _scan(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, extract: bool
) -> ValueScan:
    stored = scan_stored(machine.mvcc, first, last, read_ts, limit, bytes_max) if limit >= BULK_ROWS_MIN else None
    if stored is None:
        page = scan_span(machine, first, last, read_ts, limit, bytes_max, False)
        values = [value for _, value in page.rows]
        return ValueScan(values, page.intent, page.resume_key, page.keys_scanned, page.is_unchanged)
    if stored.is_unchanged:
        note_unchanged(machine.mvcc, first, stored.resume_key or last, read_ts, stored.keys_scanned)
    values = stored.values() if extract else stored.rows
    weight = key_weight(stored.full_keys[0]) if stored.full_keys else 1
    return ValueScan(values, None, stored.resume_key, weight * stored.keys_scanned, stored.is_unchanged)
