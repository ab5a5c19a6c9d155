"""Tests of `argosy sql`: input sources, output formats and exit on error."""

import json

import pytest
from click.testing import CliRunner

from argosy.cli import main

FRUIT = """
CREATE TABLE fruit (name TEXT PRIMARY KEY, price REAL, ripe BOOLEAN, n NUMERIC, b BLOB);
INSERT INTO fruit VALUES ('apple', 1.5, TRUE, 1, x'00ff'), ('a"b,\tc\x1b', NULL, FALSE, 2.50, NULL);
"""


@pytest.fixture(scope="module")
def sql(tmp_path_factory):
    data = str(tmp_path_factory.mktemp("cli") / "node")

    def run(*arguments, stdin=None, charset="utf-8"):
        return CliRunner(charset=charset).invoke(main, ["sql", "--data", data, *arguments], input=stdin)

    result = run(stdin=FRUIT)
    assert result.exit_code == 0, result.output
    assert (result.stdout, result.stderr) == ("", f"Created the new data directory {data}.\n")
    return run


def test_piped_output_is_tab_separated(sql):
    result = sql("-c", "SELECT name, price, ripe, b FROM fruit ORDER BY name DESC")
    assert result.output == "apple\t1.5\ttrue\tx'00ff'\na\"b,\\tc\\x1b\tNULL\tfalse\tNULL\n"


def test_csv_and_json_output_formats(sql):
    assert sql("--mode", "csv", "-c", "SELECT name, price FROM fruit WHERE price IS NULL").output == (
        'name,price\n"a""b,\tc\x1b",\n'
    )
    lines = sql("--mode", "json", "-c", "SELECT * FROM fruit").output.splitlines()
    assert json.loads(lines[1]) == {"name": "apple", "price": 1.5, "ripe": True, "n": "1", "b": "AP8="}


def test_piped_output_is_utf_8_in_any_locale(sql):
    result = sql("--mode", "csv", "-c", "SELECT '€ é' AS price", charset="latin-1")
    assert result.stdout_bytes.decode() == "price\n€ é\n"


def test_json_output_keeps_duplicate_column_names(sql):
    assert sql("--mode", "json", "-c", "SELECT 1 AS a, 'é' AS a").output == '{"a": 1, "a": "é"}\n'


@pytest.mark.parametrize("other", [("--connect", "127.0.0.1:1"), ("--tls-dir", ".")])
def test_data_option_conflicts_with_cluster_options(sql, other):
    result = sql(*other, "-c", "SELECT 1")
    assert result.exit_code == 2
    assert "use either a data directory or a cluster" in result.output


def test_table_output_has_headers_and_escapes_control_characters(sql):
    output = sql("--mode", "table", "-c", "SELECT name, price FROM fruit; SELECT 1 AS one WHERE FALSE").output
    assert "apple" in output
    assert "one" in output
    assert "\x1b" not in output


def test_script_stops_at_its_first_error(sql, tmp_path):
    script = tmp_path / "script.sql"
    script.write_text("SELECT 1;\nSELECT nope FROM fruit;\nSELECT 2;\n")
    result = sql("-f", str(script))
    assert result.exit_code == 1
    assert result.stdout == "1\n"
    assert result.stderr == (
        f"{script}:2: ERROR 42703 undefined column: column nope does not exist\n"
        "LINE 2: SELECT nope FROM fruit\n"
        "               ^\n"
        "HINT: available columns: name, price, ripe, n, b\n"
    )


def test_open_transaction_is_rolled_back_at_exit(sql):
    assert sql("-c", "BEGIN; DELETE FROM fruit").exit_code == 1
    assert sql("-c", "SELECT count(*) FROM fruit").output == "2\n"


def test_commands_and_files_run_in_argument_order(sql, tmp_path):
    (tmp_path / "x").write_text("SELECT 2")
    first = "SELECT 1 -- so\u2028; SELECT 0"  # Only a newline ends a comment.
    result = sql("-c", first, "-f", str(tmp_path / "x"), "--command=SELECT 3", "-f", "-", stdin="SELECT 4;\n")
    assert result.output == "1\n2\n3\n4\n"


@pytest.mark.parametrize("source", ["pipe", "-f", "\\i"])
def test_script_line_endings_and_encoding_are_preserved(sql, tmp_path, source):
    script = tmp_path / "script.sql"
    script.write_bytes("SELECT 'é\r\n€\rz'\r\n;\r\n".encode("utf-8-sig"))
    arguments = {"pipe": [], "-f": ["-f", str(script)], "\\i": ["-c", f"\\i {script}"]}[source]
    result = sql("--mode", "json", *arguments, stdin=script.read_bytes(), charset="latin-1")
    assert json.loads(result.stdout_bytes) == {"column1": "é\r\n€\rz"}


def test_import_and_export_work_from_pipe_file_and_option(sql, tmp_path):
    (tmp_path / "good.csv").write_text("k,v\n1,a\n2,b\n")
    (tmp_path / "bad.csv").write_text("k,v\n3,c\nx,d\n")
    script = tmp_path / "script.sql"
    script.write_text(f".import {tmp_path}/bad.csv pairs\nSELECT 'not reached';\n")
    result = sql(stdin=f".import {tmp_path}/good.csv pairs\nSELECT count(*) FROM pairs;\n")
    assert result.exit_code == 0 and result.stdout == "2\n"
    result = sql("-f", str(script))
    assert result.exit_code == 1 and result.stdout == ""
    assert "bad.csv:3: rejected: column k: 'x' is not a valid INTEGER value\nimported 1 row" in result.stderr
    assert f"{script}:1: ERROR: {tmp_path}/bad.csv: 1 row rejected: 1 invalid value\n" in result.stderr
    assert sql("-c", f".export {tmp_path}/out.jsonl pairs", "-c", "DROP TABLE pairs").exit_code == 0
    assert (tmp_path / "out.jsonl").read_text().count("\n") == 3


def run_from(sql, tmp_path, source, text, *options):
    script = tmp_path / "script.sql"
    script.write_bytes(text.encode())
    arguments = {"pipe": [], "-f": ["-f", str(script)], "\\i": ["-c", f"\\i {script}"], "-c": ["-c", text]}[source]
    return sql(*options, *arguments, stdin=script.read_bytes())


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("source", ["pipe", "-f", "\\i", "-c"])
@pytest.mark.parametrize(("start", "end"), [("", "\r"), ("\ufeff", "\r"), ("\ufeff", "\r\n"), ("\ufeff", "\n")])
def test_script_may_have_any_line_ends(sql, tmp_path, source, start, end):
    lines = ["-- it's first", ".mode json", "SELECT -- ;", "'a\rb\r\nc\n' /* ;", "*/ AS v;", "SELECT 1,", "  (2;"]
    result = run_from(sql, tmp_path, source, start + end.join(lines) + end)
    assert json.loads(result.stdout) == {"v": "a\rb\r\nc\n"}
    assert "LINE 10:   (2\n            ^\n" in result.stderr


@pytest.mark.parametrize("source", ["pipe", "-f", "\\i"])
def test_oversized_statement_is_refused_and_skipped(sql, tmp_path, source):
    text = f"SELECT 1;\nSELECT '{'x' * 2**21}\n;SELECT 0;\n';\nSELECT 2;"
    result = run_from(sql, tmp_path, source, text, "--keep-going")
    assert result.exit_code == 1 and result.stdout == ("1\n" if source == "\\i" else "1\n2\n")
    assert result.stderr.count("ERROR") == 1 and "54000" in result.stderr


def test_connection_and_database_are_described(sql):
    connection, database, other = sql("-c", "\\conninfo", "-c", "\\l").stdout.splitlines()
    directory, tables = database.split("\t")
    assert other == "postgres\t"
    assert directory.endswith("node") and tables == "fruit" and f"data directory {directory}," in connection
