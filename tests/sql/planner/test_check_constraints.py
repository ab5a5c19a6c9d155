"""Tests that CHECK constraints apply to every written row, including after a restart."""

import datetime as dt

import pytest

import argosy
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.catalog import decode_table, encode_table
from tests.sql.support.sync_session import SyncSession, expect_error


def get_descriptor(run, name):
    def read_descriptor(transaction):
        schema = yield from run.engine.schemas.current(transaction)
        return (yield from schema.table(transaction, name))

    return run._run(run.engine.database.run(read_descriptor))


@pytest.fixture
def table(run):
    run(
        "CREATE TABLE t (k INTEGER PRIMARY KEY CHECK (k > 0), low REAL, high REAL CONSTRAINT small CHECK (high < 100), "
        "CONSTRAINT ordered CHECK (low <= high /* both */), s TEXT CHECK (s LIKE 'a%' -- at the start\n))"
    )
    run("INSERT INTO t VALUES (1, 1, 2, 'a'), (2, NULL, NULL, NULL)")
    return run


@pytest.mark.parametrize(
    ("text", "name", "key"),
    [
        ("INSERT INTO t VALUES (3, 1, 2, 'a'), (-4, 1, 2, 'a')", "t_k_check", "(k) = (-4)"),
        ("INSERT INTO t VALUES (3, 1, 100, 'a')", "small", "(k) = (3)"),
        ("INSERT INTO t (k, low, high) SELECT k + 5, high, low FROM t", "ordered", "(k) = (6)"),
        ("UPDATE t SET low = 3 WHERE k = 1", "ordered", "(k) = (1)"),
        ("UPDATE t SET k = -k, s = 'ab'", "t_k_check", "(k) = (-1)"),
        ("UPDATE t SET s = 'b' || s", "t_s_check", "(k) = (1)"),
    ],
)
def test_violation_reports_constraint_name_and_row_key(table, text, name, key):
    before = table("SELECT * FROM t")
    error = expect_error(table, text)
    assert error.state == "23514"
    assert f"row {key} violates check constraint {name} of table t" in error.message
    assert table("SELECT * FROM t") == before


def test_executemany_enforces_check_constraints(table):
    rows = [(k, 1.0, 2.0, "a") for k in range(5, -1, -1)]
    with pytest.raises(SqlError, match="t_k_check"):
        table.execute_many("INSERT INTO t VALUES (?, ?, ?, ?)", rows[:-2] + rows[-1:])
    with pytest.raises(SqlError, match="ordered"):
        table.execute_many("UPDATE t SET low = ? WHERE k = ?", [(0.5, 1), (9.0, 1)])
    assert table("SELECT low FROM t") == [(1.0,), (None,)]


def test_null_satisfies_a_check_constraint(table):
    table("UPDATE t SET low = NULL, s = NULL")
    table("UPDATE t SET high = 99, low = 98 WHERE k = 2")
    assert table("SELECT low, high FROM t") == [(None, 2.0), (98.0, 99.0)]


def test_update_checks_only_constraints_on_changed_columns(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER, CHECK (10 / a > 0), CHECK (b < 5))")
    run("INSERT INTO t VALUES (1, 2, 3)")
    assert [name for name, _ in planned_checks(run, "UPDATE t SET b = 4")] == ["t_b_check"]
    assert planned_checks(run, "UPDATE t SET k = 4") == []
    assert expect_error(run, "UPDATE t SET a = 0").state == "22012"
    assert expect_error(run, "UPDATE t SET b = 4 + a").state == "23514"


def planned_checks(run, text):
    run(text)
    (cached,) = [each for name, each in run.engine.schemas.latest.plans.items() if name[0] == text]
    checks = cached.prepared.root.checks
    return [] if checks is None else [(each.name, condition) for each, condition in checks.conditions]


def test_default_constraint_names_follow_postgresql(run):
    run(
        "CREATE TABLE t (a INTEGER PRIMARY KEY CHECK (a > b) CHECK (a > 0) CHECK (a < 9), b INTEGER, "
        "CONSTRAINT t_b_check UNIQUE (b), CHECK (b > 0), CHECK (a + b > 0), CHECK (TRUE))"
    )
    names = [each.name for each in get_descriptor(run, "t").checks]
    assert names == ["t_check", "t_a_check", "t_a_check1", "t_b_check1", "t_check1", "t_check2"]
    long = "ä" * 31
    run(f"CREATE TABLE {long} (k INTEGER PRIMARY KEY CHECK (k > 0))")
    assert len(get_descriptor(run, long).checks[0].name.encode()) <= 64


def test_check_supports_all_types_and_quoted_names(run):
    run(
        "CREATE TABLE t (k INTEGER PRIMARY KEY, "
        """ "A b" TEXT CHECK ("A b" <> 'it''s' AND length("A b") BETWEEN 1 AND 3), """
        "d DATE CHECK (d >= '2024-01-01'), n NUMERIC(9, 2) CHECK (t.n IN (1.10, 2.20)), f BOOLEAN CHECK (f))"
    )
    run("INSERT INTO t VALUES (1, 'it', '2024-02-29', 1.10, TRUE)")
    for column, value in (("A b", "it's"), ("A b", ""), ("d", dt.date(2023, 12, 31)), ("n", 1.5), ("f", False)):
        assert expect_error(run, f'UPDATE t SET "{column}" = ?', (value,)).state == "23514", column


def test_check_constraints_survive_a_restart(tmp_path):
    with argosy.open(tmp_path / "node") as database:
        run = SyncSession(SqlEngine(database.router), database.runner.run)
        run("CREATE TABLE t (k INTEGER PRIMARY KEY, CONSTRAINT few CHECK (k <\n 9))")
    with argosy.open(tmp_path / "node") as database:
        run = SyncSession(SqlEngine(database.router), database.runner.run)
        assert "few" in expect_error(run, "INSERT INTO t VALUES (9)").message
        run("INSERT INTO t VALUES (8)")
        (check,) = get_descriptor(run, "t").checks
        assert check.text == "(k <\n 9)"


def test_descriptor_with_checks_round_trips(table):
    descriptor = get_descriptor(table, "t")
    assert decode_table(encode_table(descriptor)) == descriptor
    assert [each.text for each in descriptor.checks][-1] == "(s LIKE 'a%' -- at the start\n)"


def test_varchar_length_fails_like_a_check_constraint(run):
    run('CREATE TABLE v (k INTEGER PRIMARY KEY, "a""b" VARCHAR(3) NOT NULL, c VARCHAR)')
    run("INSERT INTO v VALUES (1, 'äöü', 'abcd')")
    error = expect_error(run, 'UPDATE v SET "a""b" = \'abcd\'')
    assert error.state == "23514" and 'too long for column a"b, which is VARCHAR(3)' in error.message
    assert expect_error(run, "CREATE TABLE w (k VARCHAR(MAX) PRIMARY KEY)").position == (1, 17)
