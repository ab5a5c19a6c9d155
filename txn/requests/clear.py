"""The requests for a dropped span, which stop its late writers and remove its rows without tombstones."""

from collections.abc import Sequence
from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.footprint import NO_FOOTPRINT, Footprint, ScanWindow
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, ApplyResult, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import decode_key, encode_key
from argosy.ranges.state.requests import RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import GC_BATCH_ROWS
from argosy.txn.protocol.replies import GcResponse
from argosy.txn.protocol.validation import are_valid_spans, require
from argosy.txn.requests.gc import GcCommand
from argosy.txn.requests.shapes import AtSpanStart, ReadsSpan


class ClearSpan(AtSpanStart, GcCommand, Message, frozen=True, tag=Tag.CLEAR_SPAN):
    """A command that removes about `limit` rows of [start, end), which no snapshot from `dropped_ts` on needs.

    The reply is a GcResponse, whose `resume_key` may lie in the next range. If it is `start` and nothing was removed,
    the span has to wait for a higher safe point. The range first adopts the cluster's `safe_point`.
    """

    start: bytes
    end: bytes
    dropped_ts: UInt
    limit: int
    safe_point: UInt = 0

    def check(self) -> None:
        """Validate the fields."""
        _check_span(self.start, self.end)
        require(0 < self.limit <= GC_BATCH_ROWS, f"a command can clear between 1 and {GC_BATCH_ROWS} rows")

    @property
    def row_count(self) -> int:  # type: ignore[override]
        """The number of rows that it may change (node/admission/disk.py)."""
        return self.limit

    def footprint(self) -> Footprint:
        """Return the rows that it may remove."""
        return Footprint(windows=(ScanWindow(self.start, self.end, self.limit),))

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Remove the first rows of the span that lie in this range."""
        machine.raise_safe_point(self.safe_point)
        if machine.safe_point < self.dropped_ts:
            return ApplyResult(GcResponse(self.start, 0))
        end = min(self.end, machine.end)
        removed, prefix = machine.mvcc.clear_span(
            encode_key(self.start), encode_key(end), machine.safe_point, self.limit
        )
        resume_key = end if prefix is None else decode_key(prefix)
        return ApplyResult(GcResponse(resume_key if resume_key < self.end else None, removed))


class PushWriters(ReadsSpan, RangeQuery, Message, frozen=True, tag=Tag.PUSH_WRITERS):
    """A query that records a read of [start, end) at a fresh timestamp, but visits no row (rule DR5).

    The reply is a GcResponse with the key at which the span continues in the next range.
    """

    start: bytes
    end: bytes
    needs_timestamp: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"  # A scan of the span would have the same effect on writers.

    def check(self) -> None:
        """Validate the span."""
        _check_span(self.start, self.end)

    def footprint(self) -> Footprint:
        """Return no rows."""
        return NO_FOOTPRINT

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Enter this range's part of the span in the timestamp cache."""
        machine.active_leader_state.record_span_read(self.start, min(self.end, machine.end), request.ts)
        return Answer(GcResponse(machine.end if machine.end < self.end else None, 0))


def _check_span(start: bytes, end: bytes) -> None:
    require(are_valid_spans(((start, end),)) and start < end, "a dropped span has an invalid start or end key")
