"""Roles, owners and grants on a node with TLS, through the gateway and through client certificates."""

import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest

import argosy
import argosy.dbapi
from argosy.bench.harness.cluster import wait_for
from argosy.node.base.codec import encode_plain
from argosy.node.base.coroutine import Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.protocol.access import Grant
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.executor import privileges as checks
from argosy.sql.storage.key_encoding import NOTIFICATIONS_PREFIX, encode_value
from argosy.sql.storage.key_owners import all_owners
from argosy.sql.watch.lookup import sql_database
from argosy.txn.access import editing
from argosy.txn.client.admin import ask_pd
from argosy.txn.client.dropped_spans import push_writers
from argosy.txn.placement.messages import KeepSplit
from argosy.txn.recipes.names import BACKUP_LOCK
from tests.argosy.runtime.remote_support import address_of
from tests.live.gateway_support import cli
from tests.live.postgres.logins_support import (  # noqa: F401
    PASSWORD,
    VERIFIER,
    Node,
    access_control,
    certificate,
    client,
    fails,
    node,
    postgres_defaults,
    refresh_grants,
)
from tests.live.postgres.raw_requests import permitted, storage_of
from tests.postgres_differential import privileges as script

SETUP = """
CREATE TABLE orders (id serial PRIMARY KEY, n int UNIQUE); INSERT INTO orders (n) VALUES (1);
CREATE TABLE secrets (id serial PRIMARY KEY, n int UNIQUE);
ALTER TABLE orders OWNER TO owner; GRANT SELECT ON orders TO reader; GRANT INSERT ON orders TO inserter;
GRANT SELECT, INSERT, UPDATE, DELETE ON orders TO writer, outsider;
"""
USERS = ("owner", "writer", "reader", "inserter", "guest", "outsider")
READS = {"read rows", "read index", "read statistics", "read the past", "watch", "list locks"}
WRITES = {"write rows", "write index", "write statistics", "lock", "read sequence", "write sequence"}
CONNECTED = {"read catalog", "listen"}


@pytest.fixture(scope="module")
def served(node):  # noqa: F811
    """A node whose databases `argosy` and `store` have the tables of SETUP. `outsider` cannot connect to `store`."""
    with access_control(node), postgres_defaults(node, True), node.gateway():
        node.script = list(
            script.replay(
                lambda user, name: node.connect(user, PASSWORD if user == "root" else script.PASSWORD, dbname=name),
                after_success=lambda: refresh_grants(node),
            )
        )
        with node.connect(dbname="argosy") as root:
            for each in USERS:
                root.execute(f"CREATE USER {each} PASSWORD '{VERIFIER}'")
            root.execute(SETUP)
            root.execute("CREATE DATABASE store")
        with node.connect(dbname="store") as root:
            root.execute(SETUP)
            root.execute(
                f"REVOKE ALL ON DATABASE store FROM PUBLIC; GRANT CONNECT ON DATABASE store TO {', '.join(USERS[:-1])}"
            )
        refresh_grants(node)
        yield node


def first_rows(db):
    with db.watch_table("orders", snapshot=True, database="store") as watch:
        return next(watch)


def is_denied(action):
    try:
        action()
    except argosy.PermissionDenied:
        return True
    return False


def test_statements_have_the_results_of_postgresql(served):
    assert [
        each for each in zip(served.script, script.SCRIPT.read_text().splitlines(), strict=True) if each[0] != each[1]
    ] == []


@pytest.mark.parametrize(
    ("user", "on_orders", "on_database"),
    [
        ("owner", READS | WRITES, CONNECTED | {"notify", "advisory lock"}),
        ("writer", READS | WRITES, CONNECTED | {"notify", "advisory lock"}),
        ("reader", READS, CONNECTED),
        ("inserter", set(), CONNECTED),
        ("guest", set(), CONNECTED),
        ("outsider", set(), set()),
    ],
)
def test_raw_requests_reach_only_what_was_granted(served, user, on_orders, on_database):
    with client(served, user) as db:
        assert permitted(db, storage_of(served.db, "store", "orders")) == on_orders | on_database
        assert permitted(db, storage_of(served.db, "store", "secrets")) == on_database
        assert is_denied(lambda: first_rows(db)) == (not on_orders)
        assert is_denied(lambda: db.get("a key"))


def test_client_runs_its_own_sql_but_cannot_change_the_schema(served):
    connection = argosy.dbapi.connect(address_of(served.db), tls_dir=certificate(served, "owner"), autocommit=True)
    with closing(connection):
        connection.executemany("INSERT INTO orders (n) VALUES (?)", [(each,) for each in range(2, 5_010)])
        assert connection.execute("DELETE FROM orders").rowcount == 5_009  # An admin would replace the storage.
        for each in ("SELECT * FROM secrets", "DROP TABLE secrets", "DROP TABLE orders", "CREATE TABLE x (a INT)"):
            with pytest.raises(argosy.dbapi.ProgrammingError, match="permission denied"):
                connection.execute(each)


@pytest.mark.parametrize("dialect", ["argosy", "postgres"])
def test_client_has_only_its_grants_in_a_created_database(served, dialect):
    options = {"tls_dir": certificate(served, "reader"), "autocommit": True, "database": "store", "dialect": dialect}
    with closing(argosy.dbapi.connect(address_of(served.db), **options)) as connection:
        connection.execute("SELECT * FROM orders").fetchall()
        for each in ("SELECT * FROM secrets", "DROP TABLE orders"):
            with pytest.raises(argosy.dbapi.ProgrammingError, match="42501"):
                connection.execute(each)


def test_nodes_refuse_a_table_that_the_gateway_has_failed_to_check(served, monkeypatch):
    monkeypatch.setattr(checks, "is_limited", lambda state: False)
    with served.connect("reader", dbname="argosy") as reader:
        assert not fails(reader, "SELECT * FROM orders")
        assert fails(reader, "SELECT * FROM secrets") == fails(reader, "INSERT INTO orders VALUES (0, 0)") == "42501"


def test_rights_of_the_nodes_follow_a_table(served):
    with served.connect(dbname="store") as root, client(served, "guest") as db:
        root.execute("CREATE TABLE a (id serial PRIMARY KEY, n int UNIQUE); GRANT SELECT ON a TO guest")
        for change in ("ALTER TABLE a RENAME TO b", "TRUNCATE b", "ALTER TABLE b ALTER n TYPE text"):
            root.execute(change)
            storage = storage_of(served.db, "store", "b")
            assert permitted(db, storage, ["read rows"])
        root.execute("BEGIN; GRANT ALL ON b TO guest")
        assert not permitted(db, storage, ["write rows"])
        root.execute("ROLLBACK")
        root.execute("DROP TABLE b")
        wait_for("the drop", lambda: not permitted(db, storage, ["read the past"]))


def test_nodes_enforce_row_level_security(served, monkeypatch):
    with served.connect(dbname="store") as root, served.connect("writer", dbname="store") as old:
        root.execute("CREATE TABLE jobs (id serial PRIMARY KEY, n int UNIQUE); INSERT INTO jobs VALUES (1, 1)")
        root.execute("ALTER TABLE jobs OWNER TO owner; GRANT ALL ON jobs TO writer; GRANT SELECT ON jobs TO reader")
        storage = storage_of(served.db, "store", "jobs")
        root.execute("CREATE FUNCTION busy() RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN EXISTS (TABLE jobs); END'")
        sees_rows = "SELECT busy(), EXISTS (TABLE jobs)"
        old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        assert all(old.execute(sees_rows).fetchone())
        with client(served, "writer") as writer, client(served, "owner") as owner:
            assert permitted(writer, storage, ["read rows"])
            root.execute("ALTER TABLE jobs ENABLE ROW LEVEL SECURITY")
            wait_for("the nodes", lambda: not permitted(writer, storage, ["read rows"]))
            assert not permitted(writer, storage) & (READS | WRITES)
            assert permitted(owner, storage) >= READS | WRITES
        wait_for("the old snapshot", lambda: not any(old.execute(sees_rows).fetchone()))
        old.execute("ROLLBACK")
        monkeypatch.setattr(checks, "is_limited", lambda state: False)
        with served.connect("reader", dbname="store") as reader:
            assert fails(reader, "SELECT n FROM jobs") == "42501"
        root.execute("DROP TABLE jobs")


def test_revoke_reaches_old_snapshots_and_watches(served):
    with served.connect(dbname="store") as root, served.connect("guest", dbname="store") as guest:
        root.execute("CREATE TABLE old (n int); GRANT SELECT, INSERT ON old TO guest")
        with client(served, "guest") as db, db.watch_table("old", database="store") as watch:
            guest.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            guest.execute("SELECT * FROM old")
            root.execute("REVOKE SELECT ON old FROM guest")
            assert wait_for("the revoke", lambda: fails(guest, "SELECT * FROM old")) == "42501"
            assert is_denied(lambda: next(iter(watch)))
        root.execute("DROP TABLE old")


def test_concurrent_change_cannot_bring_back_a_grant(served):
    with served.connect(dbname="store") as first, served.connect(dbname="store") as second:
        first.execute("CREATE TABLE raced (n int); GRANT SELECT ON raced TO guest")
        first.execute("BEGIN; TRUNCATE raced")
        second.execute("REVOKE SELECT ON raced FROM guest")
        assert fails(first, "COMMIT") == "40001"
        assert first.execute("SELECT has_table_privilege('guest', 'raced', 'select')").fetchone() == (False,)


def test_database_without_grants_is_closed_and_its_first_grant_misses_no_table(served):
    with served.connect(dbname="argosy") as root:
        root.execute("CREATE DATABASE plain")
        assert "permission denied for database" in served.refusal("guest", dbname="plain")
        with served.connect(dbname="plain") as creator:
            creator.execute("BEGIN; CREATE TABLE t (n int)")
            root.execute("GRANT CONNECT ON DATABASE plain TO guest")
            assert fails(creator, "COMMIT") == "40001"
        served.connect("guest", dbname="plain").close()


def test_released_roles_keep_their_rights_and_cause_warnings(served):
    served.change(editing.add_user, "wide", (Grant("write", "sql"),), VERIFIER)
    served.change(editing.add_user, "keys", (Grant("write", "prefix", b""),), VERIFIER)
    warnings = []
    with served.connect(dbname="store") as root:
        root.add_notice_handler(lambda each: warnings.append(each.message_primary))
        root.execute("REVOKE ALL ON secrets FROM wide; ALTER TABLE secrets OWNER TO nobody")
        root.execute("BEGIN; ALTER TABLE secrets ENABLE ROW LEVEL SECURITY; ROLLBACK")
    assert any("user wide has a cluster-wide role" in each for each in warnings[2:])
    assert "has a cluster-wide role" in warnings[0] and '"nobody" does not exist' in warnings[1]
    with served.connect("wide", dbname="store") as wide, served.connect("keys", dbname="argosy") as keys:
        wide.execute("SELECT * FROM secrets; COMMENT ON TABLE orders IS 'x'")
        assert fails(wide, "CREATE ROLE x") == fails(wide, "ALTER ROLE wide SUPERUSER") == "42501"
        assert fails(keys, "SELECT * FROM pg_class") == "42501"
    with client(served, "keys") as db, db.lock("argosy/backup"):
        assert is_denied(db.lock(BACKUP_LOCK).acquire)


def test_user_of_the_same_name_inherits_nothing(served):
    with served.connect(dbname="argosy") as root:
        root.execute("CREATE USER twin; GRANT SELECT ON secrets TO twin")
        served.change(editing.remove_user, "twin")
        root.execute(f"CREATE USER twin PASSWORD '{VERIFIER}'")
    with served.connect("twin", dbname="argosy") as twin:
        assert fails(twin, "SELECT * FROM secrets") == "42501"


def test_revoked_certificate_is_refused_on_an_open_connection(served):
    command = ["auth", "revoke-cert", "--connect", address_of(served.db), "--tls-dir", served.tls_dir]
    storage = storage_of(served.db, "store", "orders")
    with client(served, "reader", "lost") as lost, client(served, "reader") as other:
        cli(*command, certificate(served, "reader", "lost"))  # This renews it, with the same key.
        wait_for("the revocation", lambda: not permitted(lost, storage, ["read rows"]))
        assert permitted(other, storage, ["read rows"])
        cli(*command, served.tls_dir.parent / "lost" / "client.crt", "--undo")
        wait_for("the certificate", lambda: permitted(lost, storage, ["read rows"]))


def test_edit_by_an_earlier_release_keeps_the_roles(served):
    def edit(rules):
        users = tuple(each.replace(sql=None) for each in rules.users)
        return editing.add_user("late", (), "", rules.replace(users=users, revoked_keys=(), is_extended=False))

    served.change(edit)
    rules = served.db.runner.run(editing.read_rules(served.db.router, 30.0))
    assert rules.find("late") and rules.find("reader").sql


def test_restore_keeps_owners_and_grants(served, tmp_path):
    served.change(editing.set_revoked, "a" * 32, True)
    served.db.backup(tmp_path / "backup")
    cli("restore", tmp_path / "backup", "--data", tmp_path / "data")
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", tls_dir=served.tls_dir) as db:
        assert db.runner.run(editing.read_rules(db.router, 30.0)).revoked_keys == ("a" * 32,)
        for user, expected in (("reader", {"read rows"}), ("guest", set())):
            with client(Node(db, served.tls_dir), user) as own:
                assert permitted(own, storage_of(db, "store", "orders"), ["read rows", "write rows"]) == expected


@pytest.mark.skipif(not shutil.which("psql"), reason="psql is not installed")
def test_psql_shows_roles_and_grants(served):
    login = f"host=127.0.0.1 port={served.port} user=owner dbname=store password='{PASSWORD}'"
    commands = [f"-c\\{each}" for each in ("du", "dp", "ddp", "drds", "dn+", "dt+", "l")]
    shown = subprocess.run(["psql", "-XA", login, *commands], capture_output=True, text=True, check=True)
    assert not shown.stderr
    for each in ("hr|Create role, Create DB", "reader=r/owner", "orders|table|owner", "shop|own|", "ann=c/own"):
        assert each in shown.stdout


def test_past_and_restored_copies_obey_the_present_grants(served):
    with served.connect(dbname="store") as root, served.connect("guest", dbname="store") as guest:
        root.execute("CREATE TABLE past AS SELECT 1 AS n")
        before_grant = storage_of(served.db, "store", "orders").timestamp
        root.execute("GRANT SELECT ON past TO guest")
        while_granted = storage_of(served.db, "store", "orders").timestamp

        def read_at(timestamp):
            with guest.transaction(force_rollback=True):
                guest.execute(f"SET TRANSACTION SNAPSHOT '{timestamp}'")
                return fails(guest, "SELECT * FROM past")

        root.execute("TRUNCATE past")
        assert (read_at(before_grant), read_at(while_granted)) == ("42501", None)
        root.execute("REVOKE SELECT ON past FROM guest")
        assert wait_for("the revoke", lambda: read_at(while_granted)) == "42501"
        served.db.restore_copy(table="past", database="store", to="copied", at=while_granted)
        assert fails(guest, "SELECT * FROM copied") == "42501"
        root.execute("GRANT SELECT ON copied TO guest")
        assert guest.execute("SELECT * FROM copied").fetchall() == [(1,)]


def test_a_restored_database_is_closed_until_connect_is_granted(served):
    def read_as(user):
        with (
            client(served, user, f"{user}-{next(numbers)}") as db,
            db.watch_table("orders", snapshot=True, database="twin") as watch,
        ):
            return next(watch)

    numbers = iter(range(3))
    served.db.restore_copy(database="store", to="twin", at=storage_of(served.db, "store", "orders").timestamp)
    assert is_denied(lambda: read_as("owner"))
    with served.connect(dbname="twin") as root:
        root.execute("GRANT CONNECT ON DATABASE twin TO owner, guest")
        assert not is_denied(lambda: read_as("owner"))
        assert is_denied(lambda: read_as("guest"))
    with served.connect("owner", dbname="twin") as owner:
        owner.execute("INSERT INTO orders (n) VALUES (-77)")
    with served.connect(dbname="argosy") as root:
        root.execute("DROP DATABASE twin")


def test_grant_on_a_view_does_not_open_its_earlier_query(served):
    with served.connect(dbname="store") as root, served.connect("guest", dbname="store") as guest:
        root.execute("CREATE VIEW narrowed AS SELECT n FROM orders")
        while_wide = storage_of(served.db, "store", "orders").timestamp
        root.execute("CREATE OR REPLACE VIEW narrowed AS SELECT n FROM orders WHERE n < 0")
        root.execute("GRANT SELECT ON narrowed TO guest")
        assert guest.execute("TABLE narrowed").fetchall() == []
        guest.execute(f"BEGIN; SET TRANSACTION SNAPSHOT '{while_wide}'")
        assert fails(guest, "TABLE narrowed") == "42501"


def test_safeguards_that_are_not_supported_say_so(served):
    with served.connect(dbname="store") as root:
        root.execute("CREATE VIEW invoked AS SELECT 1")
        root.execute("ALTER VIEW invoked SET (security_invoker = off, security_barrier = 0), RESET (security_invoker)")
        for each in (
            "ALTER VIEW invoked SET (security_invoker = on)",
            "ALTER TABLE invoked SET (security_barrier)",
            "CREATE FUNCTION f() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1'",
            "CREATE POLICY p ON orders USING (true)",
            "ALTER TABLE orders FORCE ROW LEVEL SECURITY",
            "GRANT SELECT (n) ON orders TO guest",
        ):
            assert fails(root, each) == "0A000"


def test_conflict_does_not_show_the_key_of_an_unreadable_table(served):
    with served.connect(dbname="store") as root, served.connect("guest", dbname="store") as guest:
        root.execute("CREATE TABLE blind (k text PRIMARY KEY, n int); INSERT INTO blind VALUES ('hush', 1)")
        root.execute("GRANT UPDATE ON blind TO guest")
        root.execute("BEGIN; SELECT * FROM blind FOR UPDATE")
        with pytest.raises(psycopg.errors.LockNotAvailable) as caught:
            guest.execute("SET lock_timeout = 50; UPDATE blind SET n = 2")
        assert "hush" not in str(caught.value)
        root.execute("DROP TABLE blind")


def test_malformed_notifications_do_not_disturb_listeners(served):
    with served.connect("reader", dbname="store") as reader, client(served, "writer") as db:
        reader.execute("LISTEN news")
        store = db.runner.run(sql_database(db._core, "store"))
        messages = [7, (-1, (("news", ""),)), (1, (("news", "\0"),)), (1, (("news", "sound"),))]
        for data in (b"\xff", *map(encode_plain, messages)):
            db.runner.run(store.delete(NOTIFICATIONS_PREFIX + bytes(20) + data))
        assert [each.payload for each in reader.notifies(timeout=30, stop_after=1)] == ["sound"]


def test_lock_with_an_odd_name_does_not_disturb_pg_locks(served):
    name = f"sql/advisory/{storage_of(served.db, 'store', 'orders').database_id}/--1"
    with served.connect("outsider", dbname="argosy") as other, client(served, "writer") as db, db.lock(name):
        assert other.execute("SELECT * FROM pg_locks WHERE locktype = 'advisory'").fetchall() == []


def test_grants_cover_sharded_keys_and_gin_indexes(served):
    with served.connect(dbname="argosy") as root:
        root.execute("CREATE TABLE spread (id int PRIMARY KEY, tags int[]) WITH (bucket_count = 4)")
        root.execute("CREATE INDEX ON spread USING gin (tags); GRANT ALL ON spread TO writer")
    with served.connect("writer", dbname="argosy") as writer:
        writer.execute("INSERT INTO spread SELECT n, ARRAY[n] FROM generate_series(1, 500) AS n; ANALYZE spread")
        assert writer.execute("SELECT id FROM spread WHERE tags @> '{7}'").fetchall() == [(7,)]
    with client(served, "writer") as granted, client(served, "guest") as other:
        for query in ("SELECT id FROM spread ORDER BY id LIMIT 1", "SELECT sum(id) FROM spread WHERE id * id = 1"):
            with closing(argosy.dbapi.connect(granted, autocommit=True)) as connection:
                assert connection.execute(query).fetchall() == [(1,)]
            with (
                closing(argosy.dbapi.connect(other, autocommit=True)) as connection,
                pytest.raises(argosy.dbapi.ProgrammingError, match="permission denied"),
            ):
                connection.execute(query)


def test_system_tables_show_no_verifier_and_no_sample(served):
    with served.connect("guest", dbname="store") as guest:
        for each in ("(rolpassword) FROM pg_authid", "(passwd) FROM pg_shadow", "(*) FROM pg_statistic"):
            assert guest.execute(f"SELECT count{each}").fetchone() == (0,)


def test_login_cannot_turn_off_triggers(served):
    assert "denied to set" in served.refusal("writer", dbname="store", options="-c session_replication_role=replica")


def test_cascade_finishes_after_its_commit_has_ended_the_right_to_a_table(served, monkeypatch):
    pushed = []

    def push_after_refresh(database, prefixes):
        refresh = pool.submit(refresh_grants, served)
        while not refresh.done():
            yield Sleep(0.01)
        refresh.result()
        yield from push_writers(database, prefixes)
        pushed.extend(prefixes)

    with served.connect(dbname="argosy") as root:
        root.execute("CREATE TYPE shade AS ENUM ('a'); ALTER TYPE shade OWNER TO guest")
        root.execute("CREATE TABLE shades (s shade PRIMARY KEY, n int); INSERT INTO shades VALUES ('a', 1)")
    monkeypatch.setattr("argosy.sql.statements.table.push_writers", push_after_refresh)
    with ThreadPoolExecutor(1) as pool, served.connect("guest", dbname="argosy") as guest:
        guest.execute("DROP TYPE shade CASCADE")
    assert pushed
    with client(served, "guest") as db:
        assert is_denied(lambda: db.runner.run(push_writers(db._core, pushed)))


def test_splits_and_grants_follow_the_statements_of_a_role_that_is_no_admin(served):
    ranges = "SELECT count(*) FROM pg_argosy_ranges WHERE tablename = 'presplit'"
    with served.connect(dbname="argosy") as root:
        root.execute("CREATE TABLE presplit (id int PRIMARY KEY, n int UNIQUE); ALTER TABLE presplit OWNER TO owner")
        root.execute("GRANT SELECT, TRUNCATE ON presplit TO writer")
        for each in served.db.runner.run(all_owners(served.db._core)):
            if each.table.name == "presplit":
                key = each.prefix + encode_value(5)
                served.db.runner.run(ask_pd(served.db._core, AdminSplit(key), Done))
                served.db.runner.run(ask_pd(served.db._core, KeepSplit(key), Done))
        for user, statement in (("writer", "TRUNCATE"), ("owner", "REINDEX TABLE"), ("writer", "TRUNCATE")):
            refresh_grants(served)
            with served.connect(user, dbname="argosy") as connection:
                connection.execute(f"{statement} presplit")
                assert connection.execute(ranges).fetchone() == (4,), statement
        root.execute("DROP TABLE presplit")
