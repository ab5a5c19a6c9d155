"""Tests that the errors for common mistakes suggest an alternative that works."""

import pytest

from tests.sql.support.sync_session import expect_error


@pytest.mark.parametrize(
    ("text", "parameters", "expected"),
    [
        ("SELEC 1", (), "SELECT?"),
        ("SELECT k FROM t WHERE k = %s", (1,), "write parameters as ? or :name"),
        (
            "SELECT k FROM t WHERE k = $1",
            (1,),
            "wrong number of parameters: expected 0, got 1; supply one value for each ?",
        ),
        ("SELECT 1_000", (), "invalid characters in a number (line 1, column 8); write 1000 instead of 1_000"),
        ("SELECT k * 12abc FROM t", (), "invalid characters in a number"),
        ("SELECT 0x10", (), "invalid characters in a number"),
        ("SET x = 1", (), "the setting x is not supported (line 1, column 5)"),
        ("COMMIT PREPARED 'a'", (), "COMMIT PREPARED is not supported"),
        ("UPDATE OR IGNORE t SET v = 'a'", (), "Expected table name near 'OR'"),
        ("CREATE TABLE u (v TIMESTAMP CHECK (v < now()))", (), "; store the value in a column"),
        ("SELECT month(DATE '2024-02-29')", (), "; use EXTRACT(MONTH FROM x)"),
        ("SELECT date_format(DATE '2024-02-29', '%Y')", (), "; use STRFTIME('%Y-%m', x)"),
        ("SELECT array_agg(k) FROM t", (), "; use JSON_AGG"),
        ("SELECT CAST('1,234.50' AS NUMERIC)", (), "; use the format 1234.50; REPLACE(x, ',', '') removes commas"),
        ("SELECT len(v) FROM t", (), "; use LENGTH(x)"),
        ("SELECT IF(k = 1, 2, 3) FROM t", (), "; use IIF(x, y, z)"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v MONEY)", (), "; use NUMERIC(10, 2)"),
        ("SELECT v, count(*) AS n FROM t GROUP BY v HAVING n > 1", (), "; an output alias cannot be used here"),
        ("SELECT * FROM t WHERE k IN ?", ([1, 2],), "; use IN (?, ?, …) with one ? for each value"),
        ("SELECT TIMESTAMP '2024-02-29T12:30:00+02'", (), "in UTC and without a time zone, or cast to TIMESTAMPTZ"),
        ("SELECT 'K\udce4se'", (), "invalid UTF-8 or an unpaired surrogate (line 1, column 10)"),
        ("SELECT DATE '29/02/2024'", (), "DATE value; use the format 2024-02-29"),
        ("SELECT rank() FROM t", (), "; write rank(…) OVER"),
        ("SELECT k FROM t WHERE rank() OVER () = 1", (), "; compute it in a subquery"),
        ("DELETE FROM t JOIN t u ON t.k = u.k", (), "; in UPDATE or DELETE, use WHERE EXISTS"),
        ("SELECT 1e999", (), "; REAL has no infinity"),
        ("SELECT TIMESTAMP '2020-01-01' - 1", (), "use EXTRACT(EPOCH FROM …) to get seconds"),
        ("SELECT lenght(v) FROM t", (), "; did you mean length?"),
        ("SELECT ?", 5, "pass a single value as a tuple, such as (5,)"),
        ("SELECT ?", (1j,), "complex; supported types are None, bool, int, float, Decimal, str, bytes, date"),
        ("SELECT ?", (float("nan"),), "NaN is not a valid REAL value; use NULL (None in Python)"),
        ("SELECT k FROM pg_temp.t", (), "schema pg_temp is not supported (line 1, column 15); only PostgreSQL"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v ARRAY)", (), "; write the type of the elements and []"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v MONEY)", (), "(line 1, column 40); use NUMERIC(10, 2)"),
        ("SELECT k FROM t WHERE k =", (), "incomplete clause or expression near '=' (line 1, column 25)"),
        (
            "SELECT 'a', -- '\n/* ' */ 'it's'",
            (),
            "unterminated string, quoted name or comment (line 2, column 14); write '' for a single quote",
        ),
        ("SELECT k /* 'a'", (), "unterminated string, quoted name or comment (line 1, column 10)"),
        ('SELECT Ä FROM (SELECT 1 AS "Ä") u', (), '; a name with upper-case letters needs double quotes: "Ä"'),
        (
            "SELECT k FROM T2",
            (),
            "; list the tables with SHOW TABLES; a name with upper-case letters needs double quotes",
        ),
        ("SELECT k FROM t WHERE v = 'a' AND k", (), "not INTEGER (line 1, column 35); use a comparison"),
        ("SELECT CAST(? AS DATE)", ("now",), "DATE value; use now()"),
        ("SELECT datetime('2024-02-29', 'yesterday')", (), "; use, for example, '-7 days'"),
        ("SELECT k FROM t GROUP BY v COLLATE NOCASE", (), "to ignore case, use LOWER(x)"),
        ("SELECT v + 'a' FROM t", (), "; arithmetic requires numbers; use || to concatenate text"),
        ("DELETE FROM t ORDER BY k LIMIT 1", (), "; use DELETE … WHERE k IN (SELECT"),
        (
            "INSERT INTO t VALUES (1, 'a') ON DUPLICATE KEY UPDATE v = 'a'",
            (),
            "; use ON CONFLICT (key) DO UPDATE SET …",
        ),
        ('SELECT k FROM t WHERE v = "New York"', (), "use single quotes for a string: 'New York'"),
        ("SELECT k FROM t WHERE w = 1", (), "column w does not exist (line 1, column 23); available columns: k, v"),
    ],
)
def test_error_suggests_an_alternative(run, text, parameters, expected):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    assert expected in str(expect_error(run, text, parameters))


def test_unknown_function_gets_no_unrelated_suggestion(run):
    error = expect_error(run, "SELECT kurtosis(1)")
    assert str(error).endswith("(line 1, column 8); list the functions with \\df in argosy sql")
