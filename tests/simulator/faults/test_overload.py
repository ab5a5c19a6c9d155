"""Tests that a node that is short of CPU or disk bandwidth recovers, instead of creating more work for itself."""

import pytest

from argosy.node.base.config import FOLLOWER_LOAD_MAX
from argosy.node.base.coroutine import Coro
from argosy.testing.controls import split_at
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

RANGES = 100
MESSAGE_SECONDS = 0.002  # about 40 times the cost on a dedicated machine


def _split(harness: ClusterHarness) -> Coro[None]:
    for number in range(1, RANGES):
        yield from split_at(harness.admin_client.client.router, b"%06d" % number)


def _all_quiesced(harness: ClusterHarness) -> bool:
    """Return whether every group has a leader and three replicas, and is quiesced."""
    replicas = [replica for node in harness.cluster.nodes for replica in node.store.replicas.by_group.values()]
    leaders = sum(replica.leader_term > 0 for replica in replicas)
    return leaders > RANGES and len(replicas) == 3 * leaders and all(replica.raft.quiesced for replica in replicas)


@pytest.mark.long
def test_mass_elections_on_busy_nodes_converge() -> None:
    """Support expires while a node is paused, so all groups that it led need an election.

    If those elections all started at once, one step would outlast the next period of support, and they would never end.
    """
    harness = ClusterHarness()
    harness.execute(_split(harness), 600.0)
    assert harness.world.run(60.0, lambda: _all_quiesced(harness))
    for node in harness.cluster.nodes:
        node.stepper.seconds_per_message = MESSAGE_SECONDS
    harness.cluster.nodes[1].pause(1.5)
    harness.world.run(2.0)
    assert not _all_quiesced(harness), "the paused node has lost its leaderships"
    assert harness.world.run(20.0, lambda: _all_quiesced(harness))
    harness.put(b"later", b"row")


def test_follower_with_a_slow_disk_bounds_its_memory() -> None:
    """The leader has a fast disk, and keeps accepting writes."""
    harness = ClusterHarness()
    leader = harness.leader()
    slow = next(node for node in harness.cluster.nodes if node is not leader)
    normal_latency, slow.state_store._latency, slow.state_store._rows_max = slow.state_store._latency, lambda: 5.0, 20
    for number in range(200):
        harness.put(b"key%d" % number, b"row")
        assert slow.state_store.load() <= 1.5 * FOLLOWER_LOAD_MAX, (
            "the limit is checked per frame, so one frame may exceed it"
        )
    slow.state_store._latency = normal_latency
    last = leader.store.replicas.by_group[RANGE_ID].raft.last_entry_id.index
    assert harness.world.run(60.0, lambda: slow.store.replicas.by_group[RANGE_ID].raft.applied >= last), (
        "the follower catches up"
    )
    harness.cluster.compare_replicas()
