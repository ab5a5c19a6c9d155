"""Tests that the nodes of a cluster agree on its retention period."""

from functools import partial

from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.testing.sim import builder
from argosy.txn.protocol.config import retention_for
from argosy.txn.protocol.holds import GetHoldTerms
from tests.simulator.cluster_harness import ClusterHarness


def test_the_last_start_with_an_option_decides_for_all_nodes(monkeypatch):
    harness, build_store = ClusterHarness(), builder.build_store
    nodes = harness.cluster.nodes

    def restart(node, seconds):
        monkeypatch.setattr(builder, "build_store", partial(build_store, retention=retention_for(seconds)))
        node.crash(False)
        node.restart()
        harness.world.run(10.0)

    def periods():
        status = harness.execute(harness.admin_client.client.router.call_pd(GetClusterStatus(), 10.0))
        services = [node.store.hooks.services[GetHoldTerms].__self__ for node in nodes]
        return {status.retention_seconds, *(4 * each.terms.renew_seconds for each in services)}

    assert periods() == {3_600}
    restart(nodes[0], 600)
    assert periods() == {600}
    restart(nodes[1], 7_200)
    assert periods() == {7_200}
    for node in nodes:
        restart(node, None)
        assert periods() == {7_200}
