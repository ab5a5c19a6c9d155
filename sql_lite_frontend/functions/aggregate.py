"""Aggregate functions and their result types.

An accumulator holds the state of one aggregate for one group. It receives values in batches, with NULLs already
removed.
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
    """COUNT of rows or of non-NULL values. It is also the base class of the other accumulators."""

    def __init__(self) -> None:
        self.total: Any = 0

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        self.total += len(values)

    def result(self) -> Any:
        """Return the value of the aggregate."""
        return self.total


class Sum(Count):
    """SUM, which is NULL for no input. The REAL values of a batch are added exactly and rounded once."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values. Raises 22003 on overflow."""
        if not values:
            return
        if type(values[0]) is float:
            try:
                self.total = math.fsum((self.total or 0.0, *values))
            except OverflowError:
                raise SqlError("22003", "sum is out of range for REAL") from None
        elif type(values[0]) is int:
            self.total = sum(values, self.total or 0)
        else:
            self.total = normalize_numeric(
                reduce(DECIMAL_CONTEXT.add, values, ZERO if self.total is None else self.total)
            )

    def result(self) -> Any:
        """Return the sum. Raises 22003 on overflow."""
        if self.total is None or type(self.total) is Decimal:
            return self.total
        return check_integer(self.total) if type(self.total) is int else check_real(self.total)


class Average(Sum):
    """AVG. The average of INTEGER or REAL values is a REAL."""

    def __init__(self) -> None:
        super().__init__()
        self._count = 0

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        self._count += len(values)
        super().update(values)

    def result(self) -> Any:
        """Return the average, or None if there were no values."""
        if self.total is None:
            return None
        if type(self.total) is Decimal:
            return normalize_numeric(DECIMAL_CONTEXT.divide(self.total, self._count))
        return self.total / self._count


class Min(Count):
    """MIN, which also serves as BOOL_AND."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            batch_min = min(values)
            self.total = batch_min if self.total is None else min(self.total, batch_min)


class Max(Min):
    """MAX, which also serves as BOOL_OR."""

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            batch_max = max(values)
            self.total = batch_max if self.total is None else max(self.total, batch_max)


class DistinctAggregate:
    """A wrapper that passes each distinct value to another accumulator once."""

    def __init__(self, inner: Count) -> None:
        self._inner = inner
        self.seen: dict[Any, None] = {}

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        seen = self.seen
        unseen = [value for value in dict.fromkeys(values) if value not in seen]
        seen.update(dict.fromkeys(unseen))
        self._inner.update(unseen)

    def result(self) -> Any:
        """Return the value of the wrapped aggregate."""
        return self._inner.result()


class StringAgg(Count):
    """GROUP_CONCAT and STRING_AGG, which concatenate values in input order."""

    def __init__(self, separator: str) -> None:
        self.total = None
        self._separator = separator

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            batch_text = self._separator.join(values)
            self.total = check_text_length(
                batch_text if self.total is None else self.total + self._separator + batch_text
            )


class Variance(Count):
    """The sample or population variance or standard deviation, computed with Welford's algorithm."""

    def __init__(self, population: bool, stddev: bool) -> None:
        super().__init__()
        self._population, self._stddev = population, stddev
        self._mean = self._sum_squares = 0.0

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        for value in map(float, values):
            self.total += 1
            delta = value - self._mean
            self._mean += delta / self.total
            self._sum_squares += delta * (value - self._mean)

    def result(self) -> Any:
        """Return the value of the aggregate, or None if there were too few values."""
        count = self.total if self._population else self.total - 1
        if count < 1:
            return None
        variance = check_real(self._sum_squares / count)
        return math.sqrt(variance) if self._stddev else variance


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
STRING_AGGREGATES = ("group_concat", "string_agg")  # aggregates that take a separator


def aggregate_type(name: str, argument: Type) -> Type | None:
    """Return the result type of an aggregate, or None if it does not accept the argument type."""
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
