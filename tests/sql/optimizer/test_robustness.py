"""Tests that a wrong estimate, or a subquery that becomes a join, causes no quadratic work and no new error."""

import re

import pytest

from argosy.sql.executor.join import JoinMatcher
from tests.sql.support.distortion import distort_plans

ROWS = 600
UNDERESTIMATED = "a.s LIKE '%a%' AND a.s LIKE '%b%' AND a.k = a.y"  # All rows pass.


@pytest.fixture(scope="module")
def tables(module_session):
    for name in "ab":
        module_session(f"CREATE TABLE {name} (k INTEGER PRIMARY KEY, g INTEGER, y INTEGER, s TEXT)")
        module_session(f"CREATE INDEX {name}_g ON {name} (g)")
        module_session(f"INSERT INTO {name} SELECT n, n % 5, n, 'ab' FROM generate_series(1, {ROWS}) n")
    module_session("CREATE TABLE setting (g INTEGER, v TEXT)")
    module_session("INSERT INTO setting VALUES (1, '6'), (2, '7'), (9, 'on')")
    module_session("ANALYZE")
    return module_session


def analyzed(run, text):
    return "\n".join(line for (line,) in run(f"EXPLAIN ANALYZE {text}")).replace(",", "")


@pytest.mark.parametrize("condition", ["b.g = a.g", "b.k <= a.k", "b.g = a.g AND b.k + a.k > 0"])
@pytest.mark.parametrize(
    "form", ["LEFT JOIN b ON {} AND b.y = a.y WHERE", "WHERE EXISTS (SELECT 1 FROM b WHERE {} AND b.y = a.y) AND"]
)
def test_underestimated_input_does_not_reread_a_table_for_each_row(tables, form, condition):
    text = f"SELECT a.k FROM a {form.format(condition)} {UNDERESTIMATED} ORDER BY a.k"
    assert tables(text) == [(each + 1,) for each in range(ROWS)]
    plan = analyzed(tables, text)
    assert int(re.findall(r"(\d+) keys read", plan)[-1]) < 20 * ROWS, plan


def test_runs_of_a_subquery_share_a_hash_table(tables):
    inner = "SELECT count(*) FROM b WHERE b.k = a.k AND EXISTS (SELECT 1 FROM a z WHERE z.y = b.y + 1{})"
    text = f"SELECT sum(({inner})) FROM a"
    assert tables(text.format("")) == [(ROWS - 1,)]
    assert tables(text.format(" AND z.g > a.g") + " WHERE k <= 100") == [(80,)]
    plan = analyzed(tables, text.format(""))
    assert max(map(int, re.findall(r"rows (\d+) in", plan))) < 40 * ROWS, plan


def test_not_in_over_nullable_values_compares_no_pairs(tables, monkeypatch):
    monkeypatch.delattr(JoinMatcher, "pair")
    assert tables("SELECT k FROM a WHERE y + 1 NOT IN (SELECT y FROM b WHERE b.s = a.s)") == [(ROWS,)]


@pytest.mark.parametrize(
    "condition",
    [
        "k IN (SELECT CAST(v AS INTEGER) FROM setting s WHERE s.g = a.g)",
        "k IN (SELECT 49 / (9 - s.g) FROM setting s WHERE s.g = a.g)",
        "EXISTS (SELECT 1 FROM setting s WHERE s.g = a.g AND CAST(v AS INTEGER) = a.k)",
        "k IN (5, 6, 7) AND EXISTS (SELECT 1 FROM setting s WHERE s.g = a.g AND CAST(v AS INTEGER) > 0)",
    ],
)
def test_correlation_keeps_invalid_values_from_an_expression(tables, condition):
    assert tables(f"SELECT k FROM a WHERE {condition} ORDER BY k") == [(6,), (7,)]


def test_filter_keeps_the_order_of_a_sorted_subquery(tables, monkeypatch):
    distort_plans(monkeypatch, "correlated joins")
    text = "SELECT k FROM (SELECT * FROM a ORDER BY y DESC) s WHERE k IN (SELECT g FROM setting)"
    assert tables(text) == [(9,), (2,), (1,)]


def test_exists_tests_repeated_outer_values_once_in_a_batch(tables, monkeypatch):
    calls = []
    pair = JoinMatcher.pair
    monkeypatch.setattr(JoinMatcher, "pair", lambda *args: calls.append(1) or pair(*args))
    text = "SELECT count(*) FROM a WHERE EXISTS (SELECT 1 FROM b WHERE b.s = a.s AND b.y < a.g)"
    assert tables(text) == [(ROWS * 3 // 5,)]
    assert len(calls) < ROWS / 10


def test_filter_that_tells_equal_values_apart_keeps_partitions_whole(tables):
    tables("CREATE TABLE mixed (k INTEGER PRIMARY KEY, v)")
    tables.execute_many("INSERT INTO mixed VALUES (?, ?)", [(1, 1), (2, 1.0)])
    ranked = "SELECT v, row_number() OVER (PARTITION BY v ORDER BY k) AS n FROM mixed"
    assert tables(f"SELECT n FROM ({ranked}) r WHERE typeof(v) = 'real'") == [(2,)]
