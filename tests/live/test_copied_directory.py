"""A node's directory was copied: of two processes on the two, one serves."""

import shutil
import subprocess
import sys

import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as made:
        made.start(3)
        yield made


def refusal(cluster: ProcessCluster, address: str) -> str:
    """What a node says that is started on the copy, and ends."""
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
    done = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS_MAX, check=False)
    assert done.returncode == 1
    return done.stderr.splitlines()[-1]


def test_a_copy_does_not_start_while_the_node_runs(cluster):
    shutil.copytree(cluster.directory / "n3", cluster.directory / "copy", ignore=shutil.ignore_patterns("*.new"))
    assert f"runs at {cluster.addresses[2]} already" in refusal(cluster, f"127.0.0.1:{free_ports(1)[0]}")
    cluster.wait_healthy(3)


def test_of_two_that_begin_the_same_life_one_ends_for_good(cluster):
    cluster.kill(3)
    shutil.rmtree(cluster.directory / "copy", ignore_errors=True)
    shutil.copytree(cluster.directory / "n3", cluster.directory / "copy", ignore=shutil.ignore_patterns("*.new"))
    before, now = cluster.addresses[2], f"127.0.0.1:{free_ports(1)[0]}"
    cluster.addresses[2] = now
    cluster.restart(3)
    wait_for("the node to serve", lambda: now in [each.address for each in cluster.nodes()])
    for _ in range(2):
        assert f"runs at {now} already" in refusal(cluster, before)
    cluster.wait_healthy(3)
