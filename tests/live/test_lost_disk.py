"""A node whose disk is lost: started as always it begins no second cluster, and with --join it is replaced."""

import shutil
import subprocess
import sys

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX, ProcessCluster, wait_for
from argosy.cli import main


@pytest.fixture
def cluster(tmp_path):
    with ProcessCluster(str(tmp_path)) as made:
        made.start(3)
        yield made


def test_the_first_node_begins_no_second_cluster_and_is_replaced(cluster):
    with argosy.connect(cluster.address()) as db:
        db["key"] = b"value"
    lost = next(each.node for each in cluster.nodes() if each.address == cluster.addresses[0])
    cluster.kill(1)
    shutil.rmtree(cluster.directory / "n1")

    command = [sys.executable, "-m", "argosy.cli", "start", "--data", str(cluster.directory / "n1")]
    command += ["--listen", cluster.addresses[0]]
    for _ in range(2):  # whatever starts it again
        done = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS_MAX, check=False)
        assert done.returncode == 1
        assert f"looks for its node {lost} at this address" in done.stderr
        assert "is its disk mounted?" in done.stderr

    cluster.restart(1, "--join", cluster.addresses[1])
    order = ["decommission", str(lost), "--yes", "--at", cluster.address()]
    wait_for("the lost node's removal", lambda: CliRunner().invoke(main, order).exit_code == 0)  # once there are three
    cluster.wait_healthy(3)
    assert next(each.state for each in cluster.nodes() if each.node == lost) == "removed"
    with argosy.connect(cluster.addresses[0]) as db:
        assert db["key"] == b"value"
