"""Results, result types and SQLSTATEs of expressions, as PostgreSQL 17 gives them.

In each text file, a query is followed by a SQLSTATE, or by the types of its columns and its rows in the text format.
"""

from pathlib import Path

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.postgres import patterns


def outcome(pg, query):
    try:
        answer = pg.answer(query)
    except SqlError as error:
        return [error.state]
    rows = (["NULL" if each is None else repr(each) for each in row] for row in answer.texts)
    return [" | ".join(each) for each in (answer.types, *rows) if each]


@pytest.mark.parametrize("topic", ["numbers", "text", "times", "edges"])
def test_queries_give_what_postgres_gives(sample, topic):
    cases = Path(__file__).with_name(f"{topic}.txt").read_text(encoding="utf-8").split("\n\n")
    for query, *expected in map(str.splitlines, cases):
        assert outcome(sample, query) == expected, query


def test_values_that_the_engine_lacks_are_refused(pg):
    for value in ("'NaN'::numeric", "'inf'::float8::numeric", "'infinity'::date", "'24:00'::time", "'1'::money"):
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
