"""A copied data directory: only one of the two processes may serve."""

import shutil
import subprocess
import sys

import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as cluster:
        cluster.start(3)
        yield cluster


def start_error(cluster: ProcessCluster, address: str) -> str:
    """Start a node on the copy, check that it fails, and return its error message."""
    command = [
        sys.executable,
        "-m",
        "argosy.cli",
        "start",
        "--data",
        str(cluster.directory / "copy"),
        "--listen",
        address,
    ]
    result = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS_MAX, check=False)
    assert result.returncode == 1
    return result.stderr.splitlines()[-1]


def test_copy_does_not_start_while_original_runs(cluster):
    shutil.copytree(cluster.directory / "n3", cluster.directory / "copy", ignore=shutil.ignore_patterns("*.new"))
    assert f"is already running at {cluster.addresses[2]}" in start_error(cluster, f"127.0.0.1:{free_ports(1)[0]}")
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
        assert f"is already running at {new_address}" in start_error(cluster, old_address)
    cluster.wait_healthy(3)
