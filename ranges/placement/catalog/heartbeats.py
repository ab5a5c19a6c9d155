"""Extraction of new descriptors and range statistics from a node heartbeat, on the placement driver's leader."""

from collections.abc import Mapping

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.metadata.format import NodeRecord
from argosy.ranges.placement.metadata.range_index import RangeEntry, RangeIndex, min_next_replica_id
from argosy.ranges.placement.protocol.config import (
    COMMAND_TIMEOUT_SECONDS,
    DEFAULT_HOST_LABEL,
    FIRST_STORE_LABEL,
    LABELS_MAX,
    POLL_SECONDS,
    RANGES_PER_HEARTBEAT_MAX,
)
from argosy.ranges.placement.protocol.messages import NodeHeartbeat, PutDescriptors, PutNode
from argosy.ranges.placement.protocol.upgrade import PutNodeVersions
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.range_info import RangeStats


def new_descriptors(range_index: RangeIndex, heartbeat: NodeHeartbeat) -> PutDescriptors:
    """Return a command with the reported descriptors that are newer than the catalog's.

    The right side of a split is included with the left, so that no key is left without a descriptor.
    """
    reported = [RangeEntry(each.descriptor, each.next_replica_id) for each in heartbeat.led_ranges]
    reported += [RangeEntry(each, min_next_replica_id(each)) for each in heartbeat.split_siblings]
    newer = [entry for entry in reported if range_index.is_newer(entry.descriptor)][:RANGES_PER_HEARTBEAT_MAX]
    return PutDescriptors(tuple(entry.descriptor for entry in newer), tuple(entry.next_replica_id for entry in newer))


def started_node(nodes: Mapping[int, NodeRecord], heartbeat: NodeHeartbeat) -> PutNode:
    """Return the command that records a start. A store without labels of its own gets those of its machine."""
    labels = heartbeat.labels
    given = dict(labels)
    if given and given.keys() <= {FIRST_STORE_LABEL, DEFAULT_HOST_LABEL}:
        host = given.pop(DEFAULT_HOST_LABEL, "")
        first = (row for row in nodes.values() if str(row.node) == given.get(FIRST_STORE_LABEL))
        kept = given | dict(next(first, nodes[heartbeat.node]).labels)
        if host:
            kept.setdefault("host", host)
        labels = tuple(kept.items())[:LABELS_MAX]
    return PutNode(heartbeat.node, heartbeat.incarnation, heartbeat.address, labels)


def propose_update(command: PutNode | PutDescriptors | PutNodeVersions) -> Coro[None]:
    """Propose a catalog update found in a heartbeat. The heartbeat is then evaluated again."""
    reply = yield Send(LOCAL_NODE, PD_GROUP_ID, 0, command, COMMAND_TIMEOUT_SECONDS)
    if type(reply) is not Done:
        yield Sleep(POLL_SECONDS)


def record_range_stats(
    heartbeat: NodeHeartbeat, range_index: RangeIndex, cluster_view: ClusterView, now: float
) -> None:
    """Record the load of the reporting node, and the term, size and load of each range that it leads."""
    cluster_view.load.set_node(heartbeat.node, heartbeat.busy_percent, heartbeat.minor_work)
    for each in heartbeat.led_ranges:
        group_id = each.descriptor.group_id
        entry = range_index.get(group_id)
        if entry is None:
            continue
        range_version = each.descriptor.range_version
        stats = RangeStats(
            each.term, heartbeat.node, each.size, each.load, range_version, each.work, each.follower_work
        )
        if range_version < entry.descriptor.range_version:
            # The range has been split since, so the reported size and load cover both sides.
            stats = stats.with_load_of(cluster_view.stats(group_id))
        cluster_view.update_stats(group_id, stats, cluster_view.idle_since(group_id, stats, now))
