"""A forward scan that returns only values, for computations that need no keys (rules R3 and R4)."""

from dataclasses import dataclass
from typing import Final

from argosy.ranges.base.keys import decode_key, encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.span_cache import UNCHANGED_KEYS_MIN
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import note_unchanged, scan_span
from argosy.txn.evaluation.stored import scan_stored

BULK_ROWS_MIN: Final = 64  # A shorter scan gains nothing from reading in bulk.


@dataclass(slots=True)
class ValueScan:
    """The values that a scan found, the intent that stopped it if any, and the key at which to resume."""

    values: list[bytes]
    intent: Intent | None
    resume_key: bytes | None
    keys_scanned: int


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
        if scan.intent is None and scan.keys_scanned >= UNCHANGED_KEYS_MIN:
            mvcc.note_count(start, encode_key(scan.resume_key or stop), read_ts, len(scan.values))
    if scan.resume_key is None and stop < last:
        scan.resume_key = stop
    return scan


def _scan(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, extract: bool
) -> ValueScan:
    stored = scan_stored(machine.mvcc, first, last, read_ts, limit, bytes_max) if limit >= BULK_ROWS_MIN else None
    if stored is None:
        page = scan_span(machine, first, last, read_ts, limit, bytes_max, False)
        return ValueScan([value for _, value in page.rows], page.intent, page.resume_key, page.keys_scanned)
    if stored.is_unchanged:
        note_unchanged(machine.mvcc, first, stored.resume_key or last, read_ts, stored.keys_scanned)
    return ValueScan(stored.values() if extract else stored.rows, None, stored.resume_key, stored.keys_scanned)
