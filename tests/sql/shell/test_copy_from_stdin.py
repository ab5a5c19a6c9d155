"""Tests of COPY ... FROM STDIN: its rows in scripts, its atomicity, and the lines in its errors."""

import io

import pytest

from argosy.sql.base.types import Type
from argosy.sql.copying.decoder import RowDecoder
from argosy.sql.copying.options import build_options
from argosy.sql.shell.console.splitter import is_complete
from argosy.sql.shell.repl import split_input
from argosy.sql.shell.script import run_script
from argosy.sql.storage.catalog import Column

ROWS = "".join(f"{each}\tx\n" for each in range(1, 8))


@pytest.fixture(autouse=True)
def table(shell, monkeypatch):
    """Create the table, and make a few rows take several batches and spills."""
    monkeypatch.setattr("argosy.sql.shell.psql_copy.target.BATCH_KEYS_MAX", 3)
    shell.engine.load_limits = shell.engine.load_limits._replace(spill_bytes=1, inline_bytes=1)
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT CHECK (v <> 'bad'))")


def errors_of(shell, script):
    run_script(shell, io.StringIO(script, newline=""), "s", keep_going=True)
    return shell.screen.err.getvalue()


def keys(shell):
    return [key for (key,) in shell.rows("SELECT k FROM t")]


@pytest.mark.parametrize(
    ("statement", "rows"),
    [
        ("/* a /* b */ */ -- c\ncopy main.t\n (k, v) -- d\n from STDIN;", "1\ta;'\\n\r\n"),
        ('COPY "public"."t" FROM stdin WITH (FORMAT csv, HEADER, DELIMITER \';\');', 'k;v\n1;"a;\'\n"\n'),
        ("\\copy t from stdin csv", '1,"a;\'\n"\n'),
    ],
)
def test_rows_follow_the_statement(shell, statement, rows):
    assert errors_of(shell, f"{statement}\n{rows}\\.\nINSERT INTO t VALUES (2, 'b');") == ""
    assert shell.rows("SELECT * FROM t") == [(1, "a;'\n"), (2, "b")]


@pytest.mark.parametrize(
    ("row", "message"),
    [("2\tx", "23505"), ("8\tbad", "23514"), ("z\tx", "22P02"), ("8", "22P04"), ("\\N\tx", "23502")],
)
def test_copy_into_an_empty_table_is_atomic_and_names_the_line(shell, row, message):
    errors = errors_of(shell, f"\nCOPY t FROM stdin;\n{ROWS}{row}\n9\tx\n\\.\nSELECT nothing;")
    assert message in errors and "s:2: ERROR" in errors and "COPY t, line 10: " in errors and "s:13: ERROR" in errors
    assert keys(shell) == []
    assert run_script(shell, f"COPY t FROM stdin;\n{ROWS}\\.") and keys(shell) == list(range(1, 8))


def test_copy_into_a_table_with_rows_reports_what_it_committed(shell):
    errors = errors_of(shell, f"INSERT INTO t VALUES (7, 'x');\nCOPY t FROM stdin;\n{ROWS}\\.\n")
    assert "the first 6 rows had already been committed" in errors and keys(shell) == list(range(1, 8))


@pytest.mark.parametrize("before", ["", "INSERT INTO t VALUES (0, 'x');"])
def test_failed_copy_inside_a_transaction_changes_nothing(shell, before):
    script = f"BEGIN; {before}\nCOPY t FROM stdin;\n{ROWS}1\tx\n\\.\nCOPY t FROM stdin;\n9\tx\n\\.\nCOMMIT;"
    assert errors_of(shell, script).count("ERROR") == 1 and keys(shell) == [0] * bool(before) + [9]


def test_row_can_reference_a_row_of_a_later_batch(shell):
    rows = "".join(f"{each}\t7\n" for each in range(1, 8))
    assert (
        errors_of(shell, f"CREATE TABLE u (k INT PRIMARY KEY, p INT REFERENCES u);\nCOPY u FROM stdin;\n{rows}\\.")
        == ""
    )


@pytest.mark.parametrize("statement", ["COPY missing FROM stdin;", "COPY t FROM stdin (FORMAT binary);"])
def test_rows_of_a_refused_copy_are_never_run(shell, statement):
    errors = errors_of(shell, f"{statement}\nDROP TABLE t;\n\\q\n\\.\nINSERT INTO t VALUES (1, 'x');")
    assert errors.count("ERROR") == 1 and keys(shell) == [1]


def test_script_that_ends_among_the_rows_loads_none(shell):
    assert "the script ends before" in errors_of(shell, f"COPY t FROM stdin;\n{ROWS}") and keys(shell) == []


def test_ctrl_c_loads_nothing_and_ends_the_transaction(shell, monkeypatch):
    class InterruptedScript(io.StringIO):
        def readline(self, size):
            line = super().readline(size)
            shell.canceller.interrupts += line.startswith("7")
            return line

    monkeypatch.setattr("argosy.sql.shell.console.splitter.COPY_BLOCK_CHARS", 1)
    assert not run_script(shell, InterruptedScript(f"COPY t FROM stdin;\n{ROWS}\\.\n"), keep_going=True)
    assert "57014" in shell.screen.err.getvalue() and shell.session.transaction is None and keys(shell) == []


def test_option_takes_its_rows_from_standard_input(shell, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO("1,a\n2,b"))
    assert run_script(shell, "COPY t FROM STDIN CSV") and keys(shell) == [1, 2]


def test_prompt_waits_for_the_end_of_the_rows(shell):
    text = "COPY t FROM stdin;\n1\ta\n"
    assert not is_complete(text) and is_complete(f"{text}\\.")
    assert all(map(shell.try_execute, split_input(f"{text}\\.\n{text.replace('1', '2')}\\."))) and keys(shell) == [1, 2]


def test_decoder_takes_pieces_that_end_anywhere():
    text = 'a,"b\r\n""c"\r\n,""\r\nd,e'
    for size in range(1, len(text)):
        decoder = RowDecoder([Column(each, Type.TEXT, False) for each in "xy"], build_options({"format": "csv"}, True))
        rows = [row for start in range(0, len(text), size) for row in decoder.feed(text[start : start + size])]
        assert [*rows, *decoder.finish()] == [("a", 'b\r\n"c'), (None, ""), ("d", "e")]


def test_infinite_times_are_copied(shell):
    shell.rows("CREATE TABLE times (d DATE, t TIMESTAMP, z TIMESTAMPTZ)")
    rows = "infinity\t-infinity\tinfinity\n2020-01-01\tinfinity\t\\N\n"
    assert errors_of(shell, f"COPY times FROM stdin;\n{rows}\\.\n") == ""
    found = shell.rows("SELECT CAST(d AS TEXT), CAST(t AS TEXT), CAST(z AS TEXT) FROM times ORDER BY d")
    assert found == [("2020-01-01", "infinity", None), ("infinity", "-infinity", "infinity")]
