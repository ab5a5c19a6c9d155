"""Tests of splitting input into statements, in the presence of quotes and comments."""

import tracemalloc
from io import StringIO
from itertools import chain

import pytest

from argosy.sql.parser.parser import parse
from argosy.sql.shell.console.splitter import (
    PIECE_CHARS,
    StatementSplitter,
    is_command,
    is_complete,
    read_lines,
    split_statements,
)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["SELECT 1; SELECT 2;\n"], [("SELECT 1", 1), ("SELECT 2", 1)]),
        (["-- ; no\n", "SELECT ';', \"a;b\"\n", "FROM t /* ; /* ; */ ; */;\n"], [(None, 1)]),
        (["SELECT 'it''s;\n", "so'\\g\n", "x"], [("SELECT 'it''s;\nso'", 1), ("x", 3)]),
        (["\n", " ;;\n", "-- nothing\n"], []),
        (["SELECT 1\n"], [("SELECT 1\n", 1)]),
        (
            ["\\x \n", "-- so\n", ".mode csv\n", "\n", "SELECT 1\n", "\\x\n", ";\n"],
            [("\\x", 1), (".mode csv", 3), ("SELECT 1\n\\x\n", 5)],
        ),
    ],
)
def test_statement_ends_at_semicolon_outside_quotes_and_comments(lines, expected):
    splitter = StatementSplitter()
    statements = [each for line in lines for each in splitter.feed(line)] + splitter.flush()
    assert [each.line for each in statements] == [line for _, line in expected]
    assert all(text is None or each.text == text for each, (text, _) in zip(statements, expected, strict=True))


def test_complete_statements_and_meta_commands_are_recognized():
    assert is_complete("SELECT 1;") and is_complete("SELECT 1; -- so") and not is_complete("SELECT 1")
    assert is_complete("SELECT 1 -- it\u2028's\n;")  # Only a newline ends a comment.
    assert not is_complete("SELECT ';") and not is_complete("SELECT 1 /* ;")
    assert is_command("\\d t") and is_command(".mode csv") and not is_command(".5") and not is_command("SELECT")


def split(script):
    return [(each.error.state if each.error else each.text, each.line) for each in split_statements(read_lines(script))]


@pytest.mark.sampled(every=33)
@pytest.mark.parametrize("shift", range(-4, 4))
@pytest.mark.parametrize("rest", ["--;\n;", "/*;*/;", "\\g ", "\\go;", "\r\n;", "';''\n\\q\n';"])
def test_token_may_span_two_pieces_of_a_long_line(rest, shift):
    statements = split("x" * (PIECE_CHARS + shift) + rest + "SELECT 1")
    assert statements == [("54000", 1), ("SELECT 1", 1 + rest.count("\n"))]


def test_long_line_may_hold_many_statements():
    statement = f"SELECT '{';' * 300_000}'"
    assert split(f"{statement};" * 8) == [(statement, 1)] * 8


@pytest.mark.parametrize("comment", ["-- {}\n", "/* {} */\n"])
def test_long_comment_between_statements_is_skipped(comment):
    ((text, _),) = split(comment.format("; " * PIECE_CHARS) + "SELECT 1")
    assert parse(text) == parse(" " * (len(text) - 8) + "SELECT 1")


def test_oversized_command_is_refused_as_a_whole():
    assert split(f".mode {' ' * PIECE_CHARS}; SELECT 0;\nSELECT 1") == [("54000", 1), ("SELECT 1", 2)]


@pytest.mark.parametrize("separator", ["", "\n", "\r"])
def test_oversized_statement_is_refused_before_the_rest_is_read(separator):
    stream = StringIO("INSERT INTO t VALUES " + f"('{'x' * 1000}'),{separator}" * 5000, newline="")
    assert next(split_statements(read_lines(stream))).error.state == "54000"
    assert stream.tell() < 2 * PIECE_CHARS


def test_remainder_of_an_oversized_statement_is_skipped_in_bounded_memory():
    lines = chain(["SELECT '\n"], (f"{number:100000}\n" for number in range(200)), ["\\q\n", "'; SELECT 1"])
    tracemalloc.start()
    try:
        texts = [each.text for each in split_statements(lines)]
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert texts == ["", "SELECT 1"] and peak < 3 * PIECE_CHARS
