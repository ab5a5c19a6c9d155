"""Schema changes through a PostgreSQL connection, and what the other dialect makes of their results."""

import sys
from pathlib import Path

import pytest

from argosy.node.base.codec import decode_plain
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import stored
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.storage.key_encoding import table_key
from tests.argosy.import_support import make_lazy

pytestmark = pytest.mark.quick

SECTIONS = Path(__file__).with_name("schema_changes.txt").read_text().split("\n== ")[1:]
SCHEMA = """
CREATE TABLE t (
    id serial PRIMARY KEY, f real, s varchar CHECK (s !~ '^''x'), n int DEFAULT greatest(2, NULL), tags int[],
    g int GENERATED ALWAYS AS (n * 2) STORED, at timestamptz DEFAULT now()
);
CREATE UNIQUE INDEX folded ON t (lower(s)) WHERE n > 0;
CREATE UNIQUE INDEX paired ON t (f, s) NULLS NOT DISTINCT;
CREATE VIEW v AS SELECT s FROM t ORDER BY s LIMIT 1;
"""


@pytest.mark.sampled(every=2)
@pytest.mark.extended
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_schema_changes_give_the_recorded_results(pg, section):
    pg.check_script(section)


@pytest.mark.parametrize(
    ("statement", "feature"),
    [
        ("CREATE TABLE u (a int) PARTITION BY RANGE (a)", "PARTITION BY"),
        ("CREATE TABLE u (a int) INHERITS (t)", "INHERITS"),
        ("CREATE TABLE u (a int PRIMARY KEY DEFERRABLE)", "deferrable"),
        ("CREATE TABLE u (a int, EXCLUDE (a WITH <>))", "exclusion"),
        ('CREATE TABLE u (a text COLLATE "de_DE")', "de_DE"),
        ("CREATE UNIQUE INDEX ON t USING gist (a)", "gist"),
        ("CREATE INDEX ON t USING hnsw (a)", "hnsw"),
        ("CREATE VIEW v AS SELECT a FROM t WITH CHECK OPTION", "CHECK OPTION"),
        ("CREATE MATERIALIZED VIEW v AS SELECT 1", "MATERIALIZED VIEW"),
        ("ALTER TABLE t FORCE ROW LEVEL SECURITY", "FORCE ROW SECURITY"),
        ("ALTER TABLE t DISABLE RULE x", "DISABLE RULE"),
    ],
)
def test_an_option_that_could_change_a_result_is_refused_by_name(pg, statement, feature):
    pg("CREATE TABLE t (a int) WITH (fillfactor = 90)")
    error = pg.error(statement)
    assert (error.state, feature in error.message) == ("0A000", True), error


def test_the_other_dialect_enforces_and_recreates_the_definitions(pg, run):
    def definitions():
        return [row[-1] for name in "tv" for row in run(f"SHOW CREATE TABLE {name}")]

    pg(SCHEMA)
    original, types = definitions(), pg.answer("SELECT * FROM t").types
    run("DROP TABLE t CASCADE")
    for statement in ";\n".join(original).split(";\n"):
        run(statement)
    assert (definitions(), pg.answer("SELECT * FROM t").types) == (original, types)
    run("INSERT INTO t (s) VALUES ('a'), (NULL)")
    assert run("SELECT n, g FROM t WHERE id = 1") == [(2, 4)]
    assert run("SELECT * FROM v") == [("a",)]  # NULL sorts last in the view.
    for values, state in (("'''x', 1", "23514"), ("'A', 1", "23505"), ("'b', 3000000000", "22003")):
        with pytest.raises(SqlError, match=state):
            run(f"INSERT INTO t (s, n) VALUES ({values})")


def test_a_stored_expression_names_the_extra_that_it_needs(pg, run, monkeypatch):
    pg("CREATE TABLE t (n bigint CHECK (n > 0))")
    parse_stored_expression.cache_clear()
    for name in ("script", "library"):
        monkeypatch.delitem(sys.modules, f"argosy.sql.parser.pg_query.{name}")
        monkeypatch.delattr(sys.modules["argosy.sql.parser.pg_query"], name)
    monkeypatch.setitem(sys.modules, "pgparse", None)
    make_lazy(monkeypatch, stored, "argosy.sql.parser.pg_query.script", "parse_expression")
    assert run("SELECT * FROM t") == []
    with pytest.raises(SqlError, match="`postgres` extra"):
        run("INSERT INTO t VALUES (1)")


def test_tables_of_each_stored_format_are_read_and_change_to_format_6(recorded):
    pg, run = recorded("descriptor_formats")

    def formats():
        return [decode_plain(run.wait(run.engine.database.get(table_key(f"t{each}"))))[0] for each in (3, 4, 5)]

    assert formats() == [3, 4, 5]
    for key in (2, 3):
        assert pg.text("SELECT v.n, a FROM v JOIN t4 ON t4.n = v.k JOIN t5 ON t5.k = v.k") == [("1.50", "{a}")]
        assert pg.error("INSERT INTO t3 (k, u) VALUES (2, 'a')").state == "23505"
        assert pg.error("INSERT INTO t3 VALUES (2, -1)").state == "23514"
        assert pg.error("INSERT INTO t4 VALUES (2, 2)").state == "23503"
        assert pg("INSERT INTO t5 DEFAULT VALUES RETURNING k") == [(key,)]
        assert pg("SELECT conname FROM pg_constraint WHERE contype = 'u'") == [("t3_u_key",)]
        for each in (3, 4, 5):
            pg(f"ALTER TABLE t{each} ADD extra{key} bigint")
        assert formats() == [6, 6, 6]


def test_an_index_of_another_method_is_only_recorded(pg, run):
    pg("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE INDEX ranged ON t USING brin (n)")
    assert pg.notices() == ['index "ranged" is only recorded: no query can use a brin index']
    pg("INSERT INTO t VALUES (1, 5)")
    assert pg("SELECT id FROM t WHERE n = 5") == [(1,)]
    assert "ranged" not in str(pg("EXPLAIN SELECT id FROM t WHERE n = 5") + run("SHOW CREATE TABLE t"))


@pytest.mark.parametrize(
    ("actions", "row"),
    [
        ("ADD b int DEFAULT 2, ALTER b DROP DEFAULT", (1, 2)),
        ("ALTER a TYPE text, ADD b int, ALTER b TYPE text USING a || 'x'", ("1", "1x")),
        ("ALTER a TYPE text USING a || '0', ALTER a TYPE bigint USING a::int", (10,)),
        ("ADD b int DEFAULT 2, DROP a", (2,)),
        ("ADD b int, DROP a, ADD a int DEFAULT 3, ALTER a TYPE text USING a::text", (None, "3")),
        ("ADD CHECK (a > 0), ADD b int, DROP CONSTRAINT t_a_check", (1, None)),
    ],
)
def test_actions_that_fit_only_the_written_order_run_in_it(pg, actions, row):
    pg("CREATE TABLE t AS SELECT 1 AS a")
    pg(f"ALTER TABLE t {actions}")
    assert pg("TABLE t") == [row]


def test_a_read_only_transaction_can_copy_into_a_temporary_table(pg):
    pg("CREATE TEMP TABLE scratch (n int)")
    assert pg.answers("BEGIN READ ONLY; COPY scratch FROM STDIN", [b"1\n"])[-1].tag == "COPY 1"


def test_using_can_name_a_table_of_any_schema(pg):
    pg("CREATE TEMP TABLE own (a int); INSERT INTO own VALUES (1)")
    pg("ALTER TABLE own ALTER a TYPE text USING own.a + 1")
    assert pg("TABLE own") == [("2",)]
