"""Statements of PostgreSQL sessions run with their user's rights."""

import pytest

from argosy.ranges.placement.protocol.access import GetAccessRules
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.backend import Backend
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.key_notation import SqlNotation
from argosy.sql.storage.key_owners import all_owners
from argosy.txn.access.acting import act_as, act_in_sql
from tests.sql.support.postgres_client import PostgresClient
from tests.txn.access.cluster_support import cluster  # noqa: F401


def test_roles_limit_queries_writes_and_advisory_locks(cluster):  # noqa: F811
    def connect(user):
        database = cluster.database
        return PostgresClient(PostgresEngine(database.router), lambda each: database.runner.run(act_as(user, each)))

    writer, reader, nobody = map(connect, ("sql_writer", "sql_reader", "nobody"))
    writer("SELECT pg_advisory_lock(1)")
    writer("CREATE TABLE t (k serial); INSERT INTO t DEFAULT VALUES")
    assert (writer.value("SELECT pg_advisory_unlock(1)"), reader("TABLE t")) == (True, [(1,)])
    for text in ("DELETE FROM t", "SELECT 1; DELETE FROM t", "SELECT nextval('t_k_seq')", "SELECT pg_advisory_lock(1)"):
        assert reader.error(text).state == "42501", text
    assert (reader("ANALYZE t"), reader("TABLE pg_stats")) == ("ANALYZE", [])
    writer("ANALYZE t")
    assert reader("SELECT attname FROM pg_stats") == [("k",)]
    assert nobody.error("TABLE pg_stats").state == "42501"
    for text in ("TABLE t", "PREPARE p AS TABLE t", "SELECT relname FROM pg_class", "COPY t TO STDOUT"):
        assert nobody.error(text).state == "42501", text
    for text in ("CREATE DATABASE d", "SELECT setval('t_k_seq', 9)", "TRUNCATE t", "COPY t FROM STDIN"):
        with pytest.raises(SqlError, match="42501"):
            reader.answers(text, [b"5\n"])
    writer("CREATE FUNCTION wipe() RETURNS void LANGUAGE sql AS 'DELETE FROM t'")
    for text in ("SELECT wipe()", "DROP FUNCTION wipe"):
        assert reader.error(text).state == "42501", text
    reader("BEGIN; SAVEPOINT s; DELETE FROM t; RELEASE s")
    assert (reader.error("COMMIT").state, writer("TABLE t")) == ("42501", [(1,)])


def test_explain_shows_no_cached_statistics_after_the_right_to_read_is_gone(cluster):  # noqa: F811
    database = cluster.database
    user = "sql_writer"
    pg = PostgresClient(PostgresEngine(database.router), lambda each: database.runner.run(act_as(user, each)))
    pg("CREATE TABLE t (k int)")
    while pg.engine.catalog_version.current is None:
        pg("EXPLAIN TABLE t")
    user = "nobody"
    assert pg.error("EXPLAIN TABLE t").state == "42501"


def test_view_of_ranges_shows_only_keys_that_the_user_may_read(cluster):  # noqa: F811
    run, router = cluster.database.runner.run, cluster.database.router
    admin = PostgresClient(PostgresEngine(router), run)
    admin("CREATE ROLE ann LOGIN")
    admin("CREATE SCHEMA closed")
    for name in ("secret", "shared", "filtered", "closed.t"):
        admin(f"CREATE TABLE {name} (k int PRIMARY KEY)")
        notation = SqlNotation(run(all_owners(cluster.database._core)))
        run(router.call_pd(AdminSplit(notation.parse(f"sql:argosy.{name}(5)")), 10.0))
    admin("GRANT SELECT ON shared, filtered, closed.t TO ann; ALTER TABLE filtered ENABLE ROW LEVEL SECURITY")
    assert admin("SELECT count(*), count(bytes) FROM pg_argosy_ranges WHERE relid = 'secret'::regclass") == [(2, 2)]
    reader = PostgresClient(PostgresEngine(router), lambda each: run(act_as("sql_reader", each)))
    assert reader("SELECT count(*), count(bytes) FROM pg_argosy_ranges WHERE tablename = 'secret'") == [(2, 0)]
    ann = PostgresClient(PostgresEngine(router), lambda each: run(act_in_sql("ann", True, each)))
    rules = run(router.call_pd(GetAccessRules(), 10.0))
    ann.engine.checks_privileges = True
    rights = Backend(is_admin=False, can_write=False, role_id=rules.find("ann").sql.id, rules=lambda: rules)
    ann.session = PostgresSession(ann.engine, "ann", "argosy", 1, {}, rights)
    assert ann("SELECT start_name, end_name, bytes FROM pg_argosy_ranges") == [
        (None, "sql:argosy.shared(5)", None),
        ("sql:argosy.shared(5)", None, None),
    ]
