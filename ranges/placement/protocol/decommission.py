"""Messages for draining, decommissioning and removing nodes.

A node is in one of four states:

- `up`: in normal service.
- `draining`: it gives up its leaderships and receives no new replicas, but keeps those that it has. The drain ends on
  request or when the node restarts.
- `leaving`: it is being decommissioned, and all of its replicas move to other nodes.
- `removed`: it is permanently out of the cluster.
"""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.requests import ErrorPolicy
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.requests import PdQuery, PdService, require, require_non_negative

TARGET_STATES = {"drain": "draining", "undrain": "up", "decommission": "leaving", "recommission": "up"}
PLANNED_OPERATIONS = ("drain", "decommission")  # operations that are checked by a plan first


class GetNodePlan(PdService, Message, frozen=True, tag=Tag.GET_NODE_PLAN):
    """A request for the plan of a drain or decommission. The reply is `NodePlanResponse` or `Refused`."""

    node: int
    operation: str
    permission: ClassVar[Permission] = "inspect"
    on_error: ClassVar[ErrorPolicy] = "refuse"

    def check(self) -> None:
        """Raise ValueError if the node id or operation is invalid."""
        require_non_negative(self.node)
        require(
            self.operation in PLANNED_OPERATIONS,
            f"the operation to plan must be one of {PLANNED_OPERATIONS}, not {self.operation!r}",
        )


class NodePlanResponse(Message, frozen=True, tag=Tag.NODE_PLAN_RESPONSE):
    """The effects that a drain or decommission would have now. It is impossible if `reason` is not empty.

    - `replica_count`, `leader_count`: the replicas and leaders on the node.
    - `bytes`: the data that a decommission would copy.
    - `unreported_ranges`: the node's ranges whose leader and size are unknown, and so missing from these figures.
    - `targets`: (node, replicas or leaders, bytes) for each recipient. This is an estimate, because each target is
      chosen when its move is scheduled.
    - `fault_tolerance`, `fault_tolerance_after`: how many nodes can fail now and afterwards. For a drain, the second
      figure assumes that the node is stopped.
    - `survives`, `survives_after`: the same for `ClusterStatusResponse.survives`.
    - `blocked`: (group id, reason) for the first of the `blocked_count` groups that prevent the operation.
    """

    node: int
    operation: str
    state: str
    dead: bool
    silent_milliseconds: int
    replica_count: int
    leader_count: int
    bytes: int
    unreported_ranges: int
    targets: tuple[tuple[int, int, int], ...]
    fault_tolerance: int
    fault_tolerance_after: int
    blocked_count: int
    blocked: tuple[tuple[int, str], ...]
    reason: str
    survives: str = ""
    survives_after: str = ""


class AdminNodeOperation(PdService, Message, frozen=True, tag=Tag.ADMIN_NODE_OPERATION):
    """A request to drain, undrain, decommission or recommission a node.

    The reply is `Done` once the node's new state is stored, or `Refused`.
    """

    node: int
    operation: str
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Raise ValueError if the node id or operation is invalid."""
        require_non_negative(self.node)
        require(
            self.operation in TARGET_STATES,
            f"the node operation must be one of {tuple(TARGET_STATES)}, not {self.operation!r}",
        )


class GetDrainProgress(PdQuery, Message, frozen=True, tag=Tag.GET_DRAIN_PROGRESS):
    """A query for what remains on a node. The reply is `DrainProgressResponse` or `Refused`."""

    node: int
    permission: ClassVar[Permission] = "inspect"


class DrainProgressResponse(Message, frozen=True, tag=Tag.DRAIN_PROGRESS_RESPONSE):
    """A node's state, its replicas and their bytes, and how many of them it leads or have no known leader."""

    state: str
    replicas: int
    bytes: int
    leaders: int
    leaderless: int


class NodeRemoved(Message, frozen=True, tag=Tag.NODE_REMOVED):
    """The reply to a heartbeat from a node that was permanently removed from the cluster.

    `has_all_ranges` means that the cluster has never given up a range or been recovered offline, so it needs nothing
    that the node still holds.
    """

    has_all_ranges: bool = False


class NodeSuperseded(Message, frozen=True, tag=Tag.NODE_SUPERSEDED):
    """The reply to a heartbeat if the process at `address` has the same node id and an equal or later incarnation."""

    address: str


def duplicate_node_message(node: int, address: str) -> str:
    """Return the error message for a process whose node id is already in use at `address`."""
    return (
        f"node {node} is already running at {address}: one of the two data directories is a copy, and only "
        "one may be used. Do not start this one, but keep it until you know which copy is current. To add a "
        "node here, start with an empty data directory and --join"
    )
