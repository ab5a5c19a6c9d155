"""Three real processes: what was acknowledged outlives kill -9."""

import threading

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import ListRanges

WRITERS = 4


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ProcessCluster(str(tmp_path_factory.mktemp("cluster"))) as made:
        made.start(3)
        yield made


class Writer(threading.Thread):
    """Counts up under a key of its own; `acknowledged` is the last value that was answered."""

    def __init__(self, address: str, name: bytes) -> None:
        super().__init__()
        self.address, self.key = address, name
        self.acknowledged = self.sent = 0
        self.stop = threading.Event()
        self.progress = threading.Event()

    def run(self) -> None:
        with argosy.connect(self.address) as db:
            while not self.stop.is_set():
                self.sent += 1
                try:
                    db.put(self.key, b"%d" % self.sent)
                except (argosy.OutcomeUnknown, argosy.Unavailable):
                    continue
                self.acknowledged = self.sent
                self.progress.set()


def wait_for_progress(writers: list[Writer]) -> None:
    for each in writers:
        each.progress.clear()
    for each in writers:
        assert each.progress.wait(30.0), f"{each.key!r} writes nothing any more"


def leader_place(cluster: ProcessCluster) -> int:
    return cluster.slot_of(cluster.request(ListRanges(USER_SPACE, 1)).ranges[0].leader)


def test_no_acknowledged_write_is_lost_when_the_leader_is_killed(cluster):
    writers = [Writer(cluster.address(), b"writer-%d" % number) for number in range(WRITERS)]
    for each in writers:
        each.start()
    wait_for_progress(writers)
    place = leader_place(cluster)
    cluster.kill(place)
    wait_for_progress(writers)
    cluster.restart(place)
    cluster.wait_healthy(3)
    wait_for_progress(writers)
    for each in writers:
        each.stop.set()
    for each in writers:
        each.join()
    with argosy.connect(cluster.address()) as db:
        for each in writers:
            assert each.acknowledged <= int(db[each.key]) <= each.sent


def test_a_node_that_is_stopped_hands_on_what_it_leads(cluster):
    place = leader_place(cluster)
    cluster.processes[place - 1].terminate()
    assert cluster.processes[place - 1].wait(30.0) == 0
    assert "handed on what this node led" in (cluster.directory / f"n{place}.log").read_text()
    assert CliRunner().invoke(main, ["status", "--at", cluster.address()]).exit_code == 1, "one is away, and it is told"
    cluster.restart(place, "--label", "host=b")
    cluster.wait_healthy(3)

    def labelled() -> bool:  # it counts as alive by its link, a moment before its first report
        return {each.address: each.labels for each in cluster.nodes()}[cluster.addresses[place - 1]] == (("host", "b"),)

    wait_for("the node's new label", labelled)


def test_a_leader_moves_on_order(cluster):
    found = cluster.ranges()[0]
    target = next(each.node for each in found.descriptor.replicas if each.node != found.leader)

    def moved() -> bool:
        order = ["move", str(found.descriptor.group_id), str(target), "--at", cluster.address()]
        return CliRunner().invoke(main, order).exit_code == 0 and cluster.ranges()[0].leader == target

    wait_for("the leader to move", moved)


def test_all_nodes_killed_at_once_come_back_with_everything(cluster):
    with argosy.connect(cluster.address()) as db:
        db.batch((b"%04d" % number, b"v%d" % number) for number in range(1000))
    for place in (1, 2, 3):
        cluster.kill(place)
    for place in (1, 2, 3):
        cluster.restart(place)
    cluster.wait_healthy(3)
    with argosy.connect(cluster.address()) as db:
        assert dict(db.scan("0", "1")) == {b"%04d" % number: b"v%d" % number for number in range(1000)}


def test_nodes_that_have_all_moved_find_each_other_by_one_address(cluster):
    with argosy.connect(cluster.address()) as db:
        db["moved"] = b"not yet"
    for place in (1, 2, 3):
        cluster.kill(place)
    cluster.addresses = [f"127.0.0.1:{port}" for port in free_ports(3)]
    for place in (3, 2, 1):
        cluster.restart(place, "--join", cluster.addresses[0])
    cluster.wait_healthy(3)
    with argosy.connect(cluster.address()) as db:
        assert db["moved"] == b"not yet"


def test_the_nearest_replica_answers_reads_and_snapshots(cluster):
    other = next(place for place in (1, 2, 3) if place != leader_place(cluster))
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
