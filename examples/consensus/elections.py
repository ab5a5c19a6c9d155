"""Terms and elections: a node votes once per term, so a term has at most one leader."""

from examples.consensus.claims import claim
from examples.consensus.raft_group import ELECTION_MESSAGES, RaftGroup

group = RaftGroup(3)
group.traced = ELECTION_MESSAGES
first = group.wait_for_leader()
others = [node for node in group.nodes if node != first]
group.run(0.2)

group.partition([first], others)
second = group.wait_for_leader(others)
claim(
    "two nodes consider themselves leaders, but in different terms",
    group.leaders() == [second, first] and group.nodes[second].term > group.nodes[first].term,
)

group.partition()
group.run(0.5)
claim("the old leader steps down as soon as it sees the newer term", group.leaders() == [second])
