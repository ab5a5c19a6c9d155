"""The transaction through which SQL statements read and write."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from operator import index
from typing import SupportsIndex

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import Span
from argosy.sql.storage.unpublished.storage import UnpublishedStorage
from argosy.txn.client.savepoint import Savepoint
from argosy.txn.client.spill.runs import RunFile
from argosy.txn.client.transaction import KvTransaction, ScanPage
lazy from argosy.txn.client.reads.earlier_writes import EarlierWrites
lazy from argosy.txn.client.reads.spans import scan_pages, scan_separately


class SqlTransaction(KvTransaction):
    """A view of a key-value transaction that also reaches the unpublished storage in `loading`.

    The first schema change sets `loading`. A caller that commits `published` itself must call its `prepare_commit`.
    """

    def __init__(self, published: KvTransaction) -> None:
        super().__init__(published.state, published.committer, published.keyspace, published.database)
        self.published = published
        self.statement_ts = 0  # the snapshot of a view that outlasts the parts of a long READ COMMITTED statement
        self.loading: UnpublishedStorage | None = None
        self.is_committed = False
        self.has_ended_queries = False
        self.reads_on = False  # whether it has ended, and is now a snapshot

    def set_loading(self, loading: UnpublishedStorage | None) -> None:
        """Replace the unpublished storage, which then follows the savepoints."""
        self.loading = loading
        self.follower = loading

    def end_queries(self) -> None:
        """Keep unfinished queries from going on after the commit."""
        self.has_ended_queries = True

    def read_on(self) -> None:
        """Become a snapshot if the transaction has ended, so that an unfinished query can go on.

        A commit has validated all that the query has read so far at the commit timestamp. A rollback keeps `start_ts`.
        """
        if self.finished:
            self.published = self.database.read_at(self.timestamp if self.is_committed else self.start_ts)
            self.state = self.published.state
            self.set_loading(None)
            self.read_savepoint = None  # An interrupted read may not have unwound yet.
            self.reads_on = True

    def as_of(self, savepoint: Savepoint) -> "SqlTransaction":
        """Return a view for reading that hides the writes since a savepoint, which must stay open meanwhile."""
        view = SqlTransaction(self.published)
        view.loading = self.loading
        view.read_savepoint = savepoint
        return view

    def outlast_savepoint(self) -> None:
        """Let a view from `as_of` remain readable without its savepoint, which must be the newest."""
        assert self.read_savepoint is not None, "only a view has a savepoint"
        self._earlier = EarlierWrites(self.state, self.read_savepoint)
        self._earlier.outlast_savepoint(RunFile(self.database.limits.open_file))
        if self.loading is not None:
            self.loading = self.loading.copy_at(self.read_savepoint)

    @contextmanager
    def reading_as(self, view: "SqlTransaction") -> Iterator[None]:
        """Read what a view from `as_of` does inside the context, for operators that already hold this transaction."""
        loading = self.loading
        try:
            self.loading = view.loading
            self.read_savepoint = view.read_savepoint
            self._earlier = view._earlier_writes()
            yield
        finally:
            self.loading = loading
            self.read_savepoint = self._earlier = None

    def is_unpublished(self, key: bytes) -> bool:
        """Return whether `key` is in storage that the transaction has created."""
        return self.loading is not None and self.loading.is_unpublished(key)

    # -- Writes ------------------------------------------------------------------------------------------------------

    def put(self, key: bytes, value: bytes) -> None:
        """Buffer a write."""
        self.write_many({key: value})

    def delete(self, key: bytes) -> None:
        """Buffer a delete."""
        self.write_many({key: None})

    def write_many(self, changes: Mapping[bytes, bytes | None]) -> None:
        """Buffer all of the writes or none. Only those to published storage count towards the transaction's limits."""
        if self.loading is None:
            self.published.write_many(changes)
            return
        if published := {key: changes[key] for key in self.loading.published_keys(changes)}:
            self.published.write_many(published)
            changes = {key: value for key, value in changes.items() if key not in published}
        self.loading.write(changes)

    def checkpoint(self) -> Coro[None]:
        """Let unpublished storage spill. Long work calls this between its batches."""
        if self.loading is not None:
            yield from self.loading.checkpoint()

    def commit(self, find_conflict: bool = False) -> Coro[int]:
        """Commit, and thereby publish the storage."""
        if self.loading is not None:
            yield from self.loading.prepare_commit()
        return (yield from self.published.commit(find_conflict))

    def rollback(self) -> None:
        """End the transaction without sending a request."""
        (self.loading or self.published).rollback()

    # -- Reads -------------------------------------------------------------------------------------------------------

    def get(self, key: bytes, prefetch: bytes | None = None) -> Coro[bytes | None]:
        """Return the value of `key`, or None."""
        if self.loading is not None and self.loading.is_unpublished(key):
            return self._get_unpublished(self.loading, key)
        earlier = None if self.read_savepoint is None else self._earlier_writes()
        return self.state.get(self.keyspace, key, prefetch, earlier)

    def _get_unpublished(self, loading: UnpublishedStorage, key: bytes) -> Coro[bytes | None]:
        return (yield from loading.find([key], self.read_savepoint)).get(key)

    def get_many(self, keys: Iterable[bytes]) -> Coro[list[bytes | None]]:
        """Return the values of `keys` in the same order."""
        return super().get_many(keys) if self.loading is None else self._get_mixed(self.loading, list(keys))

    def _get_mixed(self, loading: UnpublishedStorage, keys: list[bytes]) -> Coro[list[bytes | None]]:
        found: dict[bytes, bytes | None] = {}
        if published := loading.published_keys(keys):
            found.update(zip(published, (yield from KvTransaction.get_many(self, published)), strict=True))
        if unpublished := [key for key in keys if key not in found] if found else keys:
            found.update((yield from loading.find(unpublished, self.read_savepoint)))
        return list(map(found.get, keys))

    def scan_page(
        self, start: bytes = b"", end: bytes | None = None, limit: SupportsIndex | None = None, reverse: object = False
    ) -> Coro[ScanPage]:
        """Fetch one page of a scan. It may be empty even though more rows follow."""
        if self.loading is None or not self.loading.is_unpublished(start):
            return super().scan_page(start, end, limit, reverse)
        assert end is not None, "a span of unpublished storage must end within it"
        rows = None if limit is None else index(limit)
        return self.loading.scan_page(start, end, rows, bool(reverse), self.read_savepoint)

    def scan_pages(
        self, spans: Sequence[Span], limit: int | None, reverse: bool, tracked: bool = True
    ) -> Coro[Sequence[ScanPage]]:
        """Fetch the first page of each span."""
        if self.loading is not None and any(self.is_unpublished(start) for start, _ in spans):
            return scan_separately(self, spans, limit, reverse, tracked)
        return scan_pages(self, spans, limit, reverse, tracked)

    def peek_page(self, start: bytes, end: bytes, limit: int | None, reverse: bool) -> Coro[ScanPage]:
        """Fetch one page of a scan without adding anything to the read set."""
        if self.is_unpublished(start):
            return self.scan_page(start, end, limit, reverse)
        return super().peek_page(start, end, limit, reverse)

    def peek_pages(self, spans: Sequence[Span], limit: int | None, reverse: bool) -> Coro[Sequence[ScanPage]]:
        """Fetch the first page of each span without adding anything to the read set."""
        return self.scan_pages(spans, limit, reverse, tracked=False)

    def peek_last_key(self, start: bytes, end: bytes) -> Coro[bytes | None]:
        """Return the last key in [start, end), or None, without adding anything to the read set."""
        if self.loading is not None and self.is_unpublished(start) and (key := self.loading.known_last_key(start, end)):
            return key
        return (yield from KvTransaction.peek_last_key(self, start, end))

    def count(self, start: bytes = b"", end: bytes | None = None) -> Coro[int]:
        """Return the number of rows that a scan of [start, end) would return."""
        if not self.is_unpublished(start):
            return (yield from KvTransaction.count(self, start, end))
        total = 0
        page = ScanPage([], start)
        while page.resume_key is not None:
            page = yield from self.scan_page(page.resume_key, end)
            total += len(page.rows)
        return total


def loading_of(transaction: KvTransaction) -> UnpublishedStorage | None:
    """Return the unpublished storage of a transaction that need not belong to a session."""
    return transaction.loading if isinstance(transaction, SqlTransaction) else None


def get_values(transaction: KvTransaction, keys: Sequence[bytes]) -> Coro[list[bytes | None]]:
    """Read the values of `keys`, using a plain get for a single key."""
    if len(keys) == 1:
        return [(yield from transaction.get(keys[0]))]
    return (yield from transaction.get_many(keys))
