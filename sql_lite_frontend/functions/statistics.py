"""Aggregates over pairs of numbers, and those that need all values in order."""

import math
from collections import Counter
from collections.abc import Callable

from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.values import check_real
from argosy.sql.functions.accumulators import Collector, Count


class Regression(Count):
    """A statistic of pairs (y, x), from their means and the sums of the products of their deviations."""

    def __init__(self, statistic: Callable[["Regression"], float]) -> None:
        super().__init__()
        self._statistic = statistic
        self.mean_x = self.mean_y = self.xx = self.yy = self.xy = 0.0

    def update(self, values: list[Value]) -> None:
        """Add a batch of pairs."""
        for pair in values:
            y, x = map(float, pair)
            self.total += 1
            delta_x, delta_y = x - self.mean_x, y - self.mean_y
            self.mean_x += delta_x / self.total
            self.mean_y += delta_y / self.total
            self.xx += delta_x * (x - self.mean_x)
            self.yy += delta_y * (y - self.mean_y)
            self.xy += delta_x * (y - self.mean_y)

    def result(self) -> Value:
        """Return the statistic, or None if it is undefined."""
        try:
            return check_real(self._statistic(self)) if self.total else None
        except ZeroDivisionError:
            return None


REGRESSIONS: dict[str, Callable[[Regression], float]] = {
    "corr": lambda sums: sums.xy / math.sqrt(sums.xx * sums.yy),
    "covar_pop": lambda sums: sums.xy / sums.total,
    "covar_samp": lambda sums: sums.xy / (sums.total - 1),
    "regr_avgx": lambda sums: sums.mean_x,
    "regr_avgy": lambda sums: sums.mean_y,
    "regr_sxx": lambda sums: sums.xx,
    "regr_sxy": lambda sums: sums.xy,
    "regr_syy": lambda sums: sums.yy,
    "regr_slope": lambda sums: sums.xy / sums.xx,
    "regr_intercept": lambda sums: sums.mean_y - sums.mean_x * sums.xy / sums.xx,
    "regr_r2": lambda sums: sums.xy / sums.xx * sums.xy / sums.yy if sums.yy else sums.xx / sums.xx,
}


def _fraction(pairs: list[tuple[Value, float]]) -> float:
    fraction = pairs[0][1]
    if not 0 <= fraction <= 1:
        raise SqlError("22003", f"the percentile {fraction} is not between 0 and 1")
    return fraction


def _interpolate(values: list[Value], fraction: float) -> float:
    position = fraction * (len(values) - 1)
    low, high = float(values[math.floor(position)]), float(values[math.ceil(position)])
    return check_real(low + (high - low) * (position % 1))


def _discrete(pairs: list[tuple[Value, float]]) -> Value:
    return pairs[max(math.ceil(_fraction(pairs) * len(pairs)) - 1, 0)][0]


# The percentiles receive sorted pairs of a value and the fraction, and `mode` receives sorted values.
PERCENTILES: dict[str, Callable[[list[Value]], Value]] = {
    "percentile_cont": lambda pairs: _interpolate([each for each, _ in pairs], _fraction(pairs)),
    "percentile_disc": _discrete,
}


def mode() -> Count:
    """Return an accumulator for MODE."""
    return Collector(lambda values: Counter(values).most_common(1)[0][0])


def median() -> Count:
    """Return an accumulator for MEDIAN."""
    return Collector(_median)


def _median(values: list[Value]) -> float:
    values.sort()  # A window asks after each row, and then only the new values are out of order.
    return _interpolate(values, 0.5)
