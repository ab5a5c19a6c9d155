"""A new leader repairs a diverged log: it finds the last entry that matches, and overwrites everything after it."""

from examples.consensus.claims import claim
from examples.consensus.raft_group import LOG_MESSAGES, RaftGroup

group = RaftGroup(3)
old = group.wait_for_leader()
others = [node for node in group.nodes if node != old]
group.propose(old, "a")
group.run(0.3)

group.partition([old], others)
for command in ("lost1", "lost2", "lost3"):
    group.propose(old, command)
new = group.wait_for_leader(others)
group.propose(new, "b")
group.run(0.3)
group.show_logs()
claim("the logs have diverged", group.nodes[old].status().entries[2] != group.nodes[new].status().entries[2])

group.traced = LOG_MESSAGES
group.partition()
group.run(1)
group.show_logs()
claim(
    "the logs are equal again, and no node ever applied an overwritten entry",
    len({raft.status().entries for raft in group.nodes.values()}) == 1
    and all(applied == ["a", "b"] for applied in group.applied.values()),
)
