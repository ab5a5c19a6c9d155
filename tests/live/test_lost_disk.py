"""A node that has lost its disk does not bootstrap a second cluster, and can be replaced with --join."""

import shutil

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main
from tests.live.cluster_support import refused_start


@pytest.fixture
def cluster(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(3)
        yield cluster


@pytest.mark.long
def test_first_node_with_lost_disk_is_refused_then_replaced(cluster):
    with argosy.connect(cluster.address()) as db:
        db["key"] = b"value"
    lost = next(each.node for each in cluster.nodes() if each.address == cluster.addresses[0])
    cluster.kill(1)
    shutil.rmtree(cluster.directory / "n1")

    for _ in range(2):  # A supervisor may restart the node.
        error = refused_start(cluster.directory / "n1", cluster.addresses[0])
        assert f"expects its node {lost} at this address" in error
        assert "check that its disk is mounted" in error

    cluster.restart(1, "--join", cluster.addresses[1])
    arguments = ["decommission", str(lost), "--yes", "--connect", cluster.address()]
    # The command succeeds once three nodes are up.
    wait_for("the lost node's removal", lambda: CliRunner().invoke(main, arguments).exit_code == 0)
    cluster.wait_healthy(3)
    assert next(each.state for each in cluster.nodes() if each.node == lost) == "removed"
    with argosy.connect(cluster.addresses[0]) as db:
        assert db["key"] == b"value"
