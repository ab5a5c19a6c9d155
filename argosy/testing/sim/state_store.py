"""The applied rows of a simulated node: two layers, the applied one in memory and the durable one on a `Disk`.

Owns `MemoryState`, which behaves as node/storage/state/store.py does: batches gather in a generation, and become durable whole
and in order, some simulated time later; what is not durable is lost, or not, when the node crashes. Does not own time:
whoever runs a node passes `later`. Read next: argosy/testing/sim/world.py.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, groupby
from operator import itemgetter
from typing import Any

from sortedcontainers import SortedList

from argosy.node.base.codec import FastStruct, encode, typed_decoder
from argosy.node.base.config import DISK_FULL_RETRY_SECONDS, MEMTABLE_ROWS_MAX
from argosy.node.base.errors import CorruptionError, DiskError
from argosy.node.protocol.events import DigestComputed, DiskFailed, SnapshotExported, SnapshotRestored, StateFlushed
from argosy.node.storage.disk.space import DiskSpaceMonitor
from argosy.node.storage.state.digests import compute_digest
from argosy.node.storage.state.format import encode_row
from argosy.testing.sim.disk import DiskLatency, DurableRow, ScheduleEvent, SimDisk, delete_row, find_row_slice, put_row

ROWS_PER_CHUNK = 16  # few, so that snapshots have several
PREFIXES_END = b"\xff" * 8  # after every head

RowMutation = tuple[bytes, bytes, bytes | None]  # head, tail, value; None deletes
_row_prefix, _row_suffix_and_value = itemgetter(0), itemgetter(1, 2)
_read_chunk = typed_decoder(tuple[DurableRow, ...])


class SimWriteBatch(FastStruct):
    """One atomic change of the durable part: `clear` first, then rows, then marks."""

    group_id: int
    index: int
    replica_state: bytes | None
    rows: Sequence[RowMutation] = ()
    clear_span: tuple[bytes, bytes] | None = None
    tombstones: Sequence[tuple[int, bytes]] = ()
    event: Any = None


class MemoryStateStore:
    """`StatePort` on a `Disk`, starting from what the disk holds.

    1. A row put is seen at once; it is durable when the batch that `seal` made of it is.
    2. Nobody changes rows while a scan of them is under way (asserted when the scan goes on).
    3. `space`, where there is one, says how much room there is (node/storage/disk/space.py).
    4. A generation is one commit. The newest, `_gathered`, ends by `flush`, or when it is `gather_seconds` old and no
       commit is under way. The first of `_commits` is under way.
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
        self._memtable: list[SimWriteBatch] = []
        self._flush_due = False
        self._pending_commits: deque[list[SimWriteBatch]] = deque()
        self._unflushed_rows = 0
        self._mutation_count = 0
        self.failed = False

    # -- View ------------------------------------------------------------------------------------------------------

    def get(self, prefix: bytes, suffix: bytes) -> bytes | None:
        """The value of one row, or None."""
        rows = self._rows.get(prefix, ())
        first, end = find_row_slice(rows, prefix, suffix)
        return rows[first][2] if first < end else None

    def rows(self, prefix: bytes, start: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
        """The rows of one head from a tail on, as they are now."""
        rows = self._rows.get(prefix, ())
        return map(_row_suffix_and_value, rows[bisect_left(rows, (prefix, start)) :] if start else rows)

    def first_row(self, prefix: bytes) -> tuple[bytes, bytes] | None:
        """The first row of one head, or None."""
        rows = self._rows.get(prefix)
        return None if rows is None else rows[0][1:]

    def scan(self, start: bytes, end: bytes, reverse: bool = False) -> Iterator[DurableRow]:
        """The rows of the heads first <= head < last; heads descend if `reverse`, tails always ascend."""
        mutation_count = self._mutation_count
        for head in self._prefixes.irange(start, end, (True, False), reverse):
            for row in self._rows[head]:
                yield row
                assert mutation_count == self._mutation_count, "rows changed while a scan of them was under way"

    def span_contents(self, first: bytes, last: bytes) -> Any:
        """The rows that `scan` gives, in one value: equal to another state's if that has the same ones."""
        return list(map(self._rows.__getitem__, self._prefixes.irange(first, last, (True, False))))

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        """Write one row; it belongs to the batch that the next `seal` closes."""
        self._mutation_count += 1
        row = prefix, suffix, value
        if put_row(self._rows, row):
            self._prefixes.add(prefix)
        self._unsealed_rows.append(row)

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        """Remove one row, in the batch that the next `seal` closes."""
        self._mutation_count += 1
        if delete_row(self._rows, prefix, suffix):
            self._prefixes.remove(prefix)
        self._unsealed_rows.append((prefix, suffix, None))

    # -- StatePort -------------------------------------------------------------------------------------------------

    def replica_states(self) -> dict[int, tuple[int, bytes]]:
        """At start: group -> (durable applied index, mark)."""
        return dict(sorted(self._disk.replica_states.items()))

    def commit_batch(self, group_id: int, index: int, replica_state: bytes | None) -> None:
        """What was put since the last seal is one atomic batch that brings the group to `index`."""
        rows, self._unsealed_rows = self._unsealed_rows, []
        self._unflushed_rows += len(rows)
        self._memtable.append(SimWriteBatch(group_id, index, replica_state, rows))
        if len(self._memtable) == 1:
            if self._memtable_flush_seconds:
                self._schedule(self._memtable_flush_seconds, partial(self._on_flush_due, self._memtable))
            else:
                self._on_flush_due(self._memtable)

    def flush(self) -> None:
        """End the newest generation, if there is anything in it."""
        if self._memtable:
            batches, self._memtable, self._flush_due = self._memtable, [], False
            self._enqueue_commit(batches)

    def load(self) -> float:
        """How many times `_rows_max` is not durable yet."""
        return self._unflushed_rows / self._rows_max

    def export_snapshot(self, export_id: int, group_id: int, start: bytes, end: bytes) -> None:
        """Copy a span as it is durable at this moment; `Dumped` follows, with nothing if there is no room for it."""
        if not self._disk.free_bytes:
            self._schedule(self._latency(), lambda: SnapshotExported(export_id, 0, b"", ()))
            return
        index, mark = self._disk.replica_states.get(group_id, (0, b""))
        try:
            self._disk.check_rows(start, end)
        except DiskError as error:
            self._fail(error)
            return
        found = self._disk.rows
        rows = tuple(chain(*[found[head] for head in sorted(head for head in found if start <= head < end)]))
        chunks = [encode(rows[at : at + ROWS_PER_CHUNK]) for at in range(0, len(rows), ROWS_PER_CHUNK)]
        self._schedule(self._latency(), lambda: SnapshotExported(export_id, index, mark, chunks))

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
        """In one commit: clear the span, take the rows, set the mark and tombstones of `gone`; `Restored` follows."""
        assert not self._unsealed_rows, "rows were put and not sealed before a restore"
        rows = [row for chunk in chunks for row in _read_chunk(chunk)]
        self._replace_span((start, end), rows)
        self.flush()
        self._enqueue_commit(
            [SimWriteBatch(group_id, index, replica_state, rows, (start, end), tombstones, SnapshotRestored(group_id))]
        )

    def destroy_group(self, group_id: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """In one commit: clear the span, if one is given, and set the group's mark to a tombstone."""
        assert not self._unsealed_rows, "rows were put and not sealed before a removal"
        if span is not None:
            self._replace_span(span, [])
        self.flush()
        self._enqueue_commit([SimWriteBatch(group_id, 0, tombstone, clear_span=span)])

    def digest(self, group_id: int, index: int, start: bytes, end: bytes) -> None:
        """Compute the digest that the real state store would; `Digested` follows."""
        event = self._compute_digest(group_id, index, start, end)
        self._schedule(self._latency(), lambda: event)

    def _compute_digest(self, group_id: int, index: int, first: bytes, last: bytes) -> DigestComputed:
        rows = [
            (head + tail, encode_row(head + tail, len(tail), value)) for head, tail, value in self.scan(first, last)
        ]
        return DigestComputed(group_id, index, tuple(compute_digest(rows, "")))

    def verify(self, start: bytes, end: bytes, segments: int) -> tuple[bytes, int]:
        """Verify the durable rows of a whole span at once."""
        try:
            self._disk.check_rows(start, end)
        except CorruptionError as error:
            self._fail(error)
            raise
        return end, sum(len(rows) for head, rows in self._disk.rows.items() if start <= head < end)

    def mark_diverged(self, group_id: int, replica_id: int) -> None:
        """Note on the disk that a replica differs from its majority; `Failed` follows."""
        self._disk.diverged.add((group_id, replica_id))
        self._fail(CorruptionError(f"the rows of group {group_id} differ from those of its other replicas"))

    def discard_corrupt_files(self) -> None:
        """Do nothing, because a simulated repair keeps no old file."""

    def crash(self, pick_survivors: Callable[[int], int]) -> None:
        """Lose what is not durable, but for the first `survive(count)` of the `count` batches on their way."""
        batches = self._pending_commits[0] if self._pending_commits else []
        for batch in batches[: pick_survivors(len(batches))]:
            self._make_durable(batch)
        self._pending_commits.clear()
        self._memtable = []

    def _fail(self, error: DiskError) -> None:
        """What is found torn while the node runs ends it."""
        self.failed = True
        self._schedule(self._latency(), lambda: DiskFailed(str(error)))

    # -- inside ----------------------------------------------------------------------------------------------------

    def _replace_span(self, span: tuple[bytes, bytes], rows: list[DurableRow]) -> None:
        self._mutation_count += 1
        for head in self._prefixes.irange(*span, (True, False)):
            del self._rows[head]
        self._rows.update((head, tuple(same)) for head, same in groupby(sorted(rows), _row_prefix))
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
            self.failed = True  # it stays under way, so that no other commit begins (traps 23)
            return DiskFailed("the state cannot be written: an error on commit")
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
        """Make them durable; the event that tells it."""
        for batch in batches:
            self._make_durable(batch)
        return batches[-1].event or StateFlushed(tuple({batch.group_id: batch.index for batch in batches}.items()))

    def _make_durable(self, batch: SimWriteBatch) -> None:
        disk = self._disk
        if batch.clear_span is not None:
            disk.clear(*batch.clear_span)
        for row in batch.rows:
            if row[2] is None:
                delete_row(disk.rows, row[0], row[1])
            else:
                put_row(disk.rows, row)  # type: ignore[arg-type]  # it has a value
        if batch.event is None:
            self._unflushed_rows -= len(batch.rows)
        for group, tombstone in batch.tombstones:
            disk.replica_states[group] = (0, tombstone)
        mark = (
            disk.replica_states.get(batch.group_id, (0, b""))[1] if batch.replica_state is None else batch.replica_state
        )
        disk.replica_states[batch.group_id] = (batch.index, mark)
