"""Tests the readiness of a node that has joined again with an empty disk."""

from argosy.node.base.coroutine import Send
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.runtime.monitoring.messages import CheckNodeHealth
from tests.simulator.cluster_harness import ClusterHarness


def check_readiness(node):
    return (yield Send(node, 0, 0, CheckNodeHealth(readiness=True), 5.0))


def test_node_is_ready_only_with_the_replicas_of_its_predecessor():
    harness = ClusterHarness()
    harness.execute(harness.admin_operations.send_until_done(SetSettings(ClusterSettings())))
    lost = harness.cluster.nodes[2]
    lost.crash()
    successor = harness.cluster.add_node()
    successor.address = lost.address
    harness.world.network.bind(lost.address, successor)
    harness.execute(harness.membership.join(successor))
    harness.world.run(10)
    assert "replaces node 3, and waits for 2 of its replicas" in harness.execute(check_readiness(4)).reason
    assert harness.execute(check_readiness(1)) == Done()
    harness.execute(harness.admin_operations.send_until_done(AdminNodeOperation(3, "decommission")))
    deadline = harness.world.now + 60
    while harness.execute(check_readiness(4)) != Done():
        assert harness.world.now < deadline
        harness.world.run(0.1)
    assert harness.is_fully_replicated()
