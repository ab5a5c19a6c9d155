"""Bulk writes, and transactions without room for their locks (rules N10, N15 and B8)."""

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.sql.executor.query import row_locks
from argosy.sql.executor.writes.statement import WritePlan
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.contention.room import LockLimits
from tests.sql.support.interleavings import lock_service, lock_table, run_script
from tests.sql.support.postgres_client import simple_query

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
FILL = "INSERT INTO t SELECT n, 0 FROM generate_series(3, 60) n"
in_small_batches = pytest.mark.parametrize("batch_size", [3], indirect=True)


def test_a_bulk_write_takes_no_lock_for_each_row(connect, cluster):
    both = connect()
    assert both.send("a", "BEGIN; INSERT INTO t SELECT 2 * n FROM generate_series(2, 2049) n", 10.0) == "INSERT 0 2048"
    assert not lock_table(cluster).queues and lock_table(cluster).weight < 100
    cluster.advance(8.0, lambda: False)  # The locks would expire without their renewals.
    run_script(
        both,
        """-
b: SELECT count(*) FROM pg_locks => 2048
b: INSERT INTO t VALUES (101) => INSERT 0 1
b: INSERT INTO t VALUES (100) => waits
c: BEGIN; LOCK TABLE t NOWAIT => 55P03
a: COMMIT => COMMIT
b: => 23505""",
    )


@pytest.mark.sampled(every=5)
@pytest.mark.extended
@in_small_batches
@pytest.mark.parametrize("room", [0, 1_000])
@pytest.mark.parametrize("level", LEVELS)
def test_loads_of_interleaved_keys_neither_wait_nor_conflict(limited, batch_size, level, room):
    run_script(
        limited(room=room),
        f"""-
a: BEGIN ISOLATION LEVEL {level}; INSERT INTO t SELECT n, 0, n FROM generate_series(3, 99, 2) n
b: BEGIN ISOLATION LEVEL {level}; INSERT INTO child SELECT n, 1 FROM generate_series(4, 100, 2) n
a: INSERT INTO child SELECT n, 1 FROM generate_series(3, 99, 2) n
b: INSERT INTO t SELECT n, 0, n FROM generate_series(4, 100, 2) n ON CONFLICT DO NOTHING
a: COMMIT => COMMIT
b: COMMIT => COMMIT
c: SELECT count(*) FROM t JOIN child USING (id) => 98""",
    )


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("keys", [1, 1_000], ids=["logged", "recorded"])
@pytest.mark.parametrize("level", LEVELS[::2])
@pytest.mark.parametrize(
    ("first", "second"),
    [
        (FILL, "INSERT INTO t VALUES (30, 0)"),
        ("UPDATE t SET v = v + 1", "UPDATE t SET v = 0 WHERE id = 1"),
        ("INSERT INTO child VALUES (1, 1), (2, 2)", "DELETE FROM t WHERE id = 1"),
        ("DELETE FROM t", "INSERT INTO child VALUES (1, 1)"),
    ],
)
def test_without_room_the_commit_finds_a_conflict(limited, keys, level, first, second):
    run_script(
        limited(keys, room=0),
        f"""-
a: BEGIN ISOLATION LEVEL {level}; {first}
b: {second}
a: UPDATE t SET v = v + 1 WHERE id = 1
a: COMMIT => 40001""",
    )


@pytest.mark.parametrize("keys", [1, 1_000], ids=["logged", "recorded"])
def test_without_room_an_explicit_lock_fails_and_a_write_still_waits(limited, cluster, keys):
    both = limited(keys)
    both.send("a", "INSERT INTO t VALUES (3, 0)", 10.0)
    both.send("a", "BEGIN; UPDATE t SET v = 1 WHERE id = 3")
    lock_service(cluster).limits = LockLimits(room=0)
    run_script(
        both,
        """-
b: SELECT v FROM t WHERE id = 1 FOR UPDATE => 53200
b: SELECT v FROM t WHERE id = 1 FOR UPDATE => 53200
b: SELECT v FROM t WHERE id < 3 FOR KEY SHARE NOWAIT => 53200
b: SELECT v FROM t FOR UPDATE SKIP LOCKED => 53200
b: SELECT v FROM t FOR UPDATE NOWAIT => 55P03
c: BEGIN; LOCK TABLE child => 53200
c: ROLLBACK; BEGIN; UPDATE t SET v = 0 WHERE id = 1; SELECT v FROM t WHERE id = 1 FOR SHARE => 53200
b: UPDATE t SET v = v + 1 RETURNING v => waits
a: COMMIT
b: => 11;21;2
b: BEGIN; CREATE INDEX ON t (v); DROP TABLE child; COMMIT => COMMIT""",
    )
    assert "240 MB that a node has" in both.errors["c"].message


def test_a_rollback_to_a_savepoint_keeps_the_earlier_modes_of_a_page(limited):
    run_script(
        limited(),
        f"""-
a: {FILL}
a: BEGIN; SELECT id FROM t WHERE id = 40 FOR UPDATE; SELECT id FROM t WHERE id <= 20 FOR SHARE
a: SAVEPOINT s; DELETE FROM t WHERE id > 10
b: UPDATE t SET v = 1 WHERE id = 30 => waits
a: ROLLBACK TO s
b: => UPDATE 1
b: SELECT count(*) FROM (SELECT id FROM t FOR SHARE SKIP LOCKED) free => 59
b: SELECT count(*) FROM (SELECT id FROM t FOR UPDATE SKIP LOCKED) free => 39
a: COMMIT => COMMIT""",
    )


def test_of_two_holders_of_a_page_only_one_commits(limited, cluster):
    both = limited(keys=1)
    both.send("a", "BEGIN; SELECT id FROM t FOR UPDATE")
    lock_table(cluster).expire(lock_table(cluster).owners.values(), 0.0)
    run_script(both, "-\nb: BEGIN; SELECT id FROM t FOR UPDATE; COMMIT => COMMIT\na: COMMIT => 40001")


@in_small_batches
def test_a_large_update_starts_again_once_for_all_changed_rows(limited, batch_size, monkeypatch):
    both = limited()
    run_script(
        both,
        f"""-
a: {FILL}
b: BEGIN; UPDATE t SET v = 100 WHERE id = 20
c: BEGIN; UPDATE t SET v = 100 WHERE id = 40
a: UPDATE t SET v = v + 1 => waits""",
    )
    runs, execute = [], WritePlan.execute
    monkeypatch.setattr(WritePlan, "execute", lambda *arguments: runs.append(1) or execute(*arguments))
    run_script(both, "-\nb: COMMIT\na: => waits\nc: COMMIT\na: => UPDATE 60\na: SELECT sum(v) FROM t => 290")
    assert len(runs) == 1


@pytest.mark.sampled(every=2)
@in_small_batches
@pytest.mark.parametrize("text", ["UPDATE t SET v = v + 1", "SELECT id FROM t FOR UPDATE"])
def test_a_third_run_keeps_writers_out_only_until_it_ends(limited, cluster, batch_size, monkeypatch, text):
    monkeypatch.setattr(row_locks, "LARGE_QUERY_ROWS", 6)
    table, prefix_counts = lock_table(cluster), set()
    grant = table.grant_packed
    monkeypatch.setattr(table, "grant_packed", lambda *each: prefix_counts.add(len(table.prefixes)) or grant(*each))
    run_script(
        limited(),
        f"""-
a: {FILL}
b: BEGIN; UPDATE t SET v = 100 WHERE id = 20
a: BEGIN; {text} => waits
c: INSERT INTO t VALUES (70, 0)
c: BEGIN; UPDATE t SET v = 100 WHERE id = 70
b: COMMIT
a: => waits
c: COMMIT
a:
b: INSERT INTO t VALUES (71, 0) => INSERT 0 1
b: SELECT id FROM t FOR UPDATE SKIP LOCKED => 71
a: COMMIT => COMMIT""",
    )
    assert 1 in prefix_counts


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("delay", [0.0, 1.5], ids=["at once", "after the first has the table"])
@pytest.mark.parametrize("level", LEVELS)
def test_two_copies_into_an_empty_table_both_commit(limited, cluster, level, delay):
    both = limited()

    def load(name, first, delay):
        session = both.session(name)
        session._engine.load_limits = LoadLimits(delete_keys=4)
        yield Sleep(delay)
        yield from simple_query(session, f"BEGIN ISOLATION LEVEL {level}")
        portal = session.open(session.parse("COPY child FROM STDIN")[0])
        yield from session.execute(portal, 0, True)
        yield Sleep(1.0)
        yield from session.copy_data(portal, b"".join(b"%d\t1\n" % n for n in range(first, 40, 2)))
        yield Sleep(2.0)
        yield from session.copy_done(portal)
        yield from simple_query(session, "COMMIT")

    def load_both():
        yield from Gather((load("a", 0, 0.0), load("b", 1, delay)))

    cluster.run(load_both())
    assert both.send("c", "SELECT count(*) FROM child", 10.0) == "40"


def test_a_statement_sees_a_change_in_a_page_that_it_locks_without_a_wait(limited):
    run_script(
        limited(keys=1),
        f"""-
a: {FILL}
b: SELECT pg_advisory_lock(1)
a: BEGIN; UPDATE t SET v = v + 1 WHERE pg_advisory_xact_lock(id / 30)::text = '' => waits
c: UPDATE t SET v = 100 WHERE id = 30 => UPDATE 1
b: SELECT pg_advisory_unlock(1)
a: => UPDATE 60
a: COMMIT => COMMIT
c: SELECT v FROM t WHERE id = 30 => 101""",
    )
