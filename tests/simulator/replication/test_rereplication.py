"""Replicas of a node that is gone stand elsewhere soon after its grace, whatever else is wrong with the cluster."""

from typing import Any

import argosy.testing
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Done
from argosy.node.raft.membership import all_members
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.testing import SimulatedCluster

GRACE_SECONDS = 10.0


def ask(c: SimulatedCluster, message: Any) -> Any:
    """The answer of group 0."""
    return c._ready_cluster.run(c._ready_cluster.core.router.call_pd(message, 10.0))


def follow_rules(c: SimulatedCluster) -> None:
    """A dead node is given up after some seconds."""
    assert ask(c, SetSettings(ClusterSettings(dead_milliseconds=int(GRACE_SECONDS * 1000)))) == Done()


def held_on(c: SimulatedCluster, node: int) -> list[int]:
    """The groups that have a member on this node, as those who are up know it."""
    hosts = [each.store for each in c._ready_cluster.cluster.nodes if each.up]
    groups = [group for host in hosts for group in host.replicas.by_group.values() if group.leader_term]
    return [each.group_id for each in groups if node in {who.node for who in all_members(each.raft.configuration)}]


def led(c: SimulatedCluster, node: int) -> list[int]:
    """The groups that this node leads."""
    return [number for number, group in c._get_node(node).store.replicas.by_group.items() if group.leader_term]


def test_a_dead_node_is_replaced_although_group_0_changes_its_leader_again_and_again() -> None:
    with argosy.testing.cluster(nodes=5, seed=1) as c:
        for key in ("b", "c", "d"):
            c.split(key)
        follow_rules(c)
        control = [node.node for node in c._ready_cluster.cluster.nodes if PD_GROUP_ID in node.store.replicas.by_group]
        dead = next(node for node in c.nodes if node not in control)
        assert c._ready_cluster.advance(60.0, lambda: bool(held_on(c, dead))), "replicas spread over all nodes"
        c.crash(dead, silent=True)
        for turn in range(8):
            c.run_for(GRACE_SECONDS / 2)
            ask(c, MoveLeader(PD_GROUP_ID, control[turn % 3]))
        assert not held_on(c, dead)


def test_who_takes_a_dead_nodes_place_in_group_0_knows_at_once_since_when_it_is_silent() -> None:
    with argosy.testing.cluster(nodes=4, seed=1) as c:
        follow_rules(c)
        control = [node.node for node in c._ready_cluster.cluster.nodes if PD_GROUP_ID in node.store.replicas.by_group]
        (spare,) = set(c.nodes) - set(control)
        dead = next(node for node in control if PD_GROUP_ID not in led(c, node))
        c.crash(dead, silent=True)
        groups = c._get_node(spare).store.replicas.by_group
        assert c._ready_cluster.advance(60.0, lambda: PD_GROUP_ID in groups and groups[PD_GROUP_ID].machine is not None)
        assert groups[PD_GROUP_ID].machine.inherited_silence[dead] > GRACE_SECONDS - 1
