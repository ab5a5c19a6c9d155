"""The replacements of voters that take a range into a team."""

from collections.abc import Callable, Iterator

from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.teams.formation import Team


def steps_into(
    projection: ProjectedView, placement: Placement, team: Team, is_allowed: Callable[[int, int], bool]
) -> Iterator[tuple[int, ...]]:
    """Yield the voters after each replacement of one outside the team, fullest first, by the emptiest member.

    The spares stay together if they can. No step raises the penalty. `is_allowed` is called with the source and the
    target.
    """
    replicas = projection.replicas
    parted_spares = projection.teams.division(placement.policy, len(placement.voters)).parted_spares
    members = [node for node in team if projection.conditions[node].is_steady]
    outside = [node for node in placement.voters if node not in team and projection.conditions[node].is_steady]
    for source in sorted(outside, key=lambda node: (-replicas[node], node == placement.leader)):
        for *_, target in sorted([(parted_spares((*placement.voters, it)), replicas[it], it) for it in members]):
            if is_allowed(source, target) and (voters := projection.replaced_voter(placement, source, target)):
                placement = placement._replace(voters=voters)
                yield voters
                break
