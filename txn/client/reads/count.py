"""The count of a span's stored keys, with several ranges counting at once."""

from bisect import bisect_left
from functools import partial
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.routing.range_cache import RangeCache
from argosy.txn.client.txn_state import TxnState
from argosy.txn.protocol.config import COUNT_EXCLUDED_KEYS_MAX
from argosy.txn.requests.count import CountRequest

COUNT_CONCURRENCY: Final = 4  # ranges that count at the same time


class SpanCount:
    """One count of [first, last) in a transaction, which skips the sorted keys in `excluded`.

    Each worker claims the next range, and counts it page by page. `_unclaimed` is the start of the rest of the span.
    """

    def __init__(
        self, state: TxnState, range_cache: RangeCache, first: bytes, last: bytes, excluded: list[bytes]
    ) -> None:
        self._state, self._range_cache = state, range_cache
        self._unclaimed, self._last, self._excluded = first, last, excluded
        self._total = 0
        self._failed = False

    def run(self) -> Coro[int]:
        """Return the number of keys, and add the span to the read set."""
        while self._unclaimed < self._last:
            # A page on its own fixes the snapshot, finishes a short count, and looks up the ranges that follow.
            self._unclaimed = yield from self._count_page(self._unclaimed, self._last)
            if self._unclaimed < self._last:
                yield from Gather(tuple([self._count_cached_ranges() for _ in range(COUNT_CONCURRENCY)]))
        return self._total

    def _count_cached_ranges(self) -> Coro[None]:
        while self._unclaimed < self._last and (descriptor := self._range_cache.find(self._unclaimed)) is not None:
            first, last = self._unclaimed, min(descriptor.end, self._last)
            self._unclaimed = last
            try:
                while first < last and not self._failed:
                    first = yield from self._count_page(first, last)
            except Exception:
                self._failed = True
                raise

    def _count_page(self, first: bytes, last: bytes) -> Coro[bytes]:
        """Count from `first` with one request, and return the end of the part that it covered."""
        excluded = self._excluded
        low = bisect_left(excluded, first)
        high = min(low + COUNT_EXCLUDED_KEYS_MAX, bisect_left(excluded, last))
        stop = min(excluded[high], last) if high < len(excluded) else last
        reply = yield from self._state.query(first, partial(CountRequest, first, stop, tuple(excluded[low:high])))
        if reply.resume_key is not None:
            stop = reply.resume_key
        self._state.record_span(first, stop, reply.count + bisect_left(excluded, stop) - low)
        self._total += reply.count
        return stop
