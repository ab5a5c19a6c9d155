"""Short benchmark runs on real processes: the result rows, and cleanup after Ctrl-C."""

import json
import os
import shutil
import signal
import subprocess
import sys

import pytest

from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import child_pids
from argosy.bench.results import console
from argosy.bench.scenarios import etcd as etcd_api
from argosy.bench.scenarios import kv, ycsb
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.runtime.remote import admin_client


def test_ycsb_mixes_are_measured_and_verified():
    params = ycsb.YcsbParams(("D", "F"), nodes=1, connections=1, inflight=2, ranges=1, records=100, seconds=0.1, runs=1)
    rows = list(ycsb.run(params, lambda text: None))
    assert [row["operation"] for row in rows] == ["ycsb-D", "ycsb-F"]
    for row in rows:
        assert row["per_second"] > 0
        assert row["cpu_us_per_request_all"] >= 0
        assert sum(each["count"] for each in row["by_operation"].values()) >= 1
        assert "per_second" in console.flatten_row(row)


@pytest.mark.long
def test_gets_are_loaded_and_measured_in_separate_runs(monkeypatch):
    monkeypatch.setattr(kv, "KEYS_PER_RANGE", 50)
    monkeypatch.setattr(kv, "WARMUP_SECONDS", 0.01)
    params = kv.KvParams(nodes=1, connections=3, inflight=2, ranges=1, operation="get", seconds=0.05, runs=2)
    (row,) = kv.run(params, None, lambda text: None)
    assert [rate > 0 for rate in row["runs"]["per_second"]] == [True, True]


@pytest.mark.long
def test_run_is_repeated_with_new_routes_after_a_leader_has_moved():
    params = kv.KvParams(nodes=3, connections=1, inflight=2, ranges=1, operation="put", seconds=0.2, runs=1)
    with ProcessCluster() as cluster:
        kv.start_cluster(cluster, params)
        with kv.closed_loop(cluster, params) as measure:
            (route,) = kv.lookup_routes(cluster, 1)
            target = next(each for each in cluster.nodes() if each.address != route.address)
            with admin_client(cluster.address()) as send:
                move = MoveLeader(route.group_id, target.node)  # It is refused while the range is being changed.
                wait_for("the new leader", lambda: send(move) and cluster.leaders() == [target.node], pause=0.5)
            assert measure(params.seconds).per_second > 0


@pytest.mark.long
def test_etcd_api_is_measured_on_each_installed_system():
    params = etcd_api.EtcdApiParams(connections=3, inflight=2, keys=100, seconds=0.1, runs=1)
    peer = "etcd" if shutil.which("etcd") else None
    for operation, rows in zip(("etcd-put", "etcd-get"), etcd_api.run(params, peer, lambda text: None), strict=True):
        names = [row.get("peer") or row["ratio"] for row in rows]
        assert names == (["argosy", "etcd", "argosy/etcd"] if peer else ["argosy"])
        assert all(row["operation"] == operation and row["per_second"] > 0 for row in rows)


@pytest.mark.long
def test_ctrl_c_writes_partial_report_and_stops_nodes(tmp_path):
    command = [
        sys.executable,
        "-m",
        "argosy.bench",
        "suite",
        "--only",
        "ycsb",
        "--only",
        "failover",
        "--output",
        str(tmp_path),
    ]
    with subprocess.Popen(command, stderr=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        nodes: list[int] = []
        for line in process.stderr:
            nodes = child_pids(process.pid) or nodes
            if "loading the records" in line:
                process.send_signal(signal.SIGINT)
                break
        process.communicate()
    assert process.returncode == 130
    assert nodes
    assert not any(os.path.exists(f"/proc/{node}") for node in nodes)
    notes = [json.loads(line).get("note") for line in (tmp_path / "results.json").read_text().splitlines()]
    assert notes == [None, "Interrupted before the section was complete.", "Not measured: the run was interrupted."]
    assert "Interrupted before the section was complete." in (tmp_path / "report.html").read_text()
