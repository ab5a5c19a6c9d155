"""Tests that a correlated subquery scans its table once for all outer rows, unless the table cannot be cached."""

import re

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.base.memory import estimate_row_bytes


@pytest.fixture
def tables(run):
    """Create five customers, and 3,000 orders that belong to four of them."""
    run("CREATE TABLE customers (id INTEGER PRIMARY KEY, least REAL)")
    run("CREATE TABLE orders (id INTEGER PRIMARY KEY, customer INTEGER, price REAL, divisor INTEGER)")
    run.execute_many("INSERT INTO customers VALUES (?, ?)", [(each, each * 100.0) for each in range(5)])
    rows = [(each, None if each == 7 else each % 4, each / 2, each % 1000) for each in range(3_000)]
    run.execute_many("INSERT INTO orders VALUES (?, ?, ?, ?)", rows)
    return run


def scanned_rows(run, text):
    """Return the number of rows that a statement reads from `orders`."""
    lines = [line for (line,) in run(f"EXPLAIN ANALYZE {text}")]
    (line,) = (line for line in lines if re.search("scan (orders|o) ?", line.strip()))
    return int(re.search(r"rows ([\d,]+) in", line)[1].replace(",", ""))


COUNTS = "SELECT id, (SELECT count(*) FROM orders AS o WHERE o.customer = c.id AND o.price >= c.least) FROM customers c"


def test_table_is_scanned_once_for_all_outer_rows(tables):
    result = tables(COUNTS)
    assert result == [
        (c, sum(each % 4 == c and each / 2 >= c * 100 and each != 7 for each in range(3_000))) for c in range(5)
    ]
    assert scanned_rows(tables, COUNTS) == 3_000
    assert [line.strip().split(" columns")[0] for line in tables.plan(COUNTS)][-3:] == [
        "filter (o.price >= outer c.least)",
        "keep rows by o.customer = outer c.id",
        "scan orders as o [all]",
    ]


def test_materialization_reads_only_as_far_as_needed(tables):
    text = "SELECT id FROM customers c WHERE id < 4 AND EXISTS (SELECT 1 FROM orders o WHERE o.customer = c.id)"
    assert tables(text) == [(0,), (1,), (2,), (3,)]
    assert scanned_rows(tables, text) < 100
    assert tables(text.replace("id < 4 AND", "NOT")) == [(4,)]


def test_uncorrelated_index_scan_is_materialized(tables):
    text = "SELECT (SELECT sum(o.price) FROM orders o WHERE o.divisor < 3 AND o.customer = c.id) FROM customers c"
    result = tables(text)
    assert result == [(1_500.0,), (1_501.5,), (1_503.0,), (None,), (None,)]
    tables("CREATE INDEX by_divisor ON orders (divisor)")
    assert "keep rows by o.customer = outer c.id" in (line.strip() for line in tables.plan(text))
    assert "scan orders as o by index by_divisor [divisor < 3]" in tables.plan(text)[-1]
    assert tables(text) == result


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "text",
    [
        "SELECT (SELECT count(*) FROM orders o WHERE o.customer = c.id) FROM customers c WHERE c.id = 2",
        "SELECT (SELECT max(o.price) FROM orders o WHERE o.id = c.id) FROM customers c",
        "SELECT (SELECT max(o.price) FROM orders o WHERE o.id > c.id) FROM customers c",
    ],
)
def test_no_materialization_for_one_outer_row_or_key_access(tables, text):
    assert not any("keep rows" in line for line in tables.plan(text))


def test_table_over_the_memory_limit_is_rescanned(tables, monkeypatch):
    result = tables(COUNTS)
    offset_query = (
        "SELECT (SELECT o.id FROM orders o WHERE o.customer = c.id ORDER BY o.id LIMIT 1 OFFSET 700) FROM customers c"
    )
    for rows in (0, 1_100):
        monkeypatch.setattr(tables.engine.workspace, "memory_limit", rows * estimate_row_bytes((1, 1.0)))
        assert tables(COUNTS) == result
        assert tables(offset_query) == [(2_800,), (2_801,), (2_802,), (2_807,), (None,)]


def test_row_error_affects_only_matching_outer_rows(tables):
    """Every thousandth order has a divisor of zero, and all of these belong to customer 0."""
    text = (
        "SELECT sum((SELECT count(o.id) FROM orders o WHERE o.customer = c.id AND 5 / o.divisor >= 0)) FROM customers c"
    )
    assert tables(f"{text} WHERE id > 0") == [(750 + 750 + 749,)]
    with pytest.raises(SqlError) as caught:
        tables(text)
    assert caught.value.state == "22012"


def test_failing_row_that_matches_no_outer_row_is_ignored(tables):
    """The thousandth order is in the sixth page, which also has the first match of some later customers."""
    text = """
        SELECT id FROM customers c WHERE EXISTS (
            SELECT 1 FROM orders o
            WHERE o.id > 0 AND o.price > c.least AND o.price < c.least + 5 AND 5 / o.divisor >= 0
        )
    """
    assert "keep rows" in "".join(tables.plan(text))
    assert tables(text) == [(each,) for each in range(5)]


def test_nested_subqueries_share_an_uncorrelated_scan(tables):
    text = """
        SELECT id FROM customers c WHERE EXISTS (
            SELECT 1 FROM customers d WHERE d.id = c.id + 1 AND (
                SELECT count(*) FROM orders o WHERE o.customer = d.id AND o.id < c.least + 10
            ) = 2
        )
    """
    expected = [
        c
        for c in range(4)
        if sum(each % 4 == c + 1 and each != 7 and each < c * 100 + 10 for each in range(3_000)) == 2
    ]
    assert tables(text) == [(each,) for each in expected]
    assert scanned_rows(tables, text) <= 3_000


def test_single_outer_row_changes_with_the_outermost_row(tables):
    text = """
        SELECT id, (
            SELECT (SELECT count(*) FROM orders o WHERE o.customer = d.id) FROM customers d WHERE d.id = c.id
        ) FROM customers c
    """
    assert tables(text) == [(0, 750), (1, 750), (2, 750), (3, 749), (4, 0)]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    "joined", ["customers d JOIN orders o ON o.id = d.id", "orders o JOIN customers d ON o.id = d.id AND d.least < 999"]
)
def test_join_lookups_return_the_materialized_columns(tables, joined):
    text = f"SELECT id, (SELECT sum(o.price) FROM {joined} JOIN customers e ON e.id > 3 WHERE o.customer <= c.least)"
    assert tables(f"{text} FROM customers c") == [(0, 2.0), (1, 5.0), (2, 5.0), (3, 5.0), (4, 5.0)]
