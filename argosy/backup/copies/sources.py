"""The sources of a restored copy. Each gives the rows of one key space at one timestamp."""

from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from datetime import datetime
from typing import Final, Protocol

from argosy.backup.jobs import Job
from argosy.backup.manifest import Manifest, as_datetime
from argosy.backup.merge import ROW_OVERHEAD_BYTES, merge_streams
from argosy.backup.placement import rules_at
from argosy.backup.repository import Repository
from argosy.backup.selection import RestoreTarget
from argosy.backup.storage.base import file_errors
from argosy.backup.verify import checked_row_blocks
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.txn.client.keyspace import Keyspace
from argosy.txn.client.reads.past import Snapshot
from argosy.txn.client.transaction import Row, ScanPage
from argosy.txn.evaluation.export import Version

PAGE_BYTES: Final = 1 << 20
Scan = Callable[[bytes, bytes], Coro[list[Row]]]
Consumer = Callable[[list[Row]], Coro[None]]


class Source(Protocol):
    """The data at `timestamp`. `time` is its time of day if that is known, and `backup` the number of its backup.

    Spans must be read in ascending order, because a backup is read only once.
    """

    timestamp: int
    time: datetime | None
    backup: int | None
    cluster_id: str | None  # that of a backup
    placement_rules: tuple[PlacementRule, ...]

    def read(self, start: bytes, end: bytes | None, consume: Consumer) -> Job[None]:
        """Pass the rows of a span to `consume`, in pages. Empty pages show that the source is still working."""
        ...

    def open_catalog(self, start: bytes, end: bytes) -> Job[Scan]:
        """Return a function that reads parts of a small span in any order."""
        ...

    def finish(self, consume: Consumer) -> Job[None]:
        """Raise an error unless all that was read is intact. `consume` gets empty pages meanwhile."""
        ...


class HistorySource:
    """A snapshot of the cluster. Its reads hold back garbage collection (rule F7)."""

    def __init__(self, snapshot: Snapshot, progress: Callable[[int, int], None]) -> None:
        self.timestamp = snapshot.transaction.timestamp
        self.time = snapshot.time
        self.backup: int | None = None
        self.cluster_id: str | None = None
        self.placement_rules: tuple[PlacementRule, ...] = ()
        self._transaction = snapshot.transaction
        self._progress = progress
        self._bytes_read = 0

    def read(self, start: bytes, end: bytes | None, consume: Consumer) -> Job[None]:
        """Pass the rows of a span to `consume`."""
        page = ScanPage([], start)
        while page.resume_key is not None:
            page = yield self._transaction.scan_page(page.resume_key, end)
            yield consume(page.rows)
            self._bytes_read += sum(len(key) + len(value) for key, value in page.rows)
            self._progress(self._bytes_read, 0)

    def open_catalog(self, start: bytes, end: bytes) -> Job[Scan]:
        """Return the snapshot's scan, so that only the needed keys are read."""
        yield from ()
        return self._transaction.scan

    def finish(self, consume: Consumer) -> Job[None]:
        """Do nothing, because each read has checked the safe point."""
        yield from ()


class BackupSource:
    """A chain of backups. `_next` is the first version that has not been examined, once the files are open."""

    def __init__(
        self,
        repository: Repository,
        target: RestoreTarget,
        keyspace: Keyspace,
        progress: Callable[[int, int], None],
        resources: ExitStack,
    ) -> None:
        last = target.chain[-1]
        self.timestamp = target.timestamp
        self.time = as_datetime(last.time) if target.timestamp == last.timestamp else None
        self.backup: int | None = last.number
        self.cluster_id: str | None = last.cluster_id
        self.placement_rules = rules_at(target)
        self.repository = repository
        self._chain = target.chain
        self._keyspace = keyspace
        self._progress = progress
        self._resources = resources
        self.bytes_read = 0
        self._total_bytes = sum(file.size for each in target.chain for file in each.files)
        self._start = self._end = self._decided_key = MIN_KEY
        self._versions: Iterator[Version] | None = None
        self._next: Version | None = None

    def read(self, start: bytes, end: bytes | None, consume: Consumer) -> Job[None]:
        """Pass the rows of a span to `consume`."""
        return self._read(self._keyspace.range_bound(start), self._keyspace.range_bound(end), consume)

    def open_catalog(self, start: bytes, end: bytes) -> Job[Scan]:
        """Read the span into memory, and return a scan of that."""
        rows: list[Row] = []

        def keep(page: list[Row]) -> Coro[None]:
            yield from ()
            rows.extend(page)

        def scan(first: bytes, last: bytes) -> Coro[list[Row]]:
            yield from ()
            return rows[bisect_left(rows, (first,)) : bisect_left(rows, (last,))]

        yield from self.read(start, end, keep)
        return scan

    def has_rows(self, start: bytes, end: bytes | None) -> Job[bool]:
        """Return whether a span has a row. If it has, the source must not be read any further."""
        self._begin_span(self._keyspace.range_bound(start), self._keyspace.range_bound(end))
        while self._has_more():
            with file_errors("write", "a temporary file"):
                if (yield self._next_page):
                    return True
            self._progress(self.bytes_read, self._total_bytes)
        return False

    def finish(self, consume: Consumer) -> Job[None]:
        """Read the rest of the files, because a checksum covers a whole file. Raises BackupError."""
        return self._read(MAX_KEY, MAX_KEY, consume)

    def _begin_span(self, start: bytes, end: bytes) -> None:
        assert self._end <= start, "a backup is read in ascending order"
        self._start = start
        self._end = end

    def _has_more(self) -> bool:
        return self._versions is None or (self._next is not None and self._next[0] < self._end)

    def _read(self, start: bytes, end: bytes, consume: Consumer) -> Job[None]:
        self._begin_span(start, end)
        while self._has_more():
            with file_errors("write", "a temporary file"):
                rows = yield self._next_page
            yield consume(rows)
            self._progress(self.bytes_read, self._total_bytes)

    def _next_page(self) -> list[Row]:
        if self._versions is None:
            self._versions = merge_streams([self._stream(each) for each in reversed(self._chain)], self._resources)
            self._next = next(self._versions, None)
        rows: list[Row] = []
        size = 0
        limit = self.bytes_read + PAGE_BYTES
        while self._next is not None and self._next[0] < self._end and self.bytes_read + size < limit:
            key, commit_ts, value = self._next
            if key >= self._start and key != self._decided_key and commit_ts <= self.timestamp:
                self._decided_key = key
                if value is not None:
                    rows.append((key[1:], value))
            size += len(key) + len(value or b"") + ROW_OVERHEAD_BYTES
            self._next = next(self._versions, None)
        return rows

    def _stream(self, manifest: Manifest) -> Iterator[Version]:
        """Yield the versions of a backup. One version stands for a block before the span, so that pages still end."""
        for versions, size in checked_row_blocks(self.repository, manifest):
            self.bytes_read += size
            yield from versions[-1:] if versions and versions[-1][0] < self._start else versions
