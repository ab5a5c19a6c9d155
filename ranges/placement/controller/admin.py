"""Validation of admin requests to split, merge or move a range, and their translation into operators."""

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.keys import is_valid_key
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.rules import format_labels
from argosy.ranges.placement.scheduler.health import alive_nodes
from argosy.ranges.placement.scheduler.operators import ChangeReplicas, MergeRanges, Operator, SplitBySize
from argosy.ranges.placement.scheduler.placement_index import Placement

AdminRequest = AdminSplit | AdminMerge | MoveReplica | MoveLeader


def to_operator(catalog: ClusterCatalog, request: AdminRequest) -> Operator | Refused | None:
    """Return the operator for an admin request, None if it is already satisfied, or the reason for refusing it."""
    match request:
        case AdminSplit(key):
            return _split_operator(catalog, key)
        case AdminMerge(key):
            return _merge_operator(catalog, key)
        case MoveReplica(group_id, source, target):
            return _move_replica_operator(catalog, group_id, source, target)
        case MoveLeader(group_id, node):
            return _move_leader_operator(catalog, group_id, node)


def _split_operator(catalog: ClusterCatalog, key: bytes) -> Operator | Refused | None:
    entry = next(catalog.range_index.iter_from(key), None)
    if not is_valid_key(key) or entry is None or not entry.descriptor.start <= key:
        return Refused(f"cannot split at {key!r}: the key is invalid or no range contains it")
    if entry.descriptor.start == key:
        return None
    if not all(each.is_voter for each in entry.descriptor.replicas):
        # The range would refuse, and the cooldown after each attempt would keep a leftover learner from being repaired.
        return Refused(f"range {entry.descriptor.group_id} is being changed; try again in a few seconds", True)
    return SplitBySize(entry.descriptor.group_id, key)


def _merge_operator(catalog: ClusterCatalog, key: bytes) -> Operator | Refused:
    entry = next(catalog.range_index.iter_from(key), None) if is_valid_key(key) else None
    if entry is None or entry.descriptor.start != key:
        return Refused(f"no range starts at {key!r}; run `argosy ranges` to list the start keys")
    left = catalog.range_index.left_neighbor(entry)
    if left is None:
        return Refused(f"the range that starts at {key!r} is the first range and has no left neighbor to merge into")
    if entry.descriptor.group_id in catalog.cluster_view.at_bound:
        return Refused(f"a placement rule begins or ends at {key!r}; remove it with `argosy placement` first")
    holders = {replica.node for each in (entry, left) for replica in each.descriptor.replicas}
    return _refuse_if_suspect(catalog, holders) or MergeRanges(entry.descriptor.group_id, left.descriptor.group_id)


def _move_replica_operator(
    catalog: ClusterCatalog, group_id: int, source: int, target: int
) -> Operator | Refused | None:
    placement = catalog.cluster_view.placement(group_id)
    if placement is None:
        return Refused(f"range {group_id} does not exist; run `argosy ranges` to list the ranges")
    row = catalog.nodes.get(target)
    if row is None or row.state != "up":
        return Refused(f"node {target} cannot receive replicas: it is unknown, draining, leaving or removed")
    if _newest(catalog, group_id, placement).voters != placement.voters:
        return Refused(f"range {group_id} is being changed or has just been changed; try again in a few seconds", True)
    if source not in placement.voters:
        return (
            None if target in placement.voters else Refused(f"range {group_id} has no voting replica on node {source}")
        )
    if target in placement.voters:
        return Refused(f"range {group_id} already has a voting replica on node {target}")
    if not catalog.permits(group_id, [target]):
        labels = format_labels(placement.policy.required)
        return Refused(f"the placement rule of range {group_id} requires {labels}; choose a node with those labels")
    view = catalog.refresh_view()
    if not view.space.rooms(view.nodes)[target].fits(view.size(group_id)):
        return Refused(f"node {target} has no room for range {group_id}; run `argosy nodes` to find one that has")
    return _refuse_if_suspect(catalog, {target}) or ChangeReplicas(
        group_id, tuple(sorted({*placement.voters, target} - {source}))
    )


def _move_leader_operator(catalog: ClusterCatalog, group_id: int, node: int) -> Operator | Refused | None:
    placement = catalog.cluster_view.placement(group_id)
    if placement is None or node not in placement.voters:
        return Refused(f"range {group_id} has no voting replica on node {node}")
    if catalog.nodes[node].state == "draining":
        return Refused(f"node {node} is draining and cannot become a leader; run `argosy undrain {node}` first")
    if group_id == PD_GROUP_ID and catalog.choose_leader(node):
        return None
    if placement.leader == node == _newest(catalog, group_id, placement).leader:
        return None
    return _refuse_if_suspect(catalog, {node}) or MoveLeader(group_id, node)


def _newest(catalog: ClusterCatalog, group_id: int, placement: Placement) -> Placement:
    """Return the placement after a change that the heartbeats may not have reported yet."""
    return catalog.cluster_view.target_placements.get(group_id) or placement


def _refuse_if_suspect(catalog: ClusterCatalog, needed: set[int]) -> Refused | None:
    """Return a refusal if one of the needed nodes is suspect.

    Trying anyway is harmful: a leader accepts no writes while it transfers leadership to an unresponsive node.
    """
    suspects = needed - alive_nodes(catalog.refresh_view())
    return (
        Refused(f"node {min(suspects)} is needed for this operation but is not responding; start it first")
        if suspects
        else None
    )
