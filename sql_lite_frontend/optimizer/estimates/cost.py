"""The cost model. Its unit is the work of reading one short row in a long scan, and of decoding it."""

from math import log2
from typing import NamedTuple

ROUND_TRIP = 50.0  # a request whose reply the statement waits for
SPAN = 13.0  # one of several spans that are read in one round trip
KEY = 3.0  # one of many keys that are read in one round trip
ROW = 1.0
SKIPPED_ROW = 0.6  # a row that a range discards or aggregates, and so does not send
BYTE = 0.002
# A scan without bounds conflicts with every writer of its table, and suffers most if an estimate is too low.
UNBOUNDED_SCAN = 600.0  # Each bound divides this surcharge by three, and an equality removes it.
SYSTEM_ROW = 10.0  # a row that is computed from descriptors
HASH_BUILD = 0.5  # for each row that enters a hash table
HASH_PROBE = 0.2  # for each row that is looked up in one
EVALUATION = 0.1  # a filter or a projection of one row
COMPARISON = 0.02
SUBQUERY_RUN = 15.0  # the start of the operators of a correlated subquery


class Cost(NamedTuple):
    """The work before the first row, and the further work for all rows."""

    first: float = 0.0
    rest: float = 0.0

    @property
    def total(self) -> float:
        """The work for all rows."""
        return self.first + self.rest

    def at(self, share: float) -> float:
        """Return the work for the first `share` of the rows. Plans are compared by this figure."""
        return self.first + self.rest * share

    def plus(self, first: float = 0.0, rest: float = 0.0) -> "Cost":
        """Return the cost with more work."""
        return Cost(self.first + first, self.rest + rest)

    def delayed(self, share: float) -> "Cost":
        """Return the cost if no row appears until `share` of them have been processed."""
        return Cost(self.first + self.rest * share, self.rest * (1 - share))


def sorting(rows: float, runs: float) -> float:
    """Return the work of sorting rows that arrive in so many runs, each of which is sorted by itself."""
    return rows * (EVALUATION + COMPARISON * log2(1 + rows / runs))
