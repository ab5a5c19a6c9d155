"""Tests of literals, casts, operators and scalar functions against PostgreSQL's recorded results and against SQLite."""

import sqlite3
from contextlib import closing
from datetime import date, time
from pathlib import Path

import pytest

from tests.sql.support.sync_session import expect_error


def lines_of(name):
    return Path(__file__).with_name(name).read_text(encoding="utf-8").splitlines()[1:]


@pytest.mark.extended
@pytest.mark.parametrize("line", lines_of("postgres_results.txt"))
def test_expression_gives_the_result_of_postgres(module_session, line):
    expression, expected = line.split("  ==>  ")
    assert module_session(f"SELECT CAST(({expression}) AS TEXT)") == [(expected,)]


@pytest.mark.skipif(sqlite3.sqlite_version_info < (3, 38), reason="`->>` and unixepoch need SQLite 3.38")
@pytest.mark.parametrize("expression", lines_of("sqlite_expressions.txt"))
def test_expression_gives_the_result_of_sqlite(module_session, expression):
    ((value,),) = module_session(f"SELECT {expression}")
    with closing(sqlite3.connect(":memory:")) as reference:
        (expected,) = reference.execute(f"SELECT {expression}").fetchone()
    assert (str(value) if isinstance(value, date | time) else value) == expected


@pytest.mark.parametrize(
    ("expression", "state"),
    [
        ("INTERVAL ''", "22P02"),
        ("INTERVAL '1 day 2 days'", "22P02"),
        ("INTERVAL '1:75'", "22P02"),
        ("INTERVAL '1 day' * 1e30", "22003"),
        ("INTERVAL '1 day' / 0", "22012"),
        ("TIME '25:00'", "22P02"),
        ("TIME '10:00+02'", "22P02"),
        ("DATE '01/02/2024'", "22P02"),
        ("TIMESTAMP '1701011200'", "22P02"),
        ("TIMESTAMP '2024-02-29 12:30+02'", "22P02"),
        ("TIMESTAMPTZ '0001-01-01 00:00+02'", "22003"),
        ("'9999-12-31 23:59:59.9'::timestamp(0)", "22003"),
        ("now() AT TIME ZONE '../../etc/passwd'", "22023"),
        ("now() AT TIME ZONE '+02'", "22023"),
        ("date('2024-02-29', 'next week')", "22023"),
        ("datetime(1e18, 'unixepoch')", "22003"),
        ("make_date(2023, 2, 29)", "22003"),
        ("to_date('31/02/2024', 'DD/MM/YYYY')", "22P02"),
        ("'a0eebc99'::uuid", "22P02"),
        ("'NaN'::json", "22P02"),
        ("'1e999999999'::jsonb", "22P02"),
        (r"""'"\ud800"'::json""", "22P02"),
        ("(repeat('[', 101) || repeat(']', 101))::json", "22P02"),
        ("repeat('[', 100000)::jsonb", "22P02"),
        ("json_extract('{}', 'a')", "22023"),
        ("json_object(NULL, 1)", "22023"),
        ("'{}'::json #> 'a'", "22P02"),
        ("'a' ~ '('", "2201B"),
        ("regexp_replace(repeat('a', 5000), 'a', repeat('b', 5000), 'g')", "22003"),
        ("printf('%99999999d', 1)", "22003"),
        ("printf('%d')", "22023"),
        ("randomblob(1e9)", "22003"),
        ("40000::smallint", "22003"),
        ("1e999", "22003"),
        ("1.5 & 1", "42804"),
        ("'a'::text[]", "22P02"),
        ("'10:00'::time with time zone", "0A000"),
        ("'a' COLLATE \"de_DE\"", "0A000"),
        ("'a' COLLATE NOCASE", "0A000"),
        ("pair(1, 2)", "42883"),
        (r"E'\xff'", "42601"),
        ("$a$ open $b$", "42601"),
    ],
)
def test_invalid_expression_is_refused(module_session, expression, state):
    assert expect_error(module_session, f"SELECT {expression}").state == state


def test_parameters_keep_their_order_in_rewritten_syntax(module_session):
    text = "SELECT trim(LEADING ? FROM ?), ?||'%', ? AT TIME ZONE ?, DATE '2024-01-01' + INTERVAL ? DAY, ?::jsonb ->> ?"
    (row,) = module_session(text, ("0", "007", "a", "2024-07-01 12:00", "CET", 2, '{"k": 1}', "k"))
    assert list(map(str, row)) == ["7", "a%", "2024-07-01 11:00:00+00:00", "2024-01-03 00:00:00", "1"]
