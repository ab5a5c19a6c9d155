"""The judgement of sick nodes (rules SN), and placement by room and bytes (rules SP)."""

from dataclasses import replace
from itertools import combinations, cycle, islice
from random import Random
from unittest.mock import Mock

import pytest

from argosy.node.liveness.delays import ROUND_TRIP_WINDOW, Delay, DelayMeter
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.conditions import NodeVitals
from argosy.ranges.placement.scheduler.nodes.sickness import SickList, leader_share
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.obstacles import obstacles, room_warnings
from argosy.ranges.placement.scheduler.operators import ChangeReplicas
from argosy.ranges.placement.scheduler.policy import diversify, schedule
from argosy.ranges.placement.scheduler.projection import ProjectedView
from tests.ranges.support.scheduler_harness import SchedulerHarness
from tests.work import lines_of

MIB = 1 << 20


def steady(milliseconds, least_ever=1):
    return Delay(*[milliseconds * 1000] * 4, least_ever * 1000)


def cluster(syncs=(1, 1, 1), link=None, region="", lag=0):
    """Return nodes with these sync times. The other arguments describe the first."""
    ids = range(1, len(syncs) + 1)
    nodes = {}
    for node, sync in zip(ids, syncs, strict=True):
        trips = tuple((other, link if link and 1 in (node, other) else steady(1)) for other in ids if other != node)
        vitals = NodeVitals(sync=steady(sync), lag=steady(lag * (node == 1)), round_trips=trips)
        nodes[node] = NodeView(node, Locality(region * (node == 1)), "up", 0.0, vitals=vitals)
    return nodes


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        pytest.param(cluster((400, 1, 1)), {1}, id="slow disk"),
        pytest.param(cluster((20, 1, 1)), set(), id="spinning disk"),
        pytest.param(cluster((400, 400, 1)), set(), id="slow majority"),
        pytest.param(cluster((400, 400, 1, 1)), set(), id="slow half"),
        pytest.param(cluster((400, 400, 1, 1, 1)), {1, 2}, id="two of five"),
        pytest.param(cluster((1, 400, 1), steady(300)), {1}, id="two kinds in three"),
        pytest.param(cluster(link=steady(150)), {1}, id="slow link"),
        pytest.param(cluster(link=steady(300), region="far"), set(), id="distant region"),
        pytest.param(cluster(link=steady(150, 150)), set(), id="distant without labels"),
        pytest.param(cluster(link=steady(300, 300)), {1}, id="slow from the start"),
        pytest.param(cluster(link=steady(330)._replace(least_recent=60_000), region="far"), {1}, id="distant loss"),
        pytest.param(cluster((200, 1, 1), steady(200), lag=100), set(), id="busy"),
    ],
)
def test_nodes_are_judged_against_their_peers(nodes, expected):
    sick = SickList()
    sick.examine(nodes, 0.0)
    assert not sick.restricted
    sick.examine(nodes, 1.0)
    assert set(sick.restricted) == expected


def test_each_relapse_doubles_the_rest_also_under_a_new_leader():
    sick, now, rests = SickList(), 0, []
    for _ in range(3):
        sick.examine(cluster((400, 1, 1)), now)
        sick.examine(cluster((400, 1, 1)), now + 1)
        records, sick, now = sick.records.values(), SickList(), 0
        sick.inherit(records, now)
        while not leader_share(sick.records[1]):
            now += 1
            sick.examine(cluster(), now)
        rests.append(now - 1)
    assert rests == [30, 60, 120]


def test_one_long_pause_is_no_symptom():
    meter = DelayMeter(ROUND_TRIP_WINDOW)
    for tick in range(30):
        meter.add_wait(tick, 25 if 10 <= tick < 25 else tick + 0.001)
    assert meter.summary().recent == 1_000


class Disks(SchedulerHarness):
    """Nodes whose disks have these usable sizes in MiB, or one disk of the first size that all of them share."""

    def __init__(self, *sizes, hosts=(), is_shared=False):
        super().__init__(len(sizes), hosts=hosts)
        self.sizes, self.is_shared = dict(enumerate(sizes, 1)), is_shared

    def stored(self):
        return [self.cluster_view.space.range_bytes[node] // MIB for node in self.sizes]

    def report(self, compression=1):
        view, nodes = self.cluster_view, {}
        for node, size in self.sizes.items():
            used = view.space.range_bytes[node] // compression
            room = size * MIB - (view.space.range_bytes.total() if self.is_shared else used)
            vitals = NodeVitals(size * MIB, used, room, 0, max(0, room), 1 if self.is_shared else node)
            nodes[node] = replace(view.nodes[node], vitals=vitals)
        view.update_nodes(nodes, view.now)

    def step(self):
        self.report()
        return super().step()

    def moves(self):
        return [each for each in self.run_until_stable() if isinstance(each, ChangeReplicas)]


def test_repair_never_fills_its_target_and_says_so():
    disks = Disks(9000, 9000, 9000, 200)
    disks.add_ranges(10, 1, 2, 3, size=60 * MIB)
    disks.add_ranges(1, 1, 2, 3, size=MIB)
    disks.kill(3)
    disks.moves()
    assert disks.stored()[3] == 121
    (problem,) = obstacles(disks.cluster_view)
    assert problem.startswith("range 3 and 7 more cannot be repaired: no other machine is in service and has room")


@pytest.mark.parametrize(("spare_disk", "warns"), [(300, False), (180, True)])
def test_the_room_for_a_rebuild_counts_compressed_bytes(spare_disk, warns):
    disks = Disks(9000, 9000, 9000, spare_disk)
    disks.add_ranges(10, 1, 2, 3, size=60 * MIB)
    disks.report(compression=4)
    assert any("no room to rebuild" in each for each in room_warnings(ProjectedView(disks.cluster_view))) == warns


def test_running_move_reserves_its_room():
    disks = Disks(9000, 9000, 9000, 130)
    disks.add_ranges(3, 1, 2, 3, size=60 * MIB)
    disks.kill(3)
    disks.report()
    view = disks.cluster_view
    view.begin_operator(1, view.placement(1).with_voters((1, 2, 4)))
    assert not any(isinstance(each, ChangeReplicas) for each in schedule(view))


def test_spread_comes_before_room():
    disks = Disks(100, 9000, 9000, 9000, hosts=("zone=a", "zone=b", "zone=c", "zone=c"))
    disks.add_ranges(10, 1, 2, 3, size=10 * MIB)
    disks.moves()
    assert disks.stored() == [100, 100, 50, 50]
    assert "node 1 cannot shed" in next(obstacles(disks.cluster_view))


def test_stores_of_one_nearly_full_disk_do_not_trade_replicas():
    disks = Disks(*[1000] * 4, is_shared=True)
    for voters, size in (((1, 2, 3), 20), ((1, 2, 4), 3), ((1, 3, 4), 3), ((2, 3, 4), 3)):
        disks.add_ranges(10, *voters, size=size * MIB)
    assert disks.moves() == []
    assert sum(each.free for each in disks.cluster_view.space.rooms(disks.cluster_view.nodes).values()) == 130 * MIB


def test_fast_writes_make_a_node_shed_earlier():
    disks = Disks(100, 9000, 9000, 9000)
    disks.add_ranges(1, 1, 2, 3, size=55 * MIB)
    assert disks.moves() == []
    disks.set_leader(1, 1, 63 * MIB)
    assert disks.moves() == [ChangeReplicas(1, (2, 3, 4))]


def test_bytes_and_counts_both_become_even():
    disks = Disks(*[1 << 20] * 6)
    disks.add_ranges(40, 1, 2, 3, size=60 * MIB)
    disks.add_ranges(40, 4, 5, 6, size=0)
    disks.moves()
    counts = disks.replica_counts().values()
    assert max(disks.stored()) - min(disks.stored()) <= 128 and max(counts) - min(counts) <= 2


@pytest.mark.parametrize("seed", range(30))
def test_scheduling_converges_and_fills_no_disk(seed):
    rng = Random(seed)
    sizes = [rng.choice((300, 600, 1200, 9000)) for _ in range(rng.randint(4, 8))]
    disks = Disks(*sizes, hosts=tuple(f"zone={rng.choice('abcd')}" for _ in sizes) * (seed % 2))
    for _ in range(40):
        disks.add_ranges(1, *rng.sample(sorted(disks.sizes), 3), size=rng.choice((0, 1, 20, 60)) * MIB)
    before = disks.stored()
    assert len(disks.moves()) <= 120
    assert all(now <= max(then, 0.95 * size) for now, then, size in zip(disks.stored(), before, sizes, strict=True))


def test_small_disks_that_take_no_more_do_not_hold_up_balancing():
    disks = Disks(*[1 << 20] * 4, *[100] * 36)
    disks.add_ranges(60, 1, 2, 3, size=40 * MIB)
    disks.moves()
    assert disks.stored()[4:] == [40] * 36 and min(disks.stored()[:4]) >= 35 * 40


def test_placement_driver_is_repaired_on_a_disk_that_takes_no_more_ranges():
    disks = Disks(*[1000] * 4)
    disks.add_ranges(16, 1, 2, 4, size=60 * MIB)
    disks.add_range(0, 1, 2, 3)
    disks.kill(3)
    assert disks.moves() == [ChangeReplicas(0, (1, 2, 4))]


def test_new_leader_does_not_take_unreported_ranges_for_empty():
    disks = Disks(*[1 << 20] * 6)
    disks.add_ranges(20, 1, 2, 3, size=60 * MIB)
    for group_id in range(21, 41):
        disks.cluster_view.set_members(group_id, (4, 5, 6))
    assert disks.moves() == []


def triples(disks, *contents):
    """Give each three nodes their own ranges, with each (count, size in MiB) in turn."""
    for first, (count, size) in zip(range(1, len(disks.sizes), 3), cycle(contents)):
        for leader in range(first, first + 3):
            disks.add_ranges(count // 3, first, first + 1, first + 2, leader=leader, size=size * MIB)
    return disks


@pytest.mark.parametrize(
    ("sizes", "contents"),
    [
        pytest.param((40_000, 42_360), [(900, 40)], id="shedding has reached its margin"),
        pytest.param((1 << 20, 1 << 20), [(1140, 30), (630, 60)], id="bytes forbid even counts"),
    ],
)
def test_round_at_rest_does_not_search_the_ranges_for_each_pair_of_nodes(monkeypatch, sizes, contents):
    disks = triples(Disks(*sizes * 9), *contents)
    disks.report()
    monkeypatch.setattr(disks.cluster_view, "stats", stats := Mock(wraps=disks.cluster_view.stats))
    assert not schedule(disks.cluster_view)
    assert stats.call_count < len(disks.cluster_view) / 2


def test_full_zone_does_not_cost_a_search_for_each_placement():
    def cost(placements):
        disks = Disks(*[1 << 20] * 40, 10, hosts=("zone=a",) * 20 + ("zone=b",) * 20 + ("zone=c",))
        for pair in islice(combinations(range(1, 21), 2), placements):
            disks.add_ranges(1, *pair, 21, size=40 * MIB)
        disks.report()
        projection = ProjectedView(disks.cluster_view)
        return lines_of(lambda: list(diversify(projection)))

    assert cost(90) < 1.2 * cost(30)


def moves_with_vitals(disks, changes):
    """Return the replica moves of one round, with these fields of each node's report changed."""
    disks.report()
    view = disks.cluster_view
    nodes = {node: replace(each, vitals=each.vitals.replace(**changes(node))) for node, each in view.nodes.items()}
    view.update_nodes(nodes, view.now)
    return [each for each in schedule(view) if isinstance(each, ChangeReplicas)]


@pytest.mark.parametrize(("room", "count"), [(40, 0), (5, 1)], ids=["limited by the disk", "limited by --max-disk"])
def test_only_a_store_with_its_own_limit_sheds_within_a_file_system(room, count):
    disks = Disks(*[1000] * 4, is_shared=True)
    disks.add_ranges(1, 1, 2, 3, size=MIB)
    first = {"used": 100 * MIB, "room": room * MIB}
    assert len(moves_with_vitals(disks, lambda node: {"free": 40 * MIB, **(first if node == 1 else {})})) == count


@pytest.mark.parametrize(("used", "count"), [(60, 1), (180, 0)])
def test_repair_expects_a_range_to_take_as_much_disk_as_elsewhere(used, count):
    disks = Disks(9000, 9000, 9000, 150)
    disks.add_ranges(1, 1, 2, 3, size=60 * MIB)
    disks.kill(3)
    assert len(moves_with_vitals(disks, lambda node: {"used": used * MIB} if node < 4 else {})) == count


@pytest.mark.parametrize(("capacity", "ranges"), [(100, 1), (10, 2)])
def test_merge_fills_no_disk(capacity, ranges):
    disks = Disks(capacity, 9000, 9000, 9000)
    view = disks.cluster_view
    view.update_settings(view.settings.replace(merge_bytes=16 * MIB))
    disks.add_ranges(1, 1, 2, 3, size=5 * MIB)
    disks.add_ranges(1, 2, 3, 4, size=5 * MIB)
    view.set_left_neighbor(2, 1)
    view.update_nodes(view.nodes, 1e6)
    disks.moves()
    assert len(view) == ranges


def test_single_witness_evicts_nobody():
    nodes, sick = cluster((1, 1, 1, 1), steady(150)), SickList()
    for node in (3, 4):
        vitals = nodes[node].vitals
        nodes[node] = replace(nodes[node], vitals=vitals.replace(round_trips=vitals.round_trips[1:]))
    sick.examine(nodes, 0.0)
    sick.examine(nodes, 1.0)
    assert not sick.restricted
