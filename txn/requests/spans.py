"""The query that reads the first pages of many spans of one range (rule R6)."""

from collections.abc import Iterator
from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.base.spans import Span
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import ScanResponse, SpansResponse
from argosy.txn.protocol.validation import are_non_negative, are_valid_spans, require
from argosy.txn.requests.read import ScanRequest
from argosy.txn.requests.shapes import SnapshotQuery

REQUEST_SPANS_MAX: Final = 256
SPAN_WORK: Final = 8  # Starting a scan costs as much as visiting this many keys.


class ScanSpans(SnapshotQuery, KeyedRequest, Message, frozen=True, tag=Tag.SCAN_SPANS):
    """A `ScanRequest` for each of `spans`. If `read_ts` is 0, the serving node fetches a timestamp.

    Replies: SpansResponse, which covers at least the first span, or BelowSafePoint.
    """

    spans: tuple[Span, ...]
    limit: int
    reverse: bool
    read_ts: int
    is_long: ClassVar[bool] = True
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(0 < len(self.spans) <= REQUEST_SPANS_MAX, f"a scan needs 1 to {REQUEST_SPANS_MAX} spans")
        require(are_valid_spans(self.spans), "a scan has an invalid start or end key")
        require(all(start < end for start, end in self.spans), "a scan's start key must be below its end key")
        require(are_non_negative(self.read_ts, self.limit), "a scan has a negative timestamp or limit")

    def scans(self) -> Iterator[ScanRequest]:
        """Return the scan of each span."""
        return (ScanRequest(start, end, self.read_ts, self.limit, 0, self.reverse) for start, end in self.spans)

    def key_access(self) -> KeyAccess:
        """Return the spans."""
        return KeyAccess(spans=self.spans)

    def footprint(self) -> Footprint:
        """Return the first rows of each span. The first spans may fill the reply, so they get the larger windows."""
        rows = self.limit or SCAN_ROWS_MAX
        windows = [
            ScanWindow(start, end, min(rows, SCAN_ROWS_MAX // number), SCAN_BYTES_MAX // number, self.reverse)
            for number, (start, end) in enumerate(self.spans, 1)
        ]
        return Footprint(windows=windows)

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the first scan begins in [start, end)."""
        return next(self.scans()).within(start, end)

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return those of the first scan, because the extent of the reply is not known in advance."""
        return next(self.scans()).key_bounds()

    def clip_to_range(self, machine: RangeStateMachine) -> Span:
        """Return the part of this range that encloses the spans."""
        starts, ends = zip(*self.spans, strict=True)
        return max(min(starts), machine.start), min(max(ends), machine.end)

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Scan on the leader. The request waits only if its first scan must."""
        reply = _Reply(request)
        for scan in self._scans_for(reply, machine):
            outcome = scan.read(machine, request, now)
            if isinstance(outcome, Wait) or not isinstance(outcome.reply, ScanResponse):
                return Answer(reply.finish()) if reply.pages else outcome
            reply.add(outcome.reply)
        return Answer(reply.finish())

    def read_applied(self, machine: RangeStateMachine, request: Request) -> SpansResponse | None:
        """Scan applied data only, for a follower read. Returns None if an intent blocks the first scan."""
        reply = _Reply(request)
        for scan in self._scans_for(reply, machine):
            if (page := scan.read_applied(machine, request)) is None:
                break
            reply.add(page)
        return reply.finish() if reply.pages else None

    def _scans_for(self, reply: "_Reply", machine: RangeStateMachine) -> Iterator[ScanRequest]:
        for scan in self.scans():
            if reply.work >= SCAN_ROWS_MAX or reply.size >= SCAN_BYTES_MAX:
                return
            if not scan.within(machine.start, machine.end):
                return
            yield scan


class _Reply:
    """The pages so far, with their bytes and the work that their scans have reported to the request."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self.pages: list[ScanResponse] = []
        self.size = self.work = 0

    def add(self, page: ScanResponse) -> None:
        """Add the page of the latest scan."""
        self.pages.append(page)
        self.size += sum([len(key) + len(value) for key, value in page.rows])
        self.work += SPAN_WORK + self._request.keys_scanned
        self._request.keys_scanned = 0

    def finish(self) -> SpansResponse:
        """Charge all work to the step's budget, and return the reply."""
        self._request.keys_scanned += self.work
        return SpansResponse(self.pages[0].read_ts, tuple(self.pages))
