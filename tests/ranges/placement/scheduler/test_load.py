"""Tests of balancing by load, on a model in which operators succeed at once."""

import random
from collections import Counter

import pytest

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.base.messages import HOT_KEY, HotSpot
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import (
    HOT_SPOT_EXPIRY_SECONDS,
    OVERLOAD_SECONDS,
    RESAMPLE_SECONDS,
    RETURN_SECONDS,
)
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS, ClusterSettings
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MoveByLoad, Operator, SplitByLoad
from argosy.ranges.placement.scheduler.range_info import RangeStats
from tests.ranges.support.scheduler_harness import SchedulerHarness

CAPACITY = 1000  # the work at which a node of normal speed is saturated


class LoadModel(SchedulerHarness):
    """Ranges with a given work, on nodes whose busy fraction is proportional to their work."""

    def __init__(self, nodes: int, settings: ClusterSettings = NEW_CLUSTER_SETTINGS, hosts: tuple[str, ...] = ()):
        super().__init__(nodes, settings, hosts)
        self.work: dict[int, float] = {}
        self.follower_fraction = 0.4
        self.slowness: dict[int, float] = {}
        self.oracle_work = 0  # of the placement driver, whose leader must then be on node 1
        self.hot_keys: set[int] = set()
        self.noise, self._rng = 0.0, random.Random(1)

    def add_loaded(self, work: float, *voters: int) -> None:
        self.work[self.next_group_id] = work
        self.add_ranges(1, *voters)

    def true_work(self) -> Counter[int]:
        result: Counter[int] = Counter({1: self.oracle_work})
        for group_id, work in self.work.items():
            placement = self.cluster_view.placement(group_id)
            for node in placement.voters:
                result[node] += work if node == placement.leader else work * self.follower_fraction
        return result

    def imbalance(self) -> float:
        work = self.true_work()
        return max(work.values()) * len(self.cluster_view.nodes) / work.total()

    def run(self, seconds: float) -> list[Operator]:
        view, operators = self.cluster_view, []
        for _ in range(int(seconds)):
            view.update_nodes(view.nodes, view.now + 1)
            for group_id, work in self.work.items():
                seen = work * (1 + self._rng.uniform(-self.noise, self.noise))
                figures = {"work": round(seen), "follower_work": round(seen * self.follower_fraction)}
                view.update_stats(group_id, view.stats(group_id)._replace(**figures), view.now)
            work = self.true_work()
            for node in view.nodes:
                view.load.set_node(node, min(100, int(100 * work[node] * self.slowness.get(node, 1) / CAPACITY)), 0)
            view.load.pd_requests += self.oracle_work
            view.observe_load()
            operators += self.step()
        return operators

    def execute(self, operator: Operator) -> None:
        view, group_id = self.cluster_view, operator.group_id
        if isinstance(operator, MoveByLoad):
            view.load.record_move(group_id)
            view.set_members(group_id, operator.voters)
            self.set_leader(group_id, operator.leader)
        elif isinstance(operator, SplitByLoad) and group_id in self.hot_keys:
            view.load.record_no_split_key(group_id, HotSpot(group_id, HOT_KEY, b"k"))
        elif isinstance(operator, SplitByLoad):
            placement = view.placement(group_id)
            self.work[group_id] /= operator.parts
            for _ in range(operator.parts - 1):
                self.work[self.next_group_id] = self.work[group_id]
                self.add_ranges(1, *placement.voters, leader=placement.leader)
        else:
            super().execute(operator)


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@pytest.mark.parametrize("nodes", [3, 4, 6, 9])
@pytest.mark.parametrize("follower_fraction", [0.0, 0.4])
def test_one_hot_range_spreads_evenly_and_then_stays(nodes: int, follower_fraction: float) -> None:
    model = LoadModel(nodes)
    model.follower_fraction, model.noise = follower_fraction, 0.04
    model.add_loaded(0.8 * CAPACITY * nodes / (1 + 2 * follower_fraction), 1, 2, 3)
    assert model.run(OVERLOAD_SECONDS) == [], "a short burst is ignored"
    assert model.run(1) == [SplitByLoad(1, nodes)]
    model.run(60)
    assert model.imbalance() < 1.2
    assert len(model.work) <= 2 * nodes
    assert model.run(300) == []


@pytest.mark.sampled(every=11)
@pytest.mark.extended
@pytest.mark.parametrize("seed", range(12))
def test_random_skew_converges_despite_cold_ranges_and_noise(seed: int) -> None:
    rng = random.Random(seed)
    nodes = rng.randint(4, 8)
    model = LoadModel(nodes)
    model.noise = 0.03
    weights = [rng.random() ** 4 for _ in range(rng.randint(3, 25))]
    for weight in weights:
        model.add_loaded(0.4 * CAPACITY * nodes * weight / sum(weights), *rng.sample(range(1, nodes + 1), 3))
    model.add_ranges(rng.choice((0, 20)), 1, 2, 3, size=20 << 20)
    moves = Counter(each.group_id for each in model.run(120))
    assert model.imbalance() < 1.25
    assert max(moves.values(), default=0) <= 6
    assert len(model.run(120)) <= 2


@pytest.mark.parametrize(
    ("nodes", "work", "settings"),
    [
        (1, 5000, NEW_CLUSTER_SETTINGS),
        (2, 5000, NEW_CLUSTER_SETTINGS),
        (5, 500, NEW_CLUSTER_SETTINGS),
        (5, 5000, ClusterSettings()),
    ],
    ids=["one node", "unreplicated", "light load", "switched off"],
)
def test_nothing_happens_without_a_gain(nodes: int, work: int, settings: ClusterSettings) -> None:
    model = LoadModel(nodes, settings)
    model.add_loaded(work, *((1, 2, 3) if nodes >= 3 else (1,)))
    assert model.run(30) == []


def test_evenly_saturated_cluster_stays_as_it_is() -> None:
    model = LoadModel(3)
    for voters in ((1, 2, 3), (2, 3, 1), (3, 1, 2)):
        model.add_loaded(CAPACITY, *voters)
    assert model.run(30) == []


def test_leader_moves_before_anything_is_split_or_copied() -> None:
    model = LoadModel(3)
    model.follower_fraction = 0.0
    for work, voters in ((400, (1, 2, 3)), (400, (1, 2, 3)), (400, (2, 1, 3)), (0, (3, 1, 2))):
        model.add_loaded(work, *voters)
    assert model.run(30) == [MoveByLoad(2, (1, 2, 3), 3)]


def test_range_that_would_overload_any_node_is_split_instead_of_moving_again() -> None:
    model = LoadModel(6)
    model.add_loaded(2000, 1, 2, 3)
    model.oracle_work = 300
    model.add_range(PD_GROUP_ID, 1, 2, 3, leader=1)
    model.run(1)
    model.cluster_view.load.record_move(1)
    operators = [each for each in model.run(60) if each.group_id == 1]
    assert type(operators[0]) is SplitByLoad


def test_busy_leader_sends_one_snapshot_at_a_time() -> None:
    model = LoadModel(6)
    for _ in range(6):
        model.add_loaded(200, 1, 2, 3)
    kinds = Counter(type(each) for each in model.run(1))
    assert kinds[ChangeReplicas] == 1 and kinds[MoveLeader] >= 2


def test_hot_key_is_reported_until_it_cools_and_keeps_its_node_to_itself() -> None:
    model = LoadModel(5)
    model.add_loaded(2000, 1, 2, 3)
    model.add_loaded(100, 1, 2, 3)
    model.hot_keys, load = {1}, model.cluster_view.load
    model.run(20)
    assert model.cluster_view.placement(1).leader not in model.cluster_view.placement(2).voters
    assert model.run(2 * RESAMPLE_SECONDS) == [SplitByLoad(1, 5)] * 2
    assert list(load.hot_spots()) == [HotSpot(1, HOT_KEY, b"k")]
    model.work[1] = 100
    model.run(1)
    assert list(load.hot_spots()) == []
    model.run(HOT_SPOT_EXPIRY_SECONDS)
    assert load.may_sample(1)


@pytest.mark.long
def test_slow_node_ends_up_with_less_work() -> None:
    model = LoadModel(4)
    model.slowness = {2: 3.0}
    for first in range(16):
        model.add_loaded(45, *[(first + offset) % 4 + 1 for offset in range(3)])
    model.run(120)
    assert model.true_work()[2] * 3.0 < 0.75 * CAPACITY
    assert model.run(1500) == []


def test_load_that_follows_a_range_moves_it_ever_more_rarely() -> None:
    model = LoadModel(3)
    model.follower_fraction, model.hot_keys = 0.0, {1, 2, 3, 4}
    for work, leader in ((400, 1), (0, 1), (0, 2), (0, 3)):
        model.add_loaded(work, leader, *{1, 2, 3} - {leader})
    moves = 0
    for _ in range(600):
        busy_node = model.cluster_view.placement(1).leader
        model.work |= {node + 1: 500 if node == busy_node else 0 for node in (1, 2, 3)}
        for group_id in (2, 3, 4):  # Only range 1 can move.
            model.cluster_view.target_placements.setdefault(group_id, model.cluster_view.placement(group_id))
        moves += len(model.run(1))
    assert 3 <= moves <= 9


def test_moves_respect_hosts_and_avoid_nodes_that_are_out_of_service() -> None:
    model = LoadModel(7, hosts=("a", "b", "c", "a", "d", "e", "f"))
    model.set_state(5, "draining")
    model.set_node(6, "e", silent_seconds=10.0)
    model.add_loaded(2500, 1, 2, 3)
    model.run(60)
    assert len(model.work) > 1
    for placement in model.cluster_view.groups_by_placement:
        assert not {1, 4} <= set(placement.voters) and not {5, 6} & set(placement.voters)


def test_work_of_the_placement_driver_counts_for_its_leader() -> None:
    model = LoadModel(3)
    model.add_range(PD_GROUP_ID, 1, 2, 3, leader=2)
    for _ in range(30):
        model.cluster_view.load.pd_requests += 300
        model.run(1)
    assert [model.cluster_view.load.work(node) for node in (1, 2, 3)] == [0, pytest.approx(300, abs=2), 0]


def even_teams(nodes: int) -> LoadModel:
    """Return teams of three nodes that are evenly 80% busy, with the timestamp oracle on node 1."""
    model = LoadModel(nodes)
    model.cluster_view.fixed_pd_voters = 3
    model.add_range(PD_GROUP_ID, 1, 2, 3, leader=1)
    for index in range(32 * nodes):
        first = index % nodes // 3 * 3
        model.add_loaded(14, *[first + (index + offset) % 3 + 1 for offset in range(3)])
    return model


@pytest.mark.parametrize(("nodes", "leaders"), [(3, 32), (6, 24), (9, 15)])
def test_node_of_the_oracle_leads_fewer_ranges_before_there_is_any_load(nodes: int, leaders: int) -> None:
    model = even_teams(nodes)
    assert all(isinstance(each, MoveLeader) for each in model.run_until_stable())
    assert model.leader_counts()[1] == pytest.approx(leaders, abs=1)


@pytest.mark.extended
@pytest.mark.parametrize("oracle_work", [200, 320])
def test_leaders_stay_put_under_an_even_load_that_comes_and_goes(oracle_work: int) -> None:
    model = even_teams(9)
    model.run_until_stable()
    work, model.noise = model.work, 0.3
    for _ in range(2):
        model.work, model.oracle_work = work, oracle_work
        assert model.run(20) == []
        model.work, model.oracle_work = dict.fromkeys(work, 0), 0
        model.cluster_view.now += RETURN_SECONDS
        assert model.run(2) == []


@pytest.mark.sampled(every=2)
@pytest.mark.extended
@pytest.mark.parametrize(("oracle_work", "remaining"), [(60, 3), (1200, 0)])
def test_ranges_leave_the_node_of_a_busy_timestamp_oracle(oracle_work: int, remaining: int) -> None:
    model, nodes = LoadModel(64), 64
    model.add_range(PD_GROUP_ID, 1, 2, 3, leader=1)
    for first in range(nodes):
        model.add_loaded(450, *[(first + offset) % nodes + 1 for offset in range(3)])
    model.oracle_work = oracle_work
    model.run(30)
    assert sum(1 in model.cluster_view.placement(group_id).voters for group_id in model.work) == remaining
    assert model.cluster_view.placement(PD_GROUP_ID).leader == 1
    assert model.run(60) == []


def test_range_with_few_but_costly_requests_is_not_merged() -> None:
    model = LoadModel(3)
    model.add_ranges(1, 1, 2, 3)
    assert model.cluster_view.is_mergeable(1)
    model.cluster_view.update_stats(1, RangeStats(9, 1, 0, 0, work=500))
    assert not model.cluster_view.is_mergeable(1)


def test_counts_do_not_undo_moves_by_load_during_a_lull() -> None:
    model = LoadModel(3)
    model.follower_fraction = 0.0
    for leader in (1, 1, 1, 2, 2, 2, 3, 3, 3):
        model.add_loaded(0, leader, *{1, 2, 3} - {leader})
    model.add_range(PD_GROUP_ID, 1, 2, 3, leader=1)
    moves = []
    for level in (1, 0) * 3:
        model.work = dict.fromkeys(model.work, 100 * level)
        model.oracle_work = 600 * level
        moves.append(len(model.run(30)))
    assert moves[0] and not any(moves[1:]), moves


@pytest.mark.parametrize("first_leaders", [(1, 1, 1), (1, 2, 3)])
def test_near_leaders_give_way_to_load_and_return_after_it(first_leaders: tuple[int, ...]) -> None:
    model = LoadModel(3)
    model.follower_fraction = 0.0
    model.cluster_view.distant = frozenset((2, 3))
    for leader in first_leaders * 4:
        model.add_loaded(90, leader, *{1, 2, 3} - {leader})
    moves = Counter(each.group_id for each in model.run(30))
    assert model.true_work()[1] < 0.6 * CAPACITY
    assert max(moves.values(), default=0) <= 1
    assert model.run(30) == []
    model.work = dict.fromkeys(model.work, 10)
    model.cluster_view.now += RETURN_SECONDS
    model.run(3)
    assert model.leader_counts()[1] == 12
