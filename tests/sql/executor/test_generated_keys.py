"""Generated keys and foreign keys across transactions, engines and connections."""

from contextlib import closing

import pytest

from argosy import dbapi
from argosy.sql.base.limits import COLUMNS_MAX, PARAMETERS_MAX, TOKENS_MAX
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage import counters
from tests.sql.support.sync_session import SyncSession, expect_error

KEYS = ["id SERIAL PRIMARY KEY", "id INTEGER PRIMARY KEY", "id INTEGER PRIMARY KEY AUTOINCREMENT"]


def other_engine(run):
    """Return a session that shares no reserved values with `run`, like one of another process."""
    return SyncSession(SqlEngine(run.engine.database.router), run._run)


@pytest.fixture
def large_blocks(monkeypatch):
    monkeypatch.setattr(counters, "EXACT_RESERVATIONS", 0)


@pytest.mark.parametrize("key", [*KEYS, "id INTEGER"])
def test_overlapping_inserts_do_not_conflict(run, key):
    run(f"CREATE TABLE t ({key}, n INTEGER)")
    sessions = [run, run.new_session(), other_engine(run)]
    for statement in ("BEGIN", "INSERT INTO t (n) VALUES (1), (2)", "INSERT INTO t (n) VALUES (3)", "COMMIT"):
        for each in sessions:
            each(statement)
    assert run("SELECT count(*) FROM t") == [(9,)]


@pytest.mark.parametrize("key", KEYS)
def test_keys_continue_without_a_gap_after_reopening(tmp_path, key, large_blocks):
    for expected in ([1, 2], [3, 4]):
        with closing(dbapi.connect(tmp_path / "node", autocommit=True)) as connection:
            connection.execute(f"CREATE TABLE IF NOT EXISTS t ({key})")
            assert [connection.execute("INSERT INTO t DEFAULT VALUES").lastrowid for _ in expected] == expected


def test_table_that_was_rolled_back_leaves_no_gap_in_the_next(run):
    for end in ("ROLLBACK", "COMMIT"):
        run("BEGIN")
        run("CREATE TABLE t (id INTEGER PRIMARY KEY, n SERIAL)")
        assert run("INSERT INTO t DEFAULT VALUES RETURNING *") == [(1, 1)]
        run(end)
    assert run("INSERT INTO t DEFAULT VALUES RETURNING *") == [(2, 2)]


def test_reserved_keys_skip_those_that_another_engine_gave_explicitly(run, large_blocks):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    other, insert = other_engine(run), "INSERT INTO t DEFAULT VALUES RETURNING id"
    assert run(insert) == [(1,)]
    assert other(insert) == [(2 + counters.SPARE_VALUES_MIN,)]
    other("INSERT INTO t VALUES (2), (3)")
    assert run(insert) == [(4,)]
    other("INSERT INTO t VALUES (500)")
    assert run(insert) == [(501,)]


def test_setval_invalidates_the_block_of_another_engine(run, large_blocks):
    run("CREATE TABLE t (id SERIAL)")
    assert run("SELECT nextval('t_id_seq')") == [(1,)]
    other_engine(run)("SELECT setval('t_id_seq', 70)")
    assert run("SELECT nextval('t_id_seq')") == [(71,)]


def test_values_that_a_statement_draws_ahead_are_not_skipped(run):
    run("CREATE TABLE t (id SERIAL, n INTEGER)")
    run.execute_many("INSERT INTO t VALUES (nextval('t_id_seq'), ?)", [(each,) for each in range(1, 101)])
    run.execute_many("INSERT INTO t (n) VALUES (?)", [(each,) for each in range(101, 201)])
    assert run("SELECT count(*) FROM t WHERE id = n") == [(200,)]


def test_executemany_mixes_given_and_omitted_keys(run):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    run.execute_many("INSERT INTO t VALUES (?)", [(None if each % 2 else each + 1,) for each in range(40)])
    assert run("SELECT count(*), min(id), max(id) FROM t") == [(40, 1, 40)]
    run("CREATE TABLE u (id INTEGER PRIMARY KEY)")
    run("INSERT INTO u VALUES " + ", ".join("(NULL)" if each % 2 else f"({each + 1})" for each in range(40)))
    assert run("SELECT count(*), min(id), max(id) FROM u") == [(40, 1, 59)]


@pytest.mark.parametrize("indexed", [False, True])
@pytest.mark.parametrize("parent_first", [False, True])
def test_new_child_conflicts_with_the_removal_of_its_parent(run, indexed, parent_first):
    run("CREATE TABLE p (id INTEGER PRIMARY KEY)")
    run(f"CREATE TABLE c (p INTEGER {'UNIQUE' if indexed else ''} REFERENCES p ON DELETE CASCADE)")
    run("INSERT INTO p VALUES (1)")
    statements = ["INSERT INTO c VALUES (1)", "DELETE FROM p WHERE id = 1"]
    run("BEGIN")
    run(statements[not parent_first])
    run.new_session()(statements[parent_first])
    assert expect_error(run, "COMMIT").state == "40001"


def test_reads_before_a_rollback_to_a_savepoint_are_still_validated(run):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    for statement in ("BEGIN", "SAVEPOINT s", "SELECT * FROM t WHERE id = 1", "ROLLBACK TO s"):
        run(statement)
    run("INSERT INTO t VALUES (2)")
    other = run.new_session()
    other("INSERT INTO t SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM t WHERE id = 2)")
    assert expect_error(run, "COMMIT").state == "40001"


def test_pragma_applies_to_its_connection_and_begins_no_transaction(connect):
    first, second = connect(), connect()
    first.execute("PRAGMA foreign_keys = OFF")
    assert not first.in_transaction
    assert [each.execute("PRAGMA foreign_keys").fetchone() for each in (first, second)] == [(0,), (1,)]


def test_token_limit_leaves_room_for_a_row_per_parameter():
    assert PARAMETERS_MAX == 65_535
    assert len(["(", "?", ")", ","]) * PARAMETERS_MAX + 2 * COLUMNS_MAX < TOKENS_MAX


def test_main_is_another_name_of_the_default_schema_in_the_name_of_a_sequence(run):
    run("CREATE SEQUENCE s")
    run("CREATE TABLE t (id SERIAL, number INT DEFAULT nextval('main.s'))")
    run("ALTER SEQUENCE s RENAME TO renamed")
    assert run("INSERT INTO t (id) VALUES (7) RETURNING number") == [(1,)]
    assert run("SELECT nextval('main.renamed'), pg_get_serial_sequence('main.t', 'id')") == [(2, "public.t_id_seq")]
