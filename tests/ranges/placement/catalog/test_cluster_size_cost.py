"""Tests of how the placement driver's work grows with the cluster, measured in executed lines of Python."""

import pytest

from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import JoinCluster
from argosy.ranges.placement.scheduler.policy import balance_leaders
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.range_info import RangeStats
from tests.ranges.support.catalog_harness import CatalogHarness
from tests.work import lines_of


def busy_cluster(size):
    """Return busy nodes in sets of three, whose leader counts differ between sets. The last node has not reported."""
    harness = CatalogHarness()
    harness.become_leader()
    for node in range(2, size + 2):
        harness.call(JoinCluster(node.to_bytes(16), f"host{node}:1"))
    view = harness.catalog.cluster_view
    for node in range(1, size + 1):
        first = node - (node - 1) % 3
        groups = range(10 * node, 10 * node + (4 if first % 2 else 1))
        for group_id in groups:
            view.set_members(group_id, range(first, first + 3))
            view.update_stats(group_id, RangeStats(1, node, 0, 0))
        harness.heartbeat(node, replicas=tuple((each, 1) for each in groups), busy_percent=80, minor_work=1000)
    harness.catalog.refresh_view().index.check()
    return harness


CONSTANT = {
    "heartbeat": lambda harness: harness.heartbeat(2),
    "first report": lambda harness: harness.heartbeat(len(harness.catalog.nodes), full_sync=True),
}
LINEAR = {
    "load": lambda harness: harness.catalog.cluster_view.observe_load(),
    "leaders": lambda harness: list(balance_leaders(ProjectedView(harness.catalog.cluster_view))),
    "status": lambda harness: harness.call(GetClusterStatus()),
}


def cost(action, size):
    harness = busy_cluster(size)
    return lines_of(lambda: action(harness))


@pytest.mark.parametrize("name", CONSTANT)
def test_cost_is_independent_of_cluster_size(name):
    assert cost(CONSTANT[name], 60) <= cost(CONSTANT[name], 12)


@pytest.mark.parametrize("name", LINEAR)
def test_cost_per_node_is_independent_of_cluster_size(name):
    assert cost(LINEAR[name], 120) / 120 < 1.2 * cost(LINEAR[name], 12) / 12


def test_restart_at_the_same_address_sends_no_addresses_to_other_nodes():
    harness = busy_cluster(3)
    version = harness.heartbeat(1).address_version
    harness.heartbeat(2, incarnation=5)
    assert harness.heartbeat(1, address_version=version).addresses == ()


def test_node_is_reported_as_soon_as_it_is_suspect():
    harness = busy_cluster(3)
    for _ in range(20):
        harness.run(0.25)
        assert (2 in dict(harness.heartbeat(1).suspect_nodes)) == (harness.now > 3.0)
    assert 2 not in dict(harness.heartbeat(2).suspect_nodes)
