"""Tests that `.import` reads what `.export` writes back into a table of the same shape."""

import pytest

FILES = ["{}/f.csv", "{}/f.tsv", "{}/f.json", "NESTED {}/f.jsonl"]
TABLES = {
    "v JSONB": """('"42"'), ('"[1]"'), ('42'), ('{"a": [1.10]}'), ('""'), (NULL)""",
    "v JSON": """('"42"'), ('"word"')""",
    "v ANY": "(1), (1.5), (1e300), ('007'), ('1.50'), ('e'), (NULL)",
    "v TSVECTOR": "(''), ('a'), (NULL)",
    "v DATE": "('infinity'), ('2024-02-29')",
    "v TIMESTAMPTZ": "('-infinity')",
    "v INTEGER, w INTEGER GENERATED ALWAYS AS (v + 1) STORED": "(1), (2)",
    "v INTEGER, w TEXT": "(1), (NULL), (NULL)",
    "v INTEGER": "",
}


def create(shell, columns, rows):
    for name in ("source", "target"):
        shell.rows(f"CREATE TABLE {name} ({columns})")
    if rows:
        shell.rows(f"INSERT INTO source (v) VALUES {rows}")


@pytest.mark.parametrize("columns", TABLES)
def test_table_comes_back(shell, tmp_path, columns):
    create(shell, columns, TABLES[columns])
    for file in (each.format(tmp_path) for each in FILES):
        shell.rows("DELETE FROM target")
        assert shell.run_command(f".export {file} source") == "ok "
        assert shell.run_command(f".import {file.removeprefix('NESTED ')} target").startswith("ok ")
        assert repr(shell.rows("SELECT * FROM target")) == repr(shell.rows("SELECT * FROM source")), file


@pytest.mark.parametrize(
    ("columns", "rows", "file"),
    [("v JSONB", "('null'), ('1')", FILES[3]), ("v JSON", """('"[1]"')""", FILES[3]), ("v ANY", "('1')", FILES[0])],
)
def test_file_that_would_not_come_back_needs_exact(shell, tmp_path, columns, rows, file):
    create(shell, columns, rows)
    assert "add EXACT" in shell.run_command(f".export {file.format(tmp_path)} source")
    assert not list(tmp_path.iterdir())
    assert shell.run_command(f".export EXACT {file.format(tmp_path)} source") == "ok "


@pytest.mark.parametrize("value", ["NaN", "-Infinity"])
@pytest.mark.parametrize("file", FILES)
def test_number_that_is_not_finite_needs_exact(shell, tmp_path, file, value):
    shell.rows(f"CREATE TABLE source (k INTEGER, v REAL DEFAULT postgres('''{value}''::float8'))")
    shell.rows("INSERT INTO source (k) VALUES (1)")
    assert "add EXACT" in shell.run_command(f".export {file.format(tmp_path)} source")
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("second", "option", "value"), [("null", "", "42"), ("null", "NESTED", '"42"'), ("1", "NO NESTED", "42")]
)
def test_nested_decides_what_a_string_is(shell, load, second, option, value):
    shell.rows("CREATE TABLE t (v JSONB)")
    report = load("f.jsonl", f'{{"v": "42"}}\n{{"v": {second}}}\n', f"t {option}")
    assert ("see NESTED" in report) == (not option)
    assert shell.rows("SELECT v FROM t")[0] == (value,)


@pytest.mark.parametrize(
    ("text", "option", "is_named"),
    [("apple\npear\nplum\n", "", True), ("apple\npear\nplum\n", "HEADER", False), ("kind,n\na,1\nb,2\n", "", False)],
)
def test_report_names_no_header_if_only_convention_decides(load, text, option, is_named):
    report = load("f.csv", text, f"t {option}")
    assert report.startswith("ok ") and ("NO HEADER" in report) == is_named
