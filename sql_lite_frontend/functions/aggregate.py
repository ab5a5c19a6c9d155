"""The aggregate functions.

An accumulator holds the state of one aggregate for one group. It receives values in batches, with NULLs already
removed.
"""

import math
import operator
from collections.abc import Callable, Sequence
from decimal import Decimal
from fractions import Fraction
from functools import partial, reduce

from argosy.sql.base import json_text
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN, canonical_float
from argosy.sql.base.interval import Interval, add_intervals, scale
from argosy.sql.base.rows import Value
from argosy.sql.base.values import DECIMAL_CONTEXT, ZERO, check_integer, check_real, normalize_numeric
from argosy.sql.functions.accumulators import ArrayCollector, Collector, ordered
from argosy.sql.functions.accumulators import Count as Count
from argosy.sql.functions.arithmetic import decimal_quotient
from argosy.sql.functions.library.json_values import assemble
from argosy.sql.functions.registry import Aggregate, by_name
from argosy.sql.functions.statistics import PERCENTILES, REGRESSIONS, Regression, median, mode
lazy from argosy.sql.functions.limits import check_length, check_text_length


class Sum(Count):
    """SUM, which is NULL for no input. The REAL values of a batch are added exactly and rounded once."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Value]) -> None:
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

    def result(self) -> Value:
        """Return the sum. Raises 22003 on overflow."""
        return check_integer(self.total) if type(self.total) is int else self.total


class Average(Sum):
    """AVG. The average of INTEGER or REAL values is a REAL."""

    def __init__(self) -> None:
        super().__init__()
        self._count = 0

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        self._count += len(values)
        super().update(values)

    def result(self) -> Value:
        """Return the average, or None if there were no values."""
        if self.total is None:
            return None
        if type(self.total) is Decimal:
            return normalize_numeric(decimal_quotient(self.total, self._count))
        if type(self.total) is Interval:
            return scale(self.total.parts, Fraction(1, self._count))
        return canonical_float(self.total / self._count)


class Total(Sum):
    """SQLite's TOTAL: a sum that is always a REAL, and 0.0 for no input."""

    def result(self) -> Value:
        """Return the sum."""
        return check_real(float(self.total or 0))


class WideSum(Count):
    """The sum of bigint values, which is a NUMERIC."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            self.total = sum(values, self.total or 0)

    def result(self) -> Value:
        """Return the sum, or None if there were no values."""
        return None if self.total is None else Decimal(self.total)


class Bitwise(Count):
    """BIT_AND, BIT_OR and BIT_XOR."""

    def __init__(self, combine: Callable[[int, int], int]) -> None:
        self.total = None
        self._combine = combine

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            self.total = reduce(self._combine, values if self.total is None else [self.total, *values])


class Min(Count):
    """MIN, which also serves as BOOL_AND."""

    def __init__(self) -> None:
        self.total = None

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            batch_min = min(values)
            self.total = batch_min if self.total is None else min(self.total, batch_min)


class Max(Min):
    """MAX, which also serves as BOOL_OR."""

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            batch_max = max(values)
            self.total = batch_max if self.total is None else max(self.total, batch_max)


class DistinctAggregate(Count):
    """A wrapper that passes each distinct value to another accumulator once."""

    holds_values = False  # `seen` is accounted for instead.

    def __init__(self, inner: Count) -> None:
        self._inner = inner
        self.seen: dict[Value, None] = {}

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        seen = self.seen
        unseen = [value for value in dict.fromkeys(values) if value not in seen]
        seen.update(dict.fromkeys(unseen))
        self._inner.update(unseen)

    def result(self) -> Value:
        """Return the value of the wrapped aggregate."""
        return self._inner.result()


class StringAgg(Count):
    """GROUP_CONCAT and STRING_AGG, which concatenate values in input order."""

    holds_values = True

    def __init__(self, separator: str) -> None:
        self._parts: list[str] = []
        self._length = -len(separator)
        self._separator = separator

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values. Raises 22003 if the text gets too long."""
        if values:
            self._length += sum(map(len, values)) + len(values) * len(self._separator)
            check_length(self._length)
            self._parts.append(self._separator.join(values))

    def result(self) -> Value:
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

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        for value in map(float, values):
            self.total += 1
            delta = value - self._mean
            self._mean += delta / self.total
            self._sum_squares += delta * (value - self._mean)

    def result(self) -> Value:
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


def _json(name: str, result: str, style: str, brackets: str) -> Aggregate:
    """Return the entry of a JSON aggregate. sql_lite_frontend/functions/library/json_values.py defines the styles."""
    combiner, arguments = ("json_element", "anyelement") if brackets == "[]" else ("json_member", "any any")
    postgres, make = "" if style == "sqlite" else f"{arguments} -> {result}", partial(_json_collector, style, brackets)
    return Aggregate(name, f"anyelement -> {result}", make, postgres=postgres, combiner=combiner)


def _spread(names: str, population: bool, stddev: bool) -> Aggregate:
    postgres = "int2/int4/int8/numeric -> numeric, float4/float8 -> float8"
    return Aggregate(names, _TO_REAL, partial(Variance, population, stddev), postgres=postgres)


def _bitwise(name: str, combine: Callable[[int, int], int]) -> Aggregate:
    make = partial(Bitwise, combine)
    return Aggregate(name, "int8 -> int8", make, postgres="int2/int4/int8 -> same", pushdown=(name,))


WIDE_SUM = "wide sum"  # the name in a plan of a sum of INTEGER values that is a NUMERIC
_TO_REAL, _TO_SAME = "int8/exact/numeric/float8 -> float8", "anyelement -> same"
FUNCTIONS = (
    Aggregate("count", "any -> int8", Count, pushdown=("count",)),
    Aggregate(
        "sum", "int8/exact/numeric/float8/interval -> same", Sum, pushdown=("sum",),
        postgres="int2/int4 -> int8, int8 -> numeric, numeric/float4/float8/interval -> same",
    ),
    Aggregate(
        "avg", "int8/float8 -> float8, exact/numeric/interval -> same", Average, pushdown=("sum", "count"),
        postgres="int2/int4/int8/numeric -> numeric, float4/float8 -> float8, interval -> same",
    ),
    Aggregate("total", _TO_REAL, Total, postgres="", pushdown=("sum",)),
    Aggregate("min", _TO_SAME, Min, pushdown=("min",)),
    Aggregate("max", _TO_SAME, Max, pushdown=("max",)),
    Aggregate("any_value", _TO_SAME, Min),
    Aggregate("bool_and every", "bool -> bool", Min, pushdown=("min",)),
    Aggregate("bool_or", "bool -> bool", Max, pushdown=("max",)),
    _bitwise("bit_and", operator.and_),
    _bitwise("bit_or", operator.or_),
    _bitwise("bit_xor", operator.xor),
    Aggregate("group_concat", "any -> text", StringAgg, postgres="", has_separator=True),
    Aggregate(
        "string_agg", "any -> text", StringAgg, postgres="text text -> text, bytea bytea -> bytea", has_separator=True
    ),
    _spread("stddev stddev_samp", False, True),
    _spread("stddev_pop", True, True),
    _spread("variance var_samp", False, False),
    _spread("var_pop", True, False),
    Aggregate("median", _TO_REAL, median, postgres=""),
    *(
        Aggregate(name, _TO_REAL, partial(Regression, each), postgres="float8 float8 -> float8", combiner="pair")
        for name, each in REGRESSIONS.items()
    ),
    Aggregate("mode", _TO_SAME, mode, within_group=True),
    Aggregate(
        "percentile_cont", _TO_REAL, partial(Collector, PERCENTILES["percentile_cont"]), within_group=True,
        postgres="float8 float8/interval -> same",
    ),
    Aggregate(
        "percentile_disc", _TO_SAME, partial(Collector, PERCENTILES["percentile_disc"]), within_group=True,
        postgres="float8 anyelement -> same",
    ),
    _json("json_agg", "json", "json", "[]"),
    _json("jsonb_agg", "jsonb", "jsonb", "[]"),
    _json("json_group_array", "json", "sqlite", "[]"),
    _json("json_object_agg", "json", "json", "{}"),
    _json("jsonb_object_agg", "jsonb", "jsonb", "{}"),
    _json("json_group_object", "json", "sqlite", "{}"),
    Aggregate("array_agg", "", partial(ArrayCollector, False), postgres="anyelement -> anyarray"),
)  # fmt: skip
AGGREGATES = by_name(FUNCTIONS, Dialect.ARGOSY)
POSTGRES_AGGREGATES = by_name(FUNCTIONS, Dialect.POSTGRES)
# Plans also name PostgreSQL's `array_agg` of arrays, and its sum of bigint values.
PLANNED_AGGREGATES = by_name(FUNCTIONS) | {
    "array_stack": Aggregate("", "", partial(ArrayCollector, True)),
    WIDE_SUM: Aggregate("", "", WideSum, pushdown=("sum",)),
}


def accumulator_factory(
    name: str,
    distinct: bool,
    separator: str | None,
    order: Sequence[tuple[bool, bool]] = (),
    accumulator: Callable[[], Count] | None = None,
    distinct_keys: bool = False,
) -> Callable[[], Count]:
    """Return a function that creates the state of an aggregate for one group.

    A string aggregate without a constant `separator` takes pairs of a value and its separator. With `order`, the input
    also has sort keys, as `ordered` describes. `accumulator` replaces the one that `name` stands for.
    """
    plain: Callable[..., Count] = accumulator or PLANNED_AGGREGATES[name].make
    if accumulator is None and PLANNED_AGGREGATES[name].has_separator:
        plain = partial(Collector, _join_with_separators) if separator is None else partial(plain, separator)
    make: Callable[[], Count] = (lambda: DistinctAggregate(plain())) if distinct else plain
    return partial(ordered, make, order, distinct_keys) if order else make
