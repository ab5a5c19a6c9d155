"""Loss-of-quorum recovery on real processes: the survivors form a new cluster that ignores the lost nodes."""

import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main
from argosy.node.storage.disk.data_dir import open_stopped_data_dir
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from argosy.ranges.placement.protocol.rules import PlacementRule, SetPlacementRule
from argosy.runtime import remote
from argosy.txn.protocol.replies import PrewriteResponse, StartTsTooOld
from argosy.txn.requests.read import CheckTxnStatus
from argosy.txn.requests.write import Prewrite
from tests.live.cluster_support import Writer, wait_for_progress
from tests.simulator.invariants.convergence import run_full_gc

ROWS = {b"%04d" % number: b"value %d" % number for number in range(1000)}
SURVIVOR, RETURNING = 2, 1


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("recover"))) as cluster:
        cluster.start(3)
        yield cluster


def run_recover(*arguments: object) -> Result:
    result = CliRunner().invoke(main, ["recover", *map(str, arguments)])
    assert result.exit_code == 0, result.output
    return result


def read_identity(data_dir: Path) -> tuple[int, bytes]:
    directory = open_stopped_data_dir(data_dir)
    assert directory.identity is not None
    directory.close()
    return directory.identity.node, directory.identity.cluster


def status(cluster: ProcessCluster) -> ClusterStatusResponse:
    response: ClusterStatusResponse = cluster.request(GetClusterStatus())
    return response


@pytest.mark.long
def test_one_survivor_of_three_recovers(cluster, tmp_path):
    with argosy.connect(cluster.address()) as db:
        db.batch(ROWS.items())
    cluster.split_at([b"0300", b"0600"])
    with argosy.connect(cluster.address()) as db:
        present = {key: db.get(key) for key in ROWS}
    assert present == ROWS
    cluster.wait_healthy(3)
    for slot in (1, 2, 3):  # Kill all nodes at once, so that the survivor's log is ahead of its state store.
        cluster.kill(slot)
    data_dirs = {slot: cluster.directory / f"n{slot}" for slot in (1, 2, 3)}
    shutil.copytree(data_dirs[RETURNING], cluster.directory / "returning")
    lost = [read_identity(data_dirs[slot])[0] for slot in (1, 2, 3) if slot != SURVIVOR]
    for slot in (1, 3):
        shutil.rmtree(data_dirs[slot])
    survivor, old_cluster_id = read_identity(data_dirs[SURVIVOR])

    plan = tmp_path / "plan.json"
    run_recover("plan", "--data", data_dirs[SURVIVOR], "--lost", ",".join(map(str, lost)), "--output", plan)
    run_recover("apply", "--data", data_dirs[SURVIVOR], "--yes-lose-writes", plan)
    assert read_identity(data_dirs[SURVIVOR])[0] == survivor and read_identity(data_dirs[SURVIVOR])[1] != old_cluster_id

    cluster.restart(SURVIVOR)
    wait_for("the placement driver to answer", lambda: status(cluster))
    with argosy.connect(cluster.address()) as db:
        assert dict(db.scan()) == ROWS
        db[b"new"] = b"1"
    assert {each.node: each.state for each in cluster.nodes()} == {survivor: "up", **dict.fromkeys(lost, "removed")}

    cluster.add_node()
    cluster.add_node()

    def is_fully_replicated() -> bool:
        response = status(cluster)
        voters = [sum(each.is_voter for each in row.descriptor.replicas) for row in cluster.ranges()]
        return response.healthy and response.fault_tolerance == 1 and min(voters) == 3

    wait_for("three replicas of every range", is_fully_replicated, 120.0)
    ids = {each.node for each in cluster.nodes()}
    assert len(ids) == 5 and not any(row.descriptor.replicas[0].node in lost for row in cluster.ranges())
    cluster.kill(SURVIVOR)  # The new replicas must hold the same data.
    wait_for("the placement driver to answer without the survivor", lambda: status(cluster))
    with argosy.connect(cluster.address()) as db:
        assert dict(db.scan()) == {**ROWS, b"new": b"1"}
    check_lost_node_is_isolated(cluster)


def check_lost_node_is_isolated(cluster: ProcessCluster) -> None:
    """Restart a lost node with its old data, and check that it cannot affect the recovered cluster."""
    live_addresses = ",".join(cluster.live_addresses())
    shutil.copytree(cluster.directory / "returning", cluster.directory / f"n{RETURNING}")
    cluster.restart(SURVIVOR)  # The lost node looks for its peers at this address.
    cluster.restart(RETURNING)
    lost_address = cluster.addresses[RETURNING - 1]

    def is_isolated() -> bool:
        """Return True if the lost node has no quorum."""
        try:
            with remote.admin_client(lost_address, None) as admin:
                admin(GetClusterStatus())
        except argosy.Unavailable:
            return True
        raise AssertionError("a lost node reached the placement driver")

    wait_for("the lost node to run", is_isolated)
    with argosy.connect(live_addresses) as db:
        assert dict(db.scan()) == {**ROWS, b"new": b"1"}


@pytest.mark.long
def test_two_survivors_of_five_recover_with_one_plan(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(5, ClusterSettings(replicas=5))
        with argosy.connect(cluster.address()) as db:
            db.batch(ROWS.items())
        cluster.split_at([b"0500"])
        cluster.wait_healthy(5)
        writer = Writer(cluster.address(), b"writer")  # Concurrent writes make the logs end at different indexes.
        writer.start()
        wait_for_progress([writer])
        for slot in (1, 2, 3):
            cluster.kill(slot)
        writer.stop.set()
        writer.join()
        cluster.kill(4)
        cluster.kill(5)
        data_dirs = [cluster.directory / "n4", cluster.directory / "n5"]
        lost = [read_identity(cluster.directory / f"n{slot}")[0] for slot in (1, 2, 3)]
        collected, plan = tmp_path / "n4.json", tmp_path / "plan.json"
        run_recover("collect", "--data", data_dirs[0], "--output", collected)
        names = ",".join(map(str, lost))
        run_recover("plan", "--data", data_dirs[1], "--collected", collected, "--lost", names, "--output", plan)
        for data_dir in data_dirs:
            run_recover("apply", "--data", data_dir, "--yes-lose-writes", plan)
        for slot in (4, 5):
            cluster.restart(slot)
        wait_for("the placement driver to answer", lambda: status(cluster))
        with argosy.connect(cluster.address()) as db:
            assert dict(db.scan("0", "1")) == ROWS
            assert int(db[b"writer"]) <= writer.sent
        cluster.request(SetSettings(ClusterSettings(replicas=3)))
        cluster.add_node()

        def is_fully_replicated() -> bool:
            response = status(cluster)
            return response.healthy and min(len(row.descriptor.replicas) for row in cluster.ranges()) == 3

        wait_for("three replicas of every range on the two survivors and a new node", is_fully_replicated, 120.0)
        with argosy.connect(cluster.address()) as db:
            assert dict(db.scan("0", "1")) == ROWS


def call(cluster, key, message):
    return run_with_router(cluster, lambda router: router.call(USER_SPACE + key, message, 30.0)).reply


def run_with_router(cluster, operation):
    with remote.open_connection(cluster.address(), None, "client") as (connection, driver):
        return driver.run(operation(connection.client.router))


def add_sole_holder(cluster, prefix):
    slot = cluster.add_node("--label", f"holds={prefix}")
    wait_for("the node to join", lambda: len(cluster.nodes()) == slot)
    start = USER_SPACE + prefix.encode()
    rule = PlacementRule(b"\xff" + start, prefix, ((start, start + b"~"),), replicas=1, required=(("holds", prefix),))
    cluster.request(SetPlacementRule(rule))

    def holders():
        found = [each.descriptor for each in cluster.ranges() if each.descriptor.start == start]
        return [cluster.slot_of(replica.node) for each in found for replica in each.replicas]

    wait_for("the range to move", lambda: holders() == [slot])
    return slot


@pytest.mark.long
def test_old_intent_of_a_stale_survivor_is_lost_and_blocks_nothing(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(3, ClusterSettings(replicas=5))
        current, stale = add_sole_holder(cluster, "a"), add_sole_holder(cluster, "b")
        wait_for("five replicas of the other ranges", lambda: status(cluster).healthy)
        with argosy.connect(cluster.address()) as db:
            db[b"a"] = db[b"b"] = b"old"
        start_ts = run_with_router(cluster, lambda router: router.get_timestamps())
        txn_id, keys = b"t" * 16, (USER_SPACE + b"a", USER_SPACE + b"b")
        for key, write_keys in zip(keys, (keys, ()), strict=True):
            fields = txn_id, start_ts, start_ts, start_ts + 1, ((key, b"new", False),), keys[0], write_keys, True
            assert type(call(cluster, key[1:], Prewrite(*fields))) is PrewriteResponse
        cluster.kill(stale)
        data_dirs = [cluster.directory / f"n{slot}" for slot in (current, stale)]
        shutil.copytree(data_dirs[1], tmp_path / "stale")
        cluster.restart(stale)
        run_with_router(cluster, run_full_gc)
        query = CheckTxnStatus(keys[0], txn_id, start_ts, 0.0)
        wait_for("the loss of the record", lambda: type(call(cluster, b"a", query)) is StartTsTooOld, 120.0)

        for slot in range(1, 6):
            cluster.kill(slot)
        shutil.rmtree(data_dirs[1])
        shutil.move(tmp_path / "stale", data_dirs[1])
        plan = tmp_path / "plan.json"
        run_recover("plan", "--data", data_dirs[0], "--data", data_dirs[1], "--lost", "1,2,3", "--output", plan)
        for slot, data_dir in zip((current, stale), data_dirs, strict=True):
            run_recover("apply", "--data", data_dir, "--yes-lose-writes", plan)
            cluster.restart(slot)
        wait_for("the placement driver to answer", lambda: status(cluster))
        with argosy.connect(cluster.address()) as db:
            assert dict(db.scan()) == {b"a": b"new", b"b": b"old"}
            db[b"b"] = b"repaired"
