"""Tests of `.import`: schema inference, file formats, and reports of rejected rows."""

import pytest

from argosy.sql.shell.transfer import loader
from argosy.sql.shell.transfer.reading import lines as line_reader
from tests.sql.shell.import_output import import_succeeded, rejected_lines


def table_schema(shell, table="t"):
    descriptor = shell.catalog.current_tables(shell.session.transaction)[table]
    return {each.name: str(each.type) for each in descriptor.columns}, descriptor.column_names(descriptor.primary_key)


# -- Creating a table ------------------------------------------------------------------------------------------------


def test_types_are_inferred_and_the_table_is_printed(shell, load):
    header = "Id,Unit price,day,at,code,big,none,so\n"
    stderr = load("f.csv", header + "1,1.5,2024-02-29,2024-01-01T10:00,007,9007199254740993,,true\n", "t")
    assert table_schema(shell) == (
        {
            "id": "INTEGER",
            "unit_price": "REAL",
            "day": "DATE",
            "at": "TIMESTAMP",
            "code": "TEXT",
            "big": "INTEGER",
            "none": "TEXT",
            "so": "BOOLEAN",
        },
        "id",
    )
    assert (
        import_succeeded(stderr)
        and 'CREATE TABLE "t" (\n  "id" INTEGER,\n  "unit_price" REAL' in stderr
        and "primary key was inferred" in stderr
    )
    assert shell.rows("SELECT code, none, so FROM t") == [("007", None, True)]


@pytest.mark.parametrize(
    ("cells", "type_name"),
    [
        (["1", "2.5"], "REAL"),
        (["9223372036854775807", "1"], "INTEGER"),
        (["1", "9223372036854775808"], "TEXT"),
        (["2.5", "9007199254740993"], "TEXT"),
        (["+49", "1"], "TEXT"),
        (["1", "-0"], "TEXT"),
        (["2024-02-29", "2024-01-01 00:00"], "TIMESTAMP"),
        (["2024-02-30"], "TEXT"),
        (["2024-01-01T00:00:00Z"], "TIMESTAMP"),
        (["2024-01-01T00:00:00+02:00"], "TEXT"),
        (["2024-01-01T00:00:00.1234567"], "TEXT"),
        (["1e5", "1.5"], "REAL"),
        (["12E+4", "1.2E5"], "REAL"),
        (["12E4", "1205"], "TEXT"),
        (["1e999"], "TEXT"),
        (["nan"], "TEXT"),
        (["1_0"], "TEXT"),
        (["-3", "", '""'], "INTEGER"),
        (["true", "FALSE"], "BOOLEAN"),
        (["true", "1"], "TEXT"),
        (["Köln", "1"], "TEXT"),
    ],
)
def test_inferred_type_loses_no_information(shell, load, cells, type_name):
    assert import_succeeded(
        load("f.csv", "k,v\n" + "".join(f"{number},{each}\n" for number, each in enumerate(cells)), "t")
    )
    assert table_schema(shell)[0]["v"] == type_name


def test_type_inference_reads_all_rows(shell, load):
    rows = 2 * line_reader.BATCH_ROWS
    assert import_succeeded(
        load("f.csv", "k,v\n" + "".join(f"{number},{number}\n" for number in range(rows)) + f"{rows},x\n", "t")
    )
    assert table_schema(shell)[0]["v"] == "TEXT"
    assert shell.rows("SELECT count(*) FROM t") == [(rows + 1,)]


def test_json_types_determine_the_column_types(shell, load):
    text = '{"k": 1, "b": true, "t": "5", "r": 1, "m": 1}\n\n{"k": 2, "r": 2.5, "m": ["é"], "t": "x"}\n'
    assert import_succeeded(load("f.jsonl", text, "t"))
    assert table_schema(shell)[0] == {"k": "INTEGER", "b": "BOOLEAN", "t": "TEXT", "r": "REAL", "m": "TEXT"}
    assert shell.rows("SELECT * FROM t ORDER BY k") == [(1, True, "5", 1.0, "1"), (2, None, "x", 2.5, '["é"]')]


def test_primary_key_is_explicit_or_the_first_unique_column(shell, load):
    assert import_succeeded(load("f.csv", "r,a,b\n1.5,1,1\n2.5,1,2\n", "first"))
    assert table_schema(shell, "first")[1] == "b"
    assert "has no column c" in load("f.csv", "a,b\n1,1\n", "t PRIMARY KEY (c)")
    assert shell.rows("SHOW TABLES") == [("first",)]
    assert import_succeeded(load("f.csv", "a,b\n1,1\n1,2\n", "t primary key (b, a)"))
    assert table_schema(shell)[1] == "b, a"
    assert "different primary key (b, a)" in load("f.csv", "a,b\n1,3\n", "t PRIMARY KEY (a)")


def test_line_number_is_the_fallback_primary_key(shell, load):
    assert "so the line number is used" in load("f.csv", "line,b\n,1\n1,1\n1,2\n", "t")
    assert table_schema(shell) == ({"line_": "INTEGER", "line": "INTEGER", "b": "INTEGER"}, "line_")
    assert shell.rows("SELECT * FROM t ORDER BY line_") == [(2, None, 1), (3, 1, 1), (4, 1, 2)]
    assert rejected_lines(load("f.csv", "line,b\n7,7\n", "t KEY OFFSET 0")) == [2], "line 2 must be a duplicate key"
    assert import_succeeded(load("f.csv", "line,b\n7,7\n", "t"))
    assert shell.rows("SELECT * FROM t WHERE b = 7") == [(6, 7, 7)], "a second file must follow the first"


def test_long_text_column_is_not_chosen_as_key(shell, load):
    assert import_succeeded(load("f.csv", f"a,b\n{'x' * 500},1\ny,2\n", "t"))
    assert table_schema(shell)[1] == "b"


def test_null_markers_are_reported_and_can_be_set(shell, load):
    stderr = load("f.csv", "k,v,w\n1,NA,x\n2,5,NA\n", "t")
    assert "TEXT only because they contain markers such as NA: v. If" in stderr
    assert import_succeeded(load("f.csv", "k,v,w\n1,NA,x\n2,5,NA\n", "u NULL 'NA'"))
    assert table_schema(shell, "u")[0] == {"k": "INTEGER", "v": "INTEGER", "w": "TEXT"}
    assert shell.rows("SELECT v, w FROM u ORDER BY k") == [(None, "x"), (5, None)]


def test_column_names_are_normalized(shell, load):
    assert import_succeeded(load("f.csv", 'Key,"a ""b""",,2x,Größe\n1,2,3,4,5\n', '"My table" PRIMARY KEY (key)'))
    assert shell.rows('SELECT key, a_b, column3, _2x, größe FROM "My table"') == [(1, 2, 3, 4, 5)]
    assert import_succeeded(load("f.csv", "a_b,A B\n1,2\n", "t"))
    assert shell.rows("SELECT a_b, a_b_2 FROM t") == [(1, 2)]


def test_long_column_name_keeps_its_start_and_end(shell, load):
    question = "Wie zufrieden sind Sie für Ihre Person mit der Antwort, die Sie eben erhielten?"
    for key in (1, 2):
        assert import_succeeded(load("f.csv", f'k,"{question} [Inhalt]","{question} [Länge]"\n{key},5,4\n', "t"))
    assert shell.rows("SELECT wie_zufrieden_sind_sie_für_ihrert_die_sie_eben_erhielten_länge FROM t") == [(4,), (4,)]


def test_semicolon_delimiter_is_detected(shell, load):
    assert import_succeeded(load("f.csv", 'k;a b\n1;"1,5;"\n2;""\n', "t"))
    assert shell.rows("SELECT k, a_b FROM t") == [(1, "1,5;"), (2, "")]
    assert import_succeeded(load("g.csv", "k,a;b\n1,2\n", "u"))
    assert shell.rows("SELECT k, a_b FROM u") == [(1, 2)]
    assert import_succeeded(load("i.csv", "k,colour (red;green;blue)\n1,red\n", "w"))
    assert import_succeeded(load("h.csv", 'price, EUR;day;"a,b,c"\n1,5;2;x\n', "v"))
    assert shell.rows("SELECT price_eur, day, a_b_c FROM v") == [(1.5, 2, "x")]


def test_possible_thousands_separator_is_ambiguous_in_semicolon_files(shell, load):
    text = "k;whole;either;real\n1;950;1.234;1.234\n2;12.500;7.125;0.5\n3;7;2.250;7\n"
    assert "column whole: '12.500' may be 12.500 or 12500" in load("f.csv", text, "t")
    assert "column either: '1.234' may be" in load("f.csv", text, "t TYPES (whole TEXT)")
    assert import_succeeded(load("f.csv", text, "t TYPES (whole TEXT) DECIMAL '.'"))
    assert table_schema(shell)[0] == {"k": "INTEGER", "whole": "TEXT", "either": "REAL", "real": "REAL"}
    assert import_succeeded(load("g.csv", "k,v\n1,1.234\n", "u")) and shell.rows("SELECT v FROM u") == [(1.234,)]


def test_sep_line_sets_the_delimiter(shell, load):
    stderr = load("f.csv", 'sep=;\r\nk;v\r\n1;a\r\nx;b\r\n3;""\r\n', "t")
    assert import_succeeded(stderr) and shell.rows("SELECT k, v FROM t ORDER BY v") == [
        ("3", ""),
        ("1", "a"),
        ("x", "b"),
    ]
    shell.rows("CREATE TABLE u (k INTEGER PRIMARY KEY, v TEXT)")
    assert rejected_lines(load("f.csv", "sep=|\nk|v\n1|a,b\nx|b\n4|d\n", "u FROM LINE 3")) == [4]
    assert shell.rows("SELECT k, v FROM u") == [(1, "a,b"), (4, "d")]


def test_tab_delimiter_is_detected(shell, load):
    assert import_succeeded(load("f.csv", "k\tv\n1\ta,b\n", "t"))
    assert shell.rows("SELECT k, v FROM t") == [(1, "a,b")]


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_byte_order_mark_of_utf_16_is_skipped(shell, load, encoding):
    assert import_succeeded(load("f.csv", '\ufeffk,v\r\n1,é\r\n2,""\r\n'.encode(encoding), "t ENCODING 'utf-16'"))
    assert import_succeeded(load("f.jsonl", '\ufeff{"k": 3, "v": "€"}\r\n'.encode(encoding), f"t ENCODING {encoding}"))
    assert shell.rows("SELECT k, v FROM t") == [(1, "é"), (2, ""), (3, "€")]
    assert "not valid UTF-16" in load("g.csv", "\ufeffk,v\n4,€\n".encode(encoding) + b"5", "t ENCODING 'utf-16'")


# -- Rows and values -------------------------------------------------------------------------------------------------


def test_columns_may_be_missing_or_reordered(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT DEFAULT 'x' NOT NULL, w REAL, \"Big\" TEXT)")
    assert import_succeeded(load("f.csv", "W,Big,k\n1.5,yes,1\n", "t"))
    assert shell.rows("SELECT * FROM t") == [(1, "x", 1.5, "yes")]
    assert "table t has no column z" in load("f.csv", "z,k\n1,1\n", "t")
    assert "column k is NOT NULL and has no default, but the file does not have it" in load("f.csv", "v\n1\n", "t")


def test_first_line_without_column_names_is_a_row(shell, load):
    shell.rows("CREATE TABLE t (k TEXT PRIMARY KEY, v TEXT)")
    stderr = load("f.csv", "a,a\nb,\n", "t")
    assert import_succeeded(stderr) and ", the first line names no column of t, so it is a row.\n" in stderr
    assert ", the first line names columns of t, so it is a header.\n" in load("f.csv", "V,K\nx,c\n", "t")
    assert load("f.csv", "k,v\n", "t NO HEADER") == "ok f.csv: UTF-8, delimiter ',', no header.\n"
    assert shell.rows("SELECT * FROM t") == [("a", "a"), ("b", None), ("c", "x"), ("k", "v")]
    assert "no column x" in load("f.csv", "k,x\n1,2\n", "t")
    assert "no column x" in load("f.csv", "x,y\n1,2\n", "t HEADER")
    assert "3 fields in its first line, but table t has 2 columns" in load("f.csv", "1,2,3\n", "t")


def test_data_row_is_not_taken_as_new_table_header(shell, load):
    assert "may be a row: 2024-01-01 does not look like a column name" in load("f.csv", "x,2024-01-01\ny,\n", "t")
    title = "Sales 2024,,\nk,v,w\n"
    assert "may be a title: only one of its 3 fields has text" in load("f.csv", title, "titled")
    assert import_succeeded(load("f.csv", title, "titled HEADER"))
    assert import_succeeded(load("f.csv", "x,1\nx,1\n", "t NO HEADER"))
    assert import_succeeded(load("f.csv", "y,2\nx,1\n", "t FROM LINE 3")) and import_succeeded(
        load("f.csv", "z,3\n\nz,4\n", "t FROM LINE 3")
    )
    assert shell.rows("SELECT * FROM t") == [(1, "x", 1), (2, "x", 1), (3, "z", 4)]
    assert import_succeeded(load("f.csv", "place,2019\nx,1\n", "years HEADER"))
    assert shell.rows("SELECT place, _2019 FROM years") == [("x", 1)]


@pytest.mark.parametrize("option", ["NULL 'NA'", "HEADER", "NO HEADER"])
def test_csv_options_are_rejected_for_json(shell, load, option):
    assert "apply only to CSV and TSV" in load("f.jsonl", '{"k": 1, "v": "NA"}\n', f"t {option}")


def test_json_numbers_keep_their_digits(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, n NUMERIC, r REAL, s TEXT)")
    text = '{"K": 1, "n": 1.00000000000000000000001, "r": 0.5, "s": 10000000000000000000000}\n{"K": 2.0, "r": 1}\n'
    assert import_succeeded(load("f.json", text, "t"))
    assert [(k, str(n), r, s) for k, n, r, s in shell.rows("SELECT * FROM t ORDER BY k")] == [
        (1, "1.00000000000000000000001", 0.5, "10000000000000000000000"),
        (2, "None", 1.0, None),
    ]


@pytest.mark.parametrize("batch", [100, 4_000])
def test_bad_rows_are_reported_and_good_rows_imported(shell, load, monkeypatch, batch):
    monkeypatch.setattr(line_reader, "BATCH_ROWS", batch // 50)
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT NOT NULL, n NUMERIC(3, 1))")
    shell.rows("INSERT INTO t VALUES (5, 'old', 1)")
    text = 'k,v,n\n1,"two\nlines",1\nx,a,1\n2,a\n3,,1\n4,a,1000\n5,new,1\n6,a,2\n6,b,2\n7,"a"b,1\n8,"",3\n'
    stderr = load("f.csv", text, "t")
    assert sorted(rejected_lines(stderr)) == [4, 5, 6, 7, 8, 10, 11] and not import_succeeded(stderr)
    assert "'x' is not a valid INTEGER value" in stderr and "2 fields, but the first line has 3" in stderr
    assert "column v cannot be NULL" in stderr and "is out of range for NUMERIC(3, 1)" in stderr
    assert "a row with (k) = (5) already exists" in stderr and "imported 3 rows" in stderr
    for each in ("7 rows rejected", "2 malformed row", "2 invalid value", "2 unique violation", "1 value out of range"):
        assert each in stderr
    assert shell.rows("SELECT k, v FROM t ORDER BY k") == [(1, "two\nlines"), (5, "old"), (6, "a"), (8, "")]


def test_unique_index_violation_rejects_only_that_row(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT UNIQUE)")
    stderr = load("f.csv", "k,v\n1,a\n2,b\n3,a\n4,c\n", "t")
    assert rejected_lines(stderr) == [4] and "violates unique index t_v_key" in stderr
    assert shell.rows("SELECT k FROM t ORDER BY k") == [(1,), (2,), (4,)]


def test_oversized_key_rejects_only_that_row(shell, load):
    shell.rows("CREATE TABLE t (k TEXT PRIMARY KEY)")
    stderr = load("f.csv", f"k\na\na\n{'x' * 5000}\nb\n", "t")
    assert sorted(rejected_lines(stderr)) == [3, 4] and "exceeds the limit of 4096 bytes" in stderr
    assert shell.rows("SELECT k FROM t ORDER BY k") == [("a",), ("b",)]


def test_invalid_json_lines_are_rejected(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, b BLOB)")
    lines = [
        '{"k": 1}',
        '{"k": 2',
        "[3]",
        '{"k": 4} {}',
        '{"k": 5.5}',
        '{"k": NaN}',
        '{"k": true}',
        '{"k": "\\ud800"}',
        "{}",
    ]
    more = ['{"k": 8, "b": "?"}', '{"b": null}', f'{{"k": {1 << 63}}}', '{"k": 1e999}', '{"k": 9, "b": 5}']
    stderr = load("f.ndjson", "\n".join(lines + more), "t")
    assert sorted(rejected_lines(stderr)) == list(range(2, 15))
    assert (
        "not a single JSON object" in stderr
        and "invalid JSON" in stderr
        and "5.5 is not a valid INTEGER value" in stderr
    )
    assert "NaN is not a valid JSON number" in stderr and "out of range for INTEGER (64 bits)" in stderr
    assert shell.rows("SELECT k FROM t") == [(1,)]


def test_out_of_range_json_numbers_are_rejected(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, n NUMERIC)")
    text = '{"k": 1e5000}\n{"k": 1e99999999999999999999}\n{"k": 1e999999999}\n{"k": 4, "n": 1.5e-9}\n'
    stderr = load("f.jsonl", text, "t")
    assert rejected_lines(stderr) == [1, 2, 3] and "1e5000 is too large or too small" in stderr
    assert [(k, str(n)) for k, n in shell.rows("SELECT k, n FROM t")] == [(4, "1.5E-9")]


def test_json_object_with_duplicate_key_is_rejected(shell, load):
    stderr = load("f.jsonl", '{"k": 1, "v": 1}\n{"k": 2, "v": 1, "v": 2}\n{"k": 3, "v": {"a": 1, "a": 2}}\n', "t")
    assert rejected_lines(stderr) == [2, 3] and "duplicate key v" in stderr
    assert shell.rows("SELECT * FROM t") == [(1, 1)]


def test_rejected_rows_beyond_the_report_limit_are_counted(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    stderr = load("f.csv", "k\n" + "x\n" * 50, "t")
    assert len(rejected_lines(stderr)) == loader.REPORTED_REJECTS_MAX
    assert "imported 0 rows" in stderr and "50 rows rejected: 50 invalid value" in stderr


def test_lone_surrogate_is_rejected_and_bom_is_skipped(shell, load):
    assert import_succeeded(load("f.csv", b"\xef\xbb\xbfk,v\r\n1,\xc3\xa4\r\n", "t"))
    assert shell.rows("SELECT k, v FROM t") == [(1, "ä")]
    stderr = load("f.jsonl", b'\xef\xbb\xbf{"k": 1, "v": "\\udcff"}\n', "u")
    assert rejected_lines(stderr) == [1] and "column v: the text is not valid UTF-8" in stderr


def test_csv_quoting_distinguishes_empty_text_from_null(shell, load):
    text = 'k,v,n\n1,"",1\n2,,\n3,"a,"",b",1\n4,"x\n"",""\n",1\n5,"""",""\n6,"\n",1\n7,"",1\n8,5" disk,""\n9,"","",\n'
    text += '10,",""",\n11,"two\n\n"""",""",\n12,"",\n'
    assert rejected_lines(load("f.csv", text, "t PRIMARY KEY (k)")) == [13]
    assert [v for (v,) in shell.rows("SELECT v FROM t ORDER BY k")] == [
        "",
        None,
        'a,",b',
        'x\n","\n',
        '"',
        "\n",
        "",
        '5" disk',
        ',"',
        'two\n\n"","',
        "",
    ]
    assert import_succeeded(load("f.csv", 'k,v,w\n1,5" disk,""\n', "u")) and shell.rows("SELECT * FROM u") == [
        (1, '5" disk', "")
    ]
    assert shell.rows("SELECT count(n) FROM t") == [(5,)], 'a number cannot be empty text, so "" must be NULL'


def test_lines_of_only_empty_fields_are_skipped(shell, load):
    """Spreadsheets write such lines for rows that once had content."""
    assert import_succeeded(load("f.csv", 'k,a,b\n1,,x\n,,\n2,"",\n,,\n,,\n', "t"))
    assert table_schema(shell)[1] == "k"
    assert shell.rows("SELECT * FROM t") == [(1, None, "x"), (2, "", None)]
    assert rejected_lines(load("g.csv", 'k,a,b\n,,\n,"",\n,\n', "t")) == [3]


def test_blank_line_is_null_only_in_single_column_files(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    assert import_succeeded(load("f.tsv", "k\tv\n\n1\ta,b\n\n", "t"))
    assert rejected_lines(load("f.csv", "k\n\n2\n\n", "t")) == [2], "a key cannot be NULL, so the last line is no row"
    assert shell.rows("SELECT * FROM t ORDER BY k") == [(1, "a,b"), (2, None)]


def test_integer_may_have_a_zero_fraction(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER)")
    assert rejected_lines(load("f.csv", "k,v\n1,1.0\n2,\n3,-20.00 \n4,1.5\n5,.0\n6,1.0.0\n7,1.000\n", "t")) == [
        5,
        6,
        7,
        8,
    ]
    assert shell.rows("SELECT v FROM t") == [(1,), (None,), (-20,)]


def test_blob_accepts_both_hexadecimal_formats(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v BLOB)")
    assert import_succeeded(load("f.csv", "k,v\n1,x'00fF'\n2,\\x00fF\n3,x''\n4,\\x\n5,\\x0\n", "t"))
    assert [v for (v,) in shell.rows("SELECT v FROM t")] == [b"\x00\xff", b"\x00\xff", b"", b"", b"\\x0"]


def test_timestamp_with_time_zone_is_converted_to_utc(shell, load):
    shell.rows("CREATE TABLE t (k INTEGER PRIMARY KEY, v TIMESTAMP)")
    assert import_succeeded(load("f.csv", "k,v\n1,2024-01-01T01:00:00+02:00\n", "t"))
    assert [str(v) for (v,) in shell.rows("SELECT v FROM t")] == ["2023-12-31 23:00:00"]
    stderr = load(
        "f.csv", "k,v\n2,0001-01-01T00:00:00+01:00\n3,9999-12-31T23:59:59-01:00\n4,2024-01-01T00:00:00Z\n", "t"
    )
    assert rejected_lines(stderr) == [2, 3] and "'0001-01-01T00:00:00+01:00' is not a valid TIMESTAMP value" in stderr
