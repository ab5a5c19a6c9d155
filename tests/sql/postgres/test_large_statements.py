"""Tests of wide tables, deep parentheses and long chains of operators, in both dialects."""

from decimal import Decimal
from functools import reduce
from operator import add

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import expression
from argosy.sql.parser.pg_query.expression import operators
from argosy.sql.parser.query.budget import ExpressionBudget


@pytest.fixture(params=["argosy", "postgres"])
def sql(request, run, pg):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, n INTEGER, d NUMERIC, r REAL, s TEXT, at TIMESTAMPTZ)")
    run("INSERT INTO t VALUES (1, 7, 1.25, 0.1, 'x', '2024-01-31 00:00+00'), (2, NULL, NULL, NULL, NULL, NULL)")
    return run if request.param == "argosy" else pg


def columns(count):
    return ", ".join(f"c{each} {'TEXT' if each % 2 else 'INTEGER'}" for each in range(count))


@pytest.mark.long
def test_widest_table_and_result(sql):
    sql(f"CREATE TABLE wide ({columns(1600)})")
    sql("INSERT INTO wide (c0, c1599) VALUES (1, 'a')")
    sql("UPDATE wide SET c1598 = 5 WHERE c1599 = 'a'")
    assert sql(f"SELECT *{', 0' * 64} FROM wide") == [(1, *[None] * 1597, 5, "a", *[0] * 64)]
    with pytest.raises(SqlError, match="more than 1664 columns"):
        sql(f"SELECT *{', 0' * 65} FROM wide")
    for statement in ("ALTER TABLE wide ADD more TEXT", "CREATE TABLE wider AS SELECT *, 1 AS more FROM wide"):
        with pytest.raises(SqlError, match="at most 1600 columns"):
            sql(statement)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("level", "innermost", "result"),
    [
        ("({} OR n = 0)", "n = 7", True),
        ("(n - {})", "1", 1),
        ("abs({})", "n", 7),
        ("coalesce({}, n)", "n", 7),
        ("CASE WHEN n = 0 THEN 0 ELSE {} END", "n", 7),
    ],
)
def test_hundred_levels(sql, level, innermost, result):
    text = innermost
    for _ in range(100):
        text = level.format(text)
    assert sql(f"SELECT k FROM t WHERE {text} = {result}") == [(1,)]


@pytest.mark.sampled(every=2)
def test_chain_of_thousand_operators(sql):
    chain = "n" + " + n - k" * 500
    assert sql(f"SELECT {chain} FROM t ORDER BY k") == [(3007,), (None,)]
    with pytest.raises(SqlError, match="more than 1000 operators"):
        sql(f"SELECT {chain} + 1 FROM t")


@pytest.mark.sampled(every=2)
def test_long_chain_can_be_stored_and_grouped(sql, pg):
    chain = "n" + " + 1" * 150
    sql(f"CREATE UNIQUE INDEX i ON t (({chain}))")
    sql(f"CREATE VIEW v AS SELECT {chain} AS a, count(*){' + max(k)' * 150} AS b FROM t GROUP BY {chain}")
    assert sql("SELECT * FROM v WHERE a > 0") == [(157, 151)]
    assert chain in pg.value("SELECT pg_get_indexdef('i'::regclass)")
    with pytest.raises(SqlError, match="23505"):
        sql("INSERT INTO t (k, n) VALUES (3, 7)")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("count", [100, 110, 119, 150])
def test_chain_finds_its_start_in_group_by(sql, count):
    key = "n" + " + k" * count
    query = f"SELECT {key} + 1, abs({key}), {key} - max(k) + 0.5 FROM t WHERE k = 1 GROUP BY {key}"
    assert sql(query) == [(count + 8, count + 7, count + 6.5)]
    for other in (f"{key} + n", f"k{key[1:]} + 1", f"{key[:-3]} - k + 1"):
        with pytest.raises(SqlError, match="42803"):
            sql(f"SELECT {other} FROM t GROUP BY {key}")


@pytest.mark.parametrize("count", [110, 150])
def test_chain_of_float_parameters_meets_a_numeric_exactly(run, count):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, d NUMERIC, r REAL)")
    run("INSERT INTO t VALUES (1, 1.25, 0.1)")
    chain, floats = "? + " * count, [0.1] * count
    assert repr(run(f"SELECT {chain} d FROM t WHERE k = 1", floats)) == repr([(count // 10 + Decimal("1.25"),)])
    assert run(f"SELECT {chain} r FROM t WHERE k = 1", floats) == [(reduce(add, floats) + 0.1,)]


def test_chain_within_the_depth_limit_is_stored(run):
    run(f"CREATE VIEW long AS SELECT 1{' + 1' * 119} AS a")
    assert run("SELECT a FROM long") == [(120,)]


def test_chain_equals_the_nested_operators(sql, monkeypatch):
    outputs = (
        "n * 3 / 2 % 7 - d + r, 0.1 + 0.2 + 0.3 + 0.4 + 0.5 + d, k + 1 + 0.1 + 0.2, s || 'a' || s || 'b', "
        "k + 1 + NULL + 2, "
        "at + INTERVAL '1 month' - INTERVAL '1 day' - at, k + k + k + k, k + k + k - k, n | 8 | 16 | (SELECT 32)"
    )
    nested = sql(f"SELECT {outputs} FROM t ORDER BY k")
    for module in (expression, operators):
        monkeypatch.setattr(module, "NESTED_OPERATORS_MAX", 1)
    monkeypatch.setattr(ExpressionBudget, "_can_nest", lambda *_: False)
    assert repr(sql(f"SELECT {outputs} FROM t AS chained ORDER BY k")) == repr(nested)


@pytest.mark.parametrize(
    "statement",
    [
        f"CREATE TABLE wide ({columns(257)})",
        f"CREATE TABLE indexed (k TEXT{', UNIQUE (k)' * 33})",
        f"CREATE VIEW long AS SELECT 1{' + 1' * 150} AS a",
        f"CREATE TABLE deep (k INTEGER CHECK ({'(' * 30}k{')' * 30} > 0))",
    ],
    ids=lambda statement: statement.split()[2],
)
def test_large_definition_is_stored(run, statement):
    run(statement)
