"""Quotients and other long results in wide NUMERIC columns."""

from decimal import Decimal
from fractions import Fraction

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.base.values import scale_of
from argosy.sql.executor.pushed import translation
from argosy.sql.pushdown import evaluation

THIRD = Decimal("33333333." + "3" * 30)
HALFWAY = "2418374149927775592.629398585246762858"  # Its 99th part has 4 and 6 after the 18th place.
BLOCK = "DO 'DECLARE x numeric := (SELECT n FROM account); r account; BEGIN {}; END'"


@pytest.fixture
def routines(account):
    account("ALTER TABLE account ADD u decimal(78, 18)")
    account("CREATE OR REPLACE FUNCTION part(x numeric, y int) RETURNS numeric LANGUAGE sql AS 'SELECT x / y'")
    return account


@pytest.fixture
def account(pg):
    pg("CREATE TABLE account (n decimal(65, 30), q decimal(65, 30)); INSERT INTO account VALUES (100000000)")
    return pg


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE account SET q = n / 3",
        "UPDATE account SET q = (n - 99999999) / 3 + 33333333",
        "UPDATE account SET q = (SELECT sum(n) / 3 FROM account)",
        "UPDATE account SET q = (SELECT avg(n * k) FROM account, (VALUES (1), (0), (0)) AS v (k))",
        "UPDATE account SET q = (SELECT avg(n * k) OVER () FROM account, (VALUES (1), (0), (0)) AS v (k) LIMIT 1)",
        "UPDATE account SET q = (SELECT max(n / 3) FROM account)",
        "UPDATE account SET q = third FROM (SELECT m / 3 AS third FROM (SELECT n AS m FROM account) a) b",
        "UPDATE account SET q = (SELECT (SELECT n - 99999999 FROM account) / 3) + 33333333",
        "UPDATE account SET q = (SELECT max(m / 3) FROM (SELECT 0 AS m UNION SELECT n FROM account) u)",
        "DO 'DECLARE v numeric := (SELECT n FROM account); BEGIN UPDATE account SET q = v / 3; END'",
    ],
)
def test_a_quotient_has_all_places_of_its_column(account, statement):
    account(statement)
    assert account.value("SELECT q FROM account") == THIRD


def test_an_index_holds_the_quotient_that_a_query_shows(account):
    account("CREATE UNIQUE INDEX ON account ((n / 3))")
    error = account.error("INSERT INTO account VALUES (100000000)")
    assert f"=({THIRD})" in error.fields["detail"]
    assert account("SELECT count(*) FROM account WHERE n / 3 = $1", THIRD) == [(1,)]


def test_a_generated_quotient_has_all_places(account):
    account("ALTER TABLE account ADD third decimal(65, 30) GENERATED ALWAYS AS (n / 3) STORED")
    assert account.value("SELECT third FROM account") == THIRD


def test_a_root_has_all_places_of_its_column(account):
    assert account.text("UPDATE account SET q = sqrt(n + 1) RETURNING q") == [("10000.000049999999875000000624999996",)]


@pytest.mark.parametrize("dialect", ["pg", "run"])
@pytest.mark.parametrize("value", ["n / 11 - trunc(n / 11)", "CASE WHEN n > 0 THEN abs(n / 11 - 39429990074909) END"])
def test_arithmetic_after_a_quotient_loses_no_places(account, request, dialect, value):
    account("UPDATE account SET n = 433729890824005")
    request.getfixturevalue(dialect)(f"UPDATE account SET q = {value}")
    assert Fraction(account.value("SELECT q FROM account")) == round(Fraction(6, 11), 30)


@pytest.mark.parametrize(
    "value",
    [
        "n + 1 - 1",
        "greatest(n, 0)",
        "(n + 0)::numeric(65, 30)",
        "(SELECT sum(n) FROM account)",
        "(SELECT first_value(n) OVER () FROM account)",
    ],
)
def test_an_exact_number_of_nearly_38_digits_is_stored(account, value):
    exact = Decimal("232436498.171235503813707115779302759")
    account("UPDATE account SET n = $1", exact)
    assert account.value(f"UPDATE account SET q = {value} RETURNING q") == exact


@pytest.mark.parametrize(
    ("statement", "factor"),
    [
        ("UPDATE account SET u = part(n, 99)", 1),
        ("UPDATE account SET u = (SELECT n * 100 / 99 FROM account)", 100),
        (BLOCK.format("x := x / 99; UPDATE account SET u = x"), 1),
        (BLOCK.format("UPDATE account SET u = x / 99"), 1),
    ],
)
def test_a_quotient_is_rounded_only_once(routines, statement, factor):
    routines("UPDATE account SET n = $1", Decimal(HALFWAY))
    routines(statement)
    assert Fraction(routines.value("SELECT u FROM account")) == round(Fraction(HALFWAY) * factor / 99, 18)


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE account SET q = (SELECT part(n * 100, 99))",
        BLOCK.format("SELECT n * 100 / 99 INTO x FROM account; INSERT INTO account (q) SELECT x"),
        "UPDATE account SET q = 101010101." + "01" * 15,
    ],
)
def test_a_number_of_39_digits_is_stored(routines, statement):
    routines(statement)
    assert routines.value("SELECT max(q) FROM account") == Decimal("101010101." + "01" * 15)


@pytest.mark.parametrize(
    ("kind", "value", "read"),
    [("amount", "1e8", "v"), ("decimal(65, 30)[]", "ARRAY[1e8]", "v[1]"), ("pair", "ROW(1e8, 1)", "(v).n")],
)
def test_a_wide_type_inside_another_keeps_its_scale(routines, kind, value, read):
    routines("BEGIN; CREATE DOMAIN amount AS decimal(65, 30); CREATE TYPE pair AS (n amount, k int)")
    routines(f"CREATE TABLE nested (v {kind}); INSERT INTO nested VALUES ({value})")
    assert routines.value(f"UPDATE account SET q = (SELECT part({read}, 3) FROM nested) RETURNING q") == THIRD
    routines("ROLLBACK")


@pytest.mark.parametrize(
    "query",
    [
        "SELECT part(sum(n), 3) FROM account",
        "SELECT part(n, 3) FROM account WHERE n > 0",
        "SELECT part(sum(n * 1), 3) FROM account",
        "SELECT sum(half) / 3 FROM halves",
        "SELECT max(half * 2) / 3 FROM halves",
        "SELECT sum(half / 1.5 * 10) / 20 FROM halves",
        "SELECT sum(k * (SELECT part(n, 3) FROM account)) FROM halves",
    ],
)
def test_a_scan_at_the_ranges_loses_no_places(routines, query):
    routines("CREATE TABLE halves (half decimal(38, 30), k numeric); INSERT INTO halves VALUES (5e7, 0), (5e7, 1)")
    assert routines.value(f"SELECT ({query})::decimal(65, 30)") == THIRD


@pytest.mark.parametrize(("kind", "default", "read"), [("", "1e8", "v"), ("[]", "'{1e8}'", "v[1]")])
def test_a_default_has_the_scale_of_its_column(account, kind, default, read):
    account(f"ALTER TABLE account ADD v decimal(65, 30){kind} DEFAULT {default}")
    account(f"ALTER TABLE account ADD third decimal(65, 30) GENERATED ALWAYS AS ({read} / 3) STORED")
    assert account.value("UPDATE account SET v = DEFAULT RETURNING third") == THIRD
    assert account.value("INSERT INTO account DEFAULT VALUES RETURNING third") == THIRD


def test_foreach_keeps_the_scale_of_stored_fields(account):
    account("BEGIN; CREATE TYPE pair AS (a decimal(65, 30), b decimal(65, 30))")
    account("CREATE TABLE nested AS SELECT ARRAY[NULL, ROW(1e8, NULL)::pair] AS v")
    loop = "FOREACH x, y IN ARRAY (SELECT v FROM nested) LOOP UPDATE account SET q = x / 3; END LOOP"
    account(f"DO 'DECLARE x numeric; y numeric; BEGIN {loop}; END'")
    assert account.value("SELECT q FROM account") == THIRD
    account("ROLLBACK")


@pytest.mark.parametrize(
    ("text", "scale"), [("1e5", 0), ("10", 0), ("-1.50", 2), ("0e-30", 30), ("." + "1" * 200, 200)]
)
def test_the_scale_counts_all_places(text, scale):
    assert scale_of(Decimal(text)) == scale


def test_ranges_compute_decimals(account, monkeypatch):
    account("CREATE TABLE parts (p decimal(38, 30)); INSERT INTO parts VALUES (5e7), (5e7)")
    replies, encode = [], evaluation.encode_rows
    monkeypatch.setattr(evaluation, "encode_rows", lambda *reply: replies.append(reply) or encode(*reply))
    query = "SELECT (sum(p / 1.5 * 10) / 20)::decimal(65, 30) FROM parts"
    assert account.value(query) == THIRD
    assert replies


def test_a_check_accepts_only_the_quotient_that_is_stored(account):
    account("ALTER TABLE account ADD CHECK (q = n / 3)")
    assert account.value("UPDATE account SET q = n / 3 RETURNING q") == THIRD
    assert account.error(f"UPDATE account SET q = {str(THIRD)[:-1]}").state == "23514"


@pytest.mark.parametrize("source", ["SELECT 100000000.5{}", "VALUES (100000000 + 0.5{})"])
def test_a_decimal_literal_may_be_padded_with_zeros(account, run, source):
    run(f"INSERT INTO account (q) {source.format('0' * 29)}")
    assert account.value("SELECT max(q) FROM account") == Decimal("100000000.5")


def test_a_generated_column_depends_only_on_the_stored_row(account):
    account("ALTER TABLE account ADD p numeric")
    account("ALTER TABLE account ADD rest decimal(65, 30) GENERATED ALWAYS AS (p % 1) STORED")
    first = account.value("UPDATE account SET p = n * 1000 / 3 RETURNING rest")
    assert first == account.value("UPDATE account SET p = p RETURNING rest")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("dividend", "statement", "stored"),
    [
        (10**8, "UPDATE account SET q = part(n, 8)", 12500000),
        (10**7, "UPDATE account SET q = part(n, 3)", "3333333." + "3" * 30),
        (10**8, BLOCK.format("x := x / 8; UPDATE account SET q = x"), 12500000),
        (10**8, BLOCK.format("x := 1.0 / 3; r.q := x; UPDATE account SET q = r.q"), "0." + "3" * 20),
        (HALFWAY, BLOCK.format("UPDATE account SET q = x"), HALFWAY),
        (HALFWAY, BLOCK.format("x := x + 0 / 3; UPDATE account SET q = x"), HALFWAY),
        (10**8, "UPDATE account SET q = part(n, 3)", THIRD),
        (10**8, "UPDATE account SET q = (SELECT part(n, 3))", THIRD),
        (10**8, "UPDATE account SET q = part(n, 30000000)", "3." + "3" * 30),
        (10**8, "UPDATE account SET q = (SELECT n * 100 / 99 - trunc(n * 100 / 99))", "0." + "01" * 15),
        (10**8, "UPDATE account SET q = (SELECT sum(part(n, 3)) OVER (ROWS 1 PRECEDING) FROM account)", THIRD),
        (10**8, BLOCK.format("x := x / 3; UPDATE account SET q = x"), THIRD),
        (10**8, BLOCK.format("x := x / 3; DELETE FROM account; INSERT INTO account (q) VALUES (x)"), THIRD),
        (10**8, BLOCK.format("r.q := x / 3; UPDATE account SET q = r.q"), THIRD),
    ],
)
def test_a_routine_or_a_subquery_stores_all_places(routines, dividend, statement, stored):
    routines("UPDATE account SET n = $1", Decimal(dividend))
    routines(statement)
    assert routines.value("SELECT q FROM account") == Decimal(stored)


def test_a_cast_finds_its_quotient_in_group_by(account):
    query = "SELECT (n / 3)::numeric(65, 30) FROM account GROUP BY n / 3"
    assert account.value(query) == THIRD


CANCELLING = [
    "{big} + {third} - {big}",
    "({big} + {third} * 2) - ({big} + {third})",
    "({big} + {third}) % 1",
    "({big} + {third}) - floor({big} + {third})",
    "abs(-({big} + {third})) - {big}",
    "round({big} + {third}, 35) - {big}",
    "(1 + {third} * {small} - 1) * {big}",
    "(1 + {third} * {small} - 1) / {small}",
    "(SELECT sum(x) FROM (SELECT {big} AS x UNION ALL SELECT {third} UNION ALL SELECT -{big}) terms)",
    "(SELECT avg({big} + {third}) FROM account) - {big}",
    "(SELECT sum({big} + {third}) OVER (ROWS 1 PRECEDING) FROM account) - {big}",
    "(SELECT max(k * {big} + {third}) FROM account) - {big}",
]


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("value", CANCELLING)
@pytest.mark.parametrize(
    ("dialect", "third"), [("run", "1 / 3.0"), ("run", "CAST(1 AS NUMERIC) / 3"), ("pg", "0." + "3" * 36)]
)
def test_large_terms_cancel_exactly(account, request, dialect, third, value):
    account("ALTER TABLE account ADD k bigint; UPDATE account SET k = 1")
    execute = request.getfixturevalue(dialect)
    for digits in (60, 250):
        execute("UPDATE account SET q = " + value.format(big=f"1e{digits}", small=f"1e-{digits}", third=third))
        assert account.value("SELECT q FROM account") == Decimal("0." + "3" * 30)


def test_floor_sees_a_tiny_difference(account):
    assert account.value("UPDATE account SET q = floor(1 - 1e-170) RETURNING q") == 0


@pytest.mark.parametrize("dialect", ["pg", "run"])
def test_an_exact_remainder_may_be_nearly_the_divisor(account, request, dialect):
    request.getfixturevalue(dialect)("UPDATE account SET q = (1 - 1e-100) % 1")
    assert account.value("SELECT q FROM account") == 1


def iteration(start, step, count):
    first = f"SELECT 0, CAST({start} AS NUMERIC), CAST(0 AS NUMERIC)"
    steps = f"steps (i, x, earlier) AS ({first} UNION ALL SELECT i + 1, {step}, x FROM steps WHERE i < {count})"
    return f"UPDATE account SET q = (WITH RECURSIVE {steps} SELECT x FROM steps WHERE i = {count})"


@pytest.mark.parametrize(
    ("start", "step", "count", "expected"),
    [
        (0, "x + (1 / 3.0 - x) * 0.9", 600, Fraction(1, 3)),
        (0, "x * (1 + 0.05 / 12)", 40, 0),
        ("1 / 3.0", "2 * x - earlier", 600, Fraction(601, 3)),
        (1, "1.8 * x - 0.81 * earlier + 0.01 / 3", 900, Fraction(1, 3)),
        (0.1, "2.8 * x * (1 - x)", 600, Fraction(9, 14)),
    ],
)
def test_a_stable_iteration_keeps_its_places(account, run, start, step, count, expected):
    run(iteration(start, step, count))
    assert Fraction(account.value("SELECT q FROM account")) == round(expected, 30)


def test_a_check_accepts_the_endless_fraction_that_it_names(run):
    run("CREATE TABLE checked (k INTEGER, q NUMERIC(38, 30), CHECK (q = round(k / 3.0 - 3333333333, 30)))")
    assert run("INSERT INTO checked VALUES (10000000000, 10000000000 / 3.0 - 3333333333)") == 1
    with pytest.raises(SqlError) as raised:
        run("UPDATE checked SET q = q + 1e-30")
    assert raised.value.state == "23514"


def test_an_amount_is_stored_as_it_is_shown(account, run):
    charge = "round(CAST(19.99 AS NUMERIC) / 12 * 6, 2)"
    assert run(f"UPDATE account SET q = {charge} RETURNING q, {charge}") == [(Decimal("10.00"),) * 2]


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("query", ["SELECT sum(n) FROM account", "SELECT n FROM account WHERE n * n > 0"])
def test_ranges_leave_the_arithmetic_of_earlier_releases_to_the_client(account, monkeypatch, version, query):
    encode = translation.encode_program
    monkeypatch.setattr(translation, "encode_program", lambda program: encode(program._replace(version=version)))
    monkeypatch.setattr(evaluation, "encode_rows", lambda *_: pytest.fail("the node has run the program"))
    assert account.value(query) == 10**8
