"""Tests of reads as of a time, and of the restore of one table, database or key prefix."""

from contextlib import closing
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

import argosy
from argosy import dbapi
from argosy.backup.copies import tables
from argosy.bench.harness.cluster import wait_for
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.points_in_time import read_point_in_time
from argosy.sql.integrity.check import SqlCheck
from argosy.sql.storage.key_encoding import DROPPED_PREFIX, LEASES_PREFIX, prefix_end
from argosy.sql.storage.login_settings import LoginSettings
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.client.reads import activity
from argosy.txn.protocol.holds import ListHolds
from tests.compat.dataset8 import PostgresClient, connect

SCHEMA = """
CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE DOMAIN good AS mood CHECK (VALUE > 'sad'::mood);
CREATE TYPE pair AS (m mood, n int);
CREATE SEQUENCE shared;
CREATE TABLE parent (id int PRIMARY KEY);
INSERT INTO parent VALUES (1);
CREATE TABLE t (
    k text PRIMARY KEY WITH (bucket_count = 3), id serial, i int GENERATED ALWAYS AS IDENTITY, gone int UNIQUE,
    n int DEFAULT nextval('shared'), m mood DEFAULT 'ok'::mood, g good DEFAULT 'ok', p pair, tags text[], big text,
    name text UNIQUE WITH (bucket_count = 2), parent int DEFAULT 1 REFERENCES parent, CHECK (t.id > 0)
);
CREATE INDEX by_tags ON t USING gin (tags);
CREATE INDEX by_upper ON t (upper(name)) WHERE id > 3;
INSERT INTO t (k, name, tags, p, big)
    SELECT repeat('k', 8 * n), repeat('n', 370 + n), ARRAY['a', repeat('b', n)], ROW('ok', n)::pair,
        repeat('v', 2000000 * (n = 7)::int)
    FROM generate_series(1, 60) n;
ALTER TABLE t DROP gone, ADD late int DEFAULT 5;
ALTER TABLE t ADD words tsvector GENERATED ALWAYS AS (to_tsvector('english', 'figs ' || k)) STORED;
CREATE INDEX by_words ON t USING gin (words);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER audit BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION keep();
CREATE VIEW v AS SELECT count(*) FROM t;
"""


@pytest.fixture
def db():
    with argosy.open(":memory:") as database:
        yield database


@pytest.fixture
def pg(db):
    with connect(db, "argosy") as client:
        yield client


def present(db):
    with db.snapshot() as snapshot:
        return snapshot.timestamp


def assert_intact(pg):
    check = SqlCheck(pg.engine.workspace)
    pg.wait(pg.engine.database.run(check.check_database))
    assert (check.report.damaged, check.report.unchecked) == ([], [])


def state_of(pg, text):
    with pytest.raises(SqlError) as raised:
        pg(text)
    pg("ROLLBACK")
    return raised.value.state


@pytest.mark.parametrize(
    ("mistake", "created_types"),
    [
        ("DELETE FROM t; ALTER TYPE mood ADD VALUE 'fine'", 0),
        ("DROP TABLE t CASCADE; DROP TYPE pair, mood CASCADE; DROP SEQUENCE shared", 3),
        ("DROP TABLE t CASCADE; DROP TYPE mood CASCADE; CREATE TYPE mood AS ENUM ('ok', 'sad')", 3),
    ],
)
def test_a_table_comes_back_from_the_history(db, pg, mistake, created_types):
    pg(SCHEMA)
    rows = pg("TABLE t ORDER BY id")
    before = present(db)
    pg(mistake)
    info = db.restore_copy(table="t", to="u", at=before)
    assert (info.rows, info.timestamp, info.backup) == (60, before, None)
    assert pg("TABLE u ORDER BY id") == rows
    assert pg("INSERT INTO u (k) VALUES ('new') RETURNING id, i, n > 60, m, g") == [(61, 61, True, "ok", "ok")]
    assert state_of(pg, "UPDATE u SET g = 'sad'") == "23514"
    foreign_key, trigger, *views = info.notes[created_types:]
    assert views == ["view v was left out"] * ("DROP TABLE" in mistake)
    assert trigger == "trigger audit was left out"
    pg(foreign_key.partition("run: ")[2])
    assert_intact(pg)
    pg("DROP TABLE u")
    assert pg("SELECT relname FROM pg_class WHERE relname LIKE 'u\\_%'  AND relkind <> 'c'") == []


@pytest.mark.long
def test_copies_come_from_an_encrypted_chain_of_another_cluster(db, pg, tmp_path):
    options = {"source": tmp_path, "passphrase": "a long enough passphrase"}
    pg(SCHEMA)
    db["a/1"] = db["a/2"] = db["b"] = "old"
    db.backup(tmp_path, passphrase=options["passphrase"])
    pg("DELETE FROM t WHERE id > 55")
    del db["a/2"]
    before = present(db)
    pg("DROP TABLE t CASCADE")
    last = db.backup(tmp_path, passphrase=options["passphrase"])
    with argosy.open(":memory:") as other, connect(other, "argosy") as client:
        with pytest.raises(argosy.BadInput, match="did not exist"):
            other.restore_copy(table="t", to="t", **options)
        assert other.restore_copy(table="t", to="t", at=before, **options).rows == 55
        assert other.restore_copy(table="t", to="first", backup=1, **options).rows == 60
        assert_intact(client)
        assert client("SELECT count(*) FROM t WHERE words @@ to_tsquery('fig <-> kk:*')") == [(55,)]
        client("DROP INDEX by_tags; SELECT nextval('t_id_seq')")
        assert other.restore_copy(prefix="a/", to="c/", **options).time == last.time
        assert list(other.scan()) == [(b"c/1", b"old")]
    with argosy.open(":memory:") as other:
        other.restore_copy(database="argosy", to="shop", backup=1, **options)
        with connect(other, "shop") as shop:
            shop("CREATE TABLE later (id serial); UPDATE t SET n = 0")
            assert shop("SELECT relname FROM pg_class WHERE relkind IN ('r', 'v') ORDER BY oid")[-1] == ("later",)
            assert shop("TABLE v") == [(60,)]


def test_a_dropped_database_comes_back_and_serves_as_a_template(db, pg):
    pg("CREATE DATABASE shop")
    with connect(db, "shop") as shop:
        shop(SCHEMA + "CREATE SCHEMA s; CREATE TABLE s.log (n int); INSERT INTO s.log VALUES (1)")
        shop("CREATE TEMP TABLE scratch AS SELECT 1")
        before = present(db)
    pg("DROP DATABASE shop")
    assert db.restore_copy(database="shop", to="shop", at=before).rows == 62
    db.restore_copy(database="shop", table="s.log", to="s.old", at=before)
    pg("CREATE DATABASE clone TEMPLATE shop")
    for name in ("shop", "clone"):
        with connect(db, name) as client:
            assert_intact(client)
            assert client("INSERT INTO s.old VALUES (2); TABLE s.old") == [(1,), (2,)]
            assert state_of(client, "DELETE FROM parent") == "23503"
            assert state_of(client, f"BEGIN; SET TRANSACTION SNAPSHOT '{before}'") == "3D000"
            assert client("DROP INDEX by_tags; SELECT nextval('shared') > 60") == [(True,)]


def test_an_interrupted_restore_leaves_only_a_drop_marker(db, pg, monkeypatch):
    def interrupt(stage, done, total):
        assert pg("SELECT to_regclass('u')") == [(None,)]
        if stage == "committing":
            raise KeyboardInterrupt

    monkeypatch.setattr(tables, "LoadLimits", lambda: LoadLimits(spill_bytes=100))
    pg("CREATE TABLE t AS SELECT generate_series(1, 50)")
    with pytest.raises(KeyboardInterrupt):
        db.restore_copy(table="t", to="u", at=present(db), progress=interrupt)
    sql = db._core.with_keyspace(SQL_SPACE)
    assert [db.runner.run(sql.count(each, prefix_end(each))) for each in (LEASES_PREFIX, DROPPED_PREFIX)] == [0, 1]
    assert db.restore_copy(table="t", to="u", at=present(db)).rows == 50


def test_a_restore_holds_back_garbage_collection(db, pg, monkeypatch):
    def held():
        return [each.timestamp for each in db.runner.run(db.router.call_pd(ListHolds(), 10)).holds]

    monkeypatch.setattr(activity, "REPORT_SECONDS", 0)
    pg("CREATE TABLE t AS SELECT 1")
    before = present(db)
    pg("DROP TABLE t")
    db.restore_copy(table="t", to="t", at=before, progress=lambda *_: wait_for("the hold", lambda: before in held()))
    wait_for("the release", lambda: not held())


OWNED = """
CREATE USER shop; CREATE USER ann; CREATE USER bob; CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE t (id serial, m mood);
ALTER TYPE mood OWNER TO shop; ALTER TABLE t OWNER TO shop; GRANT SELECT ON t, t_id_seq TO ann;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO bob;
"""
RIGHTS = """
SELECT pg_get_userbyid(relowner), relacl::text FROM pg_class WHERE relname IN ('{0}', '{0}_id_seq') ORDER BY relname
"""


def test_a_restored_table_has_its_owner_and_under_its_own_name_its_grants(db, pg):
    pg(OWNED)
    rights = pg(RIGHTS.format("t"))
    pg("CREATE USER gone; GRANT DELETE ON t TO gone")
    before = present(db)
    pg("DROP TABLE t; DROP TYPE mood; DROP USER gone")
    db.restore_copy(table="t", to="t", at=before, allow_empty=True)
    assert pg(RIGHTS.format("t")) == rights
    assert pg("SELECT pg_get_userbyid(typowner) FROM pg_type WHERE typname = 'mood'") == [("shop",)]
    assert (
        "the grants on table t were left out" in db.restore_copy(table="t", to="u", at=before, allow_empty=True).notes
    )
    assert pg(RIGHTS.format("u")) == [("shop", None)] * 2


def test_a_restored_database_has_its_owners_and_admits_no_new_user(db, pg, tmp_path):
    connecting = "SELECT r FROM unnest(ARRAY['ann', 'bob', 'shop']) r WHERE has_database_privilege(r, '{}', 'CONNECT')"
    pg("CREATE DATABASE shop")
    with connect(db, "shop") as shop:
        shop(OWNED + "ALTER DATABASE shop OWNER TO shop; REVOKE ALL ON DATABASE shop FROM PUBLIC")
        shop("GRANT CONNECT ON DATABASE shop TO ann")
        rights = shop(RIGHTS.format("t"))
    db.backup(tmp_path)
    pg("DROP DATABASE shop")
    for name, users in {"shop": [("ann",), ("shop",)], "copy": [("shop",)]}.items():
        db.restore_copy(database="shop", to=name, source=tmp_path, allow_empty=True)
        with connect(db, name) as client:
            client("CREATE USER unrelated; DROP USER unrelated")  # This client has no gateway that follows the users.
            assert client(RIGHTS.format("t")) == rights
            assert client(connecting.format(name)) == users
    with argosy.open(":memory:") as other:
        other.restore_copy(database="shop", to="shop", source=tmp_path, allow_empty=True)
        with connect(other, "shop") as client:
            client("CREATE USER shop; CREATE USER ann; CREATE USER bob")
            client("REASSIGN OWNED BY CURRENT_USER TO shop")
            assert client(RIGHTS.format("t")) == [("shop", None)] * 2
            assert client(connecting.format("shop")) == [("shop",)]


def test_a_read_of_the_past_leaves_the_statistics_alone(db, pg):
    query = "SELECT attname, n_distinct FROM pg_stats WHERE tablename = 't' ORDER BY 1"
    pg("CREATE TABLE t AS SELECT n, n % 3 AS m, 0 AS gone FROM generate_series(1, 1100) n; CREATE INDEX ON t (m)")
    before = present(db)
    pg("ALTER TABLE t DROP gone; UPDATE t SET m = m + 1")
    pg("ANALYZE t")
    statistics = pg(query)
    pg(f"BEGIN; SET TRANSACTION SNAPSHOT '{before}'; SELECT count(*) FROM t a JOIN t b USING (n) WHERE a.m = 1; COMMIT")
    assert pg(query) == statistics != []


def test_a_copy_takes_free_names_and_draws_from_its_own_sequences(db, pg):
    pg("CREATE SEQUENCE s; CREATE TABLE t (k text PRIMARY KEY DEFAULT 's' || nextval('s'::regclass), n serial UNIQUE)")
    pg("ALTER SEQUENCE s OWNED BY t.k; INSERT INTO t DEFAULT VALUES")
    before = present(db)
    pg("ALTER TABLE t RENAME TO broken; CREATE TABLE u_n_key (n int); CREATE INDEX u_n_seq ON u_n_key (n)")
    for name in ("t", "u"):
        db.restore_copy(table="t", to=name, at=before)
        assert pg(f"INSERT INTO {name} DEFAULT VALUES RETURNING *") == [("s2", 2)]
    assert pg("SELECT relname FROM pg_class GROUP BY relname, relnamespace HAVING count(*) > 1") == []


def test_an_hour_may_have_one_digit_and_an_age_needs_a_unit():
    now = datetime(2030, 1, 31, 12, tzinfo=UTC)
    assert read_point_in_time("9:05", now) == now.replace(hour=9, minute=5)
    assert read_point_in_time("10m ago", now) == read_point_in_time("0:10 ago", now) == timedelta(minutes=10)
    with pytest.raises(SqlError, match="neither"):
        read_point_in_time("10 ago", now)


def test_only_a_use_of_the_new_name_aborts_a_restore(db, pg):
    def before_commit(action):
        return {"at": present(db), "progress": lambda stage, *_: stage == "committing" and action()}

    pg("CREATE TABLE t (id serial); INSERT INTO t DEFAULT VALUES")
    db["a/1"] = "1"
    db.restore_copy(table="t", to="u", **before_commit(lambda: pg("CREATE TABLE other (n serial); TRUNCATE t")))
    with pytest.raises(argosy.Aborted):
        db.restore_copy(table="t", to="w", allow_empty=True, **before_commit(lambda: pg("CREATE TABLE w (n int)")))
    with pytest.raises(argosy.Aborted):
        db.restore_copy(prefix="a/", to="b/", **before_commit(lambda: db.put("b/2", "2")))
    assert (pg("TABLE u"), db.get("b/1")) == ([(1,)], None)


def test_damage_behind_the_wanted_keys_prevents_the_copy(db, tmp_path):
    db["a/1"] = db["b"] = "1"
    db["y"] = db["z"] = bytes(2 << 20)
    db.backup(tmp_path)
    (file,) = tmp_path.glob("*/data-1")
    file.write_bytes(file.read_bytes()[:-4] + b"oops")
    with pytest.raises(argosy.BackupError, match="damaged"):
        db.restore_copy(prefix="a/", to="c/", source=tmp_path)
    assert db.get("c/1") is None


def test_bad_arguments_are_explained(db, pg):
    pg("CREATE TABLE t (n int)")
    db["a"] = "1"
    cases = {
        "either": {"table": "t", "prefix": "a"},
        "pass `at`": {"table": "t", "at": None},
        "need `source`": {"table": "t", "backup": 1},
        "table t already exists": {"table": "t", "to": "t"},
        'schema "s" does not exist': {"table": "t", "to": "s.t"},
        "table s.t did not exist": {"table": "s.t"},
        "did not exist": {"database": "none"},
        "not a valid name": {"database": "argosy", "to": ""},
        "has no keys": {"prefix": "b", "to": "a"},
        "in the future": {"table": "t", "at": datetime.now(UTC) + timedelta(hours=1)},
        "negative": {"table": "t", "at": timedelta(seconds=-1)},
    }
    for message, arguments in cases.items():
        with pytest.raises(argosy.BadInput, match=message):
            db.restore_copy(**{"to": "u", "at": present(db), **arguments})
    with pytest.raises(argosy.HistoryCollected, match="reaches back only to"):
        db.restore_copy(table="t", to="u", at=timedelta.max)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("has_defaults", [False, True])
def test_a_postgres_transaction_reads_the_past_with_its_schema(db, pg, has_defaults):
    client = PostgresClient(pg.engine, pg.wait, LoginSettings(has_defaults))
    client("CREATE TABLE t (id serial PRIMARY KEY, old text); INSERT INTO t VALUES (DEFAULT, 'a')")
    begin = f"BEGIN; SET TRANSACTION SNAPSHOT '{present(db)}'"
    client("DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    for _ in range(3):
        assert client("SELECT * FROM t WHERE id = 1") == [(1,)]
        client(begin)
        assert client("SELECT * FROM t WHERE id = 1") == client("LOCK t IN ACCESS SHARE MODE; TABLE t") == [(1, "a")]
        assert client("SELECT count(*) FROM information_schema.columns WHERE table_name = 't'") == [(2,)]
        assert client("SELECT last_value, is_called FROM t_id_seq") == [(1, True)]
        client("COMMIT")
    for write in ("DELETE FROM t", "SELECT nextval('t_id_seq')", "SET transaction_read_only = off; DROP TABLE t"):
        assert state_of(client, f"{begin}; {write}") == "25006"
    for effect in ("NOTIFY news", "LOCK t", "ANALYZE t"):
        assert state_of(client, f"{begin}; {effect}") == "25006"
    assert state_of(client, f"SELECT 1; {begin}") == "25001"
    assert state_of(client, "SET TRANSACTION SNAPSHOT '1'") == "25P01"
    for text, state in {"1 day ago": "72000", "soon": "22023", "9999-01-01": "22023", "0": "22023"}.items():
        assert state_of(client, f"BEGIN; SET TRANSACTION SNAPSHOT '{text}'") == state
    ((shown,),) = client("BEGIN; SET TRANSACTION SNAPSHOT '0s ago'; SHOW argosy.snapshot_time")
    assert datetime.fromisoformat(shown) <= datetime.now(UTC)


def test_argosys_dialect_reports_the_time_that_it_reads():
    with closing(dbapi.connect(":memory:")) as connection:

        def has_passed(time):
            with connection.database.snapshot(timedelta(0)) as snapshot:
                return snapshot.time > time

        # A read may use a time that is earlier by a second, and by twice the delay of its own request.
        for margin in (2, 10, 60):
            connection.execute("CREATE TABLE t AS SELECT 1 AS n")
            connection.commit()
            written = datetime.now(UTC)
            wait_for("a time after the write", partial(has_passed, written + timedelta(seconds=margin)))
            wanted = datetime.now(UTC)
            connection.execute("DROP TABLE t")
            connection.commit()
            used, _ = connection.execute(f"SET TRANSACTION SNAPSHOT '{wanted}'").fetchone()
            if used > written:
                break
            connection.rollback()
        assert written < used <= wanted
        assert connection.execute("SELECT * FROM t").fetchall() == [(1,)]


async def test_the_async_api_reads_and_restores_the_past(tmp_path):
    async with argosy.open(":memory:") as db:
        await db.put("a", "1")
        async with db.snapshot(timedelta(0)) as past:
            assert past.time <= datetime.now(UTC)
        await db.backup(tmp_path)
        await db.restore_copy(prefix="a", to="b", source=tmp_path)
        assert await db.get("b") == b"1"
