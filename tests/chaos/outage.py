"""The computation of outages from the successful operations of probes.

A probe is a caller that repeats one kind of uncontended operation: writes to one range, reads of one range, or
transactions over two ranges. Every client process runs every probe. The outage of a fault is the longest time in which
some probe of a running client completed no operation. No fault cuts a client off from a majority of running nodes,
except for a blackout, whose outage is counted from the moment when the nodes are started again.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from dataclasses import dataclass, field
from math import inf


@dataclass
class Probe:
    """The completion times of one probe's successful operations, in ascending order, and its client's lifetime."""

    name: str
    started: float
    stopped: float = inf
    successes: list[float] = field(default_factory=list)


@dataclass(frozen=True, order=True)
class Outage:
    seconds: float
    began: float
    probe: str


def longest_outage(probes: Iterable[Probe], start: float, end: float) -> Outage:
    """Return the longest gap between `start` and `end` in which a running probe had no success."""
    longest = Outage(0.0, start, "")
    for probe in probes:
        first, last = max(start, probe.started), min(end, probe.stopped)
        if first >= last:
            continue
        inside = probe.successes[bisect_left(probe.successes, first) : bisect_right(probe.successes, last)]
        for before, after in zip([first, *inside], [*inside, last], strict=True):
            longest = max(longest, Outage(after - before, before, probe.name))
    return longest


def stalled(probes: Iterable[Probe], since: float) -> list[str]:
    """Return the names of the running probes that have had no success after `since`."""
    return [probe.name for probe in probes if probe.stopped == inf and max(probe.successes[-1:], default=-inf) <= since]
