"""Full disks that leave no quorum: writes fail at once, and deletes, garbage collection and restarts go on."""

from functools import partial

import pytest

from argosy.testing.disk import ROOM_BYTES
from node.config import SPACE_BYTES_MIN
from ranges.keys import SQL, USER
from ranges.placement.messages import SplitRange
from sql_lite_frontend.keys import DROPPED_PREFIX, VERSION_KEY, dropped_key, table_key, table_prefix
from tests.simulator.formed import RANGE, Formed
from txn.collection import Collection
from txn.dropped import MARKERS, DroppedRows
from txn.errors import Unavailable
from txn.reclaiming import only_deletes
from txn.settling import Settling

LOW = SPACE_BYTES_MIN - 1
KEYS = [b"%c%03d" % (letter, number) for letter in b"az" for number in range(150)]


@pytest.fixture
def formed() -> Formed:
    """A cluster whose keys lie in two ranges."""
    formed = Formed()
    formed.do(formed.orders.insist(SplitRange(USER + b"m")))
    formed.do(write(formed, KEYS, b"row"))
    formed.world.run(3.0)
    return formed


def write(formed: Formed, keys, value, database=None):
    def body(transaction):
        for key in keys:
            transaction.delete(key) if value is None else transaction.put(key, value)
        yield from ()

    return (database or formed.operator.database).run(body)


def refusal(formed: Formed, flow) -> str:
    """Return the error of a write that must fail without waiting for its deadline."""

    def attempt():
        with pytest.raises(Unavailable) as raised:
            yield from flow
        return str(raised.value)

    begun = formed.world.now
    message = formed.do(attempt())
    assert formed.world.now - begun < 0.5
    return message


def limit(formed: Formed, nodes, room: int) -> None:
    for node in nodes:
        node.disk.room = room
    formed.world.run(3.0)


def followers(formed: Formed):
    return [node for node in formed.cluster.nodes if node is not formed.leader()]


@pytest.mark.parametrize("situation", ["all full", "followers full", "one full and one dead", "restarted"])
def test_writes_fail_at_once_and_deletes_succeed(formed: Formed, situation: str):
    database = formed.operator.database
    full = formed.cluster.nodes if situation in ("all full", "restarted") else followers(formed)
    if situation == "one full and one dead":
        full.pop().crash()
    limit(formed, full, LOW)
    if situation == "restarted":
        for node in full:
            node.crash(silent=True)
            node.restart()
        formed.world.run(5.0)
    assert formed.do(database.get_many([b"a000", b"z000"])) == [b"row", b"row"]
    for flow in (database.put(b"new", b"x"), write(formed, [b"a", b"b"], b"x"), write(formed, [b"a", b"z"], b"x")):
        assert f"the disk of {full[0].address} is almost full" in refusal(formed, flow)
    formed.do(database.delete(b"first"))
    formed.do(write(formed, KEYS[:2], None))
    formed.do(write(formed, KEYS[2:-1], None))
    assert formed.do(database.scan()) == [(KEYS[-1], b"row")]
    limit(formed, full, ROOM_BYTES)
    formed.put(b"new", b"row")
    formed.cluster.compare()


def test_one_full_follower_does_not_stop_writes(formed: Formed):
    limit(formed, followers(formed)[:1], LOW)
    formed.do(write(formed, KEYS, b"other"))
    assert formed.get(KEYS[0]) == b"other"


def test_a_refused_transaction_takes_back_its_deletes(formed: Formed):
    def body(transaction):
        transaction.delete(KEYS[0])
        transaction.put(KEYS[-1], b"other")
        yield from ()

    limit(formed, formed.cluster.nodes, LOW)
    assert "nothing was written" in refusal(formed, formed.operator.database.run(body))
    assert formed.do(formed.operator.database.scan(b"a", b"b")) == [(key, b"row") for key in KEYS[:150]]


def test_large_deletes_are_divided_until_the_reserve_is_used_up(formed: Formed):
    limit(formed, formed.cluster.nodes, 3 << 19)
    formed.do(write(formed, KEYS[:150], None))
    formed.do(write(formed, [b"first", *KEYS[150:]], None))
    assert formed.do(formed.operator.database.scan()) == []
    limit(formed, formed.cluster.nodes, 1 << 18)
    assert "reserve for deletes is used up" in refusal(formed, formed.operator.database.delete(b"key"))
    formed.cluster.compare()


def test_disks_without_any_free_block_are_named_too(formed: Formed):
    formed.put(b"new", b"row")  # The client gets a recent timestamp, which a stalled oracle could not issue.
    limit(formed, followers(formed), 0)
    assert "almost full" in refusal(formed, formed.operator.database.put(b"new", b"x"))


def test_an_unfinished_drop_is_completed_on_full_disks(formed: Formed):
    database = formed.operator.database.within(SQL)
    dropped, kept = table_prefix(16), table_prefix(17) + b"row"
    formed.do(write(formed, [kept, *[dropped + b"%04d" % number for number in range(600)]], b"row", database))
    limit(formed, formed.cluster.nodes, LOW)

    def drop(transaction):
        transaction.delete(table_key("name"))
        transaction.put(dropped_key(dropped), dropped)
        yield from ()

    formed.do(database.run(drop))
    removal = DroppedRows(database)
    formed.do(removal.resume())
    assert len(formed.do(database.scan())) == 602, "the session has the first turn"
    formed.do(removal.resume())
    assert formed.do(database.scan()) == [(kept, b"row")]
    assert MARKERS == DROPPED_PREFIX


def test_garbage_is_collected_in_small_commands_that_skip_live_keys(formed: Formed):
    router = formed.operator.client.router
    formed.do(write(formed, [b"b%04d" % number for number in range(3000)], b"row"))
    limit(formed, formed.cluster.nodes, 3 << 19)
    formed.do(write(formed, [*KEYS[:150], b"b2999", b"first"], None))
    log = formed.leader().host.replicas.groups[RANGE].raft.log
    before = log.last_index
    assert formed.do(Collection(router, Settling(router)).collect(formed.do(router.ticks())))
    assert 5 < log.last_index - before < 20
    formed.world.run(5.0)
    for node in formed.cluster.nodes:
        assert not [head for head in node.disk.rows if head.startswith((USER + b"a", USER + b"b2999", USER + b"f"))]


def test_only_the_sql_catalog_may_be_written_along_with_deletes():
    whole = partial(only_deletes, complete=True)
    version, delete = (SQL + VERSION_KEY, b"1"), (SQL + table_key("name"), None)
    assert whole([version, delete])
    assert not whole([version])
    assert only_deletes([version], complete=False)
    assert not whole([delete, (SQL + table_prefix(16), b"row")])
    assert not whole([delete, (USER + VERSION_KEY, b"row")])
