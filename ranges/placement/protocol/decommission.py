"""Nodes that are to go: what people ask and order about one, and what is answered; class tags 72 to 77, and 68.

A node is `up`; `draining`, when it leads nothing and takes no replica, but keeps what it has (until it is taken back
or starts again); `leaving`, when all that it holds moves to other nodes; then `removed`, which is for ever.
Owns these messages. Does not own what is possible (plans.py) nor how it comes about (departures.py). Read next:
ranges/placement/scheduler/decommission_plan.py.
"""

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.placement.protocol.requests import PdQuery, PdService, require, require_non_negative

TARGET_STATES = {"drain": "draining", "undrain": "up", "decommission": "leaving", "recommission": "up"}
PLANNED_OPERATIONS = ("drain", "decommission")  # what is shown before it is done


class GetNodePlan(PdService, Message, frozen=True, tag=Tag.GET_NODE_PLAN):
    """Service: what `drain` or `decommission` of a node would do. -> PlanIs | Refused"""

    node: int
    operation: str

    def check(self) -> None:
        """Its limits."""
        require_non_negative(self.node)
        require(
            self.operation in PLANNED_OPERATIONS, f"a plan is of one of {PLANNED_OPERATIONS}, not of {self.operation!r}"
        )


class NodePlanResponse(Message, frozen=True, tag=Tag.NODE_PLAN_RESPONSE):
    """What an order would do now; it cannot be given if `why` says something.

    `replicas` lie there, and are to move if it is decommissioned, with `bytes` to be copied; `leaders` are to be handed
    on; as far as leaders have said who they are and what they hold (those of `unheard` ranges have not yet).
    `targets` are (node, replicas or leaders, bytes): an estimate, since each is chosen when its turn comes.
    `failures` is how many nodes may die now, `failures_after` how many then: of a drained node, while it is stopped.
    `stuck` are (group, reason) of the first of `stuck_ranges` that hinder it.
    """

    node: int
    operation: str
    state: str
    dead: bool
    silent_milliseconds: int
    replica_counts: int
    leader_counts: int
    bytes: int
    unreported_ranges: int
    targets: tuple[tuple[int, int, int], ...]
    fault_tolerance: int
    fault_tolerance_after: int
    blocked_count: int
    blocked: tuple[tuple[int, str], ...]
    reason: str


class AdminNodeOperation(PdService, Message, frozen=True, tag=Tag.ADMIN_NODE_OPERATION):
    """Service: drain, undrain, decommission or recommission a node. -> Done, when that is written down | Refused"""

    node: int
    operation: str

    def check(self) -> None:
        """Its limits."""
        require_non_negative(self.node)
        require(
            self.operation in TARGET_STATES, f"a node's order is one of {tuple(TARGET_STATES)}, not {self.operation!r}"
        )


class GetDrainProgress(PdQuery, Message, frozen=True, tag=Tag.GET_DRAIN_PROGRESS):
    """Query: what is left on a node? -> LeftIs | Refused"""

    node: int


class DrainProgressResponse(Message, frozen=True, tag=Tag.DRAIN_PROGRESS_RESPONSE):
    """A node's state, the replicas it holds and their bytes, the ranges it leads, and those nobody is known to."""

    state: str
    replicas: int
    bytes: int
    leaders: int
    leaderless: int


class NodeRemoved(Message, frozen=True, tag=Tag.NODE_REMOVED):
    """To a node that reports: it was removed from the cluster, which is for ever, and holds nothing any more."""


class NodeSuperseded(Message, frozen=True, tag=Tag.NODE_SUPERSEDED):
    """To a process that reports as a node: another one at `address` does so too, in a later life or in the same one."""

    address: str


def duplicate_node_message(node: int, address: str) -> str:
    """What people are told of two processes that run as one node."""
    return (
        f"node {node} runs at {address} already: one of the two directories is a copy, and only one may be used. "
        "Do not start this one, and keep it until you know which copy is current. To add a node here, start on an "
        "empty directory with --join"
    )
