"""Tests of imports that stop before the end of the file: the report, and resuming with FROM LINE."""

import re
import signal

import pytest

from argosy.node.base.errors import DiskError
from argosy.sql.shell.transfer.reading import lines as line_reader
from argosy.sql.shell.transfer.reading.csv_reader import CsvReader
from argosy.txn.client.retries.loop import RetryLoop
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable
from tests.sql.shell.import_output import import_succeeded, rejected_lines


def test_unreadable_files_and_invalid_arguments_are_rejected(shell, load, tmp_path):
    assert "the file is empty" in load("f.csv", "", "t")
    assert "has no line with a JSON object" in load("f.json", "", "t")
    assert "cannot infer the column types" in load("f.csv", "a,b\n1\n", "t")
    assert "HINT: line 2: the row has 3 fields, but the first line has 2" in load("f.csv", "a,b\n1,2,3\n1\n", "t")
    assert "unsupported extension; use one of .csv, .tsv" in load("f.xls", "", "t")
    assert "missing or invalid arguments for .import" in load("f.csv", "a\n1\n", "")
    assert "missing or invalid arguments for .import" in load("f.csv", "a\n1\n", "t KEY a")
    (tmp_path / "folder.csv").mkdir()
    assert "missing.csv: No such file or directory\n" in shell.run_command(f".import '{tmp_path / 'missing.csv'}' t")
    assert "is a directory" in shell.run_command(f".import '{tmp_path / 'folder.csv'}' t")
    assert shell.rows("SHOW TABLES") == []


def test_import_is_rejected_inside_a_transaction(shell, load):
    shell.rows("BEGIN")
    assert "COMMIT or ROLLBACK first" in load("f.csv", "k\n1\n", "t")


@pytest.mark.long
def test_oversized_field_and_unclosed_quote_are_rejected(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    stderr = load("f.csv", f"k,v\n1,{'x' * (33 << 20)}\n2,b\n", "t")
    assert rejected_lines(stderr) == [2] and "a field has more than 33,554,432 characters" in stderr
    stderr = load("f.csv", 'k,v\n3,"c\n4,d\n5,e\n', "t")
    assert "line 2 of" in stderr and "has an unclosed quote" in stderr and "QUOTE NONE" in stderr
    assert shell.rows("SELECT k FROM t") == [(2,)]


def test_oversized_line_stops_the_import(shell, load, monkeypatch):
    monkeypatch.setattr(line_reader, "LINE_CHARACTERS_MAX", 100)
    monkeypatch.setattr(line_reader, "BATCH_ROWS", 1)
    shell.rows("CREATE TABLE t (k TEXT PRIMARY KEY)")
    stderr = load("f.csv", f"k\n1\n{'x' * 200}\n", "t")
    assert "line 3 has more than 100 characters" in stderr and shell.rows("SELECT k FROM t") == []


@pytest.fixture
def five_batches(shell, monkeypatch):
    """Create a table. Returns the text of a five-batch file, and a function that makes the third batch fail."""
    monkeypatch.setattr(line_reader, "BATCH_ROWS", 2)
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    database = shell.engine.database
    original, begin, batches = database.commit_resolving, RetryLoop.begin, []

    def fail_third_batch(failure, committed):
        def commit(transaction, find_conflict):
            third = len(batches) == 3
            if third and not committed:
                raise failure
            result = yield from original(transaction, find_conflict)
            if third and isinstance(failure, Exception):
                raise failure
            if third:
                signal.raise_signal(failure)
            return result

        monkeypatch.setattr(database, "commit_resolving", commit)
        monkeypatch.setattr(RetryLoop, "begin", lambda loop: batches.append(loop) or begin(loop))

    return "k\n" + "".join(f"{each}\n" for each in range(10)), fail_third_batch


@pytest.mark.parametrize(
    ("failure", "committed", "line"),
    [(Unavailable("no response"), False, 6), (signal.SIGINT, True, 8)],
)
def test_interrupted_import_reports_the_line_and_can_resume(shell, load, five_batches, failure, committed, line):
    text, fail = five_batches
    fail(failure, committed)
    stderr = load("f.csv", text, "t")
    assert f"Imported {line - 2} rows, up to line {line - 1}." in stderr and "may have been imported" not in stderr
    assert f"To resume, repeat the command with FROM LINE {line}." in stderr
    assert shell.rows("SELECT count(*) FROM t") == [(line - 2,)]
    assert import_succeeded(load("f.csv", text, f"t FROM LINE {line}"))
    assert shell.rows("SELECT count(*) FROM t") == [(10,)]


def test_interrupted_import_reports_rows_rejected_so_far(shell, load, five_batches):
    text, fail = five_batches
    shell.rows("INSERT INTO t VALUES (1)")
    fail(Unavailable("no response"), False)
    stderr = load("f.csv", text, "t")
    assert "Imported 1 row, up to line 3." in stderr and "Rejected 1 row up to that line" in stderr


def test_read_error_stops_the_import_with_a_resume_hint(shell, load, five_batches, monkeypatch):
    text, _ = five_batches
    original, passes = CsvReader.batches, iter(("scan", "load"))

    def failing_batches(self):
        batches = original(self)
        if next(passes) == "scan":
            yield from batches
            return
        yield next(batches)
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(CsvReader, "batches", failing_batches)
    stderr = load("f.csv", text, "t FROM LINE 5")
    assert (
        "Imported 0 rows, up to line 4." in stderr
        and "repeat the command with FROM LINE 5." in stderr
        and "ERROR: Input/output error\n" in stderr
    )


def test_resumed_second_file_keeps_its_line_keys(shell, load, five_batches):
    text, fail = five_batches
    shell.rows("CREATE TABLE u (line INTEGER PRIMARY KEY, k INTEGER)")
    shell.rows("INSERT INTO u VALUES (100, -1)")
    fail(OutcomeUnknown("no response"), committed=True)
    options = re.search(r"FROM LINE \d+ KEY OFFSET 100", load("f.csv", text, "u"))[0]
    assert len(rejected_lines(load("f.csv", text, f"u {options}"))) == 2
    assert shell.rows("SELECT k FROM u ORDER BY line") == [(each,) for each in range(-1, 10)]


@pytest.mark.parametrize("failure", [OutcomeUnknown("no response"), DiskError("full")])
def test_rows_with_unknown_outcome_are_reported(shell, load, five_batches, failure):
    text, fail = five_batches
    fail(failure, committed=True)
    if isinstance(failure, DiskError):
        with pytest.raises(DiskError):
            load("f.csv", text, "t")
        stderr = shell.screen.err.getvalue()
    else:
        stderr = load("f.csv", text, "t")
    assert "Imported 4 rows, up to line 5." in stderr and "Lines 6 to 7 may have been imported too" in stderr
    assert rejected_lines(load("f.csv", text, "t FROM LINE 6")) == [6, 7]
    assert shell.rows("SELECT count(*) FROM t") == [(10,)]


def test_ctrl_c_during_inference_creates_no_table(shell, load, monkeypatch):
    monkeypatch.setattr(line_reader, "BATCH_ROWS", 1)
    original, read = CsvReader.batches, []

    def interrupted_batches(self, *args):
        for batch in original(self, *args):
            signal.raise_signal(signal.SIGINT)
            read.append(batch)
            yield batch

    monkeypatch.setattr(CsvReader, "batches", interrupted_batches)
    assert "57014" in load("f.csv", "k\n1\n2\n", "t")
    assert len(read) == 1
    assert shell.rows("SHOW TABLES") == []
