"""Tests that the shell writes and reads the values of every type."""

import pytest

from argosy.sql.shell.console.splitter import read_lines, split_statements
from tests.sql.functions.column_types_support import VALUES
from tests.sql.support.sync_session import SyncSession

COLUMNS = ", ".join(f"c{position} {name}" for position, name in enumerate(VALUES))


@pytest.fixture
def sql(shell, database):
    session = SyncSession(shell.engine, database.runner.run)
    session(f"CREATE TABLE t (k INTEGER PRIMARY KEY, {COLUMNS})")
    rows = [*zip(range(3), *VALUES.values(), strict=True), (3, *(None for _ in VALUES))]
    session.execute_many(f"INSERT INTO t VALUES (?{', ?' * len(VALUES)})", rows)
    return session


def contents(sql):
    texts = ", ".join(f"CAST(c{position} AS TEXT)" for position in range(len(VALUES)))
    return sql(f"SELECT *, {texts} FROM t ORDER BY k"), sql("SHOW CREATE TABLE t")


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


def test_import_rejects_only_the_rows_that_exceed_a_declared_type(shell, sql, load):
    sql("CREATE TABLE u (k SMALLINT PRIMARY KEY, name VARCHAR(3))")
    output = load("u.csv", "k,name\n1,abc\n2,abcd\n40000,a\n", "u")
    assert "too long for column name" in output and "out of range for SMALLINT" in output
    assert sql("SELECT * FROM u") == [(1, "abc")]


@pytest.mark.parametrize(
    "text",
    [
        r"E'a\';\\'",
        "e'''; \n'",
        "$$a;'\n$$",
        "$x$;$$;$x$",
        "1 AS [a;'b]",
        "1 AS `a;'b`",
        "ARRAY['];']",
        r"date'\'",
        "a$b$",
    ],
)
def test_splitter_knows_each_kind_of_quoting(text):
    statements = split_statements(read_lines(f"SELECT {text}; SELECT 2;"))
    assert [each.text for each in statements] == [f"SELECT {text}", "SELECT 2"]


def test_json_row_without_a_field_gets_the_computed_default(shell, load):
    shell.rows("CREATE TABLE d (id SERIAL PRIMARY KEY, made DATE NOT NULL DEFAULT CURRENT_DATE, v)")
    rows = '{"id": 9, "made": "2001-01-01", "v": 1}\n{"v": "x"}\n{"id": 9}\n{"made": "2001-01-01"}\n'
    assert ":3: rejected" in load("d.jsonl", rows, "d")
    assert shell.rows("SELECT id, made > '2020-01-01', v FROM d") == [(1, True, "x"), (2, False, None), (9, False, 1)]
