"""Results, result types and SQLSTATEs of expressions, as PostgreSQL 17 gives them.

In each text file, a query is followed by a SQLSTATE, or by the types of its columns and its rows in the text format.
"""

from pathlib import Path

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.pg_library import patterns


def outcome(pg, query):
    try:
        answer = pg.answer(query)
    except SqlError as error:
        return [error.state]
    rows = (["NULL" if each is None else repr(each) for each in row] for row in answer.texts)
    return [" | ".join(each) for each in (answer.types, *rows) if each]


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize("topic", ["numbers", "text", "times", "edges"])
def test_queries_give_what_postgres_gives(sample, topic):
    cases = Path(__file__).with_name(f"{topic}.txt").read_text(encoding="utf-8").split("\n\n")
    for query, *expected in map(str.splitlines, cases):
        assert outcome(sample, query) == expected, query


SECTIONS = Path(__file__).with_name("statements.txt").read_text().split("\n== ")[1:]


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_expressions_give_the_results_and_types_of_postgres(pg, section):
    pg.check_script(section)


def test_an_inet_index_serves_equality_and_nothing_that_needs_an_order(pg):
    pg("CREATE TABLE t (id int PRIMARY KEY, ip inet, n int); CREATE INDEX by_ip ON t (ip)")
    pg("CREATE INDEX high ON t (n) WHERE ip > '10.0.0.2'")
    assert "by_ip" in str(pg("EXPLAIN SELECT * FROM t WHERE ip = '10.0.0.2'"))
    plan = str(pg("EXPLAIN SELECT * FROM t WHERE ip > '10.0.0.2' AND n = 1 ORDER BY ip LIMIT 1"))
    assert "by_ip" not in plan
    assert "high" not in plan


def test_every_way_of_writing_keeps_a_long_numeric(pg, run):
    pg("CREATE TABLE t (n numeric(78, 0))")
    large = str(2**128 - 1)
    pg("INSERT INTO t VALUES ($1)", large)
    pg.answers("COPY t FROM STDIN", [f"{large}\n".encode()])
    run("INSERT INTO t VALUES (CAST(? AS NUMERIC))", (large,))
    run(f"INSERT INTO t VALUES ({large})")
    assert pg.text("DELETE FROM t RETURNING n") == [(large,)] * 4
    pg("INSERT INTO t VALUES " + ", ".join(["(1e40)"] * 10))
    assert pg.text("SELECT DISTINCT n FROM t") == [(str(10**40),)]


def test_the_other_dialect_reads_dates_alike(run):
    def value(expression):
        return run(f"SELECT CAST({expression} AS TEXT)")[0][0]

    assert value("to_date('05/01/2024', 'MM/DD/YY')") == "2024-05-01"
    assert value("to_timestamp('2024 03:30 P.M.', 'YYYY HH12:MI P.M.')").startswith("2024-01-01 15:30:00")
    assert value("to_timestamp('2024 12:30:01.2345', 'YYYY HH:MI:SS.MS')").startswith("2024-01-01 12:30:01.234")
    assert value("CAST('Tue Mar  5 10:11:12 UTC 2024' AS TIMESTAMP)") == "2024-03-05 10:11:12"
    for arguments in ("'05/01/2024', 'YYYY/MM/DD'", "'2023 366', 'YYYY DDD'", "'0044 BC', 'YYYY BC'", "'', 'YYYY'"):
        with pytest.raises(SqlError, match="not a valid date"):
            value(f"to_date({arguments})")


def test_values_that_the_engine_lacks_are_refused(pg):
    for value in ("'NaN'::numeric", "'inf'::float8::numeric", "'infinity'::interval", "'24:00'::time", "'1'::money"):
        assert pg.error(f"SELECT {value}").state == "0A000", value
    assert pg.error("SELECT '0001-01-01 BC'::date").state == "22008"


def test_a_regular_expression_cannot_stall_the_gateway(pg, monkeypatch):
    monkeypatch.setattr(patterns, "MATCH_SECONDS_MAX", 0.01)
    assert pg.error("SELECT repeat('a', 80) || '!' ~ '^(a|aa)+\\1$'").state == "54000"
    assert pg.error("SELECT 'a' ~ '((a{255}){255}){255}'").state == "2201B"


def test_a_cached_plan_follows_the_time_zone(pg):
    query = "SELECT '2024-01-01'::timestamptz AT TIME ZONE 'UTC', '2024-01-01 00:00+00'::timestamptz::date"
    assert pg.text(query) == [("2024-01-01 00:00:00", "2024-01-01")]
    pg("SET TIME ZONE 'America/Lima'")
    assert pg.text(query) == [("2024-01-01 05:00:00", "2023-12-31")]
