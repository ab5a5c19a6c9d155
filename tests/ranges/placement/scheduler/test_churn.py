"""Tests that scheduling comes to rest in few moves, while operators take time and overlap."""

from random import Random

import pytest

from argosy.ranges.placement.protocol.config import (
    LEADER_TOLERANCE_PERCENT,
    REPLICA_TOLERANCE_PERCENT,
    RETURN_SECONDS,
)
from argosy.ranges.placement.scheduler.operators import ChangeReplicas
from tests.ranges.support.scheduler_harness import SchedulerHarness
from tests.ranges.support.timed_scheduler import CAPACITY, TimedScheduler


def generated_cluster(seed: int, labels: bool, balance_load: bool) -> TimedScheduler:
    """Return 3 to 12 nodes, with 1 to 200 ranges on some or all of them and a skewed load."""
    rng = Random(seed)
    nodes, ranges = rng.randint(3, 12), rng.randint(1, rng.choice((12, 40, 200)))
    hosts = tuple(f"h{rng.randrange(nodes)}" for _ in range(nodes)) if labels else ()
    cluster = TimedScheduler(nodes, balance_load, rng, hosts)
    occupied = range(1, rng.choice((3, rng.randint(3, nodes), nodes)) + 1)
    for _ in range(ranges):
        cluster.add_ranges(1, *rng.sample(occupied, 3))
    warm = rng.sample(range(1, ranges + 1), min(ranges, rng.randint(1, 30)))
    weights = {group_id: rng.random() ** 4 + 0.01 for group_id in warm}
    scale = rng.uniform(0.1, 0.45) * CAPACITY * nodes / sum(weights.values())
    cluster.work = {group_id: weight * scale for group_id, weight in weights.items()}
    return cluster


@pytest.mark.sampled(every=4)
@pytest.mark.extended
@pytest.mark.parametrize("labels", [False, True])
@pytest.mark.parametrize("balance_load", [False, True])
def test_cluster_comes_to_rest_and_no_replica_returns(labels: bool, balance_load: bool) -> None:
    for seed in range(25):
        cluster = generated_cluster(seed, labels, balance_load)
        cluster.settle()
        assert cluster.returns == [], f"seed {seed}"


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("ranges", [6, 12, 35, 200])
@pytest.mark.parametrize(("balance_load", "work"), [(False, 0), (True, 0), (True, 1.5 * CAPACITY)])
def test_growth_from_three_to_six_nodes_ends_even_in_few_moves(ranges: int, balance_load: bool, work: float) -> None:
    cluster = TimedScheduler(3, balance_load, Random(1))
    for index in range(ranges):
        cluster.add_ranges(1, 1, 2, 3, leader=index % 3 + 1)
    cluster.work = dict.fromkeys(range(1, ranges + 1), work / ranges)
    cluster.settle()
    for node in (4, 5, 6):
        cluster.set_node(node)
    cluster.settle()
    # A team leads all of its ranges, so the difference between the teams adds to that within them.
    between_teams = ranges * REPLICA_TOLERANCE_PERCENT // 400
    for counts, percent, extra in (
        (cluster.replica_counts(), REPLICA_TOLERANCE_PERCENT, 0),
        (cluster.leader_counts(), LEADER_TOLERANCE_PERCENT, between_teams),
    ):
        by_node = [counts[node] for node in range(1, 7)]
        assert max(by_node) - min(by_node) <= max(1, counts.total() * percent // 600) + extra
    assert cluster.copies - cluster.team_copies <= 3 * ranges / 2, "balancing copies only the new nodes' half"
    assert cluster.team_copies <= ranges / 10, "balancing leaves next to all ranges in a team"
    assert cluster.transfers <= 2 * ranges / 3


def test_leaders_even_out_between_nodes_that_share_no_range() -> None:
    harness = SchedulerHarness(3, hosts=("a", "b", "c"))
    for node, host in ((4, "a"), (5, "b")):
        harness.set_node(node, host)
    harness.add_ranges(2, 1, 2, 3, leader=1)
    harness.add_range(3, 1, 2, 3, leader=2)
    harness.add_range(4, 3, 4, 5, leader=3)
    harness.add_range(5, 3, 4, 5, leader=4)
    harness.run_until_stable()
    assert [harness.leader_counts()[node] for node in range(1, 6)] == [1] * 5


def test_manual_move_is_evened_out_with_another_range() -> None:
    cluster = TimedScheduler(4, True, Random(1))
    for first in range(8):
        cluster.add_ranges(1, *[(first + offset) % 4 + 1 for offset in range(3)])
    cluster.settle()
    cluster.begin(ChangeReplicas(1, (1, 2, 4)))
    cluster.settle()
    assert (cluster.copies, cluster.returns) == (2, [])
    view = cluster.cluster_view
    assert view.load.is_return(1, (3,))
    view.update_nodes(view.nodes, view.now + RETURN_SECONDS)
    view.observe_load()
    assert not view.load.is_return(1, (3,))


def test_node_that_was_dead_gets_its_replicas_back_at_once() -> None:
    cluster = TimedScheduler(4, True, Random(1))
    cluster.add_ranges(12, 1, 2, 3)
    cluster.settle()
    cluster.kill(4)
    cluster.settle()
    cluster.set_node(4)
    cluster.settle()
    assert set(cluster.replica_counts().values()) == {9}
