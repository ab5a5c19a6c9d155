"""Tests of `.dump`: its output, its snapshot, and dumps that did not finish."""

import signal

import pytest

from argosy.sql.shell.console import progress
from argosy.sql.shell.script import run_script

DUMP_OF_B = """\
-- Argosy SQL dump

CREATE TABLE "b" (
  "k" INTEGER NOT NULL,
  PRIMARY KEY ("k")
);
INSERT INTO "b" VALUES
(1),
(2);

-- End of Argosy SQL dump
"""


@pytest.fixture(autouse=True)
def tables(shell):
    for name in "ab":
        assert run_script(shell, f"CREATE TABLE {name} (k INTEGER PRIMARY KEY); INSERT INTO {name} VALUES (1), (2)")


def after_first_insert(shell, action):
    """Call `action` when the dump has written its first INSERT."""
    write, pending = shell.screen.out.write, [action]

    def write_and_act(text):
        write(text)
        if text.startswith("INSERT") and pending:
            pending.pop()()

    shell.screen.out.write = write_and_act


def test_named_tables_are_dumped_once(shell):
    assert shell.run_command('.dump B, "b"') == "ok "
    assert shell.screen.out.getvalue() == DUMP_OF_B


def test_unknown_table_is_refused_before_any_output(shell):
    assert "table nope does not exist" in shell.run_command(".dump a nope")
    assert shell.screen.out.getvalue() == "" and shell.session.transaction is None


def test_definition_that_could_not_be_loaded_is_refused_before_any_output(shell):
    shell.rows("CREATE TABLE c (k INTEGER PRIMARY KEY, v BLOB DEFAULT CAST(repeat('x', 600000) AS BLOB))")
    assert "the definition of table c cannot be dumped" in shell.run_command(".dump")
    assert shell.screen.out.getvalue() == ""


def test_all_tables_come_from_one_snapshot(shell):
    other = shell.engine.session()
    after_first_insert(shell, lambda: [shell.run(other.execute(each)) for each in ("DELETE FROM b", "DROP TABLE b")])
    assert shell.run_command(".dump") == "ok "
    assert shell.screen.out.getvalue().endswith(DUMP_OF_B.partition("\n")[2])
    assert shell.rows("SHOW TABLES") == [("a",)]


def test_dump_sees_the_open_transaction_and_leaves_it_open(shell):
    assert run_script(shell, "BEGIN; INSERT INTO b VALUES (3);\n.dump b\nROLLBACK")
    assert "(3);" in shell.screen.out.getvalue()


def test_interrupted_dump_says_so_and_fails_to_load(shell):
    after_first_insert(shell, lambda: signal.raise_signal(signal.SIGINT))
    assert "57014" in shell.run_command(".dump")
    dump = shell.screen.out.getvalue()
    assert dump.endswith("-- INCOMPLETE: the dump was interrupted here.\n") and shell.session.transaction is None
    assert not run_script(shell, f"DROP TABLE a; DROP TABLE b;\n{dump}")
    assert "the dump is incomplete" in shell.screen.err.getvalue()


@pytest.mark.parametrize("following", ["", "\n" + DUMP_OF_B])
def test_statement_that_was_cut_short_does_not_run(shell, following):
    cut = DUMP_OF_B[: DUMP_OF_B.index("INSERT" if following else ",\n(2)")]
    assert not run_script(shell, f"DROP TABLE b;\n{cut}{following}")
    assert "the dump is incomplete" in shell.screen.err.getvalue() and shell.rows("SELECT * FROM b") == []


def test_control_characters_are_escaped_on_a_terminal_only(shell, tmp_path):
    shell.rows('CREATE TABLE "\x1b\r" (k INTEGER PRIMARY KEY)')
    shell.screen.is_terminal = True
    assert run_script(shell, f".dump\n\\o {tmp_path}/dump.sql\n.dump\n\\o")
    assert 'CREATE TABLE "\\x1b\\r" (\n' in shell.screen.out.getvalue()
    assert b'CREATE TABLE "\x1b\r" (\n' in (tmp_path / "dump.sql").read_bytes()


def test_progress_counts_the_rows_of_all_tables(shell, monkeypatch):
    labels = []
    monkeypatch.setattr(progress.ProgressBar, "update", lambda self, done, label: labels.append(label))
    assert shell.run_command(".dump") == "ok "
    assert labels == ["2 rows", "4 rows"]
