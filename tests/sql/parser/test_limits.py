"""Tests of the parser's limits on size and nesting, of error positions, and of errors for unsupported features."""

import pytest

from argosy.sql.base import limits
from argosy.sql.base.errors import SQLSTATE_NAMES, SqlError
from argosy.sql.parser import parser as parse


def parse_error(text: str) -> SqlError:
    with pytest.raises(SqlError) as caught:
        parse.parse(text)
    return caught.value


@pytest.fixture
def no_parser(monkeypatch):
    """Fail the test if sqlglot's parser is reached."""

    def parser():
        raise AssertionError("the limits must be checked before the parser runs")

    monkeypatch.setattr(parse._dialect, "parser", parser)


@pytest.mark.parametrize("name", ["date", "timestamp", "decimal", "struct", "array", "interval"])
def test_nested_type_names_are_rejected_before_parsing(no_parser, name):
    error = parse_error("SELECT " + f"{name}(" * 24 + "1" + ")" * 24)
    assert error.state == "54001"
    assert error.position == (1, 8 + (limits.TYPE_DEPTH_MAX + 1) * (len(name) + 1) - 1)


@pytest.mark.parametrize(
    "text",
    [
        "SELECT " + "(" * 111 + "1" + ")" * 111,
        "SELECT " + "NOT " * 111 + "TRUE",
        "SELECT " + "- " * 111 + "1",
        "SELECT " + "CASE WHEN TRUE THEN " * 111 + "1" + " END" * 111,
        "SELECT " + "abs(" * 111 + "1" + ")" * 111,
    ],
)
def test_deep_nesting_is_rejected_before_parsing(no_parser, text):
    assert parse_error(text).state == "54001"


@pytest.mark.parametrize("text", ["INSERT INTO t (a, NOT) VALUES (1)", "CREATE TABLE t (a INTEGER PRIMARY KEY, NOT)"])
def test_text_that_would_hang_the_parser_is_rejected(text):
    error = parse_error(text)
    assert (error.state, error.position) == ("42601", (1, text.index("NOT") + 1))


def test_byte_and_token_limits_apply_before_parsing(no_parser):
    assert parse_error("SELECT '" + "é" * (limits.STATEMENT_BYTES_MAX // 2) + "'").state == "54000"
    assert parse_error("SELECT " + "1," * (limits.TOKENS_MAX // 2) + "1").state == "54000"


def test_long_chains_are_accepted_and_deep_trees_rejected():
    parse.parse("SELECT 1 WHERE " + " OR ".join(["TRUE"] * 2_000))
    parse.parse("SELECT " + "+".join(["1"] * 100))
    assert parse_error("SELECT " + "+".join(["1"] * 1_002)).state == "54001"


@pytest.mark.long
def test_case_and_coalesce_may_be_long(run):
    whens = " ".join(f"WHEN {number} THEN 'v{number}'" for number in range(3_000))
    text = (
        f"SELECT CASE k {whens} END, coalesce({'nullif(k, 2999), ' * 3_000} k + 1) FROM (VALUES (2999), (5)) AS t (k)"
    )
    assert run(text) == [("v2999", 3000), ("v5", 5)]


def test_repeated_subexpressions_count_toward_the_limit():
    text = "TRUE"
    for _ in range(20):
        text = f"({text} BETWEEN TRUE AND TRUE)"
    assert parse_error(f"SELECT {text}").state == "54001"


def test_query_count_and_depth_are_limited():
    def nested(depth):
        return "SELECT a FROM " + "(SELECT a FROM " * depth + "t" + ") AS t" * depth

    parse.parse(nested(limits.QUERY_DEPTH_MAX - 1))
    assert parse_error(nested(limits.QUERY_DEPTH_MAX)).state == "54001"
    parse.parse(" UNION SELECT ".join(["SELECT 1"] + ["1"] * (limits.QUERIES_MAX - 2)))
    assert parse_error(" UNION SELECT ".join(["SELECT 1"] + ["1"] * 10_000)).state == "54000"
    assert parse_error(" EXCEPT SELECT 2 UNION SELECT ".join(["SELECT 1"] * 1_000)).state == "42601"


def test_with_query_counts_at_each_use():
    def chain(length, width):
        names = [
            f"q{n} AS (SELECT 1 FROM {', '.join([f'q{n - 1} AS x{m}' for m in range(width)])})"
            for n in range(1, length)
        ]
        return f"WITH q0 AS (SELECT 1), {', '.join(names)} SELECT * FROM q{length - 1}"

    parse.parse(chain(limits.QUERY_DEPTH_MAX - 1, 1))
    assert parse_error(chain(limits.QUERY_DEPTH_MAX + 1, 1)).state == "54001"
    assert parse_error(chain(8, 3)).state == "54000"
    deep, wide = "+".join(["1"] * 100), " OR ".join(["TRUE"] * 20_000)
    assert (
        parse_error(f"WITH q AS (SELECT {wide}) SELECT * FROM {', '.join(f'q AS q{n}' for n in range(9))}").state
        == "54001"
    )
    parse.parse(f"WITH q AS (SELECT {deep} AS a) SELECT * FROM q")


@pytest.mark.parametrize(
    ("text", "name", "expected_position"),
    [
        ("SELECT a FROM t UNION BY NAME SELECT 2", "BY NAME in UNION", (1, 8)),
        ("SELECT * FROM t, LATERAL (SELECT 1) AS v", "LATERAL in FROM", (1, 34)),
        ("SELECT sum(a) WITHIN GROUP (ORDER BY b) FROM t", "WITHIN GROUP", (1, 8)),
        ("INSERT INTO t VALUES (1) RETURNING a INTO b", "INTO in RETURNING", (1, 43)),
        ("CREATE TABLE t (a TIMETZ PRIMARY KEY)", "type TIMETZ", (1, 17)),
        ("CREATE TABLE t (a INTEGER PRIMARY KEY, b INTEGER CHECK (b > (SELECT 1)))", "a subquery in CHECK", (1, 69)),
        ("CREATE TABLE t (a INTEGER PRIMARY KEY, CHECK (a IN (SELECT 1)))", "a subquery in CHECK", (1, 60)),
        ("CREATE TABLE t (a INTEGER PRIMARY KEY, CHECK (a > ?))", "a parameter in CHECK", (1, 51)),
        ("CREATE TABLE t (a INTEGER PRIMARY KEY, CHECK (:a))", "a parameter in CHECK", (1, 47)),
        ("CREATE TABLE t (a INTEGER DEFAULT ?)", "a parameter in DEFAULT", (1, 35)),
        ("CREATE TABLE t (a INTEGER DEFAULT (SELECT 1))", "a subquery in DEFAULT", (1, 43)),
        ("CREATE MATERIALIZED VIEW v AS SELECT 1", "CREATE MATERIALIZED VIEW", (1, 8)),
        ("CREATE INDEX i ON t (a COLLATE german)", "COLLATE german in an index", (1, 38)),
        ("CREATE INDEX i ON t (a) NULLS NOT DISTINCT", "NULLS NOT DISTINCT", (1, 25)),
        ("CREATE TABLE t (a INTEGER PRIMARY KEY DEFERRABLE)", "DEFERRABLE in a PRIMARY KEY", (1, 39)),
        ("CREATE TABLE t (a INTEGER, PRIMARY KEY (a) DEFERRABLE)", "DEFERRABLE in a PRIMARY KEY", (1, 44)),
        ("CREATE TABLE t (a TEXT COLLATE NOCASE)", "COLLATE nocase", (1, 32)),
        ("CREATE TABLE t (a TEXT UNIQUE ON CONFLICT REPLACE)", "ON CONFLICT REPLACE", (1, 43)),
        ("CREATE TABLE t (a TEXT) INHERITS (u)", "INHERITS", (1, 25)),
        ("CREATE TEMP TABLE t (a TEXT)", "TEMP", (1, 8)),
        ("INSERT OR FAIL INTO t VALUES (1)", "INSERT OR FAIL", (1, 21)),
        ("CREATE INDEX i ON t (a) WHERE a > ?", "a parameter in an index", (1, 31)),
        ("CREATE INDEX i ON t USING gist (a)", "an index USING GIST", (1, 27)),
        ("DROP TRIGGER v", "DROP TRIGGER", (1, 6)),
        ("CREATE VIEW v AS SELECT ?", "a parameter in a view", (1, 25)),
        ("INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE a = 1", "DUPLICATE in ON CONFLICT", (1, 50)),
        ("VACUUM", "VACUUM", (1, 1)),
        ("EXPLAIN " * 20_000 + "SELECT 1", "EXPLAIN EXPLAIN", (1, 9)),
        ("DELETE FROM t JOIN u ON t.a = u.a", "JOINS in a table", (1, 13)),
        ("UPDATE t JOIN u ON t.a = u.a SET a = 1", "JOINS in a table", (1, 8)),
    ],
)
def test_unsupported_feature_is_reported_with_name_and_position(text, name, expected_position):
    error = parse_error(text)
    assert error.state == "0A000"
    assert name in error.message
    assert error.position == expected_position


def test_statement_unknown_to_sqlglot_is_rejected_without_logging(caplog):
    error = parse_error("CREATE TABLE t a INTEGER PRIMARY KEY")
    assert (error.state, error.position) == ("42601", (1, 16))
    assert not caplog.records


def test_syntax_errors_have_a_position():
    assert parse_error("SELECT a FROM t WHERE a ~").state == "42601"
    assert parse_error("SELECT 1; SELECT 2").position == (1, 11)
    assert parse_error("SELECT 'abc").state == "42601"
    assert parse_error("CREATE DEFAULT LIKE t (a INTEGER PRIMARY KEY)").state == "0A000"
    assert parse_error("INSERT INTO t AS (a) VALUES (1)").state == "42601"
    assert parse_error("CREATE TABLE t (a INTEGER PRIMARY KEY, UNIQUE ())").state == "42601"
    assert parse_error("INSERT INTO t VALUES (1) ON CONFLICT WHERE a").position == (1, 44)
    assert parse_error("SELECT a NOT IS NULL").position == (1, 14)
    assert parse_error("SELECT a IS").position == (1, 10)
    assert parse_error("").state == "42601"


@pytest.mark.parametrize(
    "text",
    [
        "SELECT t.a FROM t JOIN u ON WHERE t.a = 1",
        "SELECT t.a FROM t JOIN u USING ()",
        "SELECT t.a FROM t JOIN u USING",
        "SELECT a FROM t WHERE a IN (1,, 2)",
        "SELECT a FROM t GROUP BY HAVING TRUE",
        "SELECT a FROM t LIMIT",
        "INSERT INTO t (a, b) VALUES (1,, 2)",
        "UPDATE t SET WHERE a = 1",
        "INSERT INTO t VALUES (1) ON CONFLICT (a) DO UPDATE SET",
    ],
)
def test_empty_clause_is_rejected(text):
    assert parse_error(text).state == "42601"


@pytest.mark.parametrize("clause", ["WHERE a = 3", "SET b = 3", "RETURNING a RETURNING b", "RETURNING a WHERE a = 3"])
def test_update_rejects_a_repeated_clause(clause):
    assert parse_error(f"UPDATE t SET b = 1 WHERE b = 2 {clause}").state == "42601"


@pytest.mark.parametrize(
    ("text", "state", "expected_position"),
    [
        ("SELECT nope FROM t", "42703", (1, 8)),
        ("SELECT a\nFROM nowhere", "42P01", (2, 6)),
        ("SELECT a + b FROM t", "42804", (1, 8)),
        ("SELECT a FROM t WHERE b", "42804", (1, 23)),
        ("SELECT frobnicate(a) FROM t", "42883", (1, 8)),
        ("SELECT length(a) FROM t", "42883", (1, 8)),
        ("SELECT x.a FROM t", "42P01", (1, 8)),
        ("INSERT INTO t (a, nope) VALUES (1, 2)", "42703", (1, 19)),
        ("INSERT INTO t (a) VALUES (1, 2)", "21000", (1, 27)),
        ("UPDATE t SET a = 1, a = 2", "42701", (1, 21)),
        ("SELECT a FROM t GROUP BY b", "42803", (1, 8)),
        ("SELECT a FROM t WHERE count(*) > 1", "42803", (1, 23)),
        ("SELECT a FROM t LIMIT a", "42601", (1, 23)),
        ("SELECT a FROM t ORDER BY 2", "42703", (1, 26)),
        ("CREATE TABLE u (a INTEGER PRIMARY KEY, a TEXT)", "42701", (1, 40)),
        ("CREATE TABLE u (a INTEGER PRIMARY KEY, UNIQUE (a, nope))", "42703", (1, 51)),
        ("CREATE TABLE u (a INTEGER PRIMARY KEY, CHECK (a > nope))", "42703", (1, 51)),
        ("CREATE TABLE u (a INTEGER PRIMARY KEY CHECK (t.a > 1))", "42P01", (1, 46)),
        ("CREATE TABLE u (a INTEGER PRIMARY KEY, CHECK (sum(a) > 1))", "42803", (1, 47)),
        ("CREATE TABLE u (a INTEGER PRIMARY KEY, CHECK (a + 1))", "42804", (1, 47)),
        (
            "CREATE TABLE u (a INTEGER PRIMARY KEY, CONSTRAINT c CHECK (a > 1), CONSTRAINT c CHECK (TRUE))",
            "42710",
            (1, 87),
        ),
        (
            "CREATE TABLE u (a INTEGER PRIMARY KEY, CONSTRAINT c UNIQUE (a), CONSTRAINT c CHECK (TRUE))",
            "42710",
            (1, 84),
        ),
        ("CREATE INDEX i ON t (b, b)", "42701", (1, 25)),
        ("CREATE INDEX i ON nowhere (b)", "42P01", (1, 19)),
        ("CREATE INDEX taken ON t (b)", "42P07", (1, 14)),
        ("CREATE INDEX ON t", "42601", (1, 17)),
        ("DROP INDEX nope", "42704", (1, 12)),
    ],
)
def test_name_and_type_errors_have_a_position(run, text, state, expected_position):
    run("CREATE TABLE t (a INTEGER PRIMARY KEY, b TEXT)")
    run("CREATE INDEX taken ON t (b)")
    with pytest.raises(SqlError) as caught:
        run(text)
    assert caught.value.state == state
    assert caught.value.position == expected_position
    assert SQLSTATE_NAMES[state] in str(caught.value)
