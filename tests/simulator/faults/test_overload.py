"""A node that gets little of its processor, or of its disk: what it has too much to do for must not be the reason of
still more."""

from argosy.node.base.config import FOLLOWER_LOAD_MAX
from argosy.node.base.coroutine import Coro
from argosy.testing.controls import split_at
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

RANGES = 100
MESSAGE_SECONDS = 0.002  # some forty times as much as on a node of its own


def _split(formed: ClusterHarness) -> Coro[None]:
    for number in range(1, RANGES):
        yield from split_at(formed.admin_client.client.router, b"%06d" % number)


def _at_rest(formed: ClusterHarness) -> bool:
    """Every group has a leader and three replicas, and sleeps."""
    held = [group for node in formed.cluster.nodes for group in node.store.replicas.by_group.values()]
    leaders = sum(group.leader_term > 0 for group in held)
    return leaders > RANGES and len(held) == 3 * leaders and all(group.raft.quiesced for group in held)


def test_elections_of_many_groups_on_busy_nodes_come_to_an_end() -> None:
    """Promises end while a node stands still, and all that it led is to be elected anew. If that were begun at once, a
    step would last for longer than the next promises, and the elections would go on for ever."""
    formed = ClusterHarness()
    formed.execute(_split(formed), 600.0)
    assert formed.world.run(60.0, lambda: _at_rest(formed))
    for node in formed.cluster.nodes:
        node.stepper.seconds_per_message = MESSAGE_SECONDS
    formed.cluster.nodes[1].pause(1.5)
    formed.world.run(2.0)
    assert not _at_rest(formed), "what it led has been given up"
    assert formed.world.run(20.0, lambda: _at_rest(formed))
    formed.put(b"later", b"row")


def test_a_follower_with_a_slow_disk_holds_so_much_in_memory_and_no_more() -> None:
    """Its leader has a fast one, and goes on taking writes."""
    formed = ClusterHarness()
    leader = formed.leader()
    slow = next(node for node in formed.cluster.nodes if node is not leader)
    usual, slow.state_store._latency, slow.state_store._rows_max = slow.state_store._latency, lambda: 5.0, 20
    for number in range(200):
        formed.put(b"key%d" % number, b"row")
        assert slow.state_store.load() <= 1.5 * FOLLOWER_LOAD_MAX, "it is asked before each frame, which brings some"
    slow.state_store._latency = usual
    last = leader.store.replicas.by_group[RANGE_ID].raft.last_entry_id.index
    assert formed.world.run(60.0, lambda: slow.store.replicas.by_group[RANGE_ID].raft.applied >= last), "it catches up"
    formed.cluster.compare_replicas()
