"""Reading the applied rows of a node: the overlay above, the disk's rows below.

Owns `Reading`, the reading half of `View`, and its one read transaction. Does not own writing, nor when rows move
from above to below (node/state.py). Iterators are used up within the step that made them. Read next: node/state.py.
"""

from collections.abc import Iterator
from itertools import chain, islice
from pathlib import Path
from typing import Any, Final
from zlib import crc32

from mypy_extensions import mypyc_attr

from node.btree import KEYS_END
from node.errors import CorruptionError, DiskError
from node.layout import INTACT, UNREADABLE, Layout, corrupt, unpack, wrong_checksum
from node.overlay import TAIL_END, Overlay
from node.spans import Span, SpanSet
from node.suspicion import suspect
from node.verify import Verifier

_ABSENT: Any = object()
WALKED_ROWS = 8  # of one head that a descending scan steps over; where there are more, it goes on by a seek
LARGE_ROW_BYTES: Final = 4 << 10  # A larger row is checked as a neighbour only once per read transaction.
LARGE_ROWS_MAX: Final = 4096
LANDINGS_MAX: Final = 32_768  # about 5 MiB with short keys
DAMAGE: Final = (CorruptionError, *UNREADABLE)
EVERYTHING: Final = (b"", KEYS_END)


@mypyc_attr(allow_interpreted_subclasses=True, weakrefs=True)
class Reading(Overlay):
    """An overlay over a disk.

    1. A read looks at the generations from the newest to the oldest, then at the disk; a deletion shadows.
    2. There is one read transaction, begun by the first read and given up at each commit of the writer (traps 25).
    3. No answer comes from a segment (node/digests.py) that has not been verified since the start. Damage that
       happened while the node was stopped is therefore never served, not even as a missing row.
    4. Every read checks the rows that it returns, and the two rows on either side of where it landed. If these are
       intact and in order, no altered key can have hidden a row between them.
    5. After the first damage, every read of the disk raises.
    """

    def __init__(self) -> None:
        super().__init__()
        self._path = Path()
        self._layout: Layout | None = None
        self._failed = ""
        self._transaction: Any = None
        self._cursor: Any = None
        self._descriptor = -1  # of the data file
        self._verified = SpanSet()
        self._all_verified = False
        self._verifier: Verifier | None = None  # It keeps branch pages for as long as the read transaction lasts.
        self._large_rows: set[bytes] = set()
        self._landings: dict[bytes, bytes] = {}  # where checked seeks of this read transaction landed, by target
        self.corrupt = False

    def _begin(self) -> Any:
        if self._failed:
            raise DiskError(self._failed)
        assert self._layout is not None, "the state is open"
        self._transaction = self._layout.environment.begin(db=self._layout.rows)
        self._cursor = self._transaction.cursor()
        return self._cursor

    def _renew(self) -> None:
        if self._transaction is not None:
            self._transaction.abort()
            self._transaction = self._cursor = None
            self._large_rows.clear()
            self._landings.clear()
            self._verifier = None

    # -- integrity ------------------------------------------------------------------------------------------------

    def _damaged(self, error: BaseException) -> CorruptionError:
        """Refuse all further reads, have the next start inspect the store, and return the error to raise."""
        found = error if isinstance(error, CorruptionError) else corrupt(self._path, error)
        self.corrupt, self._failed = True, str(found)
        self._renew()
        suspect(self._path)
        return found

    def _verify_segments(self, first: bytes, last: bytes, count: int) -> tuple[bytes, int]:
        """Verify up to `count` segments of a span. Returns the end of the last one, and their rows within the span."""
        if self._transaction is None:
            self._begin()
        end, rows = first, 0
        self._verifier = self._verifier or Verifier(self._path, self._descriptor)
        with self._verifier as verifier:
            for segment in islice(verifier.segments(first), count):
                rows += sum([first <= key < last for key, _ in verifier.verify(segment)])
                self._verified.add(segment.start, segment.end)
                end = segment.end
                if end >= last:
                    break
        self._all_verified = self._verified.around(b"") == EVERYTHING
        if self._all_verified:
            self._verifier = None
        return end, rows

    def _cover(self, first: bytes, last: bytes) -> Span:
        """Verify the keys from `first` through `last` unless that was done. Returns the verified span around them."""
        while not self._all_verified:
            span = self._verified.around(first)
            if span is not None and (span[1] > last or span[1] == KEYS_END):
                return span
            self._verify_segments(first if span is None else span[1], KEYS_END, 1)
        return EVERYTHING

    def _seek(self, cursor: Any, target: bytes) -> bytes | None:
        """Move to the first row at or after `target` and return its key, or None. The row before it is checked."""
        if not self._all_verified:
            self._cover(target, target)
        key: bytes | None = cursor.key() if cursor.set_range(target) else None
        if key is not None and self._landings.get(target) == key:
            return key
        if cursor.last() if key is None else cursor.prev():
            before = cursor.key()
            self._check(cursor, before)
            if before >= target:
                raise corrupt(self._path, f"the rows before the key {target!r} are out of order")
            cursor.next()
        else:
            cursor.first()
        if key is not None and key < target:
            raise corrupt(self._path, f"the rows after the key {target!r} are out of order")
        if key is not None and len(self._landings) < LANDINGS_MAX:
            self._landings[target] = key
        return key

    def _check(self, cursor: Any, key: bytes) -> None:
        """Check the row under a cursor, whose value is not needed."""
        if key not in self._large_rows:
            stored = cursor.value()
            if crc32(stored, crc32(key)) != INTACT:
                raise wrong_checksum(self._path, key)
            if len(stored) > LARGE_ROW_BYTES and len(self._large_rows) < LARGE_ROWS_MAX:
                self._large_rows.add(key)

    # -- reads ----------------------------------------------------------------------------------------------------

    def get(self, head: bytes, tail: bytes) -> bytes | None:
        """The value of one row, or None."""
        key = head + tail
        for layer in self._layers:
            found = layer.rows.get(key, _ABSENT)
            if found is not _ABSENT:
                value: bytes | None = found
                return value
        try:
            cursor = self._cursor or self._begin()
            landed = self._seek(cursor, key)
            if landed == key:
                return unpack(key, cursor.value(), self._path)
            if landed is not None:
                self._check(cursor, landed)
            return None
        except DAMAGE as error:
            raise self._damaged(error) from None

    def rows(self, head: bytes, start: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
        """(tail, value) of every row of this head whose tail is at or after `start`, tails ascending."""
        newest = self._newest
        if head in newest.tails:
            bound = newest.below.get(head)
            if bound is not None and start < bound:
                return self._above(head, start, bound)
            return self.over(head, start, self._disk_rows(head, start))
        if len(self._layers) > 1 and any(head in layer.tails for layer in self._layers):
            found = self.over(head, start, self._disk_rows(head, start))
            first = next(found, None)
        else:
            first = self._disk_row(head, start)
            found = self._disk_rest(head, first[0]) if first is not None else iter(())
        if not start:
            self._met = (head, TAIL_END if first is None else first[0])
        return iter(()) if first is None else chain((first,), found)

    def first(self, head: bytes) -> tuple[bytes, bytes] | None:
        """The first row of this head, or None."""
        for layer in self._layers:
            tails = layer.tails.get(head)
            if tails is None:
                continue
            tail = tails if isinstance(tails, bytes) else tails[-1]
            value = layer.rows[head + tail]
            if value is None or tail >= layer.below.get(head, b""):
                return next(self.rows(head), None)
            found: tuple[bytes, bytes] | None = (tail, value)
            break
        else:
            found = self._disk_row(head, b"")
        self._met = (head, TAIL_END if found is None else found[0])
        return found

    def _above(self, head: bytes, start: bytes, bound: bytes) -> Iterator[tuple[bytes, bytes]]:
        """The rows of a head from `start` on, below whose newest generation nothing lies before the tail `bound`."""
        for tail, value in self._newest.chain(head, start):
            if tail >= bound:
                break
            if value is not None:
                yield tail, value
        if bound is not TAIL_END:
            yield from self.over(head, bound, self._disk_rows(head, bound))

    def _disk_row(self, head: bytes, start: bytes) -> tuple[bytes, bytes] | None:
        """The first row of a head on disk whose tail is at or after `start`: most callers want no more."""
        try:
            cursor = self._cursor or self._begin()
            key = self._seek(cursor, head + start)
            if not self._all_verified:
                self._cover(head + start, min(key or KEYS_END, head + TAIL_END))
            if key is None:
                return None
            if key.startswith(head):
                return key[len(head) :], unpack(key, cursor.value(), self._path)
            self._check(cursor, key)
            return None
        except DAMAGE as error:
            raise self._damaged(error) from None

    def _disk_rest(self, head: bytes, tail: bytes) -> Iterator[tuple[bytes, bytes]]:
        """The rows that follow the one with this tail."""
        for _, following, value in self._disk_up(head + tail + b"\x00", head + TAIL_END):
            yield following, value

    def _disk_rows(self, head: bytes, start: bytes) -> Iterator[tuple[bytes, bytes]]:
        first = self._disk_row(head, start)
        if first is not None:
            yield first
            yield from self._disk_rest(head, first[0])

    def scan(self, first: bytes, last: bytes, reverse: bool = False) -> Iterator[tuple[bytes, bytes, bytes]]:
        """(head, tail, value) with first <= head < last; heads descend if `reverse`, tails always ascend."""
        return self._scan_down(first, last) if reverse else self._scan_up(first, last)

    def _scan_up(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
        disk = self._disk_up(first, last)
        row = next(disk, None)
        for head in self.heads(first, last):
            while row is not None and row[0] < head:
                yield row
                row = next(disk, None)
            below: Iterator[tuple[bytes, bytes]] = iter(())
            if row is not None and row[0] == head:
                below = self._disk_rows(head, b"")
            for tail, value in self.over(head, b"", below):
                yield head, tail, value
            while row is not None and row[0] == head:
                row = next(disk, None)
        if row is not None:
            yield row
            yield from disk

    def _disk_up(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
        try:
            if self._transaction is None:
                self._begin()
            cursor = self._transaction.cursor()
            if self._seek(cursor, first) is not None:
                bound = min(last, self._cover(first, first)[1])
                for key, stored in cursor.iternext():
                    value = unpack(key, stored, self._path)
                    if key >= bound:
                        bound = min(last, self._cover(first, min(key, last))[1])
                        if key >= last:
                            return
                    size = len(key) - stored[0]
                    yield key[:size], key[size:], value
            self._cover(first, last)
        except DAMAGE as error:
            raise self._damaged(error) from None

    def _scan_down(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
        disk = self._disk_down(first, last)
        found = next(disk, None)
        for head in self.heads_down(first, last):
            while found is not None and found[0] > head:
                yield from ((found[0], tail, value) for tail, value in found[1])
                found = next(disk, None)
            below: Iterator[tuple[bytes, bytes]] = iter(())
            if found is not None and found[0] == head:
                below = found[1]
                found = next(disk, None)
            for tail, value in self.over(head, b"", below):
                yield head, tail, value
        while found is not None:
            yield from ((found[0], tail, value) for tail, value in found[1])
            found = next(disk, None)

    def _disk_down(self, first: bytes, last: bytes) -> Iterator[tuple[bytes, Iterator[tuple[bytes, bytes]]]]:
        """(head, its rows with tails ascending), heads descending."""
        try:
            if self._transaction is None:
                self._begin()
            cursor = self._transaction.cursor()
            following = self._seek(cursor, last)
            if following is not None:
                self._check(cursor, following)
            head: bytes | None = None
            rows: list[tuple[bytes, bytes]] = []
            covered = self._cover(last, last)[0]
            for key, stored in cursor.iterprev() if (cursor.last() if following is None else cursor.prev()) else ():
                value = unpack(key, stored, self._path)
                if key < covered:
                    covered = self._cover(max(key, first), last)[0]
                size = len(key) - stored[0]
                this = key[:size]
                if this != head:
                    if head is not None:
                        yield head, reversed(rows)
                    head, rows = this, []
                    if this < first:
                        return
                if len(rows) == WALKED_ROWS:
                    yield this, self._disk_rows(this, b"")
                    self._seek(cursor, this)  # the next one is what stands before its first row
                    head = None
                    continue
                rows.append((key[size:], value))
            self._cover(first, last)
            if head is not None:
                yield head, reversed(rows)
        except DAMAGE as error:
            raise self._damaged(error) from None
