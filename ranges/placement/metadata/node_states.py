"""What becomes of a node's row: who may pass from which state to which.

Owns the rules by which commands change a row, the same on every replica of group 0. Does not own whether an order
is a good one (plans.py). Read next: ranges/placement/protocol/decommission.py.
"""

from dataclasses import replace

from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.metadata.format import NodeRecord
from argosy.ranges.placement.protocol.messages import NodeHeartbeat, PutNode, SetNodeState


def is_superseded(record: NodeRecord, heartbeat: NodeHeartbeat) -> bool:
    """Whether another process runs as this node: in a later life, or in the same one from a copy of the directory.

    No process changes its address while it lives, so who says another one is another process.
    """
    return heartbeat.incarnation < record.incarnation or (
        heartbeat.incarnation == record.incarnation and heartbeat.address != record.address
    )


def with_incarnation(record: NodeRecord | None, message: PutNode) -> NodeRecord | Refused:
    """The row of a node that lives this life, at this address. A drain ends where the node starts again.

    Its labels are those that it was started with, if it was with any.
    """
    if record is None or record.state == "removed" or message.incarnation < record.incarnation:
        return Refused(f"node {message.node} is not of this cluster, or was removed, or lives a newer life")
    is_drained = record.state == "draining" and 0 < record.incarnation < message.incarnation
    state = "up" if is_drained else record.state
    labels = message.labels or record.labels
    return replace(record, incarnation=message.incarnation, address=message.address, state=state, labels=labels)


def with_state(record: NodeRecord | None, message: SetNodeState, has_replicas: bool) -> NodeRecord | Refused:
    """The row in another state. Removed is only who leaves and holds no replica."""
    if record is None:
        return Refused(f"there is no node {message.node}")
    if record.state == "removed":
        return Refused(f"node {message.node} was removed, which is for ever: join it as a new one")
    if message.state == "removed" and (record.state != "leaving" or has_replicas):
        return Refused(f"node {message.node} is {record.state} and {'holds' if has_replicas else 'may get'} replicas")
    return replace(record, state=message.state)
