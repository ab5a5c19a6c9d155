"""Tests of `\\copy`: its syntax, PostgreSQL's two formats, and what a failed copy leaves behind."""

from datetime import datetime
from decimal import Decimal
from pathlib import Path

import pytest

from argosy.sql.shell.script import run_script

TEXTS = [None, "", "\\N", "\\.", "a\tb,c;d|", '"', "'\\", '\r\n"\n"\r', " é ", "\\\n", "NA"]


@pytest.fixture(autouse=True)
def table(shell, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT DEFAULT 'default')")


def copy_from(shell, content, options="", target="t"):
    Path("in").write_bytes(content if isinstance(content, bytes) else content.encode())
    return shell.run_command(f"\\copy {target} FROM 'in' {options}")


@pytest.mark.parametrize(
    ("options", "content", "values"),
    [
        ("", '1\t\\N\n2\t\n3\t\\\\N\n4\t"a\\tb\\n\\303\\xa9\\\t\\\nc\n\\.\n', [None, "", "\\N", '"a\tb\né\t\nc']),
        ("WITH DELIMITER AS '|' NULL AS ''", "1|\r\n2|a\\|b", [None, "a|b"]),
        ("csv header;", '\ufeffa,b\n1,\n2,""\n3,"a,""\r\nb"\n4, \\N\n', [None, "", 'a,"\r\nb', " \\N"]),
        ("with (format 'csv', header match, null 'NA')", 'k,v\n1,NA\n2,"NA"\n3,\n', [None, "NA", ""]),
        ("(FORMAT csv, DELIMITER E'\\t', QUOTE '''', ESCAPE '\\', HEADER false)", "1\t'a\\'\t'\n", ["a'\t"]),
        ("CSV FORCE NOT NULL v", "1,\n", [""]),
        ("(FORMAT csv, FORCE_NULL (v))", '1,""\n', [None]),
        ("(ENCODING 'WIN1252')", b"1\t\x80\n", ["€"]),
    ],
)
def test_file_is_read_as_postgresql_reads_it(shell, options, content, values):
    assert copy_from(shell, content, options) == "ok "
    assert shell.rows("SELECT * FROM t") == list(enumerate(values, 1))


@pytest.mark.parametrize(
    "options", ["", "(HEADER, DELIMITER '|', ENCODING 'LATIN1')", "CSV HEADER", "CSV NULL 'NA' QUOTE '''' ESCAPE '\\'"]
)
def test_written_file_is_read_back_unchanged(shell, options):
    shell.run(shell.session.execute_many("INSERT INTO t VALUES (?, ?)", list(enumerate(TEXTS))))
    assert run_script(shell, f"\\copy t TO out {options}\nDELETE FROM t;\n\\copy t FROM out {options}")
    assert shell.rows("SELECT * FROM t") == list(enumerate(TEXTS))


def test_values_have_postgresql_spellings_and_unlisted_columns_get_defaults(shell):
    shell.rows("CREATE TABLE u (n NUMERIC(4, 2) PRIMARY KEY, b BOOLEAN, x BLOB, s TIMESTAMP, d INTEGER DEFAULT 7)")
    assert copy_from(shell, "yes\t1.5\t\\\\x00ff\t2024-01-01 02:00:00+02\n", target="u(b, N, x, s)") == "ok "
    assert shell.rows("SELECT * FROM u") == [(Decimal("1.50"), True, b"\0\xff", datetime(2024, 1, 1), 7)]
    assert shell.run_command("\\copy u (b, x, s) to stdout") == "ok "
    assert shell.screen.out.getvalue() == "t\t\\\\x00ff\t2024-01-01 00:00:00\n"
    assert "not a valid TIMESTAMP" in copy_from(shell, "2\t1701010112\n", target="u (n, s)")


def test_query_replaces_the_file_and_warns_of_formulas(shell):
    Path("a b").write_text("old")
    message = shell.run_command("\\copy(SELECT abs(1) AS a, '=) to' AS b) TO 'a b' (FORMAT csv, HEADER, FORCE_QUOTE *)")
    assert message.startswith("ok ") and "formula" in message
    assert Path("a b").read_text() == 'a,b\n"1","=) to"\n'


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("", "incomplete"),
        ("t TO out (FORMAT binary)", "format binary is not supported"),
        ("t TO out (FREEZE)", "FREEZE is not supported"),
        ("t FROM out CSV WHERE k > 1", "WHERE is not supported"),
        ("t FROM out (FORMAT csv) WHERE k > 1", "unexpected WHERE"),
        ("t TO out (QUOTE '!')", "only to CSV"),
        ("t TO out CSV FORCE NULL v", "does not apply"),
        ("t TO out CSV FORCE QUOTE nope", "names nope"),
        ("t TO out (NULL 'a', NULL 'b')", "twice"),
        ("t TO out (DELIMITER '\\t')", "one character"),
        ("t TO out (DELIMITER 'n')", "another meaning"),
        ("t TO out (ENCODING 'zlib')", "unknown encoding"),
        ("t TO PROGRAM 'cat'", "PROGRAM is not supported"),
        ("t FROM STDIN", "STDIN is not supported"),
        ("t (nope) FROM out", "no column nope"),
        ("(SELECT 1) FROM out", "unexpected FROM"),
        ("(DELETE FROM t) TO out", "only the rows"),
        ("(SELECT '€') TO out (ENCODING 'LATIN1')", "has no '€'"),
        ("(SELECT 'x') TO out (NULL 'x')", "read back as NULL"),
    ],
)
def test_command_that_cannot_be_honored_is_refused(shell, arguments, message):
    error = shell.run_command(f"\\copy {arguments}")
    assert error.startswith("ERROR") and message in error and not list(Path().iterdir())


@pytest.mark.parametrize(
    ("options", "content", "message"),
    [
        ("", "1,a\n", "for CSV add (FORMAT csv)"),
        ("csv", "k,v\n1,a\n", "add the option HEADER"),
        ("(HEADER match)", "v\tk\n1\t1\n", "does not match"),
        ("csv", "1,a\n2,b\n3,c,d\n", "in:3: expected 2 fields, found more"),
        ("csv", '1,a\n2,"b\n3,c\n', "in:2: the file ends inside quotes"),
        ("", "1\ta\n2\tb\r3\tc\n", "line ends differ"),
        ("", "1\ta\n\\.\n2\tb\n", "data follows"),
        ("", b"1\t\xe9\n", "not valid utf-8"),
    ],
)
def test_malformed_file_loads_nothing(shell, monkeypatch, options, content, message):
    monkeypatch.setattr("argosy.sql.shell.psql_copy.target.BATCH_KEYS_MAX", 1)
    assert message in copy_from(shell, content, options)
    assert shell.rows("SELECT * FROM t") == []


def test_violation_in_a_later_batch_is_reported_or_fails_the_transaction(shell, monkeypatch):
    content = "1\ta\n2\tb\n1\tc\n"
    assert "23505" in copy_from(shell, content) and shell.rows("SELECT * FROM t") == []
    monkeypatch.setattr("argosy.sql.shell.psql_copy.target.BATCH_KEYS_MAX", 2)
    shell.rows("BEGIN")
    assert "needs ROLLBACK" in copy_from(shell, content)
    assert "25P02" in shell.run_command("COMMIT") and shell.rows("SELECT * FROM t") == []
    assert "the first 2 rows had already been committed" in copy_from(shell, content)
