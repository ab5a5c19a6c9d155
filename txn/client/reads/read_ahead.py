"""Pages of a span that are fetched before the caller asks for them, from several ranges at once.

A page at a fixed timestamp never changes, so it does not matter when it is fetched. The pages here are as the ranges
sent them. The transaction merges its own writes into a page, and adds it to the read set, only when it returns that
page.

A scan may stop early, so it starts with one range and widens. A poll of a queue crosses 40 empty ranges in under eight
round trips that way, and fetches no large value in vain.

A *position* is the key at which a page begins: the start of the remaining span, or its end in reverse.
"""

from collections.abc import Callable
from itertools import chain
from typing import Final, NamedTuple

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Send, Signal, Sleep, Spawn, Wait
from argosy.node.protocol.messages import NotLeader
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.fanout import BATCHES_IN_FLIGHT
from argosy.ranges.routing.range_cache import key_before
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.txn.client.reads.replica_selector import ReplicaSelector
from argosy.txn.protocol.replies import ComputeResponse, ScanResponse, VersionedResponse
from argosy.txn.requests.read import ScanRequest
from argosy.txn.requests.versioned import PROBE_BYTES_MAX, ProbeScan, has_small_values

PAGES_AHEAD_MAX: Final = 24  # A page holds about 1 MiB. A larger row counts as several pages.
NEAR_PAGES: Final = 2  # The next pages are fetched even if later ranges have used up the allowance.
REQUESTS_MAX: Final = 4  # in flight, each to another range
PROBE_ROWS_MAX: Final = 128
WIDENING: Final = 4  # the further ranges that are asked for each one that has yielded too little
ATTEMPTS_MAX: Final = 3  # for a request that is redirected
# A sync client reads replies only during its calls, and the application may take long over one page.
FETCH_TIMEOUT_SECONDS: Final = 60.0

PageReply = ScanResponse | VersionedResponse | ComputeResponse


class PagedRead(NamedTuple):
    """A read of the pages up to `bound`. `make_query(start, end, read_ts)` returns the request for one."""

    make_query: Callable[[bytes, bytes, int], Message]
    bound: bytes
    read_ts: int
    pages_max: int  # the bytes to keep, in full pages
    requests_max: int
    reverse: bool = False
    is_versioned: bool = False
    reads_all: bool = False  # whether the caller expects to take every page


class _Page:
    """A requested page. Once `arrived` is set, `reply` is None only if the request has failed.

    `next_position` is that of the following page, or None at the end. Until the reply, it is that of the next range,
    and `size` is an estimate.
    """

    def __init__(self, position: bytes, next_position: bytes | None, size: int) -> None:
        self.position = position
        self.next_position = next_position
        self.size = size
        self.node = 0
        self.reply: PageReply | None = None
        self.may_be_sparse = True
        self.arrived = Signal()


class ReadAhead:
    """The early pages of one read, by position.

    1. The allowance is half of the pages that the caller has taken, within the read's limit and its bytes. A read that
       is abandoned has therefore done little in vain.
    2. A page is *sparse* if it ends with its range and holds little. After two in a row, the requests are probes,
       whose replies are small, and the allowance grows by WIDENING with each further one.
    3. A coroutine runs only while it has a request in flight, so an abandoned read needs no cleanup.
    4. The caller waits only for the page that it needs. After a failure it fetches that page itself, with retries.
    """

    def __init__(self, router: Router, selector: ReplicaSelector | None, read: PagedRead) -> None:
        self.read = read
        self._router = router
        self._selector = selector
        self._pages: dict[bytes, _Page] = {}
        self._in_flight: dict[_Page, None] = {}
        self._position: bytes | None = None
        self._taken = self._allowance = self._sparse_run = 0
        self._probe_rows = 0  # the limit of a probe, or 0 while the requests are ordinary ones
        self._page_bytes = SCAN_BYTES_MAX  # the largest page so far

    def take(self, position: bytes, limit: int | None) -> Coro[PageReply | None]:
        """Return the reply for the page at `position`, or None if the caller must fetch it."""
        page = self._pages.get(position)
        if page is None:
            if self.read.reverse and self._probe_rows and self._range_at(position) is None:
                yield from self._look_up_from_bound()
            return None
        if page.arrived.is_set:
            if self._in_flight:
                yield Sleep(0.0)  # Let a sync client read the replies that have arrived, and request their successors.
        elif not (yield from Wait(page.arrived, RPC_TIMEOUT_SECONDS)):
            for other in [each for each in self._in_flight if each.node == page.node]:
                self._end_wait(other)  # A silent node would otherwise cost this wait for each of its pages.
        return page.reply if page.reply is None or not limit else _first_rows(page.reply, limit, self.read.reverse)

    def advance(self, reply: PageReply, rows_left: int | None) -> Coro[None]:
        """Note that the caller has taken a page and will continue after it, and request more pages."""
        position = self._position = self._position_after(reply)
        if position is None:
            return
        self._taken += 1
        self._sparse_run = self._sparse_run + 1 if self._is_sparse(reply) else 0
        if self._sparse_run > 1:
            self._probe_rows = min(rows_left or PROBE_ROWS_MAX, PROBE_ROWS_MAX)
            allowance = WIDENING * (self._sparse_run - 1)
        else:
            self._probe_rows = 0
            allowance = WIDENING * self._taken if self.read.reads_all else min(self._taken // 2, PAGES_AHEAD_MAX)
        if rows_left is not None and not isinstance(reply, ComputeResponse):
            allowance = min(allowance, self._pages_needed(rows_left, len(scan_of(reply).rows)))
        self._allowance = min(allowance, BATCHES_IN_FLIGHT)
        reverse = self.read.reverse
        self._pages = {at: page for at, page in self._pages.items() if (at <= position if reverse else at >= position)}
        yield from self._request_pages()

    def _pages_needed(self, rows_left: int, last_rows: int) -> int:
        """Estimate the pages that a limit still needs, if further ranges hold as much as the last page."""
        full_pages = rows_left // SCAN_ROWS_MAX
        if not self._ends_range(self._position):
            return full_pages
        ranges = rows_left // last_rows if last_rows else BATCHES_IN_FLIGHT
        return ranges if self._probe_rows else max(full_pages, min(ranges, REQUESTS_MAX))

    def close(self) -> None:
        """Drop the pages, and request no more."""
        self._position, self._pages = None, {}

    def _request_pages(self) -> Coro[None]:
        # A follower answers a probe like an ordinary scan, so its reply can be large.
        width = BATCHES_IN_FLIGHT if self._probe_rows and self._selector is None else self.read.requests_max
        while len(self._in_flight) < width and (position := self._first_missing()) is not None:
            descriptor = self._range_at(position)
            if descriptor is None or self._is_local(descriptor):
                return
            size = PROBE_BYTES_MAX if self._probe_rows else self._page_bytes
            page = self._pages[position] = _Page(position, self._next_range(descriptor), size)
            self._in_flight[page] = None
            yield Spawn(self._fetch(page), is_awaited=True)

    def _first_missing(self) -> bytes | None:
        """Return the nearest known position whose page was not requested, if the allowance has room for it."""
        position, distance = self._position, 0
        while position is not None and (page := self._pages.get(position)) is not None:
            if self._probe_rows and not page.may_be_sparse:
                return None
            position, distance = page.next_position, distance + 1
        bytes_max = self.read.pages_max * SCAN_BYTES_MAX
        if distance < min(NEAR_PAGES, self._allowance, bytes_max // self._page_bytes):
            return position
        size = sum([page.size for page in self._pages.values()])
        size += PROBE_BYTES_MAX if self._probe_rows else self._page_bytes
        return position if len(self._pages) < self._allowance and size <= bytes_max else None

    def _fetch(self, page: _Page) -> Coro[None]:
        reply = yield from self._send(page, self._query_at(page.position))
        page.size = 0
        page.may_be_sparse = False
        if isinstance(reply, (ScanResponse, VersionedResponse)) or (
            isinstance(reply, ComputeResponse) and reply.result is not None
        ):
            page.reply = reply
            page.next_position = self._position_after(reply)
            page.may_be_sparse = self._is_sparse(reply)
            page.size = _size(reply)
            self._page_bytes = max(self._page_bytes, page.size)
        self._end_wait(page)
        yield from self._request_pages()

    def _end_wait(self, page: _Page) -> None:
        self._in_flight.pop(page, None)
        page.arrived.set()

    def _query_at(self, position: bytes) -> Message:
        read = self.read
        start, end = (read.bound, position) if read.reverse else (position, read.bound)
        if not self._probe_rows:
            return read.make_query(start, end, read.read_ts)
        scan = ScanRequest(start, end, read.read_ts, self._probe_rows, PROBE_BYTES_MAX, read.reverse)
        return ProbeScan(scan, read.is_versioned)

    def _send(self, page: _Page, query: Message) -> Coro[object]:
        """Send a query, and follow a few redirects. Returns None or the last reply."""
        for _ in range(ATTEMPTS_MAX):
            descriptor = self._range_at(page.position)
            if descriptor is None or self._position is None:
                break
            follower, message = (0, query) if self._selector is None else self._selector.route(descriptor, query)
            page.node = follower or self._router.range_cache.leader(descriptor)
            reply = yield Send(page.node, descriptor.group_id, descriptor.range_version, message, FETCH_TIMEOUT_SECONDS)
            if follower or not isinstance(reply, (NotLeader, EpochNotMatch)):
                return reply
            self._router.record_failure(descriptor, page.node, reply)
        return None

    def _is_local(self, descriptor: RangeDescriptor) -> bool:
        """Return whether all replicas are in this process, where nothing overlaps with a request."""
        return all(replica.node == self._router.local_node for replica in descriptor.replicas)

    def _range_at(self, position: bytes) -> RangeDescriptor | None:
        return self._router.range_cache.find(key_before(position) if self.read.reverse else position)

    def _look_up_from_bound(self) -> Coro[None]:
        """Learn more ranges of a reverse read. A lookup returns those after a key, so it starts at the far end."""
        key = self.read.bound
        while (descriptor := self._router.range_cache.find(key)) is not None:
            key = descriptor.end
        yield from self._router.locate(key, RPC_TIMEOUT_SECONDS)

    def _next_range(self, descriptor: RangeDescriptor) -> bytes | None:
        if self.read.reverse:
            return descriptor.start if descriptor.start > self.read.bound else None
        return descriptor.end if descriptor.end < self.read.bound else None

    def _position_after(self, reply: PageReply) -> bytes | None:
        position = reply.covered_end if isinstance(reply, ComputeResponse) else scan_of(reply).resume_key
        return None if position == self.read.bound else position

    def _ends_range(self, position: bytes | None) -> bool:
        return position is None or self._router.range_cache.is_boundary(position)

    def _is_sparse(self, reply: PageReply) -> bool:
        if not self._ends_range(self._position_after(reply)):
            return False
        if isinstance(reply, ComputeResponse):
            return not reply.row_count
        rows = scan_of(reply).rows
        return len(rows) < PROBE_ROWS_MAX and has_small_values(rows) and _size(reply) < PROBE_BYTES_MAX


def scan_of(reply: ScanResponse | VersionedResponse) -> ScanResponse:
    """Return the page in the reply to a scan."""
    page = reply.response if isinstance(reply, VersionedResponse) else reply
    assert isinstance(page, ScanResponse), "the request was a scan"
    return page


def _size(reply: PageReply) -> int:
    if isinstance(reply, ComputeResponse):
        return len(reply.result or b"")
    return sum(map(len, chain.from_iterable(scan_of(reply).rows)))


def _first_rows(reply: PageReply, count: int, reverse: bool) -> PageReply:
    """Return a page that ends with its row number `count`, if it has that many, so that it covers nothing beyond."""
    if isinstance(reply, ComputeResponse) or len(rows := scan_of(reply).rows[:count]) < count:
        return reply
    page = ScanResponse(reply.read_ts, rows, rows[-1][0] + (b"" if reverse else b"\x00"))
    if isinstance(reply, ScanResponse):
        return page
    return VersionedResponse(page, reply.versions[:count], reply.sizes[:count])
