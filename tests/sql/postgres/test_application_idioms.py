"""The smaller features that applications rely on, and the large ones that are refused by name."""

import time
from pathlib import Path

import pytest

SECTIONS = Path(__file__).with_name("application_idioms.txt").read_text().split("\n== ")[1:]
ABSENT = {
    "custom text search configurations": (
        "SELECT * FROM ts_debug('a')", "DROP TEXT SEARCH DICTIONARY d",
        "CREATE TEXT SEARCH CONFIGURATION c (COPY = english)",
    ),
    "text search in JSON": ("SELECT to_tsvector('english', '1'::jsonb)", "SELECT ts_headline('1'::json, 'a')"),
    "triggers for text search": (
        "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(v, english, body)",
    ),
    "utilities for text search": (
        "SELECT ts_delete('a', 'a')", "SELECT * FROM ts_stat('')", "SELECT * FROM unnest('a'::tsvector)",
    ),
    "obsolete operators": ("SELECT 'a'::tsvector @@@ 'a'",),
    "partitioned tables": (
        "CREATE TABLE u (k text) PARTITION BY LIST (k)", "CREATE TABLE u PARTITION OF t DEFAULT",
        "ALTER TABLE t ATTACH PARTITION u DEFAULT", "ALTER TABLE t DETACH PARTITION u",
    ),
    "table inheritance": ("CREATE TABLE u (n int) INHERITS (t)", "ALTER TABLE t INHERIT u"),
    "range types": (
        "CREATE TABLE u (r int4range)", "CREATE TABLE u (r tstzmultirange)", "SELECT int4range(1, 2)",
        "CREATE TYPE r AS RANGE (subtype = float8)",
    ),
    "geometric types": ("CREATE TABLE u (p point)", "SELECT '(1,2)'::box", "SELECT point(1, 2)"),
    "ICU collations": (
        "CREATE COLLATION c (provider = icu, locale = 'und')", 'SELECT body COLLATE "sv-x-icu" FROM t',
        'CREATE TABLE u (s text COLLATE "und-x-icu")',
    ),
    "no hstore": ("CREATE EXTENSION hstore", "CREATE TABLE u (h public.hstore)", "SELECT hstore('a', 'b')"),
    "vector types": (
        "CREATE EXTENSION vector", "CREATE TABLE u (v vector(3))", "SELECT '[1]'::vector",
        "CREATE INDEX ON t USING hnsw (body)",
    ),
    "rules": ("CREATE OR REPLACE RULE r AS ON INSERT TO t DO INSTEAD NOTHING", "ALTER TABLE t ENABLE RULE r"),
    "row-level security": ("ALTER TABLE t FORCE ROW LEVEL SECURITY", "CREATE POLICY p ON t USING (true)"),
}  # fmt: skip


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_results_are_those_of_postgresql(pg, section):
    pg.check_script(section)


@pytest.mark.parametrize("feature", ABSENT)
def test_absent_feature_is_refused_by_name(pg, feature):
    pg("CREATE TABLE t (body text)")
    for text in ABSENT[feature]:
        error = pg.error(text)
        assert error.state == "0A000" and feature in error.message, text


@pytest.mark.parametrize("name", ["hstore", "ts_delete", "json_populate_record", "json_populate_recordset"])
def test_stored_function_is_called_if_no_built_in_one_fits(pg, name):
    pg(f"BEGIN; CREATE FUNCTION {name}(int, int) RETURNS SETOF int LANGUAGE sql AS 'SELECT $2'")
    assert pg(f"SELECT {name}(1, 2), * FROM {name}(3, 4)") == [(2, 4)]


@pytest.mark.parametrize(
    ("path", "state"),
    [
        ("$.datetime()", "0A000"),
        ("$.**{2}", "0A000"),
        ("(" * 33 + "$" + ")" * 33, "54000"),
        ("$" + ".a" * 200, "54000"),
    ],
)
def test_unsupported_or_oversized_path_is_refused(pg, path, state):
    assert pg.error(f"SELECT jsonb_path_exists('1', '{path}')").state == state


@pytest.mark.parametrize("path", ["$" + "[0]" * 133, "-" * 398 + "$", "$" + " + 1" * 199, "(" * 32 + "$" + ")" * 32])
def test_path_at_the_limits_is_evaluated(pg, path):
    assert pg.value(f"SELECT jsonb_path_exists('1', '{path}')")


def test_statement_that_changes_a_row_twice_is_refused(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t ON DELETE SET NULL, n int)")
    pg("INSERT INTO t VALUES (1, NULL, 0), (2, 1, 0), (3, NULL, 0)")
    text = "WITH gone AS (DELETE FROM t WHERE id = 1) UPDATE t SET n = 1 WHERE id = {}"
    assert pg.error(text.format(1)).state == "0A000"
    assert pg(f"{text.format(2)}; SELECT * FROM t ORDER BY id") == [(2, None, 1), (3, None, 0)]


def test_uuidv7_holds_the_time_and_ascends(pg):
    before = int(time.time() * 1_000)
    values = [each for (each,) in pg("SELECT uuidv7() FROM generate_series(1, 200)")]
    assert {each.version for each in values} == {7} and values == sorted(set(values))
    assert before <= values[0].int >> 80 <= time.time() * 1_000


def test_database_reports_its_character_type(pg):
    pg("CREATE DATABASE plain")
    pg("CREATE DATABASE c TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C'")
    assert "follow Unicode" in pg.notices()[0]
    pg("CREATE DATABASE copied TEMPLATE c")
    types = dict(pg("SELECT datname, datctype FROM pg_database"))
    for name in ("plain", "c", "copied"):
        pg(f"DROP DATABASE {name}")
    assert types == {"argosy": "C.UTF-8", "postgres": "C.UTF-8", "plain": "C.UTF-8", "c": "C", "copied": "C"}


def test_a_function_of_an_absent_type_need_not_exist_to_be_dropped(pg):
    assert pg("DROP FUNCTION IF EXISTS f(hstore), f(vector)") == "DROP FUNCTION"
