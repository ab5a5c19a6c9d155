"""Simulated node administration: draining, decommissioning, recommissioning and the removal of dead nodes."""

from random import Random

from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation, DrainProgressResponse, GetDrainProgress
from argosy.testing.sim.builder import SimClient
from argosy.testing.sim.membership import UNDO_OPERATIONS
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.runner.simulation import Simulation


def call_pd(
    harness: ClusterHarness, message: AdminNodeOperation | GetDrainProgress
) -> Done | Refused | DrainProgressResponse:
    reply: Done | Refused | DrainProgressResponse = harness.execute(
        harness.admin_client.client.router.call_pd(message, 5.0)
    )
    return reply


def state(harness: ClusterHarness, node: int) -> str:
    progress = call_pd(harness, GetDrainProgress(node))
    assert isinstance(progress, DrainProgressResponse)
    return progress.state


def assert_available(harness: ClusterHarness) -> None:
    harness.put(b"later", b"row")
    assert harness.get(b"first") == harness.get(b"later")
    harness.cluster.compare_replicas()


def test_decommissioned_node_stops_and_is_replaced() -> None:
    harness = ClusterHarness(nodes=4)
    node = harness.leader()
    assert call_pd(harness, AdminNodeOperation(node.node, "decommission")) == Done()
    assert harness.world.run(60.0, lambda: node.dead)
    assert not node.up
    node.restart()
    assert not node.up, "a removed node cannot restart"
    assert harness.world.run(20.0, lambda: [each.up for each in harness.cluster.live_nodes()] == [True] * 4)
    assert state(harness, node.node) == "removed"
    assert harness.world.run(20.0, harness.is_fully_replicated)
    assert_available(harness)


def test_node_removed_while_down_stops_after_its_restart() -> None:
    harness = ClusterHarness(nodes=4)
    node = harness.cluster.nodes[3]
    call_pd(harness, AdminNodeOperation(4, "decommission"))
    node.crash()
    assert harness.world.run(60.0, lambda: state(harness, 4) == "removed")
    others = [each.store.hooks.routes for each in harness.cluster.nodes[:3]]
    assert harness.world.run(10.0, lambda: [each.nodes() for each in others] == [(1, 2, 3)] * 3), (
        "the other nodes drop the removed node's address"
    )
    assert not node.dead
    node.restart()
    assert harness.world.run(10.0, lambda: node.dead)
    assert_available(harness)


def test_dead_node_is_decommissioned_after_its_replacement_joins() -> None:
    harness = ClusterHarness(nodes=3)
    harness.cluster.nodes[2].lose_disk()
    assert harness.world.run(60.0, lambda: any("n3 is being decommissioned" in line for line in harness.log_lines))
    assert harness.world.run(60.0, harness.is_fully_replicated)
    assert harness.world.run(20.0, lambda: state(harness, 3) == "removed")
    joined, decommissioned = (
        next(position for position, line in enumerate(harness.log_lines) if text in line)
        for text in ("n4 has joined", "n3 is being decommissioned")
    )
    assert joined < decommissioned, "two nodes cannot hold three replicas"
    assert_available(harness)


def test_admin_client_finds_the_cluster_after_all_original_nodes_are_gone() -> None:
    harness = ClusterHarness(nodes=3)
    original_nodes = list(harness.cluster.nodes)
    for _ in original_nodes:
        harness.membership.request_new_node()
    assert harness.world.run(20.0, lambda: [each.up for each in harness.cluster.nodes] == [True] * 6)
    # The admin client sends nothing meanwhile, so it learns no new address.
    harness.cluster.request_new_node = lambda: None
    other = SimClient(harness.world, "other", [each.address for each in harness.cluster.nodes])
    for node in original_nodes:
        other.spawn(other.client.router.call_pd(AdminNodeOperation(node.node, "decommission"), 5.0))
        assert harness.world.run(60.0, lambda node=node: node.dead)
    assert_available(harness)


def test_drains_and_decommissions_are_undone_at_the_end() -> None:
    harness = ClusterHarness(nodes=4)
    assert call_pd(harness, AdminNodeOperation(1, "drain")) == Done()
    assert call_pd(harness, AdminNodeOperation(2, "decommission")) == Done()
    assert (state(harness, 1), state(harness, 2)) == ("draining", "leaving")
    harness.execute(harness.membership.undo_node_operations())
    assert (state(harness, 1), state(harness, 2)) == ("up", "up")


def test_random_node_operations_undo_only_earlier_ones_and_skip_dead_nodes() -> None:
    cluster = (simulation := Simulation(1, nodes=4, clients=0)).cluster
    for operation, undo in UNDO_OPERATIONS.items():
        affected: set[int] = set()
        requests = [simulation.membership.next_node_request(operation, Random(seed)) for seed in range(40)]
        assert {each.operation for each in requests} == {operation, undo}
        for each in requests:
            assert each.operation == operation or each.node in affected
            affected = affected | {each.node} if each.operation == operation else affected - {each.node}
    for node in cluster.nodes[1:]:
        node.dead = True
    assert {simulation.membership.next_node_request("drain", Random(seed)).node for seed in range(40)} == {1}


def test_decommissioned_node_does_not_take_its_outdated_replicas_for_the_only_copy() -> None:
    """A running node also has such replicas if it is removed before its next heartbeat."""
    harness = ClusterHarness(nodes=4)
    node = harness.leader()
    call_pd(harness, AdminNodeOperation(node.node, "decommission"))
    node.crash()
    assert harness.world.run(60.0, lambda: state(harness, node.node) == "removed")
    node.restart()
    store = node.store
    assert harness.world.run(10.0, lambda: node.dead)
    assert RANGE_ID in store.replicas.by_group
    assert "You can delete its data directory" in store.stop_reason
