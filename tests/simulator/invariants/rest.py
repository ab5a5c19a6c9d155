"""Checks that scheduling comes to rest."""

from argosy.ranges.placement.protocol.conditions import GetHistory, RangeChange
from argosy.ranges.placement.protocol.config import FAILURE_COOLDOWN_SECONDS, SCHEDULE_INTERVAL_SECONDS
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster

QUIET_SECONDS = FAILURE_COOLDOWN_SECONDS + 2 * SCHEDULE_INTERVAL_SECONDS  # longer than the pause before a retry
REST_TIMEOUT_SECONDS = 300.0


def recent_changes(cluster: SimCluster, seconds: float) -> list[RangeChange]:
    """Return the operators that the running nodes have begun within this time, oldest first."""
    controllers = [(node, node.store.hooks.services[GetHistory].__self__) for node in cluster.nodes if node.up]
    changes = [each for node, controller in controllers for each in controller.history.changes(node.clock)]
    return sorted([each for each in changes if each.age < seconds], reverse=True)


def check_rest(cluster: SimCluster) -> None:
    """Check that a time comes in which the scheduler starts nothing."""
    deadline = cluster.world.now + REST_TIMEOUT_SECONDS
    while changes := recent_changes(cluster, QUIET_SECONDS):
        if cluster.world.now > deadline:
            raise Violation(f"scheduling does not come to rest: {changes}")
        cluster.world.run(SCHEDULE_INTERVAL_SECONDS)
