"""An operator sends nodes away, takes them back and gives up the dead."""

from random import Random

from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation, DrainProgressResponse, GetDrainProgress
from argosy.testing.faults.membership import UNDO_OPERATIONS
from argosy.testing.runner.simulation import SimClient, Simulation
from tests.simulator.cluster_harness import ClusterHarness


def told(
    formed: ClusterHarness, message: AdminNodeOperation | GetDrainProgress
) -> Done | Refused | DrainProgressResponse:
    reply: Done | Refused | DrainProgressResponse = formed.execute(
        formed.admin_client.client.router.call_pd(message, 5.0)
    )
    return reply


def state(formed: ClusterHarness, node: int) -> str:
    left = told(formed, GetDrainProgress(node))
    assert isinstance(left, DrainProgressResponse)
    return left.state


def goes_on(formed: ClusterHarness) -> None:
    formed.put(b"later", b"row")
    assert formed.get(b"first") == formed.get(b"later")
    formed.cluster.compare_replicas()


def test_a_decommissioned_node_ends_by_itself_and_another_one_comes() -> None:
    formed = ClusterHarness(nodes=4)
    node = formed.leader()
    assert told(formed, AdminNodeOperation(node.node, "decommission")) == Done()
    assert formed.world.run(60.0, lambda: node.dead)
    assert not node.up
    node.restart()
    assert not node.up, "it never comes back"
    assert formed.world.run(20.0, lambda: [each.up for each in formed.cluster.live_nodes()] == [True] * 4)
    assert state(formed, node.node) == "removed"
    assert formed.world.run(20.0, formed.is_fully_replicated)
    goes_on(formed)


def test_who_was_removed_while_it_was_down_ends_when_it_is_back() -> None:
    formed = ClusterHarness(nodes=4)
    node = formed.cluster.nodes[3]
    told(formed, AdminNodeOperation(4, "decommission"))
    node.crash()
    assert formed.world.run(60.0, lambda: state(formed, 4) == "removed")
    others = [each.store.hooks.routes for each in formed.cluster.nodes[:3]]
    assert formed.world.run(10.0, lambda: [each.nodes() for each in others] == [(1, 2, 3)] * 3), "nobody looks for it"
    assert not node.dead
    node.restart()
    assert formed.world.run(10.0, lambda: node.dead)
    goes_on(formed)


def test_a_dead_node_is_given_up_when_another_has_taken_its_place() -> None:
    formed = ClusterHarness(nodes=3)
    formed.cluster.nodes[2].lose_disk()
    assert formed.world.run(60.0, lambda: any("n3 is given up" in note for note in formed.log_lines))
    assert formed.world.run(60.0, formed.is_fully_replicated)
    assert formed.world.run(20.0, lambda: state(formed, 3) == "removed")
    joined, given_up = (
        next(at for at, note in enumerate(formed.log_lines) if text in note)
        for text in ("n4 has joined", "n3 is given up")
    )
    assert joined < given_up, "with two nodes for three replicas there is nowhere to go"
    goes_on(formed)


def test_an_operator_finds_the_cluster_when_every_node_of_the_beginning_is_gone() -> None:
    formed = ClusterHarness(nodes=3)
    first = list(formed.cluster.nodes)
    for _ in first:
        formed.membership.request_new_node()
    assert formed.world.run(20.0, lambda: [each.up for each in formed.cluster.nodes] == [True] * 6)
    formed.cluster.request_new_node = lambda: None  # the operator says nothing meanwhile, so hears nothing
    other = SimClient(formed.world, "other", [each.address for each in formed.cluster.nodes])
    for node in first:
        other.spawn(other.client.router.call_pd(AdminNodeOperation(node.node, "decommission"), 5.0))
        assert formed.world.run(60.0, lambda node=node: node.dead)
    goes_on(formed)


def test_at_the_end_nobody_drains_or_leaves() -> None:
    formed = ClusterHarness(nodes=4)
    assert told(formed, AdminNodeOperation(1, "drain")) == Done()
    assert told(formed, AdminNodeOperation(2, "decommission")) == Done()
    assert (state(formed, 1), state(formed, 2)) == ("draining", "leaving")
    formed.execute(formed.membership.undo_node_operations())
    assert (state(formed, 1), state(formed, 2)) == ("up", "up")


def test_whom_the_operator_sent_away_may_be_called_back_but_not_the_dead() -> None:
    cluster = (simulation := Simulation(1, nodes=4, clients=0)).cluster
    for order, back in UNDO_OPERATIONS.items():
        away: set[int] = set()
        orders = [simulation.membership.next_node_request(order, Random(seed)) for seed in range(40)]
        assert {each.operation for each in orders} == {order, back}
        for each in orders:
            assert each.operation == order or each.node in away
            away = away | {each.node} if each.operation == order else away - {each.node}
    for node in cluster.nodes[1:]:
        node.dead = True
    assert {simulation.membership.next_node_request("drain", Random(seed)).node for seed in range(40)} == {1}
