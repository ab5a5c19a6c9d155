"""Faults of a whole zone or region. Only a run with zones has them."""

from argosy.ranges.base.locality import Locality
from tests.simulator.injectors.context import FaultContext

LOST_SECONDS = (0.5, 12.0)  # In some runs, that is long enough for the replicas to be rebuilt elsewhere.
REGION_PROBABILITY = 0.3


def lose_zone(context: FaultContext) -> str:
    """Cut the power of all nodes in a zone or region."""
    domain = _pick_domain(context)
    nodes = [each for each in context.cluster.nodes if each.up and domain.contains(each.locality)]
    for node in nodes:
        node.crash(silent=True)

    def restore_power() -> None:
        for node in nodes:
            node.restart()

    return f"{domain} loses power for {context.after(LOST_SECONDS, restore_power):.2f} s" if nodes else ""


def isolate_zone(context: FaultContext) -> str:
    """Partition the nodes and clients of a zone or region from all others."""
    domain, network = _pick_domain(context), context.network
    inside = [name for name, locality in network.localities.items() if domain.contains(locality)]
    outside = [name for name in network.localities if name not in inside]
    partition_id = network.block([path for one in inside for other in outside for path in ((one, other), (other, one))])
    return f"{domain} is partitioned for {context.after(LOST_SECONDS, lambda: network.unblock(partition_id)):.2f} s"


def _pick_domain(context: FaultContext) -> Locality:
    nodes = context.cluster.live_nodes()
    zone, has_regions = context.rng.choice(nodes).locality, len({each.locality.region for each in nodes}) > 1
    return Locality(zone.region) if has_regions and context.rng.random() < REGION_PROBABILITY else zone


FAULTS = {"lose zone": (6, lose_zone), "isolate zone": (4, isolate_zone)}
