"""The base class of accumulators, and those that keep their input until the end."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from argosy.sql.base.arrays import ELEMENTS_MAX, accumulate, too_many_elements


class Count:
    """COUNT of rows or of non-NULL values. It is also the base class of the other accumulators.

    `holds_values` is true if the accumulator's memory grows with its input.
    """

    holds_values = False

    def __init__(self) -> None:
        self.total: Any = 0

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        self.total += len(values)

    def result(self) -> Any:
        """Return the value of the aggregate."""
        return self.total


class Collector(Count):
    """An aggregate that is a function of the list of all values. Its value for no input is `empty`."""

    holds_values = True

    def __init__(self, finish: Callable[[list[Any]], Any], empty: Any = None) -> None:
        self.total = []
        self._finish, self._empty = finish, empty

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        self.total += values

    def result(self) -> Any:
        """Return the value of the aggregate."""
        return self._finish(self.total) if self.total else self._empty


class ArrayCollector(Collector):
    """ARRAY_AGG. Each value arrives in a tuple, so that it can be NULL."""

    def __init__(self, are_arrays: bool) -> None:
        super().__init__(lambda rows: accumulate([value for (value,) in rows], are_arrays))

    def update(self, values: list[Any]) -> None:
        """Add a batch of values. Raises 54000 if there are too many for an array."""
        super().update(values)
        if len(self.total) > ELEMENTS_MAX:
            raise too_many_elements()


def with_sort_keys(value: Any, *keys: Any) -> tuple[Any, ...] | None:
    """Return the input of an ordered aggregate for one row, or None if the aggregate skips the row."""
    return None if value is None else (value, *keys)


def _sort_key(position: int, nulls_high: bool, row: tuple[Any, ...]) -> tuple[bool, Any]:
    return (row[position] is None) is nulls_high, row[position]


def ordered(make: Callable[[], Any], order: Sequence[tuple[bool, bool]]) -> Collector:
    """Return an accumulator that sorts the results of `with_sort_keys` and then passes their values to `make()`.

    `order` holds, for each key, whether it is descending and whether NULL comes first.
    """

    def finish(rows: list[Any]) -> Any:
        for position, (descending, nulls_first) in reversed(list(enumerate(order, 1))):
            rows = sorted(rows, key=partial(_sort_key, position, descending == nulls_first), reverse=descending)
        inner = make()
        inner.update([row[0] for row in rows])
        return inner.result()

    return Collector(finish, make().result())
