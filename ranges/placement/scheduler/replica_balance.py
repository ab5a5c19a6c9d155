"""The rules that move healthy replicas between nodes: to make room, to even out bytes, and to even out counts."""

from collections import Counter
from collections.abc import Callable, Iterator
from itertools import islice

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.config import (
    BYTES_TOLERANCE_PERCENT,
    FUTILE_COMPARISONS_MAX,
    PAIRS_COMPARED_MAX,
    REPLICA_TOLERANCE_PERCENT,
    SHED_FILL,
    SHED_MARGIN,
    SOURCES_COMPARED_MAX,
    TEAM_PLACEMENTS_COMPARED_MAX,
)
from argosy.ranges.placement.scheduler.goals import Goal
from argosy.ranges.placement.scheduler.operators import Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.topology import DEFAULT_POLICY, Domain
lazy from argosy.ranges.placement.scheduler.teams.steps import steps_into

IsUseful = Callable[[int, int, int], bool]  # Called with the source, the target and the size of a range.


def make_room(projection: ProjectedView) -> Iterator[Operator]:
    """Move replicas off the nodes that must shed, the fullest first.

    Shedding ends, because each move lowers the list of all fills, sorted in descending order. Balancing cannot reverse
    it, because it stops at LOW_FILL, well below SHED_FILL. Stores of one file system do not shed to each other, unless
    `--max-disk` is what limits the source.
    """
    rooms = projection.rooms
    sources = [node for node, condition in projection.conditions.items() if condition.must_shed]
    failures: Counter[tuple[Domain, Domain]] = Counter()
    while sources:
        source = max(sources, key=lambda node: rooms[node].remaining_fill())
        operator = plan_shedding(projection, source, failures) if rooms[source].remaining_fill() >= SHED_FILL else None
        if operator is None:
            sources.remove(source)
        else:
            yield operator


def plan_shedding(projection: ProjectedView, source: int, failures: Counter[tuple[Domain, Domain]]) -> Operator | None:
    """Plan to move the node's largest possible replica to the emptiest possible node.

    The placement driver's replica frees no room, so it moves only off a disk on which it may soon be unable to write.
    The spread may forbid every move between two domains, so `failures` counts and limits the attempts. Shedding
    comes to rest when each target lacks the room for one more range, so only the first attempts look for small ones.
    """
    rooms, size_of = projection.rooms, projection.cluster_view.size
    fill_max = rooms[source].remaining_fill() - SHED_MARGIN
    is_full = rooms[source].free <= 0
    pd_placement = projection.free_pd_placement()
    ordinary_size = max(projection.mean_size(source), projection.cluster_view.usual_size())
    attempts = failures.total()
    for target in sorted(projection.steady, key=lambda node: (rooms[node].fill(), projection.replicas[node])):
        room = rooms[target]
        least = ordinary_size if attempts * projection.replicas[source] > FUTILE_COMPARISONS_MAX else 0
        if room.fill(least) > fill_max or not room.fits(least) or 0 != room.shared_disk == rooms[source].shared_disk:
            continue
        domains = projection.separating_domains(source, target)
        if failures[domains] == PAIRS_COMPARED_MAX:
            continue
        if (
            is_full
            and pd_placement is not None
            and source in pd_placement.voters
            and projection.can_change(pd_placement, is_pd=True)
            and (voters := projection.replaced_voter(pd_placement, source, target, Goal.ROOM))
        ):
            return projection.plan_replicas(PD_GROUP_ID, pd_placement, voters)
        moves = [
            (size_of(group_id), group_id, placement, voters)
            for placement in projection.movable_placements(source)
            if (voters := projection.replaced_voter(placement, source, target, Goal.ROOM))
            for group_id in projection.free_groups(placement)
        ]
        for size, group_id, placement, voters in sorted(moves, reverse=True):
            if (size or is_full) and room.fits(size) and room.fill(size) <= fill_max:
                return projection.plan_replicas(group_id, placement, voters)
        failures[domains] += 1
        attempts += 1
    return None


def _receivers(projection: ProjectedView) -> list[int]:
    """Return the nodes that balancing may give a replica of the mean size."""
    mean_size = projection.range_bytes.total() // max(1, projection.replicas.total())
    return [node for node in projection.steady if projection.welcomes(node, mean_size)]


class ByteBand:
    """The bytes of ranges that a node may hold without being out of balance.

    `balance_bytes` lowers the sum of the squared distances from this band, and `balance_replicas` never raises it.
    """

    def __init__(self, projection: ProjectedView) -> None:
        self._bytes = projection.range_bytes
        nodes = projection.steady  # No move changes their mean.
        self._mean = sum([self._bytes[node] for node in nodes]) // max(1, len(nodes))
        self.tolerance = max(self._mean * BYTES_TOLERANCE_PERCENT // 100, projection.cluster_view.usual_size())

    def gain(self, source: int, target: int, size: int) -> int:
        """Return by how much a move lowers the sum of the nodes' squared distances from the band."""
        before = self._error(self._bytes[source]) + self._error(self._bytes[target])
        return before - self._error(self._bytes[source] - size) - self._error(self._bytes[target] + size)

    def is_kept(self, source: int, target: int, size: int) -> bool:
        """Return whether a move leaves the bytes at least as even."""
        return self.gain(source, target, size) >= 0

    def _error(self, size: int) -> int:
        return max(0, abs(size - self._mean) - self.tolerance) ** 2


def balance_bytes(projection: ProjectedView) -> Iterator[Operator]:
    """Move large replicas from the nodes with the most bytes to those with the fewest."""
    band, sizes, view = ByteBand(projection), projection.range_bytes, projection.cluster_view
    # A range counts as empty until its leader reports, so it could explain a difference.
    tolerance = 2 * band.tolerance + view.leaderless_count() * view.usual_size()

    def is_useful(source: int, target: int, size: int) -> bool:
        is_large = 2 * size * projection.replicas[source] >= sizes[source]
        return is_large and 2 * size <= sizes[source] - sizes[target] and band.gain(source, target, size) > 0

    while (operator := _next_balance_operator(projection, sizes, tolerance, is_useful)) is not None:
        yield operator


def balance_replicas(projection: ProjectedView) -> Iterator[Operator]:
    """Move replicas from the nodes with the most to those with the fewest, unless that makes the bytes less even."""
    band, counts = ByteBand(projection), projection.replicas
    tolerance = count_tolerance(counts, projection.steady, REPLICA_TOLERANCE_PERCENT)
    while (operator := _next_move_in_team(projection, tolerance, band)) is not None:
        yield operator
    while (operator := _next_balance_operator(projection, counts, tolerance, band.is_kept)) is not None:
        yield operator


def count_tolerance(counts: Counter[int], nodes: list[int], percent: int) -> int:
    """Return by how much two nodes' counts may differ. This hysteresis keeps small changes from causing moves."""
    return max(1, sum(counts[node] for node in nodes) * percent // (100 * max(1, len(nodes))))


def _next_balance_operator(
    projection: ProjectedView, counts: Counter[int], tolerance: int, is_useful: IsUseful
) -> Operator | None:
    """Plan a move between two nodes whose `counts` differ by more than the tolerance."""
    fullest_first = sorted(projection.steady, key=lambda node: (-counts[node], node))
    if not fullest_first or counts[fullest_first[0]] - counts[fullest_first[-1]] <= tolerance:
        return None
    targets = _emptiest_teams_first(projection, counts, counts[fullest_first[0]] - tolerance)
    # The spread may forbid every move between two domains, whose pairs of nodes would then use up the limit. A machine
    # therefore tries only the emptiest node of each other domain, and only a few machines of a domain try.
    failed: dict[tuple[Domain, Domain], set[int]] = {}
    compared, least = 0, min([counts[node] for node in targets], default=counts[fullest_first[0]])
    for source in [node for node in fullest_first if counts[node] - least > tolerance]:
        machine = projection.cluster_view.machine(source)
        for target in targets:
            if counts[source] - counts[target] <= tolerance:
                continue
            tried = failed.setdefault(projection.separating_domains(source, target), set())
            if len(failed) > PAIRS_COMPARED_MAX:
                return None
            if machine in tried or len(tried) == SOURCES_COMPARED_MAX:
                continue
            tried.add(machine)
            size = projection.mean_size(source)
            is_promising = is_useful(source, target, size) and projection.welcomes(target, size)
            if compared > FUTILE_COMPARISONS_MAX and not is_promising:
                continue
            if (operator := _balance_between(projection, source, target, is_useful)) is not None:
                return operator
            compared += projection.replicas[source]
    return None


def _emptiest_teams_first(projection: ProjectedView, counts: Counter[int], limit: int) -> list[int]:
    """Return the receivers below `limit`. A team that is short as a whole can take whole ranges."""
    teams = projection.teams.division(DEFAULT_POLICY, projection.cluster_view.settings.replicas).teams
    means: dict[int, float] = {}
    for team in teams:
        means.update(dict.fromkeys(team, sum([counts[node] for node in team]) / len(team)))
    receivers = [node for node in _receivers(projection) if counts[node] < limit]
    return sorted(receivers, key=lambda node: (means.get(node, counts[node]), counts[node], -node))


def _next_move_in_team(projection: ProjectedView, tolerance: int, band: ByteBand) -> Operator | None:
    """Plan a move that evens out the replicas and leaves its range within one team, if one is quickly found."""
    counts = projection.replicas
    least = min([counts[node] for node in projection.steady], default=0)
    sources = [node for node in projection.steady if counts[node] - least > tolerance]
    sources.sort(key=counts.__getitem__, reverse=True)
    for source, placement in islice(_placements_of(projection, sources), TEAM_PLACEMENTS_COMPARED_MAX):
        if (operator := move_in_team(projection, placement, source, tolerance, band)) is not None:
            return operator
    return None


def _donors(projection: ProjectedView) -> set[int]:
    """Return the nodes whose replica may follow another into its team, because they then still hold the mean.

    Any other node would fall short, and could not take its ranges back for a while.
    """
    counts, nodes = projection.replicas, projection.steady
    total = sum([counts[node] for node in nodes])
    return {node for node in nodes if (counts[node] - 1) * len(nodes) >= total}


def _placements_of(projection: ProjectedView, nodes: list[int]) -> Iterator[tuple[int, Placement]]:
    for node in nodes:
        for placement in projection.movable_placements(node):
            yield node, placement


def move_in_team(
    projection: ProjectedView, placement: Placement, source: int, tolerance: int, band: ByteBand
) -> Operator | None:
    """Plan to move a replica from `source` to a much emptier node in the team of all other voters."""
    counts, division = projection.replicas, projection.teams.division(placement.policy, len(placement.voters))
    others = tuple([node for node in placement.voters if node != source])
    if len(division.teams) == 1 or not others or division.crossings(others):
        return None
    members = [node for node in division.team_of(others[0]) if node not in placement.voters]
    members = [node for node in members if not division.parted_spares((*others, node))]
    target = min(members, key=lambda node: (not projection.conditions[node].is_steady, counts[node]), default=source)
    if counts[source] - counts[target] <= tolerance or not projection.conditions[target].is_steady:
        return None
    voters = projection.replaced_voter(placement, source, target)
    group_id = voters and _useful_range(projection, placement, source, voters, band.is_kept)
    return projection.plan_replicas(group_id, placement, voters) if voters and group_id else None


def _useful_range(
    projection: ProjectedView, placement: Placement, source: int, voters: tuple[int, ...], is_useful: IsUseful
) -> int | None:
    """Return a range with this placement whose replica on `source` can usefully move to the last of `voters`."""
    view, target = projection.cluster_view, voters[-1]

    def is_wanted(group_id: int) -> bool:
        return is_useful(source, target, view.stats(group_id).size) and projection.welcomes(target, view.size(group_id))

    return projection.group_to_even_counts(placement, placement.with_voters(voters), is_wanted)


def _balance_between(projection: ProjectedView, source: int, target: int, is_useful: IsUseful) -> Operator | None:
    """Plan to move one replica from `source` to `target`, preferring few pairs across teams and then a follower."""
    best: tuple[tuple[int, int, Placement], int, tuple[int, ...]] | None = None
    for placement in projection.movable_placements(source):
        voters = projection.replaced_voter(placement, source, target)
        if voters is None:
            continue
        crossings = projection.teams.division(placement.policy, len(voters)).crossings
        added_crossings = crossings(voters) - crossings(placement.voters)
        if added_crossings > 0 and projection.may_copy_several(placement):  # The leader will probably follow.
            rank = (added_crossings, -projection.leaders[placement.leader], placement)
        else:
            rank = (added_crossings, placement.leader == source, placement)
        if best is not None and rank >= best[0]:
            continue
        group_id = _useful_range(projection, placement, source, voters, is_useful)
        if group_id is not None:
            best = (rank, group_id, voters)
    if best is None:
        return None
    (_, _, placement), group_id, voters = best
    return projection.plan_replicas(group_id, placement, _follow(projection, group_id, placement, voters, is_useful))


def _follow(
    projection: ProjectedView, group_id: int, placement: Placement, voters: tuple[int, ...], is_useful: IsUseful
) -> tuple[int, ...]:
    """Let the other replicas follow the last of `voters` into its team, if that is more even too."""
    view, counts, donors = projection.cluster_view, projection.replicas, _donors(projection)
    division = projection.teams.division(placement.policy, len(voters))

    def is_allowed(source: int, target: int) -> bool:
        if source not in donors:
            return False
        is_more_even = counts[source] - counts[target] > 1 and is_useful(source, target, view.stats(group_id).size)
        return is_more_even and target not in placement.voters and projection.welcomes(target, view.size(group_id))

    if not projection.may_copy_several(placement):
        return voters
    steps = steps_into(projection, placement._replace(voters=voters), division.team_of(voters[-1]), is_allowed)
    movable = [each for each in steps if projection.first_movable([group_id], placement, placement.with_voters(each))]
    return min([voters, *movable], key=division.crossings)
