"""Result types, float parameters and plans of expressions with decimal literals."""

from decimal import Decimal

import pytest


@pytest.fixture
def item(run):
    run("CREATE TABLE item (id INTEGER PRIMARY KEY, price NUMERIC(10, 2), cents INTEGER, ratio REAL)")
    run("INSERT INTO item VALUES (1, 0.50, 7, 0.1)")
    return run


@pytest.mark.parametrize(
    "statement, expected",
    [
        ("SELECT 0.1 + 0.2", 0.3),
        ("SELECT cents / 100.0 FROM item", 0.07),
        ("SELECT DISTINCT cents / 100.0 FROM item ORDER BY 1 LIMIT 1", 0.07),
        ("SELECT cents / 100.0 FROM item ORDER BY ratio", 0.07),
        ("SELECT sum(cents * 0.1) FROM item", 0.7),
        ("SELECT floor(2.5)", 2.0),
        ("SELECT sign(-2.5)", -1),
        ("SELECT power(2, 3)", 8.0),
        ("SELECT round(cents, 1) FROM item", Decimal(7)),
        ("SELECT CAST(2.5 AS INTEGER)", 3),
        ("VALUES (1.5)", 1.5),
        ("SELECT 1 UNION SELECT 1.0", 1.0),
        ("UPDATE item SET cents = 8 RETURNING cents / 100.0", 0.08),
        ("SELECT price * (1 - 0.07) FROM item", Decimal("0.4650")),
        ("SELECT price * (1 - CAST(0.07 AS REAL)) FROM item", 0.5 * (1 - 0.07)),
        ("SELECT ratio * 3.0 FROM item", 0.1 * 3),
    ],
)
def test_decimal_expression_has_the_expected_type(item, statement, expected):
    assert repr(item(statement)) == repr([(expected,)])


@pytest.mark.parametrize(
    "statement, expected",
    [
        ("SELECT 1 - :x", 1 - 0.07),
        ("SELECT ratio * (1.0 - :x) FROM item", 0.1 * (1 - 0.07)),
        ("SELECT price * (1 - :x) FROM item", Decimal("0.4650")),
        ("SELECT price * coalesce(abs(-:x), 0) FROM item", Decimal("0.0350")),
        ("SELECT price * CAST(1 - :x AS REAL) FROM item", 0.5 * (1 - 0.07)),
        ("SELECT price * (ratio - :x) FROM item", 0.5 * (0.1 - 0.07)),
        ("UPDATE item SET price = price * (1 - :x) RETURNING price", Decimal("0.47")),
    ],
)
def test_float_parameter_is_exact_only_with_a_numeric_operand(item, statement, expected):
    assert repr(item(statement, {"x": 0.07})) == repr([(expected,)])


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT price + cents * :x FROM item GROUP BY price, cents * :x",
        "SELECT DISTINCT price + 3.5, price, cents * :x FROM item ORDER BY price + cents * :x",
        "SELECT (cents + 1) * :x FROM item GROUP BY cents UNION SELECT price * 8 FROM item",
    ],
)
def test_calculation_with_a_float_parameter_can_be_grouped(item, statement):
    assert [row[0] for row in item(statement, {"x": 0.5})] == [4]


@pytest.mark.parametrize("column", ["price", "ratio"])
def test_exact_calculation_selects_an_index_span(item, column):
    item(f"CREATE INDEX i ON item ({column})")
    value = "Decimal('0.07')" if column == "price" else "0.07"
    assert (
        f"by index i alone [{column} < {value}]" in item.plan(f"SELECT id FROM item WHERE {column} < 0.06 + 0.01")[-1]
    )
