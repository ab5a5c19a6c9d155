"""The query through which a backup reads the versions of a span, and its reply."""

from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.footprint import NO_FOOTPRINT, Footprint, ScanWindow
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.export import ExportPage
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.protocol.validation import are_valid_spans, require
from argosy.txn.requests.shapes import AtSpanStart


class ExportResponse(Message, frozen=True, tag=Tag.EXPORT_RESPONSE):
    """One page of (range key, commit timestamp, value or None), by key and then newest first.

    `size` is about their number of bytes. The next request takes the resume fields as `start` and `start_ts`. `kept`
    has the key, the timestamp and the lease of each version that has no attachment row of its own (rule E11).
    """

    versions: tuple[tuple[bytes, int, bytes | None], ...]
    size: int
    resume_key: bytes
    resume_ts: int
    kept: tuple[tuple[bytes, int, int], ...] = ()
    holds_rows: ClassVar[bool] = True


class ExportWithLeases(AtSpanStart, RangeQuery, Message, frozen=True, tag=Tag.EXPORT_WITH_LEASES):
    """A query for all versions of [start, end) in (after, read_ts], or for the values at `read_ts` if `after` is 0.

    A nonzero `start_ts` skips the newer versions of the key `start`, because one key's history may need several pages.

    Replies: ExportResponse or BelowSafePoint.
    """

    start: bytes
    end: bytes
    after: UInt
    read_ts: UInt
    start_ts: UInt
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "inspect"

    def check(self) -> None:
        """Validate the fields."""
        valid_span = are_valid_spans(((self.start, self.end),)) and self.start < self.end
        require(valid_span, "an export has an invalid start or end key")
        require(self.after < self.read_ts and self.start_ts <= self.read_ts, "an export has invalid timestamps")

    def next_footprint(self, machine: RangeStateMachine, request: Request) -> Footprint:
        """Return the rows of one page, unless an incremental backup skips the range."""
        if machine.mvcc.statistics.is_unchanged_since(self.after):
            return NO_FOOTPRINT
        return Footprint(windows=(ScanWindow(self.start, self.end),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read one page on the leader, applying rules R1 to R4 to the covered part as a scan does."""
        if (self.after or self.read_ts) < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        leader_state, page = machine.active_leader_state, ExportPage(machine.mvcc, self.after, self.read_ts)
        page.read(self.start, min(self.end, machine.end), self.start_ts)
        request.keys_scanned = max(page.keys_scanned, len(page.versions))
        blocked = leader_state.first_blocked_key(self.start, page.covered_end, self.read_ts)
        if blocked is not None:
            return machine.wait_for_write(blocked)
        leader_state.record_span_read(self.start, page.covered_end, self.read_ts)
        if page.intent is not None:
            return machine.wait_to_read(page.intent, self.read_ts)
        return Answer(
            ExportResponse(tuple(page.versions), page.size, page.resume_key, page.resume_ts, tuple(page.kept))
        )
