"""The policy: from a picture of the cluster to the few moves that make it better. Pure.

Owns what is wanted: enough replicas, none on dead or leaving nodes, none that share a host, small ranges, replicas
and leaders spread evenly, few partners for each node (copysets). Does not own how a move is carried out (driver.py).
Each move lowers one of these measures and raises none that stands before it in RULES, so moves come to an end.
Read next: ranges/placement/scheduler/cluster_view.py.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import chain, islice, product

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.config import (
    LEADER_TOLERANCE_PERCENT,
    LEADER_TRANSFERS_MAX,
    LOAD_SPLIT_BUDGET,
    MERGE_BUDGET,
    OPERATOR_BUDGET,
    PAIRS_COMPARED_MAX,
    REPLICA_TOLERANCE_PERCENT,
)
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.operators import Operator, RemoveDamaged
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView, is_dead


def schedule(cluster_view: ClusterView) -> tuple[Operator, ...]:
    """The moves to begin now, the most urgent first; none when all is well. Does not change the picture."""
    projection = ProjectedView(cluster_view)
    operators: list[Operator] = []
    budget = OPERATOR_BUDGET - sum(cluster_view.operator_costs.values())
    for rule, rule_budget in SCHEDULING_RULES:
        found, left = rule(projection), max(0, budget - rule_budget)
        while budget > left and (operator := next(found, None)) is not None:
            operators.append(operator)
            budget -= cluster_view.operator_cost(operator.group_id)
        if rule is repair:  # Moving a replica of an inconsistent group would destroy one of the differing copies.
            projection.reserved |= cluster_view.inconsistent
    operators += islice(chain(drain_leaders(projection), balance_leaders(projection)), LEADER_TRANSFERS_MAX)
    return tuple(operators)


# -- rules ---------------------------------------------------------------------------------------------------------


def remove_damaged(projection: ProjectedView) -> Iterator[Operator]:
    """Remove quarantined replicas where the sound ones are a live majority. No other rule touches their groups."""
    cluster_view = projection.cluster_view
    for group_id in sorted(cluster_view.quarantined):
        placement = cluster_view.effective_placement(group_id)
        if (
            placement is not None
            and group_id not in cluster_view.target_placements
            and projection.has_majority(placement.voters)
        ):
            yield RemoveDamaged(group_id, tuple([node for node in placement.voters if node > 0]))


def repair(projection: ProjectedView) -> Iterator[Operator]:
    """Enough voters, none on nodes that are dead or leaving, no learner left over from a move that was cut short."""
    return _change_voters(
        projection,
        sorted(
            projection.unhealthy_placements(),
            key=lambda placement: (placement.spare_voters(projection.staying), placement),
        ),
        _repaired_voters,
    )


def split_by_size(projection: ProjectedView) -> Iterator[Operator]:
    """Ranges stay small enough to move."""
    for group_id in projection.cluster_view.oversized:
        if projection.can_split(group_id):
            yield projection.plan_split(group_id)


def split_by_load(projection: ProjectedView) -> Iterator[Operator]:
    """No range is asked for more than the rules want of one."""
    for group_id in projection.cluster_view.overloaded:
        if projection.can_split(group_id):
            yield projection.plan_split(group_id, by_load=True)


def merge_idle(projection: ProjectedView) -> Iterator[Operator]:
    """Small, cold neighbours become one range, while who holds anything is there to stay and nothing is broken.

    A merge needs every replica of both, and it is never urgent.
    """
    cluster_view = projection.cluster_view
    if projection.unhealthy_placements() or not projection.index.by_node.keys() <= set(projection.targets):
        return
    for group_id in cluster_view.idle_pairs():
        left, placement = cluster_view.merge_candidates.left_neighbor(group_id), cluster_view.placement(group_id)
        if placement is not None and not {left, group_id} & projection.reserved:
            yield projection.plan_merge(group_id, left, placement)


def diversify(projection: ProjectedView) -> Iterator[Operator]:
    """Replicas that share a host part, if there is a host without one."""
    return _change_voters(projection, projection.colocated_placements(), _diversified_voters)


def balance_replicas(projection: ProjectedView) -> Iterator[Operator]:
    """Replicas move from the fullest node to the emptiest, while they differ by more than the gap."""
    while (operator := _next_balance_operator(projection)) is not None:
        yield operator


def drain_leaders(projection: ProjectedView) -> Iterator[Operator]:
    """A node that drains leads nothing, where another voter may: who leads least. Group 0, which orders this, last."""
    led, pairs = projection.index.by_leader, product(projection.draining, projection.targets)
    for placement in sorted({placement for pair in pairs for placement in led.get(pair, ())}):
        while (new_leader := _new_leader(projection, placement)) and (
            group_id := projection.next_free_group(placement)
        ) is not None:
            yield projection.plan_leader(group_id, placement, new_leader)
    pd_placement = projection.free_pd_placement()
    if pd_placement is not None and (new_leader := _new_leader(projection, pd_placement)):
        yield projection.plan_leader(PD_GROUP_ID, pd_placement, new_leader)


def balance_leaders(projection: ProjectedView) -> Iterator[Operator]:
    """Leaders move to the voter that leads least, while both differ by more than the gap."""
    counts = projection.leaders
    tolerance = _tolerance(counts, projection.targets, LEADER_TOLERANCE_PERCENT)
    moved = True
    while moved:
        moved = False
        for leader, node in _leader_transfer_pairs(projection, tolerance):
            for placement in sorted(projection.index.by_leader[leader, node]):
                if counts[leader] - counts[node] <= tolerance:
                    break
                if projection.can_change(placement) and (group_id := projection.next_free_group(placement)) is not None:
                    moved = True
                    yield projection.plan_leader(group_id, placement, node)


# In this order, because: lost replicas are what one more death turns into lost keys; a large range is slow to move,
# so it is split before it moves; a busy one is watched for some seconds before it is known where to split it, if at
# all, so these never take all of the room; hosts are about safety, evenness only about speed. Leaders, who go where
# replicas are, come last and cost nothing, so they have a room of their own. Merges wait until all else is well.
SCHEDULING_RULES: tuple[tuple[Callable[[ProjectedView], Iterator[Operator]], int], ...] = (
    (remove_damaged, OPERATOR_BUDGET),
    (repair, OPERATOR_BUDGET),
    (split_by_size, OPERATOR_BUDGET),
    (split_by_load, LOAD_SPLIT_BUDGET),
    (diversify, OPERATOR_BUDGET),
    (balance_replicas, OPERATOR_BUDGET // 2),
    (merge_idle, MERGE_BUDGET),
)


def _change_voters(
    projection: ProjectedView,
    placements: Iterable[Placement],
    choose_voters: Callable[[ProjectedView, Placement], tuple[int, ...] | None],
) -> Iterator[Operator]:
    """Group 0 first, then the groups of these cells, each cell as long as there are better voters for it."""
    pd_placement = projection.free_pd_placement()
    if pd_placement is not None and (new_voters := choose_voters(projection, pd_placement)) is not None:
        yield projection.plan_replicas(PD_GROUP_ID, pd_placement, new_voters)
    for placement in placements:
        while (group_id := projection.next_free_group(placement)) is not None and (
            new_voters := choose_voters(projection, placement)
        ) is not None:
            yield projection.plan_replicas(group_id, placement, new_voters)


def _new_leader(projection: ProjectedView, placement: Placement) -> int:
    """Who is to lead in place of a node that drains; 0 if the leader stays."""
    heirs = (
        [node for node in placement.voters if node in projection.targets]
        if placement.set_leader in projection.draining
        else []
    )
    return min(heirs, key=lambda node: (projection.leaders[node], node), default=0)


def _repaired_voters(projection: ProjectedView, placement: Placement) -> tuple[int, ...] | None:
    """Better voters for an unsound group, if there are any and a change can be agreed on."""
    if projection.is_healthy(placement) or not projection.has_majority(placement.voters):
        return None
    new_voters = _target_voters(projection, placement)
    if (new_voters == placement.voters and not placement.learners) or not projection.has_majority(new_voters):
        return None
    return new_voters


def _target_voters(projection: ProjectedView, placement: Placement) -> tuple[int, ...]:
    """The best voters for such a group, given where it is."""
    keep = [node for node in placement.voters if not projection.is_leaving(node)]
    while len(keep) > projection.desired_voters(placement):
        keep.remove(_voter_to_remove(projection, tuple(keep), placement.set_leader))
    while len(keep) < projection.desired_voters(placement):
        node = projection.best_target(tuple(keep), placement.learners)
        if node is None:
            break
        keep.append(node)
    # Where there is nowhere to go, replicas stay where they are: first with who is heard, since no change is agreed
    # on without a majority of them; then on a node that leaves before one that is removed or dead.
    rest = [node for node in placement.voters if projection.is_leaving(node)]
    for node in sorted(rest, key=lambda node: (not projection.is_responsive(node), _is_lost(projection, node), node)):
        if len(keep) < projection.desired_voters(placement):
            keep.append(node)
    if len(keep) % 2 == 0 and keep[-1] not in placement.voters:  # not two: either's death would stop the range
        keep.pop()
    return tuple(sorted(keep)) if keep else placement.voters


def _is_lost(projection: ProjectedView, node: int) -> bool:
    view = projection.cluster_view.nodes.get(node)
    return view is None or view.state == "removed" or is_dead(view, projection.cluster_view)


def _voter_to_remove(projection: ProjectedView, keep: tuple[int, ...], leader: int) -> int:
    """Which voter goes first: one that crowds a host, one that is silent, not the leader, the fullest."""

    def rank(node: int) -> tuple[bool, bool, bool, int, int]:
        rest = tuple(each for each in keep if each != node)
        crowds = projection.colocation(rest) < projection.colocation(keep)
        return crowds, not projection.is_responsive(node), node != leader, projection.replicas[node], node

    return max(keep, key=rank)


def _diversified_voters(projection: ProjectedView, placement: Placement) -> tuple[int, ...] | None:
    crowds = projection.colocation(placement.voters)
    if not crowds or not projection.can_change(placement):
        return None
    source = _voter_to_remove(projection, placement.voters, placement.set_leader)
    rest = tuple(node for node in placement.voters if node != source)
    target = projection.best_target(rest)
    if target is None or projection.colocation((*rest, target)) >= crowds:
        return None
    return (*rest, target)


def _tolerance(counts: Counter[int], nodes: list[int], percent: int) -> int:
    """By how much two nodes may differ: hysteresis, so that small changes move nothing."""
    return max(1, sum(counts[node] for node in nodes) * percent // (100 * max(1, len(nodes))))


def _next_balance_operator(projection: ProjectedView) -> Operator | None:
    counts, nodes = (
        projection.replicas,
        [node for node in projection.targets if not projection.cluster_view.is_slow(node)],
    )
    tolerance = _tolerance(counts, nodes, REPLICA_TOLERANCE_PERCENT)
    fullest_first = sorted(nodes, key=lambda node: (-counts[node], node))
    compared = 0
    for source in fullest_first:
        for target in reversed(fullest_first):
            if counts[source] - counts[target] <= tolerance:
                break
            compared += 1
            if compared > PAIRS_COMPARED_MAX:
                return None
            if (operator := _balance_between(projection, source, target)) is not None:
                return operator
    return None


def _balance_between(projection: ProjectedView, source: int, target: int) -> Operator | None:
    """Move the range that minds least: (strangers, not the leader's own replica).

    A lone replica stays until others can stand beside it: spread over two nodes, ranges would stop with either.
    """
    best: tuple[tuple[int, int, bool, Placement], int, tuple[int, ...]] | None = None
    for placement in projection.movable_placements(source):
        if target in placement.voters or len(placement.voters) == 1 < projection.cluster_view.settings.replicas:
            continue
        rest = tuple(node for node in placement.voters if node != source)
        if projection.colocation((*rest, target)) > projection.colocation(placement.voters):
            continue
        rank = (*projection.new_partners(target, rest), placement.set_leader == source, placement)
        if best is not None and rank >= best[0]:
            continue
        group_id = projection.next_free_group(placement)
        if group_id is not None:
            best = (rank, group_id, (*rest, target))
    return None if best is None else projection.plan_replicas(best[1], best[0][-1], best[2])


def _leader_transfer_pairs(projection: ProjectedView, tolerance: int) -> list[tuple[int, int]]:
    """(leader, another voter that leads so much less) where they share groups; the widest gap first."""
    counts = projection.leaders
    least = min([counts[node] for node in projection.targets], default=0)
    leaders = [node for node in projection.targets if counts[node] - least > tolerance]
    choices = [
        (counts[node] - counts[leader], leader, node)
        for leader in leaders
        for node in projection.targets
        if counts[leader] - counts[node] > tolerance and (leader, node) in projection.index.by_leader
    ]
    return [(leader, node) for _, leader, node in sorted(choices)]
