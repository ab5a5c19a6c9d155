"""Tests that the dumps of PostgreSQL and SQLite load unchanged, and of the statements that scripts adapt."""

import re
import sqlite3
from contextlib import closing
from decimal import Decimal

import pytest

import argosy
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.errors import SqlError
from tests.sql.shell.dump.loading import FIXTURES, load, sqlite_dump


@pytest.fixture
def database(tmp_path):
    with argosy.open(tmp_path / "one") as opened:
        yield opened


def state_of(shell, statement):
    with pytest.raises(SqlError) as raised:
        shell.rows(statement)
    return raised.value.state


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("name", "runs"), [("plain", 1), ("column_inserts", 1), ("clean_inserts", 2)])
def test_pg_dump_loads_with_the_values_that_postgresql_prints(shell, name, runs):
    messages = ""
    for _ in range(runs):
        succeeded, printed = load(shell, (FIXTURES / f"postgres_{name}.sql").read_bytes())
        assert succeeded, printed
        messages += printed
    assert messages.count("such as those of unknown roles, are skipped") == 1
    plain = (FIXTURES / "postgres_plain.sql").read_bytes().decode()
    blocks = re.findall(r"^(COPY [^\n]*) FROM stdin;\n(.*?)^\\\.$", plain, re.MULTILINE | re.DOTALL)
    assert len(blocks) == 6
    for copy, rows in blocks:
        before = len(shell.screen.out.getvalue())
        assert load(shell, PG_DUMP.replace(MEANINGFUL, f"{copy} TO stdout;\n")) == (True, "")
        assert shell.screen.out.getvalue()[before:] == rows, copy
    assert shell.rows("SELECT code, ships, water FROM fleet ORDER BY 1") == [
        ("AKL  ", 2, "salt"),
        ("HAM  ", 0, "sweet"),
    ]
    new = "INSERT INTO ship (home, tons) VALUES (2, 2) RETURNING id, ticket, kilos, crew, tag"
    assert shell.rows(new) == [(12, 110, 2000, "happy", "none")]
    for assignment, state in [
        ("crew = 'x'", "22P02"),
        ("made = 1", "23514"),
        ("tag = NULL", "23502"),
        ("home = 9", "23503"),
    ]:
        assert state_of(shell, f"UPDATE ship SET {assignment}") == state


def test_sqlite_dump_loads_with_the_values_of_its_source(shell):
    succeeded, printed = load(shell, (FIXTURES / "sqlite_dump.sql").read_bytes())
    assert succeeded, printed

    def plain(value):
        if isinstance(value, Decimal):
            assert value == Decimal(repr(float(value)))
            return float(value)
        return value if isinstance(value, int | float | bytes | None) else to_text(value).replace(".125000", ".125")

    with closing(sqlite3.connect(":memory:")) as source:
        source.executescript((FIXTURES / "sqlite_source.sql").read_text(encoding="utf-8"))
        queries = [f"SELECT * FROM {each} ORDER BY 1" for each in ("Album", "artist", "[order line]", "renamed")]
        queries += [f"SELECT * FROM {each} ORDER BY 1" for each in ("titles", "summary", "untyped")]
        queries.append("SELECT n, t, b, f, CAST(j AS TEXT), u, at FROM oddity ORDER BY 1")
        for query in queries:
            assert [tuple(map(plain, row)) for row in shell.rows(query)] == source.execute(query).fetchall(), query
    assert shell.rows("INSERT INTO artist (name) VALUES ('new') RETURNING id") == [(4,)]
    shell.rows("PRAGMA foreign_keys = ON")
    assert state_of(shell, "UPDATE Album SET ArtistId = 9") == "23503"


def test_floats_of_a_sqlite_dump_reach_a_numeric_column_as_they_were_written(shell):
    script = "CREATE TABLE t (n NUMERIC, s TEXT);\n"
    script += "INSERT INTO t VALUES(-19.989999999999998436,'(0.10000000000000000555)');\n"
    assert load(shell, f"PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n{script}COMMIT;\n")[0]
    assert shell.rows("SELECT * FROM t") == [(Decimal("-19.99"), "(0.10000000000000000555)")]
    assert load(shell, f"DROP TABLE t;\n{script}")[0]
    assert shell.rows("SELECT n FROM t") == [(Decimal("-19.989999999999998436"),)]


@pytest.mark.parametrize(
    "definition",
    [
        "CREATE TRIGGER x AFTER INSERT ON t\n BEGIN\n SELECT CASE WHEN 1 THEN 2 END;\n DELETE FROM t; -- end\n END\n;",
        "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; DELETE FROM t; END;",
        "CREATE FUNCTION f() RETURNS trigger AS $$ BEGIN DELETE FROM t; END $$ LANGUAGE plpgsql;",
        "CREATE TRIGGER x BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f();",
    ],
)
def test_stored_code_is_refused_as_a_whole_and_the_rest_can_be_loaded(shell, definition):
    script = (
        f"BEGIN; CREATE TABLE t (n INT); INSERT INTO t VALUES (1);\n{definition}\nINSERT INTO t VALUES (2); COMMIT;"
    )
    succeeded, printed = load(shell, script, keep_going=True)
    assert not succeeded and printed.count("ERROR") == 1 and "--keep-going" in printed
    assert shell.rows("SELECT n FROM t") == [(1,), (2,)]


def test_script_can_name_its_encoding(shell):
    script = "SET client_encoding = 'LATIN1';\r\nCREATE TABLE t (s TEXT);\r\nCOPY t FROM stdin;\r\né\r\n\\.\r\n"
    assert load(shell, f"{script}INSERT INTO t VALUES ('ß');".encode("latin-1")) == (True, "")
    assert shell.rows("SELECT s FROM t") == [("é",), ("ß",)]


def test_no_command_runs_while_a_dump_is_restricted(shell):
    succeeded, printed = load(shell, "\\restrict a\n\\q\n\\unrestrict b\n\\unrestrict a\n\\dt\n", keep_going=True)
    assert not succeeded and printed.count("ERROR") == 2 and not shell.quit_requested


def test_pg_dump_that_was_cut_short_fails(shell):
    succeeded, printed = load(shell, "--\n-- PostgreSQL database dump\n--\nCREATE TABLE t (n INT);\n")
    assert not succeeded and "the dump is incomplete" in printed


MEANINGFUL = r"""SELECT pg_catalog.set_config('search_path', '', false);
CREATE TYPE public.mood AS ENUM ('sad', 'ok');
CREATE TABLE public.t (a int, b int, s text, m public.mood, low int GENERATED ALWAYS AS (LEAST(a, b)));
CREATE VIEW public.v AS SELECT low FROM public.t WHERE s ~~ 'a\_b'::text ORDER BY b;
COPY public.t (a, b, s) FROM stdin;
1	\N	a_b
3	2	a_b
4	4	axb
\.
""".replace(r"\t", "\t")
PG_DUMP = f"-- PostgreSQL database dump\n{MEANINGFUL}-- PostgreSQL database dump complete\n"


@pytest.mark.parametrize("script", [PG_DUMP, MEANINGFUL], ids=["whole", "without comments"])
def test_pg_dump_keeps_its_meaning_and_the_shell_its_dialect(shell, script):
    assert load(shell, script) == (True, "")
    assert shell.rows("SELECT * FROM v") == [(2,), (1,)]
    assert load(shell, "SELECT least(1, NULL)")[0]
    assert shell.screen.out.getvalue().endswith("NULL\n")


@pytest.mark.parametrize(("end", "tables"), [("COMMIT", [("t",)]), ("ROLLBACK", [])])
def test_pg_dump_joins_a_new_transaction(shell, end, tables):
    assert load(shell, f"BEGIN;\n{PG_DUMP}SELECT least(1, NULL) FROM t LIMIT 1;\n{end}; SELECT 7") == (True, "")
    assert shell.screen.out.getvalue().endswith("NULL\n7\n")
    assert shell.rows("SHOW TABLES") == tables


@pytest.mark.parametrize("start", ["BEGIN READ ONLY", "BEGIN; CREATE TABLE u (n INT)"])
def test_pg_dump_does_not_escape_from_a_transaction(shell, start):
    succeeded, printed = load(shell, f"{start};\n{PG_DUMP}", keep_going=True)
    assert not succeeded and printed.count("ERROR") == 1 and "--dialect postgres" in printed
    shell.rows("ROLLBACK")
    assert shell.rows("SHOW TABLES") == []


def test_pg_dump_of_data_loads_while_foreign_keys_are_off(shell):
    setup = "CREATE TABLE p (k INT PRIMARY KEY); CREATE TABLE c (k INT REFERENCES p); PRAGMA foreign_keys = OFF;\n"
    assert load(shell, setup + PG_DUMP.replace(MEANINGFUL, "INSERT INTO public.c VALUES (1);\n")) == (True, "")


@pytest.mark.parametrize("definition", ["date CHECK (VALUE <= CURRENT_DATE)", "money", "public.citext"])
@pytest.mark.parametrize("start", ["", "BEGIN;\n"])
def test_pg_dump_needs_only_the_domains_that_it_uses(shell, definition, start):
    script = f"CREATE DOMAIN public.past AS {definition};\nALTER DOMAIN public.past OWNER TO ann;\n"
    script += "CREATE TABLE public.t (n int);\nCREATE TABLE public.u (d public.past);\n"
    succeeded, printed = load(shell, start + PG_DUMP.replace(MEANINGFUL, script))
    assert not succeeded and printed.count("ERROR") == 1 and "is skipped, so nothing can use it" in printed
    assert 'type "past" does not exist' in printed


def test_pg_dump_may_name_a_domain_like_an_unsupported_type(shell):
    script = "CREATE DOMAIN public.money AS numeric(6, 2);\nCREATE TABLE public.prices (m public.money);\n"
    assert load(shell, PG_DUMP.replace(MEANINGFUL, f"{script}INSERT INTO public.prices VALUES (1.234);\n"))[0]
    assert str(shell.rows("SELECT m FROM prices")[0][0]) == "1.23"


def test_pg_dump_names_the_missing_extra(shell, monkeypatch):
    monkeypatch.setattr("argosy.sql.shell.administration.find_spec", lambda _: None)
    succeeded, printed = load(shell, PG_DUMP, keep_going=True)
    assert not succeeded and printed.count("needs the `postgres` extra") == 1


SQLITE_TABLE = """CREATE TABLE t (
    k INTEGER PRIMARY KEY, i INT, r REAL, s TEXT, p TEXT, b BOOLEAN, d DATE,
    whole INTEGER AS (CAST(r AS INTEGER)) STORED, loud TEXT AS (upper(s)), CHECK (s LIKE '%%' OR i % 2 = 0));
CREATE UNIQUE INDEX one ON t (lower(s));
INSERT INTO t (k, i, r, s, p, b, d) VALUES
    (1, 7, -5.5, 'Smith', 'S%', 1, '2024-01-31'), (2, 0, 1.7, 'É', 'é', 0, NULL), (3, 3, 2.5, 'é', '_', NULL, NULL),
    (4, NULL, NULL, 'İ_x', 'i%', 1, NULL);"""
SQLITE_OUTPUTS = [
    "whole, loud",
    "k AS n, upper(s), lower(t.s), lower(upper(s) || 'X') AS both",
    "s LIKE 'sm%' AS a, s NOT LIKE p AS b, NOT t.s || 'Y' LIKE '%' || 'hy' AS c, s LIKE '_\\_X' ESCAPE '\\' AS d",
    "CASE WHEN b THEN s ELSE p END LIKE lower(p) AS a, i > 1 AND (s) LIKE 'É' AS b",
    "CAST(r AS BIGINT) AS a, CAST(b AS INT) AS b, CAST((r > 2) AS TEXT) AS c, CAST(strftime('%Y', d) AS INTEGER) AS d",
    "CAST(s AS VARCHAR(2)) AS a, CAST(i / 4.0 AS DECIMAL(5, 1)) AS b, CAST(CAST(r AS INT) AS REAL) AS c",
    "round(i) / 2 AS a, round(r / 3, 1) AS b, 10 / i AS c, r % 2 AS d, 1 + 3 * -r % (i + 0.5) AS e, i / 2 / i AS f",
    "CAST((SELECT r FROM t WHERE k = 2) AS INTEGER) AS a, CAST(coalesce(b, 0) AS INTEGER) AS b, s || -i AS c",
    "s || t.b, s || (i > 0), 2 * i || 1, coalesce(r, 1) / 2, json_object('a', b, 'b', i > 0), d <= '2024-01'",
    "typeof(random()) AS a, round(i + 10, -1) AS c, (SELECT count(*) FROM t WHERE s LIKE 'SM%') AS b",
]


def test_definitions_of_sqlite_keep_their_meaning(shell):
    views = [f"CREATE VIEW v{n} AS SELECT {each} FROM t ORDER BY k;" for n, each in enumerate(SQLITE_OUTPUTS)]
    with closing(sqlite3.connect(":memory:")) as source:
        source.executescript(SQLITE_TABLE + "".join(views))
        assert load(shell, sqlite_dump(source)) == (True, "")
        for number, outputs in enumerate(SQLITE_OUTPUTS):
            query = f"SELECT * FROM v{number}"
            assert shell.rows(query) == source.execute(query).fetchall(), outputs


def test_columns_of_sqlite_keep_their_values_and_their_own_types(shell):
    script = "CREATE TABLE u (d INT, b CHAR(3), n DECIMAL(5, 2)); INSERT INTO u VALUES (1, 'x', 0.1 + 0.2);"
    with closing(sqlite3.connect(":memory:")) as source:
        source.executescript(f"{SQLITE_TABLE} {script} CREATE VIEW v AS SELECT d + 1, b || 'y' AS c, b, n FROM u")
        assert load(shell, sqlite_dump(source)) == (True, "")
    assert shell.rows("SELECT * FROM v") == [(2, "xy", "x", Decimal("0.30"))]


@pytest.mark.parametrize(("kind", "value"), [("INTEGER", "1.7"), ("DECIMAL(9, 2)", "-19.999"), ("BIGINT", "1.0e-05")])
def test_number_of_sqlite_that_its_column_would_round_is_named(shell, kind, value):
    script = f"""CREATE TABLE "a b" (s TEXT, g INT AS (1), r REAL, c {kind});
INSERT INTO "a b" VALUES(replace(replace('1.5,''(\\r\\n','\\r',char(13)),'\\n',char(10)),0.5,{value});"""
    succeeded, printed = load(shell, f"PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n{script}\nCOMMIT;\n")
    assert not succeeded and f"a b.c would round the value {value}" in printed


CHANGED_OUTPUTS = [
    "CAST(s AS DATE)",
    "d + 1",
    "max(d) - min(d)",
    "date(s) + 1",
    "date(s, 'floor')",
    "d > '2024'",
    "s = (SELECT x FROM later)",
    "soundex(s)",
    "printf('%,d', i)",
    "s COLLATE RTRIM = p",
    "max(r, i) / 2",
    "json_array(json_extract(s, '$.a'))",
    pytest.param("coalesce(r, 1)" + " / i" * 40, id="exponential"),
]


@pytest.mark.parametrize("output", [*CHANGED_OUTPUTS, "s LIKE 'a' ESCAPE 'X'"])
def test_definition_of_sqlite_that_would_change_is_named(shell, output):
    with closing(sqlite3.connect(":memory:")) as source:
        source.executescript(f"{SQLITE_TABLE} CREATE VIEW odd AS SELECT {output} FROM t")
        succeeded, printed = load(shell, sqlite_dump(source))
    assert not succeeded and "odd would change its meaning" in printed


def test_rename_of_a_column_called_owner_is_not_skipped(shell):
    assert load(shell, "CREATE TABLE t (owner INT); ALTER TABLE t RENAME owner TO boss; SELECT boss FROM t") == (
        True,
        "",
    )


@pytest.mark.parametrize("command", ["ANALYZE", "vacuum analyze"])
def test_script_runs_a_plain_analyze_and_skips_other_forms(shell, command):
    assert load(shell, f"CREATE TABLE t (k int PRIMARY KEY); {command};") == (True, "")
    succeeded, printed = load(shell, f"{command} main.t; {command} VERBOSE t; ANALYZE (VERBOSE) t; VACUUM t;")
    assert succeeded
    assert "are skipped" in printed
    assert load(shell, f"CREATE INDEX i ON t (k); {command} i; {command} ONLY t; {command} pg_catalog.pg_class;")[0]
