"""Generated writes have the same rows, counts and errors whether they are combined or run one by one."""

from itertools import count
from random import Random

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.environment import Sources
from argosy.sql.postgres.direct import DirectSession
from argosy.sql.session import combining, planned, templates
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR

FUNCTIONS = (
    "CREATE TABLE log (total BIGINT)",
    "CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM log'",
    "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS "
    "$$ BEGIN INSERT INTO log SELECT sum(n) FROM t; RETURN coalesce(NEW, OLD); END $$",
)
# Each is the definition of the column `x`, and further statements.
VARIANTS = {
    "plain": ("TEXT",),
    "row-key": ("TEXT",),
    "unique": ("TEXT", "CREATE UNIQUE INDEX ON t (n)"),
    "tree": ("TEXT", "ALTER TABLE t ADD FOREIGN KEY (n) REFERENCES t"),
    "parent": ("TEXT", "CREATE TABLE child (k INTEGER REFERENCES t ON DELETE CASCADE)", "INSERT INTO child VALUES (1)"),
    "serial": ("SERIAL",),
    "sequence": ("BIGINT DEFAULT 10 * nextval('s')",),
    "position": ("BIGINT DEFAULT currval('s') + nextval('s')",),
    "now": ("TIMESTAMPTZ DEFAULT now()",),
    "statement-time": ("TIMESTAMPTZ DEFAULT statement_timestamp()",),
    "clock": ("TIMESTAMPTZ DEFAULT clock_timestamp()",),
    "random": ("UUID DEFAULT gen_random_uuid()",),
    "zone": ("INTEGER DEFAULT extract(hour FROM now()::timestamp)", "SET LOCAL TIME ZONE 'Asia/Tokyo'"),
    "setting": ("TEXT DEFAULT set_config('app.x', current_setting('app.x') || 'a', true)",),
    "function": ("BIGINT DEFAULT total()",),
    **{
        f"{moment}-{level}".lower(): (
            "TEXT",
            f"CREATE TRIGGER note {moment} INSERT OR UPDATE OR DELETE ON t FOR EACH {level} EXECUTE FUNCTION note()",
        )
        for moment in ("BEFORE", "AFTER")
        for level in ("ROW", "STATEMENT")
    },
}
WRITES = (
    "INSERT INTO t (k, n) VALUES ($1, $2)",
    "INSERT INTO t (k, n) VALUES ($1, $2) ON CONFLICT DO NOTHING",
    "INSERT INTO t (k, n) VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET n = t.n + excluded.n, x = excluded.x",
    "UPDATE t SET n = n + $2 WHERE k = $1",
    "UPDATE t SET n = $2, x = DEFAULT WHERE k = $1",
    "DELETE FROM t WHERE k = $1 AND n <= $2",
)
REPLACE = "INSERT OR REPLACE INTO t (k, n) VALUES ($1, $2)"
ROW_KEY_WRITES = (
    "INSERT INTO t (n) VALUES ($1 * $2 + last_insert_rowid())",
    "INSERT INTO t (k, n) VALUES (nullif(nullif($1, 4), 7), $2)",
)


@pytest.fixture
def decisions(monkeypatch):
    found = []

    def recording(*arguments, **options):
        found.append((yield from combining.may_combine(*arguments, **options)))
        return found[-1]

    for module in planned, templates:
        monkeypatch.setattr(module, "may_combine", recording)
    return found


def outcome(pg, run, dialect, variant, text, rows, is_combined):
    """Return the count or the error, and all rows. Times and random values count only as equal or different."""
    ticks, noise = count(1_700_000_000), Random(0)
    pg.engine.sources = Sources(lambda: next(ticks) + 0.0, noise.randbytes)
    postgres = DirectSession(pg.engine, "argosy", RELEASED_BEHAVIOR)
    session = postgres if dialect == "postgres" else postgres.transactions

    def define(statement):
        result = run.wait(postgres.execute(statement))
        return result.complete_rows()

    column, *others = VARIANTS[variant]
    setup = "CREATE SEQUENCE s", "SELECT nextval('s'), set_config('app.x', '', true)"
    table = f"CREATE TABLE t (k BIGINT PRIMARY KEY, n BIGINT CHECK (n <> 7), x {column})"
    for each in ("BEGIN", *FUNCTIONS, *setup):
        define(each)
    if variant == "row-key":  # Only Argosy's dialect generates the values of an INTEGER PRIMARY KEY.
        run.wait(postgres.transactions.execute(table.replace("k BIGINT", "k INTEGER")))
    else:
        define(table)
    for each in ("INSERT INTO t (k, n) VALUES (1, 1), (2, 2)", *others):
        define(each)
    if dialect == "argosy":
        text, rows = text.replace("$", ":p"), [{"p1": key, "p2": value} for key, value in rows]
    try:
        if is_combined:
            written = run.wait(session.execute_many(text, rows))
        else:
            written = sum(run.wait(session.execute(text, each)).count for each in rows)
        is_opaque = column.startswith(("TIMESTAMPTZ", "UUID"))
        tables = ["log", *(["child"] if variant == "parent" else [])]
        shown = "count(*) OVER (PARTITION BY x)" if is_opaque else "x"
        return written, define(f"SELECT k, n, {shown} FROM t ORDER BY k"), [define(f"TABLE {each}") for each in tables]
    except SqlError as error:
        assert error.state.startswith("23"), error
        return error.state
    finally:
        define("ROLLBACK")


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 5))])
@pytest.mark.parametrize("variant", VARIANTS)
@pytest.mark.parametrize("dialect", ["argosy", "postgres"])
def test_executemany_equals_single_statements(pg, run, monkeypatch, decisions, dialect, variant, seed):
    monkeypatch.setattr(pg.engine, "sources", pg.engine.sources)
    rng = Random(f"{variant} {seed}")
    own = ROW_KEY_WRITES if variant == "row-key" else () if "TRIGGER" in VARIANTS[variant][-1] else (REPLACE,)
    for text in WRITES + own if dialect == "argosy" else WRITES[:1]:
        keys = range(3, 9) if text.endswith(")") and "REPLACE" not in text else [1, 1, 2, 2, 3, 4, 4]
        rows = [(key, rng.randint(1, 6)) for key in rng.sample(keys, 5)]
        arguments = pg, run, dialect, variant, text, rows
        assert outcome(*arguments, is_combined=True) == outcome(*arguments, is_combined=False), (text, rows)
    assert any(decisions) or variant not in ("plain", "now", "random", "clock", "zone")
