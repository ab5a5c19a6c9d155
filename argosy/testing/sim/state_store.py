"""The state store of a simulated node, with applied rows in memory and durable rows on a `SimDisk`.

It behaves like node/storage/state/store.py. Batches collect in a memtable, and become durable atomically and in order
after a simulated delay. A crash may or may not lose the batches that are being committed.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, groupby, islice
from operator import itemgetter
from typing import Any

from sortedcontainers import SortedList

from argosy.node.base.codec import FastStruct, encode, typed_decoder
from argosy.node.base.config import DISK_FULL_RETRY_SECONDS, MEMTABLE_ROWS_MAX
from argosy.node.base.errors import CorruptionError, DiskError
from argosy.node.base.footprint import Footprint
from argosy.node.protocol.events import (
    TOMBSTONE_INDEX,
    DigestComputed,
    DiskFailed,
    SnapshotExported,
    SnapshotRestored,
    StateFlushed,
)
from argosy.node.protocol.state_machine import CUT_BYTES, row_head
from argosy.node.storage.disk.space import DiskSpaceMonitor
from argosy.node.storage.state.digests import compute_digest
from argosy.node.storage.state.format import encode_row
from argosy.testing.sim.disk import DiskLatency, DurableRow, ScheduleEvent, SimDisk, delete_row, find_row_slice, put_row
from argosy.testing.sim.page_cache import SimPageCache

ROWS_PER_CHUNK = 16  # small, so that snapshots have several chunks
CHUNKS_MAX = 256  # Each pair takes a round trip, and a snapshot must end before its learner is abandoned.
ROWS_PER_BLOCK = 32  # small, so that samples have several blocks
PREFIXES_END = b"\xff" * 8  # sorts after every prefix

RowMutation = tuple[bytes, bytes, bytes | None]  # prefix, suffix, value; None deletes the row
_row_prefix = itemgetter(0)
_read_chunk = typed_decoder(tuple[DurableRow, ...])


class SimWriteBatch(FastStruct):
    """One atomic change of the durable state: first `clear_span`, then the rows, then the replica states."""

    group_id: int
    index: int
    replica_state: bytes | None
    rows: Sequence[RowMutation] = ()
    clear_span: tuple[bytes, bytes] | None = None
    tombstones: Sequence[tuple[int, bytes]] = ()
    event: Any = None


class MemoryStateStore:
    """A state store that starts from the contents of a `SimDisk`.

    1. A written row is visible at once. It is durable when the batch that `commit_batch` put it in is durable.
    2. Rows must not change during a scan. The scan asserts this when it resumes.
    3. `space`, if set, monitors the free space (node/storage/disk/space.py).
    4. Each memtable becomes one commit. It is flushed by `flush`, or when it is `memtable_flush_seconds` old and no
       commit is running. The first item of `_pending_commits` is the running commit.
    5. A read with `cut` cuts every value that it may. `bytes_read` totals the values that reads have returned.
    """

    def __init__(
        self, disk: SimDisk, schedule: ScheduleEvent, latency: DiskLatency, memtable_flush_seconds: float = 0.0
    ) -> None:
        self.space: DiskSpaceMonitor | None = None
        self._disk = disk
        self._schedule = schedule
        self._latency = latency
        self._memtable_flush_seconds = memtable_flush_seconds
        self._rows_max = MEMTABLE_ROWS_MAX
        disk.check_rows(b"", PREFIXES_END)
        self._rows = dict(disk.rows)
        self._prefixes: Any = SortedList(self._rows)
        self._unsealed_rows: list[RowMutation] = []
        self._deferred_states: dict[int, tuple[Callable[[], bytes], bytes]] = {}
        self._memtable: list[SimWriteBatch] = []
        self._flush_due = False
        self._pending_commits: deque[list[SimWriteBatch]] = deque()
        self._unflushed_rows = 0
        self._mutation_count = 0
        self.bytes_read = 0
        self.largest_read = 0
        self.failed = False
        self.page_cache = SimPageCache(schedule)
        self._fetches = 0
        self.is_cold = False
        self.first_pass_steps = 0  # the calls of `advance_first_pass` that remain

    # -- Slow reads --------------------------------------------------------------------------------------------------

    def evict(self, first: bytes, read_seconds: float) -> None:
        """Drop the keys from `first` on from the page cache. Reading one takes `read_seconds` until `warm_up`."""
        self.is_cold = True
        self.page_cache.read_seconds = read_seconds
        self.page_cache.evicted = set(self._prefixes.irange(first))

    def warm_up(self) -> None:
        """Have all keys in memory and verified."""
        self.is_cold = False
        self.page_cache.evicted.clear()
        self.first_pass_steps = 0

    def is_cached(self, footprint: Footprint) -> bool:
        """Return whether no key of a footprint is evicted."""
        return self.page_cache.evicted.isdisjoint(self._prefixes_of(footprint))

    def fetch(self, footprint: Footprint, is_background: bool = False) -> int:
        """Start reading the evicted keys of a footprint. `PagesFetched` follows, unless the result is 0."""
        fetch_id = self.page_cache.fetch(self._prefixes_of(footprint))
        self._fetches += fetch_id > 0 and not is_background
        return fetch_id

    def miss_count(self) -> int:
        """Return the number of faults, and of fetches for requests and entries."""
        return self.page_cache.faults + self._fetches

    def _prefixes_of(self, footprint: Footprint) -> Iterator[bytes]:
        yield from footprint.keys
        for each in footprint.windows:
            yield from islice(
                self._prefixes.irange(each.start, each.end, (True, False), each.reverse), each.rows_max + 1
            )

    def is_warming(self) -> bool:
        """Return whether the first pass has steps left."""
        return self.first_pass_steps > 0

    def is_verifying(self) -> bool:
        """Return False, because only the scrub starts a simulated pass."""
        return False

    def advance_first_pass(self) -> bytes:
        """Count one step, and leave all rows to the scrub."""
        self.first_pass_steps -= 1
        return b""

    # -- Rows --------------------------------------------------------------------------------------------------------

    def get(self, prefix: bytes, suffix: bytes, cut: bool = False) -> bytes | None:
        """Return the value of one row, or None."""
        if self.is_cold:
            self.page_cache.touch(prefix)
        rows = self._rows.get(prefix, ())
        first, end = find_row_slice(rows, prefix, suffix)
        return self._read(rows[first], cut)[2] if first < end else None

    def _read(self, row: DurableRow, cut: bool) -> DurableRow:
        size = len(row[2])
        if cut and size > CUT_BYTES:
            row = row[0], row[1], row[2][:CUT_BYTES]
            size = CUT_BYTES
        self.bytes_read += size
        if size > self.largest_read:
            self.largest_read = size
        return row

    def value_size(self, prefix: bytes, suffix: bytes) -> int:
        """Return the size of a row's value, or 0."""
        rows = self._rows.get(prefix, ())
        first, end = find_row_slice(rows, prefix, suffix)
        return len(rows[first][2]) if first < end else 0

    def rows(self, prefix: bytes, start: bytes = b"", cut: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Return the current rows of one prefix, from the suffix `start` on."""
        if self.is_cold:
            self.page_cache.touch(prefix)
        rows = self._rows.get(prefix, ())
        return (self._read(row, cut)[1:] for row in rows[bisect_left(rows, (prefix, start)) :])

    def first_row(self, prefix: bytes, cut: bool = False) -> tuple[bytes, bytes] | None:
        """Return the first row of one prefix, or None."""
        if self.is_cold:
            self.page_cache.touch(prefix)
        rows = self._rows.get(prefix)
        return None if rows is None else self._read(rows[0], cut)[1:]

    def get_many(self, prefixes: list[bytes], suffix: bytes) -> list[bytes | None]:
        """Return the value of the row with this suffix for each prefix."""
        return [MemoryStateStore.get(self, each, suffix) for each in prefixes]

    def first_heads(self, prefixes: list[bytes]) -> list[bytes]:
        """Return the head of each prefix's first row."""
        for prefix in prefixes if self.is_cold else ():
            self.page_cache.touch(prefix)
        return [b"" if rows is None else row_head(rows[0][1:]) for rows in map(self._rows.get, prefixes)]

    def first_rows(self, start: bytes, end: bytes, reverse: bool = False, cut: bool = False) -> Iterator[DurableRow]:
        """Yield the first row of each prefix in [start, end), descending if `reverse`."""
        mutation_count = self._mutation_count
        for prefix in self._prefixes.irange(start, end, (True, False), reverse):
            if self.is_cold:
                self.page_cache.touch(prefix)
            yield self._read(self._rows[prefix][0], cut)
            assert mutation_count == self._mutation_count, "rows changed during a scan"

    def scan(self, start: bytes, end: bytes, cut: bool = False) -> Iterator[DurableRow]:
        """Yield the rows with start <= prefix < end."""
        mutation_count = self._mutation_count
        for prefix in self._prefixes.irange(start, end, (True, False)):
            if self.is_cold:
                self.page_cache.touch(prefix)
            for row in self._rows[prefix]:
                yield self._read(row, cut)
                assert mutation_count == self._mutation_count, "rows changed during a scan"

    def span_contents(self, first: bytes, last: bytes) -> Any:
        """Return the rows of a span as one value, for comparison with another store."""
        return list(map(self._rows.__getitem__, self._prefixes.irange(first, last, (True, False))))

    def block_bounds(self, start: bytes, end: bytes, limit: int) -> list[bytes]:
        """Return the full key of every few rows of a span."""
        rows = (row for prefix in self._prefixes.irange(start, end, (True, False)) for row in self._rows[prefix])
        return [prefix + suffix for prefix, suffix, _ in islice(rows, 0, limit * ROWS_PER_BLOCK, ROWS_PER_BLOCK)]

    def segment_sizes(self, start: bytes, end: bytes, limit: int) -> list[tuple[bytes, int]]:
        """Return the full key and the size of each row of a span, as if it were a segment."""
        first = max(self._prefixes.bisect_left(start) - 1, 0)  # The start may lie among the rows of a key.
        prefixes = self._prefixes.islice(first, self._prefixes.bisect_left(end))
        rows = ((prefix + suffix, value) for each in prefixes for prefix, suffix, value in self._rows[each])
        return list(islice(((key, len(key) + len(value)) for key, value in rows if key >= start), limit))

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row, as part of the batch that the next `commit_batch` ends."""
        self._mutation_count += 1
        row = prefix, suffix, value
        if put_row(self._rows, row):
            self._prefixes.add(prefix)
        self._unsealed_rows.append(row)

    def put_many(self, prefixes: list[bytes], suffix: bytes, values: Sequence[bytes | None]) -> None:
        """Write one row with the same suffix for each prefix."""
        for prefix, value in zip(prefixes, values, strict=True):
            if value is None:
                MemoryStateStore.delete(self, prefix, suffix)
            else:
                MemoryStateStore.put(self, prefix, suffix, value)  # A subclass adds its own bulk write.

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        """Remove one row, as part of the batch that the next `commit_batch` ends."""
        self._mutation_count += 1
        if delete_row(self._rows, prefix, suffix):
            self._prefixes.remove(prefix)
        self._unsealed_rows.append((prefix, suffix, None))

    def note_empty(self, start: bytes, end: bytes) -> None:
        """Check that a span has no rows."""
        assert not self.span_contents(start, end), "a span that was noted as empty has rows"

    # -- Batches, snapshots and crashes ------------------------------------------------------------------------------

    def replica_states(self) -> dict[int, tuple[int, bytes]]:
        """Return group -> (durable applied index, replica state), for use at startup."""
        return dict(sorted(self._disk.replica_states.items()))

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | Callable[[], bytes] | None) -> None:
        """End the current atomic batch of writes, which advances the group's applied index to `index`."""
        if callable(replica_state):
            encode, replica_state = replica_state, replica_state()
            self._deferred_states[group_id] = encode, replica_state
        elif replica_state is not None:
            self._deferred_states.pop(group_id, None)
        self._seal_batch(group_id, index, replica_state)

    def _seal_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        rows, self._unsealed_rows = self._unsealed_rows, []
        self._unflushed_rows += len(rows)
        self._memtable.append(SimWriteBatch(group_id, index, replica_state, rows))
        if len(self._memtable) == 1:
            if self._memtable_flush_seconds:
                self._schedule(self._memtable_flush_seconds, partial(self._on_flush_due, self._memtable))
            else:
                self._on_flush_due(self._memtable)

    def flush(self) -> None:
        """Flush the memtable, unless it is empty."""
        while self._deferred_states:  # The real store may encode them as late as this.
            group_id, (encode, encoded) = self._deferred_states.popitem()
            assert encode() == encoded, f"the state of group {group_id} has changed outside a batch"
        if self._memtable:
            batches, self._memtable, self._flush_due = self._memtable, [], False
            self._enqueue_commit(batches)

    def load(self) -> float:
        """Return the number of rows that are not yet durable, as a fraction of the limit."""
        return self._unflushed_rows / self._rows_max

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Export the durable rows of a span. `SnapshotExported` follows, and is empty if the disk is full."""
        if not self._disk.free_bytes:
            self._schedule(self._latency(), lambda: SnapshotExported(export_id, 0, b"", ()))
            return
        index, replica_state = self._disk.replica_states.get(group_id, (0, b""))
        try:
            self._disk.check_rows(start, end)
        except DiskError as error:
            self._fail(error)
            return
        durable = self._disk.rows
        rows = tuple(
            chain(*[durable[prefix] for prefix in sorted(prefix for prefix in durable if start <= prefix < end)])
        )
        step = max(ROWS_PER_CHUNK, len(rows) // CHUNKS_MAX + 1)
        chunks = [encode(rows[offset : offset + step]) for offset in range(0, len(rows), step)]
        self._schedule(self._latency(), lambda: SnapshotExported(export_id, index, replica_state, chunks))

    def restore(
        self,
        group_id: int,
        index: int,
        replica_state: bytes,
        start: bytes,
        end: bytes,
        chunks: Sequence[bytes],
        tombstones: Sequence[tuple[int, bytes]] = (),
    ) -> None:
        """Replace a span with a snapshot, and set the replica state and `tombstones`, in one commit.

        `SnapshotRestored` follows.
        """
        assert not self._unsealed_rows, "commit_batch must be called before a restore"
        rows = [row for chunk in chunks for row in _read_chunk(chunk)]
        self._replace_span((start, end), rows)
        self.flush()
        self._enqueue_commit(
            [SimWriteBatch(group_id, index, replica_state, rows, (start, end), tombstones, SnapshotRestored(group_id))]
        )

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """Clear the span, if there is one, and replace the replica state with a tombstone, in one commit."""
        assert not self._unsealed_rows, "commit_batch must be called before a removal"
        if span is not None:
            self._replace_span(span, [])
        self.flush()
        event = StateFlushed(((group_id, TOMBSTONE_INDEX),))
        self._enqueue_commit([SimWriteBatch(group_id, 0, tombstone, clear_span=span, event=event)])

    def digest(self, group_id: int, index: int, start: bytes, end: bytes) -> None:
        """Compute the digest that the real state store would. `DigestComputed` follows."""
        event = self._compute_digest(group_id, index, start, end)
        self._schedule(self._latency(), lambda: event)

    def _compute_digest(self, group_id: int, index: int, first: bytes, last: bytes) -> DigestComputed:
        rows = [
            (prefix + suffix, encode_row(prefix + suffix, len(suffix), value))
            for prefix, suffix, value in chain(*MemoryStateStore.span_contents(self, first, last))
        ]
        return DigestComputed(group_id, index, tuple(compute_digest(rows, "")))

    def verify(self, start: bytes, end: bytes, segments: int) -> tuple[bytes, int]:
        """Verify the durable rows of a whole span at once."""
        try:
            self._disk.check_rows(start, end)
        except CorruptionError as error:
            self._fail(error)
            raise
        return end, sum(len(rows) for prefix, rows in self._disk.rows.items() if start <= prefix < end)

    def mark_diverged(self, group_id: int, replica_id: int) -> None:
        """Record on the disk that a replica differs from its majority. `DiskFailed` follows."""
        self._disk.diverged.add((group_id, replica_id))
        self._fail(CorruptionError(f"the rows of group {group_id} differ from those of its other replicas"))

    def discard_corrupt_files(self) -> None:
        """Do nothing, because a simulated repair keeps no old file."""

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """Lose all unflushed batches, except the first `pick_survivors(count)` of the `count` being committed."""
        batches = self._pending_commits[0] if self._pending_commits else []
        for batch in batches[: pick_survivors(len(batches))]:
            self._make_durable(batch)
        self._pending_commits.clear()
        self._memtable = []

    def _fail(self, error: DiskError) -> None:
        """Stop the node, because corruption was detected while it was running."""
        self.failed = True
        self._schedule(self._latency(), lambda: DiskFailed(str(error)))

    # -- Internals ---------------------------------------------------------------------------------------------------

    def _replace_span(self, span: tuple[bytes, bytes], rows: list[DurableRow]) -> None:
        self._mutation_count += 1
        for prefix in self._prefixes.irange(*span, (True, False)):
            del self._rows[prefix]
        self._rows.update((prefix, tuple(prefix_rows)) for prefix, prefix_rows in groupby(sorted(rows), _row_prefix))
        self._prefixes = SortedList(self._rows)

    def _on_flush_due(self, memtable: list[SimWriteBatch]) -> None:
        if memtable is self._memtable:
            self._flush_due = True
            if not self._pending_commits:
                self.flush()

    def _enqueue_commit(self, batches: list[SimWriteBatch]) -> None:
        self._pending_commits.append(batches)
        if len(self._pending_commits) == 1:
            self._schedule(self._latency(), self._finish_commit)

    def _finish_commit(self) -> Any:
        if self._disk.failing_operation == "commit":
            # The commit stays pending and blocks later ones, because no write after an error can be trusted.
            self.failed = True
            return DiskFailed("cannot write the state store: simulated commit error")
        if not self._disk.free_bytes:
            self._schedule(DISK_FULL_RETRY_SECONDS, self._finish_commit)
            return None
        event = self._commit(self._pending_commits.popleft())
        if self._pending_commits:
            self._schedule(self._latency(), self._finish_commit)
        elif self._flush_due:
            self.flush()
        return event

    def _commit(self, batches: list[SimWriteBatch]) -> Any:
        """Make the batches durable, and return the event that reports it."""
        for batch in batches:
            self._make_durable(batch)
        return batches[-1].event or StateFlushed(tuple({batch.group_id: batch.index for batch in batches}.items()))

    def _make_durable(self, batch: SimWriteBatch) -> None:
        disk = self._disk
        if batch.clear_span is not None:
            disk.clear(*batch.clear_span)
        for row in batch.rows:
            disk.put(*row)
        if batch.event is None:
            self._unflushed_rows -= len(batch.rows)
        for group, tombstone in batch.tombstones:
            disk.replica_states[group] = (0, tombstone)
        replica_state = (
            disk.replica_states.get(batch.group_id, (0, b""))[1] if batch.replica_state is None else batch.replica_state
        )
        disk.replica_states[batch.group_id] = (batch.index, replica_state)
