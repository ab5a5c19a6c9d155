"""Going from three to five members in one step allows two majorities. Joint consensus does not.

Nodes learn of a new configuration at different times. Until all of them know it, some count a majority of the old
members, and others a majority of the new ones.
"""

from itertools import combinations

from argosy.node.raft.leader import append_configuration
from argosy.node.raft.messages import ChangeMembership, Configuration, Member, Tick
from argosy.node.raft.quorum import has_quorum
from examples.consensus.claims import claim
from examples.consensus.raft_group import RaftGroup

NODES = (1, 2, 3, 4, 5)
FIVE = tuple(Member(node, node) for node in NODES)
OLD, NEW, JOINT = Configuration(1, 4, FIVE[:3]), Configuration(2, 6, FIVE), Configuration(2, 6, FIVE, FIVE[:3])


def commits_on_both_sides(joint: bool) -> bool:
    """Add nodes 4 and 5 just as a partition leaves the leader alone with them. Returns whether both sides commit."""
    group = RaftGroup(3)
    leader = group.wait_for_leader()
    group.run(0.2)
    others = [node for node in group.nodes if node != leader]
    group.add_node(4)
    group.add_node(5)
    group.partition([leader, 4, 5], others)
    if joint:
        group.step(leader, ChangeMembership(NODES))
    else:  # The core never does this by itself.
        raft = group.nodes[leader]
        assert raft.leader_state is not None
        append_configuration(raft, raft.leader_state, NEW)
        group.step(leader, Tick(group.now))
    group.propose(leader, "x=1")
    rival = group.wait_for_leader(others)
    group.propose(rival, "x=2")
    group.run(1)
    group.show_logs()
    return group.applied[leader] == ["x=1"] and group.applied[rival] == ["x=2"]


def can_disagree(one: Configuration, other: Configuration) -> bool:
    """Return whether some partition gives `one` a quorum on one side, and `other` a quorum on the other side."""

    def is_quorum(configuration: Configuration, side: set[int]) -> bool:
        return has_quorum(configuration, lambda member: member.node in side)

    sides = [set(side) for size in range(6) for side in combinations(NODES, size)]
    return any(is_quorum(one, side) and is_quorum(other, set(NODES) - side) for side in sides)


print("In one step:")
claim(
    "two of the three old members and three of the five new ones commit different entries", commits_on_both_sides(False)
)

print("Through a joint configuration, which needs a majority of the old members and of the new ones:")
claim("only one side commits", not commits_on_both_sides(True))
claim(
    "no partition at all separates a joint quorum from an old or a new one",
    can_disagree(OLD, NEW) and not can_disagree(OLD, JOINT) and not can_disagree(JOINT, NEW),
)
