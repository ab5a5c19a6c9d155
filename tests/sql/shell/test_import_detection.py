"""Tests that `.import` reads a file like its clean twin, or imports nothing and names the option that settles it."""

import bz2
import gzip
import io
import json
import lzma
import zipfile

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from argosy.sql.shell.transfer.reading import csv_reader, json_stream, source
from argosy.sql.shell.transfer.reading import lines as line_reader
from argosy.sql.shell.transfer.reading.records import Dialect
from tests.sql.shell.import_output import import_succeeded, rejected_lines

CLEAN = "part_no,label,cost\n7,Müsli,2.5\n8,tea,1200.75\n"
DEFINITION = "part_no INTEGER PRIMARY KEY, label TEXT, cost REAL"
TWIN = ({"part_no": "INTEGER", "label": "TEXT", "cost": "REAL"}, [(7, "Müsli", 2.5), (8, "tea", 1200.75)])
RECORDS = [{"part_no": 7, "label": "Müsli", "cost": 2.5}, {"part_no": 8, "label": "tea", "cost": 1200.75}]


def contents(shell):
    """Return the column types and rows of table t. A missing table has neither."""
    table = shell.catalog.current_tables(None).get("t")
    if table is None:
        return {}, []
    return {each.name: str(each.type) for each in table.columns}, shell.rows("SELECT * FROM t")


def zipped(*texts):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for number, text in enumerate(texts):
            archive.writestr(zipfile.ZipInfo(f"{number}.csv"), text)
    return buffer.getvalue()


def column_file(values, delimiter=";"):
    return f"k{delimiter}v\n" + "".join(f"{number}{delimiter}{each}\n" for number, each in enumerate(values))


def column(shell):
    return contents(shell)[0]["v"], [each for (each,) in shell.rows("SELECT CAST(v AS TEXT) FROM t ORDER BY k")]


@pytest.fixture
def small_batches(monkeypatch):
    """Make the sample and the batches so small that a short file has late values."""
    monkeypatch.setattr(csv_reader, "SAMPLE_LINES", 3)
    monkeypatch.setattr(line_reader, "BATCH_ROWS", 2)
    monkeypatch.setattr(line_reader, "BLOCK_CHARACTERS", 5)
    monkeypatch.setattr(source, "HEAD_BYTES", 7)
    monkeypatch.setattr(json_stream, "BLOCK_CHARACTERS", 3)


TWINS = {
    "marked.csv": CLEAN.encode("utf-8-sig"),
    "excel.txt": CLEAN.replace(",", "\t").replace("\n", "\r\n"),
    "f.csv.gz": gzip.compress(CLEAN.encode(), mtime=0),
    "f.csv.bz2": bz2.compress(CLEAN.encode()),
    "f.xz": lzma.compress(json.dumps(RECORDS).encode()),
    "f.zip": zipped(CLEAN),
    "cr.csv": CLEAN.replace("\n", "\r"),
    "pipes.csv": CLEAN.replace(",", "|"),
    "commas.tsv": CLEAN,
    "padded.csv": 'part_no, label, cost\n7, "Müsli", 2.5\n8, tea, 1200.75\n',
    "aligned.txt": "part_no | label | cost\n      7 | Müsli |     2.5\n      8 | tea   | 1200.75\n",
    "single_quotes.csv": "'part_no','label','cost'\n7,'Müsli',2.5\n8,'tea',1200.75\n",
    "german.csv": "Part No;Label;Cost\n7;Müsli;2,5\n8;tea;1.200,75\n",
    "grouped.csv": CLEAN.replace("1200.75", '"1,200.75"'),
    "title.csv": "Stock list\nAs of March 3, 2024\n\n" + CLEAN,
    "long_title.csv": "Stock\nNorth\nMarch\nDraft\n" + CLEAN,
    "padded_title.csv": "Stock list,,\r\n,,\r\n" + CLEAN.replace("\n", "\r\n") + ",,\r\n",
    "comments.csv": "# made by a tool\n# a, b, c\n" + CLEAN + "# the end\n",
    "fence.csv": f"```csv\n{CLEAN}```\n",
    "blank_lines.csv": "\n \n" + CLEAN.replace("\n8", "\n\n   \n8") + "\n\n",
    "rows_end_with_comma.csv": CLEAN.replace("5\n", "5,\n"),
    "lines_end_with_commas.csv": CLEAN.replace("\n", ",,\n"),
    "joined.csv": CLEAN.replace("\n8", "\n\ufeffpart_no,label,cost\n8"),
    "array.json": json.dumps(RECORDS),
    "indented.jsonl": json.dumps(RECORDS, indent=2),
    "array_by_line.json": "[\n" + "".join(f"{json.dumps(each)},\n" for each in RECORDS) + "]\n",
    "under_key.json": json.dumps({"parts": RECORDS}),
    "under_keys.json": json.dumps({"response": {"parts": RECORDS}}, indent=1),
    "concatenated.json": "".join(json.dumps(each, indent=1) for each in RECORDS),
}


@pytest.mark.parametrize("name", TWINS)
def test_file_gives_the_table_of_its_clean_twin(shell, load, name):
    assert import_succeeded(stderr := load(name, TWINS[name], "t")), stderr
    assert contents(shell) == TWIN
    shell.rows("DELETE FROM t")
    assert import_succeeded(stderr := load(name, TWINS[name], "t")), stderr
    assert contents(shell) == TWIN, "an existing table must get the same rows"


def test_one_line_says_what_was_detected(load):
    text = "Kasse\n\nnr;preis;tag\n1;2,5;31.01.2024\n2;3;01.02.2024\n# Größe\n"
    assert load("f.csv.gz", gzip.compress(text.encode("cp1252")), "t ENCODING WIN1252").splitlines()[0] == (
        "ok f.csv.gz: gzip, Windows-1252, decimal commas (preis), dates with the day first (tag), delimiter ';', "
        "1 comment skipped, header in line 3."
    )


@pytest.mark.parametrize(
    ("values", "type_name", "expected"),
    [
        (["12345678901234567.89", "0.5"], "NUMERIC", None),
        (["0.1234567890123456", "0.30000000000000004"], "REAL", None),
        (["2.1", "7.5", "8.5", "2.10"], "NUMERIC", None),
        (["2.50", "7.25"], "REAL", ["2.5", "7.25"]),
        (["25.000", "3", "4", "0,5"], "REAL", ["25000.0", "3.0", "4.0", "0.5"]),
        (["25.000", "1.250.000"], "TEXT", None),
        (["1,200,300", "101,102,103"], "TEXT", None),
        (["1.1", "1.2", "2.10"], "NUMERIC", None),
        (["1\xa0234,5", "\u22122", "(3,5)", "4,5-"], "REAL", ["1234.5", "-2.0", "-3.5", "-4.5"]),
        (["1,5", "2,5", "3,5", "2.5"], "TEXT", None),
        (["10.100.200.123"], "TEXT", None),
        (["555 123 456"], "TEXT", None),
        (["1.2.10", "1.3.11"], "TEXT", None),
        (["01/02/24"], "TEXT", None),
        (["yes", "no"], "TEXT", None),
        (["1/2/2024", "1/3/2024", "1/3/2024", "1/13/2024"], "DATE", ["2024-01-02", *["2024-01-03"] * 2, "2024-01-13"]),
        (["2024/2/9", "9 Feb 2024", "February 9th, 2024", "2024年2月9日"], "DATE", ["2024-02-09"] * 4),
        (["2024-02-09 13:05:00+00", "13.02.2024 1:05 PM"], "TIMESTAMP", ["2024-02-09 13:05:00", "2024-02-13 13:05:00"]),
    ],
)
def test_inferred_format_keeps_every_value(shell, load, small_batches, values, type_name, expected):
    assert import_succeeded(stderr := load("f.csv", column_file(values), "t")), stderr
    assert column(shell) == (type_name, expected or values)


@pytest.mark.parametrize(
    ("type_name", "values", "options", "expected"),
    [
        ("BOOLEAN", ["Yes", "n", " ON", "0"], "", ["true", "false", "true", "false"]),
        ("TIMESTAMP", ["1700000000"], "", ["2023-11-14 22:13:20"]),
        ("TIMESTAMP", ["1700000000123"], "", ["2023-11-14 22:13:20.123000"]),
        ("DATE", ["1701021200"], "", ["2023-11-26"]),
        ("DATE", ["20240229", "2024-03-01 00:00:00"], "", ["2024-02-29", "2024-03-01"]),
        ("DATE", ["45351"], "EPOCH EXCEL", ["2024-02-29"]),
        ("DATE", ["01/02/24", "01/02/69"], "DATES DMY", ["2024-02-01", "1969-02-01"]),
        ("INTEGER", ["1.234", "5"], "DECIMAL ','", ["1234", "5"]),
        ("NUMERIC", ["1.234", "2.345", "3.456", "0,5"], "", ["1234", "2345", "3456", "0.5"]),
    ],
)
def test_spellings_are_read_into_typed_columns(shell, load, small_batches, type_name, values, options, expected):
    shell.rows(f"CREATE TABLE t (k INTEGER PRIMARY KEY, v {type_name})")
    assert import_succeeded(stderr := load("f.csv", column_file(values), f"t {options}")), stderr
    assert column(shell)[1] == expected


FILLER = "".join(f"{each},x\n" for each in range(10, 16))
AMBIGUOUS = {
    "day or month": ("f.csv", "k,v\n1,03/04/2024\n", "DATE", "line 2 of", "'03/04/2024' may be", "DATES DMY"),
    "two orders": ("f.csv", column_file(["13/1/2024"] * 5 + ["1/13/2024"]), "DATE", "line 7", "'1/13/2024'", None),
    "thousands point": ("f.csv", "k;v\n1;5\n2;25.000\n", "REAL", "line 3 of", "'25.000' may be", "DECIMAL ','"),
    "thousands comma": ("f.csv", 'k,v\n1,"1,234"\n', "REAL", "line 2 of", "'1,234' may be", "DECIMAL '.'"),
    "late foreign byte": (
        "f.csv",
        f"k,v\n{FILLER}1,Łódź\n".encode("cp1250"),
        "TEXT",
        r"1,\xa3",
        "not valid UTF-8",
        "ENCODING 'windows-1250'",
    ),
    "cyrillic": ("f.csv", "k,v\n1,да\n".encode("cp1251"), "TEXT", r"1,\xe4", "not valid UTF-8", "ENCODING 'cp1251'"),
    "mixed encodings": (
        "f.csv",
        f"k,v\n1,é\n{FILLER}".encode() + b"2,\xe9\n",
        "TEXT",
        r"2,\xe9",
        "not valid UTF-8",
        None,
    ),
    "late quote in TSV": (
        "f.tsv",
        f'k,v\n{FILLER}1,"Open\n2,b\n3,7"\n'.replace(",", "\t"),
        "TEXT",
        "line 8 of",
        "quote",
        "QUOTE NONE",
    ),
    "quote in CSV": ("f.csv", 'k,v\n1,"Open\n2,7"\n', "TEXT", "line 2 of", "quote", "QUOTE NONE"),
    "header again": ("f.csv", "k,v\na,b\nk,v\n", "TEXT", "line 3 of", "repeats the header", "REPEATED HEADERS SKIP"),
    "header reordered": ("f.csv", "k,v\n1,2\nv,k\n3,4\n", "TEXT", "line 3 of", "another order", None),
    "totals": ("f.csv", "k,v\na,2\nb,3\nTotal,5\n", "INTEGER", "line 4 of", "'Total'", "TO LINE 3"),
    "comment or row": ("f.csv", "# note\nk,v\n1,a\n# 2,b\n", "TEXT", "line 4 of", "'# 2,b'", "COMMENT '#'"),
    "title or row": ("f.csv", "Year,2024\nk,v\n1,a\n", "TEXT", "the first line", "title", "SKIP 1"),
    "two arrays": ("f.json", '{"a": [{"k": "1"}], "b": [{"k": "2"}]}', "TEXT", "'a'", "'b'", "RECORDS 'a'"),
    "truncated JSON": ("f.json", '[{"k": "1"},\n{"k": "2"', "TEXT", "line 2 of", "invalid JSON", None),
    "truncated gzip": (
        "f.gz",
        gzip.compress(f"k,v\n{FILLER}".encode(), mtime=0)[:-9],
        "TEXT",
        "f.gz",
        "decompress",
        None,
    ),
}


@pytest.mark.parametrize("existing", [False, True])
@pytest.mark.parametrize("case", AMBIGUOUS)
def test_ambiguous_file_imports_nothing_until_an_option_settles_it(shell, load, small_batches, case, existing):
    name, text, type_name, where, cause, option = AMBIGUOUS[case]
    if existing:
        shell.rows(f"CREATE TABLE t (k TEXT PRIMARY KEY, v {type_name})")
    stderr = load(name, text, "t")
    assert not import_succeeded(stderr) and where in stderr and cause in stderr, stderr
    types, rows = contents(shell)
    assert not rows and bool(types) == existing
    if option:
        assert option.split()[0] in stderr.partition("HINT")[2]
        assert import_succeeded(stderr := load(name, text, f"t {option}")) and contents(shell)[1], stderr


@pytest.mark.parametrize("encoding", ["cp1252", "mac-roman", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_another_encoding_must_be_named(shell, load, encoding):
    assert "ENCODING" in load("f.csv", CLEAN.encode(encoding), "t").partition("HINT")[2]
    assert contents(shell) == ({}, [])
    assert import_succeeded(load("f.csv", CLEAN.encode(encoding), f"t ENCODING '{encoding}'"))
    assert contents(shell) == TWIN


@pytest.mark.parametrize(("start", "options"), [(b"", ""), (b"\xef\xbb\xbf", ""), (b"", "ENCODING 'utf-8'")])
def test_late_invalid_byte_refuses_the_file(shell, load, small_batches, start, options):
    assert "not valid UTF-8" in load("f.csv", start + f"k,v\n{FILLER * 999}9,Kovač\n".encode("cp1250"), f"t {options}")
    assert contents(shell) == ({}, [])


def test_number_in_a_date_column_is_never_a_day_of_1701(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v DATE)")
    assert "EPOCH EXCEL" in load("f.csv", column_file(["45351"]), "t")
    assert rejected_lines(load("f.csv", column_file(["2024-01-01", "1701021200", "2024-01-01 10:00"]), "t")) == [3, 4]


@pytest.mark.parametrize(
    ("text", "option"),
    [
        ("lat;share\n48.137;0,5\n", "DECIMAL"),
        ("lat\tshare\n48.137\t0,5\n", "DECIMAL"),
        ("n;share\n1,234;0.5\n", "DECIMAL"),
        ('n,share\n"1,234",0.5\n', "DECIMAL"),
        ("shipped,born\n01/31/2024,03/04/1990\n", "DATES"),
    ],
)
def test_other_columns_do_not_settle_a_format(shell, load, text, option):
    assert f"add {option}" in load("f.csv", text, "t")
    assert contents(shell) == ({}, [])


@pytest.mark.parametrize(("one", "other"), [("version", "ids"), ("amount", "price")])
def test_versions_lists_and_units_keep_their_spelling_under_any_name(shell, load, one, other):
    text = f'{one},{other},fee\n3.10,"2,2",$5\n3.9,3,$6\n'
    stderr = load("f.csv", text, "t")
    assert [list(map(str, row)) for row in contents(shell)[1]] == [["3.10", "2,2", "$5"], ["3.9", "3", "$6"]]
    assert "Column fee is TEXT because '$5' in line 2" in stderr and "a list (see the option DECIMAL)" in stderr
    assert import_succeeded(load("f.csv", text, "u DECIMAL ','"))
    assert shell.rows(f"SELECT {other} FROM u ORDER BY 1") == [(2.2,), (3.0,)]


@pytest.mark.parametrize(
    ("delimiter", "value", "expected"),
    [("\t", "2,2", "2.2"), ("|", "2,2", "2,2"), (",", '"1.200,5"', "1200.5"), (",", "48.137", "48.137")],
)
def test_delimiter_tells_whether_a_comma_may_be_a_list(shell, load, delimiter, value, expected):
    assert import_succeeded(load("f.csv", column_file([value], delimiter), "t"))
    assert column(shell)[1] == [expected]


@pytest.mark.parametrize(
    "text",
    [
        "Town Hall,TWH\nPine Ridge,PNR\nRiver Walk,RVW\n",
        "ann,ann@example.com\nbo,bo@example.com\n",
        "apple,red\nlime,green\ncherry,red\n",
        "Ann,Oslo\nBo,Rome\n",
        "user1,tea\nuser2,milk\n",
        "ann,NULL\nbo,3\ncy,4\n",
        "Town Hall,TWH,\\N\nPine Ridge,PNR,4\n",
    ],
)
def test_first_line_that_looks_like_the_rows_needs_an_option(shell, load, text):
    assert "NO HEADER" in load("f.csv", text, "t") and contents(shell) == ({}, [])
    assert import_succeeded(load("f.csv", text, "t NO HEADER")) and len(contents(shell)[1]) == text.count("\n")


@pytest.mark.parametrize(
    "text",
    [
        "Name,Town\nAnn,Oslo\n",
        "fruit,colour\nlime,green\n",
        "FRUIT,COLOUR\nLime,Green\n",
        "ISO,Size\nNOR,5\n",
        "who,address1\nann,12 High St\n",
    ],
)
def test_ordinary_header_above_text_needs_no_option(shell, load, text):
    assert import_succeeded(load("f.csv", text, "t")) and len(contents(shell)[1]) == 1


@pytest.mark.parametrize("path", ["*", "parts.*"])
def test_json_object_of_records_needs_an_option(shell, load, path):
    records = {"a": {"n": 1}, "b": {"n": 2}}
    text = json.dumps(records if path == "*" else {"count": 2, "parts": records})
    assert f"RECORDS '{path}'" in load("f.json", text, "t") and contents(shell) == ({}, [])
    assert import_succeeded(load("f.json", text, f"t RECORDS '{path}'"))
    assert contents(shell) == ({"key": "TEXT", "n": "INTEGER"}, [("a", 1), ("b", 2)])
    assert import_succeeded(load("f.json", text, "u RECORDS NONE")) and len(shell.rows("SELECT * FROM u")) == 1


def test_rounding_by_the_column_is_reported(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v NUMERIC(5, 1))")
    assert "f.csv:3: warning: column v rounds 2.25" in load("f.csv", column_file(["1.50", "2.25"]), "t")
    stderr = load("f.csv", column_file(["0.30000000000000004", "9007199254740993"]), "u TYPES (v REAL)")
    assert "f.csv:3: warning: column v rounds 9007199254740993" in stderr


def test_quotes_that_are_text(shell, load):
    assert import_succeeded(load("f.tsv", 'k\tv\n1\t"Blue" album\n2\t7"\n', "t"))
    assert import_succeeded(load("f.csv", 'k,v\n3,"say \\"hi\\", ok"\n', "t"))
    assert column(shell)[1] == ['"Blue" album', '7"', 'say "hi", ok']


def test_quoted_field_may_span_batches(shell, load, small_batches):
    values = ["a", "b\n\nc,d\r\ne\nf\n", "", "g"]
    assert import_succeeded(load("f.csv", column_file([f'"{each}"' for each in values], ","), "t"))
    assert column(shell)[1] == values


def test_quoted_null_text_is_text(shell, load):
    assert import_succeeded(load("f.csv", 'k,v\n1,"NA"\n2,NA\n3,5\n', "t NULL 'NA'"))
    assert column(shell) == ("TEXT", ["NA", None, "5"])
    assert import_succeeded(load("f.csv", '"k","v"\n"1","NA"\n"2","5"\n', "u NULL 'NA'"))
    assert shell.rows("SELECT v FROM u") == [(None,), (5,)], "quotes around all fields say nothing"


@pytest.mark.parametrize("columns", ["v", "v, w"])
def test_row_of_nulls_survives_export_and_import(shell, tmp_path, columns):
    shell.rows("CREATE TABLE a (k INTEGER PRIMARY KEY, v TEXT, w INTEGER)")
    shell.rows("INSERT INTO a VALUES (1, 'x', 1), (2, NULL, NULL), (3, '', 2), (4, NULL, NULL)")
    shell.run_command(f".export {tmp_path}/a.csv SELECT {columns} FROM a")
    assert "2 empty rows read as NULL" in shell.run_command(f".import {tmp_path}/a.csv t")
    assert shell.rows(f"SELECT {columns} FROM t") == shell.rows(f"SELECT {columns} FROM a")
    assert "2 empty rows skipped" in shell.run_command(f".import {tmp_path}/a.csv u EMPTY ROWS SKIP")
    assert shell.rows("SELECT count(*) FROM u") == [(2,)]


@pytest.mark.parametrize(("text", "rows"), [("v\na|b\nc|d\n", ["a|b", "c|d"]), ("v\n1,5\n2,25\n", ["1,5", "2,25"])])
def test_one_column_is_not_split(shell, load, text, rows):
    assert import_succeeded(load("f.csv", text, "t")) and shell.rows("SELECT v FROM t") == [(each,) for each in rows]


def test_header_in_another_spelling_is_not_a_row(shell, load):
    shell.rows("CREATE TABLE t (given_name TEXT PRIMARY KEY, town TEXT)")
    assert import_succeeded(load("f.csv", "Town,givenName\nOslo,Ada\n", "t"))
    assert "may be a header" in load("f.csv", "First name,Place\nBo,Rome\n", "t")
    assert import_succeeded(load("f.csv", "First name,Place\nBo,Rome\n", "t HEADER COLUMNS (given_name, town)"))
    assert import_succeeded(load("f.csv", "Cy,Kansas City\n", "t"))
    assert contents(shell)[1] == [("Ada", "Oslo"), ("Bo", "Rome"), ("Cy", "Kansas City")]


def test_row_of_units_is_not_data(shell, load):
    text = "item,mass\n,kg\na,1\nb,2\n"
    assert "FROM LINE 3 if line 2 holds units" in load("f.csv", text, "t")
    assert import_succeeded(load("f.csv", text, "t FROM LINE 3")) and contents(shell)[1] == [("a", 1), ("b", 2)]


def test_names_keep_their_marks_and_stay_distinct(shell, load):
    assert import_succeeded(load("f.csv", "_id,id,कीमत,Cafe\u0301,Fee £,Fee %\n1,2,3,4,5,6\n", "t"))
    assert list(contents(shell)[0]) == ["_id", "id", "कीमत", "café", "fee_pound", "fee_percent"]
    assert import_succeeded(load("f.csv", "Fee %,Fee £,Café,id,_id\n60,50,40,20,10\n", "t"))
    assert contents(shell)[1][1] == (10, 20, None, 40, 50, 60)


def test_missing_json_key_is_the_default_and_null_is_null(shell, load, small_batches):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT DEFAULT 'open', b BOOLEAN)")
    assert import_succeeded(load("f.jsonl", '{"k":1}\n{"k":2}\n{"k":3,"v":null,"b":1}\n{"k":4,"b":0}\n', "t"))
    assert contents(shell)[1] == [(1, "open", None), (2, "open", None), (3, None, True), (4, "open", False)]


@pytest.mark.parametrize("colon", [":", " :"])
def test_duplicate_key_is_found_in_flat_json_lines(load, colon):
    assert rejected_lines(load("f.jsonl", f'{{"k": 1}}\n{{"k": 2, "k"{colon} 3}}\n', "t")) == [2]


def test_json_array_is_streamed_with_all_digits(shell, load, small_batches):
    text = '[{"k": 1, "v": 12345678901234567.89, "w": [1.10]}, {"k": 2, "k": 2}, 5, {"k": 4, "v": 1.5, "w": "a\\"]"}]'
    assert rejected_lines(load("f.json", text, "t")) == [2, 3]
    assert column(shell) == ("NUMERIC", ["12345678901234567.89", "1.5"])
    assert shell.rows("SELECT w FROM t") == [("[1.10]",), ('a"]',)]


def test_json_object_with_records_and_other_keys(shell, load):
    text = json.dumps({"count": 2, "parts": RECORDS})
    assert "RECORDS 'parts'" in load("f.json", text, "t")
    assert import_succeeded(load("f.json", text, "u RECORDS NONE")) and shell.rows('SELECT "count" FROM u') == [(2,)]
    shell.rows(f"CREATE TABLE t ({DEFINITION})")
    assert import_succeeded(load("f.json", text, "t")) and contents(shell) == TWIN


def test_limits_are_enforced_at_once(load, monkeypatch):
    keys = "".join(f'{{"k{each}": 1}}\n' for each in range(10_000))
    assert "more than 1600 different keys by record 1,601" in load("f.jsonl", keys, "t")
    assert "a table can have at most 1600" in load("f.csv", "a," * 10_000, "t")
    assert "nested too deeply" in load("f.json", "[" * 100_000, "t")
    assert "zip archive of 2 files" in load("f.zip", zipped(CLEAN, CLEAN), "t")
    monkeypatch.setattr(source, "EXPANDED_BYTES_MIN", 1_000)
    assert "expands to more than 200 times its size" in load("f.csv.bz2", bz2.compress(b"a\n" * 100_000), "t")


def test_options_come_in_any_order(shell, load):
    text = "junk\n7:~Müsli~:2,5\n8:tea:1200,75\n".encode("cp850")
    options = "decimal ',' no header COLUMNS (part_no, label, cost) QUOTE '~' SKIP 1 ENCODING 'cp850' DELIMITER ':'"
    assert import_succeeded(load("f.data", text, f"t {options} FORMAT csv")) and contents(shell) == TWIN


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("HEADER NO HEADER", "HEADER is given twice"),
        ("DELIMITER 'ab'", "one character"),
        ("DELIMITER '\"'", "must be different"),
        ("ENCODING 'zlib'", "the name of an encoding"),
        ("DATES ISO", "use DMY or MDY or YMD"),
        ("TYPES (cost MONEY)", "one of BOOLEAN"),
        ("TYPES (price REAL)", "has no column price"),
        ("COMPRESSION gzip", "cannot decompress"),
    ],
)
def test_invalid_option_is_explained(load, options, message):
    assert message in load("f.csv", CLEAN, f"t {options}")


@settings(max_examples=300, derandomize=True, deadline=None)
@given(
    st.lists(st.sampled_from(["a", "NA", '"', '""', '"a,"', '"NA"', ",", "\n", "\r\n", "\r"]), min_size=1, max_size=9)
)
def test_fast_path_agrees_with_the_csv_module(pieces):
    lines, dialect = line_reader.split_lines("".join(pieces)), Dialect(",", null="NA")
    rows = [each.error or each.fields or [""] for each in dialect.records(lines, 1)]
    columns = dialect.columns(lines, len(rows[0]))
    assert columns is None or [list(row) for row in zip(*columns, strict=True)] == rows


@pytest.mark.parametrize(
    ("text", "names", "rows"),
    [
        ("id,name,note\n1,Ann\n2,Bob\n", "id name note", [(1, "Ann", None), (2, "Bob", None)]),
        ('"a","b"\n"r1",1,2\n"r2",3,4\n', "row_name a b", [("r1", 1, 2), ("r2", 3, 4)]),
        ("a,b\n", "line a b", []),
        ("country,2020,2021\nNO,1,2\nSE,3,4\n", "country _2020 _2021", [("NO", 1, 2), ("SE", 3, 4)]),
        ("id,phone\n1,555.123.456\n2,600.700.800\n", "id phone", [(1, "555.123.456"), (2, "600.700.800")]),
        ("id;total\n1;555.123.456\n2;0,5\n", "id total", [(1, 555123456), (2, 0.5)]),
    ],
    ids=["short rows", "row names", "only a header", "years as names", "phone numbers", "thousands points"],
)
def test_irregular_file_is_read(shell, load, text, names, rows):
    assert import_succeeded(load("f.csv", text, "t"))
    types, loaded = contents(shell)
    assert (list(types), loaded) == (names.split(), rows)


@pytest.mark.parametrize(
    ("text", "message"),
    [("item,cost\ntea,1,5\nmilk,2,25\n", "no valid rows"), ("Ann,2020,2021\nBob,1999,2004\n", "may be a row")],
    ids=["decimal commas are no row names", "years in every row are no names"],
)
def test_file_that_only_resembles_an_irregular_one_is_refused(shell, load, text, message):
    assert message in load("f.csv", text, "t")
    assert contents(shell) == ({}, [])
