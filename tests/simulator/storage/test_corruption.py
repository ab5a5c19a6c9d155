"""Corrupt and diverged replicas in a simulated cluster are quarantined and replaced, or only reported."""

from random import Random

import pytest

from argosy.node.protocol.scrub_messages import CompareReplicasResponse
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raftstore.scrub import compare_digests
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.placement.controller.consistency_check import check_group
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus
from argosy.ranges.placement.protocol.decommission import GetNodePlan
from argosy.testing.faults.nemesis import Nemesis
from argosy.testing.faults.schedule import generate_schedule
from argosy.testing.runner.simulation import Simulation
from argosy.testing.sim.cluster import SimNode
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

FIRST = encode_key(USER_SPACE + b"first")
CATALOG = b"\x00c"


@pytest.fixture
def formed() -> ClusterHarness:
    made = ClusterHarness()
    made.world.run(10.0)  # The rows become durable.
    return made


def corrupt(node: SimNode, key: bytes = FIRST) -> None:
    node.disk.flip_row_bit(node.disk.rows[key][0], Random(1).randrange)
    node.has_latent_corruption = True


def restart_corrupt(node: SimNode, key: bytes = FIRST) -> None:
    node.crash()
    corrupt(node, key)
    node.restart()


def falsify(formed: ClusterHarness, node: SimNode, suffix: bytes) -> None:
    """Give a node another value that passes every local check."""
    formed.cluster.compare_replicas = lambda: None
    node.crash()
    key, tail, value = node.disk.rows[FIRST][0]
    node.disk.put(key, tail, value + suffix)
    node.restart()
    node.has_latent_corruption = True
    formed.world.run(3.0)


def status(formed: ClusterHarness):
    return formed.execute(formed.admin_client.client.router.call_pd(GetClusterStatus(), 10.0))


def replica(node: SimNode, group: int = RANGE_ID) -> int:
    found = node.store.replicas.by_group.get(group) if node.up else None
    return 0 if found is None or found.machine is None else found.replica_id


def check(formed: ClusterHarness):
    router = formed.admin_client.client.router
    descriptor = formed.execute(router.locate(USER_SPACE + b"first", 5.0))
    return formed.execute(
        check_group(RANGE_ID, [1, 2, 3], lambda message: router.call_group(descriptor, message, 15.0))
    )


def await_replacement(formed: ClusterHarness, node: SimNode, group: int = RANGE_ID) -> None:
    assert formed.world.run(60.0, lambda: replica(node, group) > 3 and formed.is_fully_replicated())
    formed.world.run(5.0)
    found = status(formed)
    assert (found.healthy, found.quarantined) == (True, ())
    assert not node.store.replicas.quarantined


@pytest.mark.parametrize(("group", "key"), [(RANGE_ID, FIRST), (0, CATALOG)])
@pytest.mark.parametrize("leads", [True, False])
def test_a_corrupt_replica_is_replaced_under_a_new_id(formed, group, key, leads):
    node = next(each for each in formed.cluster.nodes if (each is formed.leader(group)) == leads)
    other = replica(node, 1 - group)
    restart_corrupt(node, key)
    assert replica(node, group) == 0
    formed.put(b"second", b"row")
    await_replacement(formed, node, group)
    assert status(formed).replaced == ((group, node.node),)
    assert replica(node, 1 - group) == other
    assert formed.get(b"first") == b"row"
    formed.cluster.compare_replicas()


def test_a_quarantined_replica_keeps_its_log_and_stays_out_until_a_sound_quorum_exists(formed):
    down, damaged = [each for each in formed.cluster.nodes if each is not formed.leader()]
    down.crash()
    restart_corrupt(damaged)
    formed.world.run(20.0)
    damaged.crash()
    damaged.restart()
    formed.expect_put_failure(b"second")
    found = status(formed)
    assert (found.healthy, found.quarantined, found.unavailable) == (False, ((RANGE_ID, damaged.node),), 1)
    assert damaged.disk.logs[RANGE_ID].hard_state[0] > 0
    down.restart()
    await_replacement(formed, damaged)


def test_a_damaged_replica_is_kept_while_another_one_is_corrupt_too(formed):
    first, second = [each for each in formed.cluster.nodes if each is not formed.leader()]
    restart_corrupt(first)
    corrupt(second)
    formed.world.run(40.0)
    assert status(formed).quarantined == tuple(sorted((RANGE_ID, each.node) for each in (first, second)))
    assert len(formed.leader().store.replicas.by_group[RANGE_ID].raft.configuration.voters) == 3


def test_a_learner_that_turns_out_corrupt_is_not_waited_for(formed):
    picture = formed.leader(0).store.replicas.by_group[0].machine.refresh_view()
    assert picture.should_wait_for_learners(RANGE_ID, [3], 1.0)
    picture.quarantined = {RANGE_ID: {3}}
    assert not picture.should_wait_for_learners(RANGE_ID, [3], 1.0)


def test_a_node_is_not_drained_beside_a_damaged_replica(formed):
    node = next(each for each in formed.cluster.nodes if each not in (formed.leader(), formed.leader(0)))
    # This holds the repair back.
    formed.leader(0).store.replicas.by_group[0].machine.cluster_view.begin_operator(RANGE_ID, None)
    restart_corrupt(node)
    formed.world.run(5.0)
    assert status(formed).fault_tolerance == 0
    plan = formed.execute(formed.admin_client.client.router.call_pd(GetNodePlan(formed.leader().node, "drain"), 10.0))
    assert "has a damaged replica" in plan.reason


def test_the_right_side_of_a_split_that_was_not_durable_is_quarantined_with_its_left_side(formed):
    node = next(each for each in formed.cluster.nodes if each is not formed.leader())
    node.flush_blocked_until = formed.world.now + 60.0
    formed.execute(formed.admin_operations.send_until_done(AdminSplit(USER_SPACE + b"m")))
    formed.put(b"right", b"row")
    formed.world.run(1.0)
    (right,) = node.store.replicas.by_group.keys() - {0, RANGE_ID}
    node.state_store._pending_commits.clear()
    node.flush_blocked_until = 0.0
    restart_corrupt(node)
    assert right not in node.disk.replica_states and node.disk.logs[right].entries
    formed.put(b"right", b"again")
    assert formed.world.run(60.0, lambda: replica(node) > 3 and replica(node, right) > 3)
    formed.cluster.compare_replicas()


def test_a_check_of_sound_replicas_finds_nothing(formed):
    found = check(formed)
    assert (found.damaged, found.compared, found.unchecked) == (False, True, {})
    assert found.rows == sum(len(rows) for key, rows in formed.leader().disk.rows.items() if key >= b"\x01") > 0


def test_a_check_finds_a_corrupt_row(formed):
    node = formed.cluster.nodes[2]
    corrupt(node)
    assert list(check(formed).corrupt) == [3]
    await_replacement(formed, node)


@pytest.mark.parametrize("place", range(3))
def test_a_replica_that_differs_from_the_majority_is_replaced(formed, place):
    node = formed.cluster.nodes[place]
    falsify(formed, node, b"!")
    assert check(formed).diverged == (node.node,)
    await_replacement(formed, node)
    assert node.disk.rows[FIRST] == formed.cluster.nodes[place - 1].disk.rows[FIRST]


def test_the_background_scrub_finds_a_differing_replica_and_a_corrupt_row(monkeypatch):
    monkeypatch.setattr("argosy.testing.runner.simulation.SCRUB_SECONDS", (7.0,))
    formed = ClusterHarness()
    formed.world.run(10.0)
    node = formed.cluster.nodes[1]
    falsify(formed, node, b"!")
    await_replacement(formed, node)
    before = replica(node)
    corrupt(node)
    assert formed.world.run(60.0, lambda: replica(node) > before)


def test_replicas_that_all_differ_are_only_reported(formed):
    for node in formed.cluster.nodes[1:]:
        node.crash()
    for node, suffix in zip(formed.cluster.nodes[1:], (b"!", b"?"), strict=True):
        key, tail, value = node.disk.rows[FIRST][0]
        node.disk.put(key, tail, value + suffix)
        node.restart()
    formed.cluster.compare_replicas = lambda: None
    formed.world.run(5.0)
    assert check(formed).inconsistent == (1, 2, 3)
    formed.world.run(30.0)
    found = status(formed)
    assert (found.healthy, found.inconsistent, found.quarantined) == (False, (RANGE_ID,), ())
    assert sorted(map(replica, formed.cluster.nodes)) == [1, 2, 3]


def test_a_majority_is_needed_in_both_halves_of_a_joint_configuration():
    a, b, c, d, e = (Member(number, number) for number in range(1, 6))
    joint = Configuration(2, 6, (a, b, c), (a, d, e))
    assert compare_digests(joint, {a: (1,), b: (1,), c: (2,), d: (2,)}) == CompareReplicasResponse(
        (), (1, 2, 3, 4), (5,)
    )
    assert compare_digests(joint, {a: (1,), b: (1,), c: (2,), d: (1,)}) == CompareReplicasResponse(
        (1, 2, 4), (3,), (5,)
    )
    assert compare_digests(joint, {a: (1,), b: (1,)}) == CompareReplicasResponse((), (), (3, 4, 5))


@pytest.mark.parametrize("seed", range(4))
def test_frequent_corruption_among_splits_merges_and_crashes_loses_nothing(seed):
    run = Simulation(seed, "bank", seconds=30.0, nodes=4)
    weights = {"rotten disk": 10, "split": 3, "merge": 3, "move replica": 1, "crash": 1}
    run.nemesis = Nemesis(run.cluster, generate_schedule(seed, 30.0, weights))
    assert run.run().nemesis.counts["rotten disk"] > 0
