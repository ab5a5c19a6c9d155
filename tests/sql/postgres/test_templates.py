"""Statements that differ only in their literals share a plan, and give the same answers as without that."""

import pytest

from argosy.sql.postgres import engine
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.templates import Templates
from tests.sql.postgres.parser.statements_support import answer_lines
from tests.sql.support.postgres_client import PostgresClient

pytestmark = pytest.mark.quick


def match(text: str):
    templates = Templates()
    assert templates.match(text) is None
    return templates.match(text)


def test_only_the_values_of_columns_become_parameters():
    template, values = match("""SELECT 1, "a'2" FROM t3 WHERE a=-4 AND b IN ('it''s', 5.0) AND c LIKE 'x%' LIMIT 6""")
    assert values == [-4, "it's", 5]
    assert (
        template.source.text == """SELECT 1, "a'2" FROM t3 WHERE a= $1  AND b IN ( $2 ,  $3 ) AND c LIKE 'x%' LIMIT 6"""
    )


@pytest.mark.parametrize(
    "literal", ["E'a\\'' ", "'a'\n'b'", "1 -- '\n", "$$1$$", "date '2020-01-01'", "'a", "1; SELECT 2"]
)
def test_irregular_text_has_no_template(literal):
    assert match(f"SELECT * FROM t WHERE a = {literal}") is None


def test_a_known_shape_is_not_parsed(pg, monkeypatch):
    pg("CREATE TABLE t (id int PRIMARY KEY, s text)")
    for number in range(5):
        if number == 2:
            monkeypatch.delattr(engine, "parse_script")
        assert pg(f"INSERT INTO t VALUES ({number}, 'n{number}')") == "INSERT 0 1"
        assert pg(f"SELECT s FROM t WHERE id = {number}") == [(f"n{number}",)]


@pytest.mark.sampled(every=2)
@pytest.mark.extended
@pytest.mark.parametrize("kind", ["smallint", "numeric(4, 1)", "real", "varchar(3)", "char(3)", "date", "timestamptz"])
def test_a_template_gives_the_answers_of_the_text(pg, kind):
    pg(f"SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE t (v {kind}); CREATE INDEX ON t (v)")
    literals = ("1", "-2147483648", "99999", "0.15", "'1'", "'a  '", "'abcd'", "'2020-01-02 03:04'", "'today'")
    forms = ("INSERT INTO t VALUES ({})", "UPDATE t SET v = {0} WHERE v <> {0}", "DELETE FROM t WHERE v IN ({0}, {0})")
    for literal in literals:
        for form in forms:
            text, answers = form.format(literal) + " RETURNING v", []
            for each in (f"{text} -- as text", text, text):
                pg("BEGIN")
                answers.append(answer_lines(pg, each))
                pg("ROLLBACK")
            assert answers[0] == answers[2], text
        answer_lines(pg, forms[0].format(literal))


def test_a_literal_follows_the_type_that_another_gateway_gives_its_column(pg):
    other = PostgresClient(PostgresEngine(pg.engine.database.router), pg.wait)
    pg("CREATE TABLE t (v date)")
    insert = "INSERT INTO t VALUES ('2020-01-02 03:04') RETURNING v"
    assert [pg.text(insert) for _ in range(3)] == [[("2020-01-02",)]] * 3
    other("DROP TABLE t; CREATE TABLE t (v timestamp)")
    assert [pg.text(insert) for _ in range(3)] == [[("2020-01-02 03:04:00",)]] * 3
    other("DROP TABLE t")
    assert pg.error(f" {insert}").offset == pg.error(f" {insert}").offset == insert.index("t VALUES") + 1


@pytest.mark.extended
@pytest.mark.parametrize(
    ("kind", "literal", "expected"),
    [
        ("interval day", "'30'", "30 days"),
        ("interval minute to second", "'1:30'", "00:01:30"),
        ("interval", "'2'::interval hour", "02:00:00"),
        ("months", "'14'", "1 year 2 mons"),
        ("interval", "'14'::months", "1 year 2 mons"),
        ("text", "'2'::interval year", "2 years"),
        ("text", "'101'::bit(5)", "10100"),
        ("text", "'abcd'::varchar(2)", "ab"),
        ("timestamp(0)", "'2020-01-02 03:04:05.6'", "2020-01-02 03:04:06"),
        ("numeric(3, 1)", "'1.25'", "1.3"),
    ],
)
def test_every_path_reads_a_literal_with_its_modifier(pg, kind, literal, expected):
    pg(f"BEGIN; CREATE DOMAIN months AS interval month; CREATE TABLE t (v {kind})")
    for row_count in (1, 20):
        insert = "INSERT INTO t VALUES " + ", ".join([f"({literal})"] * row_count)
        for text in (insert, f"{insert} RETURNING v", f"UPDATE t SET v = {literal}"):
            for _ in range(3):
                pg(text)
                assert pg.text("SELECT DISTINCT v::text FROM t") == [(expected,)], text
    if "::" in literal and kind == "interval":
        pg("CREATE INDEX ON t (v)")
        assert [pg(f"SELECT v FROM t WHERE v <> {literal}") for _ in range(3)] == [[]] * 3
        assert [len(pg(f"SELECT v FROM t WHERE v = {literal}")) for _ in range(3)] == [126] * 3
