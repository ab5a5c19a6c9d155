"""The features of tables and types that the migrations of applications use."""

from pathlib import Path

import pytest

SECTIONS = Path(__file__).with_name("table_features.txt").read_text().split("\n== ")[1:]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_results_are_those_of_postgresql(pg, section):
    pg.check_script(section)


@pytest.mark.parametrize("form", ["text", "csv", "binary"])
@pytest.mark.parametrize("columns", ["", "'pg_class'::regclass r, '{pg_type}'::regclass[] rs"])
def test_copy_reads_what_it_wrote(pg, form, columns):
    pg(f"CREATE TABLE t AS SELECT {columns} FROM generate_series(1, 2)")
    rows = pg.text("TABLE t")
    data = pg.answer(f"COPY t TO STDOUT (FORMAT {form})").data
    assert (b"pg_class" in data) == (bool(columns) and form != "binary")
    pg.answers(f"COPY t FROM STDIN (FORMAT {form})", [data])
    assert pg.text("TABLE t") == rows * 2


@pytest.mark.parametrize("change", ["INSERT INTO t VALUES (2)", "DELETE FROM t", "TRUNCATE t", "DROP TABLE t"])
def test_a_function_in_using_cannot_change_the_table(pg, change):
    pg("CREATE TABLE t (n int); INSERT INTO t VALUES (1)")
    pg(f"CREATE OR REPLACE FUNCTION meddle() RETURNS int LANGUAGE plpgsql AS 'BEGIN {change}; RETURN 0; END'")
    assert pg.error("ALTER TABLE t ALTER n TYPE int USING meddle()").state == "55006"
    assert pg("UPDATE t SET n = n RETURNING n") == [(1,)]


@pytest.mark.parametrize(
    "user",
    [
        "CREATE VIEW v AS SELECT (p).a FROM t",
        "CREATE VIEW v AS SELECT ('(1,2)'::duo).a",
        "CREATE FUNCTION made() RETURNS duo LANGUAGE sql AS 'SELECT 1, 2'; CREATE VIEW v AS SELECT a FROM made()",
        "CREATE INDEX ON t (((p).a))",
        "CREATE DOMAIN ordered AS duo CHECK ((VALUE).a > 0)",
    ],
)
def test_a_stored_expression_keeps_the_fields_of_its_types(pg, user):
    pg(f"BEGIN; CREATE TYPE duo AS (a int, b int); CREATE TABLE t (p duo); {user}")
    assert "changing the fields" in pg.error("ALTER TYPE duo DROP ATTRIBUTE a").message


def test_other_exclusion_constraints_are_refused(pg):
    for each in ("(n WITH <>)", "USING gist (n WITH =)"):
        assert pg.error(f"CREATE TABLE t (n int, EXCLUDE {each})").state == "0A000"
