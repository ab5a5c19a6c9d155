"""Disks that are full, break or rot in a simulated cluster: nothing is lost, and what can go on goes on."""

from random import Random
from typing import Any

import pytest

from argosy.node.base.config import FREE_BYTES_MIN, LEADER_DRAIN_RETRY_SECONDS
from argosy.node.base.errors import DiskError
from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.raft.messages import Entry
from argosy.ranges.base.keys import USER_SPACE
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES, CorruptBytes, MemoryLogStore, SimDisk
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.requests.put import Put
from argosy.txn.requests.resolve import PutTxnRecord, ResolveIntents, RollbackKey
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

LITTLE = FREE_BYTES_MIN - 1


@pytest.fixture
def formed() -> ClusterHarness:
    return ClusterHarness()


def test_a_leader_short_of_room_hands_its_groups_on_and_writes_go_on(formed: ClusterHarness) -> None:
    first = formed.leader()
    first.disk.free_bytes = LITTLE
    formed.world.run(3.0)
    formed.put(b"second", b"row")
    assert formed.leader() is not first
    assert first.up
    assert formed.get(b"second") == b"row"
    formed.world.run(5.0)
    assert formed.leader() is not first, "it does not come back while there is no room"
    formed.cluster.compare_replicas()


def test_where_every_disk_is_short_writes_are_refused_and_reads_are_served(formed: ClusterHarness) -> None:
    for node in formed.cluster.nodes:
        node.disk.free_bytes = LITTLE
    formed.world.run(5.0)
    elections = len(formed.cluster.safety.leaders)
    assert isinstance(formed.expect_put_failure(b"second"), Unavailable), "a refusal is definite: nothing was written"
    assert formed.get(b"first") == b"row"
    assert formed.get(b"second") is None
    formed.world.run(LEADER_DRAIN_RETRY_SECONDS / 2)
    assert len(formed.cluster.safety.leaders) - elections <= 6, "groups do not go round in circles"
    for node in formed.cluster.nodes:
        node.disk.free_bytes = DISK_CAPACITY_BYTES
    formed.put(b"second", b"row")
    assert formed.get(b"second") == b"row"


def test_a_node_without_any_room_lags_and_catches_up(formed: ClusterHarness) -> None:
    full = formed.leader()
    full.disk.free_bytes = 0
    formed.world.run(1.0)
    for number in range(20):
        formed.put(b"key%d" % number, b"row")
    formed.world.run(5.0)
    group = full.store.replicas.by_group[RANGE_ID]
    leader = formed.leader()
    last = leader.store.replicas.by_group[RANGE_ID].raft.last_entry_id.index
    assert full.up
    assert leader is not full
    assert group.raft.applied < last, "what its journal does not hold is not applied"
    full.disk.free_bytes = DISK_CAPACITY_BYTES
    formed.world.run(10.0)
    assert full.store.replicas.by_group[RANGE_ID].raft.applied >= last
    formed.cluster.compare_replicas()


def test_a_cluster_without_any_room_loses_power_and_nothing_else(formed: ClusterHarness) -> None:
    formed.put(b"key", b"acknowledged")
    for node in formed.cluster.nodes:
        node.disk.free_bytes = 0
    formed.expect_put_failure(b"other")
    for node in formed.cluster.nodes:
        node.crash(silent=True)
        node.restart()
    formed.world.run(5.0)
    for node in formed.cluster.nodes:
        node.disk.free_bytes = DISK_CAPACITY_BYTES
    formed.world.run(5.0)
    assert formed.get(b"key") == b"acknowledged"
    formed.put(b"key", b"again")
    formed.cluster.compare_replicas()


@pytest.mark.parametrize("where", ["write", "sync", "commit"])
def test_an_error_of_the_disk_ends_the_node_and_nothing_acknowledged(formed: ClusterHarness, where: str) -> None:
    broken = formed.leader()
    starts = broken.start_count
    broken.disk.failing_operation = where
    formed.put(b"second", b"row")
    formed.world.run(10.0)
    assert broken.start_count == starts + 1
    assert broken.disk.failing_operation == ""
    assert formed.get(b"second") == b"row"
    formed.cluster.compare_replicas()


@pytest.mark.parametrize("seed", range(6))
def test_a_flipped_bit_is_found_before_anything_is_answered(formed: ClusterHarness, seed: int) -> None:
    for number in range(5):
        formed.put(b"key%d" % number, b"row")
    formed.world.run(2.0)
    rotten = formed.cluster.nodes[seed % 3]
    rotten.crash()
    hit = rotten.disk.flip_random_bit(Random(seed).randrange)
    rotten.has_latent_corruption = True
    rotten.restart()
    if hit.startswith("an entry"):
        assert rotten.dead
        assert "is torn" in formed.log_lines[-1]
    else:
        (group,) = rotten.store.replicas.quarantined
        assert group not in rotten.store.replicas.by_group
    formed.put(b"second", b"row")
    assert formed.get(b"second") == b"row", "the others go on without it"


def test_what_ends_an_attempt_is_taken_without_room_and_what_begins_one_is_not() -> None:
    assert all(each.allowed_when_disk_full for each in (RollbackKey, ResolveIntents, PutTxnRecord))
    assert not Put(bytes(16), 0, USER_SPACE + b"key", b"value").allowed_when_disk_full


def test_a_flipped_bit_of_an_entry_is_found_by_its_checksum() -> None:
    disk = SimDisk()
    disk.apply_record(LogRecord(1, [GroupRecord(7, (1, 0, 0), 1, [Entry(1, 0, b"first"), Entry(1, 0, b"second")])]))
    assert MemoryLogStore(disk, _never, float).recover()[7].entries[1].body == b"second"
    assert disk.flip_random_bit(lambda count: count - 1) == "an entry of group 7"
    assert [type(entry.body) for entry in disk.logs[7].entries] == [bytes, CorruptBytes]
    with pytest.raises(DiskError, match="group 7 is torn"):
        MemoryLogStore(disk, _never, float).recover()


def _never(seconds: float, act: Any) -> None:
    raise AssertionError("nothing is written here")
