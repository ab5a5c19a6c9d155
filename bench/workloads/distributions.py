"""The key distributions of the Yahoo! Cloud Serving Benchmark: uniform, zipfian and latest.

A distribution returns a record number below `count`, which may grow between calls. The number does not determine the
position of the key, because `bench/workloads/ycsb.py` scatters keys over all ranges.
"""

from collections.abc import Callable
from random import Random

THETA = 0.99  # The skew that YCSB uses.
KeyDistribution = Callable[[int], int]


class Zipfian:
    """A zipfian distribution, after Gray et al., "Quickly generating billion-record synthetic databases".

    Invariant: `_zeta` is the sum of 1 / i ** THETA for i from 1 to `_count`.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._count, self._zeta = 0, 0.0
        self._eta = 0.0

    def __call__(self, count: int) -> int:
        """Return a number below `count`. Smaller numbers are more likely."""
        if count > self._count:
            self._grow(count)
        draw = self._rng.random()
        scaled = draw * self._zeta
        if scaled < 1.0 or count < 2:
            return 0
        if scaled < 1.0 + 0.5**THETA:
            return 1
        return min(count - 1, int(count * (self._eta * draw - self._eta + 1.0) ** (1.0 / (1.0 - THETA))))

    def _grow(self, count: int) -> None:
        self._zeta += sum(1.0 / number**THETA for number in range(self._count + 1, count + 1))
        self._count = count
        first_two = 1.0 + 0.5**THETA
        self._eta = (1.0 - (2.0 / count) ** (1.0 - THETA)) / (1.0 - first_two / self._zeta) if count > 2 else 0.0


def uniform(rng: Random) -> KeyDistribution:
    """Return a distribution in which all records are equally likely."""
    return rng.randrange


def zipfian(rng: Random) -> KeyDistribution:
    """Return a distribution that picks the record of rank r with a probability proportional to 1 / r ** THETA."""
    return Zipfian(rng)


def latest(rng: Random) -> KeyDistribution:
    """Return a zipfian distribution in which the newest record has the first rank."""
    ranks = Zipfian(rng)
    return lambda count: count - 1 - ranks(count)


DISTRIBUTIONS: dict[str, Callable[[Random], KeyDistribution]] = {
    "uniform": uniform,
    "zipfian": zipfian,
    "latest": latest,
}
