"""The definitions that pg_dump reads for tables of Argosy's own dialect. They must be valid in PostgreSQL's dialect."""

from pathlib import Path

import pytest

COLUMNS = """
SELECT attname, format_type(atttypid, atttypmod), attgenerated, pg_get_expr(adbin, adrelid)
FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
WHERE attrelid = 'public.notes'::regclass ORDER BY attnum
"""
CHECKS = "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'c'"
IDENTITIES = """
SELECT s.relname, attname, attidentity FROM pg_depend
JOIN pg_class s ON s.oid = objid AND s.relkind = 'S' JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
WHERE deptype = 'i' ORDER BY 1
"""


@pytest.fixture
def dump(pg, run):
    """Return a connection with the settings of pg_dump."""
    for statement in Path(__file__).with_name("own_dialect.sql").read_text().split(";\n")[:-1]:
        run(statement)
    client = pg.connect()
    client("SELECT pg_catalog.set_config('search_path', '', false)")
    return client


def test_a_generated_key_is_an_identity_that_continues_after_the_highest_key(dump, pg, run):
    run("CREATE TABLE auto (id INTEGER PRIMARY KEY AUTOINCREMENT)")
    run("INSERT INTO auto VALUES (NULL), (50)")
    run("CREATE TABLE manual (id INT PRIMARY KEY)")
    run("CREATE TABLE keyless (id INTEGER)")
    names = ("auto_id_seq", "loose_rowid_seq", "notes_rowid_seq")
    assert dump(IDENTITIES) == [(each, "id", "d") for each in names]
    positions = [dump(f"SELECT last_value, is_called FROM public.{each}")[0] for each in names]
    assert positions == [(50, True), (7, True), (1, False)]
    assert pg(IDENTITIES) == [("auto_id_seq", "id", "d")]


def test_a_copy_in_postgres_dialect_computes_the_same_row(dump, pg):
    columns = [
        f"{name} {kind}" + (f" GENERATED ALWAYS AS ({text}) STORED" if generated else f" DEFAULT {text or 'NULL'}")
        for name, kind, generated, text in dump(COLUMNS)
    ]
    pg(f"CREATE TABLE copy ({', '.join([*columns, *(each for (each,) in dump(CHECKS))])})")
    pg(dump.value("SELECT pg_get_indexdef('public.by_mail'::regclass)").replace("by_mail ON public.notes", "ON copy"))
    pg("SET TIME ZONE 'Asia/Tokyo'; BEGIN")
    original, copy = (pg(f"INSERT INTO {each} (id) VALUES (1) RETURNING *")[0] for each in ("notes", "copy"))
    pg("COMMIT")
    assert [(len(one), len(other)) for one, other in zip(original, copy, strict=True) if one != other] == [(32, 32)]
    assert pg.error("INSERT INTO copy (mail) VALUES ('A@b.c')").state == "23514"


def test_other_sessions_see_the_definitions_as_they_were_written(dump, pg):
    assert pg(COLUMNS)[1][3] == "datetime('now'::text)"


def test_views_and_domains_depend_on_the_relations_in_their_literals(pg):
    pg("CREATE SEQUENCE s; CREATE VIEW v AS SELECT nextval('s'); CREATE DOMAIN d AS int DEFAULT nextval('s')")
    users = pg("SELECT classid::regclass::text FROM pg_depend WHERE refobjid = 's'::regclass ORDER BY 1")
    assert users == [("pg_rewrite",), ("pg_type",)]
