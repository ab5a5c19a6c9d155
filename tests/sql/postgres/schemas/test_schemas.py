"""Schemas, the search path and temporary objects."""

from pathlib import Path

import pytest

import argosy
from argosy.node.base.codec import encode_plain
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.postgres.temporary import remove_abandoned
from argosy.sql.storage.key_encoding import temporary_schema_key
from argosy.txn.recipes.lock import Contender
from tests.compat.dataset8 import connect

SECTIONS = Path(__file__).with_name("schemas.txt").read_text().split("\n== ")[1:]
TEMPORARY = "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'pg_temp%'"


@pytest.fixture(autouse=True)
def without_schemas(pg):
    yield
    pg.connect()("DROP SCHEMA IF EXISTS a, b, argosy, public CASCADE")


def sweep(pg):
    pg.wait(remove_abandoned(lambda database_id: PostgresEngine(pg.engine.database.router, database_id)))


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_statements_give_the_results_of_postgres(pg, section):
    pg.check_script(section)


def test_sessions_with_different_paths_share_no_plan(pg):
    clients = {name: pg.connect(options=f"-c search_path={name}") for name in ("a", "b")}
    clients["argosy"], clients["public"] = pg, pg.connect()
    clients["public"].session = PostgresSession(pg.engine, "guest", "argosy", 2, {})
    for name in clients:
        pg(f"CREATE SCHEMA IF NOT EXISTS {name}; CREATE TABLE {name}.t (id int PRIMARY KEY, s text)")
    for key in range(4):
        for name, client in clients.items():
            client(f"INSERT INTO t VALUES ({key}, '{name}')")
            assert client(f"SELECT s FROM t WHERE id = {key}") == [(name,)]
            assert client("SELECT s FROM t WHERE id = $1", key) == [(name,)]


def test_sweep_keeps_a_permanent_schema_that_is_listed_as_temporary(pg, caplog):
    pg("CREATE SCHEMA a; CREATE TABLE a.t AS SELECT 1 AS n")
    pg.wait(pg.engine.database.put(temporary_schema_key("a"), encode_plain(("a", 0))))
    sweep(pg)
    sweep(pg)
    assert pg("TABLE a.t") == [(1,)]
    assert caplog.text.count("listed as temporary") == 1


def test_copy_follows_the_path(pg):
    pg("CREATE SCHEMA a; CREATE TABLE t (s text); SET search_path = a, public")
    pg("CREATE TABLE t (id int PRIMARY KEY, parent int REFERENCES t)")
    pg.answers("COPY t FROM STDIN", [b"1\t2\n2\t\\N\n"])
    assert pg.answer("COPY a.t TO STDOUT").data == pg.answer("COPY t TO STDOUT").data == b"1\t2\n2\t\\N\n"


def test_errors_name_the_schema(pg):
    pg("CREATE SCHEMA a; CREATE TABLE a.t (id int PRIMARY KEY); INSERT INTO a.t VALUES (1); SET search_path = a")
    fields = pg.error("INSERT INTO t VALUES (1)").fields
    assert (fields["schema"], fields["table"], fields["constraint"]) == ("a", "t", "t_pkey")
    assert pg.error("SELECT * FROM u").message == 'relation "u" does not exist'
    assert pg.error("SELECT * FROM b.u").message == 'relation "b.u" does not exist'
    assert "a.t" in str(pg("EXPLAIN SELECT * FROM t"))


def test_the_other_dialect_names_schemas(pg, run):
    run("CREATE SCHEMA a")
    run("CREATE TABLE a.t (id INTEGER PRIMARY KEY, s TEXT)")
    run("INSERT INTO a.t (s) VALUES ('x')")
    pg("CREATE TEMP TABLE hidden (id int)")
    assert run("SELECT t.s FROM a.t") == pg("SELECT s FROM a.t") == [("x",)]
    assert run("SHOW TABLES") == [("a.t",)]
    with pytest.raises(SqlError, match="temporary tables of other sessions"):
        run(f"SELECT * FROM {pg.value('SELECT pg_my_temp_schema()::regnamespace::text')}.hidden")


def test_temporary_objects_are_private_and_end_with_their_session(pg):
    other = pg.connect()
    other("CREATE TEMP TABLE t (id serial); CREATE TEMP VIEW v AS SELECT * FROM t; INSERT INTO t DEFAULT VALUES")
    schema = other.value("SELECT pg_my_temp_schema()::regnamespace::text")
    assert other(f"SELECT * FROM {schema}.v") == [(1,)]
    assert pg.error("SELECT * FROM t").state == "42P01"
    for text in (
        "SELECT * FROM {}.v",
        "INSERT INTO {}.t VALUES (1)",
        "DELETE FROM {}.t",
        "COPY {}.t FROM STDIN",
        "DROP TABLE {}.t",
        "SELECT nextval('{}.t_id_seq')",
        "CREATE VIEW w AS SELECT * FROM {}.t",
    ):
        assert pg.error(text.format(schema)).state == "0A000", text
    assert pg.error(f"CREATE TABLE {schema}.u (id int)").state == "42P16"
    assert pg.error(f"DROP SCHEMA {schema} CASCADE").state == "42501"
    assert pg("SELECT * FROM information_schema.columns WHERE table_name = 't'") == []
    sweep(pg)
    assert pg.value(TEMPORARY) == 1
    other.wait(other.session.close())
    assert pg.value(TEMPORARY) == pg.value("SELECT count(*) FROM pg_class WHERE relpersistence = 't'") == 0


def test_a_session_that_has_lost_its_lease_loses_its_schema_and_ends(pg):
    pg("CREATE TABLE t AS SELECT 1 AS id")
    other = pg.connect()
    other("CREATE TEMP TABLE t (id int)")
    pg.wait(other.session.state.temporary._lock.entry.remove())
    sweep(pg)
    assert pg.value(TEMPORARY) == 0
    assert other.error("DELETE FROM t").state == "57P01"
    assert pg("SELECT * FROM t") == [(1,)]


def test_definitions_in_the_other_dialect_recreate_a_table(pg, run):
    pg("CREATE SCHEMA a; SET search_path = a; CREATE TYPE hue AS ENUM ('red')")
    pg("CREATE TABLE t (id serial PRIMARY KEY, h hue DEFAULT 'red', n int GENERATED ALWAYS AS IDENTITY)")
    pg("CREATE INDEX i ON t (h); COMMENT ON INDEX i IS 'by hue'")
    definition = run("SHOW CREATE TABLE a.t")
    pg("DROP TABLE t")
    for _, statement in definition:
        run(statement)
    assert run("SHOW CREATE TABLE a.t") == definition
    assert pg("INSERT INTO t DEFAULT VALUES RETURNING *") == [(1, "red", 1)]


def test_a_session_that_does_not_know_of_its_loss_reaches_no_permanent_table(pg, monkeypatch):
    pg("CREATE TABLE t AS SELECT 1 AS id")
    other = pg.connect()
    other("CREATE TEMP TABLE t (id int); DELETE FROM t")
    pg.wait(other.session.state.temporary._lock.entry.remove())
    monkeypatch.setattr(Contender, "held", True)
    sweep(pg)
    assert other.error("DELETE FROM t").state == "57P01"
    assert pg("SELECT * FROM t") == [(1,)]


def test_a_restored_backup_loses_only_the_temporary_objects(tmp_path):
    with argosy.open(tmp_path / "source") as db, connect(db, "argosy") as pg:
        pg("CREATE SCHEMA a; CREATE TABLE a.t AS SELECT 1 AS id; CREATE TEMP TABLE t AS SELECT 2 AS id")
        db.backup(tmp_path / "backup", throttle=False)
    argosy.restore(tmp_path / "backup", tmp_path / "restored")
    with argosy.open(tmp_path / "restored") as db, connect(db, "argosy") as pg:
        assert pg.value(TEMPORARY) == 1
        sweep(pg)
        assert pg.value(TEMPORARY) == 0
        assert pg("SET search_path = a; SELECT * FROM t") == [(1,)]


def test_the_other_dialect_takes_a_schema_in_front_of_a_column(pg, run):
    run("CREATE SCHEMA q")
    run("CREATE TABLE q.z (id INTEGER PRIMARY KEY, n INTEGER)")
    run("CREATE TABLE z (id INTEGER PRIMARY KEY)")
    assert run("INSERT INTO q.z VALUES (1, 1), (2, 2) RETURNING q.z.id") == [(1,), (2,)]
    run("UPDATE q.z SET n = q.z.n + 1 WHERE q.z.id = 1")
    run("DELETE FROM q.z WHERE q.z.id = 2")
    assert run("SELECT q.z.id, q.z.* FROM q.z LEFT JOIN z AS other ON other.id = q.z.id") == [(1, 1, 2)]
    for text in ("SELECT q.z.id FROM z", "SELECT 1 FROM q.z WHERE EXISTS (SELECT 1 FROM z WHERE z.id = q.z.id)"):
        with pytest.raises(SqlError, match="give the table an alias"):
            run(text)
    run("CREATE VIEW v AS SELECT q.z.n FROM q.z")
    for change in ("TABLE q.z RENAME TO y", "TABLE q.y RENAME n TO m", "SCHEMA q RENAME TO r"):
        pg(f"ALTER {change}")
        assert run("SELECT * FROM v") == [(2,)], change


NUMBER = "number text DEFAULT 'N' || currval('t_id_seq')"


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "definition",
    [
        f"CREATE TABLE t (id serial, {NUMBER})",
        f"CREATE TEMP TABLE t (id int GENERATED ALWAYS AS IDENTITY, {NUMBER})",
        f"CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME own), {NUMBER})".replace(
            "t_id_seq", "own"
        ),
        "CREATE TABLE t (id serial, number text DEFAULT 'N' || nextval('t_id_seq') - 1)",
        "CREATE TABLE t (id int NOT NULL, number text); ALTER TABLE t ALTER id ADD GENERATED ALWAYS AS IDENTITY, "
        "ALTER number SET DEFAULT 'N' || currval('t_id_seq')",
    ],
)
@pytest.mark.parametrize("path", ["a", "a, public"])
def test_default_finds_the_sequence_that_its_statement_creates(pg, definition, path):
    pg("CREATE SCHEMA a; CREATE SEQUENCE t_id_seq START 40; CREATE SEQUENCE own START 40")
    pg(f"SELECT nextval('t_id_seq'), nextval('own'); SET search_path = {path}")
    pg(definition)
    assert pg("INSERT INTO t DEFAULT VALUES RETURNING number") == [("N1",)]
