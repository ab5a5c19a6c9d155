"""Checks that replicas are spread over regions and zones, and that leaders are where they are preferred.

The checks read the Raft configurations and try every set of nodes. They share no code with the scheduler.
"""

from collections.abc import Iterator, Sequence
from itertools import combinations

from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.config import LOW_FILL
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode

SPREAD_TIMEOUT_SECONDS = 120.0  # A node that was starved gets no leaders for 30 s, and a failed move waits for 10 s.
POLL_SECONDS = 0.5


def shared_pairs(nodes: Sequence[SimNode]) -> tuple[int, int]:
    """Return how many pairs of the nodes share a region, and how many share a zone."""
    pairs = list(combinations([each.locality for each in nodes], 2))
    return sum(one.region == other.region for one, other in pairs), sum(one == other for one, other in pairs)


def groups(cluster: SimCluster) -> Iterator[tuple[int, SimNode, list[SimNode]]]:
    """Yield the id, the leader and the voters of each group that has a leader."""
    for node in cluster.nodes:
        for replica in node.store.replicas.by_group.values() if node.up else ():
            if replica.leader_term:
                yield replica.group_id, node, [cluster.nodes[each.node - 1] for each in replica.configuration.voters]


def misplaced_groups(cluster: SimCluster, preferences: Sequence[Locality]) -> list[str]:
    """Describe the groups that could be placed better on the running nodes. A group with a stopped voter stays."""
    running = [each for each in cluster.nodes if each.up]
    preferred = next((each for each in preferences if any(each.contains(node.locality) for node in running)), None)
    problems: list[str] = []
    for group_id, leader, voters in groups(cluster):
        if not all(each.up for each in voters):
            continue
        if shared_pairs(voters) > min(map(shared_pairs, combinations(running, len(voters)))):
            problems.append(f"group {group_id} is in {' and '.join(str(each.locality) for each in voters)}")
        if preferred is None or preferred.contains(leader.locality):
            continue
        # Room outranks a preference, so a node that is rather full gets no replica for one (rule GO1).
        able = [each for each in running if each in voters or each.disk.used_bytes < LOW_FILL * each.disk.capacity]
        if any(preferred.contains(each.locality) for each in able):
            problems.append(f"group {group_id} is led in {leader.locality} instead of {preferred}")
    return problems


def check_spread(cluster: SimCluster, preferences: Sequence[Locality]) -> None:
    """Check that all groups come to be placed as well as the running nodes allow (rules FD1 and FD3)."""
    deadline = cluster.world.now + SPREAD_TIMEOUT_SECONDS
    while problems := misplaced_groups(cluster, preferences):
        if cluster.world.now > deadline:
            raise Violation(f"all faults are healed, but {'; '.join(problems)}")
        cluster.world.run(POLL_SECONDS)
