"""Tests that a silent node or link costs one timeout (rule RT3), in simulated time."""

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from tests.simulator.pause_scenarios import PauseCluster


@pytest.mark.parametrize(("nodes", "has_relays"), [(3, False), (7, False), (7, True)])
def test_nodes_stop_waiting_for_a_silent_oracle_together(nodes, has_relays):
    cluster = PauseCluster(nodes, has_relays)
    oracle, ended = cluster.members(None)[0], []
    cluster.lead(None, oracle)
    cluster.world.run(2.0)
    survivors = [node for node in cluster.cluster.nodes if node is not oracle]
    assert any(node.store.hooks.fetch_timestamps.__self__.timestamp_relay for node in survivors) == has_relays

    def fetch(node, delay):
        yield Sleep(delay)
        assert (yield from node.store.hooks.fetch_timestamps(1))
        ended.append(cluster.world.now)

    began = cluster.world.now
    oracle.crash(True)
    for node in survivors:
        node.store.start_task(iter(Gather((fetch(node, 0.0), fetch(node, 0.45), fetch(node, 0.55)))))
        node.request_step()
    assert cluster.world.run(5.0, lambda: len(ended) == 3 * len(survivors))
    assert max(ended) - began < 1.15
