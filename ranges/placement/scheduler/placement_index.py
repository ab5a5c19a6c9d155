"""Groups gathered by like placement, and placements by what is asked of them.

Owns the cells, the counts over them and their indexes, kept up to date group by group: a decision then looks at
what is wrong, never at all that is well. Does not own which cell a group is in (picture.py) nor what is wrong
(draft.py, policy.py). Read next: ranges/placement/scheduler/projection.py.
"""

from collections import Counter
from collections.abc import Container, Mapping
from itertools import combinations
from typing import NamedTuple, TypeVar

from argosy.node.base.config import PD_GROUP_ID

K = TypeVar("K")
V = TypeVar("V")


class Placement(NamedTuple):
    """How a range is placed: the nodes of its voters and learners, ascending, and of its leader (0: unknown)."""

    voters: tuple[int, ...]
    learners: tuple[int, ...] = ()
    set_leader: int = 0

    @property
    def nodes(self) -> tuple[int, ...]:
        """Of voters and learners."""
        return self.voters + self.learners

    def with_voters(self, voters: tuple[int, ...]) -> "Placement":
        """Its groups on these nodes instead, without learners: who leads them leads on if he stays."""
        return Placement(voters, (), self.set_leader if self.set_leader in voters else 0)

    def spare_voters(self, alive: Container[int]) -> int:
        """How many more voters may die before its groups stop; less than 0 if they have."""
        return sum([node in alive for node in self.voters]) - len(self.voters) // 2 - 1


class NodeCounts:
    """By node: replicas, leaders, partners (others that share a group with it); by pair of nodes: shared groups.

    Group 0 counts for nobody: where it is says nothing of how full a node is.
    """

    __slots__ = ("leaders", "pairs", "partners", "replicas")

    def __init__(self) -> None:
        self.replicas: Counter[int] = Counter()
        self.leaders: Counter[int] = Counter()
        self.partners: Counter[int] = Counter()
        self.pairs: Counter[tuple[int, int]] = Counter()

    def copy(self) -> "NodeCounts":
        """The same numbers, to go on from."""
        result = NodeCounts()
        result.replicas, result.leaders = self.replicas.copy(), self.leaders.copy()
        result.partners, result.pairs = self.partners.copy(), self.pairs.copy()
        return result

    def add(self, placement: Placement, group_count: int) -> None:
        """So many more groups are placed like this."""
        replicas, pairs, partners = self.replicas, self.pairs, self.partners
        nodes = placement.nodes
        for node in nodes:
            replicas[node] += group_count
        for pair in combinations(sorted(nodes), 2):
            before = pairs[pair]
            pairs[pair] = before + group_count
            fresh = (before + group_count > 0) - (before > 0)
            if fresh:
                for node in pair:
                    partners[node] += fresh
        if placement.set_leader:
            self.leaders[placement.set_leader] += group_count


class PlacementIndex:
    """Every group's cell.

    1. `groups` has no empty set.
    2. After `settle` the indexes hold exactly its cells: `on` by node, `led` by (leader, another voter), `shapes` by
       the numbers of voters and learners; `crowded`, by the hosts of the voters, only those of which two voters share
       one; and `counts` are over all groups but group 0. Until then `_changed` are the cells that may be others, and
       by how many groups: who does not decide keeps no index.
    """

    def __init__(self) -> None:
        self.groups: dict[Placement, set[int]] = {}
        self.by_node: dict[int, set[Placement]] = {}
        self.by_leader: dict[tuple[int, int], set[Placement]] = {}
        self.by_shape: dict[tuple[int, int], set[Placement]] = {}
        self.colocated: dict[frozenset[str], set[Placement]] = {}
        self.counts = NodeCounts()
        self._changed: dict[Placement, int] = {}
        self._hosts: Mapping[int, str] = {}

    def copy(self) -> "PlacementIndex":
        """The same, to go on from: as much work as there are placements."""
        self.refresh()
        result = PlacementIndex()
        result.groups = _copy_index(self.groups)
        result.by_node, result.by_leader, result.by_shape = (
            _copy_index(self.by_node),
            _copy_index(self.by_leader),
            _copy_index(self.by_shape),
        )
        result.colocated = _copy_index(self.colocated)
        result.counts = self.counts.copy()
        result._hosts = self._hosts
        return result

    def host(self, node: int) -> str:
        """What a node shares its fate with: its `host` label; nodes without one share with nobody."""
        return self._hosts.get(node) or f"node {node}"

    def update_hosts(self, hosts: Mapping[int, str]) -> None:
        """The labels of nodes, as they are now."""
        if hosts != self._hosts:
            self.refresh()
            self._hosts = hosts
            self.colocated.clear()
            for placement in self.groups:
                self._index_hosts(placement)

    def add(self, group_id: int, placement: Placement) -> None:
        """The group is placed like this."""
        self.groups.setdefault(placement, set()).add(group_id)
        self._changed[placement] = self._changed.get(placement, 0) + (group_id != PD_GROUP_ID)

    def discard(self, group_id: int, placement: Placement) -> None:
        """The group is placed like this no more."""
        members = self.groups[placement]
        members.discard(group_id)
        if not members:
            del self.groups[placement]
        self._changed[placement] = self._changed.get(placement, 0) - (group_id != PD_GROUP_ID)

    def refresh(self) -> None:
        """Bring counts and indexes up to date."""
        changed, self._changed = self._changed, {}
        for placement, groups in changed.items():
            if groups:
                self.counts.add(placement, groups)
            known = placement in self.by_shape.get(_shape(placement), ())
            if placement in self.groups:
                if not known:
                    self._index(placement)
            elif known:
                self._unindex(placement)

    def _index(self, placement: Placement) -> None:
        for node in placement.nodes:
            self.by_node.setdefault(node, set()).add(placement)
        for pair in _leader_pairs(placement):
            self.by_leader.setdefault(pair, set()).add(placement)
        self.by_shape.setdefault(_shape(placement), set()).add(placement)
        self._index_hosts(placement)

    def _unindex(self, placement: Placement) -> None:
        for node in placement.nodes:
            _remove_from_index(self.by_node, node, placement)
        for pair in _leader_pairs(placement):
            _remove_from_index(self.by_leader, pair, placement)
        _remove_from_index(self.by_shape, _shape(placement), placement)
        hosts = self._shared_hosts(placement)
        if hosts is not None:
            _remove_from_index(self.colocated, hosts, placement)

    def check(self) -> None:
        """Assert the invariants."""
        self.refresh()
        rebuilt = PlacementIndex()
        rebuilt._hosts = self._hosts
        for placement, members in self.groups.items():
            assert members, "empty cells are dropped"
            for group_id in members:
                rebuilt.add(group_id, placement)
        rebuilt.refresh()
        for name in ("by_node", "by_leader", "by_shape", "colocated"):
            assert getattr(self, name) == getattr(rebuilt, name), f"the index {name} holds exactly the cells"
        for name in ("replicas", "leaders", "partners", "pairs"):
            assert getattr(self.counts, name) == getattr(rebuilt.counts, name), f"{name} are counted right"

    def _index_hosts(self, placement: Placement) -> None:
        hosts = self._shared_hosts(placement)
        if hosts is not None:
            self.colocated.setdefault(hosts, set()).add(placement)

    def _shared_hosts(self, placement: Placement) -> frozenset[str] | None:
        """The hosts of the voters, if two of them share one."""
        if not self._hosts:
            return None
        hosts = frozenset([self.host(node) for node in placement.voters])
        return hosts if len(hosts) < len(placement.voters) else None


def _shape(placement: Placement) -> tuple[int, int]:
    return len(placement.voters), len(placement.learners)


def _leader_pairs(placement: Placement) -> list[tuple[int, int]]:
    return (
        [(placement.set_leader, node) for node in placement.voters if node != placement.set_leader]
        if placement.set_leader
        else []
    )


def _copy_index(index: dict[K, set[V]]) -> dict[K, set[V]]:
    return {key: members.copy() for key, members in index.items()}


def _remove_from_index(index: dict[K, set[Placement]], key: K, placement: Placement) -> None:
    placements = index[key]
    placements.discard(placement)
    if not placements:
        del index[key]
