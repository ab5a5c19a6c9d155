"""Bad input to a real node: a startup error is one line, and garbage on the port does not affect a running node."""

import random
import signal
import socket
import subprocess
import sys

import pytest

import argosy
from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.processes import free_ports
from tests.live.cluster_support import refused_start

SECONDS = 30.0


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as cluster:
        cluster.start(1)
        yield cluster


def test_port_in_use_is_reported(cluster, tmp_path):
    line = refused_start(tmp_path / "other", cluster.addresses[0])
    assert cluster.addresses[0] in line
    assert "in use" in line


def test_data_directory_in_use_is_reported(cluster):
    data = str(cluster.directory / "n1")
    line = refused_start(data)
    assert data in line
    assert "in use" in line


@pytest.mark.long
def test_unrelated_directory_is_rejected_and_left_intact(tmp_path):
    (tmp_path / "letters").mkdir()
    (tmp_path / "letters" / "to-anna.txt").write_text("Dear Anna")
    line = refused_start(str(tmp_path / "letters"))
    assert "letters" in line
    assert (tmp_path / "letters" / "to-anna.txt").read_text() == "Dear Anna"


@pytest.mark.long
def test_join_does_not_move_node_to_another_cluster(cluster, tmp_path):
    with argosy.open(tmp_path / "data") as db:
        db[b"mine"] = b"here"
    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = [sys.executable, "-m", "argosy.cli", "start", "--data", str(tmp_path / "data"), "--listen", address]
    with subprocess.Popen([*command, "--join", cluster.addresses[0]], stderr=subprocess.PIPE, text=True) as process:
        line = process.stderr.readline() + process.stderr.readline()
        with argosy.connect(address) as db:
            assert db[b"mine"] == b"here"
        process.terminate()
        assert process.wait(SECONDS) == 0
    assert "already belongs to cluster" in line
    assert [each.address for each in cluster.nodes()] == cluster.addresses


GARBAGE = {
    "random": random.Random(1).randbytes(4096),
    "zeros": bytes(4096),
    "http": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "huge length": b"\xff" * 64,
}


@pytest.mark.parametrize("name", GARBAGE)
def test_garbage_closes_only_its_own_connection(cluster, name):
    host, port = cluster.addresses[0].split(":")
    with socket.create_connection((host, int(port)), SECONDS) as connection:
        connection.sendall(GARBAGE[name])
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(4096):
            pass  # The node may send an error message, but it must close the connection.
    with argosy.connect(cluster.addresses[0]) as db:
        db[b"still"] = b"here"
        assert db[b"still"] == b"here"


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signal_stops_node_cleanly(cluster, number):
    with argosy.connect(cluster.addresses[0]) as db:
        db[b"key"] = b"value"
    process = cluster.processes[0]
    process.send_signal(number)
    assert process.wait(SECONDS) == 0
    cluster.restart(1)
    cluster.wait_healthy(1)
    with argosy.connect(cluster.addresses[0]) as db:
        assert db[b"key"] == b"value"
