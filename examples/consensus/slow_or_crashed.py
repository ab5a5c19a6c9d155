"""A crashed node cannot be told from a slow one, so progress needs timeouts.

Fischer, Lynch and Paterson (FLP) proved that without a bound on delays, no deterministic algorithm always reaches
consensus if one node may crash. Raft is safe whatever the delays, and relies on timeouts only for progress.
"""

from argosy.node.raft.messages import RaftStatus
from examples.consensus.claims import claim
from examples.consensus.raft_group import RaftGroup


def followers_after_failure(crash: bool) -> list[RaftStatus]:
    """Crash or slow down the leader. Returns the followers' states once they have elected another."""
    group = RaftGroup(3)
    leader = group.wait_for_leader()
    followers = [node for node in group.nodes if node != leader]
    if crash:
        group.say(f"node {leader} crashes")
        group.stopped.add(leader)
    else:
        group.say(f"node {leader} keeps running, but its messages now take 5 s")
        group.delay[leader] = 5.0
    group.run(0.5)
    states = [group.nodes[node].status() for node in followers]
    group.say("the followers have heard nothing for 0.5 s")
    group.wait_for_leader(followers)
    return states


crashed = followers_after_failure(crash=True)
print()
slow = followers_after_failure(crash=False)
claim("the followers were in the same state in both runs, and replaced a leader that was only slow", crashed == slow)

group = RaftGroup(3)
leader = group.wait_for_leader()
group.run(0.2)
group.say(f"node {leader} crashes, and the followers' timers are turned off")
group.stopped.add(leader)
for raft in group.nodes.values():
    raft.deadline = float("inf")
group.run(3600)
group.say("an hour has passed")
claim("without timeouts, the followers wait for a crashed leader forever", not group.leaders())
