"""Enum types and extensions through a PostgreSQL connection, and enum columns in the other dialect."""

from pathlib import Path

import pytest

from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder
from argosy.sql.base.errors import SqlError

SECTIONS = Path(__file__).with_name("enum_types.txt").read_text().split("\n== ")[1:]
SCHEMA = """
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TABLE t (id int PRIMARY KEY, m mood, ms mood[]);
CREATE INDEX ON t (m);
INSERT INTO t VALUES
    (1, 'sad', '{happy,sad}'), (2, 'ok', '{sad,NULL}'), (3, 'happy', '{ok}'), (4, NULL, NULL), (5, 'ok', NULL);
"""


@pytest.fixture(autouse=True)
def schema(pg):
    for (name,) in pg("SELECT quote_ident(typname) FROM pg_type WHERE typtype = 'e'"):
        pg(f"DROP TYPE {name}")
    pg(SCHEMA)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_enum_statements_give_the_recorded_results(pg, section):
    pg.check_script(section)


def test_a_prepared_statement_follows_its_parameter_type(pg):
    ((oid, array_oid),) = pg("SELECT oid, typarray FROM pg_type WHERE typname = 'mood'")
    insert = pg.prepare("insert", "INSERT INTO t VALUES ($1, $2, $3) RETURNING m, ms")
    query = pg.prepare("query", "SELECT id FROM t WHERE m > $1 ORDER BY id", (oid,))
    assert (insert.parameter_oids[1:], query.parameter_oids) == ((oid, array_oid), (oid,))
    with pytest.raises(SqlError, match="22P02"):
        pg.execute("insert", "6", "fine", None)
    pg("ALTER TYPE mood ADD VALUE 'fine' BEFORE 'ok'")
    ((label, labels),) = pg.execute("insert", "6", "fine", "{fine}").rows
    assert pg.execute("query", "fine").rows == [(2,), (3,), (5,)]
    for value, info in zip((label, labels), insert.parameter_types[1:], strict=True):
        assert binary_decoder(info)(binary_encoder(info)(value)) == value
    with pytest.raises(SqlError, match="42704"):
        pg.prepare("", "SELECT $1", (oid + 1000,))


@pytest.mark.parametrize(
    ("setup", "statement", "state"),
    [
        ("ALTER TABLE t ADD CHECK (m <> 'sad' OR id = 1)", "ALTER TYPE mood RENAME VALUE 'sad' TO 'x'", "0A000"),
        ("CREATE VIEW v AS SELECT id FROM t WHERE m = 'sad'", "ALTER TYPE mood RENAME VALUE 'sad' TO 'x'", "0A000"),
        ("CREATE TABLE u (s text)", "ALTER TABLE u ADD CHECK (s::mood > 'sad')", "0A000"),
        ("CREATE TABLE u (m mood, s text CHECK (s::mood > 'sad'))", "ALTER TABLE u DROP m", "2BP01"),
        ("CREATE VIEW v AS SELECT m FROM t", "ALTER TABLE t ALTER m TYPE text", "2BP01"),
        ("SELECT 1", f"CREATE TYPE big AS ENUM {tuple(f'{each:060}' for each in range(600))}", "54000"),
    ],
    ids=range(6),
)
def test_a_change_that_would_break_a_definition_is_refused(pg, setup, statement, state):
    pg(setup)
    assert pg.error(statement).state == state


@pytest.mark.parametrize(
    ("body", "state"),
    [
        ("DECLARE c CURSOR FOR SELECT 1; BEGIN END", "0A000"),
        ("BEGIN COMMIT; END", "0A000"),
        ("BEGIN CREATE TYPE d AS RANGE (subtype = int); EXCEPTION WHEN others THEN NULL; END", "0A000"),
        ("BEGIN START TRANSACTION; END", "0A000"),
        ("BEGIN IF true THEN NULL; END", "42601"),
        ("BEGIN DROP TABLE t END", "42601"),
        ("BEGIN " * 100, "54001"),
    ],
    ids=range(7),
)
def test_a_block_that_cannot_be_honoured_is_refused(pg, body, state):
    assert pg.error(f"DO $$ {body} $$").state == state


def test_a_view_names_its_types_with_their_schema_for_pg_dump(pg):
    pg("CREATE VIEW v AS SELECT 'ok'::mood a, 'ok'::public.mood b; SET search_path = ''")
    assert pg.value("SELECT pg_get_viewdef('public.v')") == " SELECT 'ok'::public.mood a, 'ok'::public.mood b;"


def test_the_other_dialect_has_text_with_the_labels_enforced(run):
    run("INSERT INTO t (id, m) VALUES (6, 'happy')")
    assert run("SELECT min(m), upper(max(m)) FROM t") == [("sad", "HAPPY")]
    for statement in (
        "INSERT INTO t (id, m) VALUES (7, 'glad')",
        "INSERT INTO t (id, ms) VALUES (7, '{glad}')",
        "UPDATE t SET m = m || 'x'",
        "INSERT INTO t (id, m) SELECT id + 10, lag(m, 1, 'glad') OVER (ORDER BY id) FROM t",
    ):
        with pytest.raises(SqlError, match="22P02"):
            run(statement)
