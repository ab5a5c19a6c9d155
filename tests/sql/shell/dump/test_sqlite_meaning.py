"""A definition in a dump of SQLite gives SQLite's results, or the load names it. Ordinary schemas always load."""

import random
import re
import sqlite3
from contextlib import closing, suppress
from datetime import datetime
from decimal import Decimal

import pytest

from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.errors import SqlError
from tests.sql.shell.dump.loading import FIXTURES, load, sqlite_dump

COLUMNS = {
    "i INT": ["0", "1", "-7", "3", "12"],
    "r REAL": ["0.0", "2.0", "-5.5", "0.25", "3.0"],
    "n DECIMAL(8, 2)": ["0", "5", "-3", "2.5", "0.75"],
    "b BOOLEAN": ["0", "1"],
    "s TEXT": ["''", "'Ab'", "'É_x'", "'12'", "' 3.5x'", "'2024-01-31'", "'a%'"],
    "w TEXT": ["''", "'2024-01-31'", "'Feb 1, 2024'", "'2024-01-31T23:00:00.5-02:00'", "'12:30'"],
    "d DATE": ["'2024-01-31'", "'2023-12-01'"],
    "at DATETIME": ["'2024-01-31 00:00:00'", "'2024-01-31 12:30:00'", "'2023-12-01 23:59:59'"],
    "iso DATETIME": ["'2024-01-31T00:00:00.000Z'", "'2024-01-31T08:00:00.250Z'"],
    "j JSON": ["""'{"a": 1, "b": [2.5, "x"]}'""", """'{"a": true, "b": {"c": null}}'""", """'{"a": "7"}'"""],
    "v": ["1", "2.5", "'3'", "'x'", "4.0"],
}
LEAVES = {
    "N": ["i", "i", "r", "r", "n", "n", "b", "0", "1", "2", "-3", "0.5", "2.0", "TRUE"],
    "T": ["s", "s", "'ab'", "'A%'", "'12'", "''", "'2024'"],
    "D": ["d", "at", "at", "iso", "'2024-01-31'", "'2024-01-31 12:30:00'"],
    "X": ["v", "j", "NULL"],
}
# Each capital in braces is an operand of that sort: a number, a text, a time, or anything. S is the rule's own sort.
SHARED = [
    "({S})", "({S})", "coalesce({S}, {S})", "nullif({S}, {S})", "iif({N}, {S}, {S})", "max({S}, {S})", "min({S}, {S})",
    "CASE WHEN {N} THEN {S} ELSE {S} END", "CASE {X} WHEN {X} THEN {S} END", "+{S}",
]  # fmt: skip
RULES = {
    "N": [
        *(f"{{N}} {each} {{N}}" for each in ("+", "-", "*", "/", "/", "%", "&", "|", "AND", "OR")),
        *(f"{{{sort}}} {each} {{{sort}}}" for each in ("=", "<", ">=", "IS NOT") for sort in "NTDX"),
        "- {N}", "~{N}", "NOT {N}", "{N} IS TRUE", "{X} IS NULL", "{N} << 2", "abs({N})", "sign({N})", "floor({N})",
        "round({N})", "round({N}, 1)", "CAST({X} AS INTEGER)", "CAST({X} AS REAL)", "CAST({N} AS NUMERIC)",
        "length({X})", "instr({T}, {T})", "unicode({T})", "{X} LIKE {T}", "{T} NOT GLOB '[A-Z]*'", "unixepoch({D})",
        "{D} BETWEEN {D} AND {D}", "{N} NOT BETWEEN {N} AND {N}", "{N} IN ({N}, {N})", "{X} NOT IN ({X}, {X})",
        "{T} = {T} COLLATE NOCASE", "julianday(date({D})) - julianday(d)", "strftime('%m', {D}) + 0", "json_valid({T})",
        "json_array_length(j, '$.b')", "{D} <= '2024-02-31'",
    ],
    "T": [
        "{X} || {X}", "{T} || {N}", "lower({X})", "upper({T})", "trim({T})", "rtrim({T}, {T})", "typeof({X})",
        "substr({X}, {N})", "substr({T}, {N}, {N})", "replace({T}, {T}, {X})", "CAST({X} AS TEXT)", "hex({T})",
        "quote({X})", "concat({X}, {X})", "printf('%03d %s %.2f', {N}, {X}, r)", "strftime('%Y-%m %H', {D})",
        "json_array({X}, {N})", "json_object('k', {X})", "json_type(j, '$.a')", "j -> '$.b'", "json(j)",
    ],
    "D": ["date({D})", "datetime({D})", "date({D}, '+1 month')", "datetime({D}, 'start of day')", "date(w)"],
    "X": ["json_extract(j, '$.a')", "j ->> 'b'", "j ->> '$.b[0]'", "time({D})"],
}  # fmt: skip
QUERIES = [
    *["SELECT k, {X} AS x FROM t"] * 6,
    "SELECT k FROM t WHERE {N}",
    "SELECT k, x / 2 AS y, x || '' AS z FROM (SELECT k, {N} AS x FROM t)",
    "WITH u (k, x) AS (SELECT k, {X} FROM t UNION ALL SELECT -k, {X} FROM t) SELECT *, x < {T} FROM u JOIN t USING (k)",
    "SELECT k, x / 2 AS y, 7 / x AS z, (x + 1) / 2 AS w FROM (SELECT k, coalesce({N}, 0) AS x FROM t)",
    "SELECT k, {N} AS x FROM t UNION SELECT -k, {N} FROM t",
    "SELECT k % 2 AS g, sum({N}) / 2 AS x, max({X}) AS y, avg({N}) AS z, count({X}) AS c FROM t GROUP BY g",
    "SELECT k, sum({N}) OVER (ORDER BY k) / 2 AS x, lag({X}, 1, {X}) OVER (ORDER BY k) AS y FROM t",
    "SELECT group_concat({X}, ';' ORDER BY k) AS x, json_group_array({X} ORDER BY k) AS y FROM t",
    "SELECT k, {X} IN (SELECT {X} FROM t) AS x, (SELECT {X} FROM t ORDER BY k) AS y FROM t",
    "SELECT k FROM t ORDER BY coalesce({X}, NULL), k LIMIT 3",
]


def fill(rng, template, depth, own="X", strays=0.05):
    """Replace each operand with a random expression. There are no added parentheses, so that precedence matters."""

    def operand(match):
        sort = own if match[1] == "S" else match[1]
        sort = rng.choice("NNTDX") if sort == "X" or (sort != "D" and rng.random() < strays) else sort
        if depth == 0 or rng.random() < 0.3:
            return rng.choice(LEAVES[sort])
        return fill(rng, rng.choice(SHARED if rng.random() < 0.3 else RULES[sort]), depth - 1, sort, strays)

    return re.sub(r"\{([NTDXS])\}", operand, template)


def random_rows(rng, count):
    return [
        f"({k}, {', '.join('NULL' if rng.random() < 0.2 else rng.choice(each) for each in COLUMNS.values())})"
        for k in range(1, count + 1)
    ]


def comparable(rows):
    """Return sorted rows that ignore the type and the last digits of a number, and the form of a time."""

    def plain(value):
        if isinstance(value, int | float | Decimal):
            return float(f"{float(value):.12g}") + 0
        text = value if isinstance(value, str | bytes | None) else to_text(value)
        if not isinstance(text, str):
            return text
        if re.fullmatch(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+)?Z?", text):
            return datetime.fromisoformat(text.removesuffix("Z"))
        return re.sub(r"(\.\d{12})\d+", r"\1", text)

    return sorted((tuple(map(plain, row)) for row in rows), key=repr)


@pytest.fixture
def source(shell):
    with closing(sqlite3.connect(":memory:", autocommit=True)) as connection:
        yield connection
    with suppress(SqlError):  # A whole dump has committed.
        shell.rows("ROLLBACK")


def load_and_stay(shell, source):
    """Load a dump without its COMMIT, and return the names that the errors give."""
    _, printed = load(shell, sqlite_dump(source).removesuffix("COMMIT;"), keep_going=True)
    refused = re.findall(r"ERROR.*?(\w+) would change its meaning", printed)
    assert len(refused) == printed.count("ERROR"), printed
    return refused


def outcome(run, statement):
    try:
        return comparable(run(statement))
    except sqlite3.IntegrityError:
        return "violation"
    except SqlError as error:
        if error.state.startswith("23"):
            return "violation"
        raise


def seeds(count):
    return [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, count))]


@pytest.mark.parametrize("seed", seeds(30))
def test_random_views(shell, source, seed):
    rng = random.Random(seed)
    source.execute(f"CREATE TABLE t (k INTEGER PRIMARY KEY, {', '.join(COLUMNS)})")
    source.execute(f"INSERT INTO t VALUES {', '.join(random_rows(rng, 10))}")
    views = {}
    while len(views) < 40:
        query = fill(rng, rng.choice(QUERIES), rng.choice((1, 1, 2, 3)))
        with suppress(sqlite3.OperationalError):  # The JSON is malformed.
            views[f"v{len(views)}"] = query, comparable(source.execute(query))
    source.executescript("".join(f"CREATE VIEW {name} AS {query};" for name, (query, _) in views.items()))
    refused = load_and_stay(shell, source)
    assert len(refused) < len(views) / 2
    for name, (query, rows) in views.items():
        if name not in refused:
            assert comparable(shell.rows(f"SELECT * FROM {name}")) == rows, query


DEFINITIONS = [  # a further part of the table, and a further statement
    *((f"g {kind} AS ({{N}})", "") for kind in ("INT", "REAL", "DECIMAL(6, 1)", "BOOLEAN")),
    *((f"g {kind} AS ({{X}}) STORED", "") for kind in ("TEXT", "")),
    ("CHECK ({N})", ""),
    ("g", "CREATE UNIQUE INDEX {name}_i ON {name} (k % 2, {N} + i DESC, {X} = s) WHERE {N} OR b"),
]


@pytest.mark.parametrize("seed", seeds(15))
def test_random_tables(shell, source, seed):
    rng, tables = random.Random(seed), {}
    for number, (part, index) in enumerate(DEFINITIONS * 2):
        name, columns = f"t{number}", ", ".join(COLUMNS).replace("iso DATETIME", "iso TEXT")
        script = fill(
            rng, f"CREATE TABLE {name} (k INT, {columns}, {part}); {index.replace('{name}', name)}", 1, strays=0
        )
        source.executescript(script)
        tables[name] = script
    refused = load_and_stay(shell, source)
    assert len(refused) < len(tables) / 2
    names = ", ".join(each.split()[0] for each in COLUMNS)
    for name in [each for each in tables if each not in refused and f"{each}_i" not in refused]:
        inserts = [f"INSERT INTO {name} (k, {names}) VALUES {row}" for row in random_rows(rng, 6)]
        for statement in (*inserts, f"SELECT * FROM {name}"):
            assert outcome(shell.rows, statement) == outcome(source.execute, statement), (tables[name], statement)


FUNCTIONS = """
    sqrt(abs(r)); exp(i); ln(k); log(k); log(2, k); log2(k); log10(k); pow(r, 2); power(2, i); mod(r, 2); pi()
    radians(i); degrees(r); sin(s); cos(v); tan(n); asin(b); acos(b); atan(i); atan2(i, k); sinh(r); cosh(r); tanh(r)
    ceil(r); ceiling(n); trunc(r); floor(v); abs(v); i >> 1; char(65 + k, 233); octet_length(s); ltrim(s)
    ltrim(s, ' A'); hex(x'00ff'); hex(i); quote(x'00ff'); length(zeroblob(3)); length(randomblob(4)); CAST(s AS BLOB)
    json_quote(s); substr(s, 0, 2); substr(s, -2); substring(s, 2, -1); substr(s, -9, 8); instr(s, '')
    concat(s, NULL); r * 0 || ''; printf('%5d|%-5d|%+d|%05d|%%', i, i, i, i); printf('%.1f|%8.2f|%f|%.0f', r, r, n, n)
    format('%s', r); round(k * 0.535, 2); round(r / 2, 2); round(r); round(n, i); concat_ws(',', w || 'x', i)
    printf('%.2f', 2.675); s GLOB '?[^a-c]*'; s GLOB '*[]%]'; s LIKE 'a!%' ESCAPE '!'; s LIKE 'é%'; i ISNULL
    i NOT NULL; i IS DISTINCT FROM r
    strftime('%Y %m %d %e %H %I %M %S %f %p %F %T %R %j %w %u %U %W %V %G %s %%', at); time(iso); unixepoch(iso)
    date(at, '-1 year', '+1.5 days', 'weekday 1'); datetime(at, '+01:30', 'start of month'); datetime(i, 'unixepoch')
    date(julianday(d)); datetime(v, 'unixepoch'); json_extract(j, '$.b[#-1]'); j -> 'a'; json_type(j)
    json_array(r, NULL); total(i) OVER (); avg(s) OVER (); string_agg(s, '') OVER (ORDER BY k)
    json_group_object('k' || k, n) OVER (ORDER BY k); row_number() OVER (ORDER BY r, k)
    dense_rank() OVER (ORDER BY s DESC); ntile(3) OVER (ORDER BY k); percent_rank() OVER (ORDER BY i)
    cume_dist() OVER (PARTITION BY b ORDER BY n); lead(d) OVER (ORDER BY k); first_value(s) OVER (ORDER BY k)
    last_value(b) OVER (ORDER BY k); nth_value(r, 2) OVER (ORDER BY k); count(*) OVER (ORDER BY i RANGE 3 PRECEDING)
    (SELECT sum(DISTINCT n) / 2 FROM t); (SELECT count(DISTINCT v) FROM t); s COLLATE BINARY < 'a'
"""


def test_every_known_function(shell, source):
    source.execute(f"CREATE TABLE t (k INTEGER PRIMARY KEY, {', '.join(COLUMNS)})")
    source.execute(f"INSERT INTO t VALUES {', '.join(random_rows(random.Random(1), 20))}")
    calls = {f"c{number}": each for number, each in enumerate(re.split(r"[;\n]", FUNCTIONS.strip()))}
    source.execute(
        f"CREATE VIEW v AS SELECT k, {', '.join(f'{each} AS {name}' for name, each in calls.items())} FROM t"
    )
    assert not load_and_stay(shell, source)
    ours, theirs = comparable(shell.rows("SELECT * FROM v")), comparable(source.execute("SELECT * FROM v"))
    for position, call in enumerate(calls.values(), 1):
        assert [row[position] for row in ours] == [row[position] for row in theirs], call


@pytest.mark.parametrize("dump", [sqlite_dump, lambda source: "\n".join(source.iterdump())], ids=[".dump", "iterdump"])
def test_ordinary_schemas_load_with_their_meaning(shell, source, dump):
    source.executescript((FIXTURES / "sqlite_shop.sql").read_text(encoding="utf-8"))
    succeeded, printed = load(shell, dump(source).removesuffix("COMMIT;"))
    assert succeeded, printed
    insert = "INSERT INTO defaults (k) VALUES (2)"
    assert outcome(shell.rows, insert) == outcome(source.execute, insert)
    for (name,) in source.execute("SELECT name FROM sqlite_schema WHERE type = 'view'").fetchall():
        query = f"SELECT * FROM {name}"
        assert comparable(shell.rows(query)) == comparable(source.execute(query)), name
    assert shell.rows('SELECT "count(*)" FROM unnamed') == [(3,)]


def test_iterdump_is_recognized_and_leaves_foreign_keys_on(shell, source):
    source.executescript("""CREATE TABLE z (k INT PRIMARY KEY); CREATE TABLE a (k INT REFERENCES z, g INT AS (k * 0.5));
        INSERT INTO z VALUES (1); INSERT INTO a VALUES (1);""")
    succeeded, printed = load(shell, "\n".join(source.iterdump()))
    assert succeeded and "iterdump" in printed
    assert shell.rows("SELECT g FROM a") == [(0.5,)]
    assert outcome(shell.rows, "INSERT INTO a VALUES (2)") == "violation"
    shell.rows("DROP TABLE a")


@pytest.mark.parametrize(
    "row",
    [
        "INSERT INTO t VALUES(1)",
        *(f'{gap}INSERT INTO "t" VALUES{row}' for gap, row in (("", " (1)"), ("\n", "(1)"), ("", "(0 + 1)"))),
    ],
)
def test_other_transactions_keep_argosys_meaning(shell, row):
    assert load(shell, f"BEGIN TRANSACTION;\nCREATE TABLE t (k INT, g INT AS (k * 0.5));\n{row};\nCOMMIT;") == (
        True,
        "",
    )
    assert shell.rows("SELECT g FROM t") == [(1,)]


@pytest.mark.parametrize(
    ("rest", "message"),
    [
        ("); INSERT INTO t VALUES (1.7, NULL)", "t.n would round the value 1.7"),
        (", g AS (at || '')); INSERT INTO t VALUES (2, '2024-01-31T10:00:00')", "t would change its meaning"),
        ("); INSERT INTO t VALUES (2, '2024-01-31T10:00'); CREATE VIEW v AS SELECT at || '' FROM t", "v would change"),
        (", CHECK (at < '2024-01-31T12'))", "t would change its meaning"),
        ("); CREATE VIEW v AS SELECT at, max(n) FROM t", "The definition of v was not loaded"),
        (', "true" INT); CREATE VIEW v AS SELECT true FROM t', "v would change its meaning"),
        (", s TEXT COLLATE NOCASE)", "t would change its meaning"),
        ("); CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END", "x would change its meaning"),
    ],
)
def test_refusal_names_the_definition(shell, source, rest, message):
    table, _, others = f"CREATE TABLE t (n INT, at DATETIME{rest}".partition(";")
    source.executescript(f"{table}; INSERT INTO t (n, at) VALUES (1, '2024-01-31 10:00:00'); {others}")
    succeeded, printed = load(shell, sqlite_dump(source))
    assert not succeeded and message in printed


@pytest.mark.parametrize(
    ("kind", "values", "kept", "refused"),
    [
        (
            "DATETIME",
            "'2024-01-31T08:00:00', '2024-01-31 09:00:00'",
            "count(a) FROM t",
            "k FROM t ORDER BY a LIMIT 1; a FROM t ORDER BY a; a FROM t ORDER BY 1; a FROM t GROUP BY 1; max(a) FROM t;"
            "DISTINCT a FROM t; count(DISTINCT a) FROM t; a FROM t UNION SELECT a FROM t",
        ),
        (
            "DATETIME",
            "'2024-01-31 08:00:00.000000', '2024-01-31 09:00:00'",
            "max(a) FROM t WHERE a > '2024-01-31' AND a < datetime('now') AND a >= datetime(a)",
            "a = '2024-01-31 08:00:00' FROM t",
        ),
        ("DATETIME", "'2024-01-31 08:00:00+00:00'", "max(a) > '2024-01-31' FROM t", "a <= datetime(a) FROM t"),
        ("DATETIME", "'2024-01-31', NULL, '2024-01-31 10:00:00'", "a > '2024-01-31 05' FROM t", ""),
        ("TIME", "'10:00:00', '10:00:00.500000'", "a || '!' FROM t", ""),
        ("NUMERIC(20)", "9007199254740993", "a = 9007199254740992 FROM t", "a % 2 FROM t"),
        ("BIGINT", "9007199254740993", "a % 2, coalesce(a, 0) % 2, coalesce(a, 0.5) || '' FROM t LIMIT -1", ""),
        ("BLOB", "'text'", "count(a) FROM t WHERE a IS NOT NULL", "a = x'74657874' FROM t; length(a) FROM t"),
        ("JSON", "5, '[1]'", "count(a) FROM t", "a = '5' FROM t"),
        ("STRING", "'+x'", "a || '!', a < 'b' FROM t", "a < '10' FROM t; a > 5 FROM t"),
        ("TEXT", "'2024-01-31 9:00', '2024-01-31 10:00+02'", "date(a) FROM t", "a IN ('a' COLLATE NOCASE, 'b') FROM t"),
    ],
)
def test_rows_decide_which_views_keep_their_meaning(shell, source, kind, values, kept, refused):
    """The third value is written after the load."""
    inserts = [f"INSERT INTO t (a) VALUES ({each});" for each in values.split(", ")]
    views = {f"v{number}": each for number, each in enumerate(filter(None, refused.split(";")))}
    source.executescript(f"CREATE TABLE t (k INTEGER PRIMARY KEY DEFAULT 7, a {kind}); {''.join(inserts[:2])}")
    source.executescript(
        "".join(f"CREATE VIEW {name} AS SELECT {each};" for name, each in {**views, "v": kept}.items())
    )
    assert load_and_stay(shell, source) == list(views)
    for statement in (*inserts[2:], "SELECT *, (SELECT max(k) FROM t) FROM v"):
        assert outcome(shell.rows, statement) == outcome(source.execute, statement)


@pytest.mark.parametrize(
    "start",
    [
        "/* WARNING */\nPRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;",
        'BEGIN TRANSACTION;\nCREATE TABLE t (k);\nANALYZE "sqlite_master";',
    ],
)
def test_other_starts_of_dumps_are_recognized(shell, source, start):
    assert load(shell, f"{start}\nCREATE VIEW v AS SELECT 'A' LIKE 'a' AND 'A1' REGEXP '^A\\d';")[0]
    assert shell.rows("SELECT * FROM v") == [(True,)]
