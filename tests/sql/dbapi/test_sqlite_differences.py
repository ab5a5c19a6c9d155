"""The table of differences from sqlite3 in docs/guide/sql.md, on both drivers."""

import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import date
from decimal import Decimal

import pytest

from argosy import dbapi

SCHEMA = """
CREATE TABLE t (Id INTEGER PRIMARY KEY, parent INTEGER REFERENCES t, code VARCHAR(1), b BOOLEAN, d DATE, n NUMERIC);
INSERT INTO t VALUES (1, 1, 'a', TRUE, '2024-01-02', 1.5)
"""
REFUSED = (
    "UPDATE t SET n = 'x'",
    "UPDATE t SET code = 'long'",
    "UPDATE t SET parent = 9",
    "SELECT 1 / 0",
    "SELECT rowid FROM t",
    "SELECT code, count(*) FROM t",
)


@pytest.fixture(params=[sqlite3, dbapi], ids=["sqlite3", "argosy"])
def driver(request):
    return request.param


@pytest.fixture
def connect(driver, tmp_path):
    with ExitStack() as stack:

        def opened(**options):
            return stack.enter_context(closing(driver.connect(tmp_path / "data", **options)))

        opened().executescript(SCHEMA)
        yield opened


def fails(call, *arguments):
    try:
        call(*arguments)
    except sqlite3.Error, dbapi.Error:
        return True
    return False


def test_transactions(driver, connect):
    is_argosy = driver is dbapi
    first, second = connect(), connect()
    first.execute("SELECT code FROM t").fetchall()
    with second:
        second.execute("UPDATE t SET code = 'b'")
    assert first.execute("SELECT code FROM t").fetchall() == [("a" if is_argosy else "b",)]
    first.execute("UPDATE t SET code = 'c'")
    assert fails(first.commit) == is_argosy

    assert fails(first.executemany, "INSERT INTO t (id) VALUES (?)", [(2,), (1,)])
    assert first.execute("SELECT count(*) FROM t").fetchall() == [(1 if is_argosy else 2,)]
    first.execute("INSERT INTO t (id) VALUES (3)")
    unread = first.execute("SELECT id FROM t")
    first.rollback()
    assert fails(unread.fetchall) == is_argosy

    first.execute("CREATE TABLE uncommitted (id INTEGER)")
    first.close()
    assert fails(second.execute, "SELECT * FROM uncommitted") == is_argosy


def test_names_values_and_errors(driver, connect):
    connection = connect()
    cursor = connection.execute("SELECT Id, count(*) FROM t GROUP BY Id")
    assert [each[0] for each in cursor.description] == {sqlite3: ["Id", "count(*)"], dbapi: ["id", "count"]}[driver]
    row = connection.execute("SELECT b, d, n, 'a' LIKE 'A', CAST(1.7 AS INTEGER) FROM t").fetchone()
    rows = {sqlite3: (1, "2024-01-02", 1.5, 1, 1), dbapi: (True, date(2024, 1, 2), Decimal("1.5"), False, 2)}
    assert repr(row) == repr(rows[driver])
    for statement in REFUSED:
        assert fails(connection.execute, statement) == (driver is dbapi), statement
    for name in ("create_function", "backup", "iterdump", "total_changes"):
        assert hasattr(connection, name) == (driver is sqlite3)


def test_check_same_thread(driver, connect):
    with ThreadPoolExecutor(1) as pool:
        for checks in (False, True):
            refusal = pool.submit(fails, connect(check_same_thread=checks).execute, "SELECT 1")
            assert refusal.result() == (checks and driver is sqlite3)
