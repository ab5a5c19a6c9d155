"""Tests the number of the placement driver's voters (rule FD4)."""

from itertools import combinations
from random import Random

import pytest

from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.health import cluster_status
from argosy.ranges.placement.scheduler.projection import ProjectedView
from tests.ranges.support.scheduler_harness import SchedulerHarness


def cluster(zones, replicas=3, fixed=0):
    """Return a settled cluster that has a node for each letter, in the zone of that name."""
    harness = SchedulerHarness(len(zones), ClusterSettings(replicas), tuple(f"zone={each}" for each in zones))
    harness.cluster_view.fixed_pd_voters = fixed
    harness.add_range(PD_GROUP_ID, 1)
    harness.add_ranges(1, 1)
    harness.run_until_stable()
    return harness


def voters(harness, group_id=PD_GROUP_ID):
    return harness.cluster_view.placement(group_id).voters


def test_size_follows_the_machines():
    assert [len(voters(cluster("a" * count))) for count in range(1, 12)] == [1, 1, 3, 3, 5, 5, 5, 5, 7, 7, 7]


@pytest.mark.parametrize(
    ("zones", "replicas", "fixed", "expected"),
    [
        ("aaaaaaa", 7, 0, 7),
        ("aaaaaaaaa", 3, 3, 3),
        ("aaaaaaaaa", 5, 3, 5),
        ("aaaaaaa", 3, 7, 7),
        ("aaaaaa", 3, 7, 5),
        ("aaa", 1, 3, 3),
        ("aaabc", 3, 0, 3),
        ("aaabc", 3, 5, 3),
        ("aabbc", 3, 0, 5),
        ("aaaaaabbc", 3, 0, 5),
        ("aaabbbccc", 3, 0, 7),
        ("aabbccdde", 3, 0, 5),
    ],
)
def test_settings_and_zones_bound_the_size(zones, replicas, fixed, expected):
    harness = cluster(zones, replicas, fixed)
    status = cluster_status(harness.cluster_view, (), 0.0)
    assert (len(status.pd_members), status.pd_fault_tolerance, status.healthy) == (expected, expected // 2, True)
    assert len(voters(harness, 1)) == replicas
    assert not ProjectedView(harness.cluster_view).unhealthy_placements(), "merges would wait forever"


@pytest.mark.parametrize("trouble", [{"state": "draining"}, {"silent_seconds": 10.0}, {"write_stall_reason": "full"}])
def test_passing_trouble_of_any_node_changes_no_member(trouble):
    for node in range(1, 10):
        harness = cluster("a" * 9)
        before = voters(harness)
        harness.set_node(node, "zone=a", **trouble)
        harness.run_until_stable()
        assert voters(harness) == before


def test_growth_waits_for_the_node_that_keeps_the_spread():
    harness = cluster("aaabc")
    harness.set_node(6, "zone=b", "draining")
    harness.run_until_stable()
    assert len(voters(harness)) == 3


def spare_zones(harness):
    zones = [harness.cluster_view.nodes[node].locality.zone for node in voters(harness)]
    losses = [lost for count in range(1, 5) for lost in combinations(set(zones), count)]
    return min(len(lost) for lost in losses if 2 * sum(map(zones.count, lost)) >= len(zones)) - 1


@pytest.mark.long
def test_no_step_of_a_growing_cluster_survives_fewer_zones():
    for seed in range(60):
        rng = Random(seed)
        harness = cluster("a")
        spare = 0
        for node in range(2, 13):
            harness.set_node(node, f"zone={rng.choice('aaaabbcde')}")
            while harness.step():
                assert spare_zones(harness) >= spare, seed
                spare = spare_zones(harness)
