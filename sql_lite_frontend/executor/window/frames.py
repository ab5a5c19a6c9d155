"""The peer groups of a window partition, and the frame of each row.

Neither bound of a frame ever moves backwards from one row to the next, so all frames of a partition take linear time.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import chain, count, islice, repeat

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.expression.nodes import Field
from argosy.sql.functions.windows import Extent, IndexedRows
from argosy.sql.planner import plan


class Partition(Record):
    """The rows of one partition in window order. `positions` locates each field in a row."""

    rows: IndexedRows
    positions: dict[Field, int]
    order: Sequence[plan.SortKey]
    order_key: Callable[[Row], Value]
    params: Sequence[Value]

    def column(self, field: Field) -> Iterator[Value]:
        """Yield the value of `field` in each row."""
        rows, position = self.rows, self.positions[field]
        return (rows[each][position] for each in range(len(rows)))

    def peer_groups(self) -> Iterator[Extent]:
        """Yield the runs of rows that ORDER BY does not distinguish."""
        rows, order_key, start = self.rows, self.order_key, 0
        key = order_key(rows[0])
        for position in range(1, len(rows) if self.order else 0):
            if (following := order_key(rows[position])) != key:
                yield start, position
                start, key = position, following
        yield start, len(rows)

    def peers(self) -> Iterator[Extent]:
        """Yield the peer group of each row."""
        return chain.from_iterable(repeat(group, group[1] - group[0]) for group in self.peer_groups())


def frame_extents(partition: Partition, frame: plan.Frame) -> Iterator[Extent]:
    """Yield the frame of each row, before any exclusion. Raises 22004 or 22013 for an invalid offset."""
    starts, ends = _edges(partition, frame, frame.start, False), _edges(partition, frame, frame.end, True)
    return ((start, max(start, end)) for start, end in zip(starts, ends, strict=True))


def frame_parts(partition: Partition, frame: plan.Frame) -> Iterator[tuple[range, ...]]:
    """Yield the positions in the frame of each row, without those that EXCLUDE removes."""
    extents = frame_extents(partition, frame)
    if not frame.exclude:
        yield from ((range(*each),) for each in extents)
        return
    for position, ((start, end), peers) in enumerate(zip(extents, partition.peers(), strict=True)):
        first, last = (position, position + 1) if frame.exclude == "current row" else peers
        keeps_row = frame.exclude == "ties" and start <= position < end
        yield range(start, min(end, first)), range(position, position + keeps_row), range(max(start, last), end)


def _edges(partition: Partition, frame: plan.Frame, bound: plan.FrameBound, is_end: bool) -> Iterator[int]:
    """Yield the position of one bound of each row's frame."""
    size = len(partition.rows)
    if bound.offset is None and bound.direction:
        return repeat(size if bound.direction > 0 else 0, size)
    if bound.offset is not None and frame.unit == "range":
        return _range_edges(partition, bound, is_end)
    shift = 0 if bound.offset is None else bound.direction * _checked(next(partition.column(bound.offset)))
    if frame.unit == "rows":
        return (min(max(each, 0), size) for each in islice(count(shift + is_end), size))
    return _group_edges(partition, min(max(shift, -size), size) + is_end)


def _checked(offset: int | None) -> int:
    if offset is None or offset < 0:
        raise _offset_error(offset is None)
    return offset


def _offset_error(is_null: bool) -> SqlError:
    if is_null:
        return SqlError("22004", "the offset of a window frame cannot be NULL")
    return SqlError("22013", "the offset of a window frame cannot be negative", hint="swap PRECEDING and FOLLOWING")


def _group_edges(partition: Partition, shift: int) -> Iterator[int]:
    """Yield for each row the start of the peer group that is `shift` groups after its own."""
    starts = chain(repeat(0, -shift), (start for start, _ in partition.peer_groups()), repeat(len(partition.rows)))
    for (start, end), edge in zip(partition.peer_groups(), islice(starts, max(shift, 0), None), strict=False):
        yield from repeat(edge, end - start)


def _range_edges(partition: Partition, bound: plan.FrameBound, is_end: bool) -> Iterator[int]:
    """Yield for each row the first position whose key is beyond the row's bound or, for a start, has reached it."""
    assert bound.offset is not None and bound.key is not None, "a RANGE bound needs its value and its key"
    rows, size, (order,), edge = partition.rows, len(partition.rows), partition.order, 0
    key_at, limit_at = partition.positions[bound.key], partition.positions[bound.offset]
    adds = (bound.direction > 0) is not order.descending
    for position, peers in enumerate(partition.peers()):
        own, limit = rows[position][key_at], rows[position][limit_at]
        if own is None:  # NULL is within any distance of NULL, and of no other value.
            yield peers[is_end]
            continue
        if limit is None or (limit < own if adds else limit > own):
            raise _offset_error(limit is None)
        while edge < size:
            key = rows[edge][key_at]
            if not (
                order.nulls_first if key is None else is_end if key == limit else (key > limit) is order.descending
            ):
                break
            edge += 1
        yield edge
