"""Full, failing and corrupt disks in a simulated cluster: no data is lost, and unaffected operations continue."""

from random import Random
from typing import Any

import pytest

import argosy.testing
from argosy.node.base.config import FREE_BYTES_MIN, LEADER_DRAIN_RETRY_SECONDS
from argosy.node.base.coroutine import Send
from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.protocol.messages import Done
from argosy.node.raft.messages import Entry
from argosy.ranges.base.keys import USER_SPACE
from argosy.runtime.monitoring.messages import CheckNodeHealth
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES, CorruptBytes, MemoryLogStore, SimDisk
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.requests.put import Put
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

LOW_FREE_BYTES = FREE_BYTES_MIN - 1


@pytest.fixture
def harness() -> ClusterHarness:
    return ClusterHarness()


def test_leader_low_on_space_transfers_leadership_and_writes_continue(harness: ClusterHarness) -> None:
    first = harness.leader()
    first.disk.free_bytes = LOW_FREE_BYTES
    harness.world.run(3.0)
    harness.put(b"second", b"row")
    assert harness.leader() is not first
    assert first.up
    assert harness.get(b"second") == b"row"
    harness.world.run(5.0)
    assert harness.leader() is not first, "leadership does not return while the disk is full"
    harness.cluster.compare_replicas()


def test_writes_are_rejected_and_reads_served_when_all_disks_are_low(harness: ClusterHarness) -> None:
    for node in harness.cluster.nodes:
        node.disk.free_bytes = LOW_FREE_BYTES
    harness.world.run(5.0)
    elections = len(harness.cluster.safety.leaders)
    assert isinstance(harness.expect_put_failure(b"second"), Unavailable), (
        "the rejection is definite: nothing was written"
    )
    assert harness.get(b"first") == b"row"
    assert harness.get(b"second") is None
    harness.world.run(LEADER_DRAIN_RETRY_SECONDS / 2)
    assert len(harness.cluster.safety.leaders) - elections <= 6, "leaderships do not circle among the full nodes"
    for node in harness.cluster.nodes:
        node.disk.free_bytes = DISK_CAPACITY_BYTES
    harness.put(b"second", b"row")
    assert harness.get(b"second") == b"row"


def test_node_without_free_space_lags_and_catches_up(harness: ClusterHarness) -> None:
    full = harness.leader()
    full.disk.free_bytes = 0
    harness.world.run(1.0)
    for number in range(20):
        harness.put(b"key%d" % number, b"row")
    harness.world.run(5.0)
    replica = full.store.replicas.by_group[RANGE_ID]
    leader = harness.leader()
    last = leader.store.replicas.by_group[RANGE_ID].raft.last_entry_id.index
    assert full.up
    assert leader is not full
    assert replica.raft.applied < last, "entries are not applied before they are in the local log"
    full.disk.free_bytes = DISK_CAPACITY_BYTES
    harness.world.run(10.0)
    assert full.store.replicas.by_group[RANGE_ID].raft.applied >= last
    harness.cluster.compare_replicas()


def test_power_cut_with_full_disks_loses_no_acknowledged_write(harness: ClusterHarness) -> None:
    harness.put(b"key", b"acknowledged")
    for node in harness.cluster.nodes:
        node.disk.free_bytes = 0
    harness.expect_put_failure(b"other")
    for node in harness.cluster.nodes:
        node.crash(silent=True)
        node.restart()
    harness.world.run(5.0)
    for node in harness.cluster.nodes:
        node.disk.free_bytes = DISK_CAPACITY_BYTES
    harness.world.run(5.0)
    assert harness.get(b"key") == b"acknowledged"
    harness.put(b"key", b"again")
    harness.cluster.compare_replicas()


@pytest.mark.parametrize("operation", ["write", "sync", "commit"])
def test_disk_error_stops_the_node_and_loses_no_acknowledged_write(harness: ClusterHarness, operation: str) -> None:
    broken = harness.leader()
    starts = broken.start_count
    broken.disk.failing_operation = operation
    harness.put(b"second", b"row")
    harness.world.run(10.0)
    assert broken.start_count == starts + 1
    assert broken.disk.failing_operation == ""
    assert harness.get(b"second") == b"row"
    harness.cluster.compare_replicas()


@pytest.mark.parametrize("seed", range(6))
def test_flipped_bit_is_detected_before_the_node_serves_requests(harness: ClusterHarness, seed: int) -> None:
    for number in range(5):
        harness.put(b"key%d" % number, b"row")
    harness.world.run(2.0)
    corrupted = harness.cluster.nodes[seed % 3]
    corrupted.crash()
    location = corrupted.disk.flip_random_bit(Random(seed).randrange)
    corrupted.has_latent_corruption = True
    corrupted.restart()
    if location.startswith("an entry"):
        assert corrupted.dead
        assert "is corrupt" in harness.log_lines[-1]
    else:
        (group_id,) = corrupted.store.replicas.quarantined
        assert group_id not in corrupted.store.replicas.by_group
    harness.put(b"second", b"row")
    assert harness.get(b"second") == b"row", "the other nodes continue without it"


def test_full_disk_admits_resolution_requests_but_not_new_writes() -> None:
    assert all(each.allowed_when_disk_full for each in (RollbackKey, ResolveIntents, PutTxnRecord))
    assert not Put(bytes(16), 0, USER_SPACE + b"key", b"value").allowed_when_disk_full


def test_flipped_bit_in_an_entry_fails_its_checksum() -> None:
    disk = SimDisk()
    disk.apply_record(LogRecord(1, [GroupRecord(7, (1, 0, 0), 1, [Entry(1, 0, b"first"), Entry(1, 0, b"second")])]))
    assert MemoryLogStore(disk, _never, float).recover()[7].entries[1].body == b"second"
    assert disk.flip_random_bit(lambda count: count - 1) == "an entry of group 7"
    assert [type(entry.body) for entry in disk.logs[7].entries] == [bytes, CorruptBytes]
    with pytest.raises(DiskError, match="group 7 is corrupt"):
        MemoryLogStore(disk, _never, float).recover()


def _never(seconds: float, callback: Any) -> None:
    raise AssertionError("nothing is written here")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("seed", [1, 2])
def test_hung_disk_loses_its_leaders_and_fails_the_health_checks(seed: int, calm_network: None) -> None:
    def is_healthy(readiness):
        return type((yield Send(1, 0, 0, CheckNodeHealth(readiness), 3.0))) is Done

    with argosy.testing.cluster(nodes=3, seed=seed, network="random") as cluster:
        db, keys = cluster.database, "012345678"
        for key in keys[1:]:
            cluster.split(key)
        cluster.run_for(25)
        led = [key for key in keys if cluster.leader(key) == 1]
        followed = next(key for key in keys if key not in led)
        assert len(led) > 1
        cluster._ready_cluster.cluster.nodes[0].stall_seconds = 30.0
        started = cluster.now
        for _ in range(8):  # These fill the log store's queue, so the next command is never proposed.
            db[followed] = "value"
        db[led[0]] = "value"
        assert cluster.now - started < 3.5
        cluster.run_for(4)
        assert not {1, None} & {cluster.leader(key) for key in keys}
        for live, ready in ((True, False), (False, False), (True, True)):
            assert (db.runner.run(is_healthy(False)), db.runner.run(is_healthy(True))) == (live, ready)
            cluster.run_for(16)
