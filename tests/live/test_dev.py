"""Tests of `argosy dev` with real processes."""

import os
import signal
from contextlib import closing
from http.client import HTTPConnection

import psycopg
import pytest

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import child_pids
from tests.argosy.cli.keys_support import run
from tests.live.dev_support import SECONDS, Dev, is_alive


@pytest.fixture
def start(tmp_path):
    started = []

    def start(*options):
        started.append(Dev(tmp_path / f"dev{len(started)}", *options))
        return started[-1]

    yield start
    for each in started:
        each.kill()
        each.wait()


@pytest.mark.long
def test_cluster_survives_a_dead_node_and_keeps_its_data_across_a_restart(start, tmp_path):
    first = start("--data", tmp_path / "data")
    addresses, pids = first.ready()
    os.kill(pids[0], signal.SIGKILL)
    first.expect("Node 1 was killed by SIGKILL; 2 nodes still running")
    with argosy.connect(addresses) as db:
        db["kept"] = "yes"
    assert run("get", "kept", "--data", str(tmp_path / "data")).stdout == "yes"
    assert first.stop(signal.SIGINT) == 0
    assert "that node is not running" in run("scan", "--data", str(tmp_path / "data/node2"), status=1).stderr
    assert "`argosy dev --data" in run("put", "k", "v", "--data", str(tmp_path / "data"), status=1).stderr
    assert first.expect(r"node 2 \| .* stopped") and first.expect(r"node 3 \| .* stopped")
    assert not any(map(is_alive, pids))

    second = start("--data", tmp_path / "data")
    addresses, pids = second.ready()
    with argosy.connect(addresses) as db:
        assert db["kept"] == b"yes"
    rival = start("--data", tmp_path / "data")
    assert rival.wait(SECONDS) == 1
    rival.expect("Error: node 1 could not start: .* is in use")

    descendants = [*pids, *(child for pid in pids for child in child_pids(pid))]
    second.stop(signal.SIGKILL)
    wait_for("the nodes to exit", lambda: not any(map(is_alive, descendants)))


@pytest.mark.long
@pytest.mark.parametrize(("number", "moment"), [(signal.SIGINT, "Starting"), (signal.SIGTERM, "node 1 .* serving")])
@pytest.mark.linux
def test_signal_during_startup_leaves_nothing_behind(start, number, moment):
    dev = start()
    dev.expect(moment)
    pids = wait_for("a node process", lambda: child_pids(dev.pid))
    assert dev.expect("temporary directory") and list(dev.folder.iterdir())
    assert dev.stop(number) == 0
    assert not any(map(is_alive, pids))
    assert not list(dev.folder.iterdir())
    assert "Traceback" not in dev.log.read_text()


def test_command_fails_when_its_last_node_dies(start):
    dev = start("--nodes", "1", "--postgres-defaults")
    _, (pid,) = dev.ready()
    connection = HTTPConnection(dev.expect(r"Console: http://(\S+)/\n")[0], timeout=SECONDS)
    with closing(connection):
        connection.request("GET", "/")
        assert b"<title>Argosy</title>" in connection.getresponse().read()
    with psycopg.connect(dev.expect(r"psql (postgresql://\S+)")[0]) as postgres:
        assert postgres.execute("SHOW transaction_isolation").fetchone() == ("read committed",)
    os.kill(pid, signal.SIGKILL)
    assert dev.wait(SECONDS) == 1
    dev.expect("no node is left")
