"""Short runs of the scaling benchmark: on a capped node, and with --connect on a cluster that holds other data."""

import json
import signal
import subprocess
import sys

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.cli import main
from argosy.bench.harness.admin import ExistingCluster
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import child_pids
from argosy.bench.scenarios.scaling import existing
from argosy.cli import main as argosy_main
from argosy.ranges.placement.protocol.admin import GetClusterStatus

SHORT = ("--inflight", "16", "--seconds", "0.1", "--runs", "1", "--json")
OWN_ROWS = [(b"argosy-bench/", b"1"), (b"argosy-bench/other", b"2"), (b"zebra", b"3")]


def scaling(*words: str) -> list[dict]:
    result = CliRunner().invoke(main, ["scaling", *SHORT, *words])
    assert result.exit_code == 0, result.output
    return [json.loads(line) for line in result.stdout.splitlines()[1:]]


@pytest.fixture(scope="module")
def tls_node(tmp_path_factory):
    """Yield the address and the client certificate of a node that holds `OWN_ROWS`."""
    root = tmp_path_factory.mktemp("scaling")
    authority, node, client = (str(root / name) for name in ("authority", "node", "client"))
    for words in (
        ["ca", authority],
        ["node", node, "--authority", authority],
        ["client", client, "--authority", authority],
    ):
        assert CliRunner().invoke(argosy_main, ["cert", *words]).exit_code == 0
    with ProcessCluster() as cluster:
        cluster.tls_dir = client
        cluster.add_node("--tls-dir", node)
        wait_for("the node", cluster.nodes)
        with argosy.connect(cluster.address(), tls_dir=client) as db:
            for key, value in OWN_ROWS:
                db.put(key, value)
        yield cluster.address(), client


@pytest.mark.long
def test_capped_node_is_measured():
    put, get = scaling("--keep-going", "--nodes", "1", "--share", "0.3", "--workload", "put", "--workload", "get")
    assert (put["operation"], get["operation"]) == ("scaling-put", "scaling-get")
    for row in (put, get):
        assert row["per_second"] > 0
        assert (len(row["share_used"]), row["leaders_per_node"], row["failed"]) == (1, [2], 0)


@pytest.mark.long
def test_realistic_run_adds_the_latency_at_half_load():
    (row,) = scaling(
        "--keep-going", "--realistic", "--nodes", "1", "--ranges", "4", "--share", "0.3", "--workload", "put"
    )
    assert row["shape"]["realistic"] and "best_case" not in row
    assert min(row["half_load_p50_us"], row["uncapped_p50_us"]) > 0
    assert row.keys() >= {"retries", "elections"}


@pytest.mark.long
def test_connect_leaves_other_keys_and_the_settings_alone(tls_node, monkeypatch):
    address, client = tls_node
    monkeypatch.setattr(existing, "STABLE_SECONDS", 0.0)
    settings = ExistingCluster(address, client).request(GetClusterStatus()).settings
    options = ("--processes", "2", "--workload", "transfer", "--workload", "get")
    rows = scaling("--connect", address, "--tls-dir", client, *options)
    assert [(row["shape"]["processes"], row["per_second"] > 0) for row in rows] == [(2, True)] * 2
    assert ExistingCluster(address, client).request(GetClusterStatus()).settings == settings
    with argosy.connect(address, tls_dir=client) as db:
        assert list(db.scan()) == OWN_ROWS


@pytest.mark.long
def test_ctrl_c_stops_the_load_and_deletes_its_keys(tls_node):
    address, client = tls_node
    command = [sys.executable, "-m", "argosy.bench", "scaling", "--connect", address, "--tls-dir", client, *SHORT]
    with subprocess.Popen(
        [*command, "--workload", "put", "--runs", "100000"],
        stderr=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        text=True,
    ) as process:
        next(line for line in process.stderr if "put, run" in line)
        assert child_pids(process.pid)
        with argosy.connect(address, tls_dir=client) as db:
            wait_for("the first puts", lambda: db.count() > len(OWN_ROWS))
            process.send_signal(signal.SIGINT)
            assert "Deleted all keys" in process.stderr.read()
            assert process.wait() == 130
            assert list(db.scan()) == OWN_ROWS


def test_missing_certificate_is_a_one_line_error(tls_node):
    result = CliRunner().invoke(main, ["scaling", "--connect", tls_node[0]])
    assert result.exit_code == 1
    assert "set --tls-dir" in result.output.splitlines()[-1]
