"""Tests of what programs for sqlite3 and psycopg expect beyond PEP 249."""

import asyncio
import copy
import pickle
import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

import argosy
from argosy import dbapi
from argosy.sql.session import executemany

CREATE = "CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)"
SCRIPT = "INSERT INTO t VALUES (2, 'a;b'); -- c;\nBEGIN; INSERT INTO t VALUES (3, ''); ROLLBACK; SELECT * FROM absent"


@pytest.fixture(params=["argosy", "postgres"])
def connection(request):
    with closing(dbapi.connect(":memory:", dialect=request.param)) as opened:
        opened.executescript(CREATE)
        yield opened


def use_habits(connection):
    connection.execute("INSERT INTO t VALUES (1, NULL)")
    with pytest.raises(connection.Error):
        connection.executescript(SCRIPT)
    connection.execute("INSERT INTO t VALUES (4, 'rolled back')")
    connection.rollback()
    yield connection.isolation_level
    connection.execute("INSERT INTO t VALUES (5, 'committed by the assignment')")
    connection.isolation_level = None
    connection.execute("INSERT INTO t VALUES (6, 'autocommit')")
    connection.rollback()
    connection.isolation_level = "immediate"
    connection.execute("DELETE FROM t")
    connection.rollback()
    yield connection.isolation_level
    connection.row_factory = sqlite3.Row
    yield [(dict(row), row["K"], row[1:]) for row in connection.execute("SELECT * FROM t ORDER BY k").fetchall()]
    connection.row_factory = lambda _, row: row[0]
    yield list(connection.execute("SELECT v FROM t ORDER BY k"))


def test_habits_have_the_effects_that_they_have_in_sqlite3(connection):
    with closing(sqlite3.connect(":memory:")) as peer:
        peer.execute(CREATE)
        assert list(use_habits(connection)) == list(use_habits(peer))


def test_isolation_level_does_not_end_the_autocommit_that_a_program_has_chosen(connection):
    connection.isolation_level = None
    connection.autocommit = True
    for key, level in enumerate(("IMMEDIATE", None, "")):
        connection.isolation_level = level
        connection.execute(f"INSERT INTO t VALUES ({key}, '')")
        connection.rollback()
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (3,)


def test_async_connection_has_the_same_attributes():
    async def main():
        async with dbapi.connect_async(":memory:", isolation_level=None) as connection:
            with pytest.raises(dbapi.ProgrammingError, match="absent"):
                await connection.executescript(f"{CREATE}; {SCRIPT}")
            connection.row_factory = dbapi.Row
            assert [row["v"] async for row in await connection.execute("SELECT * FROM t")] == ["a;b"]
            assert connection.autocommit
            await connection.set_autocommit(True)
            connection.isolation_level = "IMMEDIATE"
            assert connection.autocommit

    asyncio.run(main())


def test_rows_keep_their_names_in_a_copy(connection):
    connection.row_factory = dbapi.Row
    row = connection.execute("SELECT 1 AS a, 'x' AS b").fetchone()
    for copied in (copy.copy(row), copy.deepcopy(row), pickle.loads(pickle.dumps(row))):
        assert (copied, dict(copied)) == ((1, "x"), {"a": 1, "b": "x"})


def test_attributes_of_other_drivers_work_or_raise(connection):
    refused = {"text_factory": bytes, "cursor_factory": list, "isolation_level": 2, "readonly": True, "autocommit": -1}
    for name, value in refused.items():
        with pytest.raises(dbapi.NotSupportedError, match=name):
            setattr(connection, name, value)
    connection.read_only = True
    for _ in range(2):
        with pytest.raises(dbapi.InternalError, match="25006"):
            connection.execute("DELETE FROM t")
        with pytest.raises(dbapi.ProgrammingError, match="in a transaction"):
            connection.read_only = False
        connection.rollback()
    connection.read_only = False
    assert connection.execute("DELETE FROM t").rowcount == 0


def test_read_only_connection_leaves_its_directory_as_it_is(tmp_path):
    def files():
        return {each: each.stat().st_mtime_ns for each in tmp_path.rglob("*")}

    with closing(dbapi.connect(tmp_path)) as writer:
        writer.executescript(CREATE)
        with closing(dbapi.connect(tmp_path, read_only=True)) as reader, pytest.raises(dbapi.Error, match="25006"):
            reader.execute("DELETE FROM t")
        with pytest.raises(argosy.DirectoryInUse) as raised:
            argosy.open(tmp_path, read_only=True)
        assert "shared=True" not in str(raised.value)
    before = files()
    with closing(dbapi.connect(tmp_path, read_only=True)) as reader:
        assert reader.execute("SELECT * FROM t").fetchall() == []
        with pytest.raises(dbapi.OperationalError, match="opened the directory read-only"):
            dbapi.connect(tmp_path)
    assert files() == before


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("first", ["", "COMMIT", "COMMIT; UPDATE t SET v = 'own' WHERE k = 5999"])
def test_loop_over_a_cursor_can_commit(first):
    queries = "SELECT * FROM t", "SELECT * FROM t WHERE k % 7 <> 1", "SELECT a.k, b.v FROM t a JOIN t b ON a.k = b.k"
    with closing(dbapi.connect(":memory:")) as connection:
        connection.execute(CREATE)
        connection.executemany(f"INSERT INTO t VALUES (?, '{'x' * 300}')", zip(range(6000)))
        for statement in filter(None, first.split(";")):
            connection.execute(statement)
        expected = [connection.execute(each).fetchall() for each in queries]
        cursors = [connection.execute(each) for each in queries]
        assert not any(each._result.exhausted for each in cursors)
        connection.commit()
        connection.execute("DELETE FROM t WHERE k > 5900")
        connection.commit()
        connection.rollback()
        assert list(map(list, cursors)) == expected


@pytest.mark.parametrize(("dialect", "marks"), [("argosy", "?, ?, ?, ?, ?"), ("postgres", "$1, $2, $3, $4, $5")])
def test_executemany_is_atomic_although_its_rows_spill(monkeypatch, dialect, marks):
    monkeypatch.setattr(executemany, "KEPT_BYTES_MAX", 20_000)
    monkeypatch.setattr(executemany, "BLOCK_BYTES", 10_000)
    moment = datetime(2024, 1, 2, tzinfo=UTC)
    rows = [(k, Decimal(k) / 4 if k % 3 else k, moment, timedelta(k), b"\xff" * k or None) for k in range(120)]
    with closing(dbapi.connect(":memory:", dialect=dialect, autocommit=True)) as connection:

        def generate(*further):
            yield from rows
            assert connection._engine.workspace.disk_used > 0
            yield from further

        connection.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, n NUMERIC, t TIMESTAMPTZ, i INTERVAL, b BYTEA)")
        with pytest.raises(dbapi.IntegrityError):
            connection.executemany(f"INSERT INTO t VALUES ({marks})", generate(rows[0]))
        assert connection.executemany(f"INSERT INTO t VALUES ({marks})", generate()).rowcount == len(rows)
        assert connection.execute("SELECT * FROM t ORDER BY k").fetchall() == rows
