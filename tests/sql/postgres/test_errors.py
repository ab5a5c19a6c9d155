"""The wording and the fields of errors and notices, which frameworks parse."""

import pytest

from tests.sql.support.sync_session import expect_error


@pytest.fixture
def pg(pg):
    pg(
        "CREATE TABLE p (k integer PRIMARY KEY, name text NOT NULL UNIQUE, n integer CHECK (n > 0));"
        "CREATE TABLE c (k integer REFERENCES p); INSERT INTO p VALUES (1, 'a', 1); INSERT INTO c VALUES (1), (1)"
    )
    return pg


def test_constraint_violations(pg, run):
    for statement, message, fields in (
        (
            "INSERT INTO p VALUES (2, 'a')",
            'duplicate key value violates unique constraint "p_name_key"',
            {"detail": "Key (name)=(a) already exists.", "table": "p", "constraint": "p_name_key"},
        ),
        (
            "UPDATE p SET name = NULL",
            'null value in column "name" of relation "p" violates not-null constraint',
            {"table": "p", "column": "name"},
        ),
        (
            "UPDATE p SET n = 0",
            'new row for relation "p" violates check constraint "p_n_check"',
            {"table": "p", "constraint": "p_n_check"},
        ),
        (
            "INSERT INTO c VALUES (2)",
            'insert or update on table "c" violates foreign key constraint "c_k_fkey"',
            {"detail": 'Key (k)=(2) is not present in table "p".', "table": "c", "constraint": "c_k_fkey"},
        ),
        (
            "DELETE FROM p",
            'update or delete on table "p" violates foreign key constraint "c_k_fkey" on table "c"',
            {"detail": 'Key (k)=(1) is still referenced from table "c".', "table": "c", "constraint": "c_k_fkey"},
        ),
        (
            "CREATE UNIQUE INDEX i ON c (k)",
            'could not create unique index "i"',
            {"detail": "Key (k)=(1) is duplicated.", "table": "c", "constraint": "i"},
        ),
    ):
        error = pg.error(statement)
        assert (error.message, error.fields) == (message, fields | {"schema": "public"})
    assert expect_error(run, "UPDATE p SET name = NULL").message == "column name cannot be NULL"


def test_missing_and_duplicate_objects(pg):
    for statement, message in (
        ("TABLE x", 'relation "x" does not exist'),
        ("SELECT x FROM p", 'column "x" does not exist'),
        ("SELECT p.x FROM p", "column p.x does not exist"),
        ("SELECT x.k FROM p", 'missing FROM-clause entry for table "x"'),
        ("UPDATE p SET x = 1", 'column "x" of relation "p" does not exist'),
        ("ALTER TABLE p DROP x", 'column "x" of relation "p" does not exist'),
        ("ALTER TABLE p ADD n text", 'column "n" of relation "p" already exists'),
        ("ALTER TABLE p DROP CONSTRAINT x", 'constraint "x" of relation "p" does not exist'),
        ("DROP INDEX x", 'index "x" does not exist'),
        ("CREATE TABLE p (k integer)", 'relation "p" already exists'),
    ):
        assert pg.error(statement).message == message


def test_position_counts_characters_of_the_whole_text(pg):
    text = "SELECT 'é';  SELECT 'ü', absent FROM p"
    assert pg.error(text).offset == text.index("absent")


def test_skipped_objects_give_notices(pg):
    pg("DROP TABLE IF EXISTS x; CREATE TABLE IF NOT EXISTS p (k integer); ALTER TABLE p DROP IF EXISTS x")
    pg("CREATE INDEX IF NOT EXISTS p_name_key ON p (n)")
    assert pg.notices() == [
        'table "x" does not exist, skipping',
        'relation "p" already exists, skipping',
        'column "x" of relation "p" does not exist, skipping',
        'relation "p_name_key" already exists, skipping',
    ]


def test_messages_show_expressions_as_they_were_written(pg):
    pg("CREATE TABLE shown (email text CHECK (email <> 'x'), n int)")
    pg("CREATE UNIQUE INDEX ON shown (lower(email), (n + 1), n)")
    duplicate = pg.error("INSERT INTO shown VALUES ('Ann', 1), ('ann', 1)")
    assert duplicate.fields["detail"] == "Key (lower(email), (n + 1), n)=(ann, 2, 1) already exists."
    assert pg.error("INSERT INTO shown VALUES ('x', 1)").hint == "CHECK (email <> 'x')"
    upsert = "INSERT INTO shown VALUES ('a', 1) ON CONFLICT ({}) DO NOTHING"
    assert "(lower(email), (n + 1), n)" in pg.error(upsert.format("email")).hint
    for statement in (upsert.format("lower(email), (n + 1), n"), "SELECT n FROM shown WHERE lower(email) = 'a'"):
        plan = str(pg(f"EXPLAIN {statement}"))
        assert "lower(email)" in plan and "postgres(" not in plan
    pg("INSERT INTO shown VALUES ('Ann', 1), ('ann', 2)")
    detail = pg.error("CREATE UNIQUE INDEX ON shown ((lower(email) || upper(email)))").fields["detail"]
    assert detail.startswith("Key ((lower(email) || upper(email)))=(annANN)")
    assert "(lower(email))=(ann)" in pg.error("CREATE UNIQUE INDEX ON shown (lower(email))").fields["detail"]


def test_a_duplicate_key_shows_its_nulls(pg):
    pg("CREATE TABLE nulls (a int, b numeric, UNIQUE NULLS NOT DISTINCT (a, b))")
    error = pg.error("INSERT INTO nulls VALUES (NULL, NULL), (NULL, NULL)")
    assert error.fields["detail"] == "Key (a, b)=(null, null) already exists."


def test_ctid_is_refused_by_name(pg):
    pg("CREATE TABLE plain (n int)")
    for text in ("SELECT ctid FROM plain", "DELETE FROM plain WHERE plain.ctid = '(0,1)'"):
        error = pg.error(text)
        assert error.state == "0A000"
        assert "ctid" in error.message
