"""The vote restriction: a node refuses a candidate whose log is behind its own.

A committed entry is on a majority, and a candidate needs the votes of a majority. The two overlap, so every leader has
every committed entry.
"""

from argosy.node.raft.messages import Tick
from examples.consensus.claims import claim
from examples.consensus.raft_group import ELECTION_MESSAGES, RaftGroup

group = RaftGroup(3)
leader = group.wait_for_leader()
current, behind = (node for node in group.nodes if node != leader)
group.run(0.2)

group.partition([leader, current], [behind])
group.propose(leader, "x")
group.run(0.2)
group.show_logs()

group.say(f"node {leader} crashes, and the timer of node {behind} expires first")
group.stopped.add(leader)
group.partition()
group.traced = ELECTION_MESSAGES
group.nodes[behind].deadline = group.now
group.step(behind, Tick(group.now))
group.run(0.1)
claim(f"node {behind} lacks the committed entry x, and is refused", not group.leaders())

winner = group.wait_for_leader()
group.run(0.3)
group.show_logs()
claim(f"node {current} has x and wins, so x survives", winner == current and group.applied[behind] == ["x"])
