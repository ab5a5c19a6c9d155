"""The division of the nodes into teams, within which ranges keep their replicas.

A node batches its messages by partner, so a write costs least if all ranges of a node have the same other nodes. Few
copysets also make it unlikely that two failures take a range's quorum (Cidon et al., "Copysets", USENIX ATC 2013).

For each policy, the nodes form as many disjoint teams as possible, each of which allows the lowest penalty. With three
replicas, nine nodes form three teams of three, and ten form teams of three, three and four. The most common sets of
voters become teams first, so a new leader or a new node changes few of them. Teams are not stored, and change only when
a node joins, leaves or dies, or when the topology changes.
"""

from bisect import bisect_left
from collections import Counter
from enum import IntEnum, auto
from functools import cached_property
from itertools import chain, combinations

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.config import COPYSETS_COMPARED_PER_NODE
from argosy.ranges.placement.scheduler.placement_index import Placement, PlacementIndex
from argosy.ranges.placement.scheduler.topology import Policy, Topology

Team = tuple[int, ...]


class Effort(IntEnum):
    """The moves that a pass over the placements may make. It rises only after a pass that has made none."""

    ONE_COPY = auto()  # to a node that is no fuller than the source
    ANY_COPIES = auto()
    LEVELLING = auto()  # also moves that only even out the counts, which frees the tolerance for others


class Division:
    """Disjoint teams for the ranges with one policy and number of voters.

    `spares` are the members of one team that will form the next team with the nodes that join. Eight nodes thus form
    teams of three and five. Moves within that team give a range all of the spares or none. The node that completes
    their team takes over one replica of each of their ranges, and the team that they leave fills up with whole ranges.
    That join copies about twice the new node's share. With spares in different teams, it would copy over three shares.
    """

    def __init__(self, teams: list[Team], spares: Team = ()) -> None:
        self.teams, self._spares = teams, spares
        self._by_node = {node: team for team in teams for node in team}
        assert len(self._by_node) == sum(map(len, teams)), "a node must belong to only one team"

    def team_of(self, node: int) -> Team:
        """Return the node's team. A node that may not hold these ranges is alone."""
        return self._by_node.get(node) or (node,)

    def crossings(self, voters: tuple[int, ...]) -> int:
        """Return the number of pairs of these nodes that are in different teams."""
        return sum([other not in self.team_of(one) for one, other in combinations(voters, 2)])

    def parted_spares(self, voters: tuple[int, ...]) -> int:
        """Return the number of pairs of spares of which only one is among these nodes."""
        present = sum([node in voters for node in self._spares])
        return present * (len(self._spares) - present)


class Teams:
    """The teams of one set of nodes in one topology, and the progress of gathering ranges into them.

    A division is formed when it is first needed, and never changes.

    - `moves`: how often each range has been moved for the sake of these teams.
    - `unvisited`: the placements that the present pass has yet to examine.
    - `effort`: what that pass may do.
    - `has_crossings`, `has_moved`: whether it has met a range that lies across teams, and has moved any range.
    - `searched`: the circumstances in which the last pass with the least effort began.
    """

    def __init__(self, nodes: set[int], index: PlacementIndex) -> None:
        self.nodes, self.topology = nodes, index.topology
        self._index = index
        self._divisions: dict[tuple[Policy, int], Division] = {}
        self.moves: Counter[int] = Counter()
        self.unvisited: list[Placement] = []
        self.effort = Effort.ONE_COPY
        self.has_crossings = self.has_moved = False
        self.searched: object = None

    def division(self, policy: Policy, voter_count: int) -> Division:
        """Return the teams for the ranges with this policy and number of voters."""
        if (policy, voter_count) not in self._divisions:
            topology = self.topology.under(policy)
            self._divisions[policy, voter_count] = self._divide(
                topology, self._form(topology, voter_count), voter_count
            )
        return self._divisions[policy, voter_count]

    @cached_property
    def _copysets(self) -> list[tuple[int, ...]]:
        """The most common sets of voters, in that order."""
        counts: Counter[tuple[int, ...]] = Counter()
        for placement, groups in self._index.groups.items():
            counts[placement.voters] += len(groups) - (PD_GROUP_ID in groups)
        ranked = sorted([(-count, voters) for voters, count in counts.items() if count])
        return [voters for _, voters in ranked[: COPYSETS_COMPARED_PER_NODE * len(self.nodes)]]

    def _form(self, topology: Topology, voter_count: int) -> list[Team]:
        """Return as many teams as possible that each allow the best spread. Existing copysets come first."""
        nodes = topology.permitted(sorted(self.nodes))
        ideal = topology.ideal_voters(nodes, voter_count)
        if voter_count == 1 or not ideal or len(_deal(topology, set(nodes), ideal)) < 2:
            return [tuple(nodes)]
        existing: list[Team] = []
        free = set(nodes)
        for voters in self._copysets:
            if len(voters) == voter_count and free.issuperset(voters) and _is_as_good(topology, voters, ideal):
                existing.append(voters)
                free.difference_update(voters)

        def without(dropped: int) -> list[Team]:
            return self._complete(topology, existing[: len(existing) - dropped], set(nodes), ideal)

        # The rarest copysets are given up if they leave the other nodes in too few domains.
        least = _defects(topology, without(len(existing)))
        teams = without(0)
        if _defects(topology, teams) <= least:
            return teams
        return without(bisect_left(range(len(existing)), True, key=lambda n: _defects(topology, without(n)) <= least))

    def _complete(self, topology: Topology, teams: list[Team], nodes: set[int], ideal: tuple[int, ...]) -> list[Team]:
        """Return these teams, with the other nodes in further teams, or else added to them."""
        free = nodes.difference(*teams)
        if dealt := _deal(topology, free, ideal):
            return teams + dealt
        for node in sorted(free):
            self._join(teams, node)
        return teams

    def _divide(self, topology: Topology, teams: list[Team], voter_count: int) -> Division:
        """Return these teams, with all spare nodes in one of them if they are spread well enough for a further team.

        The next team then arises by a split. If it took its nodes from several teams, each of them would have to
        replace most replicas of the node that it loses.
        """
        nodes = sorted(chain(*teams))
        if len(teams) < 2 or not 1 < len(nodes) - len(teams) * voter_count < voter_count:
            return Division(teams)
        ideal = topology.ideal_voters(nodes, voter_count)
        cores = [
            team[:voter_count]
            if _is_as_good(topology, team[:voter_count], ideal)
            else topology.ideal_voters(list(team), voter_count)
            for team in teams
        ]
        spares = tuple(sorted(set(nodes).difference(*cores)))
        if not _is_as_good(topology, spares, topology.ideal_voters(nodes, len(spares))):
            return Division(teams)
        self._join(cores, *spares)
        return Division(cores, spares)

    def _join(self, teams: list[Team], *nodes: int) -> None:
        """Add nodes to a smallest team: the one with the least in their domains, and then with most of their ranges."""
        shared: Counter[int] = Counter()
        for node in nodes:
            for placement in self._index.by_node.get(node, ()):
                shared.update(dict.fromkeys(placement.voters, len(self._index.groups.get(placement, ()))))

        def rank(team: Team) -> tuple[int, int]:
            nearness = sum([self.topology.shared_depth(node, each) for node in nodes for each in team])
            return nearness, -sum([shared[each] for each in team])

        least = min(map(len, teams))
        best = min([team for team in teams if len(team) == least], key=rank)
        teams[teams.index(best)] = (*best, *nodes)


def _defects(topology: Topology, teams: list[Team]) -> tuple[int, int]:
    """Return a sort key by which many teams come first, and then those with even sizes and domains."""
    return -len(teams), sum([topology.penalty(team).crowding for team in teams])


def _is_as_good(topology: Topology, team: Team, ideal: tuple[int, ...]) -> bool:
    """Return whether a range within the team can have as low a penalty as one on the `ideal` nodes."""
    voters = topology.ideal_voters(list(team), len(ideal))
    return bool(voters) and topology.penalty(voters) <= topology.penalty(ideal)


def _deal(topology: Topology, nodes: set[int], ideal: tuple[int, ...]) -> list[Team]:
    """Deal the nodes out in the order of their domains, which gives each team an equal part of every domain.

    Returns no team if even all of the nodes together fall short of `ideal`.
    """
    ordered = sorted(nodes, key=lambda node: (topology.path(node), node))

    def dealt(count: int) -> list[Team]:
        return [tuple(sorted(ordered[first::count])) for first in range(count)]

    def is_too_many(count: int) -> bool:
        return not all(_is_as_good(topology, team, ideal) for team in dealt(count))

    return dealt(bisect_left(range(1, len(nodes) // len(ideal) + 1), True, key=is_too_many))
