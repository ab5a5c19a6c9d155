"""The order in which a cluster's ranges are split."""

from types import SimpleNamespace

import pytest

from argosy.bench.harness.cluster import ProcessCluster, _bisection_levels
from argosy.ranges.placement.protocol.messages import ClusterSettings


@pytest.mark.parametrize("count", [0, 1, 2, 7, 8, 100])
def test_the_splits_of_a_round_meet_different_ranges(count: int) -> None:
    keys = [b"%03d" % place for place in range(count)]
    done: list[bytes] = []
    for level in _bisection_levels(keys):
        met = [sum(each < key for each in done) for key in level]
        assert len(set(met)) == len(level), "each key lies in a range of its own"
        done += level
    assert sorted(done) == keys


@pytest.mark.parametrize(("nodes", "voters"), [(1, 1), (2, 1), (3, 3), (4, 3)])
def test_a_cluster_of_any_size_is_healthy_with_as_many_voters_as_it_can_have(monkeypatch, tmp_path, nodes, voters):
    status = SimpleNamespace(
        settings=ClusterSettings(), healthy=True, fault_tolerance=voters // 2, nodes=nodes, active_operators=0
    )
    found = SimpleNamespace(descriptor=SimpleNamespace(replicas=[SimpleNamespace(is_voter=True)] * voters))
    monkeypatch.setattr(ProcessCluster, "live_addresses", lambda cluster: ["somewhere"] * nodes)
    monkeypatch.setattr(ProcessCluster, "request", lambda cluster, message: status)
    monkeypatch.setattr(ProcessCluster, "ranges", lambda cluster: [found])
    ProcessCluster(str(tmp_path)).wait_healthy(nodes, timeout=5.0)
