"""The schema changes that abort no open writer."""

import pytest

from argosy.txn.client.commit.run import CommitLoop
from argosy.txn.protocol.errors import Aborted
from tests.sql.support.interleavings import run_script
from tests.sql.support.postgres_client import simple_query

LEVELS = ("READ COMMITTED", "REPEATABLE READ")
pytestmark = pytest.mark.parametrize("level", LEVELS)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "build",
    [
        "CREATE INDEX CONCURRENTLY ON t (v)",
        "CREATE UNIQUE INDEX ON t (v)",
        "BEGIN; CREATE INDEX ON t (v); COMMIT",
        "BEGIN ISOLATION LEVEL SERIALIZABLE; CREATE INDEX ON t (v); COMMIT",
        "REINDEX TABLE t",
    ],
)
def test_an_index_waits_for_open_writers(connect, level, build):
    script = f"""-
a: BEGIN ISOLATION LEVEL {level}; INSERT INTO t VALUES (3, 30)
b: {build} => waits
a: UPDATE t SET v = 11 WHERE id = 1
a: COMMIT => COMMIT
b:
b: SELECT id FROM t WHERE v IN (10, 11, 30) ORDER BY v => 1;3"""
    run_script(connect(), script)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("is_large", [False, True])
def test_new_writers_pass_a_build_that_waits_for_long(connect, cluster, level, is_large):
    both = connect()
    engine = both.session("b")._engine
    engine.load_limits = engine.load_limits._replace(online_index_rows=-1 if is_large else 100)
    both.send("a", f"BEGIN ISOLATION LEVEL {level}; INSERT INTO t VALUES (3, 30)")
    both.send("c", "SET lock_timeout = 600")
    assert both.send("c", "CREATE INDEX ON t (v)", 1.0) == "55P03"
    assert both.send("b", "CREATE INDEX CONCURRENTLY ON t (v)", 0.1) == "waits"
    assert both.send("c", f"BEGIN ISOLATION LEVEL {level}; INSERT INTO t VALUES (4, 40)") == "INSERT 0 1"
    assert both.outcome("b", 1.5 * engine.database.timeout) == "waits"
    assert [both.send(name, "COMMIT") for name in "ac"] == ["COMMIT"] * 2
    assert both.outcome("b") == "CREATE INDEX"
    assert both.send("b", "SELECT id FROM t WHERE v > 20 ORDER BY v") == "3;4"


def test_a_reader_of_the_table_can_write_after_a_build(connect, level):
    script = f"""-
a: BEGIN ISOLATION LEVEL {level}; SELECT v FROM t WHERE id = 1
c: BEGIN ISOLATION LEVEL {level}; INSERT INTO child SELECT v FROM t WHERE id = 2
b: CREATE INDEX ON t (v) => CREATE INDEX
a: UPDATE t SET v = 11 WHERE id = 1
a: COMMIT => COMMIT
b: TABLE child => no rows
c: COMMIT => COMMIT
b: SELECT id, v FROM t WHERE v < 20 => 1|11"""
    run_script(connect(), script)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("nested", ["", "INSERT INTO child VALUES (1);"])
def test_a_statement_that_began_before_a_build_maintains_the_index(connect, level, nested):
    """The WITH query runs before the write locks its table."""
    script = f"""-
c: CREATE TABLE gate (n int); CREATE FUNCTION slow() RETURNS int LANGUAGE sql AS 'LOCK gate; {nested} SELECT 30'
c: CREATE TABLE source (n int)
c: BEGIN; LOCK gate
a: BEGIN ISOLATION LEVEL {level}; SELECT count(*) FROM t
a: WITH s AS (INSERT INTO source VALUES (slow()) RETURNING n) INSERT INTO t SELECT 3, n FROM s => waits
b: CREATE INDEX ON t (v) => CREATE INDEX
c: ROLLBACK
a: => INSERT 0 1
a: COMMIT => COMMIT
b: SELECT id FROM t WHERE v = 30 => 3"""
    run_script(connect(), script)


@pytest.mark.sampled(every=10)
@pytest.mark.extended
@pytest.mark.parametrize(
    ("build", "outcome"),
    [
        ("INDEX ON t (v)", "CREATE INDEX"),
        ("UNIQUE INDEX ON t (v)", "CREATE INDEX"),
        ("INDEX ON t ((v / (id - 40)))", "22012"),
    ],
)
def test_steady_writers_all_commit_during_a_backfill(connect, cluster, monkeypatch, level, build, outcome):
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 4)
    both = connect()
    both.send("b", "DELETE FROM t; INSERT INTO t SELECT n, n FROM generate_series(1, 40) n")
    commits = []
    ended = []

    def write(first):
        session = both.session(f"writer {first}")
        while not ended:
            key = first + 3 * (len(commits) % 13)
            update = f"UPDATE t SET v = v + 100 WHERE id = {key}"
            for each in (f"BEGIN ISOLATION LEVEL {level}; SELECT v FROM t WHERE id = {key}", update, "COMMIT"):
                yield from simple_query(session, each)
            commits.append(key)

    for first in (1, 2, 3):
        cluster.start(write(first), lambda _, error: ended.append(error))
    assert cluster.advance(10.0, lambda: len(commits) > 3)
    built = both.send("b", f"CREATE {build}", 10.0)
    ended.append(None)
    assert cluster.advance(10.0, lambda: len(ended) == 4)
    assert (built, ended) == (outcome, [None] * 4)
    assert both.send("b", "SELECT count(*), sum(v / 100) FROM t WHERE v > 0") == f"40|{len(commits)}"


def test_a_backfill_waits_for_a_writer_of_a_unique_entry(connect, cluster, monkeypatch, level):
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 1)
    both = connect()
    with monkeypatch.context() as patch:
        patch.setattr("argosy.sql.session.transactions.commit.run_backfill", lambda *_: iter(()))
        both.send("b", "CREATE UNIQUE INDEX by_v ON t (v)")
    both.send("a", f"BEGIN ISOLATION LEVEL {level}; UPDATE t SET v = 21 WHERE id = 2")
    assert both.send("b", "CREATE UNIQUE INDEX by_v ON t (v)", 2 * cluster.core.timeout) == "waits"
    assert both.send("a", "COMMIT") == "COMMIT"
    assert both.outcome("b") == "CREATE INDEX"
    assert both.send("b", "SELECT v FROM t WHERE v > 0 ORDER BY v") == "10;21"


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE t VALIDATE CONSTRAINT positive; ALTER TABLE t VALIDATE CONSTRAINT known",
        "ALTER TYPE size ADD VALUE 'tiny' BEFORE 'small'",
        "COMMENT ON TABLE t IS 'a'; COMMENT ON COLUMN t.v IS 'b'; COMMENT ON INDEX t_name_key IS 'c'",
    ],
)
def test_a_compatible_change_and_writers_ignore_each_other(connect, level, change):
    script = f"""-
b: CREATE TYPE size AS ENUM ('small'); ALTER TABLE t ADD size size, ADD up int DEFAULT 2
b: ALTER TABLE t ADD CONSTRAINT positive CHECK (v > 0) NOT VALID
b: ALTER TABLE t ADD CONSTRAINT known FOREIGN KEY (up) REFERENCES t NOT VALID
a: BEGIN ISOLATION LEVEL {level}; UPDATE t SET size = 'small'::size WHERE id = 1
b: BEGIN ISOLATION LEVEL {level}; {change}
c: UPDATE t SET v = 21 WHERE id = 2 => UPDATE 1
b: COMMIT => COMMIT
b: SELECT sum(v) FROM t => 31
a: UPDATE t SET v = 11 WHERE id = 1
a: COMMIT => COMMIT"""
    run_script(connect(), script)


def test_a_writer_repeats_a_commit_that_was_aborted_without_a_key(connect, monkeypatch, level):
    def abort_once(*_):
        monkeypatch.undo()
        raise Aborted("the coordinator gave way")

    both = connect()
    both.send("a", f"BEGIN ISOLATION LEVEL {level}; UPDATE t SET v = v + 1")
    monkeypatch.setattr(CommitLoop, "_new_sender", abort_once)
    assert both.send("a", "COMMIT") == "COMMIT"
    assert both.send("b", "SELECT sum(v) FROM t") == "32"
