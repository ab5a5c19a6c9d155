"""A node that gets little of its processor, or of its disk: what it has too much to do for must not be the reason of
still more."""

from argosy.testing.formed import split_at
from node.config import FOLLOWER_LOAD_MAX
from node.flow import Flow
from tests.simulator.formed import RANGE, Formed

RANGES = 100
MESSAGE_SECONDS = 0.002  # some forty times as much as on a node of its own


def _split(formed: Formed) -> Flow[None]:
    for number in range(1, RANGES):
        yield from split_at(formed.operator.client.router, b"%06d" % number)


def _at_rest(formed: Formed) -> bool:
    """Every group has a leader and three replicas, and sleeps."""
    held = [group for node in formed.cluster.nodes for group in node.host.replicas.groups.values()]
    leaders = sum(group.leading > 0 for group in held)
    return leaders > RANGES and len(held) == 3 * leaders and all(group.raft.asleep for group in held)


def test_elections_of_many_groups_on_busy_nodes_come_to_an_end() -> None:
    """Promises end while a node stands still, and all that it led is to be elected anew. If that were begun at once, a
    step would last for longer than the next promises, and the elections would go on for ever."""
    formed = Formed()
    formed.do(_split(formed), 600.0)
    assert formed.world.run(60.0, lambda: _at_rest(formed))
    for node in formed.cluster.nodes:
        node.turns.message_seconds = MESSAGE_SECONDS
    formed.cluster.nodes[1].pause(1.5)
    formed.world.run(2.0)
    assert not _at_rest(formed), "what it led has been given up"
    assert formed.world.run(20.0, lambda: _at_rest(formed))
    formed.put(b"later", b"row")


def test_a_follower_with_a_slow_disk_holds_so_much_in_memory_and_no_more() -> None:
    """Its leader has a fast one, and goes on taking writes."""
    formed = Formed()
    leader = formed.leader()
    slow = next(node for node in formed.cluster.nodes if node is not leader)
    usual, slow.state._delay, slow.state._rows_max = slow.state._delay, lambda: 5.0, 20
    for number in range(200):
        formed.put(b"key%d" % number, b"row")
        assert slow.state.load() <= 1.5 * FOLLOWER_LOAD_MAX, "it is asked before each frame, which brings some"
    slow.state._delay = usual
    last = leader.host.replicas.groups[RANGE].raft.last.index
    assert formed.world.run(60.0, lambda: slow.host.replicas.groups[RANGE].raft.applied >= last), "it catches up"
    formed.cluster.compare()
