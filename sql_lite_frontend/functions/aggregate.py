"""Aggregate functions and their result types.

An accumulator holds the state of one aggregate for one group. It receives values in batches, with NULLs already
removed.
"""

import math
import operator
from collections.abc import Callable, Sequence
from decimal import Decimal
from fractions import Fraction
from functools import partial, reduce
from typing import Any

from argosy.sql.base import json_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN, canonical_float
from argosy.sql.base.interval import Interval, add_intervals, scale
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import DECIMAL_CONTEXT, ZERO, check_integer, check_real, normalize_numeric
from argosy.sql.functions.accumulators import ArrayCollector, Collector, ordered
from argosy.sql.functions.accumulators import Count as Count
from argosy.sql.functions.library.json_values import STYLES, assemble
from argosy.sql.functions.limits import check_length, check_text_length
from argosy.sql.functions.statistics import ORDERED_SET_AGGREGATES, REGRESSIONS, Regression, median


class Sum(Count):
    """SUM, which is NULL for no input. The REAL values of a batch are added exactly and rounded once."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values. Raises 22003 on overflow."""
        if not values:
            return
        if isinstance(values[0], float):
            try:
                self.total = canonical_float(math.fsum((self.total or 0.0, *values)))
            except ValueError:  # The values include both infinities.
                self.total = NAN
            except OverflowError:
                raise SqlError("22003", "sum is out of range for REAL") from None
        elif type(values[0]) is int:
            self.total = sum(values, self.total or 0)
        elif type(values[0]) is Interval:
            self.total = add_intervals(*values, *(() if self.total is None else (self.total,)))
        else:
            self.total = normalize_numeric(
                reduce(DECIMAL_CONTEXT.add, values, ZERO if self.total is None else self.total)
            )

    def result(self) -> Any:
        """Return the sum. Raises 22003 on overflow."""
        return check_integer(self.total) if type(self.total) is int else self.total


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
        if type(self.total) is Interval:
            return scale(self.total.parts, Fraction(1, self._count))
        return canonical_float(self.total / self._count)


class Total(Sum):
    """SQLite's TOTAL: a sum that is always a REAL, and 0.0 for no input."""

    def result(self) -> Any:
        """Return the sum."""
        return check_real(float(self.total or 0))


class Bitwise(Count):
    """BIT_AND, BIT_OR and BIT_XOR."""

    def __init__(self, combine: Callable[[int, int], int]) -> None:
        self.total = None
        self._combine = combine

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            self.total = reduce(self._combine, values if self.total is None else [self.total, *values])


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

    holds_values = False  # `seen` is accounted for instead.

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

    holds_values = True

    def __init__(self, separator: str) -> None:
        self._parts: list[str] = []
        self._length = -len(separator)
        self._separator = separator

    def update(self, values: list[Any]) -> None:
        """Add a batch of non-NULL values. Raises 22003 if the text gets too long."""
        if values:
            self._length += sum(map(len, values)) + len(values) * len(self._separator)
            check_length(self._length)
            self._parts.append(self._separator.join(values))

    def result(self) -> Any:
        """Return the text, or None if there were no values."""
        if len(self._parts) > 1:  # A window asks after each row, and then only the new parts are left to join.
            self._parts = [self._separator.join(self._parts)]
        return self._parts[0] if self._parts else None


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
        if math.isnan(self._sum_squares):  # An input was infinite or NaN.
            return NAN
        variance = check_real(self._sum_squares / count)
        return math.sqrt(variance) if self._stddev else variance


def _join_with_separators(pairs: list[tuple[str, str]]) -> str:
    """Concatenate pairs of a value and the separator that comes before it."""
    return check_text_length(pairs[0][0] + "".join([separator + value for value, separator in pairs[1:]]))


def _json_collector(style: str, brackets: str) -> Count:
    def finish(parts: list[str]) -> str:
        return assemble(style, brackets, *[each or json_text.NULL for each in parts])

    return Collector(finish, brackets if style == "sqlite" else None)


# The style (sql_lite_frontend/functions/library/json_values.py) of each JSON aggregate.
JSON_ARRAY_AGGREGATES = {"json_agg": "json", "jsonb_agg": "jsonb", "json_group_array": "sqlite"}
JSON_OBJECT_AGGREGATES = {"json_object_agg": "json", "jsonb_object_agg": "jsonb", "json_group_object": "sqlite"}
AGGREGATES: dict[str, Callable[..., Count]] = {
    "count": Count,
    "sum": Sum,
    "avg": Average,
    "min": Min,
    "max": Max,
    "any_value": Min,
    "bool_and": Min,
    "bool_or": Max,
    "group_concat": StringAgg,
    "string_agg": StringAgg,
    "stddev": lambda: Variance(False, True),
    "stddev_pop": lambda: Variance(True, True),
    "variance": lambda: Variance(False, False),
    "var_pop": lambda: Variance(True, False),
    "stddev_samp": lambda: Variance(False, True),
    "var_samp": lambda: Variance(False, False),
    "every": Min,
    "total": Total,
    "median": median,
    "bit_and": partial(Bitwise, operator.and_),
    "bit_or": partial(Bitwise, operator.or_),
    "bit_xor": partial(Bitwise, operator.xor),
    **{name: partial(Regression, statistic) for name, statistic in REGRESSIONS.items()},
    **ORDERED_SET_AGGREGATES,
    **{name: partial(_json_collector, style, "[]") for name, style in JSON_ARRAY_AGGREGATES.items()},
    **{name: partial(_json_collector, style, "{}") for name, style in JSON_OBJECT_AGGREGATES.items()},
}
# PostgreSQL's `array_agg` of scalars and of arrays.
ARRAY_AGGREGATES = {"array_agg": partial(ArrayCollector, False), "array_stack": partial(ArrayCollector, True)}
WIDE_SUM = "wide sum"  # the name in a plan of a sum of INTEGER values that is a NUMERIC
STRING_AGGREGATES = ("group_concat", "string_agg")  # aggregates that take a separator


def accumulator_factory(
    name: str,
    distinct: bool,
    separator: str | None,
    order: Sequence[tuple[bool, bool]] = (),
    accumulator: Callable[[], Count] | None = None,
) -> Callable[[], Any]:
    """Return a function that creates the state of an aggregate for one group.

    A string aggregate without a constant `separator` takes pairs of a value and its separator. With `order`, the input
    also has sort keys, as `ordered` describes. `accumulator` replaces the one that `name` stands for.
    """
    plain: Callable[..., Any] = accumulator or ARRAY_AGGREGATES.get(name) or AGGREGATES[name]
    if name in STRING_AGGREGATES and accumulator is None:
        plain = partial(Collector, _join_with_separators) if separator is None else partial(plain, separator)
    make: Callable[[], Any] = (lambda: DistinctAggregate(plain())) if distinct else plain
    return partial(ordered, make, order) if order else make


def aggregate_type(name: str, argument: Type) -> Type | None:
    """Return the result type of an aggregate, or None if it does not accept the argument type."""
    if name == "count":
        return Type.INTEGER
    picks_one = name in ("min", "max", "any_value", "mode", "percentile_disc")
    if picks_one or (name in ("sum", "avg") and argument is Type.INTERVAL):
        return argument
    if (style := JSON_ARRAY_AGGREGATES.get(name) or JSON_OBJECT_AGGREGATES.get(name)) is not None:
        return STYLES[style][0]
    if name.startswith("bit_"):
        return Type.INTEGER if argument in (Type.INTEGER, Type.NULL) else None
    if name in STRING_AGGREGATES:
        return Type.TEXT
    if name in ("bool_and", "bool_or", "every"):
        return Type.BOOLEAN if argument in (Type.BOOLEAN, Type.NULL) else None
    if argument not in (*NUMBER_TYPES, Type.NULL):
        return None
    if name == "avg":
        return argument if argument in (Type.EXACT_REAL, Type.NUMERIC) else Type.REAL
    return argument if name == "sum" else Type.REAL
