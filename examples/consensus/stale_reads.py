"""A follower's local read can be stale. A ReadIndex read cannot.

With ReadIndex, the leader notes its commit index, and a majority confirms that it still leads. Any replica that has
applied that index may then answer.
"""

from argosy.node.raft.messages import ReadIndex
from examples.consensus.claims import claim
from examples.consensus.raft_group import RaftGroup

group = RaftGroup(3)
leader = group.wait_for_leader()
follower, third = (node for node in group.nodes if node != leader)


def read_locally(node: int) -> str:
    """Return the last command that the node has applied."""
    group.say(f"node {node} answers {group.applied[node][-1]}")
    return group.applied[node][-1]


def read_with_index(node: int, leader: int, token: int) -> str | None:
    """Read at `node`, with a read index from `leader`. Returns None if that takes longer than half a second."""
    index = group.nodes[leader].commit
    group.say(f"node {leader} notes the read index {index}, and asks a majority to confirm that it leads")
    group.step(leader, ReadIndex(token))
    if group.run(0.5, until=lambda: token in group.confirmed_reads and group.nodes[node].applied >= index):
        return read_locally(node)
    group.say("the read gets no answer")
    return None


group.propose(leader, "x=1")
group.run(0.3)
group.propose(leader, "x=2")
group.run(1, until=lambda: "x=2" in group.applied[leader])
group.say("the client is told that x=2 is committed")
claim("the follower's local read misses an acknowledged write", read_locally(follower) == "x=1")
claim("its ReadIndex read waits, and sees the write", read_with_index(follower, leader, token=1) == "x=2")

group.partition([leader], [follower, third])
successor = group.wait_for_leader([follower, third])
group.propose(successor, "x=3")
group.run(1, until=lambda: "x=3" in group.applied[successor])
claim("a deposed leader's local read is stale too", read_locally(leader) == "x=2")
claim("its ReadIndex read fails instead", read_with_index(leader, leader, token=2) is None)
