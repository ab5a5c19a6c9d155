"""A dry run of a drain or decommission, which applies the scheduling rules to a hypothetical cluster view.

If a decommission is feasible and nothing else changes, each of the node's replicas moves once. Other replicas move only
where a group needs repair anyway. The real targets are chosen when each move is scheduled, so those in the plan are an
estimate.
"""

from collections import Counter
from collections.abc import Generator, Iterator
from dataclasses import replace

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.config import BLOCKED_SHOWN_MAX, PLAN_OPERATORS_PER_STEP
from argosy.ranges.placement.protocol.decommission import TARGET_STATES, NodePlanResponse
from argosy.ranges.placement.protocol.rules import format_labels
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.health import actual_placements, alive_nodes, fault_tolerance, spare_voters
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, Operator
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import drain_leaders, repair
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.survival import survival

PAST_TENSE = {"drain": "drained", "decommission": "decommissioned"}


def check_transition(state: str | None, node: int, operation: str) -> Refused | None:
    """Return a refusal if the operation is invalid for a node in `state`, which is None for an unknown node."""
    match state, operation:
        case None, _:
            return Refused(f"node {node} does not exist; run `argosy nodes` to list the nodes")
        case "removed", _:
            return Refused(f"node {node} was permanently removed from the cluster")
        case "leaving", "drain" | "undrain":
            return Refused(f"node {node} is being decommissioned; run `argosy recommission {node}` to cancel that")
        case "draining", "recommission":
            return Refused(
                f"node {node} is draining, not being decommissioned; run `argosy undrain {node}` to end the drain"
            )
    return None


def changing_nodes(cluster_view: ClusterView, node: int, operation: str) -> list[int]:
    """Return the nodes whose state the operation changes. For a first store, that includes the machine's others."""
    return [
        view.node
        for view in cluster_view.stores_of(node)
        if view.state != TARGET_STATES[operation] and check_transition(view.state, view.node, operation) is None
    ]


def plan_node_operation(cluster_view: ClusterView, node: int, operation: str) -> Iterator[NodePlanResponse | None]:
    """Plan the operation on a known node. Yields None between steps to let the caller pause, and then the plan."""
    views, nodes = dict(cluster_view.nodes), {each.node for each in cluster_view.stores_of(node)}
    view = views[node]
    for each in changing_nodes(cluster_view, node, operation):
        views[each] = replace(views[each], state=TARGET_STATES[operation])
    hypothetical = cluster_view.hypothetical(views)
    projection, targets, sizes = ProjectedView(hypothetical), Counter[int](), Counter[int]()
    for count, operator in enumerate(drain_leaders(projection) if operation == "drain" else repair(projection), 1):
        for target, size in _recipients(hypothetical, nodes, operator):
            targets[target] += 1
            sizes[target] += size
        if count % PLAN_OPERATORS_PER_STEP == 0:
            yield None
    blocked = [item for each in nodes for item in _blocked_groups(projection, each, operation).items()]
    if operation == "decommission" and not blocked:
        blocked = yield from _stranded_groups(cluster_view, projection)
    blockers = sorted((group_id, reason) for reason, groups in blocked for group_id in groups)
    placements = {placement for each in nodes for placement in hypothetical.index.by_node.get(each, ())}
    held_groups = [hypothetical.groups_by_placement[placement] for placement in placements]
    led_counts = [
        len(hypothetical.groups_by_placement[placement]) for placement in placements if placement.leader in nodes
    ]
    final, remaining = _final_placements(projection), alive_nodes(hypothetical) - nodes
    actual = [placement for placement, _ in actual_placements(cluster_view)]
    yield NodePlanResponse(
        node,
        operation,
        view.state,
        cluster_view.is_dead(view),
        int(view.silent_seconds * 1000),
        sum(map(len, held_groups)),
        sum(led_counts),
        sizes.total(),
        sum(hypothetical.stats(group_id).term == 0 for members in held_groups for group_id in members - {PD_GROUP_ID}),
        tuple((each, count, sizes[each]) for each, count in sorted(targets.items())),
        fault_tolerance(cluster_view),
        max(0, spare_voters(final, remaining)),
        len(blockers),
        tuple(blockers[:BLOCKED_SHOWN_MAX]),
        _refusal_reason(projection, view, operation, blockers),
        survival(cluster_view, Counter(actual), alive_nodes(cluster_view)).level,
        survival(hypothetical, Counter(final), remaining).level,
    )


def _recipients(cluster_view: ClusterView, nodes: set[int], operator: Operator) -> list[tuple[int, int]]:
    """Return (target node, bytes to copy) for each replica or leadership that the operator moves off `nodes`."""
    placement = cluster_view.placement(operator.group_id)
    assert placement is not None, "an operator's group must be known"
    match operator:
        case MoveLeader(_, target) if placement.leader in nodes:
            return [(target, 0)]
        case ChangeReplicas(group_id, voters) if not nodes.isdisjoint(placement.nodes):
            return [(target, cluster_view.stats(group_id).size) for target in set(voters) - set(placement.voters)]
    return []


def _final_placements(projection: ProjectedView) -> set[Placement]:
    """Return the placements of all groups after the planned operators, including groups that do not use the node."""
    placements = projection.cluster_view.groups_by_placement.items()
    return {placement for placement, members in placements if members - projection.target_placements.keys()} | set(
        projection.target_placements.values()
    )


# -- reasons for refusal ---------------------------------------------------------------------------------------------


def _stranded_groups(
    cluster_view: ClusterView, after: ProjectedView
) -> Generator[None, None, list[tuple[str, list[int]]]]:
    """Return the groups, by reason, that would hold up an earlier decommission which can finish as things are."""
    leaving = [node for node, view in cluster_view.nodes.items() if view.state == "leaving"]
    stuck = {node: groups for node in leaving if (groups := _blocked_groups(after, node, "decommission"))}
    if not stuck:
        return []
    before = ProjectedView(cluster_view.hypothetical(cluster_view.nodes))
    for count, _ in enumerate(repair(before), 1):
        if count % PLAN_OPERATORS_PER_STEP == 0:
            yield None
    return [
        (f"it could then not leave node {node}, which is being decommissioned: {reason}", group_ids)
        for node, groups in stuck.items()
        if not _blocked_groups(before, node, "decommission")
        for reason, group_ids in groups.items()
    ]


def _blocked_groups(projection: ProjectedView, node: int, operation: str) -> dict[str, list[int]]:
    """Return the groups that prevent the operation, keyed by reason."""
    by_reason: dict[str, list[int]] = {}
    for placement in projection.index.by_node.get(node, ()):
        members = projection.cluster_view.groups_by_placement[placement]
        damaged = members & projection.cluster_view.quarantined.keys()
        if damaged:
            by_reason.setdefault(
                "it has a damaged replica; wait until `argosy status` shows that it was replaced", []
            ).extend(damaged)
            members = members - damaged
        unplanned = members - projection.target_placements.keys()
        if operation == "drain":
            reason = _drain_blocker(projection, placement, node)
            blocking = set(members) if reason else unplanned if placement.leader == node else set()
            reason = reason or "none of its other replicas can become the leader"
        else:
            still_on_node = {
                group_id
                for group_id in members & projection.target_placements.keys()
                if node in projection.target_placements[group_id].voters
            }
            blocking = unplanned | still_on_node
            reason = _decommission_blocker(projection, placement)
        if blocking:
            by_reason.setdefault(reason, []).extend(blocking)
    return by_reason


def _drain_blocker(projection: ProjectedView, placement: Placement, node: int) -> str:
    """Return why the group would be unavailable with this node and all draining nodes stopped, or an empty string."""
    live_others = [each for each in placement.voters if each != node and projection.is_responsive(each)]
    half = len(placement.voters) // 2
    nodes = projection.cluster_view.nodes
    if node not in placement.voters or sum(nodes[each].state != "draining" for each in live_others) > half:
        return ""
    if len(placement.voters) == 1:
        return "its only replica is on this node, so it would become unavailable; add nodes or move the replica first"
    if len(live_others) > half:
        return "it would lose its majority because other nodes that hold it are draining; restart or undrain them first"
    return "its other live replicas are not a majority, so it would become unavailable; start their nodes first"


def _decommission_blocker(projection: ProjectedView, placement: Placement) -> str:
    """Return why the group's replica cannot be moved off the node."""
    desired = projection.desired_voters(placement)
    targets = projection.topology.under(placement.policy).permitted(projection.targets)
    eligible = len(set(map(projection.cluster_view.machine, targets)))
    if not projection.has_majority(placement.voters):
        return "its live replicas are not a majority, so its membership cannot change; start their nodes first"
    if eligible < desired:
        advice = "add a node, or lower the number of replicas with `argosy rules --replicas`"
        if placement.policy.required or placement.policy.replicas:
            labelled = f" with {format_labels(placement.policy.required)}" if placement.policy.required else ""
            advice = f"add a node{labelled}, or change its rule with `argosy placement`"
        return f"it needs {desired} replicas, but only {eligible} nodes can hold them; {advice}"
    largest = max(map(projection.cluster_view.size, projection.cluster_view.groups_by_placement[placement]))
    others = [projection.rooms[node] for node in targets if node not in placement.voters]
    if others and not any(room.fits(largest) for room in others):
        return "no other node has room for it; add a node, or free space"
    return "its membership cannot change now; try again when all of its nodes are up"


def _refusal_reason(projection: ProjectedView, view: NodeView, operation: str, blocked: list[tuple[int, str]]) -> str:
    """Return the message that explains why the operation is impossible, or an empty string if it is possible."""
    node, cluster_view = view.node, projection.cluster_view
    others = [
        each
        for each in cluster_view.nodes.values()
        if node not in (each.node, each.first_store) and each.state != "removed"
    ]
    if not others:
        return f"node {node} is the only node; add another node first"
    if operation == "drain" and not projection.is_responsive(node):
        return f"node {node} has been silent for {int(view.silent_seconds)} s, so it has no leaders to move"
    if not blocked:
        return ""
    group_id, reason = blocked[0]
    name = "the placement driver" if group_id == PD_GROUP_ID else f"range {group_id}"
    subject = name if len(blocked) == 1 else f"{len(blocked)} Raft groups, starting with {name}"
    conditions = [(each.node, projection.conditions[each.node]) for each in others]
    ineligible = ", ".join(each.describe(other) for other, each in conditions if not each.may_receive)
    return (
        f"node {node} cannot be {PAST_TENSE[operation]} ({subject}): {reason}{f' ({ineligible})' if ineligible else ''}"
    )
