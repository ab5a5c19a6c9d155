"""An entry commits when a majority has stored it. Three nodes therefore tolerate one failure, but not two."""

from examples.consensus.claims import claim
from examples.consensus.raft_group import LOG_MESSAGES, RaftGroup

group = RaftGroup(3)
leader = group.wait_for_leader()
one, other = (node for node in group.nodes if node != leader)
group.run(0.2)
group.traced = LOG_MESSAGES

group.say(f"node {one} stops")
group.stopped.add(one)
group.propose(leader, "x")
group.run(0.2)
group.show_logs()
claim("x commits with one follower down", group.applied[leader] == ["x"])

group.say(f"node {other} stops too")
group.stopped.add(other)
group.propose(leader, "y")
group.run(10)
group.show_logs()
claim("y is in the leader's log, but does not commit", group.applied[leader] == ["x"])
