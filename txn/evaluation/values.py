"""Forward scans for computations that need only values, and for counts (rules R3 and R4)."""

from dataclasses import dataclass
from typing import Final

from argosy.ranges.base.keys import encode_keys, key_weight
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import note_unchanged, scan_span
from argosy.txn.evaluation.stored import scan_stored
from argosy.txn.protocol.programs import DecodedSlice

BULK_ROWS_MIN: Final = 64  # A shorter scan gains nothing from reading in bulk.


@dataclass(slots=True)
class ValueScan:
    """The values that a scan found, the intent that stopped it if any, and the key at which to resume."""

    values: list[bytes]
    intent: Intent | None
    resume_key: bytes | None
    keys_scanned: int
    is_unchanged: bool = False  # The covered keys are known to have no later write.
    decoded: DecodedSlice | None = None  # A block supplies this in place of the values.

    @property
    def count(self) -> int:
        """The number of values."""
        return len(self.values) if self.decoded is None else self.decoded.row_count


def scan_values(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, extract: bool,
    prefixes: list[bytes] | None = None,
) -> ValueScan:  # fmt: skip
    """Scan like `scan_span`, with positive limits. The scan may stop before it reaches them, but not before a key.

    Without `extract`, the caller only counts the values, so anything may stand in for them. The encoded key of each
    value is appended to `prefixes`, if that is given.
    """
    stored = scan_stored(machine.mvcc, first, last, read_ts, limit, bytes_max) if limit >= BULK_ROWS_MIN else None
    if stored is None:
        page = scan_span(machine, first, last, read_ts, limit, bytes_max, False, cut=not extract)
        values = [value for _, value in page.rows]
        if prefixes is not None:
            prefixes += encode_keys([key for key, _ in page.rows])
        return ValueScan(values, page.intent, page.resume_key, page.keys_scanned, page.is_unchanged)
    if stored.is_unchanged:
        note_unchanged(machine.mvcc, first, stored.resume_key or last, read_ts, stored.keys_scanned)
    values = stored.values() if extract else stored.rows
    if prefixes is not None:
        prefixes += stored.prefixes()
    weight = key_weight(stored.full_keys[0]) if stored.full_keys else 1
    return ValueScan(values, None, stored.resume_key, weight * stored.keys_scanned, stored.is_unchanged)
