"""Tests that the shell and the DB-API read, write and dump array columns."""

import pytest

from argosy import dbapi
from argosy.sql.base.errors import SqlError
from argosy.sql.shell.console.splitter import read_lines, split_statements
from tests.sql.support.sync_session import SyncSession

VALUES = {
    "SMALLINT[]": "[0:1][1:2]={{1,NULL},{-3,4}}",
    "TEXT[]": '{"a b","","NULL",NULL,"it\'s \\"\\\\\n"}',
    "CHAR(2)[]": "{a,bc}",
    "NUMERIC(4, 2)[]": "{1.50}",
    "REAL[]": "{0.1,1e+100}",
    "BOOLEAN[]": "{t,f}",
    "BLOB[]": '{"\\\\x00ff"}',
    "DATE[]": "{2024-02-29}",
    "TIMESTAMPTZ[]": '{"2024-02-29 12:00:00+00"}',
    "TIME[]": "{12:30:00}",
    "INTERVAL[]": '{"1 day"}',
    "UUID[]": "{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}",
    "JSONB[]": '{"{\\"a\\": 1}"}',
}


@pytest.fixture
def sql(shell, database):
    session = SyncSession(shell.engine, database.runner.run)
    columns = ", ".join(f"c{position} {name}" for position, name in enumerate(VALUES))
    session(f"CREATE TABLE t (k INTEGER PRIMARY KEY, {columns}, d TEXT[] NOT NULL DEFAULT '{{x}}')")
    rows = [(1, *VALUES.values()), (2, *("{}" for _ in VALUES)), (3, *(None for _ in VALUES))]
    session.execute_many(f"INSERT INTO t VALUES (?{', ?' * len(VALUES)}, DEFAULT)", rows)
    return session


def contents(sql):
    return sql("SELECT * FROM t ORDER BY k"), sql("SHOW CREATE TABLE t")


def test_stored_arrays_keep_their_text(sql):
    texts = ", ".join(f"CAST(c{position} AS TEXT)" for position in range(len(VALUES)))
    assert sql(f"SELECT {texts} FROM t WHERE c2 = '{{a,bc}}'") == [tuple(VALUES.values())]


@pytest.mark.parametrize(
    ("write", "read"),
    [
        (".export '{}.csv' t", ".import '{}.csv' t"),
        (".export '{}.jsonl' t", ".import '{}.jsonl' t"),
        ("\\copy t TO '{}'", "\\copy t FROM '{}'"),
    ],
)
def test_export_is_imported_unchanged(shell, sql, tmp_path, write, read):
    before = contents(sql)
    assert shell.run_command(write.format(tmp_path / "rows")).startswith("ok ")
    sql("DELETE FROM t")
    assert shell.run_command(read.format(tmp_path / "rows")).startswith("ok ")
    assert contents(sql) == before


def test_dump_is_loaded_unchanged(shell, sql):
    before = contents(sql)
    assert shell.run_command(".dump").startswith("ok ")
    sql("DROP TABLE t")
    for statement in split_statements(read_lines(shell.screen.out.getvalue())):
        assert shell.try_execute(statement)
    assert contents(sql) == before


@pytest.mark.parametrize(
    ("assignment", "state"),
    [
        ("c0 = '{40000}'", "22003"),
        ("c2 = '{abc}'", "23514"),
        ("c3 = '{100}'", "22003"),
        ("c1 = 'a'", "22P02"),
        ("c0 = 1", "42804"),
    ],
)
def test_elements_must_fit_the_column(sql, assignment, state):
    with pytest.raises(SqlError) as caught:
        sql(f"UPDATE t SET {assignment}")
    assert caught.value.state == state


def test_cursor_returns_lists(sql, database):
    connection = dbapi.connect(database, autocommit=True)
    cursor = connection.execute("SELECT c0, c2, d, to_json(c12) FROM t ORDER BY k LIMIT 2")
    assert cursor.description[0][1] == "INTEGER[]"
    assert cursor.fetchall() == [([[1, None], [-3, 4]], ["a ", "bc"], ["x"], '[{"a": 1}]'), ([], [], ["x"], "[]")]
    connection.execute("INSERT INTO t (k, d) VALUES (4, '{y}'), (5, '{}')")
    assert connection.execute("SELECT d FROM t WHERE k = ?", (4,)).fetchone() == (["y"],)
    rows = connection.execute("SELECT d FROM t, generate_series(1, 3000) WHERE k = 1").fetchall()
    assert rows == [(["x"],)] * 3000
    connection.close()
