"""`postgres` and the templates are separate in a new cluster, and names of the default database in an older one."""

from contextlib import closing

import pytest

import argosy
import argosy.testing
from argosy import dbapi
from argosy.sql.storage import databases

TEMPLATES = ("template0", "template1")


@pytest.fixture
def db():
    with argosy.open(":memory:") as opened:
        yield opened


def run(db, name, *statements):
    with closing(dbapi.connect(db, database=name, dialect="postgres", autocommit=True)) as connection:
        return [connection.execute(each) for each in statements][-1].fetchall()


def tables(db, name):
    return [each for (each,) in run(db, name, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'")]


def as_in_an_older_release(monkeypatch):
    monkeypatch.setattr(databases, "SEPARATE_POSTGRES_VERSION", 1000)


@pytest.mark.parametrize("names", [("argosy", "postgres"), ("postgres", "argosy")])
def test_postgres_has_tables_of_its_own(db, names):
    assert run(db, names[0], "SELECT datname FROM pg_database ORDER BY 1") == [("argosy",), ("postgres",)]
    run(db, names[0], "CREATE TABLE orders (id int)", "SELECT 1")
    run(db, names[1], "DROP TABLE IF EXISTS orders", "CREATE TABLE other (id int)", "SELECT 1")
    assert [tables(db, each) for each in (*names, *TEMPLATES)] == [["orders"], ["other"], [], []]
    with pytest.raises(dbapi.NotSupportedError, match="cross-database"):
        run(db, names[1], f"DROP TABLE {names[0]}.public.orders")
    with closing(dbapi.connect(db, database=names[0])) as connection:
        assert connection.execute("SHOW TABLES").fetchall() == [("orders",)]


@pytest.mark.parametrize("name", TEMPLATES)
def test_a_template_takes_no_writes_but_serves_to_create_databases_and_users(db, name):
    for statement in "CREATE TABLE t (id int)", "CREATE SCHEMA s", "CREATE SEQUENCE s", "CREATE EXTENSION pg_trgm":
        with pytest.raises(dbapi.Error, match="25006"):
            run(db, name, statement)
    assert run(db, name, "CREATE USER ann", "CREATE DATABASE shop OWNER ann", "SELECT current_database()") == [(name,)]
    run(db, "shop", "CREATE TABLE items (id int)", "SELECT 1")
    assert run(db, name, "DROP DATABASE shop", "SELECT count(*) FROM pg_database WHERE datname = 'shop'") == [(0,)]


def test_a_template_takes_no_settings_or_grants_but_serves_to_change_other_databases(db):
    run(db, "template1", "CREATE USER ann", "CREATE DATABASE shop", "SELECT 1")
    for statement in (
        "ALTER DATABASE {} SET TimeZone = 'Asia/Tokyo'",
        "ALTER DATABASE {} SET argosy.size_limit = '1GB'",
        "GRANT CREATE ON DATABASE {} TO ann",
        "REVOKE CONNECT ON DATABASE {} FROM PUBLIC",
        "ALTER DATABASE {} OWNER TO ann",
        "GRANT CREATE ON SCHEMA public TO ann",
        "ALTER SCHEMA public OWNER TO ann",
        "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO ann",
    ):
        with pytest.raises(dbapi.Error, match="25006"):
            run(db, "template1", statement.format("template1"))
        if "{}" in statement:
            run(db, "template1", statement.format("shop"), "SELECT 1")
    run(db, "template1", "DROP DATABASE shop", "DROP OWNED BY ann", "DROP USER ann", "SELECT 1")


@pytest.mark.parametrize("name", ["argosy", "postgres", "template1"])
def test_a_new_role_can_connect_to_postgres_as_createdb_does(db, name):
    run(db, name, "CREATE USER ann CREATEDB", "SELECT 1")
    rights = (
        "SELECT has_database_privilege('ann', 'postgres', 'CONNECT'), has_schema_privilege('ann', 'public', 'CREATE')"
    )
    assert run(db, "postgres", rights) == [(True, False)]


def test_an_older_catalog_keeps_all_its_names(db, monkeypatch):
    as_in_an_older_release(monkeypatch)
    run(db, "postgres", "CREATE TABLE orders (id int)", "SELECT 1")
    monkeypatch.undo()
    run(db, "argosy", "CREATE DATABASE shop", "DROP DATABASE shop", "INSERT INTO orders VALUES (1)", "SELECT 1")
    assert [tables(db, each) for each in databases.RESERVED_NAMES] == [["orders"]] * 4


@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize(
    "first",
    [
        "CREATE DATABASE shop",
        "ALTER DATABASE postgres SET TimeZone = 'Asia/Tokyo'",
        "ALTER DATABASE postgres SET argosy.size_limit = '1GB'",
    ],
)
def test_a_first_write_that_is_not_a_table_decides_too(db, monkeypatch, first, is_old):
    if is_old:
        as_in_an_older_release(monkeypatch)
    run(db, "postgres", first, "SELECT 1")
    monkeypatch.undo()
    assert run(db, "postgres", "SELECT count(*) FROM pg_database WHERE datname = current_database()") == [(1,)]
    zone = run(db, "postgres", "CREATE TABLE orders (id int)", "SHOW TimeZone")
    assert (zone, tables(db, "argosy")) == ([("Asia/Tokyo" if "Tokyo" in first else "UTC",)], ["orders"] * is_old)


def test_postgres_keeps_a_placement_rule_from_before_its_first_table():
    with argosy.testing.cluster(nodes=1, seed=1) as cluster:
        cluster.database.set_placement(database="postgres", replicas=1)
        cluster.run_for(30)
        assert len(cluster.database.placement_rules()) == 1


def test_a_session_from_before_the_upgrade_finds_its_first_table_again(db, monkeypatch):
    as_in_an_older_release(monkeypatch)
    with closing(dbapi.connect(db, database="postgres", dialect="postgres", autocommit=True)) as connection:
        monkeypatch.undo()
        connection.execute("CREATE TABLE orders (id int)")
    assert tables(db, "postgres") == ["orders"]


@pytest.mark.parametrize("is_old", [False, True])
def test_a_restore_replaces_the_mark_with_that_of_the_backup(db, monkeypatch, tmp_path, is_old):
    if is_old:
        as_in_an_older_release(monkeypatch)
    run(db, "postgres", "CREATE TABLE orders (id int)", "SELECT 1")
    monkeypatch.undo()
    db.backup(tmp_path / "backup")
    with argosy.open(":memory:") as target:
        sql = target._core.with_keyspace(databases.SQL_SPACE)
        target.runner.run(sql.run(lambda transaction: databases.keep_separate(transaction, 0)))
        target.restore(tmp_path / "backup")
        assert (tables(target, "postgres"), tables(target, "argosy")) == (["orders"], ["orders"] * is_old)
