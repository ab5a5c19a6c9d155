"""The applied rows of a simulated node: two layers, the applied one in memory and the durable one on a `Disk`.

Owns `MemoryState`, which behaves as node/state.py does: batches become durable whole and in order, some
simulated time later; what is not durable is lost, or not, when the node crashes. Does not own time: whoever runs a node
passes `later`. Read next: argosy/testing/world.py.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from itertools import chain, groupby
from operator import itemgetter
from typing import Any

from sortedcontainers import SortedList

from argosy.testing.disk import Delay, Disk, Kept, Later, delete_row, place_of, put_row
from node.codec import Value, encode, reader
from node.config import OVERLAY_ROWS_MAX, SPACE_RETRY_SECONDS
from node.errors import DiskError
from node.ports import Dumped, Failed, Flushed, Restored
from node.space import Space

BATCHES_PER_COMMIT_MAX = 64
ROWS_PER_CHUNK = 16  # few, so that snapshots have several
HEADS_END = b"\xff" * 8  # after every head

Row = tuple[bytes, bytes, bytes | None]  # head, tail, value; None deletes
_head, _behind_head = itemgetter(0), itemgetter(1, 2)
_read_chunk = reader(tuple[Kept, ...])


class Batch(Value):
    """One atomic change of the durable part: `clear` first, then rows, then marks."""

    group: int
    index: int | None = None
    mark: bytes | None = None
    rows: Sequence[Row] = ()
    clear: tuple[bytes, bytes] | None = None
    gone: Sequence[tuple[int, bytes]] = ()
    event: Any = None


class MemoryState:
    """`StatePort` on a `Disk`, starting from what the disk holds.

    1. A row put is seen at once; it is durable when the batch that `seal` made of it is.
    2. Nobody changes rows while a scan of them is under way (asserted when the scan goes on).
    3. `space`, where there is one, says how much room there is (node/space.py).
    """

    def __init__(self, disk: Disk, later: Later, delay: Delay, rows_max: int = OVERLAY_ROWS_MAX) -> None:
        self.space: Space | None = None
        self._disk = disk
        self._later = later
        self._delay = delay
        self._rows_max = rows_max
        disk.check_rows(b"", HEADS_END)
        self._rows = dict(disk.rows)
        self._heads: Any = SortedList(self._rows)
        self._open: list[Row] = []
        self._waiting: deque[Batch] = deque()
        self._flushing: list[Batch] = []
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
        self._enqueue(Batch(group, index, mark, rows))

    def flush(self) -> None:
        """Nothing waits here for more to come."""

    def load(self) -> float:
        """How many times `rows_max` is not durable yet."""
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
        self._enqueue(Batch(group, index, mark, rows, (first, last), gone, Restored(group)))

    def forget(self, group: int, tombstone: bytes, span: tuple[bytes, bytes] | None) -> None:
        """In one commit: clear the span, if one is given, and set the group's mark to a tombstone."""
        assert not self._open, "rows were put and not sealed before a removal"
        if span is not None:
            self._replace(span, [])
        self._enqueue(Batch(group, 0, tombstone, clear=span))

    def crash(self, survive: Callable[[int], int]) -> None:
        """Lose what is not durable, but for the first `survive(count)` of the `count` batches on their way."""
        for batch in self._flushing[: survive(len(self._flushing))]:
            self._make_durable(batch)
        self._flushing = []
        self._waiting.clear()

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

    def _enqueue(self, batch: Batch) -> None:
        self._waiting.append(batch)
        if not self._flushing:
            self._begin()

    def _begin(self) -> None:
        """Begin a commit of several batches; one with an event of its own goes alone, the event is the answer."""
        waiting, flushing = self._waiting, self._flushing
        flushing.append(waiting.popleft())
        while (
            waiting
            and flushing[0].event is None
            and waiting[0].event is None
            and len(flushing) < BATCHES_PER_COMMIT_MAX
        ):
            flushing.append(waiting.popleft())
        self._later(self._delay(), self._finish)

    def _finish(self) -> Any:
        if self._disk.broken == "commit":
            self.failed = True  # `_flushing` stays, so that no other commit begins (traps 23)
            return Failed("the state cannot be written: an error on commit")
        if not self._disk.room:
            self._later(SPACE_RETRY_SECONDS, self._finish)
            return None
        marks: dict[int, int] = {}
        batches, self._flushing = self._flushing, []
        for batch in batches:
            self._make_durable(batch)
            if batch.event is None and batch.index is not None:
                marks[batch.group] = batch.index
        if self._waiting:
            self._begin()
        return batches[-1].event or Flushed(tuple(marks.items()))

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
        if batch.index is not None:
            mark = disk.marks.get(batch.group, (0, b""))[1] if batch.mark is None else batch.mark
            disk.marks[batch.group] = (batch.index, mark)
