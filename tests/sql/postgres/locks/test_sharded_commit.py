"""The commit with locks across ranges, and its end (rules C9 and X7). Each row has a range of its own."""

import pytest

from argosy.node.base.coroutine import Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import CATALOG_END
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.storage.key_encoding import COUNTERS_PREFIX, prefix_end
from argosy.txn.coordinator.ending import HOLD_SECONDS, TxnEnder
from argosy.txn.sequences.model import Position
from tests.sql.support.interleavings import lock_table, run_script, traced

BOTH_ROWS = "UPDATE t SET v = v + 1"
ADD_CHILD = "INSERT INTO child VALUES (5, 1)"


@pytest.fixture
def both(connect, cluster):
    connections = connect()
    for key, _ in cluster.run(cluster.core.with_keyspace(SQL_SPACE).scan(CATALOG_END)):
        while cluster.run(cluster.core.router.call_pd(AdminSplit(SQL_SPACE + key), 10.0)) != Done():
            cluster.advance(0.2)
    cluster.advance(2 * HOLD_SECONDS)  # The catalog version gets no pin while it has the setup's intent (rule R5).
    for text in 2 * ("UPDATE t SET v = v", ADD_CHILD, "DELETE FROM child"):
        connections.send("a", text, 10.0)
    return connections


def test_commit_takes_a_timestamp_and_one_request(both, cluster):
    both.send("a", f"BEGIN; {BOTH_ROWS}")
    assert traced(both, "COMMIT") == ("COMMIT", ["GetTimestamps", "LockedCommitRequest"])
    assert not lock_table(cluster).queues and both.send("b", "SELECT sum(v) FROM t") == "32"


def test_single_statement_needs_no_further_timestamp(both):
    # Earlier tests on this cluster decide when the catalog's pin is due for renewal.
    requests = [each for each in traced(both, ADD_CHILD)[1] if each != "PinKey"]
    assert requests[-2:] == ["LockKeys", "LockedCommitRequest"]


@pytest.mark.parametrize(
    ("text", "rival", "outcome"),
    [
        (BOTH_ROWS, "UPDATE t SET v = 0 WHERE id = 2", "40001"),
        (ADD_CHILD, "DELETE FROM t WHERE id = 1", "40001"),
        (ADD_CHILD, "UPDATE t SET v = 0 WHERE id = 1", "COMMIT"),
    ],
)
def test_commit_checks_the_keys_of_lost_locks(both, cluster, text, rival, outcome):
    both.send("a", f"BEGIN; {text}")
    for owner in list(lock_table(cluster).owners.values()):
        lock_table(cluster).remove(owner, 0.0)
    assert both.send("b", rival).endswith(" 1")
    assert both.send("a", "COMMIT") == outcome


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("text", [BOTH_ROWS, ADD_CHILD])
@pytest.mark.parametrize(
    ("follower", "outcome"),
    [
        ("SELECT id FROM t WHERE id = 1 FOR UPDATE NOWAIT", "1"),
        ("SELECT id FROM t FOR UPDATE SKIP LOCKED", "1;2"),
        ("BEGIN; LOCK TABLE t NOWAIT; COMMIT", "COMMIT"),
    ],
)
def test_locks_count_as_free_after_the_commit_although_their_release_is_late(
    both, monkeypatch, text, follower, outcome
):
    announce = TxnEnder.announce

    def announce_late(ender, *args, **options):
        def wait_and_announce():
            yield Sleep(0.1)
            announce(ender, *args, **options)

        ender._store.start_task(wait_and_announce())

    with monkeypatch.context() as patched:
        patched.setattr(TxnEnder, "announce", announce_late)
        both.send("a", text)
    assert both.send("b", follower) == outcome


def test_single_statement_commits_after_what_its_trigger_has_read(both):
    body = "BEGIN PERFORM pg_sleep(NEW.v); NEW.v := (SELECT count(*) FROM child); RETURN NEW; END"
    script = f"""A snapshot without the cause does not have the effect
a: CREATE FUNCTION late() RETURNS trigger LANGUAGE plpgsql AS '{body}'
a: CREATE TRIGGER late BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION late()
a: SELECT pg_sleep(1)
a: UPDATE t SET v = 0
a: UPDATE t SET v = 2 * (id - 1) => waits
c: BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM child => 0
b: INSERT INTO child VALUES (5, NULL)
a: => UPDATE 2
c: SELECT v FROM t => 0;0
b: SELECT v FROM t => 0;1"""
    run_script(both, script)


def test_sequence_shows_a_position_that_is_still_an_intent(both, cluster):
    def move(transaction):
        ((key, _),) = yield from transaction.scan(COUNTERS_PREFIX, prefix_end(COUNTERS_PREFIX))
        ((row_key, row),) = yield from transaction.scan(CATALOG_END, limit=1)
        transaction.write_many({key: Position(0, 50, True).encode(), row_key: row})

    both.send("a", "CREATE SEQUENCE s; SELECT setval('s', 7)")
    cluster.run(cluster.core.with_keyspace(SQL_SPACE).run(move))
    assert both.send("a", "SELECT last_value FROM s") == "50"


def test_session_waits_for_its_own_locks_if_their_release_is_lost(both, monkeypatch):
    with monkeypatch.context() as patched:
        patched.setattr(TxnEnder, "announce", lambda *_, **__: None)
        both.send("a", BOTH_ROWS)
    assert both.send("a", BOTH_ROWS, 10.0) == "UPDATE 2"
