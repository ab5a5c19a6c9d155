"""Full disks that leave no quorum: writes fail immediately, but deletes, garbage collection and restarts work."""

from functools import partial

import pytest

from argosy.node.base.config import FREE_BYTES_MIN
from argosy.node.raft.messages import Compact
from argosy.node.replica.lifecycle import ReplicaManager
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.storage.key_encoding import DROPPED_PREFIX, VERSION_KEY, dropped_key, table_key, table_prefix
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.dropped_tables import DroppedTableCleaner
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.drop_markers import DROP_MARKER_PREFIX
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.reclaiming import only_deletes
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.invariants.convergence import run_full_gc

LOW_FREE_BYTES = FREE_BYTES_MIN - 1
KEYS = [b"%c%03d" % (letter, number) for letter in b"az" for number in range(150)]


@pytest.fixture
def harness() -> ClusterHarness:
    """Return a cluster whose keys are spread over two ranges."""
    harness = ClusterHarness()
    harness.execute(harness.admin_operations.send_until_done(AdminSplit(USER_SPACE + b"m")))
    harness.execute(write(harness, KEYS, b"row"))
    harness.world.run(3.0)
    return harness


def write(harness: ClusterHarness, keys, value, database=None):
    def body(transaction):
        for key in keys:
            transaction.delete(key) if value is None else transaction.put(key, value)
        yield from ()

    return (database or harness.admin_client.database).run(body)


def refusal(harness: ClusterHarness, coroutine) -> str:
    """Return the error of a write that must fail without waiting for its deadline."""

    def attempt():
        with pytest.raises(Unavailable) as raised:
            yield from coroutine
        return str(raised.value)

    started_at = harness.world.now
    message = harness.execute(attempt())
    assert harness.world.now - started_at < 0.5
    return message


def set_free_bytes(harness: ClusterHarness, nodes, free_bytes: int) -> None:
    for node in nodes:
        node.disk.free_bytes = free_bytes
    harness.world.run(3.0)


def followers(harness: ClusterHarness):
    return [node for node in harness.cluster.nodes if node is not harness.leader()]


@pytest.mark.parametrize("situation", ["all full", "followers full", "one full and one dead", "restarted"])
def test_writes_fail_immediately_and_deletes_succeed(harness: ClusterHarness, situation: str):
    database = harness.admin_client.database
    full = harness.cluster.nodes if situation in ("all full", "restarted") else followers(harness)
    if situation == "one full and one dead":
        full.pop().crash()
    set_free_bytes(harness, full, LOW_FREE_BYTES)
    if situation == "restarted":
        for node in full:
            node.crash(silent=True)
            node.restart()
        harness.world.run(5.0)
        # A write that is under way when the client drops a dead connection rightly has an unknown outcome.
        harness.get(b"first")
        harness.world.run(3.0)
    assert harness.execute(database.get_many([b"a000", b"z000"])) == [b"row", b"row"]
    for coroutine in (
        database.put(b"new", b"x"),
        write(harness, [b"a", b"b"], b"x"),
        write(harness, [b"a", b"z"], b"x"),
    ):
        assert f"the disk of {full[0].address} is almost full" in refusal(harness, coroutine)
    harness.execute(database.delete(b"first"))
    harness.execute(write(harness, KEYS[:2], None))
    harness.execute(write(harness, KEYS[2:-1], None))
    assert harness.execute(database.scan()) == [(KEYS[-1], b"row")]
    set_free_bytes(harness, full, DISK_CAPACITY_BYTES)
    harness.put(b"new", b"row")
    harness.cluster.compare_replicas()


def test_one_full_follower_does_not_stop_writes(harness: ClusterHarness):
    set_free_bytes(harness, followers(harness)[:1], LOW_FREE_BYTES)
    harness.execute(write(harness, KEYS, b"other"))
    assert harness.get(KEYS[0]) == b"other"


def test_rejected_transaction_rolls_back_its_deletes(harness: ClusterHarness):
    def body(transaction):
        transaction.delete(KEYS[0])
        transaction.put(KEYS[-1], b"other")
        yield from ()

    set_free_bytes(harness, harness.cluster.nodes, LOW_FREE_BYTES)
    assert "nothing was written" in refusal(harness, harness.admin_client.database.run(body))
    assert harness.execute(harness.admin_client.database.scan(b"a", b"b")) == [(key, b"row") for key in KEYS[:150]]


def test_large_deletes_are_split_until_the_reserve_is_used_up(harness: ClusterHarness):
    set_free_bytes(harness, harness.cluster.nodes, 3 << 19)
    harness.execute(write(harness, KEYS[:150], None))
    harness.execute(write(harness, [b"first", *KEYS[150:]], None))
    assert harness.execute(harness.admin_client.database.scan()) == []
    set_free_bytes(harness, harness.cluster.nodes, 1 << 18)
    assert "reserve for deletes is used up" in refusal(harness, harness.admin_client.database.delete(b"key"))
    harness.cluster.compare_replicas()


def test_completely_full_disks_are_reported_too(harness: ClusterHarness):
    harness.put(b"new", b"row")  # The client gets a recent timestamp, which a stalled oracle could not issue.
    set_free_bytes(harness, followers(harness), 0)
    assert "almost full" in refusal(harness, harness.admin_client.database.put(b"new", b"x"))


def test_unfinished_drop_is_completed_on_full_disks(harness: ClusterHarness):
    database = harness.admin_client.database.with_keyspace(SQL_SPACE)
    dropped, kept = table_prefix(16), table_prefix(17) + b"row"
    harness.execute(write(harness, [kept, *[dropped + b"%04d" % number for number in range(600)]], b"row", database))
    set_free_bytes(harness, harness.cluster.nodes, LOW_FREE_BYTES)

    def drop(transaction):
        transaction.delete(table_key("name"))
        transaction.put(dropped_key(dropped), dropped)
        yield from ()

    harness.execute(database.run(drop))
    cleaner = DroppedTableCleaner(database)
    harness.execute(cleaner.resume())
    assert len(harness.execute(database.scan())) == 602, "the first pass leaves the cleanup to the dropping session"
    harness.execute(cleaner.resume(harness.execute(run_full_gc(database.router))))
    assert harness.execute(database.scan()) == [(kept, b"row")]
    assert DROP_MARKER_PREFIX == DROPPED_PREFIX


def test_garbage_is_collected_in_small_commands_that_skip_live_keys(harness: ClusterHarness):
    router = harness.admin_client.client.router
    harness.execute(write(harness, [b"b%04d" % number for number in range(3000)], b"row"))
    set_free_bytes(harness, harness.cluster.nodes, 3 << 19)
    harness.execute(write(harness, [*KEYS[:150], b"b2999", b"first"], None))
    log = harness.leader().store.replicas.by_group[RANGE_ID].raft.log
    before = log.last_index
    assert harness.execute(GcWorker(router, IntentResolver(router)).collect(harness.execute(router.get_timestamps())))
    assert 5 < log.last_index - before < 20
    harness.world.run(5.0)
    for node in harness.cluster.nodes:
        assert not [
            prefix
            for prefix in node.disk.rows
            if prefix.startswith((USER_SPACE + b"a", USER_SPACE + b"b2999", USER_SPACE + b"f"))
        ]


def test_only_the_sql_catalog_may_be_written_along_with_deletes():
    allowed = partial(only_deletes, complete=True)
    version, delete = (SQL_SPACE + VERSION_KEY, b"1"), (SQL_SPACE + table_key("name"), None)
    assert allowed([version, delete])
    assert not allowed([version])
    assert only_deletes([version], complete=False)
    assert not allowed([delete, (SQL_SPACE + table_prefix(16), b"row")])
    assert not allowed([delete, (USER_SPACE + VERSION_KEY, b"row")])


def test_node_that_returns_with_a_full_disk_catches_up_in_small_portions(harness: ClusterHarness, monkeypatch):
    """Its log store has only the freed ballast to write into, and cannot use the free pages of the state store."""
    # A new leader with a compacted log would send a snapshot instead, for which this disk has no room.
    monkeypatch.setattr(ReplicaManager, "_compact_log", lambda *_: None)
    node = followers(harness)[0]
    node.crash()
    for number in range(160):
        harness.put(KEYS[number * 37 % len(KEYS)], bytes(50_000))
    harness.put(b"last", b"row")
    node.disk.free_bytes, node.disk_latency_factor = 4 << 20, 30.0
    node.restart()
    replicas, peak = [each for each in node.store.replicas.by_group.values() if each.group_id], 0
    others = [each.store.replicas.by_group for each in harness.cluster.nodes if each is not node]

    def has_caught_up() -> bool:
        nonlocal peak
        logs = [each.raft.log for each in replicas]
        peak = max(peak, sum(len(entry.body) for log in logs for entry in log.slice(log.stable + 1, log.last_index)))
        return all(each.raft.applied >= other[each.group_id].raft.commit for each in replicas for other in others)

    assert harness.world.run(60.0, has_caught_up)
    assert 0 < peak <= node.disk.free_bytes // 8


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("remedy", ["free_space", "delete"])
def test_snapshot_that_does_not_fit_waits_while_other_ranges_catch_up(harness: ClusterHarness, remedy: str):
    """Its commit would fail forever, and block the commits that free space."""
    node, large_keys = followers(harness)[0], KEYS[:40]
    node.crash()
    for key in large_keys:
        harness.put(key, bytes(50_000))
    harness.put(b"z", b"row")
    others = [each.store.replicas.by_group for each in harness.cluster.nodes if each is not node]
    harness.world.run(5.0)
    for replicas in others:
        replicas[RANGE_ID].raft.step(Compact(replicas[RANGE_ID].flushed_index))
    node.disk.free_bytes = 3 << 20
    node.restart()

    def lagging() -> list[int]:
        return [
            group_id
            for group_id, each in node.store.replicas.by_group.items()
            if group_id and any(each.raft.applied < other[group_id].raft.commit for other in others)
        ]

    assert not harness.world.run(10.0, lambda: RANGE_ID not in lagging())
    assert lagging() == [RANGE_ID]
    if remedy == "free_space":
        node.disk.free_bytes = DISK_CAPACITY_BYTES
    else:
        harness.execute(write(harness, large_keys, None))
        router = harness.admin_client.client.router
        collector = GcWorker(router, IntentResolver(router))
        assert harness.execute(collector.collect(harness.execute(router.get_timestamps())))
    assert harness.world.run(60.0, lambda: not lagging())
