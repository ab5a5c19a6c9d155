"""Tests of `ProcessCluster`: the order of its splits, and its health check."""

from types import SimpleNamespace

import pytest

from argosy.bench.harness.admin import _bisection_levels
from argosy.bench.harness.cluster import ProcessCluster
from argosy.ranges.placement.protocol.messages import ClusterSettings


@pytest.mark.parametrize("count", [0, 1, 2, 7, 8, 100])
def test_splits_of_one_level_affect_different_ranges(count: int) -> None:
    keys = [b"%03d" % index for index in range(count)]
    split_so_far: list[bytes] = []
    for level in _bisection_levels(keys):
        target_ranges = [sum(each < key for each in split_so_far) for key in level]
        assert len(set(target_ranges)) == len(level), "each key must lie in a different range"
        split_so_far += level
    assert sorted(split_so_far) == keys


@pytest.mark.parametrize(("nodes", "voters"), [(1, 1), (2, 1), (3, 3), (4, 3)])
def test_wait_healthy_expects_only_the_achievable_voter_count(monkeypatch, tmp_path, nodes, voters):
    status = SimpleNamespace(
        settings=ClusterSettings(), healthy=True, fault_tolerance=voters // 2, nodes=nodes, active_operators=0
    )
    range_status = SimpleNamespace(descriptor=SimpleNamespace(replicas=[SimpleNamespace(is_voter=True)] * voters))
    monkeypatch.setattr(ProcessCluster, "live_addresses", lambda cluster: ["somewhere"] * nodes)
    monkeypatch.setattr(ProcessCluster, "request", lambda cluster, message: status)
    monkeypatch.setattr(ProcessCluster, "ranges", lambda cluster: [range_status])
    ProcessCluster(str(tmp_path)).wait_healthy(nodes, timeout=5.0)
