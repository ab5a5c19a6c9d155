"""Differential tests of formulas, with `Fraction` and the arithmetic that rounds each operator as the oracles."""

import operator
from decimal import ROUND_HALF_UP, Context, Decimal
from fractions import Fraction
from math import trunc
from random import Random
from typing import NamedTuple

import pytest

from tests.sql.support.stepwise import stepwise_arithmetic

ROW = {"i": 7, "j": -12, "p": Decimal("2.59"), "q": Decimal("-1200.500")}
LITERALS = ("3", "12", "60", "8", "60.0", "0.07", "2.5", "1.2e3", "0.125", "365.25", "1e-3")
OPERATORS = {"+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv}
SHORT = Context(38, ROUND_HALF_UP)
BATCH = 50


class Term(NamedTuple):
    text: str
    value: Fraction
    is_integer: bool
    is_exact: bool = True  # No quotient needs more than 38 digits.
    has_exact_operands: bool = True


def random_term(rng, depth):
    if not depth:
        text = rng.choice((*ROW, *LITERALS))
        return Term(text, Fraction(ROW.get(text, text)), text in "ij" or text.isdigit())
    left, right = random_term(rng, depth - 1), random_term(rng, rng.randrange(depth))
    if rng.random() < 0.1:
        return Term(f"(- {left.text})", -left.value, left.is_integer, left.is_exact, left.is_exact)
    left, right = rng.sample((left, right), 2)
    symbol = rng.choice("+-*//" if right.value else "+-*")
    value, is_integer = OPERATORS[symbol](left.value, right.value), left.is_integer and right.is_integer
    value = Fraction(trunc(value)) if is_integer else value
    operands = left.is_exact and right.is_exact
    is_exact = operands and (symbol != "/" or SHORT.divide(value.numerator, value.denominator) == value)
    return Term(f"({left.text} {symbol} {right.text})", value, is_integer, is_exact, operands)


def results(run, terms, suffix=""):
    (row,) = run(f"SELECT {', '.join(f'CAST({each.text} AS NUMERIC)' for each in terms)} FROM t{suffix}")
    return row


@pytest.mark.parametrize("count", [300, pytest.param(5_000, marks=pytest.mark.long)])
def test_random_trees_are_rounded_once(run, count):
    run("CREATE TABLE t (i INTEGER, j INTEGER, p NUMERIC(10, 2), q NUMERIC)")
    run("INSERT INTO t VALUES (?, ?, ?, ?)", tuple(ROW.values()))
    rng, differing = Random(count), 0
    for _ in range(count // BATCH):
        terms = [random_term(rng, rng.randint(1, 5)) for _ in range(BATCH)]
        with stepwise_arithmetic(run.engine):
            stepwise = results(run, terms, " ")
        for term, result, earlier in zip(terms, results(run, terms), stepwise, strict=True):
            digits = max(SHORT.prec, len(result.as_tuple().digits))
            assert result == Context(digits, ROUND_HALF_UP).divide(*term.value.as_integer_ratio()), term.text
            assert not term.has_exact_operands or str(result) == str(earlier), term.text
            differing += result != earlier
    assert differing > count // 10
