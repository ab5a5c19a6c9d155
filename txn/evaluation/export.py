"""Evaluation of one page of a backup against a range's MVCC data (rules R3 and R4)."""

from bisect import bisect_left
from itertools import accumulate
from operator import add
from typing import Final

from argosy.node.protocol.state_machine import CUT_BYTES, whole_value
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_KEYS_VISITED_MAX, SCAN_ROWS_MAX, SKIMMED_BYTES_PER_KEY
from argosy.ranges.base.keys import (
    ESCAPED_ZERO,
    HEAVY_KEY_BYTES,
    INTENT_KIND,
    decode_key,
    encode_key,
    key_weight,
    version_suffix,
)
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import BLOCKED, MvccStorage
from argosy.ranges.state.version_rows import (
    KEPT,
    TOMBSTONE,
    VALUE_BY_KIND,
    version_lease,
    version_value,
)
lazy from argosy.txn.evaluation.stored import scan_stored

Version = tuple[bytes, int, bytes | None]  # The range key, the commit timestamp, and the value or None for a deletion.
_OLDEST_SUFFIX: Final = int.from_bytes(version_suffix(0), "big")


class ExportPage:
    """The versions of one page, by key and then newest first.

    The page has looked at the keys below `covered_end`. The next one starts at `resume_key`, whose versions above a
    nonzero `resume_ts` are already in this one. If `intent` is set, the page must be read again once that is resolved.
    """

    def __init__(self, mvcc: MvccStorage, after: int, read_ts: int) -> None:
        self._mvcc, self._after, self._read_ts = mvcc, after, read_ts
        self.versions: list[Version] = []
        self.kept: list[tuple[bytes, int, int]] = []  # the key, timestamp and lease of each kept version (rule E11)
        self.size = self.keys_scanned = self.resume_ts = 0
        self.covered_end = self.resume_key = b""
        self.intent: Intent | None = None

    def read(self, first: bytes, last: bytes, first_ts: int) -> None:
        """Fill the page from [first, last). A nonzero `first_ts` is the newest timestamp to return for `first`."""
        if self._after or first_ts or not self._read_in_bulk(first, last):
            self._read_each(first, last, first_ts)

    def _read_in_bulk(self, first: bytes, last: bytes) -> bool:
        """Fill a page of a full backup from the disk. Returns False, and changes nothing, if that is not possible."""
        stored = scan_stored(self._mvcc, first, last, self._read_ts, SCAN_ROWS_MAX, SCAN_BYTES_MAX)
        if stored is None or stored.has_kept:
            return False
        keys = stored.keys()
        count = len(keys)
        self.size = sum(map(len, keys)) + sum(map(len, stored.rows))
        if self.size > SCAN_BYTES_MAX:  # A bulk read may exceed its limit, and does not count keys.
            sizes = list(accumulate(map(add, map(len, keys), map(len, stored.rows))))
            count = 1 + bisect_left(sizes, SCAN_BYTES_MAX)
            self.size = sizes[count - 1]
        self.versions += zip(keys[:count], stored.versions(), stored.values(), strict=False)
        self.covered_end = self.resume_key = keys[count] if count < len(keys) else stored.resume_key or last
        self.keys_scanned = stored.keys_scanned
        return True

    def _read_each(self, first: bytes, last: bytes, first_ts: int) -> None:
        versions, is_full_backup, size, keys_scanned = self.versions, not self._after, 0, 0
        settled_suffix, from_bytes = version_suffix(self._after or self._read_ts), int.from_bytes
        self.covered_end = self.resume_key = last
        scan = self._mvcc.scan_undeleted if is_full_backup else self._mvcc.scan_changed
        first_rows = scan(encode_key(first), encode_key(last), self._after or self._read_ts)
        for prefix, suffix, row in first_rows:
            if len(versions) >= SCAN_ROWS_MAX or size >= SCAN_BYTES_MAX or keys_scanned >= SCAN_KEYS_VISITED_MAX:
                self.covered_end = self.resume_key = decode_key(prefix)
                break
            keys_scanned += 1 if len(prefix) < HEAVY_KEY_BYTES else key_weight(prefix)
            # Versions sort after all other rows, so this holds if the key's first row is a version that is old enough.
            if suffix >= settled_suffix:
                if is_full_backup and row[0] != TOMBSTONE:  # The decoding is inlined because every row passes here.
                    commit_ts = _OLDEST_SUFFIX - from_bytes(suffix, "big")
                    key = prefix[:-2].replace(ESCAPED_ZERO, b"\x00")
                    if len(row) == CUT_BYTES:
                        row = whole_value(self._mvcc.view, prefix, suffix, row)
                    versions.append((key, commit_ts, row[VALUE_BY_KIND[row[0]]]))
                    if row[0] == KEPT:
                        self.kept.append((key, commit_ts, version_lease(row)))
                    size += len(prefix) + len(row)
                else:
                    keys_scanned += len(row) // SKIMMED_BYTES_PER_KEY
                continue
            keys_scanned += len(row) // SKIMMED_BYTES_PER_KEY
            key = decode_key(prefix)
            if suffix[0] == INTENT_KIND and self._mvcc.visible_ts(row, self._read_ts) == BLOCKED:
                self.intent = self._mvcc.get_intent(key)
            else:
                self.size = size
                self._read_history(key, prefix, first_ts if first_ts and key == first else self._read_ts)
                size = self.size
            if self.intent is not None or self.resume_ts:
                self.covered_end, self.resume_key = key + b"\x00", key
                break
        self.size, self.keys_scanned = size, keys_scanned

    def _read_history(self, key: bytes, prefix: bytes, newest_ts: int) -> None:
        """Add the key's visible value, or for an incremental backup as many of its new versions as fit."""
        for commit_ts, row in self._mvcc.history(prefix, newest_ts, self._after):
            if len(self.versions) >= SCAN_ROWS_MAX or self.size >= SCAN_BYTES_MAX:
                self.resume_ts = commit_ts
                return
            if self._after or row[0] != TOMBSTONE:
                self.versions.append((key, commit_ts, version_value(row)))
                if row[0] == KEPT:
                    self.kept.append((key, commit_ts, version_lease(row)))
                self.size += len(prefix) + len(row)
            if not self._after:
                return
