"""Handling of drain and decommission requests on the placement driver's leader.

A request only changes the node's state in the catalog, after its plan has been found feasible. The scheduler derives
all moves from that state, so a new leader continues where the previous one stopped. A decommissioning node is removed
once it holds no replicas. A request for the first store of a machine covers all of its stores.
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
lazy from argosy.ranges.placement.scheduler.decommission_plan import (
    changing_nodes,
    check_transition,
    plan_node_operation,
)
lazy from argosy.ranges.placement.scheduler.health import drain_progress


class Decommissioner:
    """The handler of requests that change a node's state.

    Requests are handled one at a time, so that the assumptions of a plan still hold when the new state is stored.
    """

    def __init__(self) -> None:
        self._busy = False

    def handle(self, context: LeaderContext, message: GetNodePlan | AdminNodeOperation) -> Coro[Any]:
        """Handle a request, and return a `NodePlanResponse`, `Done`, `Refused` or `NotLeader`."""
        if isinstance(message, GetNodePlan):
            return (yield from self._plan(context.catalog, message.node, message.operation))
        if self._busy:
            return Refused("another drain or decommission request is being processed; try again in a few seconds", True)
        self._busy = True
        try:
            return (yield from self._change_node_state(context, message))
        finally:
            self._busy = False

    def remove_empty_nodes(self, context: LeaderContext) -> Coro[None]:
        """Remove each decommissioning node that holds no replica and is not the target of a running operator.

        A first store is removed last, so that its id stands for the machine until the end.
        """
        catalog = context.catalog
        for row in [row for row in catalog.nodes.values() if row.state == "leaving"]:
            cluster_view = catalog.cluster_view
            if row.node in cluster_view.nodes and len(cluster_view.stores_of(row.node)) > 1:
                continue
            if row.node not in cluster_view.index.by_node and not drain_progress(cluster_view, row).replicas:
                yield Send(LOCAL_NODE, PD_GROUP_ID, 0, SetNodeState(row.node, "removed"), COMMAND_TIMEOUT_SECONDS)

    def _change_node_state(self, context: LeaderContext, message: AdminNodeOperation) -> Coro[Any]:
        row = context.catalog.nodes.get(message.node)
        refused = check_transition(None if row is None else row.state, message.node, message.operation)
        if row is None or refused is not None:
            return refused
        nodes = changing_nodes(context.catalog.refresh_view(), message.node, message.operation)
        if not nodes:
            return Done()
        if message.operation in PLANNED_OPERATIONS:
            result = yield from self._plan(context.catalog, message.node, message.operation)
            if not isinstance(result, NodePlanResponse) or result.reason:
                return Refused(result.reason) if isinstance(result, NodePlanResponse) else result
        for node in nodes:
            command = SetNodeState(node, TARGET_STATES[message.operation])
            reply = yield Send(LOCAL_NODE, PD_GROUP_ID, 0, command, COMMAND_TIMEOUT_SECONDS)
            if type(reply) is not Done:
                return reply or Refused("the change was not confirmed; run `argosy nodes` to check the node's state")
        return Done()

    def _plan(self, catalog: ClusterCatalog, node: int, operation: str) -> Coro[NodePlanResponse | Refused | NotLeader]:
        row = catalog.nodes.get(node)
        refused = check_transition(None if row is None else row.state, node, operation)
        if refused is not None:
            return refused
        for result in plan_node_operation(catalog.refresh_view(), node, operation):
            if result is not None:
                return result
            yield Sleep(PLAN_PAUSE_SECONDS)
        raise AssertionError("plan_node_operation must end by yielding a plan")
