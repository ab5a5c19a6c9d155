"""Placement of the stores of `argosy start --cores`, which share a machine."""

from dataclasses import replace

from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.scheduler.decommission_plan import changing_nodes
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from tests.ranges.placement.scheduler.decommission_plan_support import make_plan
from tests.ranges.support.scheduler_harness import SchedulerHarness

RANGES = 80


def add_machine(harness: SchedulerHarness, cores: int) -> None:
    """Add the stores of a machine. All machines have one host name, as containers may."""
    view = harness.cluster_view
    first = len(view.nodes) + 1
    stores = {
        node: NodeView(node, Locality(host="localhost"), "up", 0.0, first_store=first if node > first else 0)
        for node in range(first, first + cores)
    }
    view.update_nodes(view.nodes | stores, view.now)
    harness.run_until_stable()


def cluster(*cores: int) -> SchedulerHarness:
    harness = SchedulerHarness(1, hosts=("localhost",))
    harness.add_range(0, 1)
    harness.add_ranges(RANGES, 1)
    harness.cluster_view.nodes.clear()
    for count in cores:
        add_machine(harness, count)
    return harness


def machines(harness: SchedulerHarness) -> set[tuple[int, ...]]:
    view = harness.cluster_view
    return {tuple(sorted(map(view.machine, placement.voters))) for placement in view.groups_by_placement}


def test_ranges_stay_unreplicated_on_the_first_machine_until_there_are_three() -> None:
    harness = cluster(4, 40)
    harness.add_ranges(RANGES, 1)
    harness.run_until_stable()
    counts = harness.replica_counts()
    assert machines(harness) == {(1,)} and len(counts) == 4 and max(counts.values()) - min(counts.values()) <= 4
    add_machine(harness, 2)
    assert machines(harness) == {(1, 5, 45)} and len(harness.replica_counts()) == 46


def test_replicas_of_a_dead_machine_wait_for_another_machine() -> None:
    harness = cluster(2, 2, 2)
    views = harness.cluster_view.nodes
    for dead in (6, 5):
        view = views[dead]
        harness.kill(dead)
        harness.cluster_view.nodes[dead] = replace(view, silent_seconds=1e6)
        harness.run_until_stable()
        assert machines(harness) == {(1, 3, 5)} and not harness.replica_counts()[6]
    add_machine(harness, 2)
    assert machines(harness) == {(1, 3, 7)}


def test_first_store_stands_for_its_machine() -> None:
    harness = cluster(2, 2, 2)
    assert changing_nodes(harness.cluster_view, 3, "drain") == [4, 3]
    assert changing_nodes(harness.cluster_view, 4, "drain") == [4]
    plan, leaders = make_plan(harness, 1, "drain"), harness.leader_counts()
    assert (plan.reason, plan.replica_count, plan.leader_count) == ("", RANGES + 1, leaders[1] + leaders[2] + 1)
    assert "only 2 nodes can hold them" in make_plan(harness, 3, "decommission").reason
    assert [target for target, _, _ in make_plan(harness, 4, "decommission").targets] == [3]
    assert "is the only node" in make_plan(cluster(2), 1, "decommission").reason
