"""A cluster of three real processes: acknowledged writes survive kill -9, restarts and address changes."""

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import ListRanges
from tests.live.cluster_support import Writer, wait_for_progress

WRITERS = 4


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as cluster:
        cluster.start(3)
        yield cluster


def leader_slot(cluster: ProcessCluster) -> int:
    return cluster.slot_of(cluster.request(ListRanges(USER_SPACE, 1)).ranges[0].leader)


@pytest.mark.long
def test_acknowledged_writes_survive_leader_kill(cluster):
    writers = [Writer(cluster.address(), b"writer-%d" % number) for number in range(WRITERS)]
    for each in writers:
        each.start()
    wait_for_progress(writers)
    slot = leader_slot(cluster)
    cluster.kill(slot)
    wait_for_progress(writers)
    cluster.restart(slot)
    cluster.wait_healthy(3)
    wait_for_progress(writers)
    for each in writers:
        each.stop.set()
    for each in writers:
        each.join()
    with argosy.connect(cluster.address()) as db:
        for each in writers:
            assert each.acknowledged <= int(db[each.key]) <= each.sent


@pytest.mark.long
def test_stopping_node_transfers_its_leaderships(cluster):
    slot = leader_slot(cluster)
    cluster.processes[slot - 1].terminate()
    assert cluster.processes[slot - 1].wait(30.0) == 0
    assert "transferred leaderships to other nodes" in (cluster.directory / f"n{slot}.log").read_text()
    assert CliRunner().invoke(main, ["status", "--connect", cluster.address()]).exit_code == 1, (
        "status reports the missing node"
    )
    cluster.restart(slot, "--label", "host=b")
    cluster.wait_healthy(3)

    def labelled() -> bool:  # The node counts as live once it is connected, shortly before its first heartbeat.
        return {each.address: each.labels for each in cluster.nodes()}[cluster.addresses[slot - 1]] == (("host", "b"),)

    wait_for("the node's new label", labelled)


@pytest.mark.long
def test_move_command_transfers_leadership(cluster):
    first_range = cluster.ranges()[0]
    target = next(each.node for each in first_range.descriptor.replicas if each.node != first_range.leader)

    def moved() -> bool:
        arguments = ["move", str(first_range.descriptor.group_id), str(target), "--connect", cluster.address()]
        return CliRunner().invoke(main, arguments).exit_code == 0 and cluster.ranges()[0].leader == target

    wait_for("the leader to move", moved)


@pytest.mark.long
def test_data_survives_killing_all_nodes(cluster):
    with argosy.connect(cluster.address()) as db:
        db.batch((b"%04d" % number, b"v%d" % number) for number in range(1000))
    for slot in (1, 2, 3):
        cluster.kill(slot)
    for slot in (1, 2, 3):
        cluster.restart(slot)
    cluster.wait_healthy(3)
    with argosy.connect(cluster.address()) as db:
        assert dict(db.scan("0", "1")) == {b"%04d" % number: b"v%d" % number for number in range(1000)}


@pytest.mark.long
def test_cluster_reforms_after_all_addresses_change(cluster):
    with argosy.connect(cluster.address()) as db:
        db["moved"] = b"not yet"
    for slot in (1, 2, 3):
        cluster.kill(slot)
    cluster.addresses = [f"127.0.0.1:{port}" for port in free_ports(3)]
    for slot in (3, 2, 1):
        cluster.restart(slot, "--join", cluster.addresses[0])
    cluster.wait_healthy(3)
    with argosy.connect(cluster.address()) as db:
        assert db["moved"] == b"not yet"


@pytest.mark.long
def test_nearest_replica_serves_reads_and_snapshots(cluster):
    other = next(slot for slot in (1, 2, 3) if slot != leader_slot(cluster))
    with argosy.connect(cluster.addresses[other - 1], reads="nearest") as db:
        for number in range(50):
            db["nearby"] = b"%d" % number
            assert db["nearby"] == b"%d" % number
        with db.transaction() as tx:
            tx["nearby"] = b"%s!" % tx["nearby"]
        db["nearby"] = b"50"
        with db.snapshot(tx.timestamp) as past:
            assert past["nearby"] == b"49!"
        with db.snapshot(staleness=60.0) as past:
            assert past.timestamp and set(past.scan("0", "1")) <= set(db.scan("0", "1"))
