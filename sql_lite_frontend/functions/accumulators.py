"""The base class of accumulators, and those that keep their input until the end."""

from collections.abc import Callable, Sequence
from heapq import merge
from itertools import groupby
from operator import itemgetter

from argosy.sql.base.arrays import ELEMENTS_MAX, accumulate, too_many_elements
from argosy.sql.base.limits import SORT_RUN_ROWS
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value


class Count:
    """COUNT of rows or of non-NULL values. It is also the base class of the other accumulators.

    `holds_values` is true if the accumulator's memory grows with its input.
    """

    holds_values = False

    def __init__(self) -> None:
        self.total: Value = 0

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        self.total += len(values)

    def result(self) -> Value:
        """Return the value of the aggregate."""
        return self.total


class Collector(Count):
    """An aggregate that is a function of the list of all values. Its value for no input is `empty`."""

    holds_values = True

    def __init__(self, finish: Callable[[list[Value]], Value], empty: Value = None) -> None:
        self.total = []
        self._finish, self._empty = finish, empty

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        self.total += values

    def result(self) -> Value:
        """Return the value of the aggregate."""
        return self._finish(self.total) if self.total else self._empty


class ArrayCollector(Collector):
    """ARRAY_AGG. Each value arrives in a tuple, so that it can be NULL."""

    def __init__(self, are_arrays: bool) -> None:
        super().__init__(lambda rows: accumulate([value for (value,) in paced(rows)], are_arrays))

    def update(self, values: list[Value]) -> None:
        """Add a batch of values. Raises 54000 if there are too many for an array."""
        super().update(values)
        if len(self.total) > ELEMENTS_MAX:
            raise too_many_elements()


def with_sort_keys(value: Value, *keys: Value) -> tuple[Value, ...] | None:
    """Return the input of an ordered aggregate for one row, or None if the aggregate skips the row."""
    return None if value is None else (value, *keys)


def _sorted_by(rows: list[Value], position: int, descending: bool, nulls_first: bool) -> list[Value]:
    """Sort rows stably by one column. Many rows are sorted in runs, because no other thread runs during a sort."""
    key, nulls = itemgetter(position), [row for row in paced(rows) if row[position] is None]
    others = [row for row in paced(rows) if row[position] is not None] if nulls else rows
    starts = range(0, len(others), SORT_RUN_ROWS)
    runs = [sorted(others[start : start + SORT_RUN_ROWS], key=key, reverse=descending) for start in paced(starts)]
    others = runs[0] if len(runs) == 1 else list(paced(merge(*runs, key=key, reverse=descending)))
    return nulls + others if nulls_first else others + nulls


def ordered(make: Callable[[], Count], order: Sequence[tuple[bool, bool]], distinct_keys: bool = False) -> Collector:
    """Return an accumulator that sorts the results of `with_sort_keys` and then passes their values to `make()`.

    `order` holds, for each key, whether it is descending and whether NULL comes first. With `distinct_keys`, only
    the first of the values with equal keys is passed on.
    """

    def finish(rows: list[Value]) -> Value:
        for position, (descending, nulls_first) in reversed(list(enumerate(order, 1))):
            rows = _sorted_by(rows, position, descending, nulls_first)
        if distinct_keys:
            rows = [next(equal) for _, equal in paced(groupby(rows, lambda row: row[1:]))]
        inner = make()
        inner.update([row[0] for row in rows])
        return inner.result()

    return Collector(finish, make().result())
