"""Consecutive INSERTs of a script run as one statement, with the rows, counts and errors of separate ones."""

import io
import signal
from random import Random

import pytest

from argosy.sql.postgres.direct import DirectSession
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.session import templates
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.console.splitter import StatementSplitter, read_lines, split_statements
from argosy.sql.shell.script import run_script
from argosy.sql.shell.shell import Shell
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR
from tests.sql.shell.conftest import ShellHarness

pytestmark = pytest.mark.quick

TABLES = {
    "plain": "k INTEGER PRIMARY KEY, n SMALLINT NOT NULL CHECK (n <> 13)",
    "keyless": "k INTEGER, n INTEGER",
    "child": "k INTEGER UNIQUE, n INTEGER REFERENCES plain",
    "tree": "k INTEGER PRIMARY KEY, n INTEGER REFERENCES tree",
    "counted": "id SERIAL PRIMARY KEY, k INTEGER UNIQUE, n INTEGER",
    "logged": "k INTEGER PRIMARY KEY, n INTEGER",
}
TRIGGER = (
    "CREATE OR REPLACE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS "
    "$$ BEGIN INSERT INTO keyless SELECT -1, count(*) FROM logged; RETURN NULL; END $$",
    "CREATE TRIGGER note AFTER INSERT ON logged EXECUTE FUNCTION note()",
)


def script(rng, has_faults):
    yield "BEGIN"
    for number, table in enumerate([*TABLES] * 3):
        yield "SAVEPOINT s"
        keys = range(number * 10 + 1, number * 10 + 6)
        fault = rng.choice(keys) if has_faults and number else None
        for key in keys:
            row = f"({key}, {keys[0] if table == 'tree' else rng.randint(1, 5)})"
            if key == fault:
                others = (f"({key}, {each})" for each in ("13", "NULL", "'x'", key + 1))
                row = rng.choice([*others, f"({key - 1}, 1)", f"{row}, ({key + 5}, 1)"])
                row = f"({key}, {key + 1})" if table == "tree" else row
            yield f"INSERT INTO {table} (k, n) VALUES {row}"
        yield f"SELECT * FROM {table} ORDER BY 1, 2"
        if rng.random() < 0.3:
            yield "ROLLBACK TO s"
    yield "SELECT * FROM keyless ORDER BY 1, 2"
    yield "ROLLBACK"


def transcript(database, dialect, text, keep_going):
    engine, output = PostgresEngine(database.router), io.StringIO()
    postgres = DirectSession(engine, "argosy", RELEASED_BEHAVIOR)
    definitions = [f"CREATE TABLE {name} ({columns})" for name, columns in TABLES.items()]
    for each in (f"DROP TABLE IF EXISTS {', '.join(TABLES)}", *definitions, *TRIGGER):
        database.runner.run(postgres.execute(each))
    screen = Screen(output, output, interactive=True)
    shell = Shell(engine, database.runner, screen, "tabs", postgres if dialect == "postgres" else None)
    succeeded = run_script(shell, text, "script.sql", keep_going)
    shell.session.rollback()
    database.runner.run(postgres.execute(f"DROP TABLE {', '.join(TABLES)}"))
    return succeeded, output.getvalue()


@pytest.fixture
def merged(monkeypatch):
    """Return a list of the numbers of rows in the statements of several rows."""
    counts, insert = [], templates._insert_rows

    def counting(parsed, rows, *others):
        counts.append(len(rows))
        return insert(parsed, rows, *others)

    monkeypatch.setattr(templates, "_insert_rows", counting)
    return counts


@pytest.mark.parametrize("dialect", ["argosy", "postgres"])
@pytest.mark.parametrize(("has_faults", "keep_going"), [(False, False), (True, False), (True, True)])
def test_a_script_has_the_output_of_separate_statements(database, merged, monkeypatch, dialect, has_faults, keep_going):
    text = "".join(f"{each};\n" for each in script(Random(keep_going), has_faults))
    together = transcript(database, dialect, text, keep_going)
    assert max(merged) >= 5
    monkeypatch.setattr(Shell, "may_combine_inserts", False)
    assert together == transcript(database, dialect, text, keep_going)


START = "BEGIN;\nCREATE TABLE t (k INTEGER PRIMARY KEY);\nINSERT INTO t VALUES (1);\nINSERT INTO t VALUES (2);\n"


def test_ctrl_c_ends_the_script_and_fails_the_transaction(shell: ShellHarness, monkeypatch):
    monkeypatch.setattr(templates, "_insert_rows", lambda *_: signal.raise_signal(signal.SIGINT))
    assert not run_script(shell, f"{START}ROLLBACK;\n", "script.sql", keep_going=True)
    assert "57014" in shell.screen.err.getvalue()
    assert shell.session.failed
    shell.session.rollback()


def test_the_inserts_before_an_unreadable_line_are_executed(shell: ShellHarness):
    with pytest.raises(UnicodeError):
        run_script(shell, io.TextIOWrapper(io.BytesIO(START.encode() + b"\xff;\n"), "utf-8", newline=""))
    assert shell.rows("SELECT k FROM t") == [(1,), (2,)]
    shell.session.rollback()


@pytest.mark.parametrize(
    ("start", "expected"), [("", []), ("PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCOMMIT;\n", [2])]
)
def test_only_a_dump_is_read_ahead_from_a_pipe(shell: ShellHarness, merged, start, expected):
    class Pipe(io.StringIO):
        def seekable(self):
            return False

    assert run_script(shell, Pipe(f"{start}{START}ROLLBACK;\n"))
    assert merged == expected


def test_a_line_with_one_insert_is_split_as_any_other(monkeypatch):
    rng = Random(1)
    pieces = [*["1", " ", "-", "'a;'", '"b;"'] * 4, *"'\"`;e", "--", "/*", "*/", "E'\\'", "$$", "[;]", "\\g", "\n"]
    ends = [";\n"] * 6 + [";\r\n", ";\r", "\n", "; \n", ";\n-- c\n"]
    lines = [f"INSERT {''.join(rng.choices(pieces, k=3))}{rng.choice(ends)}" for _ in range(2_000)]
    scripts = ["".join(lines[start : start + 4]) for start in range(0, len(lines), 4)]
    quickly = [list(split_statements(read_lines(each))) for each in scripts]
    monkeypatch.setattr(StatementSplitter, "_take_insert", lambda *_: None)
    assert quickly == [list(split_statements(read_lines(each))) for each in scripts]
