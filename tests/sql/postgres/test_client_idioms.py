"""Statements that migration tools, test fixtures and dumps send."""

import json

import pytest

OBJECTS = """
CREATE EXTENSION pgcrypto; CREATE TYPE mood AS ENUM ('ok'); CREATE SEQUENCE tickets;
CREATE TABLE a (id serial PRIMARY KEY, m mood, n bigint DEFAULT nextval('tickets'), price numeric(8, 2));
CREATE TABLE b (id int PRIMARY KEY, a int REFERENCES a); CREATE INDEX by_a ON b (a);
CREATE VIEW w AS SELECT * FROM a; CREATE VIEW v AS SELECT id FROM w; CREATE VIEW x AS SELECT 1 AS one;
INSERT INTO a DEFAULT VALUES;
"""
RELATIONS = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace"


def test_dropping_the_schema_empties_it(pg):
    pg(OBJECTS)
    assert pg.error("DROP SCHEMA public").state == "2BP01"
    assert pg.error("DROP SCHEMA public, other CASCADE").state == "3F000"
    assert pg.error("DROP SCHEMA IF EXISTS pg_catalog CASCADE").state == "42501"
    pg("DROP SCHEMA IF EXISTS other CASCADE; BEGIN; DROP SCHEMA public CASCADE; ROLLBACK")
    assert pg("SELECT id FROM v") == [(1,)]
    pg("DROP SCHEMA public CASCADE; CREATE SCHEMA public; GRANT ALL ON SCHEMA public TO public")
    pg("ALTER SCHEMA public OWNER TO argosy; COMMENT ON SCHEMA public IS 'standard public schema'")
    assert pg(RELATIONS) == []
    pg(OBJECTS)
    assert pg("SELECT id, n FROM a") == [(1, 1)]
    pg("DROP SCHEMA public CASCADE")


@pytest.mark.parametrize(
    "statement",
    [
        "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM public",
        "GRANT SELECT (a) ON t TO ada",
        "CREATE POLICY p ON t USING (true)",
        "CREATE SCHEMA public CREATE TABLE t (a int)",
    ],
)
def test_what_would_have_an_effect_is_refused(pg, statement):
    assert pg.error(statement).state == "0A000"


def test_comment_on_public_is_skipped_with_a_notice(pg):
    pg("COMMENT ON SCHEMA public IS 'mine'")
    assert pg.session.notices[-1].message == "the comment of the schema is fixed, skipping"
    assert pg("SELECT obj_description('public'::regnamespace, 'pg_namespace')") == [("standard public schema",)]


def test_there_is_no_other_session_to_terminate(pg):
    assert pg("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()") == []


def test_alter_table_renames_sequences_and_indexes(pg):
    pg("CREATE TABLE t (id serial PRIMARY KEY, n int); CREATE INDEX i ON t (n)")
    pg("ALTER TABLE t_id_seq RENAME TO s; ALTER TABLE i RENAME TO j; ALTER TABLE t_pkey RENAME TO k")
    pg("ALTER TABLE j OWNER TO argosy; ALTER TABLE s OWNER TO argosy")
    assert sorted(pg(RELATIONS)) == [("j",), ("k",), ("s",), ("t",)]
    assert pg("INSERT INTO t DEFAULT VALUES RETURNING id") == [(1,)]
    assert pg.error("ALTER TABLE s ADD n int").state == "42809"
    assert pg.error("ALTER TABLE i RENAME TO m").state == "42P01"


def test_views_and_copies_keep_the_precision_of_a_column(pg):
    pg("CREATE TABLE t (n numeric(8, 2)); CREATE VIEW v AS SELECT n, n + 1 AS m FROM t; CREATE TABLE u AS TABLE v")
    pg("CREATE TABLE w AS SELECT n FROM t UNION ALL SELECT 0.125")
    types = "SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = $1::regclass ORDER BY attnum"
    assert pg(types, "v") == pg(types, "u") == [("numeric(8,2)",), ("numeric",)]
    assert pg.text("TABLE w") == [("0.125",)]


@pytest.mark.parametrize(
    ("query", "keys"),
    [
        ("SELECT a.id, name, count(*) FROM a JOIN b ON b.a = a.id GROUP BY a.id", ["a_pkey"]),
        ("SELECT 1 AS n FROM (SELECT x.* FROM a x GROUP BY id) s", ["a_pkey"]),
        ("SELECT id, name FROM a GROUP BY 1", ["a_pkey"]),
        ("SELECT id, max(name) FROM a GROUP BY id", []),
        ("SELECT id, name FROM a GROUP BY id, name", []),
    ],
)
def test_a_view_depends_on_the_key_that_it_groups_by(pg, query, keys):
    pg("CREATE TABLE a (id int PRIMARY KEY, name text); CREATE TABLE b (k int PRIMARY KEY, a int)")
    pg(f"CREATE VIEW v AS {query}")
    found = pg("SELECT conname FROM pg_depend JOIN pg_constraint c ON c.oid = refobjid WHERE deptype = 'n'")
    assert [name for (name,) in found] == keys


def test_the_functions_behind_system_views(pg):
    assert pg("SELECT n FROM pg_catalog.pg_available_extensions() e (n, v, c) WHERE c <> '' AND n ~ 'cry'") == [
        ("pgcrypto",)
    ]
    assert pg("SELECT setting FROM pg_show_all_settings() WHERE name = 'bytea_output'") == [("hex",)]


def test_explain_as_json_nests_the_lines_of_the_text(pg):
    def lines(node):
        return [node["Node Type"], *(line for each in node.get("Plans", ()) for line in lines(each))]

    pg("CREATE TABLE t (id int PRIMARY KEY, n int)")
    query = "SELECT t.n FROM t JOIN t u USING (n) WHERE t.id > (SELECT min(n) FROM t) ORDER BY 1"
    answer = pg.answer(f"EXPLAIN (FORMAT JSON) {query}")
    ((document,),) = map(json.loads, answer.texts[0])
    assert (answer.columns, answer.types) == (("QUERY PLAN",), ["json"])
    assert lines(document["Plan"]) == [line.strip() for (line,) in pg(f"EXPLAIN {query}")]
    assert document["Plan"]["Plans"][-1]["Node Type"].endswith("once")
    analyzed = pg.value("EXPLAIN (ANALYZE, FORMAT JSON) SELECT * FROM t WHERE n = $1", 1)
    assert json.loads(analyzed)[0]["Summary"].startswith("gave 0 rows")
