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


def test_released_statements_accept_an_unknown_role(pg):
    pg("CREATE TABLE t (n int)")
    for each in RELEASED:
        assert "does not exist" in warnings_of(pg, each)
