"""A simulated split in which a node crashes before the right-hand replica's state is durable."""

from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader
from tests.simulator.replication.merges_support import TIMEOUT_SECONDS, SplitCluster, non_leader

SPLIT_KEY, LEFT, RIGHT = b"t", 2, 3


def test_right_replica_recovers_when_a_left_snapshot_skips_the_split():
    """The node's log holds the split and the right range's acknowledged entries. Its peers compact the left log."""
    harness = SplitCluster(1, log_retained_entries=0).stabilize()
    lagging = non_leader(harness)
    # From here on, none of the node's rows or replica states become durable.
    lagging.state_store._latency = lambda: TIMEOUT_SECONDS
    harness.admin_client.spawn(harness.admin_client.client.router.call_pd(AdminSplit(USER_SPACE + SPLIT_KEY), 20.0))
    replicas = lagging.store.replicas.by_group
    assert harness.world.run(
        TIMEOUT_SECONDS, lambda: RIGHT in replicas and replicas[RIGHT].raft.log.stable > INITIAL_ENTRY_ID.index
    )
    lagging.crash()
    leader = next(
        node for node in harness.cluster.nodes if node is not lagging and node.store.replicas.by_group[LEFT].leader_term
    )
    other = next(node for node in harness.cluster.nodes if node not in (lagging, leader))
    # The new leader does not know the crashed node's progress.
    harness.call_until_done(lambda: MoveLeader(LEFT, other.node))
    harness.fill(b"m")
    harness.world.run(1.0)
    lagging.restart()
    harness.world.run(5.0)
    replicas = lagging.store.replicas.by_group
    assert replicas[LEFT].raft.log.base.index > 40, "the node has received a snapshot"
    assert RIGHT in replicas and replicas[RIGHT].machine is not None
    harness.cluster.compare_replicas()
