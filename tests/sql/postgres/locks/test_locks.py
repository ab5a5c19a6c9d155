"""Row locks, table locks and READ COMMITTED. `postgres-locks` runs read_committed.txt on PostgreSQL too."""

from pathlib import Path

import pytest

from tests.sql.support.interleavings import (
    lock_table,
    read_scripts,
    run_script,
)

FOLDER = Path(__file__).parent


def lose_all_locks(cluster):
    for owner in list(lock_table(cluster).owners.values()):
        lock_table(cluster).remove(owner, 0.0)


@pytest.mark.extended
@pytest.mark.parametrize("script", read_scripts(FOLDER / "read_committed.txt"), ids=lambda each: each.split("\n")[0])
def test_read_committed(connect, script):
    run_script(connect(), script)


@pytest.mark.parametrize("script", read_scripts(FOLDER / "unlike_postgres.txt"), ids=lambda each: each.split("\n")[0])
def test_read_committed_where_postgres_differs(connect, script):
    run_script(connect(), script)


@pytest.mark.parametrize("script", read_scripts(FOLDER / "serializable.txt"), ids=lambda each: each.split("\n")[0])
def test_serializable_without_postgres_defaults(connect, script):
    run_script(connect(postgres_defaults=False), script)


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("lock", ["SELECT v FROM t FOR UPDATE", "LOCK TABLE t"])
@pytest.mark.parametrize(
    ("setting", "seconds"),
    [("", None), ("SET lock_timeout = 0; RESET lock_timeout;", None), ("SET lock_timeout = '3s';", 3.0)],
)
def test_without_postgres_defaults_a_wait_fails_after_the_timeout(connect, cluster, lock, setting, seconds):
    both = connect(postgres_defaults=False)
    both.send("a", f"BEGIN ISOLATION LEVEL READ COMMITTED; {lock}")
    seconds, started = seconds or both.session("b").engine.database.timeout, cluster.world.now
    assert both.send("b", f"{setting} BEGIN; {lock}", seconds + 1) == "55P03"
    assert cluster.world.now - started >= seconds and both.send("a", "SHOW transaction_isolation") == "serializable"
    assert both.send("a", "COMMIT") == "COMMIT"


def test_without_postgres_defaults_a_deadlock_fails_one_member(connect):
    both = connect(postgres_defaults=False)
    for name, key in ("a", 1), ("b", 2), ("a", 2), ("b", 1):
        both.send(name, f"BEGIN; SELECT 7 FROM t WHERE id = {key} FOR UPDATE")
    assert sorted(map(both.outcome, "ab")) == ["40P01", "7"]


def test_without_postgres_defaults_a_lock_timeout_of_zero_is_no_limit(connect):
    both = connect(postgres_defaults=False)
    assert both.send("a", "BEGIN; LOCK t; SELECT setting, source FROM pg_settings WHERE name = 'lock_timeout'") == (
        "0|default"
    )
    assert (
        both.send("b", "SET lock_timeout = 0; BEGIN; LOCK t", both.session("b").engine.database.timeout + 1) == "waits"
    )
    assert (both.send("a", "COMMIT"), both.outcome("b")) == ("COMMIT", "LOCK TABLE")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("UPDATE t SET v = v + 1 WHERE id = 1",) * 2,
        ("SELECT v FROM t WHERE id = 1 FOR UPDATE",) * 2,
        ("LOCK TABLE t",) * 2,
        ("LOCK TABLE t IN SHARE MODE; SELECT count(*) FROM t", "INSERT INTO t VALUES (3, 0)"),
        ("SELECT v FROM t WHERE id = 1 FOR SHARE", "UPDATE t SET v = 0"),
        ("INSERT INTO t VALUES (3, 0, 'x')", "INSERT INTO t VALUES (4, 0, 'x')"),
        ("INSERT INTO child VALUES (1, 1)", "DELETE FROM t WHERE id = 1"),
        ("DELETE FROM t WHERE id = 1", "INSERT INTO child VALUES (1, 1)"),
        ("INSERT INTO ranks VALUES (1, 1)", "INSERT INTO ranks VALUES (2, 1)"),
        ("UPDATE t SET v = 0", "ALTER TABLE t ADD CHECK (v > 0)"),
    ],
)
def test_transaction_that_has_lost_its_lock_to_another_cannot_commit(connect, cluster, first, second):
    both = connect()
    both.send("a", "CREATE TABLE ranks (id int PRIMARY KEY, rank int UNIQUE DEFERRABLE)")
    both.send("a", f"BEGIN; {first}")
    lose_all_locks(cluster)
    assert both.send("b", f"BEGIN; {second}; COMMIT") == "COMMIT"
    assert both.send("a", "COMMIT") == "40001"


def test_serializable_commit_waits_for_a_lock_and_then_validates(connect):
    run_script(
        connect(),
        """-
a: BEGIN; SELECT v FROM t WHERE id = 1 FOR SHARE
b: BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET v = 11 WHERE id = 1
b: COMMIT => waits
b: => waits
a: COMMIT => COMMIT
b: => COMMIT""",
    )


def test_errors_name_the_row(connect):
    both = connect()
    both.send("a", "BEGIN; UPDATE t SET name = 'x' WHERE id = 1")
    both.send("b", "BEGIN; UPDATE t SET v = 0 WHERE id = 2")
    assert both.send("c", "SET lock_timeout = 1; INSERT INTO t VALUES (3, 0, 'x')") == "55P03"
    assert "row (name) = ('x') of table t" in both.errors["c"].message
    both.send("a", "DELETE FROM t WHERE id = 2")
    both.send("b", "DELETE FROM t WHERE id = 1", 5.0)
    assert both.errors["a"].fields["detail"] == (
        "The transaction was waiting for row (id) = (2) of table t. Process 2 waits for process 3. "
        "Process 3 waits for process 2."
    )


def test_sequences_honor_their_cache_across_gateways(connect):
    both = connect()
    both.send("a", "CREATE SEQUENCE one; CREATE SEQUENCE five CACHE 5")
    assert [both.send("ab"[n % 2], "SELECT nextval('one')") for n in range(60)] == [str(n + 1) for n in range(60)]
    assert [both.send(name, "SELECT nextval('five')") for name in "abab"] == ["1", "6", "2", "7"]


@pytest.mark.parametrize(
    "text", ["SELECT v FROM t WHERE id = {} FOR UPDATE", "DELETE FROM t WHERE id = {} RETURNING v"]
)
def test_a_statement_that_is_planned_again_after_a_wait_does_not_wait_for_itself(connect, text):
    connections = connect()
    assert connections.send("b", text.format(2)) == "20"
    assert connections.send("a", "BEGIN; CREATE TABLE other (n int); UPDATE t SET v = 11 WHERE id = 1") == "UPDATE 1"
    assert connections.send("b", text.format(1)) == "waits"
    assert connections.send("a", "COMMIT") == "COMMIT"
    assert connections.outcome("b", 0.1) == "11"


def test_a_schema_change_that_has_waited_for_a_rewrite_does_not_hold_up_its_commit(connect):
    connections = connect()
    assert connections.send("a", "BEGIN; ALTER TABLE t ALTER v TYPE text") == "ALTER TABLE"
    assert connections.send("b", "BEGIN; ALTER TABLE t ADD CHECK (id > 0)") == "waits"
    assert connections.send("a", "COMMIT") == "COMMIT"
    assert connections.outcome("b") == "ALTER TABLE"
    assert connections.send("a", "DELETE FROM t") == "waits"
    assert connections.send("b", "COMMIT") == "COMMIT"
    assert connections.outcome("a") == "DELETE 2"


def test_reads_under_a_lost_table_lock_are_validated(connect, cluster):
    both = connect()
    both.send("a", "BEGIN; LOCK TABLE t IN SHARE MODE; SELECT sum(v) FROM t; INSERT INTO child VALUES (1, NULL)")
    lose_all_locks(cluster)
    assert both.send("b", "UPDATE t SET v = 0 WHERE id = 1") == "UPDATE 1"
    assert both.send("a", "COMMIT") == "40001"


QUEUE = """
INSERT INTO t SELECT n, 0 FROM generate_series(3, 100) n;
INSERT INTO child SELECT n, 1 FROM generate_series(1, 100) n;
CREATE FUNCTION take(last int) RETURNS text LANGUAGE plpgsql AS $f$
DECLARE job record; taken int[] := '{{}}';
BEGIN
    FOR job IN {} LOOP
        taken := taken || job.id;
        PERFORM pg_advisory_xact_lock_shared(job.id);
        EXIT WHEN cardinality(taken) = last;
    END LOOP;
    RETURN taken[1] || '-' || taken[cardinality(taken)] || '/' || cardinality(taken);
END $f$
"""


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    "query",
    [
        "SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED",
        "EXECUTE 'SELECT id FROM t ORDER BY -id DESC FOR UPDATE SKIP LOCKED'",
        "SELECT c.id FROM child c JOIN t ON t.id = c.parent ORDER BY c.id FOR UPDATE OF c SKIP LOCKED",
    ],
)
@pytest.mark.parametrize("postgres_defaults", [True, False])
def test_loop_locks_a_queue_in_portions(connect, query, postgres_defaults):
    workers = connect(postgres_defaults)
    assert workers.send("a", QUEUE.format(query), 10.0) == "CREATE FUNCTION"
    assert workers.send("a", "BEGIN; SELECT take(1)", 10.0) == "1-1/1"
    assert workers.send("b", "BEGIN; SELECT take(11)", 10.0) == "11-21/11"
    assert workers.send("c", "BEGIN; SELECT take(100)", 10.0) == "41-100/60"


def test_loop_locks_in_portions_in_the_order_of_a_nullable_indexed_column(connect):
    workers = connect()
    queue = QUEUE.format("SELECT id FROM t ORDER BY v, id FOR UPDATE SKIP LOCKED")
    assert workers.send("a", f"CREATE INDEX ON t (v); UPDATE t SET v = 0; {queue}", 10.0) == "CREATE FUNCTION"
    assert workers.send("a", "BEGIN; SELECT take(1)", 10.0) == "1-1/1"
    assert workers.send("b", "BEGIN; SELECT take(1)", 10.0) == "11-11/1"


def test_loop_sees_the_changes_to_rows_that_it_has_not_locked_yet(connect):
    both = connect()
    queue = QUEUE.format("SELECT id FROM t WHERE v >= 0 ORDER BY id FOR UPDATE SKIP LOCKED")
    assert both.send("a", queue, 10.0) == "CREATE FUNCTION"
    both.send("b", "BEGIN; SELECT pg_advisory_xact_lock(5)")
    assert both.send("a", "SELECT take(100)") == "waits"
    assert both.send("b", "UPDATE t SET v = 60 - id WHERE id > 10; COMMIT", 10.0) == "COMMIT"
    assert both.outcome("a") == "1-60/60"
