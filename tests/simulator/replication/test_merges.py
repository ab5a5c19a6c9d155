"""Simulated range merges: without faults, and with a node that crashes or is partitioned at each step."""

from typing import Any

import pytest

from argosy.node.base.codec import decode
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.messages import Done, DurableStateResponse, Refused
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.merge import AdminMerge
from tests.simulator.replication.merges_support import SplitCluster, non_leader


def test_merge_joins_two_ranges_on_every_node():
    harness = SplitCluster(1).stabilize()
    assert harness.call_pd(AdminMerge(USER_SPACE + b"m")) == Done()
    assert len(harness.ranges()) == 1
    harness.world.run(1.0)
    assert harness.groups() == {1}
    assert "no range starts" in harness.call_pd(AdminMerge(USER_SPACE + b"m")).reason
    harness.cluster.compare_replicas()


def test_merge_is_refused_without_freezing_while_a_node_is_down():
    harness = SplitCluster(2).stabilize()
    harness.cluster.nodes[2].crash()
    reply = harness.call_pd(AdminMerge(USER_SPACE + b"m"))
    assert type(reply) is Refused
    assert not any(frozen_merge_ids(harness))
    harness.cluster.nodes[2].restart()
    harness.call_until_done(lambda: AdminMerge(USER_SPACE + b"m"))
    assert len(harness.ranges()) == 1


def frozen_merge_ids(harness: SplitCluster) -> list[int]:
    return [
        replica.machine.frozen_merge_id
        for node in harness.cluster.nodes
        if node.up
        for replica in node.store.replicas.by_group.values()
        if replica.machine is not None and replica.machine.frozen_merge_id
    ]


@pytest.mark.sampled(every=15)
@pytest.mark.parametrize("node", [0, 1, 2])
@pytest.mark.parametrize("milliseconds", [5, 15, 30, 60, 120, 240])
def test_merge_is_resolved_after_a_crash_at_any_step(node, milliseconds):
    """The node may lead either range or the placement driver. Its freeze or its extended span may not be durable."""
    harness = SplitCluster(10 + milliseconds).stabilize()
    victim = harness.cluster.nodes[node]
    harness.admin_client.spawn(harness.admin_client.client.router.call_pd(AdminMerge(USER_SPACE + b"m"), 20.0))
    harness.world.run(milliseconds / 1000)
    victim.crash(silent=milliseconds % 2 == 1)
    harness.world.run(2.0)
    victim.restart()
    harness.wait_until(lambda: not frozen_merge_ids(harness))
    if len(harness.ranges()) == 2:
        harness.call_until_done(lambda: AdminMerge(USER_SPACE + b"m"))
    harness.wait_until(lambda: harness.groups() == {1})
    harness.cluster.compare_replicas()


@pytest.mark.parametrize("retained", [1_000, 0])
def test_lagging_left_replica_completes_a_merge_by_log_or_snapshot(retained):
    """A node is partitioned once it has reported the freeze as durable, and crashes. The others merge and continue."""
    # Log retention decides whether the node catches up from the log or from a snapshot.
    harness = SplitCluster(3, log_retained_entries=retained).stabilize()
    lagging = non_leader(harness)
    network = harness.world.network
    responses: list[DurableStateResponse] = []

    def on_frame(source: Any, target: Any, frame: Frame) -> None:
        if source is lagging and frame.kind == FrameKind.REPLIES:
            replies = [decode(body) for _, body in frame.payload]
            responses.extend(each for each in replies if type(each) is DurableStateResponse)
            # The node has reported the right range's freeze, and then the left range's state.
            if any(each.merge_id for each in responses) and not responses[-1].merge_id:
                network.block(
                    [(name, lagging.name) for name in harness.cluster.process_names() if name != lagging.name]
                )

    network.on_frame = on_frame
    assert harness.call_pd(AdminMerge(USER_SPACE + b"m")) == Done()
    harness.world.run(1.0)
    assert 2 in lagging.store.replicas.by_group, "the right-hand replica waits for the left one"
    lagging.crash()
    lagging.restart()
    harness.fill(b"z")
    harness.world.run(1.0)
    assert 2 in lagging.store.replicas.by_group
    network.on_frame = None
    network.heal()
    harness.wait_until(lambda: harness.groups() == {1})
    harness.cluster.compare_replicas()
