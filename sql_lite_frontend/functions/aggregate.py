"""Aggregates by name: what they make of a group's values, and of which type that is.

Owns what each does with values, none of which is NULL. Does not own groups (sql_lite_frontend/executor/aggregation.py).
Read next: sql_lite_frontend/executor/aggregation.py.
"""

import math
from collections.abc import Callable
from decimal import Decimal
from functools import reduce
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import DECIMAL_CONTEXT, ZERO, check_integer, check_real, normalize_numeric
from argosy.sql.functions.scalar import check_text_length


class Count:
    """COUNT of values that are not NULL, or of rows."""

    def __init__(self) -> None:
        self.total: Any = 0

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        self.total += len(values)

    def result(self) -> Any:
        """The value of the aggregate."""
        return self.total


class Sum(Count):
    """SUM: NULL of no values. REAL values of a batch are added exactly and rounded once."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL. Raises 22003."""
        if not values:
            return
        if type(values[0]) is float:
            try:
                self.total = math.fsum((self.total or 0.0, *values))
            except OverflowError:
                raise SqlError("22003", "the sum is too large for REAL") from None
        elif type(values[0]) is int:
            self.total = sum(values, self.total or 0)
        else:
            self.total = normalize_numeric(
                reduce(DECIMAL_CONTEXT.add, values, ZERO if self.total is None else self.total)
            )

    def result(self) -> Any:
        """The value of the aggregate. Raises 22003."""
        if self.total is None or type(self.total) is Decimal:
            return self.total
        return check_integer(self.total) if type(self.total) is int else check_real(self.total)


class Average(Sum):
    """AVG: of INTEGER and REAL it is REAL."""

    def __init__(self) -> None:
        super().__init__()
        self._count = 0

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        self._count += len(values)
        super().update(values)

    def result(self) -> Any:
        """The value of the aggregate."""
        if self.total is None:
            return None
        if type(self.total) is Decimal:
            return normalize_numeric(DECIMAL_CONTEXT.divide(self.total, self._count))
        return self.total / self._count


class Min(Count):
    """MIN."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        if values:
            found = min(values)
            self.total = found if self.total is None else min(self.total, found)


class Max(Min):
    """MAX."""

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        if values:
            found = max(values)
            self.total = found if self.total is None else max(self.total, found)


class DistinctAggregate:
    """Any other aggregate, of each value once."""

    def __init__(self, inner: Count) -> None:
        self._inner = inner
        self.seen: dict[Any, None] = {}

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        seen = self.seen
        unseen = [value for value in dict.fromkeys(values) if value not in seen]
        seen.update(dict.fromkeys(unseen))
        self._inner.update(unseen)

    def result(self) -> Any:
        """The value of the aggregate."""
        return self._inner.result()


class StringAgg(Count):
    """GROUP_CONCAT: texts one behind another, in the order in which they come."""

    def __init__(self, separator: str) -> None:
        self.total = None
        self._separator = separator

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        if values:
            some = self._separator.join(values)
            self.total = check_text_length(some if self.total is None else self.total + self._separator + some)


class Variance(Count):
    """VARIANCE, and with `root` STDDEV, of a sample or of all there is (`whole`), by Welford's sums."""

    def __init__(self, population: bool, stddev: bool) -> None:
        super().__init__()
        self._population, self._stddev = population, stddev
        self._mean = self._sum_squares = 0.0

    def update(self, values: list[Any]) -> None:
        """More values, none of them NULL."""
        for value in map(float, values):
            self.total += 1
            delta = value - self._mean
            self._mean += delta / self.total
            self._sum_squares += delta * (value - self._mean)

    def result(self) -> Any:
        """The value of the aggregate; NULL of too few values."""
        count = self.total if self._population else self.total - 1
        if count < 1:
            return None
        found = check_real(self._sum_squares / count)
        return math.sqrt(found) if self._stddev else found


AGGREGATES: dict[str, Callable[..., Count]] = {
    "count": Count,
    "sum": Sum,
    "avg": Average,
    "min": Min,
    "max": Max,
    "bool_and": Min,
    "bool_or": Max,
    "group_concat": StringAgg,
    "string_agg": StringAgg,
    "stddev": lambda: Variance(False, True),
    "stddev_pop": lambda: Variance(True, True),
    "variance": lambda: Variance(False, False),
    "var_pop": lambda: Variance(True, False),
}
STRING_AGGREGATES = ("group_concat", "string_agg")  # they take a separator


def aggregate_type(name: str, argument: Type) -> Type | None:
    """The type of an aggregate of such values; None if there is no such aggregate."""
    if name == "count":
        return Type.INTEGER
    if name in ("min", "max"):
        return argument
    if name in STRING_AGGREGATES:
        return Type.TEXT
    if name in ("bool_and", "bool_or"):
        return Type.BOOLEAN if argument in (Type.BOOLEAN, Type.NULL) else None
    if argument not in (*NUMBER_TYPES, Type.NULL):
        return None
    if name == "avg":
        return argument if argument in (Type.EXACT_REAL, Type.NUMERIC) else Type.REAL
    return argument if name == "sum" else Type.REAL
