"""Sick nodes, small disks and narrow links in a simulated cluster (rules SN and SP)."""

from dataclasses import replace
from itertools import pairwise

import pytest

import argosy.testing
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.admin import GetClusterStatus, MoveReplica
from argosy.ranges.placement.protocol.conditions import GetHistory, SetSnapshotRate
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.testing.sim.network import LAN, Slowdown
from tests.simulator import uneven_scenarios
from tests.simulator.invariants.rest import check_rest, recent_changes
from tests.simulator.invariants.spread import groups
from tests.simulator.uneven_scenarios import MIB, RANGES, UnevenCluster, p90

AMPLE = 1 << 40
CALM = replace(LAN, spike_probability=0.0)


def seeds(usual, total):
    return [pytest.param(seed, marks=[] if seed in usual else [pytest.mark.long]) for seed in range(total)]


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("seed", seeds(range(4, 8), 40))
def test_writes_return_to_the_latency_of_the_healthy_nodes(seed):
    assert "evicted" in uneven_scenarios.sickness(seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.longest) for each in (1, 2, 3))])
@pytest.mark.parametrize("scenario", ["capacity", "steady"])
def test_long_scenario(scenario, seed):
    assert uneven_scenarios.SCENARIOS[scenario](seed)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("illness", ["slow disk", "slow link"])
def test_cluster_that_is_slow_everywhere_evicts_nobody(illness):
    run = UnevenCluster(disks=[AMPLE] * 3)
    for node in (1, 2, 3):
        run.infect(node, illness)
    run.load(15)
    assert not {illness, "recovering"} & set(run.conditions())


@pytest.mark.long
def test_driver_leaves_first_and_leaders_return_one_by_one():
    run = UnevenCluster(disks=[AMPLE] * 3, link_model=CALM)
    victim = run.leaders()[0]
    run.infect(victim, "slow disk")
    run.load(1)
    run.world.run(30)  # An idle cluster keeps measuring a slow disk.
    first, *others = recent_changes(run.cluster, 33)
    assert (first.group_id, first.reason) == (0, f"evict leaders; node {victim} has a slow disk")
    assert len(others) >= 2 and run.conditions()[victim - 1] == "slow disk"
    run.cluster.heal()
    run.world.run(25)
    assert run.conditions()[victim - 1] == "recovering" and run.ask(GetClusterStatus()).healthy
    assert victim not in run.leaders().values()
    run.world.run(45)
    returns = [each.age for each in recent_changes(run.cluster, 45) if each.change.endswith(f"-> {victim}")]
    assert len(returns) == 2 and all(one - other > 3 for one, other in pairwise(returns))
    assert set(run.conditions()) == {"healthy"}


def test_nearby_reads_and_commits_avoid_a_sick_node():
    run = UnevenCluster(disks=[AMPLE] * 3, link_model=CALM)
    run.load(2)
    router = run.db.router
    victim = router.range_cache.leader(router.range_cache.find(run.db.keyspace.range_key(b"1/")))
    router.nearest_node = lambda nodes: victim if victim in nodes else nodes[0]
    nearest = run.clients[0].open_core(nearest=True)
    run.infect(victim, "slow link")
    run.world.run(25)

    def write_blindly(transaction):
        yield from ()
        for key in (b"1/", b"2/"):
            transaction.put(key, b"")

    def seconds_of(coroutine):
        start, results = run.world.now, []
        run.clients[0].spawn(coroutine, results.append)
        assert run.world.run(10, lambda: bool(results))
        return run.world.now - start

    assert [seconds_of(run.db.run(write_blindly)) < 0.1 for _ in range(5)][2:] == [True] * 3
    run.load(2)
    assert sum(seconds_of(nearest.get(b"%d/" % prefix)) > 0.1 for prefix in range(RANGES)) == 1


@pytest.mark.long
def test_new_nodes_make_room_in_a_full_cluster(calm_network):
    run = UnevenCluster(disks=[AMPLE] * 3)
    run.load(6, rate=10, value=bytes(20_000))
    for node in run.cluster.nodes:
        node.disk.capacity = node.disk.used_bytes * 11 // 10
    run.world.run(3)
    assert run.load(1)[0] == float("inf") and set(run.conditions()) == {"full"}
    assert "node 1 cannot shed replicas" in run.ask(GetHistory()).obstacles[0]
    run._run_until_done("the join", 60, run.membership.join(run.cluster.add_node()))
    run.world.run(20)
    assert p90(run.load(2)) < 1 and "full" not in run.conditions()
    check_rest(run.cluster)
    assert "little or no room to rebuild" in run.ask(GetClusterStatus()).warnings[-1]
    assert run.ask(GetClusterStatus()).healthy
    run.cluster.nodes[0].disk.free_bytes = 1
    run.world.run(3)
    group_id = next(
        group_id for group_id, _, voters in groups(run.cluster) if group_id and run.cluster.nodes[0] not in voters
    )
    reply = run.ask(MoveReplica(group_id, 4, 1))
    assert type(reply) is Refused and "no room" in reply.reason


@pytest.mark.long
@pytest.mark.parametrize(("bandwidth", "rate"), [(500_000, 0), (0, 256 << 10)])
def test_rebuild_gives_way_to_writes(bandwidth, rate):
    run = UnevenCluster(disks=[AMPLE] * 4, link_model=CALM, split_bytes=1 << 30)
    run.load(3, rate=40, value=bytes(65_000))
    run.order(SetSnapshotRate(rate))
    run.cluster.nodes[3].crash()
    for node in (1, 2, 3):
        run.slow_links(node, Slowdown(extra_seconds=0.01, bytes_per_second=bandwidth))
    run.load(15, rate=2)
    start, longest = run.world.now, 0.0
    run.order(AdminNodeOperation(4, "decommission"))
    while any(run.cluster.nodes[3] in voters for *_, voters in groups(run.cluster)):
        longest = max(longest, run.load(1)[-1])
        assert run.world.now < start + 60
    assert longest < 0.5 and run.world.now - start > MIB / (bandwidth or rate)
    run.world.run(2)
    type(run.cluster).compare_replicas(run.cluster)
    assert set(run.conditions()[:3]) == {"healthy"}


def test_controls_of_the_public_cluster(calm_network):
    with argosy.testing.cluster(nodes=5) as cluster:
        cluster.slow_disk(1, 0.4)
        cluster.slow_link(2, 0.3)
        cluster.resize_disk(3, 1 << 30)
        cluster.database["key"] = "value"
        cluster.run_for(12)
        first, second, third, *_ = cluster.database.nodes()
        assert (first.condition, second.condition, third.capacity_bytes) == ("slow disk", "slow link", 1 << 30)
        assert first.sync_seconds == pytest.approx(0.4, rel=0.1) and cluster.database.status().sick_nodes == (1, 2)
        for command, argument in ((cluster.slow_disk, 0), (cluster.slow_link, -1), (cluster.resize_disk, 5)):
            with pytest.raises(ValueError, match="must be"):
                command(1, argument)
        cluster.heal()
        cluster.run_for(20)
        assert cluster.database.status().healthy


def test_sick_node_stops_declining_without_the_placement_driver():
    run = UnevenCluster(disks=[AMPLE] * 3, link_model=CALM)
    victim, *others = run.cluster.nodes
    run.infect(1, "slow link")
    assert run.world.run(30, lambda: victim.store.now < victim.store.avoided_until)
    for node in others:
        node.crash()
    assert run.world.run(4, lambda: victim.store.now >= victim.store.avoided_until)
