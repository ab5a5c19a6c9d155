"""The audit log, an admin's limits and the built-in roles, on a node with access control."""

import logging
from contextlib import closing, suppress

import psycopg
import pytest

import argosy
import argosy.dbapi
from argosy.bench.harness.cluster import wait_for
from argosy.sql.statements.privileges import owners
from argosy.txn.access.rights import Rights
from tests.live.postgres.logins_support import (  # noqa: F401
    VERIFIER,
    access_control,
    client,
    fails,
    node,
    postgres_defaults,
    refresh_grants,
)


@pytest.fixture(scope="module")
def served(node):  # noqa: F811
    with access_control(node), postgres_defaults(node, True), node.gateway():
        with node.connect(dbname="argosy") as root:
            for each in ("shop CREATEROLE", "guest", "monitor IN ROLE pg_monitor", "analyst IN ROLE pg_read_all_data"):
                root.execute(f"CREATE USER {each} PASSWORD '{VERIFIER}'")
            root.execute("CREATE DATABASE shop OWNER shop")
        with node.connect("shop", dbname="shop") as shop:
            shop.execute("CREATE SCHEMA s; CREATE TABLE s.pay (id serial PRIMARY KEY); INSERT INTO s.pay VALUES (1)")
        yield node


@pytest.fixture
def root(served):
    with served.connect(dbname="shop") as connection:
        yield connection


def value(connection, query):
    return connection.execute(query).fetchone()[0]


def logged(served, *words):
    return sum(all(word in line for word in words) for line in served.lines)


def test_the_log_has_logins_refusals_and_committed_changes_without_secrets(served, root):
    root.execute("BEGIN; CREATE TABLE undone (); ROLLBACK")
    root.execute("BEGIN; CREATE TABLE kept (k text DEFAULT 'hush'); SAVEPOINT a; CREATE TABLE undone (); ROLLBACK TO a")
    assert not logged(served, "kept")
    root.execute("COMMIT; GRANT SELECT ON kept TO guest /* hush */")
    root.execute("DO $$ BEGIN EXECUTE 'DROP TABLE ' || 'kept'; CREATE USER fresh PASSWORD 'hush'; END $$")
    root.execute('CREATE DATABASE "two\nlines"')
    assert "permission denied" in served.refusal("guest", dbname="two\nlines")
    with served.connect("guest", dbname="shop") as guest:
        assert fails(guest, "DELETE FROM s.pay") == fails(guest, "ALTER USER shop PASSWORD 'hush'") == "42501"
    for action in ("CREATE TABLE kept", "GRANT SELECT ON kept TO guest", "DROP TABLE kept", "USER fresh", "lines"):
        assert logged(served, "schema change", "'root'", "'shop'", action, "committed") == 1
    for action in ("DELETE FROM s.pay", "ALTER USER shop", "lines"):
        assert logged(served, "permission denied", "'guest'", action) == 1
    root.execute("CREATE USER reader PASSWORD 'hush'\n'hush' IN ROLE pg_read_all_data")
    root.execute("ALTER USER reader PASSWORD E'\\'hush'\n'\\'hush' CREATEDB; ALTER USER reader PASSWORD $a$hush$a$")
    assert logged(served, "USER reader", "pg_read_all_data") == logged(served, "USER reader", "CREATEDB") == 1
    assert logged(served, "'login'", "'guest'", "127.0.0.1")
    assert not (logged(served, "hush") or logged(served, "undone") or logged(served, "two\\nlines"))


def test_the_node_logs_the_schema_changes_of_a_certificate(served, caplog):
    caplog.set_level(logging.INFO, "argosy.audit")
    with client(served, "root") as db, closing(argosy.dbapi.connect(db, autocommit=True)) as connection:
        for each in ("CREATE TABLE notes (n int)", "INSERT INTO notes VALUES (1)", "DROP TABLE notes"):
            connection.execute(each)
    assert caplog.text.count("wrote table notes") == caplog.text.count("removed table notes") == 1


def test_a_user_can_shorten_a_timeout_but_lift_no_limit(served, root):
    root.execute("ALTER DATABASE shop SET argosy.max_statement_timeout = '1h'")
    root.execute("ALTER DATABASE shop SET argosy.size_limit = '1GB'")
    with served.connect("shop", dbname="shop") as shop:
        for each in ("argosy.max_statement_timeout", "argosy.size_limit"):
            for scope in ("", "ALTER ROLE shop", "ALTER DATABASE shop"):
                assert {fails(shop, f"{scope} SET {each} = 0"), fails(shop, f"{scope} RESET {each}")} <= {
                    "42501",
                    "55P02",
                }
        shop.execute("ALTER DATABASE shop RESET ALL")
    with served.connect("shop", dbname="shop", options="-c statement_timeout=2h") as shop:
        assert value(shop, "SHOW argosy.size_limit") == str(1 << 30)
        for wanted, given in (("DEFAULT", "1h"), ("0", "1h"), ("'5min'", "5min")):
            shop.execute(f"SET statement_timeout = {wanted}")
            assert value(shop, "SHOW statement_timeout") == given
    root.execute(f"CREATE USER brief PASSWORD '{VERIFIER}'; ALTER USER brief SET argosy.max_statement_timeout = 50")
    with wait_for("the user", lambda: attempt_login(served, "brief")) as brief:
        assert fails(brief, "SET statement_timeout = 0; SELECT pg_sleep(60)") == "57014"


def attempt_login(served, user):
    with suppress(psycopg.OperationalError):
        return served.connect(user, dbname="shop")


def test_pg_monitor_sees_sessions_and_sizes_but_no_rows(served, root):
    others = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'root'"
    size = "SELECT pg_database_size('shop')"
    with served.connect("monitor", dbname="shop") as monitor, served.connect("guest", dbname="argosy") as guest:
        assert value(monitor, others) > value(guest, others) == 0
        assert value(monitor, size) > 0 and value(guest, size) is None
        assert value(monitor, "SELECT count(*) FROM pg_stat_statements WHERE query LIKE '%s.pay%'")
        assert value(monitor, "SELECT pg_has_role('pg_monitor', 'member')")
        for each in ("TABLE s.pay", f"SELECT pg_terminate_backend({root.info.backend_pid})"):
            assert fails(monitor, each) == "42501"


def test_pg_read_all_data_only_reads_and_only_an_admin_gives_it(served, root):
    root.execute("CREATE TABLE hidden AS SELECT 1; ALTER TABLE hidden ENABLE ROW LEVEL SECURITY")
    with served.connect("analyst", dbname="shop") as analyst, served.connect("shop", dbname="shop") as shop:
        assert (value(analyst, "TABLE s.pay"), value(analyst, "SELECT count(*) FROM hidden")) == (1, 0)
        assert value(analyst, "SELECT has_table_privilege('s.pay', 'select')")
        assert fails(analyst, "DELETE FROM s.pay") == fails(analyst, "SELECT nextval('s.pay_id_seq')") == "42501"
        for each in ("GRANT pg_read_all_data TO shop", "GRANT analyst TO shop", "ALTER USER analyst PASSWORD 'x'"):
            assert fails(shop, each) == "42501"
        with client(served, "analyst") as db, db.watch_table("s.pay", snapshot=True, database="shop") as watch:
            assert next(watch)
        root.execute("REVOKE pg_read_all_data FROM analyst")
        wait_for("the revocation", lambda: fails(analyst, "TABLE s.pay") == "42501")


def test_an_owner_cannot_disable_foreign_keys(served, root):
    with served.connect("shop", dbname="shop") as shop:
        shop.execute("CREATE TABLE child (id int); ALTER TABLE child DISABLE TRIGGER ALL")
        shop.execute("ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES s.pay, DISABLE TRIGGER USER")
        assert fails(shop, "INSERT INTO child VALUES (9)") == "23503"
        for each in ("child", "s.pay"):
            assert fails(shop, f"ALTER TABLE {each} DISABLE TRIGGER ALL") == "42501"
    root.execute("ALTER TABLE child DISABLE TRIGGER ALL; INSERT INTO child VALUES (9)")


def test_a_database_with_a_session_keeps_its_name(served, root, monkeypatch):
    monkeypatch.setattr(owners, "DISCONNECT_SECONDS", 0.0)
    for user, state in (("root", "55006"), ("guest", "42501"), ("shop", "42501")):
        with served.connect(user, dbname="argosy") as connection:
            assert fails(connection, "ALTER DATABASE shop RENAME TO store") == state
    root.execute(f"CREATE USER maker CREATEDB PASSWORD '{VERIFIER}'")
    root.execute("CREATE DATABASE draft OWNER maker")
    with served.connect("maker", dbname="argosy") as maker, served.connect(dbname="draft"):
        assert fails(maker, "ALTER DATABASE draft RENAME TO store") == "55006"
        assert value(maker, "SELECT count(*) FROM pg_stat_activity WHERE datname = 'draft'") == 0


def test_the_watch_of_a_grantee_resumes_across_rewrites_until_a_revoke(served, root):
    root.execute("CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 1)")
    root.execute("GRANT SELECT ON stock TO guest")
    with client(served, "guest") as db:
        with db.watch_table("stock", database="shop") as watch:
            cursor = watch.timestamp
        for each in ("ALTER TABLE stock ALTER n TYPE text", "TRUNCATE stock", "GRANT INSERT ON stock TO guest"):
            root.execute(each)
        refresh_grants(served)
        with db.watch_table("stock", database="shop", after=cursor) as watch:
            assert [each.type for _ in range(2) for each in next(watch).changes] == ["update", "delete"]
        root.execute("REVOKE ALL ON stock FROM guest")
        refresh_grants(served)
        with pytest.raises(argosy.PermissionDenied), db.watch_table("stock", database="shop", after=cursor) as watch:
            next(watch)


def test_a_read_by_key_that_only_the_node_refuses_is_no_internal_error(served, root, monkeypatch):
    root.execute("CREATE TABLE rates (id int PRIMARY KEY); GRANT SELECT ON rates TO guest")
    with served.connect("guest", dbname="shop") as guest:
        for _ in range(3):
            guest.execute("SELECT * FROM rates WHERE id = %s", [1], prepare=True)
        monkeypatch.setattr(Rights, "refused_action", lambda *_: "read SQL data")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            guest.execute("SELECT * FROM rates WHERE id = %s", [1], prepare=True)
