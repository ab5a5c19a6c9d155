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
from argosy.testing.sim.cluster import SimNode
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.injectors.nemesis import Nemesis
from tests.simulator.injectors.schedule import generate_schedule
from tests.simulator.runner.simulation import Simulation

FIRST = encode_key(USER_SPACE + b"first")
CATALOG = b"\x00c"


@pytest.fixture
def harness() -> ClusterHarness:
    harness = ClusterHarness()
    harness.world.run(10.0)  # The rows become durable.
    return harness


def corrupt(node: SimNode, key: bytes = FIRST) -> None:
    node.disk.flip_row_bit(node.disk.rows[key][0], Random(1).randrange)
    node.has_latent_corruption = True


def restart_corrupt(node: SimNode, key: bytes = FIRST) -> None:
    node.crash()
    corrupt(node, key)
    node.restart()


def diverge(harness: ClusterHarness, node: SimNode, suffix: bytes) -> None:
    """Change a value on one node in a way that passes every local check."""
    harness.cluster.compare_replicas = lambda: None
    node.crash()
    key, key_suffix, value = node.disk.rows[FIRST][0]
    node.disk.put(key, key_suffix, value + suffix)
    node.restart()
    node.has_latent_corruption = True
    harness.world.run(3.0)


def status(harness: ClusterHarness):
    return harness.execute(harness.admin_client.client.router.call_pd(GetClusterStatus(), 10.0))


def replica_id(node: SimNode, group: int = RANGE_ID) -> int:
    local = node.store.replicas.by_group.get(group) if node.up else None
    return 0 if local is None or local.machine is None else local.replica_id


def check(harness: ClusterHarness):
    router = harness.admin_client.client.router
    descriptor = harness.execute(router.locate(USER_SPACE + b"first", 5.0))
    return harness.execute(
        check_group(RANGE_ID, [1, 2, 3], lambda message: router.call_group(descriptor, message, 15.0))
    )


def await_replacement(harness: ClusterHarness, node: SimNode, group: int = RANGE_ID) -> None:
    assert harness.world.run(60.0, lambda: replica_id(node, group) > 3 and harness.is_fully_replicated())
    harness.world.run(5.0)
    health = status(harness)
    assert (health.healthy, health.quarantined) == (True, ())
    assert not node.store.replicas.quarantined


@pytest.mark.parametrize(("group", "key"), [(RANGE_ID, FIRST), (0, CATALOG)])
@pytest.mark.parametrize("leads", [True, False])
def test_corrupt_replica_is_replaced_under_a_new_id(harness, group, key, leads):
    node = next(each for each in harness.cluster.nodes if (each is harness.leader(group)) == leads)
    other = replica_id(node, 1 - group)
    restart_corrupt(node, key)
    assert replica_id(node, group) == 0
    harness.put(b"second", b"row")
    await_replacement(harness, node, group)
    assert status(harness).replaced == ((group, node.node),)
    assert replica_id(node, 1 - group) == other
    assert harness.get(b"first") == b"row"
    harness.cluster.compare_replicas()


def test_quarantined_replica_keeps_its_log_until_an_intact_quorum_exists(harness):
    down, damaged = [each for each in harness.cluster.nodes if each is not harness.leader()]
    down.crash()
    restart_corrupt(damaged)
    harness.world.run(20.0)
    damaged.crash()
    damaged.restart()
    harness.expect_put_failure(b"second")
    health = status(harness)
    assert (health.healthy, health.quarantined, health.unavailable) == (False, ((RANGE_ID, damaged.node),), 1)
    assert damaged.disk.logs[RANGE_ID].hard_state[0] > 0
    down.restart()
    await_replacement(harness, damaged)


def test_corrupt_replica_is_kept_while_a_second_one_is_corrupt(harness):
    first, second = [each for each in harness.cluster.nodes if each is not harness.leader()]
    restart_corrupt(first)
    corrupt(second)
    harness.world.run(40.0)
    assert status(harness).quarantined == tuple(sorted((RANGE_ID, each.node) for each in (first, second)))
    assert len(harness.leader().store.replicas.by_group[RANGE_ID].raft.configuration.voters) == 3


def test_scheduler_does_not_wait_for_a_corrupt_learner(harness):
    view = harness.leader(0).store.replicas.by_group[0].machine.refresh_view()
    assert view.should_wait_for_learners(RANGE_ID, [3], 1.0)
    view.quarantined = {RANGE_ID: {3}}
    assert not view.should_wait_for_learners(RANGE_ID, [3], 1.0)


def test_drain_is_refused_while_another_replica_is_corrupt(harness):
    node = next(each for each in harness.cluster.nodes if each not in (harness.leader(), harness.leader(0)))
    # A running operator delays the repair.
    harness.leader(0).store.replicas.by_group[0].machine.cluster_view.begin_operator(RANGE_ID, None)
    restart_corrupt(node)
    harness.world.run(5.0)
    assert status(harness).fault_tolerance == 0
    plan = harness.execute(
        harness.admin_client.client.router.call_pd(GetNodePlan(harness.leader().node, "drain"), 10.0)
    )
    assert "has a damaged replica" in plan.reason


def test_unflushed_split_is_quarantined_with_its_left_replica(harness):
    node = next(each for each in harness.cluster.nodes if each is not harness.leader())
    node.flush_blocked_until = harness.world.now + 60.0
    harness.execute(harness.admin_operations.send_until_done(AdminSplit(USER_SPACE + b"m")))
    harness.put(b"right", b"row")
    harness.world.run(1.0)
    (right,) = node.store.replicas.by_group.keys() - {0, RANGE_ID}
    node.state_store._pending_commits.clear()
    node.flush_blocked_until = 0.0
    restart_corrupt(node)
    assert right not in node.disk.replica_states and node.disk.logs[right].entries
    harness.put(b"right", b"again")
    assert harness.world.run(60.0, lambda: replica_id(node) > 3 and replica_id(node, right) > 3)
    harness.cluster.compare_replicas()


def test_consistency_check_of_intact_replicas_finds_nothing(harness):
    result = check(harness)
    assert (result.damaged, result.compared, result.unchecked) == (False, True, {})
    assert result.rows == sum(len(rows) for key, rows in harness.leader().disk.rows.items() if key >= b"\x01") > 0


def test_consistency_check_finds_a_corrupt_row(harness):
    node = harness.cluster.nodes[2]
    corrupt(node)
    assert list(check(harness).corrupt) == [3]
    await_replacement(harness, node)


@pytest.mark.parametrize("position", range(3))
def test_replica_that_differs_from_the_majority_is_replaced(harness, position):
    node = harness.cluster.nodes[position]
    diverge(harness, node, b"!")
    assert check(harness).diverged == (node.node,)
    await_replacement(harness, node)
    assert node.disk.rows[FIRST] == harness.cluster.nodes[position - 1].disk.rows[FIRST]


def test_background_scrub_finds_a_diverged_replica_and_a_corrupt_row(monkeypatch):
    monkeypatch.setattr("argosy.testing.sim.builder.SCRUB_SECONDS", (7.0,))
    harness = ClusterHarness()
    harness.world.run(10.0)
    node = harness.cluster.nodes[1]
    diverge(harness, node, b"!")
    await_replacement(harness, node)
    before = replica_id(node)
    corrupt(node)
    assert harness.world.run(60.0, lambda: replica_id(node) > before)


def test_replicas_that_all_differ_are_only_reported(harness):
    for node in harness.cluster.nodes[1:]:
        node.crash()
    for node, suffix in zip(harness.cluster.nodes[1:], (b"!", b"?"), strict=True):
        key, key_suffix, value = node.disk.rows[FIRST][0]
        node.disk.put(key, key_suffix, value + suffix)
        node.restart()
    harness.cluster.compare_replicas = lambda: None
    harness.world.run(5.0)
    assert check(harness).inconsistent == (1, 2, 3)
    harness.world.run(30.0)
    health = status(harness)
    assert (health.healthy, health.inconsistent, health.quarantined) == (False, (RANGE_ID,), ())
    assert sorted(map(replica_id, harness.cluster.nodes)) == [1, 2, 3]


def test_digest_majority_is_needed_in_both_halves_of_a_joint_configuration():
    a, b, c, d, e = (Member(number, number) for number in range(1, 6))
    joint = Configuration(2, 6, (a, b, c), (a, d, e))
    assert compare_digests(joint, {a: (1,), b: (1,), c: (2,), d: (2,)}) == CompareReplicasResponse(
        (), (1, 2, 3, 4), (5,)
    )
    assert compare_digests(joint, {a: (1,), b: (1,), c: (2,), d: (1,)}) == CompareReplicasResponse(
        (1, 2, 4), (3,), (5,)
    )
    assert compare_digests(joint, {a: (1,), b: (1,)}) == CompareReplicasResponse((), (), (3, 4, 5))


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_frequent_corruption_among_splits_merges_and_crashes_loses_nothing(seed):
    run = Simulation(seed, "bank", seconds=30.0, nodes=4)
    weights = {"rotten disk": 10, "split": 3, "merge": 3, "move replica": 1, "crash": 1}
    run.nemesis = Nemesis(run.cluster, generate_schedule(seed, 30.0, weights))
    assert run.run().nemesis.counts["rotten disk"] > 0
