"""Draining and decommissioning a real node without losing data."""

import json

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX, ProcessCluster, wait_for
from argosy.cli import main

ROWS = {b"%04d" % number: b"v%d" % number for number in range(1000)}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as cluster:
        cluster.start(4)
        with argosy.connect(cluster.address()) as db:
            db.batch(ROWS.items())
        cluster.split_at([b"%04d" % number for number in range(100, 1000, 100)])
        cluster.wait_healthy(4)
        yield cluster


def run(cluster: ProcessCluster, *command: str, code: int = 0):
    result = CliRunner().invoke(main, [*command, "--connect", cluster.address()])
    assert result.exit_code == code, result.output
    return result.output


def rows(cluster: ProcessCluster) -> dict[bytes, bytes]:
    with argosy.connect(cluster.address()) as db:
        return dict(db.scan("0", "1"))


@pytest.mark.long
def test_drained_node_can_stop_and_rejoin(cluster):
    slot = cluster.slot_of(1)
    assert "has no leaders left" in run(cluster, "drain", "1", "--yes")
    status = {each.node: each for each in cluster.nodes()}[1]
    assert (status.state, status.leaders) == ("draining", 0)
    cluster.processes[slot - 1].terminate()
    assert cluster.processes[slot - 1].wait(START_SECONDS_MAX) == 0
    assert rows(cluster) == ROWS
    cluster.restart(slot)
    wait_for("the drain to end", lambda: {each.node: each.state for each in cluster.nodes()}[1] == "up")
    cluster.wait_healthy(4)


@pytest.mark.long
def test_decommission_removes_node_without_data_loss(cluster):
    slot = cluster.slot_of(1)
    plan = json.loads(run(cluster, "decommission", "1", "--plan", "--json"))
    assert plan["possible"] and plan["replicas"] > 0
    assert "nothing was changed" in run(cluster, "decommission", "1", code=3)
    assert "node 1 has been removed" in run(cluster, "decommission", "1", "--yes")
    assert cluster.processes[slot - 1].wait(START_SECONDS_MAX) == 0, "the process exits by itself, with status 0"
    cluster.wait_healthy(3)
    assert rows(cluster) == ROWS
    with argosy.connect(cluster.address()) as db:
        db["0000"] = b"again"
        assert db["0000"] == b"again"
    assert "cannot be decommissioned" in run(cluster, "decommission", "2", "--yes", code=1)
    cluster.restart(slot)
    assert cluster.processes[slot - 1].wait(START_SECONDS_MAX) == 0, "a restart on the old data directory exits too"
