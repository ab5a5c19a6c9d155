"""Statements that differ only in their literals share a plan, and give the same answers as without that."""

import pytest

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.parser.templates import MARK, SHARED_USES_MAX, Templates
from argosy.sql.postgres import engine
from argosy.sql.postgres.direct import DirectSession
from argosy.sql.postgres.engine import PostgresEngine, parse_one
from argosy.sql.postgres.statements import Prepared
from argosy.sql.session import planning, resources, templates
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR
from tests.sql.postgres.parser.statements_support import answer_lines
from tests.sql.support.postgres_client import PostgresClient

pytestmark = pytest.mark.quick


def copies(text: str) -> list[str]:
    """Return three forms of a text that share a template. A text that has been parsed runs as it is written."""
    return [text, f"{text} ", f"{text};"]


def match(text: str):
    cache = Templates(Dialect.POSTGRES, parse_one)
    assert cache.lift(text) is None
    parsed = cache.lift(text)
    return parsed and parsed.lifted


def test_only_the_values_of_columns_become_parameters():
    lifted = match("""SELECT 1, "a'2" FROM t3 WHERE a=-4 AND b IN ('it''s', 5.0) AND c LIKE 'x%' LIMIT 6""")
    assert lifted.rows == [(-4, "it's", 5)]
    assert (
        lifted.template.text.replace(MARK, "?")
        == """SELECT 1, "a'2" FROM t3 WHERE a=? AND b IN (?, ?) AND c LIKE 'x%' LIMIT 6"""
    )


@pytest.mark.parametrize(
    "literal", ["E'a\\'' ", "'a'\n'b'", "1 -- '\n", "$$1$$", "date '2020-01-01'", "'a", "1; SELECT 2", "1 AND b = $1"]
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


@pytest.mark.parametrize("dialect", Dialect)
def test_a_session_neither_parses_nor_plans_a_known_shape(run, pg, monkeypatch, dialect):
    session = run.session if dialect is Dialect.ARGOSY else DirectSession(pg.engine, "argosy", RELEASED_BEHAVIOR)
    run("CREATE TABLE t (id INTEGER PRIMARY KEY, s TEXT, d DATE, r REAL, f BOOLEAN)")
    flag = "1" if dialect is Dialect.ARGOSY else "'t'"
    for number in range(1, 6):
        if number == 3:
            for module, name in ((engine, "parse_script"), (resources, "parse"), (planning, "prepare")):
                monkeypatch.delattr(module, name)
        day = f"'2020-01-0{number}'"
        for text in (
            f"INSERT INTO t VALUES ({number}, {'NULL' if number == 4 else day}, {day}, {number}, {flag})",
            f"UPDATE t SET s = 'n{number}', r = r + 0.5 WHERE id = {number}",
        ):
            assert run.wait(session.execute(text)).count == 1
        query = f"SELECT s FROM t WHERE id = {number} AND d = {day} AND r > {number}.25 AND f = {flag} LIMIT 1"
        assert run.wait(session.execute(query)).next_nowait() == [(f"n{number}",)]


@pytest.mark.parametrize("zero", ["n -0", "n + -(0)", "n + - 0", "n + -+0", "n + - /* 7 */ 0", "n + - -- 7\n 0"])
def test_a_negated_zero_does_not_lose_the_sign_of_later_values(run, zero):
    run("CREATE TABLE t (n INTEGER)")
    run("INSERT INTO t VALUES (0)")
    for value in "1025":
        run(f"UPDATE t SET n = {zero.replace('0', value)} WHERE n < 1")
    assert run("SELECT n FROM t") == [(-8,)]


def test_a_partial_index_serves_every_statement_of_a_shape(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, n INTEGER)")
    run("CREATE INDEX high ON t (n) WHERE k > 10")
    for bound in range(20, 24):
        run(text := f"SELECT k FROM t WHERE n = 1 AND k > {bound}")
        assert any(planned == text for planned, _ in run.engine.schemas.latest.plans)


@pytest.mark.parametrize("condition", ["k = {}", "k = {} AND state = 'open'", "due = {}"])
def test_a_partial_index_leaves_other_statements_their_shared_plan(run, condition):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, state TEXT, due INTEGER)")
    run("CREATE INDEX open ON t (due) WHERE state = 'open'")
    for value in range(4):
        run(text := f"SELECT k FROM t WHERE {condition.format(value)}")
    assert not any(planned == text for planned, _ in run.engine.schemas.latest.plans)


@pytest.mark.parametrize("count", [1, 100])
def test_texts_that_keep_coming_get_plans_of_their_own(run, count):
    fresh = SqlEngine(run.engine.database.router)
    first, *texts = [f"SELECT * FROM t WHERE k = {key}" for key in range(count + 1)]
    fresh.lift_or_parse(first)
    uses = [{fresh.lift_or_parse(each).lifted is not None for each in texts} for _ in range(SHARED_USES_MAX + 2)]
    assert uses == [{True}] * SHARED_USES_MAX + [{False}] * 2


@pytest.mark.sampled(every=6)
@pytest.mark.extended
@pytest.mark.parametrize("kind", ["smallint", "numeric(4, 1)", "real", "varchar(3)", "char(3)", "date", "timestamptz"])
def test_a_template_gives_the_answers_of_the_text(pg, kind):
    pg(f"SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE t (v {kind}); CREATE INDEX ON t (v)")
    literals = ("1", "-2147483648", "99999", "0.15", "'1'", "'a  '", "'abcd'", "'2020-01-02 03:04'", "'today'")
    forms = ("INSERT INTO t VALUES ({})", "UPDATE t SET v = {0} WHERE v <> {0}", "DELETE FROM t WHERE v IN ({0}, {0})")
    for literal in literals:
        for form in forms:
            text, answers = form.format(literal) + " RETURNING v", []
            for each in (f"/* as text */ {text}", text, f"{text} "):
                pg("BEGIN")
                answers.append(answer_lines(pg, each))
                pg("ROLLBACK")
            assert answers[0] == answers[2], text
        answer_lines(pg, forms[0].format(literal))


def test_a_literal_follows_the_type_that_another_gateway_gives_its_column(pg):
    other = PostgresClient(PostgresEngine(pg.engine.database.router), pg.wait)
    pg("CREATE TABLE t (v date)")
    insert = "INSERT INTO t VALUES ('2020-01-02 03:04') RETURNING v"
    assert [pg.text(each) for each in copies(insert)] == [[("2020-01-02",)]] * 3
    other("DROP TABLE t; CREATE TABLE t (v timestamp)")
    assert [pg.text(each) for each in copies(insert)[::-1]] == [[("2020-01-02 03:04:00",)]] * 3
    other("DROP TABLE t")
    assert pg.error(f" {insert}").offset == pg.error(f" {insert}").offset == insert.index("t VALUES") + 1


@pytest.mark.sampled(every=3)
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
            for each in copies(text):
                pg(each)
                assert pg.text("SELECT DISTINCT v::text FROM t") == [(expected,)], text
    if "::" in literal and kind == "interval":
        pg("CREATE INDEX ON t (v)")
        assert [pg(each) for each in copies(f"SELECT v FROM t WHERE v <> {literal}")] == [[]] * 3
        assert [len(pg(each)) for each in copies(f"SELECT v FROM t WHERE v = {literal}")] == [126] * 3


@pytest.mark.parametrize("odd_row", [(9, 1), (2, 1), (9, 13), (9, None), (9, "x"), (9, 1.5)])
def test_executemany_inserts_together_with_the_outcome_of_separate_statements(run, pg, monkeypatch, odd_row):
    session = DirectSession(pg.engine, "argosy", RELEASED_BEHAVIOR)
    pg("CREATE TABLE t (k int PRIMARY KEY, n int NOT NULL CHECK (n <> 13))")
    rows = [*((key, 1) for key in range(4)), odd_row, *((key, "2") for key in range(4, 8))]

    def outcome():
        pg("DELETE FROM t")
        try:
            return run.wait(session.execute_many("INSERT INTO t VALUES ($1, $2)", rows)), pg("SELECT * FROM t")
        except SqlError as error:
            return str(error), pg("SELECT * FROM t")

    counts, insert = [], templates._insert_rows
    monkeypatch.setattr(templates, "_insert_rows", lambda *given: counts.append(len(given[1])) or insert(*given))
    together = outcome()
    assert counts[0] >= 3
    monkeypatch.setattr(Prepared, "inserts_one_row", False)
    assert together == outcome()
