"""What a node's report changes: routes that the catalog does not know yet, and facts about groups that it leads.

Owns how a report is read, by the leader of group 0 only. Does not own when one is taken (catalog.py), nor the check of
what else the node holds (holdings.py). Read next: ranges/placement/scheduler/cluster_view.py.
"""

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.metadata.range_index import RangeEntry, RangeIndex, min_next_replica_id
from argosy.ranges.placement.protocol.config import COMMAND_TIMEOUT_SECONDS, POLL_SECONDS, RANGES_PER_HEARTBEAT_MAX
from argosy.ranges.placement.protocol.messages import NodeHeartbeat, PutDescriptors, PutNode
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.range_info import RangeStats


def new_descriptors(range_index: RangeIndex, heartbeat: NodeHeartbeat) -> PutDescriptors:
    """What the catalog does not know yet: left and right of a split together, so that no key is without one."""
    reported = [RangeEntry(each.descriptor, each.next_replica_id) for each in heartbeat.led_ranges]
    reported += [RangeEntry(each, min_next_replica_id(each)) for each in heartbeat.split_siblings]
    fresh = [entry for entry in reported if range_index.is_newer(entry.descriptor)][:RANGES_PER_HEARTBEAT_MAX]
    return PutDescriptors(tuple(entry.descriptor for entry in fresh), tuple(entry.next_replica_id for entry in fresh))


def propose_update(command: PutNode | PutDescriptors) -> Coro[None]:
    """Propose what a report tells anew; the report then begins again, and finds it known."""
    reply = yield Send(LOCAL_NODE, PD_GROUP_ID, 0, command, COMMAND_TIMEOUT_SECONDS)
    if type(reply) is not Done:
        yield Sleep(POLL_SECONDS)


def record_range_stats(
    heartbeat: NodeHeartbeat, range_index: RangeIndex, cluster_view: ClusterView, now: float
) -> None:
    """Terms, sizes and loads of the groups that a node leads."""
    for each in heartbeat.led_ranges:
        group_id = each.descriptor.group_id
        entry = range_index.get(group_id)
        if entry is None:
            continue
        range_version = each.descriptor.range_version
        stats = RangeStats(each.term, heartbeat.node, each.size, each.load, range_version)
        if range_version < entry.descriptor.range_version:
            previous = cluster_view.stats(group_id)  # it was split since: size and load are those of both sides
            stats = stats._replace(size=previous.size, load=previous.load)
        cluster_view.update_stats(group_id, stats, cluster_view.idle_since(group_id, stats, now))
