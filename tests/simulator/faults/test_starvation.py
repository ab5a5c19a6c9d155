"""Tests that nodes that are short of CPU give a slow cluster and not an unavailable one (rule Z8)."""

from itertools import pairwise
from random import Random

import pytest

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.pauses import MEMORY_SECONDS
from argosy.testing.controls import split_at
from argosy.testing.sim.cluster import SimNode
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.injectors.node import starve

RANGES = 20
MEAN_PAUSE_SECONDS = 0.8
LEARNING_SECONDS = 20.0  # by which the nodes have seen each other pause


def split_cluster(seed: int) -> ClusterHarness:
    harness = ClusterHarness(seed)
    for number in range(1, RANGES):
        harness.execute(split_at(harness.admin_client.client.router, b"%04d" % number))
    harness.world.run(15.0)
    return harness


def starve_nodes(harness: ClusterHarness, nodes: list[SimNode], seconds: float) -> None:
    for node in nodes:
        node.stepper.starve(seconds, MEAN_PAUSE_SECONDS, Random(f"{harness.world.seed} {node}"))


def start_writers(harness: ClusterHarness) -> list[float]:
    """Start eight clients that write to random ranges. Returns the growing list of the times of their successes."""
    world, rng, successes = harness.world, Random(harness.world.seed), []

    def write() -> Coro[None]:
        while True:
            try:
                yield from harness.admin_client.database.put(b"%04d/key" % rng.randrange(RANGES), b"value")
                successes.append(world.now)
            except Unavailable, OutcomeUnknown:
                pass
            yield Sleep(0.5)

    for _ in range(8):
        harness.admin_client.spawn(write())
    return successes


def elections_during(harness: ClusterHarness, seconds: float) -> int:
    before = len(harness.cluster.safety.leaders)
    harness.world.run(seconds)
    return len(harness.cluster.safety.leaders) - before


@pytest.mark.long
@pytest.mark.parametrize("starved", [1, 2, 3])
@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.long)])
def test_starved_cluster_keeps_its_leaders_and_takes_writes(seed: int, starved: int) -> None:
    """Without margins, a minute has about 200 elections. With one starved node, balancing used to cause them."""
    harness = split_cluster(seed)
    starve_nodes(harness, harness.cluster.nodes[:starved], LEARNING_SECONDS + 60.0)
    successes = start_writers(harness)
    harness.world.run(LEARNING_SECONDS)
    start = harness.world.now
    assert elections_during(harness, 60.0) <= RANGES
    times = [start, *[each for each in successes if each > start], harness.world.now]
    assert max(later - earlier for earlier, later in pairwise(times)) <= 10.0


def failover_seconds(harness: ClusterHarness) -> float:
    old, start = harness.leader(), harness.world.now
    old.crash(silent=True)
    others = [node.store.replicas.by_group[RANGE_ID] for node in harness.cluster.nodes if node is not old]
    assert harness.world.run(60.0, lambda: any(replica.leader_term for replica in others))
    return harness.world.now - start


@pytest.mark.parametrize("history", ["healthy", "one pause", "starved earlier"])
def test_failover_is_fast_on_nodes_that_are_not_starved(history: str) -> None:
    harness = ClusterHarness()
    if history == "one pause":
        for node in harness.cluster.nodes:
            node.pause(3.0)
        harness.world.run(8.0)
    elif history == "starved earlier":
        starve_nodes(harness, harness.cluster.nodes, 20.0)
        harness.world.run(21.0 + MEMORY_SECONDS)
    assert [node.store.liveness.table.expected_pause for node in harness.cluster.nodes] == [0.0] * 3
    assert failover_seconds(harness) < 2.5, "the support of 0.7 s, and time to repeat a split vote"


def test_starved_nodes_replace_a_dead_leader() -> None:
    harness = ClusterHarness()
    starve_nodes(harness, harness.cluster.nodes, 200.0)
    harness.world.run(LEARNING_SECONDS)
    assert failover_seconds(harness) < 40.0


def test_starved_follower_keeps_the_entries_that_a_lagging_replica_needs() -> None:
    """The follower can then lead without sending a snapshot."""
    harness = ClusterHarness()
    leader = harness.leader()
    follower, lagging = (node for node in harness.cluster.nodes if node is not leader)
    starve_nodes(harness, harness.cluster.nodes, 200.0)
    harness.world.run(LEARNING_SECONDS)
    lagging.stall_seconds = 200.0
    lagging_index = lagging.store.replicas.by_group[RANGE_ID].raft.log.last_index
    replicas = [node.store.replicas.by_group[RANGE_ID] for node in (leader, follower)]
    start_writers(harness)
    assert harness.world.run(100.0, lambda: all(each.flushed_index > lagging_index + 5 for each in replicas))
    assert all(each.raft.log.offset <= lagging_index for each in replicas)


def test_starvation_fault_ends_when_the_cluster_is_healed() -> None:
    harness = ClusterHarness()
    assert "starved" in harness.inject(starve)
    starve_nodes(harness, harness.cluster.nodes, 1000.0)
    harness.world.run(LEARNING_SECONDS)
    assert all(node.store.liveness.table.own_margin for node in harness.cluster.nodes)
    harness.cluster.heal()
    harness.world.run(MEMORY_SECONDS + 10.0)
    assert [node.store.liveness.table.own_margin for node in harness.cluster.nodes] == [0.0] * 3
