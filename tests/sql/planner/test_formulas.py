"""Tests of what belongs to a formula, and of the stored results that an earlier release has rounded step by step."""

from decimal import Decimal

import pytest

from argosy.sql.base.types import Type
from argosy.sql.executor import builder
from argosy.sql.executor.pushed.translation import push_scan
from argosy.sql.expression.formulas import build_formula
from argosy.sql.expression.nodes import Constant
from argosy.sql.storage.catalog import all_tables
from tests.sql.support.stepwise import stepwise_arithmetic
from tests.sql.support.sync_session import expect_error

THIRD = Decimal("0." + "3" * 38)
ALMOST_ONE = Decimal("0." + "9" * 38)
OLD_AMOUNT, AMOUNT = Decimal("1.29"), Decimal("1.30")


@pytest.fixture
def one(run):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, n NUMERIC, r REAL, missing NUMERIC)")
    run("INSERT INTO t VALUES (1, 1, 1, NULL)")
    return run


@pytest.mark.parametrize(
    "query",
    [
        "SELECT n / 3 * 3 FROM t",
        "SELECT 3 * -(-n / 3) FROM t",
        "SELECT 1 / 3.0 * 3 * n FROM t",
        "SELECT n * (1 / 3.0) * 3 FROM t",
        "SELECT n / 3 + n / 6 + n / 2 FROM t",
        "SELECT n / (3 / n) / (n / 3) FROM t",
        "SELECT sum(n) / 3 * 3 FROM t",
        "SELECT n / 3 * 3 FROM t GROUP BY n",
        "SELECT n / 3 * 3 + 0 FROM t GROUP BY n / 3, n / 3 * 3",
        "SELECT x / 3 * 3 FROM (SELECT n AS x FROM t)",
        "SELECT n FROM t WHERE n / 3 * 3 = 1",
        "SELECT n / 3" + " + 0" * 300 + " + 2 * n / 3 FROM t",
        "SELECT (n" + " + 0" * 300 + ") / 3 * 3 FROM t",
        "SELECT 3 * (n" + " * 1" * 300 + " / 3) FROM t",
        "SELECT n" + " / 3 * 3 % 7" * 300 + " FROM t",
    ],
    ids=lambda query: query[:50],
)
def test_written_tree_is_rounded_once(one, query):
    assert one(query) == [(1,)]


@pytest.mark.parametrize(
    "query",
    [
        "SELECT abs(n / 3) * 3 FROM t",
        "SELECT CAST(n / 3 AS NUMERIC) * 3 FROM t",
        "SELECT CAST(1 / 3.0 AS NUMERIC) * 3 FROM t",
        "SELECT sum(n / 3) * 3 FROM t",
        "SELECT n / 3 * 3 FROM t GROUP BY n / 3",
        "SELECT 3 * (n / 6 * 2) FROM t GROUP BY n / 6 * 2",
        "SELECT x * 3 FROM (SELECT n / 3 AS x FROM t)",
        "SELECT x * 3 FROM (SELECT CAST(1 AS NUMERIC) / 3 AS x)",
        "SELECT (SELECT n / 3 FROM t) * 3",
    ],
)
def test_leaf_is_an_ordinary_decimal(one, query):
    assert one(query) == [(ALMOST_ONE,)]


def test_distinct_does_not_change_the_order(one):
    one("INSERT INTO t (k, n) VALUES (2, 2), (3, 3)")
    assert [row[0] for row in one("SELECT DISTINCT k, n, n / 3 FROM t ORDER BY n / 3 * 3 / k, k")] == [1, 2, 3]


@pytest.mark.parametrize("padding", [0, 300])
def test_float_parameter_joins_the_formula_beside_a_numeric(one, padding):
    assert one(f"SELECT ? / 3{' * 1' * padding} * 3 * n FROM t", (1.0,)) == [(1,)]


def test_integers_reals_nulls_and_errors_are_as_without_formulas(one):
    assert one("SELECT 7 / 2 * 2.0, n / 3 * r, n / 3 * missing, n / 3 * NULL FROM t") == [(6.0, 1 / 3, None, None)]
    assert expect_error(one, "SELECT n / 3 / (n - 1) FROM t").state == "22012"
    assert expect_error(one, "SELECT n / 3 * 1e300 * 1e300 * 1e300 * 1e300 / 1e300 FROM t").state == "22003"


def test_tree_beyond_the_limit_of_digits_rounds_each_operator(one):
    long = Decimal("1." + "1" * 600)
    query = "SELECT n / 3 / ? / ? * 3 FROM t"
    with stepwise_arithmetic(one.engine):
        expected = one(query + " ", (long, long))
    assert str(one(query, (long, long))) == str(expected)


def test_explain_shows_the_tree_and_ranges_compute_it(one, monkeypatch):
    pushed = []
    monkeypatch.setattr(builder, "push_scan", lambda scan: pushed.append(push_scan(scan)) or pushed[-1])
    query = "SELECT k FROM t WHERE n / 3 * (1 + 2) = 1"
    assert "((t.n / 3) * 3)" in str(one.plan(query))
    assert one(query) == [(1,)]
    assert pushed[-1].residual is None


@pytest.mark.parametrize("shape", ["", "x", "xx", "x/x", "xx%", "xx/x*", "xx//"])
def test_node_declines_a_shape_that_is_no_tree_of_its_operands(shape):
    assert build_formula(shape, [Constant(THIRD, Type.NUMERIC)] * 2) is None


@pytest.fixture
def plans(run):
    with stepwise_arithmetic(run.engine):
        run(
            "CREATE TABLE plans (id INTEGER PRIMARY KEY, price NUMERIC(10, 2), wide NUMERIC(65, 30), note TEXT,"
            " total NUMERIC(10, 2), due NUMERIC(10, 2) AS (price / 12 * 6), twice NUMERIC AS (due * 2),"
            " wide_due NUMERIC(10, 2) AS (wide / 12 * 6), CHECK (total = round(price / 12 * 6, 2)))"
        )
        run("INSERT INTO plans (id, price, wide, total) VALUES (1, 2.59, 2.59, 1.29)")
    return run


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE plans SET note = 'paid'",
        "UPDATE plans SET id = 2, price = 2.590, wide = 2.59, total = 1.29",
        "INSERT INTO plans (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET price = 2.59",
        "ALTER TABLE plans ALTER note TYPE INTEGER",
        "ALTER TABLE plans ALTER price TYPE NUMERIC(9, 2)",
        "ALTER TABLE plans ALTER due TYPE NUMERIC(9, 2)",
        "ALTER TABLE plans ADD half NUMERIC AS (price / 2)",
    ],
)
def test_stored_results_stand_while_their_inputs_do(plans, statement):
    plans(statement)
    assert plans("SELECT due, twice, wide_due FROM plans") == [(OLD_AMOUNT, 2 * OLD_AMOUNT, OLD_AMOUNT)]


@pytest.mark.parametrize(
    "statements",
    [
        ["UPDATE plans SET due = DEFAULT"],
        ["UPDATE plans SET price = 1, total = NULL", "UPDATE plans SET price = 2.59"],
        ["UPDATE plans SET total = NULL", "ALTER TABLE plans ALTER price TYPE NUMERIC(12, 3)"],
    ],
)
def test_changed_input_or_default_computes_a_result_again(plans, statements):
    for each in statements:
        plans(each)
    assert plans("SELECT due, twice, wide_due FROM plans") == [(AMOUNT, 2 * AMOUNT, OLD_AMOUNT)]


def test_check_applies_to_changed_inputs(plans):
    assert expect_error(plans, "UPDATE plans SET total = 1.28").state == "23514"
    assert expect_error(plans, "ALTER TABLE plans ALTER price TYPE NUMERIC(12, 3)").state == "23514"
    assert plans("UPDATE plans SET total = 1.30") == 1


def has_formulas(run):
    (table,) = run.wait(run.engine.database.run(all_tables))
    return [each.has_formulas for each in table.indexes]


@pytest.mark.parametrize("definition", ["((n / 3 * 3))", "(k) WHERE n / 3 * 3 = 1"])
def test_older_index_hides_no_row_until_it_is_rebuilt(one, definition):
    one("INSERT INTO t (k, n) SELECT g, g FROM generate_series(2, 300) AS s (g)")
    with stepwise_arithmetic(one.engine):
        one(f"CREATE INDEX i ON t {definition}")
    query = "SELECT k FROM t WHERE n / 3 * 3 = 1"
    one("UPDATE t SET n = n + 1 WHERE k > 290")
    one("ALTER TABLE t ALTER r TYPE TEXT")
    assert (one(query), has_formulas(one)) == ([(1,)], [False])
    assert "index i rounds after each operator: run REINDEX" in str(one.plan(query))
    one("REINDEX INDEX i")
    assert (one(query), has_formulas(one)) == ([(1,)], [True])
    assert "by index i" in str(one.plan(query))
    assert one.verify_indexes("t")["i"] in (1, 300)


def test_index_gets_the_formula_that_a_new_type_creates(one):
    one("CREATE TABLE u (k INTEGER PRIMARY KEY, p INTEGER)")
    one("DROP TABLE t")
    one("CREATE INDEX i ON u ((p / 3 * 3))")
    one("ALTER TABLE u ALTER p TYPE NUMERIC")
    assert has_formulas(one) == [True]


def test_older_unique_index_keeps_its_uniqueness(one):
    with stepwise_arithmetic(one.engine):
        one("CREATE UNIQUE INDEX i ON t ((n / k * 3))")
        one("INSERT INTO t (k, n) VALUES (3, 1)")
    assert expect_error(one, "INSERT INTO t (k, n) VALUES (6, 2)").state == "23505"
    assert one("INSERT INTO t (k, n) VALUES (6, 2) ON CONFLICT ((n / k * 3)) DO NOTHING") == 0
    one("DELETE FROM t WHERE k = 3")
    assert one.verify_indexes("t") == {"i": 1}


def test_only_an_index_with_a_formula_gets_the_field(one):
    one("CREATE INDEX quotient ON t ((n / 3))")
    one("CREATE INDEX formula ON t ((n / 3 * 3))")
    assert has_formulas(one) == [False, True]
