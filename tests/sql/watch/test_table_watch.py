"""Watches on tables."""

from contextlib import closing

import anyio
import pytest

import argosy
import argosy.testing
from argosy import dbapi
from argosy.api.coordination.table_watch import AsyncTableWatch, TableWatch
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.databases import resolve_database
from argosy.sql.storage.login_settings import LoginSettings
from argosy.sql.watch.stream import TableStream
from tests.argosy.event_loops import on_each_loop
from tests.simulator.workloads.sql.connections import Gateways, query
from tests.sql.support.postgres_client import simple_query


@pytest.fixture
def db():
    with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        yield cluster.database


@pytest.fixture
def sql(db):
    """Return a function that runs a script, and returns the rows of its last statement."""
    with closing(dbapi.connect(db, autocommit=True)) as connection:

        def run(script):
            *_, cursor = map(connection.execute, script.split(";"))
            return cursor.description and cursor.fetchall()

        run("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER); INSERT INTO t VALUES (1, 10), (2, 20)")
        yield run


def values(row):
    return row and tuple(row.values())


def drain(watch):
    """Return the nonempty batches up to now, each as a list of (old values, new values)."""
    now, batches = watch.sync(), []
    while watch.timestamp < now:
        batches.append([(values(each.old), values(each.new)) for each in next(watch).changes])
    return [each for each in batches if each]


def test_transactions_arrive_whole_with_their_net_changes_and_can_be_resumed(db, sql):
    with db.watch_table("T", snapshot=True) as watch:
        sql("BEGIN; UPDATE t SET v = 11 WHERE id = 1; UPDATE t SET id = 3 WHERE id = 2; INSERT INTO t VALUES (4, 0)")
        sql("DELETE FROM t WHERE id = 4; COMMIT; CREATE INDEX by_v ON t (v); UPDATE t SET v = v")
        sql("BEGIN; SELECT * FROM t FOR UPDATE; COMMIT; BEGIN; DELETE FROM t; ROLLBACK; DELETE FROM t WHERE id = 1")
        assert watch.timestamp == 0
        assert next(watch).changes == tuple(("insert", None, {"id": n, "v": 10 * n}, b"") for n in (1, 2))
        cursor, batch = watch.timestamp, next(watch)
        assert [each.type for each in batch.changes] == ["update", "delete", "insert"]
        assert len({each.transaction for each in batch.changes} - {b""}) == 1
        assert drain(watch) == [[((1, 11), None)]]
        assert watch.next_batch(5.0) is None
    first = [((1, 10), (1, 11)), ((2, 20), None), (None, (3, 20))]
    assert drain(db.watch_table("public.t", after=cursor)) == [first, [((1, 11), None)]]
    assert drain(db.watch_table("t", after=batch.timestamp, snapshot=True))[0] == [(None, (1, 11)), (None, (3, 20))]
    assert drain(db.watch_table("t", after=0))[0] == [(None, (1, 10)), (None, (2, 20))]


@pytest.mark.parametrize("step_changes", [4, 4_096])
def test_buckets_and_their_changes_are_invisible(db, sql, monkeypatch, step_changes):
    monkeypatch.setattr("argosy.sql.watch.stream.STEP_CHANGES", step_changes)
    live = db.watch_table("t")
    inserts = [(None, (n, 10 * n)) for n in range(1, 21)]
    sql("ALTER TABLE t SET (bucket_count = 4); INSERT INTO t SELECT n, 10 * n FROM generate_series(3, 20) AS s (n)")
    assert drain(db.watch_table("t", snapshot=True)) == [inserts]
    sql("ALTER TABLE t SET (bucket_count = 7); DELETE FROM t WHERE id = 9; ALTER TABLE t RESET (bucket_count)")
    assert drain(live) == [inserts[2:], [((9, 90), None)]]


DELETES = [((1, 10), None), ((2, 20), None)]
SCHEMA_CHANGES = {
    "TRUNCATE t": DELETES,
    "INSERT INTO t VALUES (7, 7); TRUNCATE t; INSERT INTO t VALUES (2, 21)": [((1, 10), None), ((2, 20), (2, 21))],
    "ALTER TABLE t ADD w TEXT DEFAULT 'x'": [((1, 10), (1, 10, "x")), ((2, 20), (2, 20, "x"))],
    "UPDATE t SET v = 0 WHERE id = 1; ALTER TABLE t ADD w TEXT": [((1, 10), (1, 0, None))],
    "ALTER TABLE t DROP v; UPDATE t SET id = id; INSERT INTO t VALUES (3)": [(None, (3,))],
    "ALTER TABLE t ALTER v TYPE INTEGER USING min(v, 15)": [((2, 20), (2, 15))],
    "ALTER TABLE t ALTER v TYPE REAL": [((1, 10), (1, 10.0)), ((2, 20), (2, 20.0))],
    "ALTER TABLE t DROP PRIMARY KEY": [*DELETES, (None, (1, 10)), (None, (2, 20))],
    "ALTER TABLE t RENAME TO u; CREATE TABLE t (a TEXT); DELETE FROM u WHERE id = 1": [((1, 10), None)],
}


@pytest.mark.parametrize("script", SCHEMA_CHANGES)
def test_a_watch_continues_through_a_schema_change(db, sql, script):
    live = db.watch_table("t")
    start, name = live.timestamp, "u" if "RENAME" in script else "t"
    assert drain(live) == []
    sql(f"BEGIN; {script}; COMMIT")
    (row,) = sql(f"INSERT INTO {name} (id) VALUES (9) RETURNING *")
    assert drain(live) == drain(db.watch_table(name, after=start)) == [SCHEMA_CHANGES[script], [(None, row)]]


@pytest.mark.parametrize(
    "actions",
    [
        "DROP v, ADD v TEXT",
        "DROP v, ADD w INTEGER",
        "DROP v, ADD v INTEGER, ADD n SERIAL",
        "ADD w INTEGER, ALTER w TYPE TEXT, DROP v; RENAME w TO v",
        "RENAME v TO w",
        "RENAME v TO w; ADD v INTEGER",
        "RENAME v TO w; ADD x INTEGER",
        "RENAME v TO w; RENAME id TO v; RENAME w TO id",
        "DROP v; RENAME id TO v",
    ],
)
def test_a_copy_can_follow_columns_that_trade_their_names(db, sql, actions):
    with db.watch_table("t", snapshot=True) as watch:
        first = next(watch)
        sql(f"BEGIN; ALTER TABLE t {actions.replace(';', '; ALTER TABLE t')}; COMMIT")
        watch.sync()
        batch = next(watch)
    is_renaming = len(first.columns) == len(batch.columns) and all(
        old == new or new not in first.columns for old, new in zip(first.columns, batch.columns, strict=True)
    )
    reported = [each.old for each in batch.changes]
    kept = [each.new for each in first.changes if each.new not in reported]
    rows = [tuple(map(row.get, first.columns if is_renaming else batch.columns)) for row in kept]
    assert rows + [values(each.new) for each in batch.changes] == sql("SELECT * FROM t")


def test_a_temporary_table_cannot_be_watched(db):
    owner = Gateways().connect(db._core, {})
    script = "CREATE TEMP TABLE private (a int); SELECT pg_my_temp_schema()::regnamespace::text"
    ((schema,),) = db.runner.run(simple_query(owner, script))[-1].rows
    for spelling in (schema, schema.upper()):
        with pytest.raises(argosy.BadInput, match="temporary"):
            db.watch_table(f'"{spelling}".private')


def test_renamed_columns_and_a_dropped_table(db, sql):
    with db.watch_table("t") as watch:
        sql("ALTER TABLE t RENAME v TO w; DELETE FROM t WHERE id = 1; DROP TABLE t; CREATE TABLE t (a TEXT)")
        assert next(watch)[1:] == ((), ("id", "w"), False)
        assert next(watch).changes[0].old == {"id": 1, "w": 10}
        for _ in range(2):
            with pytest.raises(argosy.BadInput, match="table t was dropped"):
                next(watch)


def test_large_batches_come_in_parts_that_do_not_move_the_cursor(db, sql):
    sql("INSERT INTO t SELECT n, 0 FROM generate_series(3, 12000) AS n")
    watch = TableWatch(AsyncTableWatch(TableStream(db._core, "t", snapshot=True, buffer_bytes=1000), db._twin._runner))
    sql("DELETE FROM t")
    for kind in ("insert", "delete"):
        cursor, parts = watch.timestamp, [next(watch)]
        while parts[-1].more:
            assert watch.timestamp == cursor
            parts.append(next(watch))
        assert len(parts) > 1
        assert {part.timestamp for part in parts} == {watch.timestamp}
        changes = [(each.type, (each.old or each.new)["id"]) for part in parts for each in part.changes]
        assert changes == [(kind, number) for number in range(1, 12001)]


def test_a_large_transaction_is_decoded_in_steps_and_arrives_whole(db, sql, monkeypatch):
    monkeypatch.setattr("argosy.sql.watch.stream.STEP_CHANGES", 2)
    with db.watch_table("t") as watch:
        sql("DELETE FROM t; INSERT INTO t SELECT n, n FROM generate_series(1, 5) AS n; UPDATE t SET v = v")
        sql("UPDATE t SET v = min(v, 4); DELETE FROM t WHERE id = 1")
        inserts = [(None, (n, n)) for n in range(1, 6)]
        assert drain(watch) == [DELETES, inserts, [((5, 5), (5, 4))], [((1, 1), None)]]


def test_the_actions_of_a_merge_arrive_in_one_batch(db, sql):
    merge = """MERGE INTO t USING generate_series(1, 4) n ON id = n WHEN MATCHED AND n = 1 THEN DELETE
        WHEN MATCHED THEN UPDATE SET v = 21 WHEN NOT MATCHED AND n = 3 THEN INSERT VALUES (n, 30)"""
    with db.watch_table("t") as watch:
        db.runner.run(query(Gateways().connect(db._core, {}), merge))
        assert drain(watch) == [[((1, 10), None), ((2, 20), (2, 21)), (None, (3, 30))]]


def test_schemas_databases_and_the_types_of_postgres(db, sql):
    def run(script):
        db.runner.run(query(Gateways().connect(db._core, {}), script))

    run("""
        CREATE SCHEMA sales; CREATE TYPE mood AS ENUM ('ok');
        CREATE TABLE sales."A.b" (a int[], j jsonb, n numeric(5, 2), m mood, t timestamptz, u uuid, b bytea, c char(3));
        INSERT INTO sales."A.b" VALUES ('{1,2}', '{"a": 1}', 1.5, 'ok', now(), gen_random_uuid(), 'x', 'y')
    """)
    with db.watch_table('Sales."A.b"', snapshot=True) as watch:
        (row,) = sql('SELECT * FROM sales."A.b"')
        run('ALTER TABLE sales."A.b" SET SCHEMA public; DELETE FROM "A.b"')
        assert drain(watch) == [[(None, row)], [(row, None)]]
    run("CREATE DATABASE shop")
    with pytest.raises(argosy.BadInput, match="table t does not exist"):
        db.watch_table("t", database="shop")
    database_id = db.runner.run(resolve_database(db._core.with_keyspace(SQL_SPACE), "shop"))
    shop = PostgresSession(PostgresEngine(db.router, database_id), "argosy", "shop", 1, {}, None, LoginSettings(False))
    db.runner.run(query(shop, "CREATE TABLE t (a text)"))
    with db.watch_table("t", database="shop") as watch:
        for script in ("INSERT INTO t VALUES ('x')", "ALTER TABLE t RENAME TO u", "TRUNCATE u"):
            db.runner.run(query(shop, script))
        assert drain(watch) == [[(None, ("x",))], [(("x",), None)]]
        run("DROP DATABASE shop WITH (FORCE)")
        with pytest.raises(argosy.BadInput, match="was dropped"):
            drain(watch)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"table": "missing"}, "table missing does not exist"),
        ({"table": "a.b.c"}, "not a table name"),
        ({"table": b"t"}, "must be a str"),
        ({"table": "t", "after": 2**62}, "the latest is"),
        ({"table": "t", "after": "1"}, "integer timestamp"),
        ({"table": "t", "database": "other"}, "database 'other' does not exist"),
    ],
)
@pytest.mark.usefixtures("sql")
def test_bad_arguments(db, arguments, message):
    with pytest.raises(argosy.BadInput, match=message):
        db.watch_table(**arguments)


@pytest.mark.sampled(every=2)
@on_each_loop
async def test_an_async_watch_loses_nothing_to_cancellations_and_ends_with_its_close():
    async with argosy.open(":memory:") as db, dbapi.connect_async(db, autocommit=True) as connection:
        await connection.execute("CREATE TABLE t AS SELECT id FROM generate_series(1, 9000) AS id")
        seen, seconds = [], 0.0001
        async with db.watch_table("t", snapshot=True) as watch, anyio.create_task_group() as group:
            await connection.execute("TRUNCATE t")
            await connection.execute("INSERT INTO t VALUES (0)")
            while len(seen) < 3:
                with anyio.move_on_after(seconds := seconds * 1.5):
                    seen.append(len((await anext(watch)).changes))
            group.start_soon(watch.close)
            assert [each async for each in watch] == []
        assert seen == [9000, 9000, 1]
