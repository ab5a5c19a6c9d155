"""Tests of the etcd baseline: its requests, and its cleanup."""

import shutil
import subprocess
from dataclasses import asdict, replace

import pytest

from argosy.bench.harness import etcd
from argosy.bench.harness.steady.load import steady_load
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import KEY_SPACE_SIZE, expected_value
from argosy.bench.workloads.spread import KeyLayout


def fields(body: bytes) -> list[tuple[int, int | bytes]]:
    """Decode a protobuf message whose field numbers, integers and lengths each fit in one byte."""
    decoded: list[tuple[int, int | bytes]] = []
    while body:
        number, kind, second = body[0] >> 3, body[0] & 7, body[1]
        value = body[2 : 2 + second] if kind == 2 else second
        decoded.append((number, value))
        body = body[2 + second * (kind == 2) :]
    return decoded


def test_transaction_compares_the_value_of_the_key_it_puts():
    method, body = etcd.METHODS["txn"]
    assert method == "Txn"
    (compare, condition), (success, operation) = fields(body)
    assert (compare, success) == (1, 2)
    # The comparison target (VALUE), the key and the value.
    assert fields(condition) == [(2, 3), (3, etcd.KEY), (7, etcd.VALUE)]
    ((request_put, put),) = fields(operation)
    assert request_put == 2
    assert fields(put) == [(1, etcd.KEY), (2, etcd.VALUE)]


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("etcd"), reason="etcd is not installed")
def test_generator_uses_the_keys_of_argosy_and_verifies_their_values():
    def rate(spec):
        with steady_load(spec) as load:
            return load.sample(0.2, until_success=True).per_second

    with etcd.EtcdCluster(1, probes=0) as cluster:
        routes = [asdict(LoadRoute("", 1, 1, 0, KEY_SPACE_SIZE))]
        gets = LoadSpec("etcd-wire", "get", cluster.leader_address, inflight=1024, ranges=1, routes=routes)
        with pytest.raises(BenchFailed, match="wrong value"):
            rate(gets)
        loading_pids = cluster.pids
        cluster.load((key, expected_value(key)) for key in KeyLayout(1).keys(gets.keys))
        assert cluster.pids != loading_pids
        assert rate(replace(gets, workload="put")) > 0
        assert rate(gets) > 0


def test_interrupted_start_leaves_no_process_or_directory(monkeypatch, tmp_path):
    def interrupted(self, *arguments):
        raise KeyboardInterrupt

    monkeypatch.setenv("ARGOSY_BENCH_DIR", str(tmp_path))
    monkeypatch.setattr(etcd.EtcdCluster, "_start_member", lambda self, index: subprocess.Popen(["sleep", "600"]))
    monkeypatch.setattr(etcd.EtcdCluster, "_run_h2load", interrupted)
    cluster = etcd.EtcdCluster()
    with pytest.raises(KeyboardInterrupt), cluster:
        pass
    assert len(cluster.processes) == etcd.MEMBERS
    assert all(process.poll() is not None for process in cluster.processes)
    assert list(tmp_path.iterdir()) == []
