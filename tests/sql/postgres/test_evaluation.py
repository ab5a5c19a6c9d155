"""Tests of the number and the order of the evaluations of expressions."""

from pathlib import Path

import pytest

SECTIONS = Path(__file__).with_name("evaluation.txt").read_text().split("\n== ")[1:]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_expressions_are_evaluated_in_the_recorded_order_and_number(pg, section):
    pg.check_script(section)


@pytest.mark.parametrize(
    ("query", "expected", "calls"),
    [
        ("SELECT CASE CAST(nextval('s') AS REAL) WHEN 9 THEN 'x' WHEN 1 THEN 'a' END", [("a",)], 1),
        ("SELECT CAST(nextval('s') AS TEXT) BETWEEN '1' AND '1'", [(True,)], 1),
        ("SELECT (nextval('s'), nextval('s'), 1) > (1, 2, 0)", [(True,)], 2),
        ("SELECT (nextval('s'), 1) IN ((0, 1), (1, 1))", [(True,)], 1),
        ("UPDATE t SET (a, b) = (SELECT n, n FROM (SELECT nextval('s') AS n)) RETURNING a, b", [(1, 1)] * 3, 1),
        ("UPDATE t SET a = (SELECT nextval('s') WHERE b = 0) RETURNING a", [(1,), (2,), (3,)], 3),
        ("SELECT nextval('s'), k FROM t ORDER BY -k LIMIT 2", [(1, 3), (2, 2)], 2),
        ("WITH r AS (SELECT nextval('s') AS n) SELECT x.n, y.n FROM r x, r y", [(1, 1)], 1),
        ("SELECT group_concat(nextval('s') ORDER BY nextval('s') DESC) FROM t", [("3,2,1",)], 3),
        ("SELECT (SELECT max(k) + nextval('s')) FROM t", [(4,)], 1),
        (
            "INSERT INTO t VALUES (1, nextval('s'), 0) ON CONFLICT (k) DO UPDATE SET a = excluded.a, b = excluded.a "
            "RETURNING a, b",
            [(1, 1)],
            1,
        ),
    ],
)
def test_the_other_dialect(run, query, expected, calls):
    run("CREATE SEQUENCE s")
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER)")
    run("INSERT INTO t VALUES (1, 0, 0), (2, 0, 0), (3, 0, 0)")
    assert run(query) == expected
    assert run("SELECT currval('s')") == [(calls,)]


def test_a_literal_of_a_row_subquery_takes_the_type_of_its_column(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, d DATE, n NUMERIC)")
    run("INSERT INTO t (k) VALUES (1)")
    run("UPDATE t SET (d, n) = (SELECT '2024-02-29', 0.1)")
    assert run("SELECT CAST(d AS TEXT), CAST(n AS TEXT) FROM t") == [("2024-02-29", "0.1")]


def test_nested_outer_aggregates_cannot_multiply_the_planning_time(pg, monkeypatch):
    monkeypatch.setattr("argosy.sql.planner.context.TRIALS_MAX", 20)
    query = "1"
    for _ in range(7):
        query = f"(SELECT max({query}))"
    assert pg.error(f"SELECT {query}").state == "54001"
