"""The client's side of a computation: a program that runs over a span in several ranges at once.

The caller gets the results in key order. A result enters the read set only then, so the read set is that of a scan. A
range cannot see the transaction's buffered writes, so for the parts that have some, the caller gets rows instead.
"""

from functools import partial
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.txn.client.reads.read_ahead import PROBE_ROWS_MAX, PagedRead, PageReply, ReadAhead
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.protocol.config import COMPUTE_SLICES_MAX
from argosy.txn.protocol.replies import ComputeResponse, ScanResponse
from argosy.txn.requests.compute import ComputeRequest

RANGES_MAX: Final = 8  # ranges that compute at the same time, and the full pages of results that may be waiting


class SpanComputation:
    """One run of a program over [start, end) in a transaction.

    1. The keys below `_position` have been returned. Further ranges are asked early, up to the next write.
    2. Once `is_pushed` is false, the caller gets rows. A node's refusal clears it, and so may the caller.
    3. The caller may replace `program` and `arguments`, and then gets results of either for a while.
    """

    def __init__(self, transaction: KvTransaction, start: bytes, end: bytes, program: bytes, arguments: bytes) -> None:
        self._transaction = transaction
        self.program, self.arguments = program, arguments
        self._position, self._end = transaction.range_bound(start), transaction.range_bound(end)
        self._ahead: ReadAhead | None = None
        self._limit = 0
        self._wants_few = False
        self._stays_on_rows = False  # Between writes, a scan crosses small ranges faster than the program.
        self.is_pushed = True

    @property
    def is_done(self) -> bool:
        """Whether the whole span has been returned."""
        return self._position >= self._end

    @property
    def position(self) -> bytes:
        """The key, without its key space, below which the span has been returned."""
        return self._position[1:]

    def next(self, limit: int | None, few: bool) -> Coro[ComputeResponse | list[Row]]:
        """Return the result or the rows of the next part of the span, which is read in slices of `limit` rows.

        With `few`, only one slice is read. Raises like `KvTransaction.scan_page`.
        """
        transaction, first, last = self._transaction, self._position, self._end
        transaction.state.require_open()
        self._limit, self._wants_few = limit or 0, few
        if self.is_pushed:
            last = transaction.first_write(first, last) or last
        if first == last or self._stays_on_rows or not self.is_pushed:
            return (yield from self._read_rows(limit))
        if self._ahead is not None and (self._ahead.read.bound, self._ahead.read.read_ts) != (
            last,
            transaction.start_ts,
        ):
            self._stop_reading_ahead()
        reply = None if self._ahead is None else (yield from self._ahead.take(first, limit))
        if reply is None:
            reply = yield from transaction.state.query(first, partial(self._request, first, last), optional=True)
        if isinstance(reply, ScanResponse):  # The ranges are nearly empty, so a probe has read this one.
            transaction.state.reads.record_span(first, reply.resume_key or last, len(reply.rows))
            yield from self._advance(reply, reply.resume_key or last, last)
            return [(key[1:], value) for key, value in reply.rows]
        if not isinstance(reply, ComputeResponse) or reply.result is None:
            self.is_pushed = False
            return (yield from self._read_rows(limit))
        transaction.state.reads.record_span(first, reply.covered_end, reply.row_count)
        yield from self._advance(reply, reply.covered_end, last)
        return reply

    def _advance(self, reply: PageReply, position: bytes, bound: bytes) -> Coro[None]:
        state = self._transaction.state
        if self._ahead is None and position < bound and self._has_further_ranges(bound):
            read = PagedRead(
                make_query=self._request,
                bound=bound,
                read_ts=state.start_ts,
                pages_max=RANGES_MAX,
                requests_max=RANGES_MAX,
                reads_all=not self._wants_few,
            )
            self._ahead = state.read_ahead(read)
        self._position = position
        if self._ahead is not None:
            yield from self._ahead.advance(reply, None)

    def _has_further_ranges(self, bound: bytes) -> bool:
        descriptor = self._transaction.database.router.range_cache.find(self._position)
        return descriptor is not None and descriptor.end < bound

    def _stop_reading_ahead(self) -> None:
        if self._ahead is not None:
            self._ahead.close()
        self._ahead = None

    def _read_rows(self, limit: int | None) -> Coro[list[Row]]:
        """Return a page of rows. While the program is in use, the page ends with the last write of the span."""
        self._stop_reading_ahead()
        transaction, first, last = self._transaction, self._position, self._end
        if self.is_pushed:
            last = (transaction.first_write(first, last, reverse=True) or first) + b"\x00"
        page = yield from transaction.scan_page(first[1:], last[1:], limit)
        self._position = last if page.resume_key is None else first[:1] + page.resume_key
        is_short = page.resume_key is not None and len(page.rows) < PROBE_ROWS_MAX
        self._stays_on_rows = is_short and transaction.database.router.range_cache.is_boundary(self._position)
        return page.rows

    def _request(self, first: bytes, last: bytes, read_ts: int) -> ComputeRequest:
        slices = 1 if self._wants_few or self._is_local(first) else COMPUTE_SLICES_MAX
        return ComputeRequest(first, last, self.program, self.arguments, self._limit, slices, read_ts)

    def _is_local(self, key: bytes) -> bool:
        """Return whether the key's leader is in this process, where replies are free and a parked request is not."""
        router = self._transaction.database.router
        descriptor = router.range_cache.find(key)
        return descriptor is not None and router.range_cache.leader(descriptor) == router.local_node
