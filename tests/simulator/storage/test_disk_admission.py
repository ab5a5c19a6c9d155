"""Full disks that leave no quorum: writes fail at once, and deletes, garbage collection and restarts go on."""

from functools import partial

import pytest

from argosy.node.base.config import FREE_BYTES_MIN
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.storage.key_encoding import DROPPED_PREFIX, VERSION_KEY, dropped_key, table_key, table_prefix
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.dropped_tables import DROP_MARKER_PREFIX, DroppedTableCleaner
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.errors import Unavailable
from argosy.txn.protocol.reclaiming import only_deletes
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness

LOW = FREE_BYTES_MIN - 1
KEYS = [b"%c%03d" % (letter, number) for letter in b"az" for number in range(150)]


@pytest.fixture
def formed() -> ClusterHarness:
    """A cluster whose keys lie in two ranges."""
    formed = ClusterHarness()
    formed.execute(formed.admin_operations.send_until_done(AdminSplit(USER_SPACE + b"m")))
    formed.execute(write(formed, KEYS, b"row"))
    formed.world.run(3.0)
    return formed


def write(formed: ClusterHarness, keys, value, database=None):
    def body(transaction):
        for key in keys:
            transaction.delete(key) if value is None else transaction.put(key, value)
        yield from ()

    return (database or formed.admin_client.database).run(body)


def refusal(formed: ClusterHarness, flow) -> str:
    """Return the error of a write that must fail without waiting for its deadline."""

    def attempt():
        with pytest.raises(Unavailable) as raised:
            yield from flow
        return str(raised.value)

    begun = formed.world.now
    message = formed.execute(attempt())
    assert formed.world.now - begun < 0.5
    return message


def limit(formed: ClusterHarness, nodes, room: int) -> None:
    for node in nodes:
        node.disk.free_bytes = room
    formed.world.run(3.0)


def followers(formed: ClusterHarness):
    return [node for node in formed.cluster.nodes if node is not formed.leader()]


@pytest.mark.parametrize("situation", ["all full", "followers full", "one full and one dead", "restarted"])
def test_writes_fail_at_once_and_deletes_succeed(formed: ClusterHarness, situation: str):
    database = formed.admin_client.database
    full = formed.cluster.nodes if situation in ("all full", "restarted") else followers(formed)
    if situation == "one full and one dead":
        full.pop().crash()
    limit(formed, full, LOW)
    if situation == "restarted":
        for node in full:
            node.crash(silent=True)
            node.restart()
        formed.world.run(5.0)
    assert formed.execute(database.get_many([b"a000", b"z000"])) == [b"row", b"row"]
    for flow in (database.put(b"new", b"x"), write(formed, [b"a", b"b"], b"x"), write(formed, [b"a", b"z"], b"x")):
        assert f"the disk of {full[0].address} is almost full" in refusal(formed, flow)
    formed.execute(database.delete(b"first"))
    formed.execute(write(formed, KEYS[:2], None))
    formed.execute(write(formed, KEYS[2:-1], None))
    assert formed.execute(database.scan()) == [(KEYS[-1], b"row")]
    limit(formed, full, DISK_CAPACITY_BYTES)
    formed.put(b"new", b"row")
    formed.cluster.compare_replicas()


def test_one_full_follower_does_not_stop_writes(formed: ClusterHarness):
    limit(formed, followers(formed)[:1], LOW)
    formed.execute(write(formed, KEYS, b"other"))
    assert formed.get(KEYS[0]) == b"other"


def test_a_refused_transaction_takes_back_its_deletes(formed: ClusterHarness):
    def body(transaction):
        transaction.delete(KEYS[0])
        transaction.put(KEYS[-1], b"other")
        yield from ()

    limit(formed, formed.cluster.nodes, LOW)
    assert "nothing was written" in refusal(formed, formed.admin_client.database.run(body))
    assert formed.execute(formed.admin_client.database.scan(b"a", b"b")) == [(key, b"row") for key in KEYS[:150]]


def test_large_deletes_are_divided_until_the_reserve_is_used_up(formed: ClusterHarness):
    limit(formed, formed.cluster.nodes, 3 << 19)
    formed.execute(write(formed, KEYS[:150], None))
    formed.execute(write(formed, [b"first", *KEYS[150:]], None))
    assert formed.execute(formed.admin_client.database.scan()) == []
    limit(formed, formed.cluster.nodes, 1 << 18)
    assert "reserve for deletes is used up" in refusal(formed, formed.admin_client.database.delete(b"key"))
    formed.cluster.compare_replicas()


def test_disks_without_any_free_block_are_named_too(formed: ClusterHarness):
    formed.put(b"new", b"row")  # The client gets a recent timestamp, which a stalled oracle could not issue.
    limit(formed, followers(formed), 0)
    assert "almost full" in refusal(formed, formed.admin_client.database.put(b"new", b"x"))


def test_an_unfinished_drop_is_completed_on_full_disks(formed: ClusterHarness):
    database = formed.admin_client.database.with_keyspace(SQL_SPACE)
    dropped, kept = table_prefix(16), table_prefix(17) + b"row"
    formed.execute(write(formed, [kept, *[dropped + b"%04d" % number for number in range(600)]], b"row", database))
    limit(formed, formed.cluster.nodes, LOW)

    def drop(transaction):
        transaction.delete(table_key("name"))
        transaction.put(dropped_key(dropped), dropped)
        yield from ()

    formed.execute(database.run(drop))
    removal = DroppedTableCleaner(database)
    formed.execute(removal.resume())
    assert len(formed.execute(database.scan())) == 602, "the session has the first turn"
    formed.execute(removal.resume())
    assert formed.execute(database.scan()) == [(kept, b"row")]
    assert DROP_MARKER_PREFIX == DROPPED_PREFIX


def test_garbage_is_collected_in_small_commands_that_skip_live_keys(formed: ClusterHarness):
    router = formed.admin_client.client.router
    formed.execute(write(formed, [b"b%04d" % number for number in range(3000)], b"row"))
    limit(formed, formed.cluster.nodes, 3 << 19)
    formed.execute(write(formed, [*KEYS[:150], b"b2999", b"first"], None))
    log = formed.leader().store.replicas.by_group[RANGE_ID].raft.log
    before = log.last_index
    assert formed.execute(GcWorker(router, IntentResolver(router)).collect(formed.execute(router.get_timestamps())))
    assert 5 < log.last_index - before < 20
    formed.world.run(5.0)
    for node in formed.cluster.nodes:
        assert not [
            head
            for head in node.disk.rows
            if head.startswith((USER_SPACE + b"a", USER_SPACE + b"b2999", USER_SPACE + b"f"))
        ]


def test_only_the_sql_catalog_may_be_written_along_with_deletes():
    whole = partial(only_deletes, complete=True)
    version, delete = (SQL_SPACE + VERSION_KEY, b"1"), (SQL_SPACE + table_key("name"), None)
    assert whole([version, delete])
    assert not whole([version])
    assert only_deletes([version], complete=False)
    assert not whole([delete, (SQL_SPACE + table_prefix(16), b"row")])
    assert not whole([delete, (USER_SPACE + VERSION_KEY, b"row")])
