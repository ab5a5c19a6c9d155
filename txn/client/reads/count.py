"""The count of a span's stored keys, with several ranges counting at once."""

from bisect import bisect_left
from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.ranges.routing.fanout import Resume, for_spans
from argosy.ranges.routing.router import Router, SendResult
from argosy.txn.client.commit.committer import read_error
from argosy.txn.client.txn_state import TxnState
from argosy.txn.protocol.config import COUNT_EXCLUDED_KEYS_MAX
from argosy.txn.requests.count import CountRequest


def count_span(state: TxnState, router: Router, first: bytes, last: bytes, excluded: list[bytes]) -> Coro[int]:
    """Return the number of keys in [first, last) except the sorted `excluded`, and add the span to the read set."""
    counts: list[int] = []

    def count_page(start: bytes, end: bytes) -> Coro[Resume]:
        low = bisect_left(excluded, start)
        high = min(low + COUNT_EXCLUDED_KEYS_MAX, bisect_left(excluded, end))
        stop = min(excluded[high], end) if high < len(excluded) else end
        reply = yield from state.query(start, partial(CountRequest, start, stop, tuple(excluded[low:high])))
        if reply.resume_key is not None:
            stop = reply.resume_key
        state.record_span(start, stop, reply.count + bisect_left(excluded, stop) - low)
        counts.append(reply.count)
        return Resume(stop)

    rest = yield from count_page(first, last)  # A page on its own fixes the snapshot, and finishes a short count.
    if rest.key < last:
        unknown_ranges: list[None] = yield from for_spans(router, [(rest.key, last)], count_page, state.timeout)
        if unknown_ranges:
            raise read_error(SendResult())
    return sum(counts)
