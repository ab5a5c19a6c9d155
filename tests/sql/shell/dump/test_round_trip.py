"""Tests that a dump loads back to the same descriptors and rows."""

import io
import re
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.limits import COLUMNS_MAX, INDEXES_MAX
from argosy.sql.shell.script import run_script
from tests.sql.support.stepwise import stepwise_arithmetic

ODD_TEXTS = [
    *("'", '"', "\\", "\\x41", "\\101", "\r", "\r\n", "\n", "\0", "\x1b[2J", "\u2028", "\ufeff", "é", " ", ";", "\\g"),
    *(
        "\n\\q\n",
        "\r.mode csv\r",
        "--",
        "/*",
        "*/",
        "{#",
        "(",
        "CASE",
        "?",
        ":a",
        "%s",
        "\n-- End of Argosy SQL dump\n",
    ),
]
KEYWORDS = ["select", "check", "CHECK", "PRIMARY KEY", "unique", "constraint", "like", "values", "null", "index", "if"]
TEXTS = st.lists(st.sampled_from(ODD_TEXTS) | st.text(max_size=4), max_size=3).map("".join)
NAMES = (TEXTS | st.sampled_from(KEYWORDS)).filter(lambda name: 0 < len(name.encode()) <= 64)
EXPONENTS = st.integers(-45, 5) | st.integers(-1000, 960)
VALUES = {
    "INTEGER": st.integers(-(2**63), 2**63 - 1) | st.sampled_from([-(2**63), 2**63 - 1]),
    "REAL": st.floats(allow_nan=False, allow_infinity=False) | st.sampled_from([0.0, -0.0, 5e-324]),
    "NUMERIC": st.builds("{}E{}".format, st.integers(1 - 10**38, 10**38 - 1), EXPONENTS).map(Decimal),
    "NUMERIC(7, 2)": st.decimals(-99999, 99999, places=2),
    "NUMERIC(38, 38)": st.integers(1 - 10**38, 10**38 - 1).map(lambda digits: Decimal(f"{digits}E-38")),
    "TEXT": TEXTS,
    "VARCHAR(90)": TEXTS,
    "BLOB": st.binary(max_size=8),
    "BOOLEAN": st.booleans(),
    "DATE": st.dates(),
    "TIMESTAMP": st.datetimes(),
}


def write(shell, text, *values):
    shell.run(shell.session.execute(text, values))


def contents(shell):
    """Return each table's descriptor without its ids, and its rows. `repr` tells -0.0 from 0.0 and 1.0 from 1.00."""
    result = []
    for table in shell.catalog.current_tables(None).values():
        indexes = tuple(replace(each, id=0) for each in table.indexes)
        rows = shell.rows(f"SELECT * FROM {quote_identifier(table.name)}")
        result.append(
            (replace(table, id=0, storage_id=0, indexes=indexes, next_index_id=0), [repr(row) for row in rows])
        )
    return result


def drop_all(shell):
    for name in shell.catalog.current_tables(None):
        write(shell, f"DROP TABLE {quote_identifier(name)}")


def dump_and_load(shell):
    """Replace all tables by loading their dump. Returns the dump."""
    shell.screen.out = io.StringIO(newline="")
    assert shell.run_command(".dump").startswith("ok ")
    dump = shell.screen.out.getvalue()
    drop_all(shell)
    assert run_script(shell, dump), shell.screen.err.getvalue()
    assert shell.screen.out.getvalue() == dump and not shell.quit_requested and shell.mode == "tabs"
    return dump


def assert_round_trip(shell):
    before = contents(shell)
    dump = dump_and_load(shell)
    is_same = contents(shell) == before  # Comparing in the assertion would print megabytes.
    assert is_same, dump[:2000]
    return dump


def default_clause(value, kind):
    """Write a default in another way than a dump does."""
    if isinstance(value, bytes):
        return f" DEFAULT x'{value.hex()}'"
    if isinstance(value, str):
        return f" DEFAULT CAST(x'{value.encode().hex()}' AS TEXT)"
    return f" DEFAULT CAST('{value}' AS {kind})"


def create_random_table(shell, draw, table, constraint_names):
    table = quote_identifier(table)
    columns = [quote_identifier(each) for each in draw(st.lists(NAMES, min_size=1, max_size=5, unique=True))]
    kinds = [draw(st.sampled_from(list(VALUES))) for _ in columns]
    some_columns = st.lists(st.sampled_from(columns), min_size=1, max_size=2, unique=True).map(", ".join)
    parts, indexes = [], []
    for column, kind in zip(columns, kinds, strict=True):
        default = default_clause(draw(VALUES[kind]), kind) if draw(st.booleans()) else ""
        parts.append(f"{column} {kind}{draw(st.sampled_from(['', '', ' NOT NULL', ' UNIQUE']))}{default}")
    parts.append(f"PRIMARY KEY ({draw(some_columns)})")
    for name in map(quote_identifier, constraint_names):
        text = draw(TEXTS).replace("'", "''")
        condition = f"{draw(st.sampled_from(columns))} IS NULL -- it's\r\n OR /* ; */ length('{text}') >= 0"
        match draw(st.sampled_from(["check", "unique", "INDEX", "UNIQUE INDEX"])):
            case "check":
                parts.append(f"CONSTRAINT {name} CHECK ({condition})")
            case "unique":
                parts.append(f"CONSTRAINT {name} UNIQUE ({draw(some_columns)})")
            case kind:
                indexes.append(f"CREATE {kind} {name} ON {table} ({draw(some_columns)})")
    for statement in (f"CREATE TABLE {table} ({', '.join(parts)})", *indexes):
        write(shell, statement)
    for row in draw(st.lists(st.tuples(*(VALUES[kind] | st.none() for kind in kinds)), max_size=8)):
        with suppress(SqlError):  # The row may violate a constraint.
            write(shell, f"INSERT INTO {table} VALUES ({', '.join('?' * len(row))})", *row)


@pytest.mark.long
def test_random_tables_load_back_identically(shell, example_settings):
    @example_settings(60)
    @given(st.data())
    def check(data):
        drop_all(shell)
        names = data.draw(st.lists(NAMES, min_size=2, max_size=8, unique=True))
        for number, table in enumerate(data.draw(st.lists(NAMES, min_size=1, max_size=2, unique=True))):
            create_random_table(shell, data.draw, table, names[number::2])
        assert_round_trip(shell)

    check()


@pytest.mark.parametrize(
    ("kind", "values"),
    [
        ("INTEGER", [-(2**63), 2**63 - 1, 0]),
        ("REAL", [0.0, -0.0, 0.0, 5e-324, -1.7976931348623157e308, 1e16, 0.1]),
        ("NUMERIC", [Decimal(each) for each in ("1.0", "1.00", "1", "0E-1000", "-1E+1000", "1E-1000", "-" + "9" * 38)]),
        ("NUMERIC", [Decimal(-(2**63)), Decimal(2**63), Decimal("0.00"), Decimal("1." + "1" * 37 + "E-37")]),
        ("TEXT", ["", *ODD_TEXTS, "".join(ODD_TEXTS), *["("] * 30]),
        ("BLOB", [b"", bytes(range(256))]),
        ("DATE", [date.min, date.max]),
        ("TIMESTAMP", [datetime.min, datetime.max]),
    ],
)
def test_extreme_values_load_back_from_a_printable_dump(shell, kind, values):
    write(shell, f"CREATE TABLE t (k INTEGER PRIMARY KEY, v {kind})")
    for row in enumerate([*values, None]):
        write(shell, "INSERT INTO t VALUES (?, ?)", *row)
    assert assert_round_trip(shell).replace("\n", "").isprintable()


@pytest.mark.long
@pytest.mark.parametrize("row_bytes", [2**20, 2**24])
def test_row_of_the_maximum_size_loads_back_despite_its_checks(shell, row_bytes):
    size = row_bytes - 2 - 1 - 4  # The row header, the key and the value's offset take the rest.
    write(shell, f"CREATE TABLE t (k BOOLEAN PRIMARY KEY, v BLOB NOT NULL CHECK (length(v) = {size}))")
    write(shell, "CREATE TABLE argosy_dump_long_row (k DATE PRIMARY KEY, n NUMERIC, z REAL, v TEXT)")
    write(shell, "INSERT INTO t VALUES (TRUE, ?)", (bytes(range(251)) * (size // 250))[:size])
    text = "".join(f"{number}\U000e0001\U000e0001\U000e0001'" for number in range(20_000))
    write(shell, "INSERT INTO argosy_dump_long_row VALUES (?, ?, ?, ?)", date.max, Decimal("0.10"), -0.0, text)
    with pytest.raises(SqlError, match="54000"):
        write(shell, "UPDATE argosy_dump_long_row SET v = ?", "x" * 2**24)
    assert assert_round_trip(shell).count('DROP TABLE "argosy_dump_long_row1"') == 2


@pytest.mark.long
def test_wide_rows_stay_within_the_statement_limits(shell):
    count = COLUMNS_MAX - 1
    write(shell, f"CREATE TABLE t (k NUMERIC PRIMARY KEY, {', '.join(f'c{each} BLOB' for each in range(count))})")
    blobs = (bytes([each % 256]) * 350 for each in range(count))
    write(shell, f"INSERT INTO t VALUES (?{', ?' * count})", Decimal("1e900"), *blobs)
    shell.run(shell.session.execute_many("INSERT INTO t (k) VALUES (?)", [(1,), (2,)]))
    assert assert_round_trip(shell).count('INSERT INTO "t" VALUES') == 2


@pytest.mark.long
def test_long_keys_in_many_indexes_stay_within_the_transaction_limits(shell):
    write(shell, f"CREATE TABLE t (k TEXT PRIMARY KEY{', UNIQUE (k)' * INDEXES_MAX})")
    for start in (0, 107):
        rows = [(f"{each:390}",) for each in range(start, start + 107)]
        shell.run(shell.session.execute_many("INSERT INTO t VALUES (?)", rows))
    assert_round_trip(shell)


@pytest.mark.long
def test_index_keeps_its_position_and_may_share_its_name_with_a_check(shell):
    write(shell, "CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER UNIQUE, CONSTRAINT same CHECK (k > 0))")
    for index in ("UNIQUE INDEX same", "INDEX plain", "UNIQUE INDEX last"):
        write(shell, f"CREATE {index} ON t (v, k)")
    assert_round_trip(shell)


def test_text_in_a_check_never_runs_as_a_command(shell):
    with pytest.raises(SqlError, match="unterminated"):  # The parser and the shell agree that these comments nest.
        write(shell, "CREATE TABLE t (v TEXT PRIMARY KEY CHECK (/*/* */ v <> '*/;\n\\q\n'))")
    condition = "{# ;\n\\q\n #} v <> ''"
    write(shell, f"CREATE TABLE t (v TEXT PRIMARY KEY CHECK ({condition}))")
    write(shell, "INSERT INTO t VALUES ('a')")
    dump_and_load(shell)
    assert "t_v_check is dumped without its comments" in shell.screen.err.getvalue()
    ((table, rows),) = contents(shell)
    assert table.checks[0].text == f"( {condition[condition.index('v <>') :]})" and rows == ["('a',)"]


def test_rows_that_an_earlier_release_has_rounded_load_with_warnings(shell):
    with stepwise_arithmetic(shell.session.engine):
        write(
            shell,
            "CREATE TABLE t (price NUMERIC, total NUMERIC, due NUMERIC AS (round(price / 12 * 6, 2)),"
            " CONSTRAINT direct CHECK (total = round(price / 12 * 6, 2)), CONSTRAINT indirect CHECK (total = due),"
            " CONSTRAINT holds CHECK (price / 3 * 3 > 0))",
        )
        write(shell, "CREATE UNIQUE INDEX i ON t ((price / 3 * 3))")
        write(shell, "CREATE UNIQUE INDEX j ON t (due)")
        write(shell, "INSERT INTO t (price, total) VALUES (2.59, 1.29), (3, 1.50)")
    dump = dump_and_load(shell)
    assert re.findall(r'ADD CONSTRAINT "(\w+)".* NOT VALID', dump) == ["direct", "indirect"]
    assert shell.rows("SELECT total, due FROM t WHERE price < 3") == [(Decimal("1.29"), Decimal("1.30"))]
    warnings = shell.screen.err.getvalue()
    assert "generated column due in 1 of the rows" in warnings and "REINDEX INDEX i" in warnings
    assert "run UPDATE t SET due = DEFAULT" in warnings
