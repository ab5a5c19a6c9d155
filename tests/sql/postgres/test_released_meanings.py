"""Expressions that keep the meaning that they have in stored data, although PostgreSQL gives them another."""

import pytest


@pytest.mark.parametrize(
    "query",
    [
        "SELECT (SELECT xmin FROM pg_am LIMIT 1) FROM (SELECT 5 AS xmin) box",
        "SELECT (SELECT sum(xmin) FROM pg_am LIMIT 1) FROM (VALUES (2), (3)) box (xmin)",
        "SELECT xmin FROM pg_am, (SELECT 5 AS xmin) box LIMIT 1",
        "SELECT (xmin).n FROM pg_am, (SELECT 5 AS n) xmin LIMIT 1",
        "SELECT length(amname) AS xmin FROM pg_am WHERE amname = 'btree' GROUP BY xmin",
    ],
)
def test_the_xmin_of_a_system_table_hides_no_other_name(pg, query):
    assert pg.text(query) == [("5",)]


@pytest.mark.parametrize(
    "body", ["sql AS 'SELECT xmin FROM pg_am'", "plpgsql AS 'BEGIN RETURN xmin FROM pg_am LIMIT 1; END'"]
)
def test_the_xmin_of_a_system_table_hides_no_variable(pg, body):
    pg.text(f"CREATE OR REPLACE FUNCTION edge(xmin int) RETURNS int LANGUAGE {body}")
    assert pg.text("SELECT edge(5)") == [("5",)]


def test_a_literal_and_a_bit_string_are_concatenated_as_text(pg):
    assert pg.text("SELECT 'mask ' || 5::bit(4), B'1' || '!', (B'1' || '0')::int") == [("mask 0101", "1!", "10")]
