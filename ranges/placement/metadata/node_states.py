"""The transitions of a node record, applied identically on every replica of the placement driver.

Whether a drain or decommission is safe is checked earlier, in `ranges/placement/scheduler/decommission_plan.py`.
"""

from dataclasses import replace

from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.metadata.format import NodeRecord
from argosy.ranges.placement.protocol.messages import NodeHeartbeat, PutNode, SetNodeState


def is_superseded(record: NodeRecord, heartbeat: NodeHeartbeat) -> bool:
    """Return whether another process runs with the sender's node id.

    That process has either a later incarnation, or the same one because the data directory was copied. A running
    process never changes its address, so a different address identifies a different process.
    """
    return heartbeat.incarnation < record.incarnation or (
        heartbeat.incarnation == record.incarnation and heartbeat.address != record.address
    )


def with_incarnation(record: NodeRecord | None, message: PutNode) -> NodeRecord | Refused:
    """Return the record updated with a new incarnation and address, or a refusal.

    A restart ends a drain. The labels are replaced only if the node was started with any.
    """
    if record is None or record.state == "removed" or message.incarnation < record.incarnation:
        return Refused(
            f"node {message.node} is not a member of this cluster, was removed, or has restarted since this request"
        )
    ends_drain = record.state == "draining" and 0 < record.incarnation < message.incarnation
    state = "up" if ends_drain else record.state
    labels = message.labels or record.labels
    return replace(record, incarnation=message.incarnation, address=message.address, state=state, labels=labels)


def with_state(record: NodeRecord | None, message: SetNodeState, has_replicas: bool) -> NodeRecord | Refused:
    """Return the record in its new state, or a refusal. Only an empty, decommissioning node can be removed."""
    if record is None:
        return Refused(f"node {message.node} does not exist")
    if record.state == "removed":
        return Refused(
            f"node {message.node} was permanently removed; join it as a new node with an empty data directory"
        )
    if message.state == "removed" and (record.state != "leaving" or has_replicas):
        return Refused(
            f"node {message.node} cannot be removed: it is {record.state} and "
            f"{'holds' if has_replicas else 'may receive'} replicas"
        )
    return replace(record, state=message.state)
