"""Roles and grants in a cluster that cannot enforce them. tests/live/postgres/test_privileges.py has the others."""

import pytest

from argosy.txn.access.editing import change_rules

RELEASED = (
    "ALTER TABLE t OWNER TO ann",
    "GRANT USAGE ON SCHEMA public TO ann",
    "CREATE SCHEMA s AUTHORIZATION ann",
    "CREATE DATABASE d OWNER ann",
)
OWNER = "SELECT tableowner FROM pg_tables WHERE tablename = 't'"


@pytest.fixture(autouse=True)
def _remove_users(pg):
    """Remove the users afterwards, because other tests share the node."""
    yield
    pg("DROP SCHEMA s")
    pg("DROP DATABASE d")
    pg.wait(change_rules(pg.engine.database.router, lambda rules: rules.replace(users=()), 30.0))


def warnings_of(pg, statement):
    pg.session.notices.clear()
    pg(statement)
    return str(pg.session.notices)


def test_statements_are_stored_without_a_warning_while_access_control_is_off(pg):
    pg("CREATE TABLE t (n int)")
    for each in ("CREATE USER ann", *RELEASED, "REVOKE ALL ON t FROM PUBLIC"):
        assert warnings_of(pg, each) == "[]"
    assert pg(OWNER) == [("ann",)]


def test_grant_to_a_predefined_role_warns_and_gives_nothing(pg):
    pg("CREATE USER ann IN ROLE pg_monitor; CREATE USER bob; CREATE SCHEMA s; CREATE TABLE s.t (n serial)")
    pg("CREATE DATABASE d")
    for each in (
        "GRANT SELECT ON ALL TABLES IN SCHEMA s TO pg_monitor, bob",
        "GRANT ALL ON SEQUENCE s.t_n_seq TO pg_read_all_stats",
        "GRANT CONNECT ON DATABASE d TO pg_read_all_data",
        "ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT ON TABLES TO pg_monitor",
        "REVOKE ALL ON s.t FROM pg_monitor",
    ):
        assert "no owner or privilege was changed" in warnings_of(pg, each)
    pg("CREATE TABLE s.u (n int)")
    for user, table, expected in ("ann", "s.t", False), ("ann", "s.u", False), ("bob", "s.t", True):
        assert pg.value(f"SELECT has_table_privilege('{user}', '{table}', 'SELECT')") is expected
    assert pg.error("GRANT SELECT ON missing TO pg_monitor").state == "42P01"
    assert pg.error("GRANT SELECT ON s.t TO pg_misspelled").state == "42704"
    pg("DROP TABLE s.t, s.u")


def test_released_statements_accept_an_unknown_role(pg):
    pg("CREATE TABLE t (n int)")
    for each in RELEASED:
        assert "does not exist" in warnings_of(pg, each)
