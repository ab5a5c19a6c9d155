"""Tests of the assignment of timestamp relays."""

from dataclasses import replace

import pytest

from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.nodes.view import NodeView
from argosy.ranges.placement.scheduler.relays import DEFAULT_RELAY_LIMITS, RelayLimits, assign_relays
from tests.ranges.support.catalog_harness import CatalogHarness, join_nodes


def cluster_of(size, regions=1):
    view = ClusterView(ClusterSettings())
    view.nodes = {node: NodeView(node, Locality(f"r{node % regions}"), "up", 0.0) for node in range(1, size + 1)}
    return view


def relays_of(view):
    return assign_relays(view, 1, DEFAULT_RELAY_LIMITS)


def test_only_as_many_nodes_use_relays_as_necessary():
    assert not relays_of(cluster_of(DEFAULT_RELAY_LIMITS.direct_nodes))
    assert set(relays_of(cluster_of(DEFAULT_RELAY_LIMITS.direct_nodes + 1)).values()) == {2}


@pytest.mark.parametrize("size", [256, 1024])
def test_oracle_has_few_callers_and_relays_stay_in_their_region(size):
    relays = relays_of(cluster_of(size, regions=3))
    assert size - len(relays) <= DEFAULT_RELAY_LIMITS.direct_nodes
    assert all(node % 3 == relay % 3 and relay not in relays for node, relay in relays.items())
    assert 1 not in {*relays, *relays.values()}


@pytest.mark.parametrize(
    "problem", [{"silent_seconds": 9.0}, {"connected": False}, {"state": "draining"}, {"starved": True}]
)
def test_unfit_relay_changes_only_its_own_pool(problem):
    view = cluster_of(256)
    before = relays_of(view)
    view.nodes[2] = replace(view.nodes[2], **problem)
    assert {relay for _, relay in before.items() ^ relays_of(view).items()} == {2, 3}


def test_the_catalog_assigns_relays():
    harness = CatalogHarness()
    harness.become_leader()
    join_nodes(harness, 3)
    catalog = harness.catalog
    catalog.relay_limits = RelayLimits(direct_nodes=0)
    catalog.refresh_view()
    catalog.update_relays()
    assert catalog.leader_state.timestamp_relays.get(3, 0) == 2
