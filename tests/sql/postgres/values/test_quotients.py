"""Quotients in columns with more places than the 38 digits of NUMERIC may leave."""

from contextlib import closing
from decimal import Decimal
from fractions import Fraction
from random import Random

import pytest

from argosy import dbapi
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.errors import SqlError
from argosy.sql.base.guard_digits import scale_of
from argosy.sql.base.identity import is_same_value
from argosy.sql.base.values import normalize_numeric
from argosy.sql.executor.spill.codec import BlockCodec
from argosy.sql.pushdown import evaluation
from argosy.sql.session import executemany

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


@pytest.mark.parametrize("dialect", ["pg", "run"])
def test_a_quotient_is_right_or_refused(account, request, dialect):
    execute, rng, outcomes = request.getfixturevalue(dialect), Random(1), set()
    for _ in range(60):
        dividend, divisor = rng.randrange(10**8, 10 ** rng.choice([9, 10, 18])), rng.randrange(3, 99)
        account("UPDATE account SET n = $1", Decimal(dividend))
        try:
            execute(f"UPDATE account SET q = n / {divisor}")
        except SqlError as error:
            outcomes.add(error.state)
        else:
            outcomes.add("stored")
            assert Fraction(account.value("SELECT q FROM account")) == round(Fraction(dividend, divisor), 30)
    assert outcomes == {"stored", "22003"}


def test_a_rounded_average_that_ends_in_zero_is_refused(account):
    average = "SELECT avg(n * 100 * (k = 1)::int) FROM account, generate_series(1, 99) k"
    assert account.value(average) == Decimal("101010101." + "01" * 14 + "0")
    assert account.error(f"UPDATE account SET q = ({average})").state == "22003"


def test_an_index_keeps_the_quotients_of_earlier_releases(account):
    account("CREATE UNIQUE INDEX ON account ((n / 3))")
    error = account.error("INSERT INTO account VALUES (100000000)")
    assert f"=({str(THIRD)[:-1]})" in error.fields["detail"]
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
def test_a_number_of_39_digits_is_refused_although_its_38th_is_zero(routines, statement):
    assert routines.error(statement).state == "22003"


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


def test_guard_digits_split_no_batch_of_parameters():
    rows = [(normalize_numeric(Decimal(each)),) for each in (0.1, 0.5, 0.3)]
    assert len(executemany._batches(rows)) == 1


@pytest.mark.parametrize(
    ("text", "scale"), [("1e5", 0), ("10", 0), ("-1.50", 2), ("0e-30", 30), ("." + "1" * 200, 200)]
)
def test_the_scale_counts_all_places(text, scale):
    assert scale_of(Decimal(text)) == scale


def test_ranges_sum_guard_digits_once_all_nodes_can(account, at_version, monkeypatch):
    account("CREATE TABLE parts (p decimal(38, 30)); INSERT INTO parts VALUES (5e7), (5e7)")
    replies, encode = [], evaluation.encode_rows
    monkeypatch.setattr(evaluation, "encode_rows", lambda *reply: replies.append(reply) or encode(*reply))
    query = "SELECT (sum(p / 1.5 * 10) / 20)::decimal(65, 30) FROM parts"
    with at_version(14):
        assert account.value(query) == THIRD
    assert not replies
    assert account.value(query) == THIRD
    assert replies


def test_a_check_accepts_the_quotient_of_this_and_of_earlier_releases(account):
    account("ALTER TABLE account ADD CHECK (q = n / 3)")
    assert account.value("UPDATE account SET q = n / 3 RETURNING q") == THIRD
    account(f"UPDATE account SET q = {str(THIRD)[:-1]}")
    assert account.error(f"UPDATE account SET q = {str(THIRD)[:-1]}4").state == "23514"


def test_a_check_sees_a_difference_in_the_guard_digits(account):
    account("UPDATE account SET n = 2e8")
    assert account.error("ALTER TABLE account ADD CHECK (n / 3 * 3 = n)").state == "23514"


def test_a_quotient_of_decimal_literals_is_right_or_refused(account, run):
    run("UPDATE account SET q = 100000000 / 3.0")
    assert account.value("SELECT q FROM account") == THIRD
    with pytest.raises(SqlError, match="38 significant digits"):
        run("UPDATE account SET q = 10000000000 / 99.0")
    with pytest.raises(SqlError, match="38 significant digits"):
        run("INSERT INTO account (q) SELECT 10000000000 / 99.0")
    run("UPDATE account SET q = 10000000000 / 3.0 - 3300000000")
    assert account.value("SELECT q FROM account") == THIRD


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("k / 3.0 - 3333333333", Fraction(1, 3)),
        ("abs(-(k / 3.0)) - floor(k / 3.0)", Fraction(1, 3)),
        ("round(k / 3.0, 30) % 1", Fraction(1, 3)),
        ("sum(k / 3.0) - 3333333333", Fraction(1, 3)),
        ("CAST(-3333333333 AS NUMERIC) + k / 3.0", Fraction(1, 3)),
        ("(SELECT k / 3.0) - 3333333333", Fraction(1, 3)),
        ("power(1.1, 20 / 3.0 * 3)", Fraction(11, 10) ** 20),
        ("k % (k / 7.0) + k % (k / 6.0)", 0),
        ("k % (CAST(k AS NUMERIC) / 6)", 0),
        ("max(k / 3.0) - 3333333333", Fraction(1, 3)),
        ("sum(k * (1 / 3.0)) - 3333333333", Fraction(1, 3)),
        ("sum(k / 3.0) OVER () - 3333333333", Fraction(1, 3)),
        ("power(k / 3.0, 2) - 11111111111111111111", Fraction(1, 9)),
        ("sqrt(k / 9.0 * k) - 3333333333", Fraction(1, 3)),
        ("k + -9999999999." + "6" * 40, Fraction(1, 3)),
        ("k * 0 + 232436498.17123550381370711577930275", Fraction("232436498.17123550381370711577930275")),
    ],
)
def test_a_query_over_decimal_literals_stores_all_places(account, run, value, expected):
    account("CREATE TABLE whole (k bigint); INSERT INTO whole VALUES (10000000000)")
    run(f"INSERT INTO account (q) SELECT {value} FROM whole")
    assert Fraction(account.value("SELECT max(q) FROM account")) == round(expected, 30)


def test_stored_code_gets_the_guard_digits_of_decimal_literals(account, run):
    run("CREATE VIEW third AS SELECT CAST(10000000000 / 3.0 - 3300000000 AS NUMERIC) AS v")
    account(BLOCK.format("SELECT v INTO x FROM third; UPDATE account SET q = x"))
    run("DROP VIEW third")
    assert account.value("SELECT q FROM account") == THIRD


def test_ranges_filter_by_decimal_literals_for_a_write_to_a_wide_column(account, run, monkeypatch):
    account("ALTER TABLE account ADD k bigint; UPDATE account SET k = 1")
    replies, encode = [], evaluation.encode_rows
    monkeypatch.setattr(evaluation, "encode_rows", lambda *reply: replies.append(reply) or encode(*reply))
    assert run("UPDATE account SET q = 0 WHERE k * 1.5 > 0") == 1
    assert replies


@pytest.mark.parametrize("source", ["SELECT 100000000.5{}", "VALUES (100000000 + 0.5{})"])
def test_a_decimal_literal_may_be_padded_with_zeros(account, run, source):
    run(f"INSERT INTO account (q) {source.format('0' * 29)}")
    assert account.value("SELECT max(q) FROM account") == Decimal("100000000.5")


def test_a_temporary_file_keeps_guard_digits():
    value = normalize_numeric(Decimal("0." + "3" * 50))
    rows = [(value, RowValue((1, value))), (Decimal(1), None), (None, RowValue())]
    codec = BlockCodec()
    assert is_same_value(codec.decode(codec.encode(rows)), rows)
    assert not is_same_value(value, Decimal(value))


def test_a_generated_column_depends_only_on_the_stored_row(account):
    account("ALTER TABLE account ADD p numeric")
    account("ALTER TABLE account ADD rest decimal(65, 30) GENERATED ALWAYS AS (p % 1) STORED")
    first = account.value("UPDATE account SET p = n * 1000 / 3 RETURNING rest")
    assert first == account.value("UPDATE account SET p = p RETURNING rest")


def test_the_error_of_guard_digits_changes_no_whole_number(account, run):
    run("UPDATE account SET q = floor(n * 2 / 3 * 3) + n * 2 / 3 * 3 % 1")
    assert account.value("SELECT q FROM account") == 2 * 10**8


def test_a_program_gets_plain_decimals():
    with closing(dbapi.connect(":memory:")) as connection:
        query = "SELECT CAST(1 AS NUMERIC) / 3, CAST('{1e50}' AS NUMERIC[])"
        value, (element,) = connection.execute(query).fetchone()
    assert type(value) is type(element) is Decimal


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


@pytest.mark.parametrize("value", CANCELLING)
@pytest.mark.parametrize(
    ("dialect", "third"), [("run", "1 / 3.0"), ("run", "CAST(1 AS NUMERIC) / 3"), ("pg", "0." + "3" * 36)]
)
def test_a_calculation_that_exhausts_its_guard_digits_is_refused(account, request, dialect, third, value):
    account("ALTER TABLE account ADD k bigint; UPDATE account SET k = 1")
    execute = request.getfixturevalue(dialect)
    execute("UPDATE account SET q = " + value.format(big="1e60", small="1e-60", third=third))
    assert account.value("SELECT q FROM account") == Decimal("0." + "3" * 30)
    for digits in (140, 160, 250):
        with pytest.raises(SqlError, match="loses too many digits"):
            execute("UPDATE account SET q = " + value.format(big=f"1e{digits}", small=f"1e-{digits}", third=third))


@pytest.mark.parametrize(
    "value", ["sqrt(n * 2e112) % 1", "sign(1e200 + 0.3 - 1e200 - 1)", "exp(1e200 - (1e200 + 0.3))"]
)
def test_a_function_that_lacks_digits_is_refused(account, value):
    assert account.error(f"UPDATE account SET q = {value}").state == "22003"


def test_floor_sees_a_difference_beyond_the_guard_digits(account):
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
        (0, "x * (1 + 0.05 / 12)", 12, 0),
        ("1 / 3.0", "2 * x - earlier", 600, Fraction(601, 3)),
        (1, "1.8 * x - 0.81 * earlier + 0.01 / 3", 900, Fraction(1, 3)),
        (0.1, "2.8 * x * (1 - x)", 600, Fraction(9, 14)),
    ],
)
def test_a_stable_iteration_keeps_its_guard_digits(account, run, start, step, count, expected):
    run(iteration(start, step, count))
    assert Fraction(account.value("SELECT q FROM account")) == round(expected, 30)


def test_an_iteration_that_magnifies_its_error_is_refused(account, run):
    with pytest.raises(SqlError, match="loses too many digits"):
        run(iteration("1 / 3.0", "x + x + x + x - 1", 230))


def test_a_check_accepts_the_endless_fraction_that_it_names(run):
    run("CREATE TABLE checked (k INTEGER, q NUMERIC(38, 30), CHECK (q = k / 3.0 - 3333333333))")
    assert run("INSERT INTO checked VALUES (10000000000, 10000000000 / 3.0 - 3333333333)") == 1
    with pytest.raises(SqlError) as raised:
        run("UPDATE checked SET q = q + 1e-30")
    assert raised.value.state == "23514"


def test_a_wide_field_gets_the_guard_digits_of_decimal_literals(account, run):
    run("CREATE VIEW third AS SELECT CAST(10000000000 / 3.0 - 3300000000 AS NUMERIC) AS v")
    account("BEGIN; CREATE TYPE pair AS (n decimal(65, 30), k int); CREATE TABLE nested (p pair)")
    stored = account.value("INSERT INTO nested SELECT ROW(v, 1)::pair FROM third RETURNING (p).n")
    account("ROLLBACK")
    run("DROP VIEW third")
    assert stored == THIRD
