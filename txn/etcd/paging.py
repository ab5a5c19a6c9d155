"""A Range of any size, whose keys the caller takes page by page (rule G8)."""

from copy import copy

from argosy.node.base.coroutine import Coro
from argosy.txn.etcd.execution import reading_history, view_at
from argosy.txn.etcd.model import KeyValue, RangeRequest, RangeResponse
from argosy.txn.etcd.rows import revision_of
from argosy.txn.etcd.selection import has_filter, is_in_key_order, without_values
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.validation import check_range
from argosy.txn.etcd.view import Cursor, View
from argosy.txn.evaluation.etcd import ENVELOPE_BYTES, INT64_MAX


def can_be_paged(request: RangeRequest) -> bool:
    """Return whether a Range returns the keys of a span as they are stored, without a filter or another order."""
    return bool(request.range_end) and not request.count_only and is_in_key_order(request) and not has_filter(request)


class PagedRange:
    """A Range that `can_be_paged`. All its pages are of one revision, and its methods raise like `EtcdStore.range`.

    Call `open`, then `next_page` until `is_done`, and `summary` once.
    """

    def __init__(self, store: EtcdStore, request: RangeRequest) -> None:
        check_range(request)
        self._request = request
        self._present = View(store.database.begin(), store.counts)
        self._cursor = self._cursor_on(self._present)
        self._limit = request.limit if request.limit > 0 else INT64_MAX
        self._count = 0

    def _cursor_on(self, view: View) -> Cursor:
        return Cursor(view, self._request.key, self._request.range_end, not self._request.keys_only)

    @property
    def is_done(self) -> bool:
        """Whether all keys of the response have been returned."""
        return self._cursor.is_done or self._count == self._limit

    def open(self) -> Coro[None]:
        """Check the revision that the request names, if any."""
        if self._request.revision > 0:
            self._cursor = self._cursor_on((yield from view_at(self._present, self._request.revision)))

    def next_page(self) -> Coro[list[KeyValue]]:
        """Return the next keys, which may be none."""
        page = yield from reading_history(self._cursor.next_page(self._limit - self._count))
        self._count += len(page)
        return page if self._cursor.with_values else without_values(page)

    def preview(self) -> "PagedRange":
        """Return a reader of the remaining keys for `next_sizes`. It does not move this one."""
        other = copy(self)
        other._cursor = copy(self._cursor)
        other._cursor.with_values = False
        return other

    def next_sizes(self) -> Coro[list[tuple[KeyValue, int]]]:
        """Return the next keys of a preview without their values, and the size that each value has in the response."""
        page = yield from self.next_page()
        if self._request.keys_only:
            return [(kv, 0) for kv in page]
        sizes = [size - ENVELOPE_BYTES if size >= ENVELOPE_BYTES else size for size in self._cursor.row_sizes]
        return list(zip(page, sizes, strict=True))

    def summary(self) -> Coro[RangeResponse]:
        """Return the response without its keys."""
        rest = yield from reading_history(self._cursor.count_rest())
        transaction = self._present.transaction
        yield from transaction.ensure_start_ts()
        return RangeResponse(revision_of(transaction.start_ts), [], rest > 0, self._count + rest)
