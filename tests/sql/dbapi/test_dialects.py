"""Created databases and PostgreSQL's dialect, in the driver and in the shell."""

import asyncio
import gc
import weakref
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from math import inf
from uuid import UUID

import pytest
from click.testing import CliRunner

import argosy
from argosy import dbapi
from argosy.cli import main
from tests.argosy.runtime.remote_support import address_of


@pytest.fixture(scope="module")
def db(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("dialects"), listen="127.0.0.1:0") as opened:
        with closing(dbapi.connect(opened, dialect="postgres", autocommit=True)) as default:
            default.execute("CREATE DATABASE shop")
            default.execute("CREATE ROLE clerk")
        with closing(dbapi.connect(opened, dialect="postgres", database="shop")) as shop, shop:
            shop.execute("CREATE TABLE t (n int PRIMARY KEY)")
            shop.execute("CREATE FUNCTION doubled(n int) RETURNS int LANGUAGE sql AS 'SELECT 2 * n'")
        yield opened


@pytest.fixture
def pg(db):
    with closing(dbapi.connect(db, dialect="postgres", database="shop")) as connection:
        with connection:
            connection.execute("DELETE FROM t")
        yield connection


def test_values_keep_their_types(pg):
    moment = datetime(2020, 1, 2, 3, 4, 5, 6, UTC)
    times = moment, moment.replace(tzinfo=None), date(2020, 1, 2), time(1, 2), timedelta(1, 2)
    for value in (None, True, 1, 1 << 40, 1 << 70, -inf, 0.1 + 0.2, Decimal("1.50"), "é'", b"\0", UUID(int=1), *times):
        assert pg.execute("SELECT $1", [value]).fetchall() == [(value,)]
    array = [['a"\\', None], ["NULL", ""]]
    row = pg.execute("SELECT $1::text[], doubled($2), ROW(1, 'a'), 't'::regclass, '{}'::jsonb", (array, 2)).fetchone()
    assert row == (array, 4, "(1,a)", "t", "{}")
    row = pg.execute("SELECT 0.1::float4, 'infinity'::date, ARRAY[ROW(1, 2)], ARRAY['t'::regclass], NULL").fetchone()
    assert row == (0.1, "infinity", ["(1,2)"], ["t"], None)


def test_executemany_rejects_invalid_text_only_if_there_is_a_row(pg):
    pg.autocommit = True
    assert pg.executemany("INSERT INTO t () VALUES ()", []).rowcount == 0
    with pytest.raises(dbapi.ProgrammingError, match="42601"):
        pg.executemany("INSERT INTO t () VALUES ()", [()])


def test_executemany_with_invalid_text_and_no_rows_does_not_keep_the_connection(db):
    gc.disable()
    try:
        connection = dbapi.connect(db, dialect="postgres", autocommit=True)
        connection.executemany("INSERT INTO t () VALUES ()", [])
        reference = weakref.ref(connection)
        del connection
        assert reference() is None
    finally:
        gc.enable()


@pytest.mark.parametrize(("dialect", "placeholder"), [("argosy", "?"), ("postgres", "$1")])
def test_executemany_raises_an_immutable_exception_of_its_rows(db, dialect, placeholder):
    @dataclass(frozen=True)
    class BadRow(Exception):
        line: int

    def rows():
        yield (1,)
        raise BadRow(2)

    async def insert_async():
        async with dbapi.connect_async(":memory:", dialect=dialect) as connection:
            with pytest.raises(BadRow):
                await connection.executemany(text, rows())

    text = f"INSERT INTO t VALUES ({placeholder})"
    with closing(dbapi.connect(db, dialect=dialect)) as connection, pytest.raises(BadRow):
        connection.executemany(text, rows())
    asyncio.run(insert_async())


def test_executemany_writes_nothing_if_a_row_has_too_many_parameters(pg):
    with pytest.raises(dbapi.ProgrammingError, match=r"expected 1, got 2.*a value for each of \$1"):
        pg.executemany("INSERT INTO t VALUES ($1)", [(1,), (2, 3)])
    assert pg.execute("SELECT n FROM t").fetchall() == []


def test_roles_of_other_sessions_are_listed(pg):
    assert ("clerk",) in pg.execute("SELECT rolname FROM pg_roles").fetchall()


def test_transactions_follow_postgres(db, pg):
    assert pg.executemany("INSERT INTO t VALUES ($1)", [(1,), (2,)]).rowcount == 2
    db.queue("jobs").put("job", tx=pg)
    pg.commit()
    pg.execute("INSERT INTO t VALUES (3)")
    with pytest.raises(dbapi.IntegrityError, match=r"Key \(n\)=\(1\) already exists"):
        pg.execute("INSERT INTO t VALUES (1)")
    with pytest.raises(dbapi.InternalError, match="25P02"):
        pg.commit()
    for name, end in (("lost", pg.rollback), ("kept", pg.commit), ("lost", pg.rollback)):
        pg.execute(f"SET application_name = {name}")
        pg.execute("DECLARE c CURSOR FOR SELECT n FROM t ORDER BY n")
        assert pg.execute("FETCH 1 FROM c").fetchall() == [(1,)]
        end()
    pg.autocommit = True
    with pytest.raises(dbapi.IntegrityError):
        pg.executemany("INSERT INTO t VALUES ($1)", [(4,), (1,)])
    assert pg.execute("SELECT count(*), current_setting('application_name') FROM t").fetchone() == (2, "kept")
    assert len(pg.execute("SELECT generate_series(1, 5000)").fetchall()) == 5_000
    assert db.queues() == {"jobs": 1}


@pytest.mark.parametrize(
    ("statement", "state"),
    [
        ("LISTEN a", "0A000"),
        ("COPY t FROM STDIN", "0A000"),
        ("SELECT $1", "22023"),
        ("SELECT 1; SELECT 2", "42601"),
        ("DO $$BEGIN RAISE SQLSTATE 'ZZ123'; END$$", "ZZ123"),
    ],
)
def test_errors(pg, statement, state):
    with pytest.raises(dbapi.DatabaseError, match=state):
        pg.execute(statement)


def test_async_connection_releases_what_it_holds(db, pg):
    async def use():
        with pytest.raises(dbapi.OperationalError, match="3D000"):
            await dbapi.connect_async(address_of(db), database="mistyped")
        async with dbapi.connect_async(address_of(db), dialect="postgres", database="shop") as other:
            await other.execute("SELECT pg_advisory_lock(1)")
            await other.execute("CREATE TEMP TABLE scratch AS SELECT 7 AS n")
            await other.execute("INSERT INTO t SELECT n FROM scratch")

    asyncio.run(use())
    assert pg.execute("SELECT n, pg_try_advisory_lock(1) FROM t").fetchall() == [(7, True)]


def test_messages_of_argosys_dialect(db):
    with closing(dbapi.connect(db, database="shop", autocommit=True)) as connection:
        assert connection.execute("SELECT version()").fetchone() == (f"Argosy {argosy.__version__}",)
        for statement, message in {
            "SELECT doubled(n) FROM t": "is a stored function",
            "SELCT 1": "42601 .* did you mean SELECT",
            "SELECT n[1] FROM t": "a subscript is not supported",
            "SELECT 1 / 0": "^22012 division by zero;",
        }.items():
            with pytest.raises(dbapi.DatabaseError, match=message):
                connection.execute(statement).fetchall()
    with pytest.raises(argosy.BadInput, match=r"does not exist$"), db.watch_table("t"):
        pass


def test_shell(db, pg):
    def sql(script, *options):
        return CliRunner().invoke(main, ["sql", "--connect", address_of(db), *options], input=script).output

    script = """BEGIN;
COPY t FROM STDIN;
4
\\.
DO $$BEGIN RAISE NOTICE 'hello'; END$$;
SELECT ARRAY[doubled(n)], current_database() FROM t;
COMMIT;
.tables
"""
    assert sql(script, "-d", "shop", "--dialect", "postgres") == "NOTICE: hello\n{8}\tshop\nt\n"
    assert sql("SELECT typeof(n) FROM t", "-d", "shop") == "integer\n"
    assert sql("\\l") == sql("\\l", "-d", "shop") == f"{address_of(db)}\t\npostgres\t\nshop\tt\n"
    assert 'database "mistyped" does not exist' in sql("", "-d", "mistyped")


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT pg_sleep(600)",
        "SELECT count(*) FROM generate_series(1, 1e12::bigint)",
        "DO 'BEGIN LOOP END LOOP; END'",
        "SELECT pg_advisory_lock(2)",
        "LOCK t",
    ],
)
def test_statement_timeout(db, pg, statement):
    with closing(dbapi.connect(db, dialect="postgres", database="shop")) as holder:
        holder.execute("LOCK t")
        holder.execute("SELECT pg_advisory_lock(2)")
        pg.execute("SET LOCAL statement_timeout = 50")
        with pytest.raises(dbapi.OperationalError, match=r"57014 .* statement timeout"):
            pg.execute(statement)
    pg.rollback()
    pg.execute("SET statement_timeout = '10min'")
    pg.execute("INSERT INTO t VALUES (1)")
    pg.commit()
    assert pg.execute("TABLE t").fetchall() == [(1,)]


def test_copy_in_the_shell_follows_the_session(db, pg, tmp_path):
    script = rf"""CREATE TEMP TABLE t (n int PRIMARY KEY);
\copy (SELECT doubled(n) FROM generate_series(1, 3000) AS n) TO '{tmp_path}/rows' CSV HEADER
\copy t FROM '{tmp_path}/rows' (FORMAT csv, HEADER)
COPY t FROM STDIN;
1
one
\.
COPY (SELECT ARRAY[count(*)] FROM t) TO STDOUT;
"""
    options = ["--connect", address_of(db), "-d", "shop", "--dialect", "postgres", "--keep-going"]
    result = CliRunner().invoke(main, ["sql", *options], input=script)
    assert result.stdout == "{3000}\n"
    assert "line 2, column n" in result.stderr
    assert pg.execute("TABLE t").fetchall() == []
