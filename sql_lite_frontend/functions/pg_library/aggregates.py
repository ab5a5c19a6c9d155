"""The accumulators of the aggregates whose results are particular to PostgreSQL."""

from collections.abc import Callable
from decimal import Decimal
from fractions import Fraction
from functools import reduce
from math import ceil, floor

from argosy.node.base.decimals import new_context
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import Interval, add_intervals, scale
from argosy.sql.base.rows import Value
from argosy.sql.base.values import NUMERIC_PLACES_MAX, scale_of
from argosy.sql.functions.accumulators import Count
from argosy.sql.functions.library.json_values import assemble
from argosy.sql.functions.limits import check_length, check_text_length
from argosy.sql.functions.pg_library.arithmetic import divide_numeric
from argosy.sql.functions.pg_library.mathematics import round_numeric, working_context
from argosy.sql.functions.statistics import PERCENTILES

FRACTIONS_MAX = 101  # Each one takes a pass over the group.
_EXACT = new_context(prec=5 * NUMERIC_PLACES_MAX)


class ExactAverage(Count):
    """The average of integers or NUMERIC values."""

    def __init__(self) -> None:
        super().__init__()
        self._sum = Decimal()

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        self.total += len(values)
        self._sum = reduce(_EXACT.add, values, self._sum)

    def result(self) -> Value:
        """Return the average, or None if there were no values."""
        return divide_numeric(self._sum, Decimal(self.total)) if self.total else None


class ExactVariance(Count):
    """The variance or the standard deviation of integers or NUMERIC values, from exact sums."""

    def __init__(self, population: bool, stddev: bool) -> None:
        super().__init__()
        self._population, self._stddev = population, stddev
        self._sum = self._squares = Decimal()

    def update(self, values: list[Value]) -> None:
        """Add a batch of non-NULL values."""
        self.total += len(values)
        for each in values:
            self._sum, self._squares = _EXACT.add(self._sum, each), _EXACT.fma(each, each, self._squares)

    def result(self) -> Value:
        """Return the value of the aggregate, or None if there were too few values."""
        divisor = self.total * (self.total - (not self._population))
        if not divisor:
            return None
        spread = _EXACT.subtract(_EXACT.multiply(self._squares, self.total), _EXACT.multiply(self._sum, self._sum))
        variance = divide_numeric(spread, Decimal(divisor)) if spread else Decimal()
        context = working_context(variance.adjusted() // 2 + scale_of(variance))
        return round_numeric(context.sqrt(variance), scale_of(variance)) if self._stddev else variance


def interpolate_intervals(pairs: list[tuple[Interval, float]]) -> Interval:
    """Return `percentile_cont` of sorted pairs of an interval and the fraction."""
    position = PERCENTILES["percentile_cont"]([(index, fraction) for index, (_, fraction) in enumerate(pairs)])
    low, high = pairs[floor(position)][0], pairs[ceil(position)][0]
    distance = add_intervals(high, scale(low.parts, Fraction(-1)))
    return add_intervals(low, scale(distance.parts, Fraction(position % 1)))


def for_each_fraction(percentile: Callable[[list[Value]], Value], pairs: list[tuple[Value, Array]]) -> Array:
    """Return the percentiles of sorted pairs of a value and an array of fractions."""
    if len(pairs[0][1].items) > FRACTIONS_MAX:
        raise SqlError("54000", f"a percentile takes at most {FRACTIONS_MAX} fractions")
    return pairs[0][1].map(lambda fraction: percentile([(value, fraction) for value, _ in pairs]))


def join_bytes(pairs: list[tuple[bytes, bytes]]) -> bytes:
    """Concatenate pairs of a value and the separator that comes before it."""
    check_length(sum(len(value) + len(separator) for value, separator in pairs))
    return pairs[0][0] + b"".join([separator + value for value, separator in pairs[1:]])


def join_members(members: list[str]) -> str:
    """Return the result of `json_object_agg`."""
    return check_text_length("{ " + assemble("json", "{}", *members)[1:-1] + " }")
