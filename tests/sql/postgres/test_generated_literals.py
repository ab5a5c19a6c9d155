"""Generated statements of both dialects give the same answers and errors with a template as without one."""

from random import Random

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.templates import Templates
from argosy.sql.postgres.direct import DirectSession
from argosy.sql.session.templates import SharedPlan
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR

pytestmark = pytest.mark.extended

INTEGERS = ["0", "1", "2", "-1", "-0", "- 2", "-(1)", "007", "32768", "2147483648", "-2147483648", "9" * 19]
DECIMALS = ["1.0", "1.5", "0.1", "-0.0", "1.005", "1e2", "-1.5e-1", "1e999", "0.10000000000000000555"]
NUMBERS = [*INTEGERS, *DECIMALS, "'1'", "' 2 '", "'1.5'", "'x'", "'1e999'", "'1'::integer", "1::text"]
TEXTS = ["''", "'a'", "'a  '", "'it''s'", "'abcde'", "'é'", "'--'", "'a'\n'b'", "N'a'", "1", "'1'::varchar(2)"]
TIMES = ["'2020-01-02'", "'2020-01-02 03:04'", "'2020-01-02 00:00+09'", "'2020/1/3'", "''", "'x'", "'1 day'", "1"]
# Each column's type, two stored values, and the literals that it meets most often.
COLUMNS = {
    "k": ("INTEGER PRIMARY KEY", "1", "2", NUMBERS),
    "small": ("SMALLINT NOT NULL DEFAULT 5", "0", "32767", NUMBERS),
    "price": ("NUMERIC(5, 2) CHECK (price <> 2)", "1.5", "0.1", NUMBERS),
    "wide": ("NUMERIC", "1.005", "100", NUMBERS),
    "single": ("REAL", "0.1", "1", NUMBERS),
    "dbl": ("DOUBLE PRECISION", "0.1", "-0.15", NUMBERS),
    "flag": ("BOOLEAN", "TRUE", "FALSE", ["0", "1", "2", "-1", "'t'", "'no'", "'x'", "TRUE", "1.0"]),
    "word": ("VARCHAR(4) UNIQUE", "'a'", "'it''s'", TEXTS),
    "padded": ("CHAR(3)", "'a'", "''", TEXTS),
    "bytes": ("BYTEA", "'a'", "'\\x00ff'", ["'a'", "'\\x00ff'", "'\\xf'", "x'61'", "''"]),
    "day": ("DATE", "'2020-01-02'", "'2020-01-03'", TIMES),
    "stamp": ("TIMESTAMP(0)", "'2020-01-02'", "'2020-01-02 03:04'", TIMES),
    "zoned": ("TIMESTAMPTZ", "'2020-01-02 00:00+09'", "'2020-01-02 03:04'", TIMES),
    "span": ("INTERVAL", "'1 day'", "'30 s'", ["'1 day'", "'24:00'", "'30'", "'x'", "30"]),
    "days": ("INTERVAL DAY", "'1 day'", "'30 days'", ["'1 day'", "'30'", "'x'"]),
    "doc": ("JSONB", "'1'", "'{\"a\": 1}'", ["'1'", "'{\"a\":1}'", "'{'", "1", "1.50"]),
    "items": ("INTEGER[]", "'{1}'", "'{}'", ["'{1}'", "'{}'", "'{x}'", "'1'"]),
    "address": ("INET", "'::1'", "'10.0.0.1'", ["'0::1'", "'10.0.0.1/32'", "'9.0.0.0'", "'x'"]),
    "mood": ("mood", "'sad'", "'glad'", ["'sad'", "'glad'", "'x'", "1"]),
}
ALL_LITERALS = [*dict.fromkeys(each for *_, literals in COLUMNS.values() for each in literals), "NULL"]
# `{a}` and `{b}` are columns, and each `<a>` is a new literal for the column `{a}`.
FORMS = (
    "SELECT k, {a} FROM t WHERE {a} {op} <a> ORDER BY k",
    "SELECT {a}, 1, 'x', 1 / small FROM t WHERE k = <k>",
    "SELECT k, <a> FROM t WHERE {a}{op}<a> OR NOT {b} {op} <b> ORDER BY 1",
    "SELECT k, small FROM t WHERE {a} IN (<a>, <a>) ORDER BY <k>, k LIMIT <k>",
    "SELECT count(*) FROM t WHERE {a} BETWEEN <a> AND <a> -- it's 1",
    "SELECT k FROM t WHERE 1 = 0 AND {a} {op} <a>",
    "SELECT k FROM t WHERE k = 9 AND {a} {op} <a>",
    "SELECT v.k FROM v JOIN t ON t.k = v.k WHERE v.{a} {op} <a> AND v.half < <k> ORDER BY 1",
    "SELECT k FROM partial WHERE k > <k> AND n = <k> ORDER BY k",
    "UPDATE t SET {a} = <a> WHERE k = <k>",
    "UPDATE t SET {a} = {a} - <a>, {b} = <b> WHERE k = 1 RETURNING {a}, <b>",
    "UPDATE t SET {a} = {a} -<a> WHERE k = 2",
    "DELETE FROM t WHERE {a} {op} <a> AND nothing = 1",
    "DELETE FROM t WHERE {a} {op} <a>",
    "INSERT INTO t (k, {a}, {b}) VALUES (3, <a>, <b>)",
    "INSERT INTO t ({a}, k) VALUES (<a>, 3), (<a>, <k>);",
    "INSERT INTO t (k, {a}) VALUES (<k>, <a>) ON CONFLICT (k) DO UPDATE SET {a} = excluded.{a} RETURNING {a}",
)


def statements(seed, count):
    """Yield groups of statements that differ only in their literals."""
    rng = Random(seed)
    for number in range(count):
        names = dict(zip("ab", rng.sample(list(COLUMNS)[1:], 2), strict=True), k="k")
        form = FORMS[number % len(FORMS)].format(op=rng.choice(["=", "=", "<", ">=", "<>", "!="]), **names)
        for _ in range(5):
            text = " " * rng.randrange(2) + form
            for mark, name in names.items():
                stored, usual = COLUMNS[name][1:3], COLUMNS[name][3]
                while f"<{mark}>" in text:
                    literals = rng.choices([stored, usual, ALL_LITERALS], [20 if mark == "k" else 4, 6, 1])[0]
                    text = text.replace(f"<{mark}>", rng.choice(literals), 1)
            yield text


def create_tables(pg):
    pg("DROP TYPE IF EXISTS mood; CREATE TYPE mood AS ENUM ('sad', 'glad'); SET TIME ZONE 'Asia/Tokyo'")
    pg(f"CREATE TABLE t ({', '.join(f'{name} {each[0]}' for name, each in COLUMNS.items())})")
    for position in (1, 2):
        pg(f"INSERT INTO t VALUES ({', '.join(each[position] for each in COLUMNS.values())})")
    for name in ("small", "price", "dbl", "flag", "padded", "day", "zoned", "mood"):
        pg(f"CREATE INDEX ON t ({name})")
    pg("CREATE VIEW v AS SELECT *, 0.5 AS half FROM t")
    pg("CREATE TABLE partial (k int PRIMARY KEY, n int); CREATE INDEX ON partial (n) WHERE k > 1")
    pg("INSERT INTO partial VALUES (1, 1), (2, 1)")


@pytest.fixture(params=["argosy", "query", "parse"])
def client(request, pg, run):
    """Return a function that executes a statement, and one that makes the first use of its template."""
    create_tables(pg)

    def use_first(text):
        if request.param == "argosy":
            run.engine.templates.lift(f"{text} ")
        else:
            pg.engine.postgres_templates.lift(text.strip(" ;"))

    if request.param == "query":
        return pg.answer, use_first
    session = run.session if request.param == "argosy" else DirectSession(pg.engine, "argosy", RELEASED_BEHAVIOR)

    def execute(text):
        result, rows = run.wait(session.execute(text)), []
        while not result.exhausted:
            rows += run.wait(result.next()) or []
        return result.columns, [each.type for each in result.column_types], result.count, result.last_row_id, rows

    return execute, use_first


def outcome(execute, text):
    is_write = not text.lstrip().startswith("SELECT")
    if is_write:
        execute("BEGIN")
    try:
        return repr((execute(text), is_write and execute("SELECT * FROM t ORDER BY k")))
    except SqlError as error:
        return str(error), error.offset, error.fields
    finally:
        if is_write:
            execute("ROLLBACK")


@pytest.mark.sampled(every=3)
def test_a_template_gives_the_answers_and_errors_of_the_text(client, monkeypatch, request):
    (execute, use_first), shared = client, set()
    bind = SharedPlan.bind

    def noting_bind(plan, literals):
        if bound := bind(plan, literals):
            shared.add(text)
        return bound

    monkeypatch.setattr(SharedPlan, "bind", noting_bind)
    count = request.config.getoption("--examples") or 3 * len(FORMS)
    texts = dict.fromkeys(statements(f"{request.node.name}{count}", count))
    for text in texts:
        use_first(text)
        answer = outcome(execute, text)
        with monkeypatch.context() as patch:
            patch.setattr(Templates, "lift", lambda *_: None)
            patch.setattr("argosy.sql.postgres.session.lift_parsed", lambda _: None)
            assert answer == outcome(execute, text), text
    assert len(shared) > len(texts) // 4
