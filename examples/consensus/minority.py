"""Five nodes split into two and three. The minority commits nothing, even with the leader on its side."""

from examples.consensus.claims import claim
from examples.consensus.raft_group import RaftGroup

group = RaftGroup(5)
old = group.wait_for_leader()
group.run(0.2)
companion, *majority = (node for node in group.nodes if node != old)

group.partition([old, companion], majority)
group.propose(old, "minority")
new = group.wait_for_leader(majority)
group.propose(new, "majority")
group.run(5)
group.show_logs()
claim("the two nodes store their entry, but commit nothing", not group.applied[old] and not group.applied[companion])
claim("the three nodes elect a leader and commit", all(group.applied[node] == ["majority"] for node in majority))

group.partition()
group.run(1)
group.show_logs()
claim("the minority catches up", all(applied == ["majority"] for applied in group.applied.values()))
