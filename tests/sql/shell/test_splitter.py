"""Tests of splitting input into statements, in the presence of quotes and comments."""

import pytest

from argosy.sql.shell.console.splitter import StatementSplitter, is_command, is_complete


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
