"""Tests of the interactive shell, which send keystrokes and check the terminal output."""

import io
import re

import pytest
from prompt_toolkit.completion import CompleteEvent
from prompt_toolkit.document import Document

from argosy.sql.session.session import SqlEngine
from argosy.sql.shell import repl
from argosy.sql.shell.completion import SqlCompleter
from argosy.sql.shell.console import progress
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.shell import Shell
from tests.sql.shell.repl_support import type_input


@pytest.fixture
def shell(database, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("PAGER", "")
    return Shell(SqlEngine(database.router), database.runner, Screen(io.StringIO(), io.StringIO(), interactive=True))


def test_multi_line_statements_and_meta_commands(shell):
    out, err = type_input(
        shell,
        "CREATE TABLE t (k INTEGER PRIMARY KEY,\rv TEXT);\r"
        "CREATE INDEX i ON t (v);\rINSERT INTO t VALUES (1, 'a;b');\r\\di\r\\d t\r\\nodes\rSELECT v FROM t;\r\\q\r",
    )
    assert err == ""
    lines = out.splitlines()
    assert lines[:4] == ["welcome", "CREATE TABLE", "CREATE INDEX", "INSERT: 1 row"]
    assert "t\ti\tv\tfalse\tready" in lines
    assert "v\tTEXT\tyes\t\t" in lines
    assert any(line.startswith("1\t127.0.0.1:0\tup\t") for line in lines)
    assert lines[-1] == "a;b"


def test_describe_table_lists_check_constraints(shell):
    out, _ = type_input(shell, "CREATE TABLE t (k INTEGER PRIMARY KEY CONSTRAINT some CHECK (k > 1));\r\\d t\r\\q\r")
    assert out.splitlines()[-2:] == ["k\tINTEGER\t\t\tprimary 1", "some\t(k > 1)"]


def test_describe_table_lists_indexes(shell):
    out, _ = type_input(shell, "CREATE TABLE t (k INTEGER PRIMARY KEY, a TEXT UNIQUE);\r\\d t\r\\q\r")
    assert out.splitlines()[-1] == "t_a_key\ta\ttrue\tready"


def test_every_function_is_listed_and_can_be_called(shell):
    out, err = type_input(shell, "\\df\r\\q\r")
    rows = [line.split("\t") for line in out.splitlines()[1:]]
    assert err == "" and ["round", "NUMERIC, INTEGER", "NUMERIC"] in rows and ["coalesce", "…", ""] in rows
    _, err = type_input(shell, "".join(f"SELECT {name}(1);\r" for name, *_ in rows) + "\\q\r")
    # A signature mismatch reads "function f(INTEGER) does not exist" and is expected. An unknown name is not.
    assert not re.search(r"function [^\s(]+ does not exist", err)


def test_commands_of_other_shells_work_or_get_a_hint(shell):
    out, err = type_input(shell, ".indexes\r\\dq\rhelp\rExit;\rSELECT 1;\r")
    assert (
        "HINT: try \\di\n" in err and "HINT: try \\q\n" in err
    )  # Each hint names a command that can be typed as it is.
    assert out.splitlines()[1].startswith("A statement ends with") and out.splitlines()[-1] != "1"


def test_help_fits_the_terminal_width(shell, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    out, _ = type_input(shell, "\\?\r\\q\r")
    assert max(map(len, out.splitlines())) <= 80
    assert "The exit status is then 1." in " ".join(out.split())


def test_meta_command_inside_a_statement_gets_a_hint(shell):
    _, err = type_input(shell, "SELECT 1\r\\d t\r;\r\\q\r")
    assert "ERROR 42601" in err and "HINT: a command cannot be inside a statement" in err


def test_expanded_toggle_restores_the_previous_output_format(shell):
    type_input(shell, ".mode csv\r\\x\r\\q\r")
    assert shell.mode == "line"
    shell.quit_requested = False
    type_input(shell, "\\x\r\\q\r")
    assert shell.mode == "csv"


def test_shell_continues_after_an_error(shell):
    out, err = type_input(shell, "SELECT nope;\r\\nope\r\\d nope\rSELECT 1 AS one;\r\x04")
    assert "ERROR 42703" in err and "LINE 1: SELECT nope" in err
    assert "unknown command \\nope" in err and "table nope does not exist" in err
    assert out.splitlines()[-1] == "1"


def test_error_in_pasted_input_skips_the_remaining_statements(shell):
    pasted = "\x1b[200~SELECT 1 AS one;\nSELECT nope;\nSELECT 2 AS two;\x1b[201~"
    out, err = type_input(shell, f"{pasted}\rSELECT nope;\r\x04")
    assert out.splitlines() == ["welcome", "1"]
    assert err.count("ERROR 42703") == 2
    assert err.count("The remaining statements were not run.\n") == 1


def test_pasted_input_may_mix_statements_and_meta_commands(shell):
    pasted = "\x1b[200~.mode json\nSELECT 1 AS one; -- so\u2028.so\n\\x\nSELECT 2 AS two;\n.mode csv\x1b[201~"
    out, err = type_input(shell, f"{pasted}\r\x04")
    assert err == "" and '{"one": 1}' in out and "two | 2" in out and shell.mode == "csv"


def test_ctrl_c_discards_input_and_exit_rolls_back(shell):
    out, err = type_input(
        shell, "SELECT 'never\r\x03CREATE TABLE t (k INTEGER PRIMARY KEY);\rBEGIN;\rDELETE FROM t;\r\x04"
    )
    assert "never" not in out
    assert "rolled back" in err


def test_history_file_is_private_to_the_user(shell, tmp_path):
    type_input(shell, "SELECT 41 + 1;\r\x04")
    path = tmp_path / "state/argosy/sql-history"
    assert "SELECT 41 + 1" in path.read_text()
    assert path.stat().st_mode & 0o777 == 0o600


def test_unwritable_history_is_reported(shell, tmp_path):
    (tmp_path / "state").write_text("a file")
    out, err = type_input(shell, "SELECT 42;\r\x04")
    assert "history will not be saved" in err
    assert "42" in out


def test_index_build_shows_a_progress_bar(shell, monkeypatch):
    monkeypatch.setattr("argosy.sql.statements.index.BACKFILL_BATCH_ROWS", 2)
    monkeypatch.setattr(shell.screen.err, "isatty", lambda: True, raising=False)
    labels = []
    monkeypatch.setattr(progress.ProgressBar, "update", lambda self, done, label: labels.append(label))
    _, err = type_input(
        shell, "CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT);\rINSERT INTO t VALUES (1, 'a'), (2, 'b');\r\x04"
    )
    assert "CREATE" not in err, "a quick statement must not show a progress bar"
    _, err = type_input(shell, "INSERT INTO t VALUES (3, 'c'), (4, 'd'), (5, 'e');\rCREATE INDEX i ON t (v);\r\x04")
    assert labels == ["4 rows", "5 rows"] and "CREATE INDEX" in err


def completions(shell, text):
    completer = SqlCompleter(shell.catalog)
    return [each.text for each in completer.get_completions(Document(text), CompleteEvent())]


def test_keywords_tables_and_columns_are_completed(shell):
    type_input(shell, "CREATE TABLE fruit (name TEXT PRIMARY KEY, price REAL);\r\x04")
    shell.catalog.refresh()
    assert completions(shell, "SELECT * FROM fr")[0] == "fruit"
    assert completions(shell, "SELECT fruit.") == ["name", "price"]
    assert completions(shell, "SELECT 1 FROM x, fruit AS f WHERE F.") == ["name", "price"]
    assert completions(shell, "SELECT 1 FROM fruit f WHERE g.") == []
    assert completions(shell, "SEL") == ["SELECT"] and completions(shell, "sel") == ["select"]
    assert completions(shell, "SELECT * FROM fruit WHERE pri")[0] == "price"
    assert completions(shell, "\\d fr") == ["fruit"] and completions(shell, ".mode cs") == ["csv"]
    assert "\\dt" in completions(shell, "\\d") and completions(shell, "SELECT ") == []


def test_meta_command_arguments_are_completed(shell, tmp_path):
    type_input(shell, "CREATE TABLE fruit (name TEXT PRIMARY KEY, price REAL);\r\x04")
    shell.catalog.refresh()
    (tmp_path / "fruit.csv").write_text("name\n")
    for command in ("\\i", ".import", ".export", ".export OVERWRITE"):
        assert completions(shell, f"{command} {tmp_path}/fru") == ["it.csv"]
    assert completions(shell, f".import {tmp_path}/fruit.csv fr") == ["fruit", "FROM LINE "]
    assert completions(shell, f".import {tmp_path}/fruit.csv fruit PRI") == ["PRIMARY KEY ("]
    assert completions(shell, f".export {tmp_path}/fruit.csv SELECT pri")[0] == "price"
    assert ".import" in completions(shell, ".") and ".export" in completions(shell, ".ex")


def test_full_disk_for_history_does_not_end_the_shell(shell, monkeypatch):
    def fail_disk_full(self, string):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(repl.FileHistory, "store_string", fail_disk_full)
    out, err = type_input(shell, "SELECT 42;\r\x04")
    assert out.splitlines()[-1] == "42" and err == ""
