"""The scheduling rule that relieves overloaded nodes, by moving their warm ranges or else by splitting them."""

from collections.abc import Iterator
from heapq import nlargest
from math import ceil

from argosy.ranges.base.config import LOAD_SPLIT_PARTS_MAX
from argosy.ranges.placement.protocol.config import (
    LOAD_MARGIN_FRACTION,
    LOAD_RANGES_COMPARED,
    LOAD_SOURCES_MAX,
    LOAD_SPLIT_MIN_FRACTION,
    LOAD_TARGETS_COMPARED,
    OVERLOAD_FACTOR,
    RELIEVED_FACTOR,
    REPLICA_MOVE_DISCOUNT,
    SPARE_PERCENT_MIN,
    TOO_HOT_FACTOR,
)
from argosy.ranges.placement.scheduler.load.view import RangeLoad
from argosy.ranges.placement.scheduler.operators import Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView


def balance_load(projection: ProjectedView) -> Iterator[Operator]:
    """Relieve the overloaded nodes, the one with the highest pressure first. They take turns, one operator each."""
    view = projection.cluster_view.load
    if not projection.cluster_view.settings.balance_load or not view.overloaded:
        return
    pressure = projection.pressure.by_node
    sources = nlargest(LOAD_SOURCES_MAX, [node for node in view.overloaded if node in pressure], pressure.__getitem__)
    while sources:
        source = max(sources, key=pressure.__getitem__)
        candidates = _movable_ranges(projection, source)
        too_hot = [(group_id, load) for group_id, load in candidates if _needs_split(projection, group_id)]
        split = _plan_split(projection, source, too_hot)
        move = None if split else _plan_move(projection, source, candidates)
        if move is None or pressure[source] <= projection.pressure.mean * RELIEVED_FACTOR:
            sources.remove(source)
        if (operator := split or move or _plan_split(projection, source, candidates)) is not None:
            yield operator


def _needs_split(projection: ProjectedView, group_id: int) -> bool:
    """Return whether a range has moved and is far too hot for any node, so that more moves only postpone its split."""
    view = projection.cluster_view.load
    return view.has_moved(group_id) and view.ranges[group_id].work > projection.pressure.mean * TOO_HOT_FACTOR


def _movable_ranges(projection: ProjectedView, source: int) -> list[tuple[int, RangeLoad]]:
    """Return the unreserved, healthy ranges that cost the node most, in that order."""
    cluster_view = projection.cluster_view
    view = cluster_view.load
    shares = [
        (view.ranges[group_id].shares()[source], group_id)
        for group_id in view.by_node.get(source, ())
        if group_id not in projection.reserved and group_id not in cluster_view.target_placements
    ]
    result: list[tuple[int, RangeLoad]] = []
    for share, group_id in sorted(shares, reverse=True):
        load = view.ranges[group_id]
        if share and load.placement.leader and projection.can_change(load.placement):
            result.append((group_id, load))
            if len(result) == LOAD_RANGES_COMPARED:
                break
    return result


def _plan_move(projection: ProjectedView, source: int, candidates: list[tuple[int, RangeLoad]]) -> Operator | None:
    """Plan the move that evens out the pressure most, or return None if none qualifies."""
    view, targets = projection.cluster_view.load, _spare_nodes(projection, source)
    moves = [
        (gain, group_id, target)
        for group_id, load in candidates
        if not view.is_held(group_id)
        for gain, target in _useful_moves(projection, source, load, _receivers(projection, group_id, targets))
    ]
    if not moves:
        return None
    _, group_id, target = max(moves)
    return projection.plan_load_move(group_id, view.ranges[group_id].placement, target)


def _plan_split(projection: ProjectedView, source: int, candidates: list[tuple[int, RangeLoad]]) -> Operator | None:
    """Plan to split the node's costliest range, if it is too large to move and a part of it could move.

    A range with the work of several nodes is split into that many parts at once.
    """
    view, pressure = projection.cluster_view.load, projection.pressure
    if not candidates or pressure.by_node[source] <= pressure.mean * OVERLOAD_FACTOR:
        return None
    spare_nodes = _spare_nodes(projection, source)
    for group_id, load in candidates:
        shares, targets = load.shares(), _receivers(projection, group_id, spare_nodes)
        if shares[source] * view.handicap(source) < pressure.mean * LOAD_SPLIT_MIN_FRACTION:
            break
        fits = not _needs_split(projection, group_id) and any(_useful_moves(projection, source, load, targets))
        if fits or not projection.may_copy(load.placement):
            continue  # The range may be able to move later.
        if not view.may_sample(group_id):
            continue
        parts = min(LOAD_SPLIT_PARTS_MAX, max(2, ceil(sum(shares.values()) / pressure.mean - LOAD_MARGIN_FRACTION)))
        # A part that is still too large is halved later.
        part = RangeLoad(load.placement, load.work // (2 * parts), load.follower_work // (2 * parts))
        if any(_useful_moves(projection, source, part, targets)):
            return projection.plan_split(group_id, by_load=True, parts=parts)
    return None


def _spare_nodes(projection: ProjectedView, source: int) -> list[int]:
    """Return the nodes with the lowest pressure among those that could take a replica from `source`.

    The best node of each of the source's own failure domains is always included, because the spread may allow no other.
    The same goes for each combination of required labels.
    """
    conditions, pressure = projection.conditions, projection.pressure.by_node
    nodes = [node for node in pressure if _has_spare(projection, source, node) and conditions[node].wants_replicas]
    nodes.sort(key=pressure.__getitem__)
    labels = projection.relevant_labels
    by_depth = {(projection.topology.shared_depth(source, node), labels.get(node)): node for node in reversed(nodes)}
    return list(dict.fromkeys((*nodes[:LOAD_TARGETS_COMPARED], *by_depth.values())))


def _receivers(projection: ProjectedView, group_id: int, nodes: list[int]) -> list[int]:
    """Return the nodes that have room for the range, and have not given it up recently."""
    view = projection.cluster_view
    roomy = [node for node in nodes if projection.welcomes(node, view.size(group_id))]
    return [node for node in roomy if not view.load.is_return(group_id, (node,))]


def _has_spare(projection: ProjectedView, source: int, node: int) -> bool:
    view = projection.cluster_view.load
    return view.busy(node) <= view.busy(source) - SPARE_PERCENT_MIN


def _useful_moves(
    projection: ProjectedView, source: int, load: RangeLoad, targets: list[int]
) -> Iterator[tuple[float, Placement]]:
    """Yield (gain, placement) for each way to hand the node's part in the range to another node.

    The receiver must end up clearly below the present pressure on `source`, so that the opposite move never qualifies.
    """
    pressure, view = projection.pressure, projection.cluster_view.load
    shares, limit = load.shares(), pressure.by_node[source] - pressure.mean * LOAD_MARGIN_FRACTION
    for node, target in _alternatives(projection, source, load.placement, targets):
        work = shares[source] - shares.get(node, 0)
        after = pressure.by_node[node] + work * view.handicap(node)
        if work > 0 and after <= limit:
            yield work * (pressure.by_node[source] - after) * (1.0 if node in shares else REPLICA_MOVE_DISCOUNT), target


def _alternatives(
    projection: ProjectedView, source: int, placement: Placement, targets: list[int]
) -> Iterator[tuple[int, Placement]]:
    """Yield (node, placement) for each node that could take over the leadership or the replica of `source`."""
    is_leader = placement.leader == source
    policy = placement.policy
    if is_leader:
        targets = [node for node in targets if projection.may_hand_over(source, node, policy)]
        for node in placement.voters:
            is_eligible = node in projection.pressure.by_node and projection.may_hand_over(source, node, policy)
            if is_eligible and _has_spare(projection, source, node):
                yield node, placement._replace(leader=node)
    for node in targets:
        voters = projection.replaced_voter(placement, source, node)
        if voters is not None:
            yield node, Placement(tuple(sorted(voters)), (), node if is_leader else placement.leader, policy)
