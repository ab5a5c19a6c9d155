"""Tests of what SQLite's schemas rely on: names in any case, columns without a type, and NOCASE indexes."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.shell.script import run_script


def state_of(shell, statement):
    with pytest.raises(SqlError) as raised:
        shell.rows(statement)
    return raised.value.state


def test_name_that_matches_nothing_matches_in_another_case(shell):
    assert run_script(
        shell,
        """
        CREATE TABLE [Item] ([Id] INTEGER, [Shelf] INT REFERENCES shelf (ID), Price INT,
            PRIMARY KEY (id), CHECK (id > 0));
        CREATE TABLE "Shelf" ("Id" INTEGER PRIMARY KEY);
        CREATE UNIQUE INDEX by_shelf ON item (abs(shelf)) WHERE "PRICE" > 0;
        CREATE VIEW [Stock] AS SELECT item.*, shelf.id AS [Place] FROM item JOIN shelf USING (id);
        INSERT INTO shelf VALUES (1), (2);
        INSERT INTO item (id, shelf, [Price]) VALUES (1, 1, 5), (2, 2, 5);
        ALTER TABLE item RENAME "Id" TO number;
        ALTER TABLE item RENAME TO thing;
        """,
    ), shell.screen.err.getvalue()
    assert shell.rows("SELECT shelf, -place AS [Rank] FROM stock GROUP BY shelf, place ORDER BY rank") == [
        (2, -2),
        (1, -1),
    ]
    for assignment, state in [("shelf = 1", "23505"), ("shelf = shelf + 5", "23503"), ("number = -number", "23514")]:
        assert state_of(shell, f"UPDATE thing SET {assignment}") == state
    shell.rows("DROP VIEW stock")
    shell.rows("DROP TABLE thing")


def test_exact_name_wins_and_two_other_spellings_are_an_error(shell):
    assert run_script(
        shell, 'CREATE TABLE "Ab" ("X" INT, x INT, "Yy" INT, "yY" INT); INSERT INTO ab VALUES (1, 2, 3, 4)'
    )
    assert shell.rows('SELECT x, "X" FROM ab') == [(2, 1)] and state_of(shell, "SELECT yy FROM ab") == "42702"
    assert run_script(shell, 'DROP TABLE IF EXISTS ab; CREATE TABLE "aB" (n INT)')
    assert state_of(shell, "DROP TABLE ab") == "42P01" and len(shell.rows("SHOW TABLES")) == 2


def test_column_without_a_type_keeps_numbers_and_text(shell):
    values = [None, -(2**63), -0.5, 2, 2**53 + 1, 1e300, "", "10", "9"]
    shell.rows("CREATE TABLE t (v UNIQUE, n INT)")
    shell.run(shell.session.execute_many("INSERT INTO t (v) VALUES (?)", [(each,) for each in reversed(values)]))
    for query in ("SELECT v FROM t ORDER BY v", "SELECT v FROM t WHERE n IS NULL GROUP BY v ORDER BY v"):
        assert repr([value for (value,) in shell.rows(query)]) == repr(values)
    assert shell.rows("SELECT v FROM t WHERE v BETWEEN 0 AND 2.5") == [(2,)]
    assert "duplicate key (v) = (2.0)" in shell.run_command("INSERT INTO t (v) VALUES (2.0)")


def test_nocase_index_ignores_case(shell):
    assert run_script(
        shell, "CREATE TABLE t (s TEXT); CREATE UNIQUE INDEX i ON t (s COLLATE NOCASE); INSERT INTO t VALUES ('a')"
    )
    assert state_of(shell, "INSERT INTO t VALUES ('A')") == "23505"
    assert "index i" in str(shell.rows("EXPLAIN SELECT s FROM t WHERE s = 'A' COLLATE NOCASE"))
