"""Tests of `ProcessCluster`: its ports, its errors, the order of its splits, and its health check."""

import sys
from itertools import islice
from types import SimpleNamespace

import pytest

from argosy.bench.harness.admin import _bisection_levels
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.processes import _reserve_ports, free_ports
from argosy.bench.results.errors import BenchFailed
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


def test_no_port_is_given_twice_or_lies_in_the_range_of_the_kernel():
    of_another_process = islice(_reserve_ports(), 60)
    ports = [*free_ports(60), *of_another_process, *free_ports(60)]
    assert len(set(ports)) == 180
    assert max(ports) < 32_768


def test_a_node_that_exits_at_the_start_shows_its_log(monkeypatch):
    monkeypatch.setattr("argosy.bench.harness.cluster.ARGOSY", (sys.executable, "-c", "exit('no luck')"))
    with ProcessCluster() as cluster, pytest.raises(BenchFailed, match="n1 exited with status 1:\nno luck"):
        cluster.start(1)


def test_a_restarted_process_is_not_ready_by_the_output_of_its_predecessor(launcher):
    launcher.launch("node", "echo", "serving").expect("serving")
    with pytest.raises(BenchFailed, match=r"node exited with status 0:\nrefused$"):
        launcher.launch("node", "echo", "refused").expect("serving")
