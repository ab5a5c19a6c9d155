"""A copied data directory: only one of the two processes may serve."""

import shutil

import pytest

from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports
from tests.live.cluster_support import refused_start


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as cluster:
        cluster.start(3)
        yield cluster


@pytest.mark.long
def test_copy_does_not_start_while_original_runs(cluster):
    shutil.copytree(cluster.directory / "n3", cluster.directory / "copy", ignore=shutil.ignore_patterns("*.new"))
    assert f"is already running at {cluster.addresses[2]}" in refused_start(cluster.directory / "copy")
    cluster.wait_healthy(3)


@pytest.mark.long
def test_copy_with_same_incarnation_is_refused_permanently(cluster):
    cluster.kill(3)
    shutil.rmtree(cluster.directory / "copy", ignore_errors=True)
    shutil.copytree(cluster.directory / "n3", cluster.directory / "copy", ignore=shutil.ignore_patterns("*.new"))
    old_address, new_address = cluster.addresses[2], f"127.0.0.1:{free_ports(1)[0]}"
    cluster.addresses[2] = new_address
    cluster.restart(3)
    wait_for("the node to serve", lambda: new_address in [each.address for each in cluster.nodes()])
    for _ in range(2):
        assert f"is already running at {new_address}" in refused_start(cluster.directory / "copy", old_address)
    cluster.wait_healthy(3)
