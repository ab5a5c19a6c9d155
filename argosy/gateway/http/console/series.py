"""The cluster's throughput and latency over the last minutes, from the differences between its nodes' counters."""

from collections import deque
from collections.abc import Sequence
from typing import Final

from argosy.runtime.monitoring.messages import BUCKET_SECONDS, NodeMetricsResponse

HISTORY_SECONDS: Final = 300.0
READ_KINDS: Final = ("get", "scan", "versioned_read", "follower_read")
WRITE_KINDS: Final = ("put", "commit")

# The wall time; reads, writes and aborts per second; and the median and 99th percentile in seconds, if there are any.
Point = tuple[float, float, float, float, float | None, float | None]


class RequestSeries:
    """The points of the charts. Each interval has at most one reply from each node."""

    def __init__(self) -> None:
        self.points: deque[Point] = deque()
        self._previous: dict[int, NodeMetricsResponse] = {}
        self._rates: dict[int, list[float]] = {}  # the rates and bucket counts of each node in this interval

    def add(self, node: int, reply: NodeMetricsResponse) -> None:
        """Add a node's counters. The first reply of an incarnation only sets their starting point."""
        previous, self._previous[node] = self._previous.get(node), reply
        if previous is not None and previous.incarnation == reply.incarnation and previous.now < reply.now:
            pairs = zip(_totals(previous), _totals(reply), strict=True)
            self._rates[node] = [(after - before) / (reply.now - previous.now) for before, after in pairs]

    def end_interval(self, now: float) -> dict[int, float]:
        """Add the interval's point, and return each node's reads and writes per second."""
        rates, self._rates = self._rates, {}
        if rates:
            reads, writes, aborts, *buckets = map(sum, zip(*rates.values(), strict=True))
            latencies = quantile(buckets, 0.5), quantile(buckets, 0.99)
            self.points.append((round(now, 2), round(reads, 1), round(writes, 1), round(aborts, 1), *latencies))
        while self.points and self.points[0][0] < now - HISTORY_SECONDS:
            self.points.popleft()
        return {node: each[0] + each[1] for node, each in rates.items()}


def _totals(reply: NodeMetricsResponse) -> list[int]:
    """Return the successful reads and writes, the aborts, and the latency buckets of reads and writes together."""
    succeeded = {kind: count for kind, outcome, count in reply.requests if outcome == "ok"}
    reads, writes = (sum(succeeded[kind] for kind in kinds) for kinds in (READ_KINDS, WRITE_KINDS))
    buckets = zip(*(reply.latencies[kind][0] for kind in (*READ_KINDS, *WRITE_KINDS)), strict=True)
    return [reads, writes, sum(reply.aborts.values()), *map(sum, buckets)]


def quantile(buckets: Sequence[float], fraction: float) -> float | None:
    """Estimate a quantile by interpolating within its bucket. Returns None for an empty histogram."""
    rank = sum(buckets) * fraction
    if not rank:
        return None
    for count, lower, upper in zip(buckets, (0, *BUCKET_SECONDS), BUCKET_SECONDS, strict=False):
        if rank <= count:
            return round(lower + (upper - lower) * rank / count, 6)
        rank -= count
    return BUCKET_SECONDS[-1]
