"""A split in the simulated world, and a node that dies before the right side's mark is durable there."""

from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader
from tests.simulator.replication.test_merges import PATIENCE_SECONDS, Joined, bystander

AT, LEFT, RIGHT = b"t", 2, 3


def test_a_right_side_comes_back_though_a_snapshot_of_its_left_stands_after_the_split():
    """Its journal holds the split and what the right side acknowledged; the others' logs of the left are cut by now."""
    world = Joined(1, log_retained_entries=0).rested()
    behind = bystander(world)
    behind.state_store._latency = lambda: PATIENCE_SECONDS  # no row and no mark of it becomes durable from now on
    world.admin_client.spawn(world.admin_client.client.router.call_pd(AdminSplit(USER_SPACE + AT), 20.0))
    groups = behind.store.replicas.by_group
    assert world.world.run(
        PATIENCE_SECONDS, lambda: RIGHT in groups and groups[RIGHT].raft.log.stable > INITIAL_ENTRY_ID.index
    )
    behind.crash()
    led = next(
        node for node in world.cluster.nodes if node is not behind and node.store.replicas.by_group[LEFT].leader_term
    )
    other = next(node for node in world.cluster.nodes if node not in (behind, led))
    world.ask_until_done(lambda: MoveLeader(LEFT, other.node))  # who does not know how far the node was
    world.fill(b"m")
    world.world.run(1.0)
    behind.restart()
    world.world.run(5.0)
    groups = behind.store.replicas.by_group
    assert groups[LEFT].raft.log.base.index > 40, "it has been sent a snapshot"
    assert RIGHT in groups and groups[RIGHT].machine is not None
    world.cluster.compare_replicas()
