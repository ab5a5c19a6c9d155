"""Deletion of the keys in a span, by scanning them and deleting each one (rule K5)."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import total_weight
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

BATCH_KEYS = 2_000
BATCH_PAGES = 16  # This ends a batch early if the values are large, or the span is full of tombstones.


def delete_span(transaction: KvTransaction, start: bytes, end: bytes | None) -> Coro[int]:
    """Buffer a delete of every key in [start, end), and return their number. After an error, none is buffered."""
    return transaction.with_savepoint(_delete_pages(transaction, start, end))


def _delete_pages(transaction: KvTransaction, start: bytes, end: bytes | None) -> Coro[int]:
    count = 0
    resume_key: bytes | None = start
    while resume_key is not None:
        page = yield from transaction.scan_page(resume_key, end)
        transaction.write_many({key: None for key, _ in page.rows})
        count, resume_key = count + len(page.rows), page.resume_key
    return count


class BatchedDelete:
    """A delete of a span of any size, in one transaction per batch. `deleted` counts the keys of committed batches."""

    def __init__(self, database: KvDatabase, start: bytes, end: bytes | None) -> None:
        self.deleted = 0
        self.done = False
        self._database = database
        self._start = start
        self._end = end
        self._limit = BATCH_KEYS

    def step(self) -> Coro[None]:
        """Delete the next batch. Call this until `done` is set."""
        self._limit = BATCH_KEYS
        count, resume_key = yield from self._database.run(self._delete_batch)
        self.deleted += count
        if resume_key is None:
            self.done = True
        else:
            self._start = resume_key

    def _delete_batch(self, transaction: KvTransaction) -> Coro[tuple[int, bytes | None]]:
        # Each retry takes a quarter as many keys, so that a span with busy writers cannot starve the delete.
        limit, self._limit = self._limit, max(1, self._limit // 4)
        count, pages = 0, 0
        resume_key: bytes | None = self._start
        while resume_key is not None and count < limit and pages < BATCH_PAGES:
            page = yield from transaction.scan_page(resume_key, self._end, limit - count)
            keys = [key for key, _ in page.rows]
            transaction.write_many(dict.fromkeys(keys))
            count, pages, resume_key = count + len(keys), pages + 1, page.resume_key
            limit -= total_weight(keys) - len(keys)
        return count, resume_key
