"""The helpers that test_decommission_plan.py shares with other tests."""

from argosy.ranges.placement.protocol.decommission import NodePlanResponse
from argosy.ranges.placement.scheduler.decommission_plan import plan_node_operation
from tests.ranges.support.scheduler_harness import SchedulerHarness


def make_plan(harness: SchedulerHarness, node: int, operation: str) -> NodePlanResponse:
    before = dict(harness.cluster_view.groups_by_placement)
    *steps, plan = plan_node_operation(harness.cluster_view, node, operation)
    assert not any(steps) and plan is not None
    assert harness.cluster_view.groups_by_placement == before, "planning must not modify the cluster view"
    return plan
