"""Tests of SHOW CREATE TABLE. The tests of `.dump` cover the text of all types and constraints."""

import pytest

from argosy import dbapi


def test_show_create_table_returns_statements_that_recreate_the_table(connect):
    connection = connect(autocommit=True)
    connection.execute('CREATE TABLE "U" (k INT PRIMARY KEY, v VARCHAR(3) UNIQUE)')
    connection.execute('CREATE INDEX i ON "U" (v, k)')
    cursor = connection.execute('show create table "U";')
    rows = cursor.fetchall()
    assert [each[0] for each in cursor.description] == ["table", "statement"]
    assert rows == [
        (
            "U",
            'CREATE TABLE "U" ("k" INTEGER NOT NULL, "v" VARCHAR(3), PRIMARY KEY ("k"), '
            'CONSTRAINT "U_v_key" UNIQUE ("v"))',
        ),
        ("U", 'CREATE INDEX "i" ON "U" ("v", "k")'),
    ]
    connection.execute('DROP TABLE "U"')
    for _, statement in rows:
        connection.execute(statement)
    assert connection.execute('SHOW CREATE TABLE "U"').fetchall() == rows


@pytest.mark.parametrize(("rest", "state"), [("TABLE u", "42P01"), ("TABLE", "42601"), ("INDEX t", "42601")])
def test_show_create_table_needs_one_existing_table(connect, rest, state):
    with pytest.raises(dbapi.ProgrammingError) as caught:
        connect().execute(f"SHOW CREATE {rest}")
    assert caught.value.sqlstate == state
