"""Each fault of a node or its disk does what it says, and the cluster lives on."""

from collections.abc import Callable
from typing import Any

import pytest

from argosy.node.protocol.events import Effects, LogRecord
from argosy.node.protocol.messages import Done
from argosy.node.raft.messages import ChangeMembership
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.testing.checkers.history import Violation
from argosy.testing.faults import disk
from argosy.testing.faults import node as node_faults
from argosy.testing.runner.simulation import Simulation
from argosy.testing.sim.cluster import FLUSH_SECONDS, SimNode
from argosy.testing.sim.world import CLOCK_RATE_ERROR_LARGE
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness


@pytest.fixture
def formed() -> ClusterHarness:
    return ClusterHarness()


def named(formed: ClusterHarness, said: str) -> SimNode:
    """The node that a fault's line is about."""
    return next(node for node in formed.cluster.nodes if node.name in said.split())


def goes_on(formed: ClusterHarness) -> None:
    formed.put(b"later", b"row")
    assert formed.get(b"later") == b"row"
    assert formed.get(b"first") == b"row"
    formed.cluster.compare_replicas()


def test_a_node_dies_within_a_step_with_some_frames_sent(formed: ClusterHarness) -> None:
    sent = set()
    for seed in range(12):
        formed.log_lines.clear()
        assert formed.inject(node_faults.crash_mid_step, seed)
        formed.put(b"key%d" % seed, b"row")
        formed.world.run(4.0)
        sent |= {note.split(" ends after ")[1] for note in formed.log_lines if " ends after " in note}
    counts = [tuple(map(int, each.split(" frames")[0].split(" of "))) for each in sent]
    assert any(0 < some < all_of_them for some, all_of_them in counts), "some have left, some have not"
    assert any(some == 0 for some, _ in counts)
    goes_on(formed)


@pytest.mark.parametrize("whether", [0, 1])
def test_the_record_of_a_step_cut_short_is_on_its_way_or_not(formed: ClusterHarness, whether: int) -> None:
    node, submitted = formed.leader(), []
    node.log_store.submit = submitted.append  # type: ignore[method-assign]
    node.mid_step_crash = lambda count: whether if count == 2 else 0
    node.execute_effects(Effects(sends=[(-1, 6, ())] * 3, record=LogRecord(1)))
    assert submitted == [LogRecord(1)] * whether
    assert not node.up
    formed.world.run(4.0)
    goes_on(formed)


def test_nodes_that_come_back_at_other_addresses_are_found_there(formed: ClusterHarness) -> None:
    formed.cluster.changes_addresses = True
    nodes = formed.cluster.nodes

    def found(node: SimNode) -> bool:
        """Do all know where it is, their disks too?"""
        return all((node.node, node.address) in each.saved_routes for each in nodes)

    for node in nodes:
        left = node.address
        node.crash()
        node.restart()
        assert node.address != left
        assert formed.world.run(10.0, lambda node=node: found(node))
    goes_on(formed)
    for node in nodes[:2]:
        node.crash()
    left = nodes[0].address
    nodes[0].restart()
    assert nodes[0].address == left, "the second one could not tell where it is itself"
    nodes[1].restart()
    goes_on(formed)


def test_who_knows_a_living_node_by_an_old_address_does_not_move(formed: ClusterHarness) -> None:
    """The only one that it could reach might die in that moment."""
    formed.cluster.changes_addresses = True
    node, other, _ = formed.cluster.nodes
    formed.world.run(2.0)
    node.crash()
    node.saved_routes = tuple((number, "gone:1" if number == other.node else at) for number, at in node.saved_routes)
    left = node.address
    node.restart()
    assert node.address == left


def test_a_frozen_leader_loses_its_lease_and_its_groups(formed: ClusterHarness) -> None:
    leader = formed.leader()
    leader.pause(5.0)
    formed.world.run(0.1)
    steps = leader.stepper.steps
    formed.put(b"second", b"row")
    assert leader.stepper.steps == steps
    assert formed.leader() is leader, "it does not know yet"
    formed.world.run(8.0)
    assert formed.leader() is not leader
    goes_on(formed)


@pytest.mark.parametrize("fault", [node_faults.pause, node_faults.long_pause])
def test_a_pause_ends(formed: ClusterHarness, fault: Any) -> None:
    said = formed.inject(fault)
    node, seconds = named(formed, said), float(said.split(" for ")[1].split()[0])
    formed.world.run(seconds - 0.02)
    steps = node.stepper.steps
    formed.world.run(2.0)
    assert node.stepper.steps > steps
    goes_on(formed)


def test_clocks_change_their_rate_and_do_not_jump(formed: ClusterHarness) -> None:
    formed.world.clock_rate_error = CLOCK_RATE_ERROR_LARGE
    before = {node: node.clock for node in formed.cluster.nodes}
    formed.inject(node_faults.drift_clocks)
    assert {node: node.clock for node in formed.cluster.nodes} == pytest.approx(before)
    shown = {node: node.clock for node in formed.cluster.nodes}
    formed.world.run(10.0)
    passed = sorted(node.clock - shown[node] for node in formed.cluster.nodes)
    assert passed[0] == pytest.approx(10 * (1 - CLOCK_RATE_ERROR_LARGE), rel=1e-3)
    assert passed[-1] == pytest.approx(10 * (1 + CLOCK_RATE_ERROR_LARGE), rel=1e-3)


def loses_disk(formed: ClusterHarness) -> SimNode:
    node = named(formed, formed.inject(node_faults.lose_disk))
    assert not formed.inject(node_faults.lose_disk), "one at a time: the others would not be a majority"
    return node


def rots(formed: ClusterHarness) -> SimNode:
    """Flip bits until a node is lost. Only a corrupt log costs the whole node, so the logs are filled first."""
    for seed in range(20):
        assert formed.world.run(60.0, lambda: formed.is_fully_replicated() and not formed.cluster.has_pending_repair())
        for node in formed.cluster.nodes:
            node.flush_blocked_until = formed.world.now + 10.0
        for number in range(30):
            formed.put(b"logged", b"%d" % number)
        node = named(formed, formed.inject(disk.corrupt_disk, seed))
        assert node.has_latent_corruption
        assert not formed.inject(node_faults.lose_disk), "whoever is doomed counts as lost"
        formed.world.run(disk.CORRUPTION_DETECTION_SECONDS[1])
        if node.dead:
            return node
    raise AssertionError("nobody ever found a changed bit")


def test_no_disk_rots_while_a_dead_node_is_a_member() -> None:
    """The doomed one might take a live voter's place beside it: no database outlives that."""
    formed = ClusterHarness(nodes=5)
    holders = [member.node for member in formed.leader().store.replicas.by_group[RANGE_ID].raft.configuration.voters]
    dead = formed.cluster.nodes[holders[-1] - 1]
    dead.crash()
    dead.dead = True
    assert any(formed.cluster.can_lose_node(node, 2) for node in formed.cluster.live_nodes())
    assert not formed.inject(disk.corrupt_disk)


@pytest.mark.parametrize("lose", [loses_disk, rots])
def test_a_lost_disk_is_a_dead_node_and_another_one_takes_its_place(
    formed: ClusterHarness, lose: Callable[[ClusterHarness], SimNode]
) -> None:
    lost = lose(formed)
    assert lost.dead
    lost.restart()
    assert not lost.up, "it never comes back"
    assert formed.world.run(60.0, formed.is_fully_replicated), "its replicas are made again elsewhere"
    assert [node.node for node in formed.cluster.live_nodes()] == [n for n in (1, 2, 3, 4) if n != lost.node]
    assert formed.inject(node_faults.lose_disk, 2), "now another one may go"
    goes_on(formed)


def test_what_was_torn_and_is_written_anew_dooms_nobody(formed: ClusterHarness) -> None:
    node = formed.cluster.nodes[0]
    node.has_latent_corruption = True
    node.crash()
    node.restart()
    assert (node.up, node.has_latent_corruption) == (True, False)


def test_a_disk_in_which_nothing_has_changed_is_not_found_torn(formed: ClusterHarness) -> None:
    node = formed.cluster.nodes[0]
    node.crash()
    index, mark = node.disk.replica_states[RANGE_ID]
    node.disk.replica_states[RANGE_ID] = (
        index + 1_000_000,
        mark,
    )  # as if the node itself had written what does not belong together
    with pytest.raises(Violation, match="is torn"):
        node.restart()


def test_nobody_is_lost_while_another_node_is_down_or_alone_knows_a_group(formed: ClusterHarness) -> None:
    one, two, _ = formed.cluster.nodes
    assert formed.cluster.can_lose_node(one, 2)
    assert not formed.cluster.can_lose_node(one, 3), "so many others must live"
    two.crash()
    assert not formed.cluster.can_lose_node(one, 1), "what a node that is down holds nobody can say"


def test_a_learner_is_not_lost_that_may_take_a_live_voters_place_at_any_moment() -> None:
    formed = ClusterHarness(nodes=4)
    leader = formed.leader()
    raft = leader.store.replicas.by_group[RANGE_ID].raft
    voters = {member.node for member in raft.configuration.voters}
    spare = next(node for node in formed.cluster.nodes if node.node not in voters)
    lost = next(node for node in formed.cluster.nodes if node.node in voters and node is not leader)
    lost.crash()
    lost.dead = True
    assert formed.cluster.can_lose_node(spare, 2)
    assert raft.step(ChangeMembership(tuple(voters), (spare.node,))) is None
    assert raft.configuration.learners
    assert not formed.cluster.can_lose_node(spare, 2)


def test_nobody_is_lost_while_a_node_with_a_torn_disk_may_still_become_a_voter() -> None:
    formed = ClusterHarness(nodes=4)
    voters = {member.node for member in formed.leader().store.replicas.by_group[RANGE_ID].raft.configuration.voters}
    spare = next(node for node in formed.cluster.nodes if node.node not in voters)
    voter = next(node for node in formed.cluster.nodes if node.node in voters)
    assert formed.cluster.can_lose_node(voter, 2)
    spare.has_latent_corruption = True
    assert not formed.cluster.can_lose_node(voter, 2)


def test_no_rows_are_held_back_once_all_is_calm(formed: ClusterHarness) -> None:
    formed.inject(node_faults.interrupt_split)
    formed.cluster.heal()
    assert all(node._flush_delay() <= FLUSH_SECONDS[1] for node in formed.cluster.nodes)


def test_the_only_voter_is_never_lost() -> None:
    young = Simulation(1, nodes=3, clients=0)
    young.bootstrap()
    assert not young.cluster.can_lose_node(young.cluster.nodes[0], 1)


def test_a_death_is_found_out_by_the_policy() -> None:
    formed = ClusterHarness(nodes=4)
    assert isinstance(
        formed.execute(
            formed.admin_client.client.router.call_pd(SetSettings(ClusterSettings(dead_milliseconds=4000)), 5.0)
        ),
        Done,
    )
    dead = named(formed, formed.inject(node_faults.kill_permanently))
    voters = {member.node for member in formed.leader().store.replicas.by_group[RANGE_ID].configuration.voters}
    assert formed.world.run(60.0, formed.is_fully_replicated)
    assert dead.dead
    assert dead.node not in {
        member.node for member in formed.leader().store.replicas.by_group[RANGE_ID].configuration.voters
    }, voters
    goes_on(formed)


def test_nodes_join_one_after_another(formed: ClusterHarness) -> None:
    assert formed.inject(node_faults.add_node)
    assert formed.inject(node_faults.add_node)
    assert formed.world.run(20.0, lambda: len([node for node in formed.cluster.nodes if node.up]) == 5)
    assert [node.hello().node for node in formed.cluster.nodes] == [1, 2, 3, 4, 5]
    goes_on(formed)


def test_a_stalled_sync_takes_seconds_and_the_leader_steps_aside(formed: ClusterHarness) -> None:
    leader = formed.leader()
    leader.stall_seconds = 6.0
    formed.put(b"second", b"row")
    assert formed.leader() is not leader, "else the write would have had to wait for its disk"
    assert leader.store.log_batcher._in_flight
    assert leader.stall_seconds == 0.0
    formed.world.run(6.0)
    assert not leader.store.log_batcher._in_flight
    goes_on(formed)


def test_corruption_that_a_snapshot_export_finds_ends_the_replica(formed: ClusterHarness) -> None:
    formed.world.run(2.0)
    node = formed.leader()
    row = next(rows[0] for head, rows in node.disk.rows.items() if head.startswith(b"\x10"))
    node.disk.flip_row_bit(row, lambda count: 0)
    node.has_latent_corruption = True
    first, last = node.store.replicas.by_group[RANGE_ID].machine.span()
    node.state_store.export_snapshot(99, RANGE_ID, first, last)
    assert formed.world.run(5.0, lambda: node.up and RANGE_ID in node.store.replicas.quarantined)
    goes_on(formed)


def test_members_that_all_begin_anew_find_each_other(formed: ClusterHarness) -> None:
    """Node 1 died before it told the other members of group 0 where they are; each of them has it in the catalog."""
    others = [node for node in formed.cluster.nodes if node.node != 1]
    formed.cluster.nodes[0].lose_disk()
    for node in others:
        node.saved_routes = ((1, "n1:4480"),)
        node.crash()
    for node in others:
        node.restart()
    formed.world.run(10.0)
    goes_on(formed)


def test_after_calm_all_but_the_dead_are_up(formed: ClusterHarness) -> None:
    dead = named(formed, formed.inject(node_faults.lose_disk))
    for _, act in [*disk.FAULTS.values(), *node_faults.FAULTS.values()]:
        formed.inject(act)
    formed.cluster.heal()
    assert [node for node in formed.cluster.nodes if not node.up] == [dead]
    formed.world.run(20.0)
    goes_on(formed)
