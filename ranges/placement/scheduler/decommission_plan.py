"""What draining or decommissioning a node would do: the policy's own decisions, over a picture where it goes. Pure.

Owns the plan, in steps between which others may have their turn, and what makes an order impossible. Of a plan that
is possible, as long as nothing else changes: each replica of the node moves once, and others only where a group lacks
one that it is to have no more; where to is chosen when its turn comes, so `targets` is an estimate. Does not own the
decisions themselves (policy.py) nor how they are carried out (departures.py). Read next: ranges/placement/scheduler/policy.py.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import BLOCKED_SHOWN_MAX, PLAN_OPERATORS_PER_STEP, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.decommission import TARGET_STATES, NodePlanResponse
from argosy.ranges.placement.scheduler.cluster_view import ClusterView, NodeView
from argosy.ranges.placement.scheduler.health import alive_nodes, fault_tolerance, spare_voters
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import drain_leaders, repair
from argosy.ranges.placement.scheduler.projection import ProjectedView, is_dead

PAST_TENSE = {"drain": "drained", "decommission": "decommissioned"}


def check_transition(state: str | None, node: int, operation: str) -> Refused | None:
    """Why a node in that state (None: unknown) cannot be given the order, whatever lies on it."""
    match state, operation:
        case None, _:
            return Refused(f"there is no node {node}: `argosy nodes` lists them")
        case "removed", _:
            return Refused(f"node {node} was removed, which is for ever")
        case "leaving", "drain" | "undrain":
            return Refused(f"node {node} is leaving: `argosy recommission {node}` keeps it")
        case "draining", "recommission":
            return Refused(f"node {node} is draining, not leaving: `argosy undrain {node}` ends that")
    return None


def plan_node_operation(cluster_view: ClusterView, node: int, operation: str) -> Iterator[NodePlanResponse | None]:
    """Nothing, again and again, and at last the plan for a node that the picture knows."""
    view = cluster_view.nodes[node]
    hypothetical = cluster_view.hypothetical(
        {**cluster_view.nodes, node: replace(view, state=TARGET_STATES[operation])}
    )
    projection, targets, sizes = ProjectedView(hypothetical), Counter[int](), Counter[int]()
    for count, operator in enumerate(drain_leaders(projection) if operation == "drain" else repair(projection), 1):
        for target, size in _recipients(hypothetical, node, operator):
            targets[target] += 1
            sizes[target] += size
        if count % PLAN_OPERATORS_PER_STEP == 0:
            yield None
    blocked = _blocked_groups(projection, node, operation)
    names = sorted((group_id, reason) for reason, groups in blocked.items() for group_id in groups)
    placements = hypothetical.index.by_node.get(node, set())
    held = [hypothetical.groups_by_placement[placement] for placement in placements]
    led = [len(hypothetical.groups_by_placement[placement]) for placement in placements if node == placement.set_leader]
    yield NodePlanResponse(
        node,
        operation,
        view.state,
        is_dead(view, cluster_view),
        int(view.silent_seconds * 1000),
        sum(map(len, held)),
        sum(led),
        sizes.total(),
        sum(hypothetical.stats(group_id).term == 0 for members in held for group_id in members - {PD_GROUP_ID}),
        tuple((each, count, sizes[each]) for each, count in sorted(targets.items())),
        fault_tolerance(cluster_view),
        max(0, spare_voters(_final_placements(projection), alive_nodes(hypothetical) - {node})),
        len(names),
        tuple(names[:BLOCKED_SHOWN_MAX]),
        _refusal_reason(projection, view, operation, names),
    )


def _recipients(cluster_view: ClusterView, node: int, operator: Operator) -> list[tuple[int, int]]:
    """Who gets a replica or the leadership that this node has, and how many bytes are copied for it."""
    placement = cluster_view.placement(operator.group_id)
    assert placement is not None, "what moves is known"
    match operator:
        case MoveLeader(_, target) if placement.set_leader == node:
            return [(target, 0)]
        case ChangeReplicas(group_id, voters) if node in placement.nodes:
            return [(target, cluster_view.stats(group_id).size) for target in set(voters) - set(placement.voters)]
    return []


def _final_placements(projection: ProjectedView) -> set[Placement]:
    """How groups are placed when all moves are done, those that the node holds nothing of, too."""
    placements = projection.cluster_view.groups_by_placement.items()
    return {placement for placement, members in placements if members - projection.target_placements.keys()} | set(
        projection.target_placements.values()
    )


# -- what is impossible ----------------------------------------------------------------------------------------------


def _blocked_groups(projection: ProjectedView, node: int, operation: str) -> dict[str, list[int]]:
    """The groups that hinder the order, by reason."""
    found: dict[str, list[int]] = {}
    for placement in projection.index.by_node.get(node, ()):
        members = projection.cluster_view.groups_by_placement[placement]
        damaged = members & projection.cluster_view.quarantined.keys()
        if damaged:
            found.setdefault("it has a damaged replica: wait until `argosy status` shows it replaced", []).extend(
                damaged
            )
            members = members - damaged
        left = members - projection.target_placements.keys()
        if operation == "drain":
            reason = _drain_blocker(projection, placement, node)
            hindered = set(members) if reason else left if placement.set_leader == node else set()
            reason = reason or "none of the others that hold it may lead it"
        else:
            stayed = {
                group_id
                for group_id in members & projection.target_placements.keys()
                if node in projection.target_placements[group_id].voters
            }
            hindered = left | stayed
            reason = _decommission_blocker(projection, placement)
        if hindered:
            found.setdefault(reason, []).extend(hindered)
    return found


def _drain_blocker(projection: ProjectedView, placement: Placement, node: int) -> str:
    """Why the group does not go on while this node is stopped, and all that drain already; empty if it does."""
    rest = [each for each in placement.voters if each != node and projection.is_responsive(each)]
    most = len(placement.voters) // 2
    if node not in placement.voters or sum(each not in projection.draining for each in rest) > most:
        return ""
    if len(placement.voters) == 1:
        return "it has its only replica there, and stops with it: add nodes, or move it first"
    if len(rest) > most:
        return "too few others that hold it stay up beside those that drain already: start these again, or undrain them"
    return "its other live replicas are no majority, so it stops with this one: start their nodes first"


def _decommission_blocker(projection: ProjectedView, placement: Placement) -> str:
    """Why the group does not leave."""
    wanted, places = projection.desired_voters(placement), len(projection.targets)
    if not projection.has_majority(placement.voters):
        return "its live replicas are no majority, so nothing about it can change: start the others' nodes first"
    if places < wanted:
        fewer = "add a node, or have fewer replicas by `argosy rules --replicas`"
        return f"it is to have {wanted} replicas, and {places} nodes may hold them: {fewer}"
    return "no other members can be agreed on now: try again when all its nodes are up"


def _refusal_reason(projection: ProjectedView, view: NodeView, operation: str, blocked: list[tuple[int, str]]) -> str:
    """Why the order is impossible, and what to do; empty if it is not."""
    node, cluster_view = view.node, projection.cluster_view
    others = [each for each in cluster_view.nodes.values() if each.node != node and each.state != "removed"]
    if not others:
        return f"node {node} is the only node: add another first"
    if operation == "drain" and not projection.is_responsive(node):
        return f"node {node} has not been heard of for {int(view.silent_seconds)} s: there is nothing that it could hand on"
    if not blocked:
        return ""
    group_id, reason = blocked[0]
    name = "group 0" if group_id == PD_GROUP_ID else f"range {group_id}"
    which = name if len(blocked) == 1 else f"{len(blocked)} groups, the first is {name}"
    unable = ", ".join(
        f"node {each.node} is {text}" for each in others if (text := _ineligible_reason(cluster_view, each))
    )
    return f"node {node} cannot be {PAST_TENSE[operation]} ({which}): {reason}{f' ({unable})' if unable else ''}"


def _ineligible_reason(cluster_view: ClusterView, view: NodeView) -> str:
    """Why a node takes nothing, empty if it does."""
    if is_dead(view, cluster_view):
        return "dead"
    if view.state != "up":
        return view.state
    return "" if view.silent_seconds < SUSPECT_SECONDS else "silent"
