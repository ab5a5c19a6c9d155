"""The scan that finds the garbage of one range, and measures the rows that remain (rule GC3)."""

from collections.abc import Callable
from typing import Final

from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.protocol.state_machine import whole_size
from argosy.ranges.base.keys import INTENT_KIND, VERSION_KIND, decode_key, encode_key, version_commit_ts
from argosy.ranges.state.mvcc import intent_commit_ts, intent_start_ts, record_start_ts
from argosy.ranges.state.split_finder import rows_from
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.statistics import NEVER, RangeSummary
from argosy.ranges.state.version_rows import PLAIN, TOMBSTONE

BISECTIONS_MAX: Final = 16
PAGE_BYTES: Final = 1 << 20
ROW_COST_BYTES: Final = 512  # Visiting a row takes about as long as reading this much.


class Survey:
    """A scan of a replica's rows in pages, between which the rows may change.

    Create it after the replica has applied `BeginSurvey`. Versions above `newest_write` were written after that, and
    the replicas count them by themselves. The scan leaves out the encoded keys below `first`.
    """

    def __init__(self, machine: RangeStateMachine, newest_write: int, first: bytes = b"") -> None:
        self._mvcc = mvcc = machine.mvcc
        self._view = mvcc.stored
        self.safe_point = machine.safe_point
        self._counted_ts = newest_write
        self._prefix, self._end = machine.span()
        self._prefix = max(self._prefix, first)
        self._suffix = b""
        self._replaced_at = NEVER  # the timestamp of the last version or intent seen of the key `_prefix`
        pending = [each.ts for each in mvcc.endings if each.ts > self.safe_point]
        self.found = RangeSummary(oldest_garbage=min(pending, default=NEVER), newest_write=max(pending, default=0))
        self.is_done = False
        self.ended_rows = 0  # the expired rows so far that an ending has deleted

    def _expiry_of(self, prefix: bytes, suffix: bytes, row: bytes) -> int:
        """Return the timestamp from which a tombstone or a version with a lease is garbage, and count an ended one."""
        deleted_at = self._mvcc.deleted_at(prefix, suffix, row)
        if row[0] != TOMBSTONE and deleted_at <= self.safe_point:
            self.ended_rows += 1
        return min(self._replaced_at, deleted_at)

    def next_footprint(self) -> Footprint:
        """Return the rows of the next page."""
        return Footprint(windows=(ScanWindow(self._prefix, self._end, PAGE_BYTES // ROW_COST_BYTES, PAGE_BYTES),))

    def next_page(self, share: float = 1.0) -> list[bytes]:
        """Return the keys with rows to remove in the next page, or in a `share` of it. `found` omits those rows."""
        size, dead_bytes, oldest_garbage, oldest_intent, newest_write, _ = self.found
        expired: dict[bytes, None] = {}
        bytes_left = int(share * PAGE_BYTES)
        for prefix, suffix, row in rows_from(self._view, self._prefix, self._suffix, self._end):
            if prefix != self._prefix:
                self._prefix = prefix
                self._replaced_at = NEVER
            if bytes_left <= 0:
                self._suffix = suffix
                break
            row_bytes = len(prefix) + len(suffix) + whole_size(self._view, prefix, suffix, row)
            bytes_left -= row_bytes + ROW_COST_BYTES
            if suffix[0] == VERSION_KIND:
                commit_ts = version_commit_ts(suffix)
                expires_at = self._replaced_at
                if row[0] != PLAIN:
                    expires_at = self._expiry_of(prefix, suffix, row)
                self._replaced_at = commit_ts
                if commit_ts > self._counted_ts:
                    continue
                if commit_ts > newest_write:
                    newest_write = commit_ts
            elif suffix[0] == INTENT_KIND:
                expires_at = NEVER
                self._replaced_at = max(intent_commit_ts(row), self.safe_point + 1)
                oldest_intent = min(oldest_intent, intent_start_ts(row))
            else:
                expires_at = record_start_ts(row)
            if expires_at <= self.safe_point:
                expired[prefix] = None
                continue
            size += row_bytes
            if expires_at != NEVER:
                dead_bytes += row_bytes
                oldest_garbage = min(oldest_garbage, expires_at)
        else:
            self.is_done = True
        self.found = RangeSummary(size, dead_bytes, oldest_garbage, oldest_intent, newest_write)
        return list(map(decode_key, expired))


def random_prefix(machine: RangeStateMachine, rng: Callable[[], float]) -> bytes:
    """Return one of a range's encoded keys, by halving the span between its outer keys a few times."""
    first, last = machine.span()
    chosen = first
    for _ in range(1 + int(rng() * BISECTIONS_MAX)):
        lowest = next(machine.mvcc.scan_keys(first, last), None)
        highest = next(machine.mvcc.scan_keys(first, last, reverse=True), None)
        if lowest is None or highest is None:
            break
        chosen = lowest[0]
        low = decode_key(lowest[0])
        high = decode_key(highest[0])
        width = max(len(low), len(high))
        total = int.from_bytes(low.ljust(width, b"\0")) + int.from_bytes(high.ljust(width, b"\0"))
        middle = min(encode_key((total // 2).to_bytes(width)), highest[0])
        if rng() < 0.5:
            first = middle
        else:
            last = middle
    return chosen
