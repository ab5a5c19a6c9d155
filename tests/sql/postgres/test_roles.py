"""Roles and grants in a cluster that cannot enforce them. tests/live/postgres/test_privileges.py has the others."""

import pytest

from argosy.sql.statements.privileges import users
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


def test_released_statements_accept_an_unknown_role(pg):
    pg("CREATE TABLE t (n int)")
    for each in RELEASED:
        assert "does not exist" in warnings_of(pg, each)


def test_earlier_cluster_version_accepts_only_the_released_statements(pg, monkeypatch):
    pg("CREATE TABLE t (n int); CREATE USER ann")
    monkeypatch.setattr(users, "PRIVILEGES_VERSION", 1_000)
    for each in RELEASED:
        assert "need cluster version" in warnings_of(pg, each)
    assert pg(OWNER) != [("ann",)]
    assert pg.error("CREATE USER bob").state == pg.error("GRANT SELECT ON t TO ann").state == "0A000"


def test_limits_and_builtin_roles_need_their_cluster_version(pg, at_version):
    pg("CREATE SCHEMA s; CREATE USER ann")
    pg("CREATE DATABASE d")
    with at_version(13):
        for each in (
            "GRANT pg_monitor TO ann",
            "CREATE USER bob IN ROLE pg_read_all_data",
            "ALTER ROLE ann SET argosy.max_lock_timeout = 5",
            "ALTER DATABASE d SET argosy.max_lock_timeout = 5",
            "ALTER DATABASE d SET argosy.size_limit = 5",
        ):
            assert "cluster version 14" in pg.error(each).message


def test_a_stored_order_with_the_day_first_needs_its_cluster_version(pg, at_version):
    pg("CREATE SCHEMA s; CREATE USER ann")
    pg("CREATE DATABASE d")
    with at_version(14):
        for each in ("ROLE ann", "DATABASE d"):
            assert "cluster version 15" in pg.error(f"ALTER {each} SET DateStyle = 'ISO, DMY'").message
