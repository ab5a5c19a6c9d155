"""Pages of a long scan that are fetched before the caller asks for them, from several ranges at once.

A page at a fixed timestamp never changes, so it does not matter when it is fetched. The pages here are as the ranges
sent them. The transaction merges its own writes into a page, and adds it to the read set, only when it returns that
page.

A scan's *position* is the key at which its next page begins: the start of the remaining span, or its end in reverse.
"""

from typing import Any, Final

from argosy.node.base.coroutine import Coro, Send, Signal, Sleep, Spawn, Wait
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.routing.range_cache import key_before
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.txn.client.reads.replica_selector import ReplicaSelector
from argosy.txn.protocol.replies import ScanResponse, VersionedResponse
from argosy.txn.requests.read import ScanRequest
from argosy.txn.requests.versioned import VersionedRead

PAGES_AHEAD_MAX: Final = 24  # A page holds about 1 MiB. A larger row counts as several pages.
NEAR_PAGES: Final = 2  # The next pages are fetched even if later ranges have used up the allowance.
REQUESTS_MAX: Final = 4  # in flight, each to another range
# A sync client reads replies only during its calls, and the application may take long over one page.
FETCH_TIMEOUT_SECONDS: Final = 60.0


class _Page:
    """A requested page. Once `arrived` is set, `reply` is None only if the request has failed.

    `next_position` is that of the following page, or None at the end. Until the reply, it is that of the next range.
    """

    def __init__(self, next_position: bytes | None) -> None:
        self.next_position = next_position
        self.reply: Any = None
        self.arrived = Signal()


class ReadAhead:
    """The early pages of one scan, by position. `bound` is the end of the span at which the scan stops.

    1. The allowance is half of the pages that the caller has taken, within the scan's limit and PAGES_AHEAD_MAX. A scan
       that is abandoned has therefore read little in vain.
    2. A coroutine runs only while it has a request in flight, so an abandoned scan needs no cleanup.
    3. A request is sent once. After a failure the caller fetches that page itself, with retries.
    """

    def __init__(
        self,
        router: Router,
        selector: ReplicaSelector | None,
        read_ts: int,
        bound: bytes,
        reverse: bool,
        versioned: bool,
    ) -> None:
        self._router, self._selector = router, selector
        self._read_ts, self._bound, self._reverse, self._versioned = read_ts, bound, reverse, versioned
        self._pages: dict[bytes, _Page] = {}
        self._position: bytes | None = None
        self._taken = self._allowance = self._in_flight = 0
        self._pages_max = PAGES_AHEAD_MAX

    def take(self, position: bytes) -> Coro[Any]:
        """Return the reply for the page at `position`, or None if the caller must fetch it."""
        page = self._pages.get(position)
        if page is None:
            return None
        if not page.arrived.is_set:
            yield from Wait(page.arrived, RPC_TIMEOUT_SECONDS)
        elif self._in_flight:
            yield Sleep(0.0)  # Let a sync client read the replies that have arrived, and request their successors.
        return page.reply

    def advance(self, position: bytes, rows_left: int | None) -> Coro[None]:
        """Note that the caller has taken a page and will continue at `position`, and request more pages."""
        self._position, self._taken = position, self._taken + 1
        self._allowance = min(self._taken // 2, PAGES_AHEAD_MAX)
        if rows_left is not None:
            self._allowance = min(self._allowance, rows_left // SCAN_ROWS_MAX)
        reverse = self._reverse
        self._pages = {at: page for at, page in self._pages.items() if (at <= position if reverse else at >= position)}
        yield from self._request_pages()

    def close(self) -> None:
        """Drop the pages, and request no more."""
        self._position, self._pages = None, {}

    def _request_pages(self) -> Coro[None]:
        while self._in_flight < REQUESTS_MAX and (position := self._first_missing()) is not None:
            descriptor = self._router.range_cache.find(key_before(position) if self._reverse else position)
            if descriptor is None:
                return
            instruction = self._route(descriptor, position)
            if instruction is None:
                return
            page = self._pages[position] = _Page(self._next_range(descriptor))
            self._in_flight += 1
            yield Spawn(self._fetch(page, instruction))

    def _first_missing(self) -> bytes | None:
        """Return the nearest known position whose page was not requested, if the allowance has room for it."""
        position, distance = self._position, 0
        while position is not None and position in self._pages:
            position, distance = self._pages[position].next_position, distance + 1
        allowance = min(self._allowance, self._pages_max)
        has_room = len(self._pages) < allowance or distance < min(NEAR_PAGES, allowance)
        return position if has_room else None

    def _next_range(self, descriptor: RangeDescriptor) -> bytes | None:
        if self._reverse:
            return descriptor.start if descriptor.start > self._bound else None
        return descriptor.end if descriptor.end < self._bound else None

    def _route(self, descriptor: RangeDescriptor, position: bytes) -> Send | None:
        """Return the request for a page, or None if it would run in this process, where nothing overlaps with it."""
        start, end = (self._bound, position) if self._reverse else (position, self._bound)
        scan = ScanRequest(start, end, self._read_ts, 0, 0, self._reverse)
        query: Any = VersionedRead(scan) if self._versioned else scan
        node = 0
        if self._selector is not None:
            node, query = self._selector.route(descriptor, query)
        node = node or self._router.range_cache.leader(descriptor)
        if node in (0, self._router.local_node):
            return None
        return Send(node, descriptor.group_id, descriptor.range_version, query, FETCH_TIMEOUT_SECONDS)

    def _fetch(self, page: _Page, instruction: Send) -> Coro[None]:
        reply = yield instruction
        self._in_flight -= 1
        response = reply.response if type(reply) is VersionedResponse else reply
        if type(response) is ScanResponse:
            page.reply, page.next_position = reply, response.resume_key
            if response.rows and (size := len(response.rows[-1][1])) > SCAN_BYTES_MAX:
                self._pages_max = min(self._pages_max, PAGES_AHEAD_MAX * SCAN_BYTES_MAX // size)
        page.arrived.set()
        yield from self._request_pages()
