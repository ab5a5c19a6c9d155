"""A forward scan that returns only values, for computations that need no keys (rules R3 and R4).

Most rows of a large span are on disk, and are read in bulk. The general scan takes over where that is not possible: at
an intent, at a key with very many rows, and among the keys that have rows in a memtable.
"""

from dataclasses import dataclass
from typing import Final

from argosy.node.storage.state.format import CHECKSUM_BYTES
from argosy.node.storage.state.reader import StateReader
from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import INTENT_SUFFIX, decode_key, encode_key, version_suffix
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import scan_span

# A stored version is the length of its suffix, the tombstone flag, the transaction id, the value and the checksum.
_VERSION_SUFFIX_BYTES: Final = len(version_suffix(0))
_PREFIX: Final = slice(None, -_VERSION_SUFFIX_BYTES)
_SUFFIX: Final = slice(-_VERSION_SUFFIX_BYTES, None)
_VALUE: Final = slice(2 + TXN_ID_BYTES, -CHECKSUM_BYTES)
BULK_ROWS_MIN: Final = 64  # A shorter scan gains nothing from reading in bulk.


@dataclass(slots=True)
class ValueScan:
    """The values that a scan found, the intent that stopped it if any, and the key at which to resume."""

    values: list[bytes]
    intent: Intent | None
    resume_key: bytes | None
    keys_scanned: int


def scan_values(
    machine: RangeStateMachine, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int
) -> ValueScan:
    """Scan like `scan_span`, with positive limits. The scan may stop before it reaches them, but not before a key."""
    view = machine.mvcc.view
    if limit >= BULK_ROWS_MIN and isinstance(view, StateReader):
        result = _scan_stored(view, encode_key(first), encode_key(last), read_ts, limit, bytes_max)
        if result is not None:
            return result
    page = scan_span(machine, first, last, read_ts, limit, bytes_max, False)
    return ValueScan([value for _, value in page.rows], page.intent, page.resume_key, page.keys_scanned)


def _scan_stored(
    view: StateReader, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int
) -> ValueScan | None:
    """Scan the rows on disk in bulk. Returns None if that would cover too few of them."""
    keys, rows, resume_prefix = view.stored_rows(first, last, limit, bytes_max)
    if resume_prefix is not None and len(keys) < limit // 2 and sum(map(len, rows)) <= bytes_max // 2:
        return None
    values: list[bytes] = []
    read_suffix, previous_prefix = version_suffix(read_ts), b""
    for key, stored in zip(keys, rows, strict=True):
        if stored[0] == _VERSION_SUFFIX_BYTES:
            prefix = key[_PREFIX]
            if prefix != previous_prefix and key[_SUFFIX] >= read_suffix:
                previous_prefix = prefix
                if not stored[1]:
                    values.append(stored[_VALUE])
        elif stored[0] == len(INTENT_SUFFIX):
            return None
    return ValueScan(values, None, None if resume_prefix is None else decode_key(resume_prefix), len(keys))
