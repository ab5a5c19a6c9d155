"""Parameter inference, assignment casts, access paths, and PostgreSQL's values in the other dialect."""

import math

import pytest

from argosy.sql.base.datatypes.pg_types import pg_type_of, type_modifier
from argosy.sql.base.errors import SqlError
from argosy.sql.statements.sql_text import format_literal

PARAMETERS = {
    "SELECT $1": "text",
    "SELECT $1::int, $1 + 1": "int4",
    "SELECT $1 = $2": "text text",
    "SELECT 1 FROM t WHERE id = $1 AND v = $2 AND c = $3 AND tz > $4 AND j @> $5": "int4 text bpchar timestamptz jsonb",
    "SELECT 1 FROM t WHERE $1 AND x LIKE $2 AND day BETWEEN $3 AND $4 LIMIT $5": "bool text date date int8",
    "INSERT INTO t (id, v, n) VALUES ($1, $2, $3), ($4, 'a', 1)": "int4 varchar numeric int4",
    "INSERT INTO t (id, day) SELECT $1, $2 FROM t ORDER BY id LIMIT 1": "int4 date",
    "UPDATE t SET v = $1, s = s + $2 WHERE id IN ($3, $4) RETURNING $5": "varchar int2 int4 int4 text",
    "SELECT $1 UNION SELECT 1": "int4",
    "VALUES ($1, 1.5), (2, $2)": "int4 numeric",
    "SELECT coalesce($1, s), substr(x, 1, $2), tz + $3, id = ANY($4) FROM t": "int2 int4 interval _int4",
    "SELECT id + $1 FROM t GROUP BY id + $1": "int4",
    "SELECT DISTINCT $1::timestamptz - tz FROM t ORDER BY 1": "timestamptz",
    "SELECT tz > $1 FROM t GROUP BY 1": "timestamptz",
    "SELECT lag(s, $1, $2) OVER (ORDER BY id ROWS $3 PRECEDING) FROM t": "int4 int2 int8",
}
REFUSED_WRITES = {
    "INSERT INTO t (id, v) VALUES (9, 'abcdef')": "22001",
    "INSERT INTO t (id, s) VALUES (9, 40000)": "22003",
    "INSERT INTO t (id, n) VALUES (9, 1e9)": "22003",
    "INSERT INTO t (id, f) VALUES (9, 1)": "42804",
    "INSERT INTO t (id, j) VALUES (9, '1'::text)": "42804",
    "INSERT INTO t (id) VALUES (NULL)": "23502",
    "INSERT INTO t (id) VALUES (9, 9)": "42601",
    "UPDATE t SET v = v || 'xxxx'": "22001",
    "UPDATE t SET s = 'x' WHERE false": "22P02",
}


def test_parameters_take_the_type_of_their_context(sample):
    for text, expected in PARAMETERS.items():
        assert " ".join(pg_type_of(each).name for each in sample.prepare("", text).parameter_types) == expected, text
    assert sample.error("SELECT $1 + $2", 1, 2).state == "42725"
    assert sample("SELECT id FROM t WHERE $1 IS NULL OR id = $1", 3) == [(3,)]
    assert sample("SELECT $1 + 1", None) == [(None,)]


def test_results_have_the_modifiers_of_their_columns(sample):
    types = sample.prepare("", "SELECT n, n + 1, v, c, ts::timestamp(3) FROM t ORDER BY 1").column_types
    assert list(map(type_modifier, types)) == [655366, -1, 9, 8, 3]


@pytest.mark.parametrize("source", ["VALUES ({})", "VALUES ({}) RETURNING id", "SELECT {}"])
def test_writes_use_assignment_casts(sample, source):
    values = source.format("8.5, 'ab      ', 'a       ', 12, 1.005, 0.1, 'yes', '2024-01-01'")
    sample(f"INSERT INTO t (id, v, c, x, n, r, f, tz) {values}")
    assert sample.text("SELECT v, c, x, n, r::float8, f, tz FROM t WHERE id = 9") == [
        ("ab   ", "a   ", "12", "1.01", "0.10000000149011612", "t", "2024-01-01 00:00:00-05")
    ]


def test_values_that_do_not_fit_are_refused(sample):
    assert {text: sample.error(text).state for text in REFUSED_WRITES} == REFUSED_WRITES


def test_a_default_is_converted_in_the_time_zone_of_the_session(sample):
    sample("CREATE TABLE log (id int, at timestamp DEFAULT now())")
    assert sample("INSERT INTO log VALUES (1) RETURNING at = localtimestamp") == [(True,)]


def test_keys_indexes_and_pushdown_apply(sample):
    def plan(text, *parameters):
        return "\n".join(line for (line,) in sample(f"EXPLAIN SELECT {text}", *parameters))

    assert "get t [id = 1]" in plan("v FROM t WHERE id = '1'")
    assert "get t [id = ?1]" in plan("v FROM t WHERE id::int8 = $1::int2", 1)
    assert "get t [id in (?1, ?2)]" in plan("v FROM t WHERE id IN ($1, $2)", 1, 2)
    assert "[day >= " in plan("id FROM t WHERE day > now()")
    assert "[d = 1.5]" in plan("id FROM t WHERE d = 1.5")
    query = "sum(b), avg(s) FROM t WHERE s + 1 > 2 AND r * 2 > 1 AND n / 2 > 1 AND tz > '2024-01-01'"
    assert "pushed down: filter, partial aggregates" in plan(query)
    assert sample.text(f"SELECT {query}") == [("9223372036854775814", "16384.500000000000")]


def test_the_other_dialect_reads_and_writes_the_same_columns(sample, run):
    assert run("SELECT id FROM t WHERE d > 0 ORDER BY d, id") == [(3,), (1,), (4,)]
    assert math.isnan(run("SELECT max(d) FROM t")[0][0])
    assert run("SELECT id + 2147483647, u FROM t JOIN w ON i = id + 1 WHERE id = 1") == [(2147483648, "x")]
    for text, state in {
        "UPDATE t SET v = 'abcdef'": "23514",
        "INSERT INTO t (id) VALUES (2147483648)": "22003",
        "SELECT floor(d) FROM t": "22003",
        "SELECT CAST(d AS INTEGER) FROM t": "22003",
    }.items():
        with pytest.raises(SqlError) as caught:
            run(text)
        assert caught.value.state == state, text


def test_a_dump_restores_nan_and_infinity(sample, run):
    before = sample.text("SELECT r, d FROM t ORDER BY id")
    for key, single, double in run("SELECT id, r, d FROM t"):
        run(f"UPDATE t SET r = {format_literal(single)}, d = {format_literal(double)} WHERE id = {key}")
    assert sample.text("SELECT r, d FROM t ORDER BY id") == before


def test_a_hash_can_be_chosen_by_name(pg):
    assert pg("SELECT digest('a', 'SHA256') = sha256('a'), length(digest('a'::bytea, 'sha1'))") == [(True, 20)]
    assert pg.error("SELECT digest('a', 'crc')").state == "22023"


def test_columns_of_the_other_dialect_have_the_widest_types(pg, run):
    run("CREATE TABLE old (i INTEGER PRIMARY KEY, r REAL, a ANY)")
    pg("INSERT INTO old VALUES (1, 1, 'x'), (2, 2, 5)")
    answer = pg.answer("SELECT i, r, a, a || '!' FROM old WHERE a = '5'")
    assert (answer.types, answer.texts) == (["bigint", "double precision", "text", "text"], [("2", "2", "5", "5!")])
