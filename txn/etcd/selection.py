"""The evaluation of a Range: filters, sorting, the limit and the count, in bounded memory."""

from collections.abc import Iterable
from dataclasses import replace
from operator import attrgetter
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.txn.etcd.errors import ResponseTooLarge
from argosy.txn.etcd.model import BY_KEY, BY_VALUE, SORT_DESCEND, SORT_NONE, KeyValue, RangeRequest, RangeResponse
from argosy.txn.etcd.validation import KEY_OVERHEAD_BYTES, RESPONSE_BYTES_MAX
from argosy.txn.etcd.view import Cursor, View

_SORT_FIELDS: Final = ("key", "version", "create_revision", "mod_revision", "value")  # by `sort_target`


class Budget:
    """The bytes that the response to one request may still take."""

    def __init__(self) -> None:
        self._bytes_left = RESPONSE_BYTES_MAX

    def spend(self, kvs: Iterable[KeyValue]) -> None:
        """Account for keys that the response holds. Raises ResponseTooLarge."""
        self._bytes_left -= _size(kvs)
        if self._bytes_left < 0:
            raise ResponseTooLarge(
                f"argosy: the response would exceed {RESPONSE_BYTES_MAX >> 20} MiB; set a limit, or use a smaller range"
            )

    def refund(self, kvs: Iterable[KeyValue]) -> None:
        """Account for keys that the response no longer holds."""
        self._bytes_left += _size(kvs)


def _size(kvs: Iterable[KeyValue]) -> int:
    return sum([len(kv.key) + len(kv.value) + KEY_OVERHEAD_BYTES for kv in kvs])


def select(view: View, request: RangeRequest, budget: Budget) -> Coro[RangeResponse]:
    """Evaluate a Range on a view. The response has the view's revision."""
    needs_values = not request.count_only and (not request.keys_only or request.sort_target == BY_VALUE)
    cursor = Cursor(view, request.key, request.range_end, needs_values)
    if request.count_only:
        return RangeResponse(view.revision, [], False, (yield from cursor.count_rest()))
    limit, is_filtered = max(request.limit, 0), has_filter(request)
    # Without an explicit order or a filter, etcd takes one key more than the limit before it sorts.
    stops_early = limit > 0 and not is_filtered and (request.sort_order == SORT_NONE or is_in_key_order(request))
    kvs: list[KeyValue] = []
    count = 0
    while not cursor.is_done and not (stops_early and count > limit):
        page = yield from cursor.next_page(limit + 1 - count if stops_early else 0)
        count += len(page)
        if is_filtered:
            page = [kv for kv in page if _passes(kv, request)]
        if stops_early:
            del page[limit + 1 - len(kvs) :]
        if not needs_values:
            page = without_values(page)
        budget.spend(page)
        kvs += page
        if limit and len(kvs) > 2 * limit + 1:
            _keep_first(kvs, limit + 1, request, budget)
    more = 0 < limit < len(kvs)
    _keep_first(kvs, limit or len(kvs), request, budget)
    if request.keys_only and request.sort_target == BY_VALUE:
        kvs = without_values(kvs)
    return RangeResponse(view.revision, kvs, more, count + (yield from cursor.count_rest()))


def is_in_key_order(request: RangeRequest) -> bool:
    """Return whether a Range needs no sorting."""
    return request.sort_target == BY_KEY and request.sort_order != SORT_DESCEND


def has_filter(request: RangeRequest) -> bool:
    """Return whether a Range selects by revision."""
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _passes(kv: KeyValue, request: RangeRequest) -> bool:
    return (
        kv.mod_revision >= request.min_mod_revision
        and kv.create_revision >= request.min_create_revision
        and (not request.max_mod_revision or kv.mod_revision <= request.max_mod_revision)
        and (not request.max_create_revision or kv.create_revision <= request.max_create_revision)
    )


def _keep_first(kvs: list[KeyValue], count: int, request: RangeRequest, budget: Budget) -> None:
    """Sort the keys and drop all but `count`. The sort is stable, so ties stay in key order."""
    kvs.sort(key=attrgetter(_SORT_FIELDS[request.sort_target]), reverse=request.sort_order == SORT_DESCEND)
    budget.refund(kvs[count:])
    del kvs[count:]


def without_values(kvs: list[KeyValue]) -> list[KeyValue]:
    """Return the keys with empty values. The given objects are unchanged, because a view may hold them."""
    return [replace(kv, value=b"") if kv.value else kv for kv in kvs]
