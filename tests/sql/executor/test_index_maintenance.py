"""Tests that every write maintains the indexes, and that uniqueness is checked at the end of the statement."""

from decimal import Decimal

import pytest

from argosy.sql.base import limits
from tests.sql.support.sync_session import expect_error
from tests.txn.support.write_limit import limit_writes

pytestmark = pytest.mark.quick


@pytest.fixture
def table(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER UNIQUE, b TEXT, n NUMERIC, UNIQUE (b, n))")
    run("CREATE INDEX by_b ON t (b, k)")
    run("INSERT INTO t VALUES (1, 10, 'x', 1.50), (2, 20, 'y', 2), (3, NULL, 'x', NULL), (4, NULL, 'x', NULL)")
    assert run.verify_indexes("t") == {"t_a_key": 4, "t_b_n_key": 4, "by_b": 4}
    return run


def test_every_write_maintains_every_index(table):
    table("UPDATE t SET a = a + 1, n = n * 2 WHERE b = 'x'")
    table.verify_indexes("t")
    table("UPDATE t SET k = k + 10")
    table.verify_indexes("t")
    table("UPDATE t SET b = NULL WHERE k = 11")
    table.verify_indexes("t")
    table("INSERT INTO t SELECT k + 100, a + 100, b, n + 100 FROM t")
    assert set(table.verify_indexes("t").values()) == {8}
    table("DELETE FROM t WHERE k > 100 OR b IS NULL")
    assert set(table.verify_indexes("t").values()) == {3}
    assert table.execute_many("INSERT INTO t (k, a) VALUES (?, ?)", [(k, k) for k in range(50, 60)]) == 10
    assert table.execute_many("UPDATE t SET a = ? WHERE k = ?", [(70, 50), (50, 51)]) == 2
    assert table.execute_many("DELETE FROM t WHERE a = ?", [(70,), (50,), (52,)]) == 3
    assert set(table.verify_indexes("t").values()) == {10}


@pytest.mark.parametrize(
    ("text", "duplicate_key"),
    [
        ("INSERT INTO t VALUES (5, 10, 'z', 0)", "(a) = (10)"),
        ("INSERT INTO t VALUES (5, 50, 'x', 1.5)", "(b, n) = ('x', 1.5"),
        ("INSERT INTO t VALUES (5, 50, 'z', 0), (6, 50, 'u', 0)", "(a) = (50)"),
        ("INSERT INTO t VALUES (5, 10, 'z', 0), (6, 60, 'u', 0)", "(a) = (10)"),
        ("UPDATE t SET a = 20 WHERE k = 1", "(a) = (20)"),
        ("UPDATE t SET a = 7", "(a) = (7)"),
        ("UPDATE t SET b = 'x', n = 1.5 WHERE k = 2", "(b, n) = ('x', 1.5"),
        ("UPDATE t SET a = a + 10 WHERE k = 1", "(a) = (20)"),
        ("INSERT INTO t (k) VALUES (4)", "(k) = (4)"),
        ("CREATE UNIQUE INDEX i ON t (b)", "(b) = ('x')"),
        ("INSERT INTO t SELECT k + 10, a, b, 7 FROM t WHERE k = 1", "(a) = (10)"),
    ],
)
def test_duplicate_key_is_rejected(table, text, duplicate_key):
    before = table("SELECT * FROM t")
    error = expect_error(table, text)
    assert error.state == "23505"
    assert duplicate_key in error.message
    assert table("SELECT * FROM t") == before
    table.verify_indexes("t")


def test_unique_values_can_be_swapped_in_one_statement(table):
    table("UPDATE t SET a = 30 - a WHERE k < 3")
    assert table("SELECT k, a FROM t WHERE k < 3") == [(1, 20), (2, 10)]
    table("UPDATE t SET a = a + 10 WHERE k < 3")
    assert table("SELECT a FROM t WHERE k < 3") == [(30,), (20,)]
    table("UPDATE t SET k = 3 - k WHERE k < 3")
    assert table("SELECT k, a FROM t WHERE k < 3") == [(1, 20), (2, 30)]
    table.verify_indexes("t")


def test_deleted_unique_value_can_be_reused_in_same_transaction(table):
    table("BEGIN")
    table("DELETE FROM t WHERE k = 1")
    table("INSERT INTO t VALUES (9, 10, 'x', 1.5)")
    assert expect_error(table, "INSERT INTO t VALUES (8, 10, 'q', 1.5)").state == "23505"
    table("COMMIT")
    table.verify_indexes("t")


def test_nulls_do_not_violate_a_unique_index(table):
    table("INSERT INTO t VALUES (5, NULL, NULL, 1.5), (6, NULL, NULL, 1.5), (7, NULL, 'x', NULL)")
    assert table.verify_indexes("t")["t_b_n_key"] == 7


def test_concurrent_inserts_of_same_value_abort_one_transaction(table):
    other = table.new_session()
    for session, key in ((table, 5), (other, 6)):
        session("BEGIN")
        session("INSERT INTO t (k, a) VALUES (?, 99)", (key,))
    table("COMMIT")
    aborted = expect_error(other, "COMMIT")
    assert aborted.state == "40001"
    assert "changed row (a) = (99) of table t" in str(aborted), "the error must not show the encoded key"
    assert expect_error(other, "INSERT INTO t (k, a) VALUES (6, 99)").state == "23505"


def test_index_entry_follows_a_change_of_numeric_scale(table):
    table("UPDATE t SET n = ? WHERE k = 1", (Decimal("1.5000"),))
    table("UPDATE t SET n = ? WHERE k = 2", (Decimal("2.0"),))
    table.verify_indexes("t")


def test_update_writes_only_indexes_on_changed_columns(table):
    table("BEGIN")
    table("UPDATE t SET n = 3 WHERE k = 2")
    written = len(table.session.transaction.state.writes.recent)
    table("COMMIT")
    assert written == 3  # The row, and the old and new entries of the index on (b, n).
    table.verify_indexes("t")


def test_index_names_are_reserved_and_released(table):
    table("CREATE INDEX IF NOT EXISTS by_b ON t (a)")
    assert expect_error(table, "CREATE INDEX by_b ON t (a)").state == "42P07"
    assert expect_error(table, "CREATE TABLE u (k INTEGER PRIMARY KEY, CONSTRAINT by_b UNIQUE (k))").state == "42P07"
    table("CREATE TABLE u (k INTEGER PRIMARY KEY, a INTEGER UNIQUE, CONSTRAINT one UNIQUE (a), UNIQUE (a))")
    assert list(table.verify_indexes("u")) == ["u_a_key", "one", "u_a_key1"]
    table("DROP INDEX one")
    assert expect_error(table, "DROP INDEX one").state == "42704"
    table("DROP INDEX IF EXISTS one")
    table("CREATE INDEX one ON u (a, k)")
    table("INSERT INTO u VALUES (1, 1)")
    assert table.verify_indexes("u") == {"u_a_key": 1, "u_a_key1": 1, "one": 1}
    table("DROP TABLE u")
    table("CREATE TABLE u (k INTEGER PRIMARY KEY, CONSTRAINT one UNIQUE (k))")


@pytest.mark.parametrize(
    "text",
    [
        "DROP TABLE t",
        "DROP INDEX by_b",
        "CREATE INDEX more ON t (n)",
        "CREATE TABLE u (k INTEGER PRIMARY KEY, a TEXT UNIQUE, b TEXT UNIQUE)",
    ],
)
def test_ddl_over_the_write_limit_leaves_catalog_unchanged(table, monkeypatch, text):
    table("BEGIN")
    with monkeypatch.context() as patched:
        for limit in (1, 2, 3):
            limit_writes(patched, table.engine.database, limit, table.session.transaction)
            assert expect_error(table, text).state == "54000"
            assert not table.session.transaction.has_writes
    table("COMMIT")
    table(text)


def test_drop_deletes_the_index_entries(table):
    database = table.engine.database

    def stored_key_count():
        table.collect()
        return len(table._run(database.scan(b"\x21")))

    assert stored_key_count() == 16
    table("DROP INDEX t_a_key")
    assert stored_key_count() == 12
    table("INSERT INTO t VALUES (5, 10, 'q', 1)")
    assert table.verify_indexes("t") == {"t_b_n_key": 5, "by_b": 5}
    table("DROP TABLE t")
    assert stored_key_count() == 0


def test_dropped_index_name_can_be_reused(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER)")
    run("BEGIN")
    run("CREATE INDEX i ON t (a)")
    run("DROP INDEX i")
    run("CREATE UNIQUE INDEX i ON t (a)")
    run("COMMIT")
    run("INSERT INTO t VALUES (1, 1)")
    assert expect_error(run, "INSERT INTO t VALUES (2, 1)").state == "23505"
    assert run.verify_indexes("t") == {"i": 1}


@pytest.mark.long
def test_index_count_is_limited_but_value_size_is_not(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT UNIQUE)")
    run("INSERT INTO t VALUES (1, ?)", ("x" * 500,))
    error = expect_error(run, "INSERT INTO t VALUES (2, ?)", ("x" * 500,))
    assert error.state == "23505"
    assert "t_a_key" in error.message
    for number in range(limits.INDEXES_MAX - 1):
        run(f"CREATE INDEX i{number} ON t (a)")
    assert expect_error(run, "CREATE INDEX more ON t (a)").state == "54000"


def test_generated_index_names_fit_the_name_limit(run):
    name = "ä" * 31
    run(f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, {name} TEXT UNIQUE, u TEXT UNIQUE)")
    for index in run.verify_indexes(name):
        run(f'DROP INDEX "{index}"')
    assert run.verify_indexes(name) == {}
