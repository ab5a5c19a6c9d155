"""The applied rows of a simulated node: two layers, the applied one in memory and the durable one on a `Disk`.

Owns `MemoryState`, which behaves as node/state.py does: batches gather in a generation, and become durable whole
and in order, some simulated time later; what is not durable is lost, or not, when the node crashes. Does not own time:
whoever runs a node passes `later`. Read next: argosy/testing/world.py.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import chain, groupby
from operator import itemgetter
from typing import Any

from sortedcontainers import SortedList

from argosy.testing.disk import Delay, Disk, Kept, Later, delete_row, place_of, put_row
from node.codec import Value, encode, reader
from node.config import OVERLAY_ROWS_MAX, SPACE_RETRY_SECONDS
from node.digests import digest_of
from node.errors import CorruptionError, DiskError
from node.layout import pack
from node.ports import Digested, Dumped, Failed, Flushed, Restored
from node.space import Space

ROWS_PER_CHUNK = 16  # few, so that snapshots have several
HEADS_END = b"\xff" * 8  # after every head

Row = tuple[bytes, bytes, bytes | None]  # head, tail, value; None deletes
_head, _behind_head = itemgetter(0), itemgetter(1, 2)
_read_chunk = reader(tuple[Kept, ...])


class Batch(Value):
    """One atomic change of the durable part: `clear` first, then rows, then marks."""

    group: int
    index: int
    mark: bytes | None
    rows: Sequence[Row] = ()
    clear: tuple[bytes, bytes] | None = None
    gone: Sequence[tuple[int, bytes]] = ()
    event: Any = None


class MemoryState:
    """`StatePort` on a `Disk`, starting from what the disk holds.

    1. A row put is seen at once; it is durable when the batch that `seal` made of it is.
    2. Nobody changes rows while a scan of them is under way (asserted when the scan goes on).
    3. `space`, where there is one, says how much room there is (node/space.py).
    4. A generation is one commit. The newest, `_gathered`, ends by `flush`, or when it is `gather_seconds` old and no
       commit is under way. The first of `_commits` is under way.
    """

    def __init__(self, disk: Disk, later: Later, delay: Delay, gather_seconds: float = 0.0) -> None:
        self.space: Space | None = None
        self._disk = disk
        self._later = later
        self._delay = delay
        self._gather_seconds = gather_seconds
        self._rows_max = OVERLAY_ROWS_MAX
        disk.check_rows(b"", HEADS_END)
        self._rows = dict(disk.rows)
        self._heads: Any = SortedList(self._rows)
        self._open: list[Row] = []
        self._gathered: list[Batch] = []
        self._is_ripe = False
        self._commits: deque[list[Batch]] = deque()
        self._not_durable = 0
        self._changes = 0
        self.failed = False

    # -- View ------------------------------------------------------------------------------------------------------

    def get(self, head: bytes, tail: bytes) -> bytes | None:
        """The value of one row, or None."""
        rows = self._rows.get(head, ())
        first, behind = place_of(rows, head, tail)
        return rows[first][2] if first < behind else None

    def rows(self, head: bytes, start: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
        """The rows of one head from a tail on, as they are now."""
        rows = self._rows.get(head, ())
        return map(_behind_head, rows[bisect_left(rows, (head, start)) :] if start else rows)

    def first(self, head: bytes) -> tuple[bytes, bytes] | None:
        """The first row of one head, or None."""
        rows = self._rows.get(head)
        return None if rows is None else rows[0][1:]

    def scan(self, first: bytes, last: bytes, reverse: bool = False) -> Iterator[Kept]:
        """The rows of the heads first <= head < last; heads descend if `reverse`, tails always ascend."""
        changes = self._changes
        for head in self._heads.irange(first, last, (True, False), reverse):
            for row in self._rows[head]:
                yield row
                assert changes == self._changes, "rows changed while a scan of them was under way"

    def held(self, first: bytes, last: bytes) -> Any:
        """The rows that `scan` gives, in one value: equal to another state's if that has the same ones."""
        return list(map(self._rows.__getitem__, self._heads.irange(first, last, (True, False))))

    def put(self, head: bytes, tail: bytes, value: bytes) -> None:
        """Write one row; it belongs to the batch that the next `seal` closes."""
        self._changes += 1
        row = head, tail, value
        if put_row(self._rows, row):
            self._heads.add(head)
        self._open.append(row)

    def delete(self, head: bytes, tail: bytes) -> None:
        """Remove one row, in the batch that the next `seal` closes."""
        self._changes += 1
        if delete_row(self._rows, head, tail):
            self._heads.remove(head)
        self._open.append((head, tail, None))

    # -- StatePort -------------------------------------------------------------------------------------------------

    def marks(self) -> dict[int, tuple[int, bytes]]:
        """At start: group -> (durable applied index, mark)."""
        return dict(sorted(self._disk.marks.items()))

    def seal(self, group: int, index: int, mark: bytes | None) -> None:
        """What was put since the last seal is one atomic batch that brings the group to `index`."""
        rows, self._open = self._open, []
        self._not_durable += len(rows)
        self._gathered.append(Batch(group, index, mark, rows))
        if len(self._gathered) == 1:
            if self._gather_seconds:
                self._later(self._gather_seconds, partial(self._ripen, self._gathered))
            else:
                self._ripen(self._gathered)

    def flush(self) -> None:
        """End the newest generation, if there is anything in it."""
        if self._gathered:
            batches, self._gathered, self._is_ripe = self._gathered, [], False
            self._enqueue(batches)

    def load(self) -> float:
        """How many times `_rows_max` is not durable yet."""
        return self._not_durable / self._rows_max

    def dump(self, ticket: int, group: int, first: bytes, last: bytes) -> None:
        """Copy a span as it is durable at this moment; `Dumped` follows, with nothing if there is no room for it."""
        if not self._disk.room:
            self._later(self._delay(), lambda: Dumped(ticket, 0, b"", ()))
            return
        index, mark = self._disk.marks.get(group, (0, b""))
        try:
            self._disk.check_rows(first, last)
        except DiskError as error:
            self._fail(error)
            return
        found = self._disk.rows
        rows = tuple(chain(*[found[head] for head in sorted(head for head in found if first <= head < last)]))
        chunks = [encode(rows[at : at + ROWS_PER_CHUNK]) for at in range(0, len(rows), ROWS_PER_CHUNK)]
        self._later(self._delay(), lambda: Dumped(ticket, index, mark, chunks))

    def restore(
        self,
        group: int,
        index: int,
        mark: bytes,
        first: bytes,
        last: bytes,
        chunks: Sequence[bytes],
        gone: Sequence[tuple[int, bytes]] = (),
    ) -> None:
        """In one commit: clear the span, take the rows, set the mark and tombstones of `gone`; `Restored` follows."""
        assert not self._open, "rows were put and not sealed before a restore"
        rows = [row for chunk in chunks for row in _read_chunk(chunk)]
        self._replace((first, last), rows)
        self.flush()
        self._enqueue([Batch(group, index, mark, rows, (first, last), gone, Restored(group))])

    def forget(self, group: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """In one commit: clear the span, if one is given, and set the group's mark to a tombstone."""
        assert not self._open, "rows were put and not sealed before a removal"
        if span is not None:
            self._replace(span, [])
        self.flush()
        self._enqueue([Batch(group, 0, tombstone, clear=span)])

    def digest(self, group: int, index: int, first: bytes, last: bytes) -> None:
        """Compute the digest that the real state store would; `Digested` follows."""
        event = self._digested(group, index, first, last)
        self._later(self._delay(), lambda: event)

    def _digested(self, group: int, index: int, first: bytes, last: bytes) -> Digested:
        rows = [(head + tail, pack(head + tail, len(tail), value)) for head, tail, value in self.scan(first, last)]
        return Digested(group, index, tuple(digest_of(rows, "")))

    def verify(self, first: bytes, last: bytes, segments: int) -> tuple[bytes, int]:
        """Verify the durable rows of a whole span at once."""
        try:
            self._disk.check_rows(first, last)
        except CorruptionError as error:
            self._fail(error)
            raise
        return last, sum(len(rows) for head, rows in self._disk.rows.items() if first <= head < last)

    def condemn(self, group: int, replica: int) -> None:
        """Note on the disk that a replica differs from its majority; `Failed` follows."""
        self._disk.diverged.add((group, replica))
        self._fail(CorruptionError(f"the rows of group {group} differ from those of its other replicas"))

    def discard_corrupt_files(self) -> None:
        """Do nothing, because a simulated repair keeps no old file."""

    def crash(self, survive: Callable[[int], int]) -> None:
        """Lose what is not durable, but for the first `survive(count)` of the `count` batches on their way."""
        batches = self._commits[0] if self._commits else []
        for batch in batches[: survive(len(batches))]:
            self._make_durable(batch)
        self._commits.clear()
        self._gathered = []

    def _fail(self, error: DiskError) -> None:
        """What is found torn while the node runs ends it."""
        self.failed = True
        self._later(self._delay(), lambda: Failed(str(error)))

    # -- inside ----------------------------------------------------------------------------------------------------

    def _replace(self, span: tuple[bytes, bytes], rows: list[Kept]) -> None:
        self._changes += 1
        for head in self._heads.irange(*span, (True, False)):
            del self._rows[head]
        self._rows.update((head, tuple(same)) for head, same in groupby(sorted(rows), _head))
        self._heads = SortedList(self._rows)

    def _ripen(self, generation: list[Batch]) -> None:
        if generation is self._gathered:
            self._is_ripe = True
            if not self._commits:
                self.flush()

    def _enqueue(self, batches: list[Batch]) -> None:
        self._commits.append(batches)
        if len(self._commits) == 1:
            self._later(self._delay(), self._finish)

    def _finish(self) -> Any:
        if self._disk.broken == "commit":
            self.failed = True  # it stays under way, so that no other commit begins (traps 23)
            return Failed("the state cannot be written: an error on commit")
        if not self._disk.room:
            self._later(SPACE_RETRY_SECONDS, self._finish)
            return None
        event = self._commit(self._commits.popleft())
        if self._commits:
            self._later(self._delay(), self._finish)
        elif self._is_ripe:
            self.flush()
        return event

    def _commit(self, batches: list[Batch]) -> Any:
        """Make them durable; the event that tells it."""
        for batch in batches:
            self._make_durable(batch)
        return batches[-1].event or Flushed(tuple({batch.group: batch.index for batch in batches}.items()))

    def _make_durable(self, batch: Batch) -> None:
        disk = self._disk
        if batch.clear is not None:
            disk.clear(*batch.clear)
        for row in batch.rows:
            if row[2] is None:
                delete_row(disk.rows, row[0], row[1])
            else:
                put_row(disk.rows, row)  # type: ignore[arg-type]  # it has a value
        if batch.event is None:
            self._not_durable -= len(batch.rows)
        for group, tombstone in batch.gone:
            disk.marks[group] = (0, tombstone)
        mark = disk.marks.get(batch.group, (0, b""))[1] if batch.mark is None else batch.mark
        disk.marks[batch.group] = (batch.index, mark)
