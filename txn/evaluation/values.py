"""A forward scan that returns only values, for computations that need no keys (rules R3 and R4).

Most rows of a large span are on disk, and are read in bulk. The general scan takes over where that is not possible: at
an intent, at a key with very many rows, and among the keys that have rows in a memtable. It also takes over in a run of
deleted keys, which it can skip.
"""

from dataclasses import dataclass
from operator import itemgetter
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
_LIVE_VERSION: Final = bytes((_VERSION_SUFFIX_BYTES, 0))
_TAIL_BYTES: Final = 16  # the end of a row's key: the last bytes of its prefix, and its suffix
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

    Without `extract`, the caller only counts the values, so the stored rows may stand in for them.
    """
    view = machine.mvcc.view
    if limit >= BULK_ROWS_MIN and isinstance(view, StateReader):
        result = _scan_stored(view, encode_key(first), encode_key(last), read_ts, limit, bytes_max, extract)
        if result is not None and (result.values or result.resume_key is None):
            return result
    page = scan_span(machine, first, last, read_ts, limit, bytes_max, False)
    return ValueScan([value for _, value in page.rows], page.intent, page.resume_key, page.keys_scanned)


def _scan_stored(
    view: StateReader, first: bytes, last: bytes, read_ts: int, limit: int, bytes_max: int, extract: bool
) -> ValueScan | None:
    """Scan the rows on disk in bulk. Returns None if that would cover too few of them."""
    keys, rows, resume_prefix = view.stored_rows(first, last, limit, bytes_max)
    if resume_prefix is not None and len(keys) < limit // 2 and sum(map(len, rows)) <= bytes_max // 2:
        return None
    read_suffix = version_suffix(read_ts)
    if keys and _are_all_visible(keys, rows, read_suffix):
        values: list[bytes] | None = list(map(itemgetter(_VALUE), rows)) if extract else rows
    else:
        values = _visible_values(keys, rows, read_suffix)
    if values is None:
        return None
    return ValueScan(values, None, None if resume_prefix is None else decode_key(resume_prefix), len(keys))


def _visible_values(keys: list[bytes], rows: list[bytes], read_suffix: bytes) -> list[bytes] | None:
    """Return the value of each key's newest version at or below the read timestamp, or None if there is an intent."""
    values: list[bytes] = []
    previous_prefix = b""
    for key, stored in zip(keys, rows, strict=True):
        if stored[0] == _VERSION_SUFFIX_BYTES:
            prefix = key[_PREFIX]
            if prefix != previous_prefix and key[_SUFFIX] >= read_suffix:
                previous_prefix = prefix
                if not stored[1]:
                    values.append(stored[_VALUE])
        elif stored[0] == len(INTENT_SUFFIX):
            return None
    return values


def _are_all_visible(keys: list[bytes], rows: list[bytes], read_suffix: bytes) -> bool:
    """Return True only if each row is the only one of its key, and a live version at or below the read timestamp.

    That is the usual case. The test runs no Python code per row: it lays the ends of the keys side by side, and
    examines one byte position of all of them at a time. It may return False although the rows qualify.
    """
    if not (min(rows).startswith(_LIVE_VERSION) and max(rows).startswith(_LIVE_VERSION)):
        return False
    tails = b"".join(map(itemgetter(slice(-_TAIL_BYTES, None)), keys))
    if len(tails) != _TAIL_BYTES * len(keys):
        return False
    suffix_offset, differences = _TAIL_BYTES - _VERSION_SUFFIX_BYTES, 0
    for offset in range(suffix_offset):
        column = int.from_bytes(tails[offset::_TAIL_BYTES], "big")
        differences |= column ^ (column >> 8)
    if 0 in differences.to_bytes(len(keys), "big")[1:]:  # Two neighbours may have the same prefix.
        return False
    for offset, bound in enumerate(read_suffix, suffix_offset):
        position = tails[offset::_TAIL_BYTES]
        if position.translate(None, bytes(range(bound, 256))):  # A suffix may be lower, and its version newer.
            return False
        if bound not in position:
            break
    return True
