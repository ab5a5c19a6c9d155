"""Tests that each node or disk fault has its described effect, and that the cluster survives it."""

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from argosy.node.protocol.events import Effects, LogRecord
from argosy.node.protocol.messages import Done
from argosy.node.raft.messages import ChangeMembership
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.testing.checkers.history import Violation
from argosy.testing.controls import ReadyCluster
from argosy.testing.sim.cluster import FLUSH_SECONDS, SimNode
from argosy.testing.sim.world import CLOCK_RATE_ERROR_LARGE
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.injectors import disk
from tests.simulator.injectors import node as node_faults
from tests.simulator.runner.simulation import Simulation


@pytest.fixture
def harness() -> ClusterHarness:
    return ClusterHarness()


def node_named_in(harness: ClusterHarness, description: str) -> SimNode:
    """Return the node that a fault's description names."""
    return next(node for node in harness.cluster.nodes if node.name in description.split())


def assert_available(harness: ClusterHarness) -> None:
    harness.put(b"later", b"row")
    assert harness.get(b"later") == b"row"
    assert harness.get(b"first") == b"row"
    harness.cluster.compare_replicas()


def test_crash_during_a_step_sends_only_some_frames(harness: ClusterHarness) -> None:
    sent = set()
    for seed in range(12):
        harness.log_lines.clear()
        assert harness.inject(node_faults.crash_mid_step, seed)
        harness.put(b"key%d" % seed, b"row")
        harness.world.run(4.0)
        sent |= {line.split(" after sending ")[1] for line in harness.log_lines if " after sending " in line}
    counts = [tuple(map(int, each.split(" frames")[0].split(" of "))) for each in sent]
    assert any(0 < sent_count < total for sent_count, total in counts), "some crash falls between the frames of a step"
    assert any(sent_count == 0 for sent_count, _ in counts)
    assert_available(harness)


@pytest.mark.parametrize("submits", [0, 1])
def test_crash_during_a_step_may_or_may_not_submit_its_record(harness: ClusterHarness, submits: int) -> None:
    node, submitted = harness.leader(), []
    node.log_store.submit = submitted.append  # type: ignore[method-assign]
    node.mid_step_crash = lambda count: submits if count == 2 else 0
    node.execute_effects(Effects(sends=[(-1, 6, ())] * 3, record=LogRecord(1)))
    assert submitted == [LogRecord(1)] * submits
    assert not node.up
    harness.world.run(4.0)
    assert_available(harness)


def test_nodes_that_restart_at_new_addresses_are_found(harness: ClusterHarness) -> None:
    harness.cluster.changes_addresses = True
    nodes = harness.cluster.nodes

    def address_known(node: SimNode) -> bool:
        """Return whether every node has saved this node's current address."""
        return all((node.node, node.address) in each.saved_routes for each in nodes)

    for node in nodes:
        assert harness.world.run(10.0, node._can_change_address)
        old_address = node.address
        node.crash()
        node.restart()
        assert node.address != old_address
        assert harness.world.run(10.0, lambda node=node: address_known(node))
    assert_available(harness)
    for node in nodes[:2]:
        node.crash()
    old_address = nodes[0].address
    nodes[0].restart()
    assert nodes[0].address == old_address, "a node keeps its address while another node is down"
    nodes[1].restart()
    assert_available(harness)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
def test_twelve_nodes_that_all_move_find_each_other_through_one(seed: int) -> None:
    ready = ReadyCluster(12, seed)
    ready.advance(20.0)
    nodes, rng = ready.cluster.nodes, Random(seed)
    for node in nodes:
        node.crash()
    ready.cluster.move_all_nodes(rng)
    for node in rng.sample(nodes, len(nodes)):
        node.restart()
        ready.advance(0.1)
    current = {(node.node, node.address) for node in nodes}
    known = {node: set() for node in nodes}

    def all_are_known() -> bool:
        for node in nodes:
            addresses = current.intersection(node.store.hooks.routes.addresses())
            assert addresses >= known[node], f"{node.name} has gone back to a stale address"
            known[node] = addresses
        return all(each == current for each in known.values())

    assert ready.advance(20.0, all_are_known)
    ready.run(ready.core.put(b"key", b"value"))


def test_node_with_a_stale_peer_address_keeps_its_own_address(harness: ClusterHarness) -> None:
    """The only peer that the node could reach might die at that moment."""
    harness.cluster.changes_addresses = True
    node, other, _ = harness.cluster.nodes
    harness.world.run(2.0)
    node.crash()
    node.saved_routes = tuple((number, "gone:1" if number == other.node else at) for number, at in node.saved_routes)
    old_address = node.address
    node.restart()
    assert node.address == old_address


def test_paused_leader_loses_its_lease_and_leadership(harness: ClusterHarness) -> None:
    leader = harness.leader()
    leader.pause(5.0)
    harness.world.run(0.1)
    steps = leader.stepper.steps
    harness.put(b"second", b"row")
    assert leader.stepper.steps == steps
    assert harness.leader() is leader, "the paused node does not know yet that it is deposed"
    harness.world.run(8.0)
    assert harness.leader() is not leader
    assert_available(harness)


@pytest.mark.parametrize("fault", [node_faults.pause, node_faults.long_pause])
def test_paused_node_resumes(harness: ClusterHarness, fault: Any) -> None:
    description = harness.inject(fault)
    node, seconds = node_named_in(harness, description), float(description.split(" for ")[1].split()[0])
    harness.world.run(seconds - 0.02)
    steps = node.stepper.steps
    harness.world.run(2.0)
    assert node.stepper.steps > steps
    assert_available(harness)


def test_clock_drift_changes_rates_without_jumps(harness: ClusterHarness) -> None:
    harness.world.clock_rate_error = CLOCK_RATE_ERROR_LARGE
    before = {node: node.clock for node in harness.cluster.nodes}
    harness.inject(node_faults.drift_clocks)
    assert {node: node.clock for node in harness.cluster.nodes} == pytest.approx(before)
    start_clocks = {node: node.clock for node in harness.cluster.nodes}
    harness.world.run(10.0)
    elapsed = sorted(node.clock - start_clocks[node] for node in harness.cluster.nodes)
    assert elapsed[0] == pytest.approx(10 * (1 - CLOCK_RATE_ERROR_LARGE), rel=1e-3)
    assert elapsed[-1] == pytest.approx(10 * (1 + CLOCK_RATE_ERROR_LARGE), rel=1e-3)


def lose_by_disk_loss(harness: ClusterHarness) -> SimNode:
    node = node_named_in(harness, harness.inject(node_faults.lose_disk))
    assert not harness.inject(node_faults.lose_disk), "a second loss would leave no majority"
    return node


def lose_by_corruption(harness: ClusterHarness) -> SimNode:
    """Flip bits until a node is lost. Only a corrupt log costs the whole node, so the logs are filled first."""
    for seed in range(20):
        assert harness.world.run(
            60.0, lambda: harness.is_fully_replicated() and not harness.cluster.has_pending_repair()
        )
        for node in harness.cluster.nodes:
            node.flush_blocked_until = harness.world.now + 10.0
        for number in range(30):
            harness.put(b"logged", b"%d" % number)
        node = node_named_in(harness, harness.inject(disk.corrupt_disk, seed))
        assert node.has_latent_corruption
        assert not harness.inject(node_faults.lose_disk), "a node with latent corruption counts as lost"
        harness.world.run(disk.CORRUPTION_DETECTION_SECONDS[1])
        if node.dead:
            return node
    raise AssertionError("no flipped bit cost a node")


def test_no_disk_is_corrupted_while_a_dead_node_is_a_voter() -> None:
    """The corrupt node might replace a live voter beside the dead one, and no database survives that."""
    harness = ClusterHarness(nodes=5)
    voters = [member.node for member in harness.leader().store.replicas.by_group[RANGE_ID].raft.configuration.voters]
    dead = harness.cluster.nodes[voters[-1] - 1]
    dead.crash()
    dead.dead = True
    assert any(harness.cluster.can_lose_node(node, 2) for node in harness.cluster.live_nodes())
    assert not harness.inject(disk.corrupt_disk)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("lose", [lose_by_disk_loss, lose_by_corruption])
def test_node_with_a_lost_disk_is_replaced(harness: ClusterHarness, lose: Callable[[ClusterHarness], SimNode]) -> None:
    lost = lose(harness)
    assert lost.dead
    lost.restart()
    assert not lost.up, "a dead node cannot restart"
    assert harness.world.run(60.0, harness.is_fully_replicated), "the replicas are re-created on another node"
    assert [node.node for node in harness.cluster.live_nodes()] == [n for n in (1, 2, 3, 4) if n != lost.node]
    assert harness.inject(node_faults.lose_disk, 2), "the cluster can lose a node again"
    assert_available(harness)


def test_overwritten_corruption_is_cleared_at_restart(harness: ClusterHarness) -> None:
    node = harness.cluster.nodes[0]
    node.has_latent_corruption = True
    node.crash()
    node.restart()
    assert (node.up, node.has_latent_corruption) == (True, False)


def test_corruption_report_for_an_intact_disk_is_a_violation(harness: ClusterHarness) -> None:
    node = harness.cluster.nodes[0]
    node.crash()
    index, replica_state = node.disk.replica_states[RANGE_ID]
    # Simulate a bug that made the node itself write an inconsistent state.
    node.disk.replica_states[RANGE_ID] = (index + 1_000_000, replica_state)
    with pytest.raises(Violation, match="was reported corrupt, but is intact"):
        node.restart()


def test_no_node_is_lost_without_enough_running_peers(harness: ClusterHarness) -> None:
    one, two, _ = harness.cluster.nodes
    assert harness.cluster.can_lose_node(one, 2)
    assert not harness.cluster.can_lose_node(one, 3), "that many other nodes must be alive"
    two.crash()
    assert not harness.cluster.can_lose_node(one, 1), "the replicas of a node that is down are unknown"


def test_learner_that_may_replace_a_live_voter_is_not_lost() -> None:
    harness = ClusterHarness(nodes=4)
    leader = harness.leader()
    raft = leader.store.replicas.by_group[RANGE_ID].raft
    voters = {member.node for member in raft.configuration.voters}
    spare = next(node for node in harness.cluster.nodes if node.node not in voters)
    lost = next(node for node in harness.cluster.nodes if node.node in voters and node is not leader)
    lost.crash()
    lost.dead = True
    assert harness.cluster.can_lose_node(spare, 2)
    assert raft.step(ChangeMembership(tuple(voters), (spare.node,))) is None
    assert raft.configuration.learners
    assert not harness.cluster.can_lose_node(spare, 2)


def test_no_node_is_lost_while_a_corrupt_node_may_become_a_voter() -> None:
    harness = ClusterHarness(nodes=4)
    voters = {member.node for member in harness.leader().store.replicas.by_group[RANGE_ID].raft.configuration.voters}
    spare = next(node for node in harness.cluster.nodes if node.node not in voters)
    voter = next(node for node in harness.cluster.nodes if node.node in voters)
    assert harness.cluster.can_lose_node(voter, 2)
    spare.has_latent_corruption = True
    assert not harness.cluster.can_lose_node(voter, 2)


def test_heal_unblocks_delayed_flushes(harness: ClusterHarness) -> None:
    harness.inject(node_faults.interrupt_split)
    harness.cluster.heal()
    assert all(node._flush_delay() <= FLUSH_SECONDS[1] for node in harness.cluster.nodes)


def test_only_voter_is_never_lost() -> None:
    simulation = Simulation(1, nodes=3, clients=0)
    simulation.bootstrap()
    assert not simulation.cluster.can_lose_node(simulation.cluster.nodes[0], 1)


def test_placement_driver_detects_a_dead_node() -> None:
    harness = ClusterHarness(nodes=4)
    assert isinstance(
        harness.execute(
            harness.admin_client.client.router.call_pd(SetSettings(ClusterSettings(dead_milliseconds=4000)), 5.0)
        ),
        Done,
    )
    dead = node_named_in(harness, harness.inject(node_faults.kill_permanently))
    voters = {member.node for member in harness.leader().store.replicas.by_group[RANGE_ID].configuration.voters}
    assert harness.world.run(60.0, harness.is_fully_replicated)
    assert dead.dead
    assert dead.node not in {
        member.node for member in harness.leader().store.replicas.by_group[RANGE_ID].configuration.voters
    }, voters
    assert_available(harness)


def test_nodes_join_one_after_another(harness: ClusterHarness) -> None:
    assert harness.inject(node_faults.add_node)
    assert harness.inject(node_faults.add_node)
    assert harness.world.run(20.0, lambda: len([node for node in harness.cluster.nodes if node.up]) == 5)
    assert [node.hello().node for node in harness.cluster.nodes] == [1, 2, 3, 4, 5]
    assert_available(harness)


def test_leader_with_a_stalled_sync_steps_down(harness: ClusterHarness) -> None:
    leader = harness.leader()
    leader.stall_seconds = 6.0
    harness.put(b"second", b"row")
    assert harness.leader() is not leader, "otherwise the write would have waited for the stalled disk"
    assert leader.store.log_batcher._in_flight
    assert leader.stall_seconds == 0.0
    harness.world.run(6.0)
    assert not leader.store.log_batcher._in_flight
    assert_available(harness)


def test_corruption_found_by_a_snapshot_export_quarantines_the_replica(harness: ClusterHarness) -> None:
    harness.world.run(2.0)
    node = harness.leader()
    row = next(rows[0] for prefix, rows in node.disk.rows.items() if prefix.startswith(b"\x10"))
    node.disk.flip_row_bit(row, lambda count: 0)
    node.has_latent_corruption = True
    first, last = node.store.replicas.by_group[RANGE_ID].machine.span()
    node.state_store.export_snapshot(99, RANGE_ID, first, last)
    assert harness.world.run(5.0, lambda: node.up and RANGE_ID in node.store.replicas.quarantined)
    assert_available(harness)


def test_restarted_members_find_each_other_through_the_catalog(harness: ClusterHarness) -> None:
    """Node 1 dies before it sends the other members each other's addresses, but each has them in its catalog."""
    others = [node for node in harness.cluster.nodes if node.node != 1]
    harness.cluster.nodes[0].lose_disk()
    for node in others:
        node.saved_routes = ((1, "n1:4480"),)
        node.crash()
    for node in others:
        node.restart()
    harness.world.run(10.0)
    assert_available(harness)


def test_heal_restarts_all_nodes_except_the_dead(harness: ClusterHarness) -> None:
    dead = node_named_in(harness, harness.inject(node_faults.lose_disk))
    for _, injector in [*disk.FAULTS.values(), *node_faults.FAULTS.values()]:
        harness.inject(injector)
    harness.cluster.heal()
    assert [node for node in harness.cluster.nodes if not node.up] == [dead]
    harness.world.run(20.0)
    assert_available(harness)
