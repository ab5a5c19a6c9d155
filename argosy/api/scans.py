"""The position of a scan, which both APIs advance page by page."""

from collections.abc import Iterable

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.node.base.coroutine import Coro
from argosy.txn.client.transaction import KvTransaction, Row, ScanPage

# A reader may stop early, so its first pages are short. That would cost a round trip over a network, and would let a
# transaction meet the keys that it adds during even a short scan.
FIRST_PAGE_ROWS = (32, 512)


class Scan:
    """A scan of a span. Until it is `done`, run `fetch` and pass the result to `accept`."""

    def __init__(
        self,
        transaction: KvTransaction,
        span: tuple[bytes, bytes | None],
        after: BytesOrStr | None,
        reverse: bool,
        limit: int | None,
        may_write: bool,
    ) -> None:
        self.done = False
        self._transaction, self._reverse, self._limit = transaction, reverse, limit
        self._first, self._last = span
        is_growing = limit is None and not may_write and transaction.database.router.local_node
        self._first_limits = iter(FIRST_PAGE_ROWS if is_growing else ())
        if after is not None and reverse:
            self._last = as_bytes(after) if self._last is None else min(self._last, as_bytes(after))
        elif after is not None:
            self._first = max(self._first, as_bytes(after) + b"\x00")

    def fetch(self) -> Coro[ScanPage]:
        """Read the next page."""
        return self._transaction.scan_page(
            self._first, self._last, next(self._first_limits, self._limit), self._reverse
        )

    def accept(self, page: ScanPage) -> Iterable[Iterable[Row]]:
        """Move past a page, and return its rows in slices."""
        if self._limit is not None:
            self._limit -= len(page.rows)
        if page.resume_key is None or self._limit == 0:
            self.done = True
        elif self._reverse:
            self._last = page.resume_key
        else:
            self._first = page.resume_key
        return self._transaction.state.activity.slices(page.rows)
