"""The ranking and value functions of windows. Each yields its result for every row of a partition."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import repeat
from typing import NamedTuple, Protocol

from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.functions.registry import SpecialFunction, by_name

Extent = tuple[int, int]  # the positions from the first up to but excluding the second


class IndexedRows(Protocol):
    """Rows that can be read by position."""

    def __len__(self) -> int: ...

    def __getitem__(self, position: int, /) -> Row: ...


class Partition(Protocol):
    """The rows of one partition in window order."""

    @property
    def rows(self) -> IndexedRows:
        """The rows."""

    def peer_groups(self) -> Iterator[Extent]:
        """Yield the runs of rows that ORDER BY does not distinguish."""

    def peers(self) -> Iterator[Extent]:
        """Yield the peer group of each row."""


class Call(NamedTuple):
    """The position of each argument in a row, and for each row the parts of its frame, which are computed on demand."""

    arguments: tuple[int, ...]
    frames: Iterator[tuple[range, ...]]


@dataclass(frozen=True)
class WindowFunction(SpecialFunction):
    """A function that needs OVER and is no aggregate."""

    compute: Callable[[Partition, Call], Iterator[Value]]


def _row_number(partition: Partition, _: Call) -> Iterator[int]:
    return iter(range(1, len(partition.rows) + 1))


def _rank(partition: Partition, _: Call) -> Iterator[int]:
    return (start + 1 for start, _ in partition.peers())


def _dense_rank(partition: Partition, _: Call) -> Iterator[int]:
    for number, (start, end) in enumerate(partition.peer_groups(), 1):
        yield from repeat(number, end - start)


def _percent_rank(partition: Partition, _: Call) -> Iterator[float]:
    return (start / max(1, len(partition.rows) - 1) for start, _ in partition.peers())


def _cume_dist(partition: Partition, _: Call) -> Iterator[float]:
    return (end / len(partition.rows) for _, end in partition.peers())


def _ntile(partition: Partition, call: Call) -> Iterator[int | None]:
    """Divide the rows into buckets whose sizes differ by at most one, with the larger ones first."""
    buckets, size = partition.rows[0][call.arguments[0]], len(partition.rows)
    if buckets is None:
        yield from repeat(None, size)
        return
    if buckets < 1:
        raise SqlError("22014", f"the argument of ntile must be at least 1 (got {buckets})")
    share, larger = divmod(size, buckets)
    for number in range(min(buckets, size)):
        yield from repeat(number + 1, share + (number < larger))


def _shifted(sign: int, partition: Partition, call: Call) -> Iterator[Value]:
    """Evaluate LAG or LEAD."""
    rows, size = partition.rows, len(partition.rows)
    value_at, offset_at, default_at = call.arguments
    for position in range(size):
        row = rows[position]
        if row[offset_at] is None:
            yield None
        else:
            target = position + sign * row[offset_at]
            yield rows[target][value_at] if 0 <= target < size else row[default_at]


def _last_value(partition: Partition, call: Call) -> Iterator[Value]:
    rows, value_at = partition.rows, call.arguments[0]
    for parts in call.frames:
        yield next((rows[part[-1]][value_at] for part in reversed(parts) if part), None)


def _nth_value(partition: Partition, call: Call) -> Iterator[Value]:
    """Evaluate NTH_VALUE, or FIRST_VALUE, which has no second argument."""
    rows, (value_at, *number_at) = partition.rows, call.arguments
    for position, parts in enumerate(call.frames):
        number = rows[position][number_at[0]] if number_at else 1
        if number is not None and number < 1:
            raise SqlError("22016", f"the second argument of nth_value must be at least 1 (got {number})")
        value = None
        for part in () if number is None else parts:
            if number <= len(part):
                value = rows[part[number - 1]][value_at]
                break
            number -= len(part)
        yield value


FUNCTIONS = (
    WindowFunction("row_number", "-> int8", _row_number),
    WindowFunction("rank", "-> int8", _rank),
    WindowFunction("dense_rank", "-> int8", _dense_rank),
    WindowFunction("percent_rank", "-> float8", _percent_rank),
    WindowFunction("cume_dist", "-> float8", _cume_dist),
    WindowFunction("ntile", "int4 -> int4", _ntile),
    WindowFunction("first_value", "anyelement -> anyelement", _nth_value),
    WindowFunction("last_value", "anyelement -> anyelement", _last_value),
    WindowFunction("lag", "anyelement int4? anyelement? -> anyelement", partial(_shifted, -1)),
    WindowFunction("lead", "anyelement int4? anyelement? -> anyelement", partial(_shifted, 1)),
    WindowFunction("nth_value", "anyelement int4 -> anyelement", _nth_value),
)
WINDOW_FUNCTIONS = by_name(FUNCTIONS)
