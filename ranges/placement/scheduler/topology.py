"""The failure domains of the nodes, and the measure of how well a set of voters is spread over them.

Domains nest: region, zone, rack, host, and innermost the machine, whose stores share one supervisor. The *crowding* of
a set of voters counts the pairs that share a region, then those that share a zone, and so on. One pair in a wider
domain outweighs all pairs in narrower ones.

Crowding is a sum of convex functions over nested sets. Adding the best node one at a time therefore gives the least
crowding, and a set that does not have the least can always be improved by replacing a single voter.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from itertools import accumulate, combinations
from typing import NamedTuple

from argosy.ranges.base.locality import LEVELS, NO_LOCALITY, Locality
from argosy.ranges.placement.protocol.config import RULES_MAX
from argosy.ranges.placement.scheduler.goals import Goal

DEPTH = len(LEVELS) + 1
PAIR_BITS = 8  # for the pairs of one level; a group has at most 14 voters, during a change
# The crowding of two nodes, by the number of domains that they share.
PAIR_WEIGHTS = tuple(
    sum(1 << PAIR_BITS * (DEPTH - 1 - level) for level in range(shared)) for shared in range(DEPTH + 1)
)
IDEALS_MAX = 16  # remembered results of `ideal_voters`

Domain = tuple[str, ...]  # the names of a domain and of those around it, widest first


class Policy(NamedTuple):
    """The settings that placement rules give a group. One that is 0 or empty comes from the default rule."""

    replicas: int = 0
    required: tuple[tuple[str, str], ...] = ()
    preferences: tuple[Locality, ...] = ()


DEFAULT_POLICY = Policy()


class Penalty(NamedTuple):
    """The defects of a set of voters: those without the required labels, its crowding, and its best leader rank."""

    outside: int
    crowding: int
    leader_rank: int

    def up_to(self, goal: Goal) -> tuple[int, ...]:
        """Return the defects that a change for the sake of `goal` must respect (rule GO1)."""
        return self[: bisect_right(_PENALTY_GOALS, goal)]


_PENALTY_GOALS = (Goal.LABELS, Goal.FAULT_TOLERANCE, Goal.PREFERENCES)  # the goal behind each field of a `Penalty`


class Topology:
    """The locality and machine of each node, and the localities that are preferred for leaders. It never changes.

    `sites` omits the nodes that have no locality and are a machine of their own. Nodes without a `region`, `zone` or
    `rack` label share an unnamed domain at that level. Without a `host` label, each machine is a host of its own.
    `labels` has all labels of the nodes, and a node needs the `required` ones to get a replica. Without preferences,
    leaders avoid the `distant` nodes.
    """

    def __init__(
        self,
        sites: Mapping[int, tuple[Locality, int]],
        preferences: tuple[Locality, ...] = (),
        labels: Mapping[int, tuple[tuple[str, str], ...]] | None = None,
        distant: frozenset[int] = frozenset(),
        required: tuple[tuple[str, str], ...] = (),
    ) -> None:
        self.labels = labels or {}
        self.distant = distant
        self._required = frozenset(required)
        self._variants: dict[Policy, Topology] = {}
        self.sites = sites
        self.preferences = preferences
        self.localities = tuple((node, locality) for node, (locality, _) in sorted(sites.items()) if any(locality))
        self.localities_digest = blake2b(repr(self.localities).encode(), digest_size=8).digest()
        self._ranks = {
            node: next((rank for rank, each in enumerate(preferences) if each.contains(locality)), len(preferences))
            for node, locality in self.localities
        }
        if not preferences:
            self._ranks = dict.fromkeys(distant, 1)
        self._paths: dict[int, Domain] = {}
        self._depths: dict[tuple[int, int], int] = {}
        self._ideals: dict[tuple[int, ...], tuple[int, ...]] = {}  # by the number of voters and the candidates

    def under(self, policy: Policy) -> "Topology":
        """Return the topology with the labels and preferences of a policy. Call this on that of the default rule."""
        if not policy.required and not policy.preferences:
            return self
        variant = self._variants.get(policy)
        if variant is None:
            if len(self._variants) >= RULES_MAX:
                self._variants.clear()
            preferences = policy.preferences or self.preferences
            variant = Topology(self.sites, preferences, self.labels, self.distant, policy.required)
            variant._paths, variant._depths = self._paths, self._depths
            self._variants[policy] = variant
        return variant

    def permits(self, node: int) -> bool:
        """Return whether the node has all required labels."""
        return self._required.issubset(self.labels.get(node, ()))

    def permitted(self, nodes: Iterable[int]) -> list[int]:
        """Return those of the nodes that have all required labels."""
        return list(filter(self.permits, nodes) if self._required else nodes)

    def path(self, node: int) -> Domain:
        """Return the node's innermost domain. Each prefix of it is a wider one."""
        path = self._paths.get(node)
        if path is None:
            locality, machine = self.sites.get(node, (NO_LOCALITY, node))
            name = f"node {machine}"
            path = self._paths[node] = (locality.region, locality.zone, locality.rack, locality.host or name, name)
        return path

    def shared_depth(self, one: int, other: int) -> int:
        """Return the number of domains that contain both nodes."""
        depth = self._depths.get((one, other))
        if depth is None:
            names = enumerate(zip(self.path(one), self.path(other), strict=True))
            depth = self._depths[one, other] = next((level for level, pair in names if pair[0] != pair[1]), DEPTH)
        return depth

    def separating_domains(self, one: int, other: int) -> tuple[Domain, Domain]:
        """Return for each of two nodes the widest domain that lacks the other. Within a machine, that is the node."""
        end = self.shared_depth(one, other) + 1
        return (*self.path(one), str(one))[:end], (*self.path(other), str(other))[:end]

    def leader_rank(self, node: int) -> int:
        """Return the position of the first leader preference that the node meets, or their number if it meets none."""
        return self._ranks.get(node, len(self.preferences))

    def penalty(self, voters: Sequence[int]) -> Penalty:
        """Return how far the voters are from being spread out, with one of them where leaders are preferred."""
        crowding = 0
        for one, other in combinations(voters, 2):
            crowding += PAIR_WEIGHTS[self.shared_depth(one, other)]
        outside = len(voters) - len(self.permitted(voters)) if self._required else 0
        return Penalty(outside, crowding, min(map(self.leader_rank, voters), default=0) if self.preferences else 0)

    def ideal_voters(self, candidates: list[int], count: int) -> tuple[int, ...]:
        """Return `count` permitted candidates on different machines with the least penalty, or else none."""
        key = (count, *candidates)
        if key not in self._ideals:
            if len(self._ideals) >= IDEALS_MAX:
                self._ideals.clear()
            chosen: list[int] = []
            candidates = self.permitted(candidates)
            while candidates and len(chosen) < count:
                chosen.append(min(candidates, key=lambda node: self.penalty([*chosen, node])))
                candidates = [node for node in candidates if self.shared_depth(node, chosen[-1]) < DEPTH]
            self._ideals[key] = tuple(chosen) if len(chosen) == count else ()
        return self._ideals[key]

    def survives_as_much(self, voters: Sequence[int], others: Sequence[int]) -> bool:
        """Return whether `voters` outlast as many failed regions, zones, racks, hosts and machines as `others`."""
        depths = range(1, DEPTH + 1)
        return all(self._spare_domains(voters, depth) >= self._spare_domains(others, depth) for depth in depths)

    def _spare_domains(self, voters: Sequence[int], depth: int) -> int:
        """Return how many domains of one level, whichever they are, can fail before the voters lose their majority."""
        sizes = Counter(self.path(node)[:depth] for node in voters).values()
        return sum(2 * lost < len(voters) for lost in accumulate(sorted(sizes, reverse=True)))
