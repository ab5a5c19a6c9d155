"""The share of a column's rows that have a value, or lie in a range."""

from bisect import bisect_left
from itertools import takewhile
from operator import eq

from argosy.sql.base.rows import Value
from argosy.sql.storage.statistics.model import ColumnStatistics

UNSAMPLED_SHARE = 0.001  # A sample can miss so many rows, although its common values seem to be all.
PLACE_BYTES = 6  # the bytes of a string that count for its place between two others


def equal_share(column: ColumnStatistics, value: Value) -> float:
    """Return the share of rows that equal `value`."""
    if value is None:
        return 0.0
    return column.common.get(value) or _uncommon_share(column) / max(1.0, column.distinct - len(column.common))


def range_share(column: ColumnStatistics, low: Value, high: Value, has_low: bool, has_high: bool) -> float:
    """Return the share of rows between two bounds, of which None is open. The flags say whether each is inclusive."""
    common = sum(
        [
            share
            for value, share in column.common.items()
            if (low is None or low < value or (has_low and low == value))
            and (high is None or value < high or (has_high and value == high))
        ]
    )
    if len(column.histogram) < 2:
        return common + _uncommon_share(column) / 2
    start = 0.0 if low is None else _rank(column.histogram, low)
    end = 1.0 if high is None else _rank(column.histogram, high)
    # A range beyond the histogram may hold the rows that were added since the sample was taken.
    least = UNSAMPLED_SHARE if start == 1 or end == 0 else 1 / column.distinct
    return common + _uncommon_share(column) * max(end - start, least)


def _uncommon_share(column: ColumnStatistics) -> float:
    return max(UNSAMPLED_SHARE, 1 - column.null_share - sum(column.common.values()))


def _rank(bounds: tuple[Value, ...], value: Value) -> float:
    """Return the fraction of a histogram that lies below `value`."""
    position = bisect_left(bounds, value)
    if position in (0, len(bounds)):
        return position / len(bounds)
    return (position - 1 + _place(bounds[position - 1], value, bounds[position])) / (len(bounds) - 1)


def _place(low: Value, value: Value, high: Value) -> float:
    """Return where `value` lies between two others, from 0 to 1. Without a distance, it is taken to be the middle."""
    if isinstance(value, str):
        low, value, high = (each.encode(errors="replace") for each in (low, value, high))
    if isinstance(value, bytes):
        start = sum(takewhile(bool, map(eq, low, high)))  # the length of the common prefix
        parts = (each[start : start + PLACE_BYTES].ljust(PLACE_BYTES, b"\0") for each in (low, value, high))
        low, value, high = map(int.from_bytes, parts)
    try:
        place = float((value - low) / (high - low))
    except TypeError, ValueError, ArithmeticError:
        return 0.5
    return place if 0 <= place <= 1 else 0.5
