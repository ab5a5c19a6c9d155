"""The measured distances between regions, and the best place for the placement driver's leader.

Every write needs a timestamp, so a group without leader preferences gives a worse rank to the nodes whose region is
distant from that of the placement driver's leader. This moves leaders, and no replicas. A node without a `region` label
is never distant. With `balance_load`, nearness yields to load.

Without cluster-wide preferences, that leader in turn follows the demand: the timestamps that each node asks for, and
the requests that clients report for their regions. The leaders that follow it add to the demand in the new region, so
they never cause a move back. A client's request counts twice, to outweigh the demand that it causes at those leaders.
Where a rule sets labels or leaders, it counts half, so that the oracle stays near the leaders that cannot follow.
"""

from collections import Counter
from collections.abc import Mapping
from math import inf

from argosy.node.liveness.delays import MICROSECONDS, Delay
from argosy.ranges.placement.protocol.config import (
    DEMAND_RATE_MIN,
    DEMAND_WINDOW_SECONDS,
    DISTANT_SECONDS,
    LAG_FACTOR,
    NEARER_FRACTION,
)
from argosy.ranges.placement.scheduler.nodes.view import NodeView


class Distances:
    """The distances that one leader of the placement driver has learned, and the region that it should move to.

    A distance is the shortest round trip that any two nodes of the regions have ever measured, so load cannot raise it.
    """

    def __init__(self, now: float) -> None:
        self.window_end = now + DEMAND_WINDOW_SECONDS
        self.better_region = ""
        self._last_choice = ""
        self._regions: dict[int, str] = {}
        self._seconds: dict[tuple[str, str], float] = {}

    def observe(self, nodes: Mapping[int, NodeView]) -> None:
        """Take in the round trips that the nodes have reported."""
        regions = self._regions = {node: view.locality.region for node, view in nodes.items() if view.locality.region}
        for node, region in regions.items():
            self._seconds[region, region] = 0.0
            vitals = nodes[node].vitals
            for peer, delay in vitals.round_trips if vitals else ():
                if peer in regions and _is_credible(delay, nodes[node], nodes[peer]):
                    seconds = min(delay.least_ever / MICROSECONDS, self._seconds.get((region, regions[peer]), inf))
                    self._seconds[region, regions[peer]] = self._seconds[regions[peer], region] = seconds

    def distant_from(self, leader: int) -> frozenset[int]:
        """Return the nodes that are known to be far from a node."""
        home = self._regions.get(leader, "")
        far = {other for (one, other), seconds in self._seconds.items() if one == home and seconds >= DISTANT_SECONDS}
        return frozenset(node for node, region in self._regions.items() if region in far)

    def end_window(
        self, demand: Mapping[int, int], clients: Mapping[str, int], leader: int, voters: tuple[int, ...], now: float
    ) -> None:
        """Judge the demand of each node and each region's clients. A better region must win two windows in a row."""
        choice = self._choose(demand, clients, leader, voters)
        self.better_region = choice if choice == self._last_choice else ""
        self._last_choice = choice
        self.window_end = now + DEMAND_WINDOW_SECONDS

    def _choose(
        self, demand: Mapping[int, int], clients: Mapping[str, int], leader: int, voters: tuple[int, ...]
    ) -> str:
        weights = Counter(clients)
        for node, region in self._regions.items():
            weights[region] += demand.get(node, 0)
        total = weights.total()
        if leader not in self._regions or total < DEMAND_RATE_MIN * DEMAND_WINDOW_SECONDS * len(self._regions):
            return ""
        unmeasured = max(self._seconds.values())

        def mean_round_trip(region: str) -> float:
            return (
                sum(count * self._seconds.get((region, other), unmeasured) for other, count in weights.items()) / total
            )

        best = min([self._regions[node] for node in (leader, *voters) if node in self._regions], key=mean_round_trip)
        present = mean_round_trip(self._regions[leader])
        return best if mean_round_trip(best) <= min(present * NEARER_FRACTION, present - DISTANT_SECONDS / 2) else ""


def _is_credible(delay: Delay, *ends: NodeView) -> bool:
    """Return whether a round trip is short, or else has enough samples and cannot be due to busy event loops."""
    lag = max(inf if view.vitals is None else view.vitals.lag.recent for view in ends)
    return delay.recent > 0 and not DISTANT_SECONDS * MICROSECONDS <= delay.least_ever <= LAG_FACTOR * lag
