"""The rules by which the catalog raises the cluster version."""

import pytest

from argosy.node.protocol.messages import Busy, Done, Refused
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionRange
from argosy.ranges.placement.protocol.messages import JoinCluster, SetNodeState
from argosy.ranges.placement.protocol.upgrade import (
    FinalizeUpgrade,
    GetClusterVersion,
    HoldUpgrade,
    NodeIncompatible,
    NodeVersions,
    UpgradeStatus,
)
from tests.ranges.support.catalog_harness import CatalogHarness, join_nodes

OLD, NEW, PROMISED = NodeVersions(), NodeVersions(1, 2), NodeVersions(1, 2, 1, 2)


@pytest.fixture
def harness():
    harness = CatalogHarness()
    harness.become_leader()
    join_nodes(harness, 3)
    return harness


def report(harness, versions, *nodes):
    """Send heartbeats, and return the version and the target in the last reply."""
    reply = [harness.heartbeat(node, versions=versions) for node in nodes][-1]
    return reply.cluster_version, reply.target_version


def join(harness, lowest, highest):
    return harness.call(JoinCluster(b"j" * 16, "new:1", (), VersionRange(lowest, highest)))


def test_silent_node_holds_the_version_back_until_it_is_removed(harness):
    assert report(harness, NEW, 1, 2) == (1, 1)
    for state in ("leaving", "removed"):
        assert harness.call(SetNodeState(3, state)) == Done()
    assert report(harness, PROMISED, 1) == (1, 2)
    assert report(harness, PROMISED, 2) == (2, 2)


def test_node_that_is_rolled_back_during_the_rise_keeps_running_and_stops_it(harness):
    assert report(harness, NEW, 1, 2, 3) == report(harness, PROMISED, 1, 2) == report(harness, OLD, 3) == (1, 2)
    assert harness.catalog.versions.status().awaited_nodes() == [3]
    assert type(harness.call(HoldUpgrade())) is type(join(harness, 1, 1)) is Refused
    assert report(harness, PROMISED, 3) == (2, 2)
    assert type(harness.heartbeat(3, versions=OLD)) is NodeIncompatible
    assert join(harness, 1, 2).cluster_version == 2


def test_hold_survives_a_restart_and_a_refused_finalize(harness):
    assert harness.call(HoldUpgrade()) == Done()
    report(harness, NEW, 1, 2, 3)
    assert type(join(harness, 2, 3)) is Refused
    assert join(harness, 1, 1).node == 4
    harness.catalog.restore(b"")
    assert "cluster version 2: 4;" in harness.call(FinalizeUpgrade()).reason
    assert report(harness, NEW, 4) == (1, 1)
    assert harness.call(FinalizeUpgrade()) == Done()
    assert harness.catalog.versions.status().replace(nodes=()) == UpgradeStatus(1, 2, False)


def test_catalog_recovered_from_an_old_replica_learns_the_version_from_a_node(harness):
    assert report(harness, NodeVersions(1, 2, 2, 2), 2) == (2, 2)


def test_held_catalog_adopts_the_floor_without_waiting_for_silent_nodes(harness):
    floor, highest = CLUSTER_VERSIONS
    assert harness.call(HoldUpgrade()) == Done()
    assert harness.call(GetClusterVersion()) == UpgradeStatus(floor, floor, True)
    assert type(join(harness, floor, highest)) is Busy
    assert report(harness, NodeVersions(floor, highest, floor, floor), 1) == (floor, floor)
    assert join(harness, floor, highest).cluster_version == floor
    assert harness.catalog.versions.held


def test_first_version_stores_no_rows(harness):
    report(harness, OLD, 1, 2, 3)
    assert harness.call(FinalizeUpgrade()) == Done()
    assert list(harness.catalog._storage._view.scan(b"\x00v", b"\x00x")) == []
