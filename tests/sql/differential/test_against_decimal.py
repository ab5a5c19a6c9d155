"""Differential tests of exact arithmetic, with Python's `decimal` module as the oracle.

SQLite computes with floats, so it cannot judge these results. Each random expression is generated together with its
value for every row of a table, and is then used in every position that a statement offers.
"""

import operator
from collections.abc import Callable
from dataclasses import dataclass
from decimal import ROUND_HALF_UP, Context, Decimal, localcontext
from math import ceil, floor, trunc
from random import Random

import pytest
from hypothesis import given, note
from hypothesis import strategies as st

from tests.sql.support.distortion import distort_plans

EXAMPLES = 60
WIDE = Context(prec=1000, rounding=ROUND_HALF_UP)
IDS = (1, 2, 3, 4)
CENTS = (7, -1999, 50, 0)
PRICES = tuple(map(Decimal, ("0.07", "19.99", "-0.50", "12345678901234567.25")))
LITERALS = ("0.1", "0.2", "0.06", "0.01", "0.07", "100.0", "2.5", "0.0", "1e3", "1.5e-4", "9007199254740993.5")


def rounded(value: Decimal, places: int) -> Decimal:
    if value.as_tuple().exponent >= -places:
        return value
    return value.quantize(Decimal(1).scaleb(-places), context=WIDE)


def quotient(left: Decimal, right: Decimal) -> Decimal:
    scale = max(0, -left.as_tuple().exponent, -right.as_tuple().exponent)
    return Context(max(38, (left / right).adjusted() + 1 + scale), ROUND_HALF_UP).divide(left, right)


UNARY: dict[str, Callable] = {
    "(- {})": operator.neg,
    "abs({})": abs,
    "round({})": lambda value: rounded(value, 0),
    "round({}, 2)": lambda value: rounded(value, 2),
    "floor({})": floor,
    "ceil({})": ceil,
    "trunc({})": trunc,
    "coalesce(NULL, {})": lambda value: value,
    "(SELECT {})": lambda value: value,
    "(SELECT x FROM (SELECT {} AS x) AS d)": lambda value: value,
    "(SELECT sum(x) FROM (VALUES ({}), (0.1)) AS d (x))": lambda value: value + Decimal("0.1"),
    "(SELECT avg(x) FROM (SELECT {} AS x UNION ALL SELECT 1) AS d)": lambda value: quotient(value + 1, Decimal(2)),
}
BINARY: dict[str, Callable] = {
    "({} + {})": operator.add,
    "({} - {})": operator.sub,
    "({} * {})": operator.mul,
    "coalesce({} / nullif({}, 0), 0)": lambda left, right: quotient(left, right) if right else 0,
    "coalesce({} % nullif({}, 0), 0)": lambda left, right: WIDE.remainder(left, right) if right else 0,
    "least({}, {})": min,
    "greatest({}, {})": max,
    "CASE WHEN {0} < {1} THEN {0} ELSE 0.3 END": lambda left, right: left if left < right else Decimal("0.3"),
}


@dataclass(frozen=True)
class Term:
    """An expression and its value in each row. `numeric` is true if its type is NUMERIC."""

    text: str
    values: tuple[Decimal, ...]
    numeric: bool = False


def literal(text: str) -> Term:
    return Term(text, (Decimal(text),) * len(IDS))


def apply_template(template: str, function: Callable, *arguments: Term) -> Term:
    with localcontext(WIDE):
        values = tuple(+Decimal(function(*row)) for row in zip(*(each.values for each in arguments), strict=True))
    text = template.format(*(each.text for each in arguments))
    numeric = arguments[0].numeric if template.startswith("CASE") else any(each.numeric for each in arguments)
    return Term(text, values, numeric)


def random_term(rng: Random, depth: int) -> Term:
    """Generate an expression that is not an INTEGER, so that no division truncates."""
    if not depth:
        return Term("t.price", PRICES, numeric=True) if rng.randrange(6) == 5 else literal(rng.choice(LITERALS))
    left = random_term(rng, depth - 1)
    if rng.randrange(3) == 2:
        return apply_template(*rng.choice(list(UNARY.items())), left)
    rights = (random_term(rng, rng.randrange(depth)), Term("t.cents", tuple(map(Decimal, CENTS))), literal("3"))
    return apply_template(*rng.choice(list(BINARY.items())), left, rng.choice(rights))


def check_term(run, term: Term) -> None:
    text, expected = term.text, list(term.values)
    actual = [value for (value,) in run(f"SELECT {text} FROM t ORDER BY id")]
    assert actual == (expected if term.numeric else list(map(float, expected)))
    assert {type(each) for each in actual} == {Decimal if term.numeric else float}

    run("DELETE FROM results")
    run(f"INSERT INTO results SELECT id, {text}, {text} FROM t")
    assert run("SELECT n, r FROM results ORDER BY id") == [(each, float(each)) for each in expected]
    assert sorted(run(f"UPDATE t SET result = {text} RETURNING id, result")) == list(zip(IDS, expected, strict=True))

    pairs = [(one, other) for one in IDS for other in IDS]
    for sign, compare in (("=", operator.eq), ("<", operator.lt)):
        matches = [(one, other) for one, other in pairs if compare(expected[one - 1], expected[other - 1])]
        assert run(f"SELECT x.id, t.id FROM t, results x WHERE x.n {sign} {text} ORDER BY 1, 2") == matches
    for condition in (
        f"result IN ({text}, 1e99)",
        f"result BETWEEN {text} AND {text}",
        f"{text} IN (SELECT n FROM results)",
        f"EXISTS (SELECT 1 FROM results WHERE n = {text})",
        *([] if term.numeric else [f"EXISTS (SELECT 1 FROM results WHERE r = {text})"]),
    ):
        assert run(f"SELECT count(*) FROM t WHERE {condition}") == [(len(IDS),)], condition
    assert run(f"SELECT {text} FROM t EXCEPT SELECT n FROM results") == []


@pytest.mark.long
def test_random_expressions_match_decimal(run, example_settings):
    run("CREATE TABLE t (id INTEGER PRIMARY KEY, cents INTEGER, price NUMERIC(20, 2), result NUMERIC)")
    run("CREATE TABLE results (id INTEGER PRIMARY KEY, n NUMERIC, r REAL)")
    run("CREATE INDEX by_n ON results (n)")
    run("CREATE INDEX by_r ON results (r)")
    run.execute_many("INSERT INTO t VALUES (?, ?, ?, NULL)", zip(IDS, CENTS, PRICES, strict=True))

    @example_settings(EXAMPLES)
    @given(st.randoms(use_true_random=False))
    def check(rng: Random) -> None:
        term = random_term(rng, rng.randint(1, 3))
        note(term.text)
        check_term(run, term)

    check()


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("indexed", [False, True], ids=["table scan", "index scan"])
@pytest.mark.parametrize("discount, parameters", [("0.06", ()), (":d", {"d": 0.06}), (":d", {"d": Decimal("0.06")})])
@pytest.mark.parametrize("default_variation", ["--off none --tiny 0"], ids=["all rules"])  # It checks the plan.
def test_tpch_q6_matches_decimal(run, indexed, discount, parameters, monkeypatch):
    distort_plans(monkeypatch, "indexes")
    rng = Random(6)
    rows = [
        (key, Decimal(rng.randint(90_000, 10_000_000)) / 100, Decimal(rng.randint(0, 10)) / 100, rng.randint(1, 50))
        for key in range(1_000)
    ]
    run("CREATE TABLE lineitem (k INTEGER PRIMARY KEY, price NUMERIC(15, 2), discount NUMERIC(15, 2), quantity INT)")
    if indexed:
        run("CREATE INDEX by_discount ON lineitem (discount)")
    run.execute_many("INSERT INTO lineitem VALUES (?, ?, ?, ?)", rows)
    query = (
        "SELECT sum(price * discount) FROM lineitem"
        f" WHERE discount BETWEEN {discount} - 0.01 AND {discount} + 0.01 AND quantity < 24"
    )
    expected = sum(price * rate for _, price, rate, quantity in rows if 5 <= rate * 100 <= 7 and quantity < 24)
    assert run(query, parameters) == [(expected,)]
    assert ("by index by_discount" in str(run(f"EXPLAIN {query}", parameters))) is indexed
