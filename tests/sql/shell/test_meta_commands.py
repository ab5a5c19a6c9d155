"""Tests of the commands that describe the database, redirect the output and start an editor."""

import shlex
import sys
from pathlib import Path

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.sql.shell.script import run_script
from tests.sql.shell.repl_support import type_input


def output_of(shell, script):
    before = len(shell.screen.out.getvalue())
    assert run_script(shell, script), shell.screen.err.getvalue()
    return shell.screen.out.getvalue()[before:]


@pytest.fixture
def fruit(shell):
    shell.rows("CREATE TABLE fruit (name TEXT PRIMARY KEY, price NUMERIC(5, 2) DEFAULT 1)")
    shell.rows("CREATE INDEX by_price ON fruit (price)")
    shell.rows('CREATE TABLE "Fruit Bowl" (k INTEGER PRIMARY KEY)')


@pytest.mark.parametrize(
    ("pattern", "names"),
    [("", "Fruit Bowl\nfruit\n"), ("FRU%", "Fruit Bowl\nfruit\n"), ("fr_it", "fruit\n"), ("'* b*'", "Fruit Bowl\n")],
)
def test_tables_lists_the_matching_names(shell, fruit, pattern, names):
    assert output_of(shell, f".tables\t{pattern}") == names


def test_schema_prints_the_create_statements(shell, fruit):
    assert output_of(shell, ".schema fruit") == (
        'CREATE TABLE "fruit" (\n  "name" TEXT NOT NULL,\n  "price" NUMERIC(5, 2) DEFAULT 1.00,\n'
        '  PRIMARY KEY ("name")\n);\nCREATE INDEX "by_price" ON "fruit" ("price");\n'
    )
    assert output_of(shell, ".schema") == output_of(shell, '.schema "Fruit Bowl" fruit')
    assert "table nope does not exist" in shell.run_command(".schema nope")


def test_internal_functions_are_not_listed(shell):
    names = {line.split("\t")[0] for line in output_of(shell, "\\df").splitlines()}
    assert "round" in names and names.isdisjoint({"fit", "later"})


@pytest.mark.parametrize(
    ("mode", "setting", "expected"),
    [("tabs", "on", "a\n1\n"), ("tabs", "off", "1\n"), ("csv", "on", "a\n1\n"), ("csv", "off", "1\n")],
)
def test_headers_can_be_shown_and_hidden(shell, mode, setting, expected):
    assert output_of(shell, f".headers {setting}\n.mode {mode}\nSELECT 1 AS a") == expected
    assert "expected on or off" in shell.run_command(".headers maybe")


def test_results_go_to_the_output_file_until_it_is_closed(shell, tmp_path):
    path = tmp_path / "the results"
    path.write_text("old")
    shell.screen.is_terminal = True
    out = output_of(shell, f".mode csv\n\\o '{path}'\nSELECT 'é\t' AS a;\nSELECT 2 AS b;\n\\o\nSELECT 3 AS c;")
    assert path.read_text() == 'a\n"é\t"\nb\n2\n'
    assert out.endswith("results go to standard output\nc\n3\n") and "é" not in out


@pytest.mark.parametrize(("argument", "error"), [("no/such", "No such file"), ("|cat", "program"), ("a b", "one file")])
def test_refused_output_file_leaves_the_output_as_it_was(shell, tmp_path, monkeypatch, argument, error):
    monkeypatch.chdir(tmp_path)
    assert error in shell.run_command(f"\\o {argument}")
    assert output_of(shell, "SELECT 1") == "1\n" and not list(tmp_path.iterdir())


@pytest.fixture
def editor(tmp_path, monkeypatch):
    """Return a function that installs an editor, which appends text. It returns the editor's log of what it saw."""

    def install(appended, status=0):
        log = tmp_path / "log"
        program = (
            "import pathlib, sys; file = pathlib.Path(sys.argv[1]); text = file.read_text();"
            "modes = oct(file.stat().st_mode & 0o777), oct(file.parent.stat().st_mode & 0o777);"
            f"pathlib.Path({str(log)!r}).write_text('|'.join([text, *modes, str(file)]));"
            f"file.write_text(text + {appended!r}); sys.exit({status})"
        )
        monkeypatch.setenv("VISUAL", shlex.join([sys.executable, "-S", "-c", program]))
        return log

    monkeypatch.setenv("EDITOR", "false")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return install


def test_last_statement_is_edited_in_a_private_file_and_run(shell, editor):
    log = editor("SELECT 2")
    assert output_of(shell, "SELECT 1;\n\\x off\n\\e") == "1\n1\n2\n"
    *seen, file = log.read_text().split("|")
    assert seen == ["SELECT 1;\n", "0o600", "0o700"] and not Path(file).parent.exists()


def test_nothing_runs_if_the_editor_fails_or_changes_nothing(shell, editor, monkeypatch):
    editor("")
    assert output_of(shell, "SELECT 1;\n\\e") == "1\n"
    editor("SELECT 2;", status=3)
    assert "exited with status 3" in shell.run_command("\\e")
    monkeypatch.delenv("VISUAL")
    monkeypatch.setenv("EDITOR", "/no/such/editor")
    assert "cannot start the editor /no/such/editor" in shell.run_command("\\e")
    assert shell.screen.out.getvalue() == "1\n"


@pytest.mark.parametrize(
    ("appended", "typed", "result"), [("+ 2;", "", "3"), ("+ 2", " + 4;\r", "7"), ("", ";\r", "1")]
)
def test_current_statement_is_edited_and_stays_at_the_prompt_until_it_is_complete(
    shell, editor, appended, typed, result
):
    editor(appended)
    assert type_input(shell, f"SELECT 1\r\\e\r{typed}\\q\r") == (f"{result}\n", "")


def test_trace_follows_each_statement_while_it_is_on(shell):
    shell.run_command("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    shell.run_command(".trace on")
    drawn = shell.run_command("INSERT INTO t VALUES (1)")
    assert "commit" in drawn and "% went to " in drawn
    assert "% went to " in shell.run_command("INSERT INTO t VALUES (1)")  # This one fails.
    assert "went to" not in shell.run_command(".trace off") + shell.run_command("SELECT * FROM t")


def test_nodes_are_listed_by_plane_and_programs_keep_the_totals(shell):
    wait_for("the range's leader", lambda: shell.rows("SHOW NODES")[0][4:] == (2, 2, "", "leader", 1, 1))
    table = output_of(shell, ".mode table\n\\nodes\n")
    assert "range_replicas" in table and "leader" in table and "leads" not in table
    assert '"leads"' in output_of(shell, ".mode json\n\\nodes\n")
