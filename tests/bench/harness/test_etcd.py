"""Tests of the etcd baseline: its requests, and its cleanup."""

import asyncio
import subprocess
from contextlib import closing
from dataclasses import asdict, replace

import pytest

from argosy.bench.harness import etcd
from argosy.bench.harness.steady.load import steady_load
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.harness.wire.etcd_transfers import read_balances, transfer, verify_total
from argosy.bench.harness.wire.grpc_client import connect_grpc
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios import bank
from argosy.bench.scenarios.scaling import throughput
from argosy.bench.scenarios.scaling.measurement import ScalingParams
from argosy.bench.workloads.keys import KEY_SPACE_SIZE, expected_value
from argosy.bench.workloads.spread import KeyLayout

needs_etcd = pytest.mark.skipif(not etcd.is_installed(), reason="etcd is not installed")


@needs_etcd
def test_conflicting_transfers_each_apply_once_and_a_wrong_total_is_found():
    async def run_transfers(*pairs):
        with closing(await connect_grpc(cluster.leader_address)) as connection:
            await asyncio.gather(*(transfer(connection, *pair) for pair in pairs))

    accounts = [b"a", b"b", b"c"]
    with etcd.EtcdCluster(1) as cluster:
        cluster.load([(b"between", b"no balance"), *((key, b"1000") for key in accounts)])
        asyncio.run(run_transfers(*[(b"a", b"b")] * 10, *[(b"c", b"b")] * 5, (b"b", b"a")))
        assert asyncio.run(read_balances(cluster.leader_address, accounts)) == [991, 1014, 995]
        asyncio.run(verify_total(cluster.leader_address, accounts))
        with pytest.raises(BenchFailed, match="total balance is 2005, expected 2000"):
            asyncio.run(verify_total(cluster.leader_address, accounts[:2]))
        with pytest.raises(BenchFailed, match="lost the account"):
            asyncio.run(run_transfers((b"a", b"missing")))


@pytest.mark.long
@needs_etcd
def test_bank_compares_adds_with_transfers_that_read():
    params = bank.BankParams(nodes=1, clients=4, connections=2, accounts=10, seconds=0.1, runs=1, add=True, hot=True)
    ours, theirs, ratio = bank.run(params, "etcd", lambda text: None)
    assert (ours["operation"], theirs["operation"]) == ("hot-add-transfer", "hot-transfer")
    assert ratio["per_second"] > 0


@pytest.mark.long
@needs_etcd
def test_scaling_curve_compares_transfers():
    params = ScalingParams((1,), etcd_sizes=(1,), workloads=("transfer",), share=0.5, seconds=0.2, runs=1)
    ((_, theirs, ratio),) = throughput.run(params, lambda text: None)
    assert (theirs["peer"], theirs["operation"], ratio["ratio"]) == ("etcd", "scaling-transfer", "argosy/etcd, 1 nodes")


@pytest.mark.long
@needs_etcd
def test_generator_uses_the_keys_of_argosy_and_verifies_their_values():
    def rate(spec):
        with steady_load(spec) as load:
            return load.sample(0.2, until_success=True).per_second

    with etcd.EtcdCluster(1) as cluster:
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
    def interrupted(address):
        raise KeyboardInterrupt

    monkeypatch.setenv("ARGOSY_BENCH_DIR", str(tmp_path))
    monkeypatch.setattr(etcd.EtcdCluster, "_start_member", lambda self, index: subprocess.Popen(["sleep", "600"]))
    monkeypatch.setattr(etcd, "is_healthy", interrupted)
    cluster = etcd.EtcdCluster()
    with pytest.raises(KeyboardInterrupt), cluster:
        pass
    assert len(cluster.processes) == etcd.MEMBERS
    assert all(process.poll() is not None for process in cluster.processes)
    assert list(tmp_path.iterdir()) == []
