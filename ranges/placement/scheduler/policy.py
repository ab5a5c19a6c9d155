"""The scheduling rules, which derive the next operators from a cluster view.

Each rule serves a `Goal`. Scheduling converges because each operator improves the measure of its rule without setting
back an earlier goal. Within the goal of balance, load comes before bytes, and bytes before counts.

A round costs time in proportion to the work to do: about 1 ms for an idle cluster of 100 nodes and 100,000 ranges.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain, groupby, islice, product
from math import inf
from operator import itemgetter
from typing import NamedTuple

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.config import (
    FUTILE_COMPARISONS_MAX,
    LEADER_TOLERANCE_PERCENT,
    LEADER_TRANSFERS_MAX,
    LOAD_SPLIT_BUDGET,
    MERGE_BUDGET,
    OPERATOR_BUDGET,
    PAIRS_COMPARED_MAX,
    SETTLED_SECONDS,
    SPREAD_ATTEMPTS_MAX,
    TEAM_BUDGET,
)
from argosy.ranges.placement.scheduler.budget import Budget
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.goals import Goal, Reason
from argosy.ranges.placement.scheduler.load.rule import balance_load
from argosy.ranges.placement.scheduler.nodes.condition import HEALTHY
from argosy.ranges.placement.scheduler.operators import Operator, RemoveDamaged, SplitBySize
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.replica_balance import (
    balance_bytes,
    balance_replicas,
    count_tolerance,
    make_room,
)
from argosy.ranges.placement.scheduler.teams.rule import gather_in_teams
from argosy.ranges.placement.scheduler.topology import Penalty

Rule = Callable[[ProjectedView], Iterator[Operator]]
# The last arguments say whether the group is the placement driver, and give the group's size.
ChooseVoters = Callable[[ProjectedView, Placement, bool, int], tuple[int, ...] | None]


class Explanation(NamedTuple):
    """The reason for an operator, and the sentence that the history shows."""

    reason: Reason
    text: str


def schedule(cluster_view: ClusterView) -> dict[Operator, Explanation]:
    """Return the operators to start now with their reasons, most urgent first, and cancel the copies in their way."""
    projection = ProjectedView(cluster_view)
    if (handover := _leave_sick_node(projection)) is not None:
        return {handover: _explain(projection, handover, Reason.EVICTION)}
    operators: dict[Operator, Explanation] = {}
    _review_copies(projection)
    budget = Budget(cluster_view)
    circumstances = _circumstances(projection)
    skipped = SEARCHING_RULES if circumstances is not None and circumstances == cluster_view.settled else ()
    for rule, rule_budget, reason in SCHEDULING_RULES:
        if rule in skipped:
            continue
        for operator in budget.spend(rule(projection), rule_budget, reason):
            operators[operator] = _explain(projection, operator, reason)
        if rule is repair:
            for operator in islice(_repair_light(projection), budget.extra_light_repairs()):
                operators[operator] = _explain(projection, operator, reason)
            # Moving a replica of an inconsistent group would destroy one of the differing copies.
            projection.reserved |= cluster_view.inconsistent
    transfers = (
        (operator, reason) for rule, reason in LEADER_RULES if rule not in skipped for operator in rule(projection)
    )
    for operator, reason in islice(transfers, LEADER_TRANSFERS_MAX):
        operators[operator] = _explain(projection, operator, reason)
    cluster_view.settled = None if operators else circumstances
    return operators


def _review_copies(projection: ProjectedView) -> None:
    """Cancel the copies that keep their own range from a more urgent change, or burden an unwell node."""
    view = projection.cluster_view
    for group_id, reason in list(view.copies.items()):
        placement = view.placement(group_id)
        if placement is None or reason.is_pressing or group_id == PD_GROUP_ID:
            continue
        target = view.target_placements[group_id]
        receivers = [projection.conditions[node] for node in target.voters if node not in placement.voters]
        if group_id in view.quarantined:
            view.cancel_copy(group_id, Reason.DAMAGE)
        elif repaired_voters(projection, target, False, view.size(group_id)):
            view.cancel_copy(group_id, Reason.REPAIR)
        elif not projection.staying.issuperset(placement.voters):
            view.copies[group_id] = Reason.REPAIR  # No repair would do better than this copy.
        elif group_id in view.straddling:
            view.cancel_copy(group_id, Reason.BOUNDS)
        elif any(each.must_shed for each in receivers):
            view.cancel_copy(group_id, Reason.ROOM)
        elif any(each.is_sick for each in receivers):
            view.cancel_copy(group_id, Reason.EVICTION)


def _circumstances(projection: ProjectedView) -> object:
    """Return a value that stays equal while a futile search need not be repeated, or None if it must.

    Placement rules can keep the nodes uneven for good, and the SEARCHING_RULES would then search in vain in each round.
    """
    view = projection.cluster_view
    if not view.policies or view.target_placements or view.quarantined or view.inconsistent:
        return None
    return projection.index.revision, projection.conditions, view.settings, view.now // SETTLED_SECONDS


def _explain(projection: ProjectedView, operator: Operator, reason: Reason) -> Explanation:
    """Return a rule's reason, with the condition of each unwell node that the operator takes something from."""
    before = projection.cluster_view.placement(operator.group_id) or Placement(())
    after = projection.target_placements.get(operator.group_id, before)
    sources = set(before.voters) - set(after.voters) or {before.leader} - {after.leader}
    conditions = [(node, projection.conditions.get(node, HEALTHY)) for node in sorted(sources)]
    topology = projection.topology.under(before.policy)
    shown = reason
    if reason is Reason.PREFERENCE and not topology.preferences:
        shown = Reason.NEAR_DRIVER
    if before.voters != after.voters and after.voters and not all(map(topology.permits, sources)):
        shown = Reason.LABELS
    findings = [each.describe(node) for node, each in conditions if each is not HEALTHY]
    return Explanation(reason, "; ".join([shown.text, *findings]))


def _leave_sick_node(projection: ProjectedView) -> Operator | None:
    """Plan to move the placement driver's leader off a sick node, where it delays every write and every operator."""
    placement = projection.free_pd_placement()
    if placement is None or placement.leader not in projection.cluster_view.sick_list.restricted:
        return None
    node = new_leader(projection, placement)
    return projection.plan_leader(PD_GROUP_ID, placement, node) if node else None


# -- scheduling rules ------------------------------------------------------------------------------------------------


def remove_damaged(projection: ProjectedView) -> Iterator[Operator]:
    """Remove quarantined replicas if the intact ones are a live majority. No other rule touches these groups."""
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
    """Restore the desired number of voters, replace those on dead or leaving nodes, and remove leftover learners.

    The groups that are closest to losing their majority come first. Among those, the leaders take turns, because a lost
    node has few partners to send its ranges.
    """
    yield from _change_pd_voters(projection, repaired_voters)
    queues: dict[tuple[int, int], list[Placement]] = {}
    for placement in sorted(projection.unhealthy_placements()):
        queues.setdefault((placement.spare_voters(projection.staying), placement.leader), []).append(placement)
    repairs = {key: _change_range_voters(projection, queue, repaired_voters) for key, queue in queues.items()}
    while repairs:
        key = min(repairs, key=lambda each: (each[0], projection.sending[each[1]]))
        if (operator := next(repairs[key], None)) is None:
            del repairs[key]
        else:
            yield operator


def _repair_light(projection: ProjectedView) -> Iterator[Operator]:
    """Repair the light ranges among the first that need it. Their copies take no time."""
    view = projection.cluster_view
    placements = sorted(projection.unhealthy_placements())
    ranges = ((group_id, placement) for placement in placements for group_id in projection.free_groups(placement))
    stuck: set[Placement] = set()
    for group_id, placement in islice(ranges, FUTILE_COMPARISONS_MAX):
        if view.operator_cost(group_id) > 1 or placement in stuck:
            continue
        if voters := repaired_voters(projection, placement, False, view.size(group_id)):
            yield projection.plan_replicas(group_id, placement, voters)
        else:
            stuck.add(placement)


def split_at_bounds(projection: ProjectedView) -> Iterator[Operator]:
    """Split the ranges that contain a bound of a placement rule (rule PL2)."""
    view = projection.cluster_view
    for group_id, key in view.straddling.items():
        placement = None if group_id in view.target_placements else view.placement(group_id)
        if placement is not None and projection.has_majority(placement.voters) and projection.can_split(group_id):
            projection.reserved.add(group_id)
            yield SplitBySize(group_id, key)


def split_by_size(projection: ProjectedView) -> Iterator[Operator]:
    """Split the ranges above the size threshold, so that they stay small enough to move."""
    for group_id in projection.cluster_view.oversized:
        if projection.can_split(group_id):
            yield projection.plan_split(group_id)


def split_by_load(projection: ProjectedView) -> Iterator[Operator]:
    """Split the ranges above the load threshold.

    They take turns, so that a range that cannot be split (one hot key) does not occupy the budget permanently.
    """
    load = projection.cluster_view.load
    for group_id in projection.cluster_view.overloaded:
        if projection.can_split(group_id) and (load.may_sample(group_id) or load.hot_spot(group_id) is None):
            yield projection.plan_split(group_id, by_load=True)


def merge_idle(projection: ProjectedView) -> Iterator[Operator]:
    """Merge small, idle neighbors, but only while no range needs repair and every node with replicas is in service.

    A merge needs every replica of both ranges, and is never urgent. The right range moves to the nodes of the left
    one, so it waits while those have a higher penalty (rule FD2). A placement rule can keep its ranges from being
    repaired for good, so those hold up no others.
    """
    cluster_view = projection.cluster_view
    in_service = set(projection.targets)
    stranded = [placements for node, placements in projection.index.by_node.items() if node not in in_service]
    if not all(
        each.policy.required or each.policy.replicas for each in chain(projection.unhealthy_placements(), *stranded)
    ):
        return
    for group_id in cluster_view.idle_pairs():
        left, placement = cluster_view.merge_candidates.left_neighbor(group_id), cluster_view.placement(group_id)
        target = cluster_view.placement(left)
        if placement is None or target is None or {left, group_id} & projection.reserved:
            continue
        if placement.learners or target.learners or len(placement.voters) != len(target.voters):
            continue
        if not in_service.issuperset(placement.voters + target.voters):
            continue
        receivers = set(target.voters) - set(placement.voters)
        topology = projection.topology.under(placement.policy)
        if not all(
            topology.permits(node) and projection.welcomes(node, cluster_view.size(group_id)) for node in receivers
        ):
            continue
        if topology.penalty(target.voters) <= topology.penalty(placement.voters):
            yield projection.plan_merge(group_id, left, placement)


def diversify(projection: ProjectedView, goal: Goal = Goal.FAULT_TOLERANCE) -> Iterator[Operator]:
    """Move each group to its required labels, and spread it over the failure domains (rule FD1)."""
    # A full domain can block thousands of placements. Only a few of those are searched for ranges that still fit.
    first = projection.misplaced_placements(0, goal)[: FUTILE_COMPARISONS_MAX // max(1, len(projection.targets))]
    with_room = projection.misplaced_placements(projection.cluster_view.usual_size(), goal) if first else []
    choose_voters = partial(diversified_voters, goal=goal)
    yield from _change_pd_voters(projection, choose_voters)
    yield from _change_range_voters(projection, dict.fromkeys(first + with_room), choose_voters)


def prefer_voters(projection: ProjectedView) -> Iterator[Operator]:
    """Give each group a voter where leaders are preferred, on a node that has the room and the health for it."""
    if any(penalty.leader_rank for _, penalty, _ in projection.index.by_penalty):
        yield from diversify(projection, Goal.PREFERENCES)


def drain_leaders(projection: ProjectedView) -> Iterator[Operator]:
    """Transfer leaderships from draining and sick nodes to the most preferred voter with the fewest leaders."""
    pairs = product(projection.yielding, projection.targets)
    placements = {placement for pair in pairs for placement in projection.index.by_leader.get(pair, ())}
    return _change_leaders(projection, placements, new_leader)


def prefer_leaders(projection: ProjectedView) -> Iterator[Operator]:
    """Transfer leaderships, including the placement driver's, to voters in a more preferred locality (rule FD3)."""
    if projection.index.outranked:
        yield from _change_leaders(projection, projection.index.outranked, _preferred_leader)


def follow_demand(projection: ProjectedView) -> Iterator[Operator]:
    """Transfer the placement driver's leadership towards the nodes that ask for timestamps.

    The transfer would interrupt the running operators, so it waits for them.
    """
    view, placement = projection.cluster_view, projection.free_pd_placement()
    if placement is None or view.operators or projection.target_placements:
        return
    if nearer := projection.pd_voters_nearer_to_demand():
        yield projection.plan_leader(PD_GROUP_ID, placement, _best_leader(projection, placement, nearer))


def spread_leaders(projection: ProjectedView) -> Iterator[Operator]:
    """Give each range of a kept split another leader than the ranges around it.

    A range moves only once, so this converges. The counts alone would tolerate a few more leaders on one node.
    A transfer is repeated if it fails, as it can right after the split.
    """
    view = projection.cluster_view
    for group_id, asked in list(view.unspread.items()):
        placement = view.placement(group_id)
        is_reserved = group_id in view.target_placements or group_id in projection.reserved
        if placement is None or not placement.leader or is_reserved:
            continue
        is_done = len(asked) >= SPREAD_ATTEMPTS_MAX or any(each != placement.leader for each in asked)
        may_move = not is_done and projection.can_change(placement)
        if may_move and (node := _distinct_leader(projection, group_id, placement)) != placement.leader:
            asked.append(placement.leader)
            yield projection.plan_leader(group_id, placement, node)
        else:
            del view.unspread[group_id]


def _distinct_leader(projection: ProjectedView, group_id: int, placement: Placement) -> int:
    """Return the voter that leads the fewest adjacent ranges, and then the fewest of those next to them."""
    view = projection.cluster_view
    left, right = view.neighbors(group_id)
    rings = (left, right), (view.neighbors(left)[0], view.neighbors(right)[1])

    def is_decided(other: int) -> bool:
        """Return False also for a newer range that is not kept, because its `KeepSplit` may be on its way."""
        return view.unspread.get(other) != [] and (0 < other < group_id or other in view.kept)

    near, far = ([projection.planned_leader(each) for each in ring if is_decided(each)] for ring in rings)
    able = [
        node
        for node in sorted(placement.voters, key=projection.leaders.__getitem__)
        if node in projection.steady
        and projection.may_hand_over(placement.leader, node, placement.policy)
        and projection.first_movable([group_id], placement, placement._replace(leader=node))
    ]
    return min([placement.leader, *able], key=lambda node: (near.count(node), far.count(node)))


def balance_leaders(projection: ProjectedView) -> Iterator[Operator]:
    """Transfer leaderships to voters with fewer leaders while the counts differ by more than the tolerance."""
    counts = projection.leaders
    tolerance = count_tolerance(counts, projection.steady, LEADER_TOLERANCE_PERCENT)
    moved = True
    while moved:
        moved = False
        for leader, node in _leader_transfer_pairs(projection, tolerance):
            for placement in sorted(projection.index.by_leader[leader, node]):
                if counts[leader] - counts[node] <= tolerance or not projection.may_lead(node):
                    break
                if not projection.may_hand_over(leader, node, placement.policy) or not projection.can_change(placement):
                    continue
                group_id = projection.group_to_hand_over(placement, node)
                if group_id is not None:
                    moved = True
                    yield projection.plan_leader(group_id, placement, node)
    if not projection.target_placements and not projection.cluster_view.target_placements:
        yield from _relay_leaders(projection, tolerance)


# The rules, each with its share of the operator budget. Those that copy data are in the order of `Reason.rank`.
#
# - A large range is slow to move, so it is split before it is moved.
# - A load split first samples for some seconds and may find no key, so these get only a small budget.
# - Load comes before bytes and counts, which only stand in for it. Their rules never undo its moves.
# - Merges wait until everything else is in order, and teams also wait for the merges.
#
# Leadership transfers follow the replicas and copy no data, so `schedule` adds them last, with a separate limit.
SCHEDULING_RULES: tuple[tuple[Rule, int, Reason], ...] = (
    (remove_damaged, OPERATOR_BUDGET, Reason.DAMAGE),
    (repair, OPERATOR_BUDGET, Reason.REPAIR),
    (split_at_bounds, OPERATOR_BUDGET, Reason.BOUNDS),
    (split_by_size, OPERATOR_BUDGET, Reason.SPLIT_BYTES),
    (split_by_load, LOAD_SPLIT_BUDGET, Reason.SPLIT_LOAD),
    (diversify, OPERATOR_BUDGET, Reason.SPREAD),
    (make_room, OPERATOR_BUDGET, Reason.ROOM),
    (prefer_voters, OPERATOR_BUDGET, Reason.PREFERRED_VOTER),
    (balance_load, OPERATOR_BUDGET // 2, Reason.LOAD),
    (balance_bytes, OPERATOR_BUDGET // 2, Reason.BYTES),
    (balance_replicas, OPERATOR_BUDGET // 2, Reason.REPLICAS),
    (merge_idle, MERGE_BUDGET, Reason.MERGE),
    (gather_in_teams, TEAM_BUDGET, Reason.TEAMS),
)
# Placement rules can keep the nodes uneven for good. These would then search in vain in every round.
SEARCHING_RULES: tuple[Rule, ...] = (diversify, prefer_voters, balance_bytes, balance_replicas, balance_leaders)
LEADER_RULES: tuple[tuple[Rule, Reason], ...] = (
    (drain_leaders, Reason.EVICTION),
    (prefer_leaders, Reason.PREFERENCE),
    (spread_leaders, Reason.NEIGHBORS),
    (balance_leaders, Reason.LEADERS),
    (follow_demand, Reason.NEAR_DEMAND),
)


def _change_pd_voters(projection: ProjectedView, choose_voters: ChooseVoters) -> Iterator[Operator]:
    """Yield an operator if `choose_voters` finds better voters for the placement driver."""
    pd_placement = projection.free_pd_placement()
    if pd_placement is not None and (new_voters := choose_voters(projection, pd_placement, True, 0)) is not None:
        yield projection.plan_replicas(PD_GROUP_ID, pd_placement, new_voters)


def _change_range_voters(
    projection: ProjectedView, placements: Iterable[Placement], choose_voters: ChooseVoters
) -> Iterator[Operator]:
    """Yield operators for as long as `choose_voters` finds better voters for the ranges with these placements."""
    for placement in placements:
        too_large = inf
        for group_id in projection.free_groups(placement):
            size = projection.cluster_view.size(group_id)
            if size >= too_large:
                continue
            if (new_voters := choose_voters(projection, placement, False, size)) is not None:
                yield projection.plan_replicas(group_id, placement, new_voters)
            elif choose_voters(projection, placement, False, 0) is None:
                break
            else:
                too_large = size


def _change_leaders(
    projection: ProjectedView,
    placements: Iterable[Placement],
    choose_leader: Callable[[ProjectedView, Placement], int],
) -> Iterator[Operator]:
    """Yield the transfers that `choose_leader` asks for, in the groups with these placements.

    The placement driver's own leadership moves last, because its leader executes these transfers.
    """
    for placement in sorted(placements):
        must_move = placement.leader in projection.yielding or projection.topology.under(placement.policy).preferences
        while node := choose_leader(projection, placement):
            if must_move:
                group_id = projection.next_free_group(placement)
            else:  # Mere nearness yields to load, as the counts do.
                group_id = projection.group_to_even_counts(placement, placement._replace(leader=node))
            if group_id is None:
                break
            yield projection.plan_leader(group_id, placement, node)
    pd_placement = projection.free_pd_placement()
    if pd_placement is not None and (node := choose_leader(projection, pd_placement)):
        yield projection.plan_leader(PD_GROUP_ID, pd_placement, node)


def new_leader(projection: ProjectedView, placement: Placement) -> int:
    """Return the voter that should take over from a draining or sick leader, or 0 if the leader stays."""
    if placement.leader not in projection.yielding:
        return 0
    is_draining = projection.cluster_view.nodes[placement.leader].state == "draining"
    candidates = [node for node in placement.voters if node in projection.targets]
    if not is_draining:
        candidates = [node for node in candidates if node not in projection.yielding]
    return _best_leader(projection, placement, candidates)


def _preferred_leader(projection: ProjectedView, placement: Placement) -> int:
    """Return the best voter that is more preferred than the leader, or 0 if the leader stays."""
    rank = projection.topology.under(placement.policy).leader_rank
    better = [node for node in placement.voters if projection.may_lead(node) and rank(node) < rank(placement.leader)]
    if not projection.topology.under(placement.policy).preferences:
        better = list(filter(projection.has_spare_time, better))
    return _best_leader(projection, placement, better) if placement.leader else 0


def _best_leader(projection: ProjectedView, placement: Placement, candidates: list[int]) -> int:
    rank = projection.topology.under(placement.policy).leader_rank
    return min(
        candidates,
        key=lambda node: (not projection.may_lead(node), rank(node), projection.leaders[node], node),
        default=0,
    )


def repaired_voters(projection: ProjectedView, placement: Placement, is_pd: bool, size: int) -> tuple[int, ...] | None:
    """Return better voters for an unhealthy group, or None if there are none or either set lacks a live majority."""
    if projection.is_healthy(placement, is_pd) or not projection.has_majority(placement.voters):
        return None
    new_voters = _target_voters(projection, placement, projection.desired_voters(placement, is_pd), size)
    if not projection.keeps_tolerance(placement.voters, new_voters):
        new_voters = placement.voters
    if (new_voters == placement.voters and not placement.learners) or not projection.has_majority(new_voters):
        return None
    return new_voters


def _target_voters(projection: ProjectedView, placement: Placement, count: int, size: int) -> tuple[int, ...]:
    """Return the best `count` voters for a group, keeping as many of the current ones as possible."""
    keep = [node for node in placement.voters if not projection.is_leaving(node)]
    while len(keep) > count:
        keep.remove(_voter_to_remove(projection, tuple(keep), placement))
    while len(keep) < count:
        node = projection.best_target(tuple(keep), size, placement)
        if node is None:
            break
        keep.append(node)
    # If there are too few targets, replicas stay where they are. Responsive nodes are kept first, because a membership
    # change needs a majority of them. Then a decommissioning node is preferred to a removed or dead one.
    departing = [node for node in placement.voters if projection.is_leaving(node)]
    for node in sorted(
        departing, key=lambda node: (not projection.is_responsive(node), _is_lost(projection, node), node)
    ):
        if len(keep) < count:
            keep.append(node)
    # Do not grow to an even number. With two voters, the failure of either one would stop the range.
    # Where labels keep a group from growing further, its new voter replaces a departing one instead.
    grows_within_labels = placement.policy.required and len(keep) > len(placement.voters)
    if len(keep) % 2 == 0 and (keep[-1] not in placement.voters or grows_within_labels):
        keep.pop()
    return tuple(sorted(keep)) if keep else placement.voters


def _is_lost(projection: ProjectedView, node: int) -> bool:
    view = projection.cluster_view.nodes.get(node)
    return view is None or view.state == "removed" or projection.cluster_view.is_dead(view)


def _voter_to_remove(projection: ProjectedView, keep: tuple[int, ...], placement: Placement) -> int:
    """Choose a voter that is down (rule GO4), or else the one without which the others meet the goals best."""
    nodes = projection.cluster_view.nodes
    down = [node for node in keep if not (nodes[node].is_responsive and nodes[node].connected)]
    return min(
        down or keep,
        key=lambda node: (
            projection.defects(_without(keep, node), placement.policy),
            _reasons_to_keep(projection, node, placement.leader),
        ),
    )


def _reasons_to_keep(projection: ProjectedView, node: int, leader: int) -> tuple[bool, bool, int, int]:
    """Return a sort key by which a suspect voter comes first, then a follower, and then the fullest."""
    return projection.is_responsive(node), node == leader, -projection.replicas[node], -node


def _without(voters: tuple[int, ...], node: int) -> tuple[int, ...]:
    return tuple([each for each in voters if each != node])


def labelled_voters(projection: ProjectedView, placement: Placement) -> tuple[int, ...] | None:
    """Return voters that all have the labels which an empty range lacks, or None if there are too few (rule PL6).

    Every new voter is responsive, so a silent old one is no obstacle. Draining nodes are the last resort, and are used
    only if the range would outlast their stop.
    """
    topology = projection.topology.under(placement.policy)
    if all(map(topology.permits, placement.voters)) or not projection.has_majority(placement.voters):
        return None
    view = projection.cluster_view
    repaired = repaired_voters(projection, placement, False, 0) or placement.voters
    voters = tuple(topology.permitted(repaired))
    draining = [node for node in projection.yielding if view.nodes[node].state == "draining"]
    usable = [node for node in topology.permitted(draining) if not view.nodes[node].write_stall_reason]
    while len(voters) < len(repaired):
        spare = (node for node in usable if view.machine(node) not in map(view.machine, voters))
        target = projection.best_target(voters, 0, placement) or next(filter(projection.is_responsive, spare), None)
        if target is None:
            return None
        voters += (target,)
    lasting = set(filter(projection.is_responsive, voters)).difference(draining)
    return tuple(sorted(voters)) if Placement(voters).spare_voters(lasting) >= 0 else None


def diversified_voters(
    projection: ProjectedView, placement: Placement, is_pd: bool, size: int, goal: Goal = Goal.PREFERENCES
) -> tuple[int, ...] | None:
    """Return the voters after the one replacement that lowers the penalty most, or None if none lowers it.

    An empty range moves to its labels in one step.
    """
    if not size and placement.policy.required and (voters := labelled_voters(projection, placement)):
        return voters
    if not projection.can_change(placement, is_pd):
        return None
    penalty = projection.topology.under(placement.policy).penalty
    choices: list[tuple[Penalty, tuple[bool, bool, int, int], tuple[int, ...]]] = []
    for source in placement.voters:
        rest = _without(placement.voters, source)
        target = projection.best_target(rest, size, placement)
        if target is None:
            continue
        after = penalty((*rest, target))
        justifying = goal if projection.welcomes(target, size) else Goal.FAULT_TOLERANCE
        if after.up_to(justifying) < penalty(placement.voters).up_to(justifying):
            choices.append((after, _reasons_to_keep(projection, source, placement.leader), (*rest, target)))
    return min(choices)[-1] if choices else None


def _relay_leaders(projection: ProjectedView, tolerance: int) -> Iterator[Operator]:
    """Even out nodes that no single transfer can, through a third node that takes one leadership and passes on another.

    The third node's count stays the same, so the pair of transfers has the effect of a direct one.
    """
    counts, by_leader = projection.leaders, projection.index.by_leader
    nodes = sorted(projection.steady, key=lambda node: (-counts[node], node))
    if not nodes or counts[nodes[0]] - counts[nodes[-1]] <= tolerance:
        return
    sources = [node for node in nodes if counts[node] - counts[nodes[-1]] > tolerance]
    targets = [node for node in reversed(nodes) if counts[nodes[0]] - counts[node] > tolerance]
    pairs = (
        (source, target)
        for source, target in product(sources, targets)
        if counts[source] - counts[target] > tolerance and projection.may_hand_over_any(source, target)
    )
    for source, its_pairs in groupby(islice(pairs, PAIRS_COMPARED_MAX), itemgetter(0)):
        relays = [node for node in nodes if (source, node) in by_leader]
        for _, target in its_pairs:
            for relay in relays:
                first = _transferable_range(projection, source, relay) if (relay, target) in by_leader else None
                if first is not None and (second := _transferable_range(projection, relay, target)) is not None:
                    yield projection.plan_leader(*first, relay)
                    yield projection.plan_leader(*second, target)
                    break


def _transferable_range(projection: ProjectedView, leader: int, node: int) -> tuple[int, Placement] | None:
    """Return a range that `leader` may hand to `node` to even out the counts, with its placement."""
    if not projection.may_hand_over_any(leader, node):
        return None
    for placement in filter(projection.can_change, sorted(projection.index.by_leader[leader, node])):
        group_id = projection.group_to_even_counts(placement, placement._replace(leader=node))
        if group_id is not None and projection.may_hand_over(leader, node, placement.policy):
            return group_id, placement
    return None


def _leader_transfer_pairs(projection: ProjectedView, tolerance: int) -> list[tuple[int, int]]:
    """Return the (leader, other voter) node pairs whose leader counts exceed the tolerance, widest gap first."""
    counts = projection.leaders
    min_count = min([counts[node] for node in projection.steady], default=0)
    leaders = {node for node in projection.steady if counts[node] - min_count > tolerance}
    if not leaders:
        return []
    steady = set(projection.steady)
    choices = [
        (counts[node] - counts[leader], leader, node)
        for leader, node in projection.index.by_leader
        if leader in leaders and node in steady and counts[leader] - counts[node] > tolerance
    ]
    return [(leader, node) for _, leader, node in sorted(choices) if projection.may_hand_over_any(leader, node)]
