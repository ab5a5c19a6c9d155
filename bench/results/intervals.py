"""The confidence intervals of a rate, and of the ratio between two rates that were measured in the same rounds."""

from collections.abc import Sequence
from math import inf, sqrt
from statistics import mean, stdev
from typing import Final, NamedTuple

NARROW_FRACTION: Final = 0.1  # A ratio is reliable if its margin is at most this part of it.
# The two-sided 95% quantiles of Student's t, by degrees of freedom. A missing number takes the next lower one's.
_QUANTILES: Final = {1: 12.71, 2: 4.30, 3: 3.18, 4: 2.78, 5: 2.57, 6: 2.45, 7: 2.36, 9: 2.26, 14: 2.14, 29: 2.05}


class Interval(NamedTuple):
    """A ratio, and half the width of its 95% confidence interval. That is infinite after a single round."""

    ratio: float
    margin: float

    @property
    def is_narrow(self) -> bool:
        """Whether the ratio is reliable."""
        return self.margin <= NARROW_FRACTION * self.ratio

    def __str__(self) -> str:
        return f"{self.ratio:.2f}" if self.margin == inf else f"{self.ratio:.2f} ± {self.margin:.2f}"


def mean_margin(values: Sequence[float]) -> float:
    """Return half the width of the 95% confidence interval of the mean. It is infinite for a single value."""
    count = len(values)
    if count == 1:
        return inf
    return _QUANTILES[max(degrees for degrees in _QUANTILES if degrees < count)] * stdev(values) / sqrt(count)


def ratio_interval(over: Sequence[float], under: Sequence[float]) -> Interval:
    """Return the ratio of the means. A change of speed that affects both sides of a round does not widen it."""
    ratio = mean(over) / mean(under)
    residuals = [one - ratio * other for one, other in zip(over, under, strict=True)]
    return Interval(ratio, mean_margin(residuals) / mean(under))
