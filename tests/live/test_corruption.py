"""Real nodes with corrupt data: a cluster replaces the damaged replica, and a single node exits with one error."""

import json

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main
from argosy.ranges.base.keys import USER_SPACE
from tests.node.support import corruption

ROWS = {b"acct%03d" % number: b"1000" for number in range(600)}
VICTIM = USER_SPACE + b"acct401"


def cli(cluster: ProcessCluster, *arguments: str):
    return CliRunner().invoke(main, [*arguments, "--connect", cluster.address()])


def stop(cluster: ProcessCluster, slot: int):
    cluster.processes[slot - 1].terminate()
    assert cluster.processes[slot - 1].wait(60) == 0
    return cluster.directory / f"n{slot}" / "state"


def replica_id(cluster: ProcessCluster, node: int) -> int:
    return next(
        (each.replica_id for each in cluster.ranges()[0].descriptor.replicas if each.node == node and each.is_voter), 0
    )


def await_replacement(cluster: ProcessCluster, node: int, before: int) -> None:
    wait_for("a new replica", lambda: replica_id(cluster, node) > before)
    cluster.wait_healthy(3)
    wait_for("a clean check", lambda: cli(cluster, "check").exit_code == 0)


@pytest.mark.long
def test_corrupt_and_diverged_replicas_are_replaced(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(3)
        with argosy.connect(cluster.address()) as db:
            db.batch(ROWS.items())
        wait_for("a clean check", lambda: cli(cluster, "check").exit_code == 0)  # This also makes the rows durable.
        node = next(each.node for each in cluster.nodes() if each.address == cluster.addresses[2])

        before, state = replica_id(cluster, node), stop(cluster, 3)
        corruption.drop_rows(state, VICTIM)
        cluster.restart(3)
        await_replacement(cluster, node, before)
        assert {"range": 1, "node": node} in json.loads(cli(cluster, "status", "--json").output)["replaced"]
        assert f"corrupt replica of range 1 was removed from node {node}" in cli(cluster, "status").output
        assert list(state.glob("corrupt-*")) == []

        before = replica_id(cluster, node)
        corruption.forge_value(stop(cluster, 3), VICTIM)
        cluster.restart(3)
        output = wait_for("a finding", lambda: (text := cli(cluster, "check").output).startswith("DAMAGED") and text)
        assert (
            f"DAMAGED: range 1 (system: to 0xff:) on node {node}: its rows differ from those of the majority" in output
        )
        await_replacement(cluster, node, before)

        assert cluster.processes[2].poll() is None
        assert "Traceback" not in (cluster.directory / "n3.log").read_text()
        wait_for("node 3 as the leader", lambda: cli(cluster, "move", "1", str(node)).exit_code == 0)
        with argosy.connect(cluster.address()) as db:
            assert dict(db.scan()) == ROWS


@pytest.mark.long
@pytest.mark.parametrize("corrupt", [corruption.flip_value, corruption.lose_row])
def test_corrupt_single_node_exits_and_refuses_to_restart(tmp_path, corrupt):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(1)
        with argosy.connect(cluster.address()) as db:
            db.batch(ROWS.items())
        corrupt(stop(cluster, 1), VICTIM)
        for _ in range(2):  # The scrub finds the damage, and the second start finds its record.
            cluster.restart(1)
            assert cluster.processes[0].wait(60) == 1
            log = (cluster.directory / "n1.log").read_text()
            assert "range 1 lost data" in log.splitlines()[-1]
            assert "Traceback" not in log
        assert log.count("serving") == 2
