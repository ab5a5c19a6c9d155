"""The sources of a restored copy. Each gives the rows of one key space at one timestamp."""

from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from datetime import datetime
from functools import partial
from itertools import batched
from typing import Final, Protocol

from argosy.backup.jobs import Job
from argosy.backup.leases import CONCURRENCY, BackupLeases
from argosy.backup.manifest import Manifest, as_datetime
from argosy.backup.merge import ROW_OVERHEAD_BYTES, merge_streams
from argosy.backup.placement import rules_at
from argosy.backup.repository import Repository
from argosy.backup.selection import RestoreTarget
from argosy.backup.storage.base import file_errors
from argosy.backup.verify import checked_blocks, checked_row_blocks
from argosy.node.base.clock import wall_time
from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import COORDINATION_SPACE, MAX_KEY, MIN_KEY
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.txn.client.keyspace import Keyspace
from argosy.txn.client.reads.past import Snapshot
from argosy.txn.client.transaction import KvTransaction, Row, ScanPage
from argosy.txn.evaluation.export import Version
from argosy.txn.leases.cleanup import read_leases
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import record_key, unpack_record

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

    def read_coordination(self, start: bytes, end: bytes, consume: Consumer) -> Job[None]:
        """Do the same as `read` for a span of the coordination space."""
        ...

    def open_leases(self) -> Job[None]:
        """Prepare for `leases_of` and `seconds_left`, before the first read."""
        ...

    def leases_of(self, rows: list[Row]) -> Coro[list[int]]:
        """Return the lease of each row of the latest page, or 0 for a permanent one."""
        ...

    def seconds_left(self, lease_ids: list[int], restart: bool) -> Coro[list[float]]:
        """Return the time that each lease has left, or with `restart` its TTL. It is 0 if the keys have expired."""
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
        return self._read(self._transaction, start, end, consume)

    def read_coordination(self, start: bytes, end: bytes, consume: Consumer) -> Job[None]:
        """Do the same for a span of the coordination space."""
        return self._read(self._transaction.in_keyspace(COORDINATION_SPACE), start, end, consume)

    def _read(self, view: KvTransaction, start: bytes, end: bytes | None, consume: Consumer) -> Job[None]:
        page = ScanPage([], start)
        while page.resume_key is not None:
            page = yield view.scan_page(page.resume_key, end)
            yield consume(page.rows)
            self._bytes_read += sum(len(key) + len(value) for key, value in page.rows)
            self._progress(self._bytes_read, 0)

    def open_leases(self) -> Job[None]:
        """Do nothing, because the versions name their leases (rule E10)."""
        yield from ()

    def leases_of(self, rows: list[Row]) -> Coro[list[int]]:
        """Return the lease of each row."""
        keys = [self._transaction.range_key(key) for key, _ in rows]
        return [lease_id for _, lease_id in (yield from read_leases(self._transaction, keys))]

    def seconds_left(self, lease_ids: list[int], restart: bool) -> Coro[list[float]]:
        """Ask the leases' leaders, or with `restart` read their records at the snapshot."""
        if restart:
            values = yield from self._transaction.in_keyspace(COORDINATION_SPACE).get_many(map(record_key, lease_ids))
            return [each.ttl_ms / 1000 if each and not each.expired else 0.0 for each in map(unpack_record, values)]
        client, seconds = lease_client(self._transaction.database), list[float]()
        for batch in batched(lease_ids, CONCURRENCY, strict=False):
            seconds += yield from Gather(tuple(map(client.remaining, batch)))
        return seconds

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
        self._leases = BackupLeases(repository, target, resources)
        self._page_leases: list[int] = []

    def read(self, start: bytes, end: bytes | None, consume: Consumer) -> Job[None]:
        """Pass the rows of a span to `consume`."""
        return self._read(self._keyspace.range_bound(start), self._keyspace.range_bound(end), consume)

    def read_coordination(self, start: bytes, end: bytes, consume: Consumer) -> Job[None]:
        """Do the same for a span of the coordination space."""
        return self._read(COORDINATION_SPACE + start, COORDINATION_SPACE + end, consume)

    def open_leases(self) -> Job[None]:
        """Read the whole chain for its attachment rows, unless it has no leases."""
        if (file := self._chain[-1].leases) is not None and file.rows:
            blocks, done = checked_blocks(self.repository, self._chain), 0
            while block := (yield partial(next, blocks, None)):
                yield partial(self._leases.collect, block[0])
                done += block[1]
                self._progress(done, sum(each.size for each in self._chain))
            yield self._leases.finish

    def leases_of(self, rows: list[Row]) -> Coro[list[int]]:
        """Return the lease of each row."""
        yield from ()
        return self._page_leases

    def seconds_left(self, lease_ids: list[int], restart: bool) -> Coro[list[float]]:
        """Compare the deadlines in the backup with this machine's clock."""
        yield from ()
        terms, now = self._leases.terms, wall_time()
        return [terms[each].seconds_left(now, restart) if each in terms else 0.0 for each in lease_ids]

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
        self._page_leases = []
        size = 0
        limit = self.bytes_read + PAGE_BYTES
        while self._next is not None and self._next[0] < self._end and self.bytes_read + size < limit:
            key, commit_ts, value = self._next
            if key >= self._start and key != self._decided_key and commit_ts <= self.timestamp:
                self._decided_key = key
                if value is not None:
                    rows.append((key[1:], value))
                    self._page_leases.append(self._leases.lease_of(self._next))
            size += len(key) + len(value or b"") + ROW_OVERHEAD_BYTES
            self._next = next(self._versions, None)
        return rows

    def _stream(self, manifest: Manifest) -> Iterator[Version]:
        """Yield the versions of a backup. One version stands for a block before the span, so that pages still end."""
        for versions, size in checked_row_blocks(self.repository, manifest):
            self.bytes_read += size
            yield from versions[-1:] if versions and versions[-1][0] < self._start else versions
