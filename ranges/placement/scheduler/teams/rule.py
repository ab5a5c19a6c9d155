"""The scheduling rule that gathers ranges into teams, within the differences that balancing tolerates.

Teams are the last goal, so a move must not make the nodes so uneven that balancing would reverse it. Moving a replica
takes one from its source and gives one to its target, which changes their difference by two. The tolerance must
therefore be at least two replicas. At 5% of the mean, nothing is gathered below 40 replicas per node.

The search tries the cheapest moves first (`Effort`). If the tolerance blocks all of them, it makes the counts more even
than balancing would, which leaves room for the next moves. Like the rules that even out counts, it never raises a
group's penalty (rule FD2), and yields to load.

Gathering ends, because each move lowers the number of pairs of voters in different teams, or else the sum of the
squared counts. A range is gathered at most TEAM_MOVES_PER_RANGE_MAX times until the teams or the placement driver's
leader change, so no other rule can keep this one going.
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator
from heapq import nsmallest
from itertools import islice, product
from math import ceil

from argosy.ranges.placement.protocol.config import (
    FUTILE_COMPARISONS_MAX,
    REPLICA_TOLERANCE_PERCENT,
    SETTLED_SECONDS,
    TEAM_MOVES_PER_RANGE_MAX,
    TEAM_RECEIVERS_COMPARED,
    TEAM_SEARCH_COST,
    TEAM_TOLERANCE_MIN,
    TEAM_WAIT_SECONDS,
)
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MoveByLoad, Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.replica_balance import ByteBand, count_tolerance, move_in_team
from argosy.ranges.placement.scheduler.teams.formation import Division, Effort, Team
from argosy.ranges.placement.scheduler.topology import DEPTH, Domain
lazy from argosy.ranges.placement.scheduler.teams.steps import steps_into


class _Slack:
    """The room for moves that leave each pair of peers within a tolerance, if it is within it now."""

    def __init__(self, values: Counter[int], peers: list[list[int]], tolerance: int) -> None:
        self._values, self.tolerance = values, tolerance
        self._peers = [(set(nodes), sorted([values[node] for node in nodes])) for nodes in peers]

    def allows(self, sources: set[int], targets: set[int], amount: int) -> bool:
        """Return whether each source may lose this amount, while each target gains it."""
        return all(
            self._allows(ascending, sources & nodes, targets & nodes, amount) for nodes, ascending in self._peers
        )

    def _allows(self, ascending: list[int], sources: set[int], targets: set[int], amount: int) -> bool:
        """Return whether the move pushes no pair of nodes beyond the tolerance. `ascending` has all peers' values.

        A target must not leave behind a peer at the lower end of its tolerance, and a source must not fall too far
        below a peer at the upper end. The difference between a target and a source grows by twice the amount.
        """
        tolerance = self.tolerance
        losing, gaining = ([self._values[node] for node in nodes] for nodes in (sources, targets))
        for lowest in [value - tolerance for value in gaining]:
            if bisect_left(ascending, lowest) != bisect_left(ascending, lowest + amount):
                return False
        for highest in [value + tolerance for value in losing]:
            if bisect_right(ascending, highest - amount) != bisect_right(ascending, highest):
                return False
        return not any(tolerance - 2 * amount < gain - loss <= tolerance for gain, loss in product(gaining, losing))


def _peers(projection: ProjectedView, tolerance: int) -> list[list[int]]:
    """Return the sets of nodes to keep even. With one domain for each replica, uneven domains stay so in any case."""
    held = [projection.replicas[node] for node in projection.steady]
    for depth in range(1, DEPTH + 1):
        domains: dict[Domain, list[int]] = {}
        for node in projection.steady:
            domains.setdefault(projection.topology.path(node)[:depth], []).append(node)
        if len(domains) > 1:
            break
    is_divided = len(domains) == projection.cluster_view.settings.replicas and max(held) - min(held) > tolerance
    return list(domains.values()) if is_divided else [projection.steady]


class _Search:
    """The search for one move, which is valid until an operator is planned."""

    def __init__(self, projection: ProjectedView, tolerance: int) -> None:
        self._projection = projection
        peers = _peers(projection, tolerance)
        self._counts = _Slack(projection.replicas, peers, tolerance)
        self._band = ByteBand(projection)
        self._bytes = _Slack(projection.range_bytes, peers, 2 * self._band.tolerance)
        compared = ceil(TEAM_RECEIVERS_COMPARED / len(peers))
        self._emptiest = [
            node for nodes in peers for node in nsmallest(compared, nodes, projection.replicas.__getitem__)
        ]

    def plan(self, placement: Placement, division: Division) -> Operator | None:
        """Plan the best move of a range with this placement that the present effort allows."""
        projection, effort = self._projection, self._projection.teams.effort
        crossings = division.crossings(placement.voters)
        held = sum([projection.replicas[node] for node in placement.voters])
        moves = []
        nodes = placement.voters if effort is Effort.ONE_COPY else (*placement.voters, *self._emptiest)
        for team in dict.fromkeys(map(division.team_of, nodes)):
            for copies, voters in enumerate(self._steps(placement, team), 1):
                # This is half of the change in the sum of the squared counts.
                unevenness = sum([projection.replicas[node] for node in voters]) - held + copies
                moves.append((division.crossings(voters), unevenness, copies, voters))
        for remaining, unevenness, copies, voters in sorted(moves):
            if effort is Effort.ONE_COPY:
                is_useful = remaining < crossings and copies == 1 and unevenness <= 1
            elif effort is Effort.ANY_COPIES:
                is_useful = remaining < crossings
            else:
                is_useful = (remaining, unevenness) < (crossings, 0)
            if is_useful and (group_id := self._movable_range(placement, voters)):
                projection.teams.moves[group_id] += 1
                return projection.plan_replicas(group_id, placement, voters)
        return self._level_team(placement) if effort is Effort.LEVELLING else None

    def _level_team(self, placement: Placement) -> Operator | None:
        projection = self._projection
        sources = [node for node in placement.voters if projection.conditions[node].is_steady]
        moves = (move_in_team(projection, placement, source, 1, self._band) for source in sources)
        return next(filter(None, moves), None)

    def _steps(self, placement: Placement, team: Team) -> Iterator[tuple[int, ...]]:
        projection, replicas = self._projection, self._projection.replicas

        def is_lasting(source: int, target: int) -> bool:
            """Return False if balancing would reverse the step."""
            return (replicas[target] + 1) - (replicas[source] - 1) <= self._counts.tolerance

        steps = steps_into(projection, placement, team, is_lasting)
        return steps if projection.may_copy_several(placement) else islice(steps, 1)

    def _movable_range(self, placement: Placement, voters: tuple[int, ...]) -> int | None:
        projection, view = self._projection, self._projection.cluster_view
        sources, targets = set(placement.voters).difference(voters), set(voters).difference(placement.voters)

        def is_wanted(group_id: int) -> bool:
            return (
                projection.teams.moves[group_id] < TEAM_MOVES_PER_RANGE_MAX
                and self._bytes.allows(sources, targets, view.stats(group_id).size)
                and all(projection.welcomes(node, view.size(group_id)) for node in targets)
            )

        if not self._counts.allows(sources, targets, 1):
            return None
        return projection.group_to_even_counts(placement, placement.with_voters(voters), is_wanted)


def gather_in_teams(projection: ProjectedView) -> Iterator[Operator]:
    """Move the ranges that lie across teams into one. A round examines only a bounded number of placements."""
    teams = projection.teams
    tolerance = count_tolerance(projection.replicas, projection.steady, REPLICA_TOLERANCE_PERCENT)
    if tolerance < TEAM_TOLERANCE_MIN or not projection.cluster_view.settings.balance_load or not _is_calm(projection):
        return
    search, cost = None, 0
    while cost < FUTILE_COMPARISONS_MAX and (teams.unvisited or _begin_pass(projection)):
        placement = teams.unvisited.pop()
        division = teams.division(placement.policy, len(placement.voters))
        is_across = division.crossings(placement.voters) > 0
        cost += 1
        if not (is_across or teams.effort is Effort.LEVELLING) or not projection.next_free_group(placement):
            continue
        teams.has_crossings |= is_across
        cost += TEAM_SEARCH_COST
        search = search or _Search(projection, tolerance)
        if projection.can_change(placement) and (operator := search.plan(placement, division)) is not None:
            teams.has_moved, search = True, None
            yield operator


def _begin_pass(projection: ProjectedView) -> bool:
    """Begin the next pass over the placements, unless all efforts have been in vain in the present circumstances."""
    view, teams = projection.cluster_view, projection.teams
    now = view.now // SETTLED_SECONDS
    circumstances = projection.index.revision, len(view.target_placements), projection.conditions, now
    if teams.has_crossings and not teams.has_moved and teams.effort < max(Effort):
        teams.effort = Effort(teams.effort + 1)
    elif teams.has_moved or circumstances != teams.searched:
        teams.effort, teams.searched = Effort.ONE_COPY, circumstances
    else:
        return False
    teams.has_crossings = teams.has_moved = False
    teams.unvisited = list(projection.index.groups)
    return bool(teams.unvisited)


def _is_calm(projection: ProjectedView) -> bool:
    """Return whether no other change of replicas is planned or running, and no node is down or overloaded.

    A dead node will probably soon return or be replaced, and the teams would then change again. A move of the
    placement driver towards the demand waits for a pause between operators, and gathering would leave none.
    """
    view = projection.cluster_view
    if projection.target_placements or view.load.overloaded or projection.pd_voters_nearer_to_demand():
        return False
    is_copying = any(isinstance(each, (ChangeReplicas, MoveByLoad)) for each in view.operators.values())
    absent = [each for each in view.nodes.values() if not each.is_responsive and each.state != "removed"]
    return not is_copying and all(view.is_dead(each) and each.silent_seconds > TEAM_WAIT_SECONDS for each in absent)
