"""Draining and decommissioning, where group 0 leads: the plan, the order, and the end.

Owns that an order is given only if its plan is possible, one order at a time, and that who leaves is removed when
nothing is left there. What moves in between the policy decides from the node's state alone, so a new leader of group 0
goes on where the last one was. Does not own the plan (plans.py) nor the moves (driver.py). Read next:
ranges/placement/scheduler/decommission_plan.py.
"""

from typing import Any

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Sleep
from argosy.node.protocol.messages import Done, NotLeader, Refused
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.protocol.config import COMMAND_TIMEOUT_SECONDS, PLAN_PAUSE_SECONDS
from argosy.ranges.placement.protocol.decommission import (
    PLANNED_OPERATIONS,
    TARGET_STATES,
    AdminNodeOperation,
    GetNodePlan,
    NodePlanResponse,
)
from argosy.ranges.placement.protocol.messages import SetNodeState
from argosy.ranges.placement.scheduler.decommission_plan import check_transition, plan_node_operation
from argosy.ranges.placement.scheduler.health import drain_progress


class Decommissioner:
    """The nodes that are to go, as one node's driver sees to them.

    1. One order is looked at at a time: what its plan counted on still holds when it is written down.
    """

    def __init__(self) -> None:
        self._busy = False

    def handle(self, context: LeaderContext, message: GetNodePlan | AdminNodeOperation) -> Coro[Any]:
        """The plan; or Done, Refused or NotLeader."""
        if isinstance(message, GetNodePlan):
            return (yield from self._plan(context.catalog, message.node, message.operation))
        if self._busy:
            return Refused("another such order is being looked at: try again in some seconds", True)
        self._busy = True
        try:
            return (yield from self._change_node_state(context, message))
        finally:
            self._busy = False

    def remove_empty_nodes(self, context: LeaderContext) -> Coro[None]:
        """Remove each node that leaves and holds nothing, nor is to get anything by an order under way."""
        catalog = context.catalog
        for row in [row for row in catalog.nodes.values() if row.state == "leaving"]:
            cluster_view = catalog.cluster_view
            if row.node not in cluster_view.index.by_node and not drain_progress(cluster_view, row).replicas:
                yield Send(LOCAL_NODE, PD_GROUP_ID, 0, SetNodeState(row.node, "removed"), COMMAND_TIMEOUT_SECONDS)

    def _change_node_state(self, context: LeaderContext, message: AdminNodeOperation) -> Coro[Any]:
        row = context.catalog.nodes.get(message.node)
        refused = check_transition(None if row is None else row.state, message.node, message.operation)
        if row is None or refused is not None:
            return refused
        if row.state == TARGET_STATES[message.operation]:
            return Done()
        if message.operation in PLANNED_OPERATIONS:
            result = yield from self._plan(context.catalog, message.node, message.operation)
            if not isinstance(result, NodePlanResponse) or result.reason:
                return Refused(result.reason) if isinstance(result, NodePlanResponse) else result
        reply = yield Send(
            LOCAL_NODE,
            PD_GROUP_ID,
            0,
            SetNodeState(message.node, TARGET_STATES[message.operation]),
            COMMAND_TIMEOUT_SECONDS,
        )
        return Refused("not known to be done: `argosy nodes` shows what is") if reply is None else reply

    def _plan(self, catalog: ClusterCatalog, node: int, operation: str) -> Coro[NodePlanResponse | Refused | NotLeader]:
        row = catalog.nodes.get(node)
        refused = check_transition(None if row is None else row.state, node, operation)
        if refused is not None:
            return refused
        for result in plan_node_operation(catalog.refresh_view(), node, operation):
            if result is not None:
                return result
            yield Sleep(PLAN_PAUSE_SECONDS)
        raise AssertionError("a plan ends with what it found")
