"""What people are told of nodes and of the cluster."""

import pytest

from node.raft.messages import Configuration, Member
from ranges.descriptor import Descriptor, Replica
from ranges.merging import Absorb
from ranges.placement.cells import Cell
from ranges.placement.messages import (
    ClusterStatus,
    ListNodes,
    RangeReport,
    Rules,
)
from ranges.placement.status import condition
from tests.ranges.placement.test_driver import Cluster
from tests.ranges.placement.test_merging import Pair
from tests.ranges.placement.world import EVERYTHING, World, joined


def test_the_status_of_a_fresh_node() -> None:
    world = World()
    world.lead(1)
    world.report(1, RangeReport(EVERYTHING, 2, 1, 0, 0))
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.failures, status.nodes, status.ranges) == (True, 0, 1, 1)


def test_the_status_counts_what_deaths_have_done() -> None:
    world = World(Rules(dead_milliseconds=5000))
    world.lead(1)
    joined(world, 3)
    world.catalog.configuration = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
    three = Descriptor(1, b"\x01", b"\xff", 1, 1, tuple(Replica(node, node, True) for node in (1, 2, 3)))
    world.report(3, RangeReport(three, 4, 1, 0, 0))
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.failures) == (True, 1)
    world.run(4.0)
    world.report(1)
    world.report(2)
    world.run(2.0)
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.failures, status.silent) == (False, 0, (3,))
    assert (status.short, status.stopped, status.leaderless) == (2, 0, 1)
    world.run(4.0)
    world.report(1)
    status = world.ask(ClusterStatus())
    assert (status.silent, status.short, status.stopped) == ((2, 3), 2, 2)


def test_a_node_without_a_link_cannot_be_counted_on() -> None:
    world = World()
    world.lead(1)
    joined(world, 3)
    world.catalog.linked = lambda node: node != 3
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.silent) == (False, (3,))
    assert [condition(each) for each in world.ask(ListNodes()).nodes] == ["up", "up", "silent"]


def test_a_node_without_room_shows_until_it_has_some() -> None:
    world = World()
    world.lead(1)
    world.report(1, RangeReport(EVERYTHING, 2, 1, 0, 0), short="node 1 takes no writes: its disk is full")
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.full) == (False, ("node 1 takes no writes: its disk is full",))
    assert world.ask(ListNodes()).nodes[0].short == "node 1 takes no writes: its disk is full"
    world.report(1)
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.full) == (True, ())


def test_the_status_tells_of_a_silent_node_before_it_counts_as_dead() -> None:
    world = World(Rules(dead_milliseconds=300_000))
    world.lead(1)
    joined(world, 3)
    world.catalog.configuration = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
    world.report(3)
    world.run(4.0)
    world.report(1)
    world.report(2)
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.failures, status.silent) == (False, 0, (3,))
    assert [condition(each) for each in world.ask(ListNodes()).nodes] == ["up", "up", "silent"]
    world.run(300.0)
    world.report(1)
    world.report(2)
    assert [condition(each) for each in world.ask(ListNodes()).nodes] == ["up", "up", "dead"]


def test_a_node_that_has_just_joined_is_not_silent() -> None:
    world = World()
    world.lead(1)
    for _ in range(10):
        world.run(1.0)
        world.report(1, RangeReport(EVERYTHING, 2, 1, 0, 0))
    joined(world, 2)
    assert world.ask(ClusterStatus()).silent == ()
    assert world.ask(ListNodes()).nodes[1].silent_milliseconds < 1000


def test_what_is_being_moved_counts_where_it_still_is() -> None:
    world = World()
    world.lead(1)
    joined(world, 3)
    world.report(1, RangeReport(EVERYTHING, 2, 1, 0, 0))
    world.catalog.picture.begin(1, Cell((1, 2, 3), (), 0))
    world.catalog.configuration = Configuration(2, 4, (Member(1, 1), Member(2, 2), Member(3, 3)))
    status = world.ask(ClusterStatus())
    assert (status.healthy, status.failures, status.short, status.leaderless) == (False, 0, 1, 0)
    assert [each.replicas for each in world.ask(ListNodes()).nodes] == [2, 1, 1]


@pytest.mark.parametrize(("size", "load"), [(200, 0), (0, 200)])
def test_a_split_shows_with_its_reason_until_it_is_over(size: int, load: int) -> None:
    cluster = Cluster(1, rules=Rules(replicas=1, split_bytes=150, split_load=150))
    cluster.sizes[1], cluster.groups[1].load = size, load
    cluster.groups[1].steps, cluster.groups[1].middle = 4, b"\x10k"
    seen = []
    for _ in range(5):
        cluster.live(0.5)
        seen.append(cluster.ask(ClusterStatus()).splitting)
    assert set(seen) == {(), ((1, bool(load)),)}
    assert (seen[-1], cluster.ask(ClusterStatus()).ranges) == ((), 2)


def test_a_merge_shows_until_it_is_over_and_under_the_next_leader_too() -> None:
    pair = Pair()
    pair.lost = {Absorb}
    pair.merge()
    status = pair.ask(ClusterStatus())
    assert (status.merging, status.splitting, status.moving) == (((1, 2),), (), 2)
    pair.catalog.follow()
    pair.lead(2)
    assert pair.ask(ClusterStatus()).merging == ((1, 2),)
    pair.start(pair.driver.run(pair.catalog, 2))
    assert pair.ask(ClusterStatus()).merging == ()


def test_nodes_are_listed_with_what_they_hold_and_lead() -> None:
    world = World()
    world.lead(1)
    joined(world, 2)
    world.report(1, RangeReport(EVERYTHING, 2, 1, 0, 0))
    one, two = world.ask(ListNodes()).nodes
    assert (one.node, one.replicas, one.leaders, one.state, one.dead) == (1, 2, 2, "up", False)
    assert (two.node, two.replicas, two.leaders) == (2, 0, 0)
