"""The query that counts the stored versions which scans pass over, for EXPLAIN ANALYZE.

It has no timestamp, waits for nothing and leaves no trace, so no result or write may depend on its reply.
"""

from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import VERSION_KIND, decode_key, encode_key
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.version_rows import TOMBSTONE
from argosy.txn.protocol.validation import are_valid_spans, require
from argosy.txn.requests.shapes import ReadsSpan

ROW_BYTES: Final = 1 << 10  # A row counts as one more towards the limits for each time that it has this size.
WORK_MAX: Final = 4 * SCAN_ROWS_MAX  # Beyond this, the remaining versions of the last key are not counted.


class SkippedCounts(Message, frozen=True, tag=Tag.SKIPPED_COUNTS):
    """The replaced versions and the deleted keys that are stored in the span up to `covered_end`."""

    old_versions: int
    deleted_keys: int
    covered_end: bytes


class CountSkipped(ReadsSpan, RangeQuery, Message, frozen=True, tag=Tag.COUNT_SKIPPED):
    """A query for the old versions and deleted keys in the first part of [start, end).

    Replies: SkippedCounts.
    """

    start: bytes
    end: bytes
    is_long: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(are_valid_spans(((self.start, self.end),)) and self.start < self.end, "a count has an invalid span")

    def footprint(self) -> Footprint:
        """Return the rows of one reply."""
        return Footprint(windows=(ScanWindow(self.start, self.end),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Count until the span, the range or the work of one step ends."""
        end = min(self.end, machine.end)
        old_versions = deleted_keys = work = 0
        current = counted = b""  # the prefixes of the latest row and of the latest version
        for prefix, suffix, row in machine.mvcc.view.scan(encode_key(self.start), encode_key(end), cut=True):
            if work >= (WORK_MAX if prefix == current else SCAN_ROWS_MAX):
                end = decode_key(current) + b"\x00"
                break
            current = prefix
            work += 1 + len(row) // ROW_BYTES
            if suffix[0] == VERSION_KIND:
                old_versions += prefix == counted
                deleted_keys += prefix != counted and row[0] == TOMBSTONE
                counted = prefix
        request.keys_scanned = work
        return Answer(SkippedCounts(old_versions, deleted_keys, end))
