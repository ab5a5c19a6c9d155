"""Errors that everybody meets first: each says what would do."""

from uuid import uuid4

import pytest

from tests.sql.support.sync_session import expect_error


@pytest.mark.parametrize(
    ("text", "given", "told"),
    [
        ("SELEC 1", (), "SELECT?"),
        ("SELECT k FROM t WHERE k = %s", (1,), "a parameter is ? or :name"),
        (
            "SELECT k FROM t WHERE k = $1",
            (1,),
            "parameters of the statement: 0, values given: 1; each ? is a parameter",
        ),
        ("SELECT 1_000", (), "letters in a number (line 1, column 8); 1000 for 1_000"),
        ("SELECT k * 12abc FROM t", (), "letters in a number"),
        ("SELECT 0x10", (), "letters in a number"),
        ("SET x = 1", (), "SET is not supported (line 1, column 1)"),
        ("BEGIN IMMEDIATE", (), "BEGIN IMMEDIATE is not supported"),
        ("INSERT OR REPLACE INTO t VALUES (1, 'a')", (), "REPLACE in INSERT is not supported (line"),
        ("INSERT OR REPLACE INTO t VALUES (1, 'a')", (), "; INSERT … ON CONFLICT (KEY) DO UPDATE SET …"),
        ("UPDATE OR IGNORE t SET v = 'a'", (), "Expected table name near 'OR'"),
        ("INSERT OR IGNORE INTO t VALUES (1, 'a')", (), "; INSERT … ON CONFLICT DO NOTHING"),
        ("REPLACE INTO t VALUES (1, 'a')", (), "; INSERT … ON CONFLICT (KEY) DO UPDATE SET …"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY AUTOINCREMENT)", (), "; whoever writes a row gives its key"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v TIMESTAMP DEFAULT CURRENT_TIMESTAMP)", (), "; there is no clock"),
        ("SELECT now()", (), "; there is no clock"),
        ("SELECT CURRENT_DATE", (), "write the date, as in DATE '2024-02-29', or"),
        ("SELECT month(DATE '2024-02-29')", (), "; EXTRACT(MONTH FROM x)"),
        ("SELECT to_char(DATE '2024-02-29', 'YYYY-MM')", (), "; STRFTIME('%Y-%m', x)"),
        ("SELECT to_date('29/02/2024', 'DD/MM/YYYY')", (), "; CAST(x AS DATE), of a text as 2024-02-29"),
        ("SELECT CAST('1,234.50' AS NUMERIC)", (), "; as in 1234.50; REPLACE(x, ',', '') drops commas"),
        ("SELECT len(v) FROM t", (), "; LENGTH(x)"),
        ("SELECT IF(k = 1, 2, 3) FROM t", (), "; IIF(x, y, z)"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v MONEY)", (), "; NUMERIC(10, 2)"),
        ("SELECT v, count(*) AS n FROM t GROUP BY v HAVING n > 1", (), "; it is a name of the result"),
        ("SELECT * FROM t WHERE k IN ?", ([1, 2],), "; IN (?, ?, …), with one ? for each value"),
        (
            "SELECT TIMESTAMP '2024-02-29T12:30:00Z'",
            (),
            "TIMESTAMP; as in 2024-02-29 12:30:00, in UTC and without a zone",
        ),
        ("SELECT 'K\udce4se'", (), "or bytes that were not UTF-8 (line 1, column 10)"),
        ("SELECT DATE '2024/02/29'", (), "DATE; as in 2024-02-29"),
        ("SELECT * FROM t NATURAL JOIN t u", (), "; USING (COLUMN, …)"),
        ("SELECT k FROM t FETCH FIRST 1 ROWS ONLY", (), "; LIMIT"),
        ("UPDATE t SET v = u.v FROM t u", (), "; SET a = (SELECT …)"),
        ("DELETE FROM t USING t u", (), "; WHERE EXISTS"),
        ("DELETE FROM t JOIN t u ON t.k = u.k", (), "; WHERE EXISTS"),
        ("CREATE TABLE u AS SELECT 1", (), "then INSERT INTO … SELECT"),
        ("SELECT INTERVAL '1 day' * 2", (), "; it stands behind + or -, as in"),
        ("SELECT TIMESTAMP '2020-01-01' - TIMESTAMP '2020-01-01'", (), "; EXTRACT(EPOCH FROM …) are seconds"),
        ("SELECT lenght(v) FROM t", (), "; length?"),
        ("SELECT ?", 5, "(5,) is one with one value"),
        ("SELECT ?", (uuid4(),), "UUID; there are None, bool, int, float, Decimal, str, bytes, date, datetime"),
        ("SELECT ?", (float("nan"),), "NaN is no value of REAL; NULL, in Python None"),
        ("SELECT sum(k) OVER (ORDER BY v) FROM t", (), "OVER is not supported (line 1, column 8); SUM(x) OVER"),
        ("SELECT lag(k) OVER w FROM t WINDOW w AS (ORDER BY v)", (), "WINDOW is not supported (line 1, column 8); S"),
        ("SELECT k FROM t FOR UPDATE", (), "FOR UPDATE is not supported (line 1, column 8); what a transaction has"),
        ("SELECT k FROM public.t", (), "a schema in front of a table is not supported (line 1, column 15); write"),
        ("SELECT k FROM t WHERE (k, v) = (1, 'a')", (), "(a, b) as one value is not supported"),
        ("INSERT INTO t VALUES (1, DEFAULT)", (), "DEFAULT as a value is not supported; leave the column out"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v LONGTEXT)", (), "type LONGTEXT is not supported (line"),
        ("CREATE TABLE u (k INTEGER PRIMARY KEY, v)", (), "column v has no type (line 1, column 40)"),
        ("SELECT k FROM t WHERE k =", (), "something is missing near '=' (line 1, column 25)"),
        ("SELECT 'a', -- '\n/* ' */ 'it's'", (), "is not closed (line 2, column 14); '' within a text"),
        ("SELECT k /* 'a'", (), "a text or a comment is not closed (line 1, column 10)"),
        ('SELECT Big FROM (SELECT 1 AS "Big") u', (), '; a name with large letters stands in double quotes: "Big"'),
        ("SELECT k FROM T2", (), "; SHOW TABLES lists them, and one with large letters stands in double quotes"),
        ("SELECT k FROM t WHERE v = 'a' AND k", (), "this is INTEGER (line 1, column 35); compare it"),
        ("SELECT date('now')", (), "DATE; there is no clock"),
        ("SELECT datetime('2024-02-29', '-1 day')", (), "; x + INTERVAL '1 month'"),
        ("SELECT k FROM t ORDER BY v COLLATE NOCASE", (), "; LOWER(x), or ILIKE"),
        ("SELECT v + 'a' FROM t", (), "; it takes numbers; || joins texts"),
        ("DELETE FROM t ORDER BY k LIMIT 1", (), "; DELETE … WHERE k IN (SELECT"),
        ("INSERT INTO t VALUES (1, 'a') ON DUPLICATE KEY UPDATE v = 'a'", (), "; ON CONFLICT (KEY) DO UPDATE SET …"),
        ('SELECT k FROM t WHERE v = "New York"', (), "a text stands in single quotes: 'New York'"),
        ("SELECT k FROM t WHERE w = 1", (), "no column w (line 1, column 23); there are: k, v"),
    ],
)
def test_an_error_says_what_would_do(run, text, given, told):
    run("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    assert told in str(expect_error(run, text, given))


def test_a_function_that_is_not_there_is_not_taken_for_any_other(run):
    assert str(expect_error(run, "SELECT median(1)")).endswith("(line 1, column 8); \\df in argosy sql lists all")
