"""The time from the end of a leader's process to the election of its successor, in simulated time."""

from statistics import mean

from argosy.node.base.config import NodeSettings
from argosy.testing.sim.network import LinkModel
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

TRIALS = 10


def failover_seconds(harness: ClusterHarness, silent: bool) -> float:
    harness.world.run(7.0 + harness.world.rng.random())  # The nodes request short leases again (rule P8).
    harness.put(b"key", b"before")
    leader, killed_at = harness.leader(), harness.world.now
    leader.crash(silent)
    assert harness.world.run(5.0, lambda: harness.cluster.safety.leader_node(RANGE_ID) != leader.node)
    seconds = harness.world.now - killed_at
    harness.put(b"key", b"after")
    leader.restart()
    return seconds


def test_killed_leader_is_replaced_sooner_than_a_silent_one():
    harness, settings = ClusterHarness(), NodeSettings()
    harness.world.network.link_model = LinkModel("steady", (0.0003, 0.0003), 0.0, 0.0, 0.0, 1.0)
    assert mean(failover_seconds(harness, silent=False) for _ in range(TRIALS)) < 0.45
    assert failover_seconds(harness, silent=True) > settings.support_seconds - settings.support_interval_seconds - 0.03
