"""The counts of the Ranges that clients are paging through (rule G8)."""

from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.etcd.rows import revision_of

LISTINGS_MAX: Final = 64


class RemainingCounts:
    """For recent listings, the position of the last page and the number of keys from there on.

    A listing is a revision and the end of a span. The keys of a revision never change, so no entry becomes wrong.
    """

    def __init__(self) -> None:
        self._listings: dict[tuple[int, bytes | None], tuple[bytes, int]] = {}  # least recently used first

    def count(self, transaction: KvTransaction, start: bytes, end: bytes | None) -> Coro[int]:
        """Count [start, end) in a transaction that has its timestamp and will not write. It may read other keys."""
        listing = revision_of(transaction.start_ts), end
        known = self._listings.get(listing)
        if known is not None and known[0] <= start:
            count = known[1] - (yield from transaction.count(known[0], start))
        else:
            count = yield from transaction.count(start, end)
        self._listings.pop(listing, None)
        self._listings[listing] = start, count
        if len(self._listings) > LISTINGS_MAX:
            del self._listings[next(iter(self._listings))]
        return count
