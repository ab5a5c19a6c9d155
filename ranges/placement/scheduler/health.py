"""Read-only reports from the cluster view: node and range lists, cluster health, drain progress and routes."""

from collections import Counter
from collections.abc import Iterable, Mapping, Set
from itertools import chain, islice
from typing import NamedTuple

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.stalls import Stall, decode_stall
from argosy.ranges.base.keys import HEAVY_KEY_BYTES, key_weight
from argosy.ranges.placement.metadata.format import NodeRecord, PendingMerge
from argosy.ranges.placement.metadata.range_index import RangeIndex
from argosy.ranges.placement.protocol.admin import (
    ClusterStatusResponse,
    ListNodesResponse,
    ListRanges,
    ListRangesResponse,
    NodeStatus,
    RangeStatus,
)
from argosy.ranges.placement.protocol.config import HOT_SPOTS_SHOWN_MAX, NODE_HEARTBEAT_SECONDS, SUSPECT_SECONDS
from argosy.ranges.placement.protocol.decommission import DrainProgressResponse
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.obstacles import room_warnings
from argosy.ranges.placement.scheduler.operators import SplitByLoad, SplitBySize
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.rules.reports import is_met, rule_warnings
from argosy.ranges.placement.scheduler.rules.span_map import RuleMap
from argosy.ranges.placement.scheduler.survival import survival

PAGE_WEIGHT_MAX = 4_096  # A page of ranges with the longest bounds has 125 of them, and about 1 MiB.


def actual_placements(cluster_view: ClusterView) -> list[tuple[Placement, set[int]]]:
    """Return the actual placements with their groups. A running operator does not count as done here.

    The placement driver is listed by itself, because it aims for another number of voters.
    """
    special_groups = {PD_GROUP_ID, *cluster_view.target_placements, *cluster_view.quarantined}
    placements = [
        (placement, members - special_groups) for placement, members in cluster_view.groups_by_placement.items()
    ]
    placements += [
        (actual, {group_id})
        for group_id in sorted(special_groups)
        if (actual := cluster_view.effective_placement(group_id)) is not None
    ]
    return [(placement, members) for placement, members in placements if members]


def list_nodes(cluster_view: ClusterView, rows: Mapping[int, NodeRecord]) -> ListNodesResponse:
    """Return the status of every node, with its replica and leader counts and its load."""
    alive = alive_nodes(cluster_view)
    replicas: Counter[int] = Counter()
    leaders: Counter[int] = Counter()
    for placement, members in actual_placements(cluster_view):
        for node in placement.nodes:
            replicas[node] += len(members)
        leaders[placement.leader] += len(members)
    rooms = cluster_view.space.rooms(cluster_view.nodes)
    conditions = cluster_view.conditions(rooms)
    pd_placement = cluster_view.effective_placement(PD_GROUP_ID) or Placement(())
    nodes: list[NodeStatus] = []
    for node, row in sorted(rows.items()):
        view = cluster_view.nodes[node]
        is_lost = not view.connected and conditions[node].may_receive
        status = NodeStatus(
            node=node,
            address=row.address,
            labels=row.labels,
            incarnation=row.incarnation,
            state=row.state,
            silent_milliseconds=int(effective_silence(view) * 1000),
            dead=cluster_view.is_dead(view),
            replicas=replicas[node],
            leaders=leaders[node],
            write_stall_reason=view.write_stall_reason,
            busy_percent=cluster_view.load.busy(node) if node in alive else 0,
            work=cluster_view.load.work(node) if node in alive else 0,
            condition="silent" if is_lost else conditions[node].name,
            condition_reason="its connection has closed" if is_lost else conditions[node].reason,
            reusable=view.vitals.reusable if view.vitals is not None and view.vitals.capacity else None,
            sync_seconds=None if view.vitals is None else view.vitals.sync_seconds,
            pd_role=pd_placement.role_of(node),
        )
        if view.vitals is not None and view.vitals.capacity:
            status = status.replace(capacity=view.vitals.capacity, used=view.vitals.used, room=max(0, rooms[node].free))
        nodes.append(status)
    return ListNodesResponse(tuple(nodes))


def list_ranges(
    cluster_view: ClusterView, range_index: RangeIndex, request: ListRanges, rule_map: RuleMap | None = None
) -> ListRangesResponse:
    """Return one page of ranges in key order."""
    ranges: list[RangeStatus] = []
    weight = 0
    projection = ProjectedView(cluster_view) if rule_map else None
    for entry in range_index.iter_from(request.key):
        descriptor = entry.descriptor
        if len(ranges) == request.count or weight >= PAGE_WEIGHT_MAX:
            return ListRangesResponse(tuple(ranges), descriptor.start)
        weight += key_weight(descriptor.longest_bound)
        stats = cluster_view.stats(descriptor.group_id)
        hot_spot = cluster_view.load.hot_spot(descriptor.group_id)
        rules = rule_map.covering(descriptor.start) if rule_map else []
        name = rules[0].name if rules else ""
        weight += len(name) // HEAVY_KEY_BYTES
        placement = cluster_view.placement(descriptor.group_id) or Placement(())
        must_split = descriptor.group_id in cluster_view.straddling
        unmet = projection is not None and (must_split or not is_met(projection, placement))
        ranges.append(RangeStatus(descriptor, stats.leader, stats.size, stats.load, stats.work, hot_spot, name, unmet))
    return ListRangesResponse(tuple(ranges), None)


def drain_progress(cluster_view: ClusterView, row: NodeRecord | NodeView) -> DrainProgressResponse:
    """Return what is actually on a node. A running operator does not count as done here."""
    replicas = size = leaders = leaderless = 0
    unreserved = [
        cluster_view.groups_by_placement[placement] - cluster_view.target_placements.keys()
        for placement in cluster_view.index.by_node.get(row.node, ())
    ]
    for group_id in chain(*unreserved, cluster_view.target_placements):
        actual = cluster_view.placement(group_id)
        if actual is None or row.node not in actual.nodes:
            continue
        replicas += 1
        size += cluster_view.stats(group_id).size
        leaders += actual.leader == row.node
        leaderless += actual.leader == 0
    return DrainProgressResponse(row.state, replicas, size, leaders, leaderless)


def machine_drain_progress(cluster_view: ClusterView, row: NodeRecord) -> DrainProgressResponse:
    """Return what is on a node and on its further stores together."""
    further = cluster_view.stores_of(row.node)[:-1] if row.node in cluster_view.nodes else []
    parts = [drain_progress(cluster_view, row), *[drain_progress(cluster_view, view) for view in further]]
    counts = [(each.replicas, each.bytes, each.leaders, each.leaderless) for each in parts]
    return DrainProgressResponse(row.state, *map(sum, zip(*counts, strict=True)))


def alive_nodes(cluster_view: ClusterView) -> set[int]:
    """Return the nodes that are neither removed, dead nor suspect."""
    views = [view for view in cluster_view.nodes.values() if view.state != "removed" and not cluster_view.is_dead(view)]
    return {view.node for view in views if effective_silence(view) <= SUSPECT_SECONDS}


def effective_silence(view: NodeView) -> float:
    """Return the node's silence in seconds, raised above the suspect threshold if there is no connection to it."""
    return view.silent_seconds if view.connected else max(view.silent_seconds, SUSPECT_SECONDS + NODE_HEARTBEAT_SECONDS)


def spare_voters(placements: Iterable[Placement], alive: Set[int]) -> int:
    """Return how many `alive` nodes can fail before any group loses its majority. It is negative if one already has."""
    return min((placement.spare_voters(alive) for placement in placements), default=0)


def fault_tolerance(cluster_view: ClusterView) -> int:
    """Return how many more nodes, whichever they are, can fail before a group becomes unavailable."""
    return max(
        0, spare_voters((placement for placement, _ in actual_placements(cluster_view)), alive_nodes(cluster_view))
    )


def _connected_nodes(alive: set[int], placements: list[Placement], broken_links: Iterable[tuple[int, int]]) -> set[int]:
    """Return the nodes that count towards a quorum, which the two ends of a broken link cannot both do."""
    connected = set(alive)
    for one, other in broken_links:
        if one in connected and any(one in placement.voters and other in placement.voters for placement in placements):
            connected.discard(other)
    return connected


def _with_survival(status: ClusterStatusResponse, cluster_view: ClusterView) -> ClusterStatusResponse:
    """Fill in the failures that the cluster and its placement driver survive, and the leader preferences."""
    placements = actual_placements(cluster_view)
    plain = [placement for placement, _ in placements]
    connected = _connected_nodes(alive_nodes(cluster_view), plain, status.broken_links)
    groups: Counter[Placement] = Counter()
    outside = 0
    for placement, members in placements:
        groups[placement._replace(leader=0)] += len(members)
        follows_default = cluster_view.leader_preferences and not (
            placement.policy.preferences or placement.policy.required
        )
        if follows_default and placement.leader and cluster_view.topology.leader_rank(placement.leader):
            outside += len(members)
    level, limit = survival(cluster_view, groups, connected)
    pd_placement = cluster_view.effective_placement(PD_GROUP_ID) or Placement(())
    return status.replace(
        pd_members=tuple(map(abs, pd_placement.voters)),
        pd_leader=pd_placement.leader,
        pd_fault_tolerance=max(0, pd_placement.spare_voters(connected)),
        fault_tolerance=max(0, spare_voters(plain, connected)),
        survives=level,
        survival_limit=limit,
        leader_preferences=cluster_view.leader_preferences,
        unpreferred_leaders=outside,
    )


def cluster_status(
    cluster_view: ClusterView,
    merges: Iterable[PendingMerge],
    retention_seconds: float,
    broken_links: tuple[tuple[int, int], ...] = (),
) -> ClusterStatusResponse:
    """Summarize the cluster's health. The fault tolerance is that of the weakest group.

    A suspect node counts as down, so that users see the problem long before the scheduler replaces the node. Learners
    do not count as replicas.
    """
    alive = alive_nodes(cluster_view)
    views = sorted(cluster_view.nodes.items())
    decommissioning = [view for _, view in views if view.state == "leaving"]
    projection = ProjectedView(cluster_view)
    under_replicated, unavailable, leaderless = _count_unhealthy_groups(projection, alive)
    suspects = tuple(node for node, view in views if view.state != "removed" and node not in alive)
    stall_reasons = tuple(view.write_stall_reason for node, view in views if view.write_stall_reason and node in alive)
    damaged = cluster_view.quarantined or cluster_view.inconsistent
    splits = [
        operator for operator in cluster_view.operators.values() if isinstance(operator, (SplitBySize, SplitByLoad))
    ]
    status = ClusterStatusResponse(
        healthy=not (
            suspects or stall_reasons or under_replicated or unavailable or leaderless or broken_links or damaged
        ),
        fault_tolerance=0,
        nodes=len(alive) + len(suspects),
        ranges=len(cluster_view) - 1,
        suspect_nodes=suspects,
        draining=tuple(sorted(node for node, view in cluster_view.nodes.items() if view.state == "draining")),
        decommissioning=tuple((view.node, drain_progress(cluster_view, view).replicas) for view in decommissioning),
        write_stall_reasons=stall_reasons,
        under_replicated=under_replicated,
        unavailable=unavailable,
        leaderless=leaderless,
        active_operators=len(cluster_view.operator_costs),
        splitting=tuple(sorted((operator.group_id, isinstance(operator, SplitByLoad)) for operator in splits)),
        merging=tuple(sorted((merge.left, merge.right) for merge in merges)),
        retention_seconds=retention_seconds,
        settings=cluster_view.settings,
        quarantined=tuple(
            sorted((group_id, node) for group_id, nodes in cluster_view.quarantined.items() for node in nodes)
        ),
        inconsistent=tuple(sorted(cluster_view.inconsistent)),
        broken_links=broken_links,
        hot_spots=tuple(islice(cluster_view.load.hot_spots(), HOT_SPOTS_SHOWN_MAX)),
    )
    return _with_conditions(_with_survival(status, cluster_view), projection)


def _with_conditions(status: ClusterStatusResponse, projection: ProjectedView) -> ClusterStatusResponse:
    """Fill in the sick nodes and the warnings."""
    conditions = projection.conditions.items()
    sick = tuple((node, f"{each.describe(node)}: {each.reason}") for node, each in conditions if each.is_sick)
    return status.replace(
        healthy=status.healthy and not sick,
        sick_nodes=sick,
        warnings=(*room_warnings(projection), *rule_warnings(projection)),
    )


def _count_unhealthy_groups(projection: ProjectedView, alive: set[int]) -> tuple[int, int, int]:
    """Return the numbers of under-replicated, unavailable and leaderless groups."""
    under_replicated = unavailable = leaderless = 0
    for placement, members in actual_placements(projection.cluster_view):
        live = sum(node in alive for node in placement.voters)
        desired = projection.desired_voters(placement, is_pd=PD_GROUP_ID in members)
        under_replicated += len(members) if live < desired else 0
        unavailable += len(members) if placement.spare_voters(alive) < 0 else 0
        leaderless += _count_leaderless(placement, members, alive)
    return under_replicated, unavailable, leaderless


def _count_leaderless(placement: Placement, members: set[int], alive: set[int]) -> int:
    """Count the ranges whose leader is down or unknown. The placement driver has a leader, since it is answering."""
    return 0 if placement.leader in alive else len(members - {PD_GROUP_ID})


class NodePlanes(NamedTuple):
    """A node's role in the control plane, and its replicas and leaders in the data plane."""

    pd_role: str
    range_replicas: int
    range_leaders: int


def planes_of(node: NodeStatus) -> NodePlanes:
    """Separate the placement driver from a node's counts."""
    role = node.pd_role or ""
    return NodePlanes(role, max(0, node.replicas - bool(role)), max(0, node.leaders - (role == "leader")))


def format_node_state(node: NodeStatus) -> str:
    """Format a node's state for display, including whether it is silent, dead or rejecting writes."""
    if node.state == "removed":
        return "removed"
    if node.dead or node.silent_milliseconds > SUSPECT_SECONDS * 1000:
        silence = "dead" if node.dead else "silent"
        return silence if node.state == "up" else f"{node.state}, {silence}"
    if decode_stall(node.write_stall_reason) is Stall.NO_SNAPSHOT_ROOM:
        return f"{node.state}, low on space"
    return f"{node.state}, no writes" if node.write_stall_reason else node.state
