"""Tests that a dead node's replicas are re-created soon after its grace period, despite other disruptions."""

from typing import Any

import pytest

import argosy.testing
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Done
from argosy.node.raft.membership import all_members
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.testing import SimulatedCluster

GRACE_SECONDS = 10.0


def call_pd(c: SimulatedCluster, message: Any) -> Any:
    """Send a request to the placement driver, and return the response."""
    return c._ready_cluster.run(c._ready_cluster.core.router.call_pd(message, 10.0))


def shorten_grace_period(c: SimulatedCluster) -> None:
    """Make the placement driver declare a node dead after `GRACE_SECONDS`."""
    assert call_pd(c, SetSettings(ClusterSettings(dead_milliseconds=int(GRACE_SECONDS * 1000)))) == Done()


def groups_with_member_on(c: SimulatedCluster, node: int) -> list[int]:
    """Return the groups whose leader lists a member on this node."""
    stores = [each.store for each in c._ready_cluster.cluster.nodes if each.up]
    replicas = [replica for store in stores for replica in store.replicas.by_group.values() if replica.leader_term]
    return [
        each.group_id for each in replicas if node in {member.node for member in all_members(each.raft.configuration)}
    ]


def led_groups(c: SimulatedCluster, node: int) -> list[int]:
    """Return the groups that this node leads."""
    return [group_id for group_id, replica in c._get_node(node).store.replicas.by_group.items() if replica.leader_term]


@pytest.mark.long
def test_dead_node_is_replaced_despite_frequent_pd_leader_changes() -> None:
    with argosy.testing.cluster(nodes=6, seed=1, network="random") as c:
        for key in ("b", "c", "d"):
            c.split(key)
        shorten_grace_period(c)
        pd_nodes = [node.node for node in c._ready_cluster.cluster.nodes if PD_GROUP_ID in node.store.replicas.by_group]
        dead = next(node for node in c.nodes if node not in pd_nodes)
        assert c._ready_cluster.advance(60.0, lambda: bool(groups_with_member_on(c, dead))), (
            "replicas spread over all nodes"
        )
        c.crash(dead, silent=True)
        for turn in range(8):
            c.run_for(GRACE_SECONDS / 2)
            call_pd(c, MoveLeader(PD_GROUP_ID, pd_nodes[turn % 3]))
        assert not groups_with_member_on(c, dead)


def test_new_pd_replica_inherits_the_silence_of_a_dead_node() -> None:
    with argosy.testing.cluster(nodes=4, seed=1, network="random") as c:
        shorten_grace_period(c)
        pd_nodes = [node.node for node in c._ready_cluster.cluster.nodes if PD_GROUP_ID in node.store.replicas.by_group]
        (spare,) = set(c.nodes) - set(pd_nodes)
        dead = next(node for node in pd_nodes if PD_GROUP_ID not in led_groups(c, node))
        c.crash(dead, silent=True)
        replicas = c._get_node(spare).store.replicas.by_group
        assert c._ready_cluster.advance(
            60.0, lambda: PD_GROUP_ID in replicas and replicas[PD_GROUP_ID].machine is not None
        )
        assert replicas[PD_GROUP_ID].machine.inherited_silence[dead] > GRACE_SECONDS - 1
