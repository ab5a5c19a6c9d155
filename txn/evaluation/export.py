"""Evaluation of one page of a backup against a range's MVCC data (rules R3 and R4)."""

from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_KEYS_VISITED_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import INTENT_KIND, VERSION_KIND, decode_key, encode_key, version_commit_ts, version_suffix
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import VERSION_VALUE, MvccStorage, decode_intent, intent_commit_ts

Version = tuple[bytes, int, bytes | None]  # The range key, the commit timestamp, and the value or None for a deletion.


class ExportPage:
    """The versions of one page, by key and then newest first.

    The page has looked at the keys below `covered_end`. The next one starts at `resume_key`, whose versions above a
    nonzero `resume_ts` are already in this one. If `intent` is set, the page must be read again once that is resolved.
    """

    def __init__(self, mvcc: MvccStorage, after: int, read_ts: int) -> None:
        self._mvcc, self._after, self._read_ts = mvcc, after, read_ts
        self.versions: list[Version] = []
        self.size = self.keys_scanned = self.resume_ts = 0
        self.covered_end = self.resume_key = b""
        self.intent: Intent | None = None

    def read(self, first: bytes, last: bytes, first_ts: int) -> None:
        """Fill the page from [first, last). A nonzero `first_ts` is the newest timestamp to return for `first`."""
        versions, is_full_backup = self.versions, not self._after
        settled_suffix = version_suffix(self._after or self._read_ts)
        self.covered_end = self.resume_key = last
        for prefix, suffix, row in self._mvcc.scan_keys(encode_key(first), encode_key(last)):
            if (
                len(versions) >= SCAN_ROWS_MAX
                or self.size >= SCAN_BYTES_MAX
                or self.keys_scanned >= SCAN_KEYS_VISITED_MAX
            ):
                self.covered_end = self.resume_key = decode_key(prefix)
                return
            self.keys_scanned += 1
            if suffix[0] == VERSION_KIND and suffix >= settled_suffix:  # Most keys need no second lookup.
                if is_full_backup and not row[0]:
                    versions.append((decode_key(prefix), version_commit_ts(suffix), row[VERSION_VALUE]))
                    self.size += len(prefix) + len(row)
                continue
            key = decode_key(prefix)
            if suffix[0] == INTENT_KIND and intent_commit_ts(row) <= self._read_ts:
                self.intent = decode_intent(key, row)
            else:
                self._read_history(key, prefix, first_ts if first_ts and key == first else self._read_ts)
            if self.intent is not None or self.resume_ts:
                self.covered_end, self.resume_key = key + b"\x00", key
                return

    def _read_history(self, key: bytes, prefix: bytes, newest_ts: int) -> None:
        """Add the key's visible value, or for an incremental backup as many of its new versions as fit."""
        for suffix, row in self._mvcc.view.rows(prefix, version_suffix(newest_ts)):
            commit_ts = version_commit_ts(suffix)
            if commit_ts <= self._after:
                return
            if len(self.versions) >= SCAN_ROWS_MAX or self.size >= SCAN_BYTES_MAX:
                self.resume_ts = commit_ts
                return
            if self._after or not row[0]:
                self.versions.append((key, commit_ts, None if row[0] else row[VERSION_VALUE]))
                self.size += len(prefix) + len(row)
            if not self._after:
                return
