"""Tests of `.export`: file contents, round trips through `.import`, and failures."""

import csv
import os

import pytest

from argosy.sql.shell.transfer.exporter import atomic_write
from tests.sql.shell.import_output import import_succeeded

COLUMNS = "k INTEGER PRIMARY KEY, r REAL, n NUMERIC, t TEXT, b BLOB, o BOOLEAN, d DATE, s TIMESTAMP"
INSERT_ROWS = r"""INSERT INTO a VALUES
(-9223372036854775808, 1e-300, CAST('12345678901234567890.10' AS NUMERIC), '', x'', TRUE, '0001-01-01',
 '0001-01-01 00:00:00'),
(9223372036854775807, -0.1, 0, 'a,"b"', x'00ff27', FALSE, '9999-12-31', '2024-02-29 23:59:59.000001'),
(1, 3, -1.50, ' é	tab ', x'22', NULL, '2024-02-29', '2024-02-29 12:00:00'),
(2, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
(3, 5e-324, CAST('-1.2345678901234567890123456789012345678e-1000' AS NUMERIC), 'NULL', NULL, NULL, NULL, NULL),
(4, 1, 1, '007', NULL, NULL, NULL, NULL)"""


@pytest.fixture
def filled(shell):
    shell.rows(f"CREATE TABLE a ({COLUMNS})")
    shell.rows(INSERT_ROWS)
    text = 'line\nbreak\r\nand \\ "" , \t;'
    shell.run(shell.session.execute("INSERT INTO a (k, t) VALUES (5, ?)", (text,)))
    return shell


@pytest.mark.parametrize("extension", ["csv", "tsv", "json", "jsonl", "ndjson", "CSV"])
def test_export_and_import_round_trip(filled, tmp_path, extension):
    path = tmp_path / f"with space.{extension}"
    filled.rows(f"CREATE TABLE b ({COLUMNS})")
    assert filled.run_command(f".export '{path}' a") == "ok "
    assert import_succeeded(filled.run_command(f".import '{path}' b"))
    actual, expected = filled.rows("SELECT * FROM b ORDER BY k"), filled.rows("SELECT * FROM a ORDER BY k")
    assert actual == expected and len(actual) == 7
    assert [list(map(type, row)) for row in actual] == [list(map(type, row)) for row in expected]
    assert [str(row[2]) for row in actual] == [str(row[2]) for row in expected], "NUMERIC values must keep their digits"


@pytest.mark.parametrize("column", ["a;b", "a\tb", "a,b", 'a"b', " a"])
def test_column_name_with_a_delimiter_round_trips(filled, tmp_path, column):
    quoted = '"' + column.replace('"', '""') + '"'
    filled.rows(f"CREATE TABLE c ({quoted} INTEGER PRIMARY KEY)")
    filled.rows("INSERT INTO c VALUES (7)")
    assert filled.run_command(f".export {tmp_path}/c.csv c") == "ok "
    filled.rows("DELETE FROM c")
    assert import_succeeded(filled.run_command(f".import {tmp_path}/c.csv c")) and filled.rows("SELECT * FROM c") == [
        (7,)
    ]


def test_query_result_can_be_exported(filled, tmp_path):
    path = tmp_path / "f.csv"
    filled.screen.interactive = True
    assert (
        filled.run_command(f".export {path} SELECT k, t AS text FROM a WHERE k BETWEEN 2 AND 4 ORDER BY k DESC;")
        == "ok "
    )
    assert path.read_text() == "k,text\n4,007\n3,NULL\n2,\n"
    assert f"exported 3 rows to {path}" in filled.screen.out.getvalue()
    path = tmp_path / "f.md"
    assert filled.run_command(f".export {path} SELECT 1 AS one, 'a|b' AS two") == "ok "
    assert path.read_text() == "| one | two |\n| --- | --- |\n| 1 | a\\|b |\n"


def test_failed_export_leaves_the_existing_file_unchanged(filled, tmp_path):
    path = tmp_path / "f.csv"
    path.write_text("before")
    path.chmod(0o640)
    assert "already exists" in filled.run_command(f".export {path} a")
    assert "22012" in filled.run_command(f".export OVERWRITE {path} SELECT 1 / (k - 3) FROM a WHERE k > 0")
    original = filled.batches

    def failing_batches(result):
        yield next(original(result))
        raise OSError("write failed")

    filled.batches = failing_batches
    assert "write failed" in filled.run_command(f".export overwrite {path} a")
    filled.batches = original
    assert path.read_text() == "before"
    assert [each.name for each in tmp_path.iterdir()] == ["f.csv"]
    assert filled.run_command(f".export OVERWRITE {path} SELECT 1 AS one") == "ok "
    assert path.read_text() == "one\n1\n"
    assert path.stat().st_mode & 0o777 == 0o640


def test_export_follows_a_symbolic_link(filled, tmp_path):
    (tmp_path / "link.csv").symlink_to(tmp_path / "f.csv")
    assert filled.run_command(f".export {tmp_path / 'link.csv'} SELECT 1 AS one") == "ok "
    assert (tmp_path / "f.csv").read_text() == "one\n1\n"
    assert (tmp_path / "link.csv").is_symlink()


def test_invalid_export_is_rejected(filled, tmp_path):
    path = tmp_path / "f.csv"
    assert ".export needs a file, and a table or query" in filled.run_command(f".export {path}")
    assert "unsupported extension; use one of .csv" in filled.run_command(f".export {tmp_path / 'f.xls'} a")
    assert "only the rows of a table or a query" in filled.run_command(f".export {path} DELETE FROM a")
    assert "two columns are named k" in filled.run_command(f".export {path} SELECT k, k FROM a")
    assert "42P01" in filled.run_command(f".export {path} nope")
    assert f"directory {tmp_path}/nowhere does not exist\n" in filled.run_command(f".export {tmp_path}/nowhere/f.csv a")
    (tmp_path / "folder.csv").mkdir()
    assert "is a directory" in filled.run_command(f".export OVERWRITE {tmp_path / 'folder.csv'} a")
    assert len(filled.rows("SELECT k FROM a")) == 7
    assert not path.exists()


def test_export_sees_the_open_transaction(filled, tmp_path):
    filled.rows("BEGIN")
    filled.rows("DELETE FROM a WHERE k <> 1")
    assert filled.run_command(f".export {tmp_path / 'f.jsonl'} SELECT k FROM a") == "ok "
    assert (tmp_path / "f.jsonl").read_text() == '{"k": 1}\n'


FORMULAS = ["=1+1", "+49 30", "-5", "@SUM(A1)", "\tx", "\rx", ' =HYPERLINK("a","b")']


@pytest.fixture
def formulas(shell):
    shell.rows('CREATE TABLE f (k INTEGER PRIMARY KEY, "=t" TEXT, r REAL, n NUMERIC)')
    for number, text in enumerate([*FORMULAS, "a=b", "'quoted"]):
        shell.run(shell.session.execute("INSERT INTO f VALUES (?, ?, -0.5, -2)", (number - 100, text)))
    return shell


def read_cells(path):
    with path.open(newline="") as file:
        return list(csv.reader(file, delimiter="\t" if path.suffix == ".tsv" else ","))


@pytest.mark.parametrize("name", ["f.csv", "f.tsv"])
@pytest.mark.parametrize("options", ["OVERWRITE GUARD FORMULAS", "guard  formulas overwrite"])
def test_guard_prefixes_text_and_headers_but_not_numbers(formulas, tmp_path, name, options):
    path = tmp_path / name
    path.write_text("before")
    assert formulas.run_command(f".export {options} {path} f").startswith("ok GUARD FORMULAS changed 8 text cells ")
    header, *rows = read_cells(path)
    assert header == ["k", "'=t", "r", "n"] and rows[0] == ["-100", "'=1+1", "-0.5", "-2"]
    assert [row[1] for row in rows] == [*["'" + each for each in FORMULAS], "a=b", "'quoted"]


@pytest.mark.parametrize("name", ["f.csv", "f.TSV"])
@pytest.mark.parametrize("query", ['SELECT 1 AS "=t"', 'SELECT "=t" AS t FROM f', "SELECT CAST('-1+2' AS ANY) AS t"])
def test_formula_needs_an_option(formulas, tmp_path, name, query):
    output = formulas.run_command(f".export {tmp_path}/{name} {query}")
    assert output.startswith("ERROR") and "GUARD FORMULAS" in output and "EXACT" in output
    assert list(tmp_path.iterdir()) == []


def test_temporary_file_is_private(tmp_path):
    (tmp_path / "ordinary").touch()
    with atomic_write(tmp_path / "f.csv") as output:
        assert os.fstat(output.fileno()).st_mode & 0o077 == 0
    assert (tmp_path / "f.csv").stat().st_mode == (tmp_path / "ordinary").stat().st_mode


def test_exact_formulas_are_unchanged(formulas, tmp_path):
    assert formulas.run_command(f".export EXACT {tmp_path}/f.csv f") == "ok "
    assert formulas.run_command(f".export {tmp_path}/signs.csv SELECT '-5' AS a, '-' AS b") == "ok "
    assert [row[1] for row in read_cells(tmp_path / "f.csv")] == ["=t", *FORMULAS, "a=b", "'quoted"]
    assert formulas.run_command(f".export {tmp_path}/f.jsonl f") == "ok "
    assert formulas.run_command(f".export {tmp_path}/numbers.csv SELECT k, r, n FROM f") == "ok "


def test_misused_guard_is_rejected(formulas, tmp_path):
    assert "only to .csv and .tsv" in formulas.run_command(f".export GUARD FORMULAS {tmp_path}/f.json f")
    for source in ("f GUARD FORMULAS", "GUARD FORMULAS f", "SELECT * FROM f GUARD FORMULAS"):
        assert "must come before the file" in formulas.run_command(f".export {tmp_path}/f.csv {source}")
    assert list(tmp_path.iterdir()) == []
    (tmp_path / "f.csv").write_text("before")
    assert "already exists" in formulas.run_command(
        f".export GUARD FORMULAS {tmp_path}/f.csv SELECT 1 overwrite FROM f"
    )


@pytest.mark.parametrize("extension", ["csv", "tsv"])
def test_single_column_round_trips_null_and_empty_text(shell, tmp_path, extension):
    path = tmp_path / f"f.{extension}"
    shell.rows("CREATE TABLE one (k INTEGER PRIMARY KEY, v TEXT)")
    shell.rows(r"INSERT INTO one VALUES (1, NULL), (2, ''), (3, 'x|y'), (4, '\.'), (5, NULL)")
    assert shell.run_command(f".export {path} SELECT v FROM one ORDER BY k") == "ok "
    assert path.read_text() == 'v\n\n""\n"x|y"\n"\\."\n\n'
    assert shell.run_command(f".import {path} two HEADER").startswith("ok ")
    assert shell.rows("SELECT v FROM two ORDER BY line") == shell.rows("SELECT v FROM one ORDER BY k")
