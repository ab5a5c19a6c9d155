"""The count of a span's stored keys, with several ranges counting at once."""

from bisect import bisect_left
from functools import partial

from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.ranges.routing.fanout import Resume, for_spans
from argosy.ranges.routing.router import Router, SendResult
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.errors import read_error
from argosy.txn.client.reads.read_ahead import PROBE_ROWS_MAX, REQUESTS_MAX, WIDENING
from argosy.txn.protocol.config import COUNT_EXCLUDED_KEYS_MAX
from argosy.txn.requests.count import CountRequest


class SpanCount:
    """One count in a transaction, which skips the sorted keys in `excluded`.

    Up to `_width` requests are in flight. That number grows only while the ranges are nearly empty, because a node
    queues few long queries, and rejects the others until their time is up.
    """

    def __init__(self, state: TxnState, excluded: list[bytes]) -> None:
        self._state = state
        self._excluded = excluded
        self._total = self._in_flight = 0
        self._width = REQUESTS_MAX
        self._request_ended = Signal()
        self._has_failed = False

    def run(self, router: Router, first: bytes, last: bytes) -> Coro[int]:
        """Return the number of keys in [first, last), and add the span to the read set."""
        first = yield from self._count_page(first, last)  # This fixes the snapshot, and finishes a short count.
        if first < last:
            unknown: list[None] = yield from for_spans(router, [(first, last)], self._take_turn, self._state.timeout)
            if unknown:
                raise read_error(SendResult())
        return self._total

    def _take_turn(self, start: bytes, end: bytes) -> Coro[Resume]:
        while self._in_flight >= self._width and not self._has_failed:
            self._request_ended.clear()
            yield from Wait(self._request_ended, self._state.timeout)
        if self._has_failed:
            return Resume(end)
        self._in_flight += 1
        try:
            stop = yield from self._count_page(start, end)
        except Exception:
            self._has_failed = True
            self._request_ended.set()
            raise
        self._in_flight -= 1
        self._request_ended.set()
        return Resume(stop)

    def _count_page(self, start: bytes, end: bytes) -> Coro[bytes]:
        """Count from `start` with one request, and return the end of the part that it covered."""
        excluded = self._excluded
        low = bisect_left(excluded, start)
        high = min(low + COUNT_EXCLUDED_KEYS_MAX, bisect_left(excluded, end))
        stop = min(excluded[high], end) if high < len(excluded) else end
        reply = yield from self._state.query(start, partial(CountRequest, start, stop, tuple(excluded[low:high])))
        if reply.resume_key is not None:
            stop = reply.resume_key
        self._state.reads.record_span(start, stop, reply.count + bisect_left(excluded, stop) - low)
        self._total += reply.count
        is_sparse = stop == end and reply.count < PROBE_ROWS_MAX
        self._width = self._width + WIDENING if is_sparse else REQUESTS_MAX
        return stop
