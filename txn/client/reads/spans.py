"""The first pages of many spans, with one request for each range (rule R6)."""

from collections.abc import Sequence
from functools import partial

from argosy.node.base.coroutine import Coro, Gather
from argosy.node.base.spans import Span
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import key_weight
from argosy.ranges.routing.fanout import for_keys
from argosy.ranges.routing.range_cache import key_before
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.requests.spans import REQUEST_SPANS_MAX, ScanSpans


def scan_pages(
    transaction: KvTransaction, spans: Sequence[Span], limit: int | None, reverse: bool, tracked: bool = True
) -> Coro[Sequence[ScanPage]]:
    """Return the result of `KvTransaction.scan_page` for each span. The spans may overlap, and be in any order."""
    if len(spans) < 2:
        return (yield from scan_separately(transaction, spans, limit, reverse, tracked))
    state = transaction.state
    state.require_open()
    bounds = [(transaction.range_bound(start), transaction.range_bound(end)) for start, end in spans]
    first_keys = {(start, end): key_before(end) if reverse else start for start, end in bounds if start < end}
    max_rows = min(max(limit, 2 * state.writes.masked_rows), SCAN_ROWS_MAX) if limit else 0
    pages: dict[Span, ScanPage] = {}

    def read(batch: tuple[Span, ...]) -> Coro[None]:
        while batch:
            reply = yield from state.query(first_keys[batch[0]], partial(ScanSpans, batch, max_rows, reverse))
            for span, page in zip(batch, reply.pages, strict=False):
                pages[span] = transaction.accept_page(page, span, limit, reverse, tracked)
            batch = batch[len(reply.pages) :]

    first_key = first_keys.__getitem__
    router = transaction.database.router
    ordered = sorted(first_keys, key=first_key)
    if (
        not state.start_ts
        and len((yield from router.batch_by_range(ordered, first_key, _weight, REQUEST_SPANS_MAX))) > 1
    ):
        yield from state.ensure_start_ts()
    yield from for_keys(router, ordered, first_key, _weight, read, REQUEST_SPANS_MAX)
    return [pages[each] if each in first_keys else ScanPage([], None) for each in bounds]


def _weight(span: Span) -> int:
    return key_weight(span[0])


def scan_separately(
    transaction: KvTransaction, spans: Sequence[Span], limit: int | None, reverse: bool, tracked: bool = True
) -> Coro[Sequence[ScanPage]]:
    """Return the same as `scan_pages`, from concurrent calls of `scan_page`."""
    read = transaction.scan_page if tracked else transaction.peek_page
    if len(spans) == 1:
        return [(yield from read(*spans[0], limit, reverse))]
    yield from transaction.ensure_start_ts()
    return (yield from Gather(tuple(read(start, end, limit, reverse) for start, end in spans)))
