"""An index of groups by placement, with per-node counts.

Groups with the same voters, learners and leader share one `Placement`. Secondary indexes find placements by node, shape
and spread, so that the scheduler visits only those that need attention.
"""

from collections import Counter
from collections.abc import Container
from typing import NamedTuple

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.scheduler.topology import DEFAULT_POLICY, Penalty, Policy, Topology


class Placement(NamedTuple):
    """The nodes of a group's voters and learners, in ascending order, and of its leader (0 if unknown).

    It includes the group's policy, because only groups with the same policy are interchangeable.
    """

    voters: tuple[int, ...]
    learners: tuple[int, ...] = ()
    leader: int = 0
    policy: Policy = DEFAULT_POLICY

    @property
    def nodes(self) -> tuple[int, ...]:
        """The nodes of all voters and learners."""
        return self.voters + self.learners

    def role_of(self, node: int) -> str:
        """Return "leader", "follower" or "learner", or "" for a node without a replica."""
        if node == self.leader:
            return "leader"
        return "follower" if node in self.voters else "learner" if node in self.learners else ""

    def with_voters(self, voters: tuple[int, ...]) -> "Placement":
        """Return a placement with these voters and no learners. The leader is kept if it remains a voter."""
        return Placement(voters, (), self.leader if self.leader in voters else 0, self.policy)

    def spare_voters(self, alive: Container[int]) -> int:
        """Return how many more voters can fail before the majority is lost. It is negative if it is already lost."""
        return sum([node in alive for node in self.voters]) - len(self.voters) // 2 - 1


class NodeCounts:
    """The number of replicas and leaders of each node.

    The placement driver's group is not counted, because it says nothing about how full a node is.
    """

    __slots__ = ("leaders", "replicas")

    def __init__(self) -> None:
        self.replicas: Counter[int] = Counter()
        self.leaders: Counter[int] = Counter()

    def copy(self) -> "NodeCounts":
        """Return an independent copy."""
        result = NodeCounts()
        result.replicas, result.leaders = self.replicas.copy(), self.leaders.copy()
        return result

    def add(self, placement: Placement, group_count: int) -> None:
        """Count `group_count` more groups with this placement. The count may be negative."""
        for node in placement.nodes:
            self.replicas[node] += group_count
        if placement.leader:
            self.leaders[placement.leader] += group_count


class PlacementIndex:
    """The groups of each placement, and secondary indexes over the placements.

    `groups` is always current and contains no empty set. The following are current only after `refresh`, so that
    replicas that do not schedule pay nothing for them:

    - `by_node`: placements by the node of each member.
    - `by_leader`: placements by (leader, another voter).
    - `by_shape`: placements by (number of voters, number of learners, the policy's number of replicas).
    - `by_penalty`: placements by (number of voters, their penalty in `topology`, policy).
    - `outranked`: placements with a voter that is more preferred than the leader.
    - `revision`: a number that rises with every change.
    - `counts`: totals over all groups except the placement driver's.

    Until then, `_changed` maps each touched placement to the change in its number of groups.
    """

    def __init__(self) -> None:
        self.groups: dict[Placement, set[int]] = {}
        self.by_node: dict[int, set[Placement]] = {}
        self.by_leader: dict[tuple[int, int], set[Placement]] = {}
        self.by_shape: dict[tuple[int, int, int], set[Placement]] = {}
        self.by_penalty: dict[tuple[int, Penalty, Policy], set[Placement]] = {}
        self.outranked: set[Placement] = set()
        self.revision = 0
        self.counts = NodeCounts()
        self._changed: dict[Placement, int] = {}
        self.topology = Topology({})

    def copy(self) -> "PlacementIndex":
        """Return an independent, refreshed copy."""
        self.refresh()
        result = PlacementIndex()
        result.groups = _copy_index(self.groups)
        result.by_node, result.by_leader, result.by_shape = (
            _copy_index(self.by_node),
            _copy_index(self.by_leader),
            _copy_index(self.by_shape),
        )
        result.by_penalty = _copy_index(self.by_penalty)
        result.outranked = self.outranked.copy()
        result.counts = self.counts.copy()
        result.topology = self.topology
        return result

    def set_topology(self, topology: Topology) -> None:
        """Replace the topology, and rebuild `by_penalty` unless only nodes without replicas have changed."""
        self.refresh()
        old, self.topology = self.topology, topology
        self.revision += 1
        if (old.preferences, old.distant) != (topology.preferences, topology.distant) or any(
            old.sites.get(node) != topology.sites.get(node) or old.labels.get(node) != topology.labels.get(node)
            for node in self.by_node
        ):
            self.by_penalty.clear()
            self.outranked.clear()
            for placement in self.groups:
                self._judge(placement)

    def policies(self) -> set[Policy]:
        """Return the policies that some group has."""
        return {policy for _, _, policy in self.by_penalty}

    def add(self, group_id: int, placement: Placement) -> None:
        """Add the group to a placement."""
        self.groups.setdefault(placement, set()).add(group_id)
        self._changed[placement] = self._changed.get(placement, 0) + (group_id != PD_GROUP_ID)

    def discard(self, group_id: int, placement: Placement) -> None:
        """Remove the group from a placement."""
        members = self.groups[placement]
        members.discard(group_id)
        if not members:
            del self.groups[placement]
        self._changed[placement] = self._changed.get(placement, 0) - (group_id != PD_GROUP_ID)

    def refresh(self) -> None:
        """Bring the counts and secondary indexes up to date."""
        changed, self._changed = self._changed, {}
        for placement, group_delta in changed.items():
            self.revision += 1
            if group_delta:
                self.counts.add(placement, group_delta)
            is_indexed = placement in self.by_shape.get(_shape(placement), ())
            if placement in self.groups:
                if not is_indexed:
                    self._index(placement)
            elif is_indexed:
                self._unindex(placement)

    def _index(self, placement: Placement) -> None:
        for node in placement.nodes:
            self.by_node.setdefault(node, set()).add(placement)
        for pair in _leader_pairs(placement):
            self.by_leader.setdefault(pair, set()).add(placement)
        self.by_shape.setdefault(_shape(placement), set()).add(placement)
        self._judge(placement)

    def _judge(self, placement: Placement) -> None:
        self.by_penalty.setdefault(self._penalty_key(placement), set()).add(placement)
        rank = self.topology.under(placement.policy).leader_rank
        if placement.leader and rank(placement.leader) > min(map(rank, placement.voters), default=0):
            self.outranked.add(placement)

    def _unindex(self, placement: Placement) -> None:
        self.outranked.discard(placement)
        for node in placement.nodes:
            _remove_from_index(self.by_node, node, placement)
        for pair in _leader_pairs(placement):
            _remove_from_index(self.by_leader, pair, placement)
        _remove_from_index(self.by_shape, _shape(placement), placement)
        _remove_from_index(self.by_penalty, self._penalty_key(placement), placement)

    def check(self) -> None:
        """Assert the invariants."""
        self.refresh()
        rebuilt = PlacementIndex()
        rebuilt.topology = self.topology
        for placement, members in self.groups.items():
            assert members, "a placement without groups must be dropped"
            for group_id in members:
                rebuilt.add(group_id, placement)
        rebuilt.refresh()
        for name in ("by_node", "by_leader", "by_shape", "by_penalty", "outranked"):
            assert getattr(self, name) == getattr(rebuilt, name), f"the index {name} must match the placements"
        for name in ("replicas", "leaders"):
            assert getattr(self.counts, name) == getattr(rebuilt.counts, name), (
                f"the counts of {name} must match the placements"
            )

    def _penalty_key(self, placement: Placement) -> tuple[int, Penalty, Policy]:
        return len(placement.voters), self.topology.under(placement.policy).penalty(placement.voters), placement.policy


def _shape(placement: Placement) -> tuple[int, int, int]:
    return len(placement.voters), len(placement.learners), placement.policy.replicas


def _leader_pairs(placement: Placement) -> list[tuple[int, int]]:
    return (
        [(placement.leader, node) for node in placement.voters if node != placement.leader] if placement.leader else []
    )


def _copy_index[K, V](index: dict[K, set[V]]) -> dict[K, set[V]]:
    return {key: members.copy() for key, members in index.items()}


def _remove_from_index[K](index: dict[K, set[Placement]], key: K, placement: Placement) -> None:
    placements = index[key]
    placements.discard(placement)
    if not placements:
        del index[key]
