"""The choice of the nodes that fetch their timestamps through a relay, and of their relays."""

from collections.abc import Iterator
from itertools import groupby

from argosy.node.base.records import Record
from argosy.ranges.placement.protocol.config import RELAY_WEIGHT
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.nodes.view import NodeView


class RelayLimits(Record):
    """The number of nodes that the oracle serves without relays, and the size of a relay's pool, including itself."""

    direct_nodes: int = 128
    pool_nodes: int = 32


DEFAULT_RELAY_LIMITS = RelayLimits()


def assign_relays(cluster_view: ClusterView, oracle_node: int, limits: RelayLimits) -> dict[int, int]:
    """Return the relay of each node that has one.

    A relay costs a hop, so only as many pools get one as the oracle needs. Pools do not depend on liveness, so a failed
    relay changes the assignment of its own pool alone.
    """
    members = [view for view in cluster_view.nodes.values() if view.state != "removed"]
    excess = len(members) - limits.direct_nodes
    relays: dict[int, int] = {}
    if excess <= 0:
        return relays
    conditions = cluster_view.conditions()
    for pool in _pools(members, limits.pool_nodes):
        callers = [view for view in pool if view.node != oracle_node]
        relay = next((view.node for view in callers if view.connected and conditions[view.node].is_steady), 0)
        if relay and excess > 0:
            relays.update({view.node: relay for view in callers if view.node != relay})
            excess -= max(0, len(pool) - RELAY_WEIGHT)
    return relays


def _pools(members: list[NodeView], size: int) -> Iterator[list[NodeView]]:
    """Divide the nodes into pools of neighbors. No pool spans two regions."""
    ordered = sorted(members, key=lambda view: (view.locality, view.machine, view.node))
    for _, views in groupby(ordered, key=lambda view: view.locality.region):
        region = list(views)
        for start in range(0, len(region), size):
            yield region[start : start + size]
