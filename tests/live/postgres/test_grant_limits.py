"""Reads from before a grant, and writes with only some privileges, on the PostgreSQL port and with a certificate."""

from contextlib import closing

import pytest

import argosy
import argosy.dbapi
from argosy.bench.harness.cluster import wait_for
from tests.live.postgres.logins_support import VERIFIER, access_control, client, fails, refresh_grants
from tests.live.postgres.logins_support import node as node
from tests.live.postgres.raw_requests import permitted, storage_of


@pytest.fixture(scope="module")
def root(node):
    with access_control(node), node.gateway(), node.connect() as connection:
        connection.execute(f"CREATE USER bob PASSWORD '{VERIFIER}'; CREATE ROLE team")
        yield connection


def create(node, root, name):
    root.execute(f"CREATE TABLE {name} (id serial PRIMARY KEY, n int UNIQUE); INSERT INTO {name} (n) VALUES (7)")
    return storage_of(node.db, "argosy", name)


def test_past_needs_the_grant_then_and_now_but_only_the_present_roles(node, root):
    def after(statement):
        root.execute(statement)
        return storage_of(node.db, "argosy", "t")

    def reads(storage):
        with node.connect("bob") as bob, client(node, "bob") as db:
            bob.execute(f"BEGIN; SET TRANSACTION SNAPSHOT '{storage.timestamp}'")
            return permitted(db, storage, ["read the past", "watch"]) | {fails(bob, "TABLE t") or "select"}

    created = create(node, root, "t")
    for_team, revoked = after("GRANT SELECT ON t TO team"), after("REVOKE SELECT ON t FROM team")
    granted = after("GRANT SELECT ON t TO bob")
    assert reads(granted) == {"read the past", "watch", "select"}
    assert reads(created) == reads(for_team) == reads(revoked) == {"42501"}
    root.execute("GRANT team TO bob")
    wait_for("the membership", lambda: reads(for_team) == {"read the past", "select"})
    assert reads(revoked) == {"42501"}


def test_grant_does_not_open_the_rows_that_were_truncated_or_hidden_before(node, root):
    truncated, hidden = create(node, root, "emptied"), create(node, root, "hidden")
    root.execute("TRUNCATE emptied; ALTER TABLE hidden ENABLE ROW LEVEL SECURITY; GRANT SELECT ON hidden TO bob")
    hidden = storage_of(node.db, "argosy", "hidden")
    root.execute("GRANT SELECT ON emptied TO bob; ALTER TABLE hidden DISABLE ROW LEVEL SECURITY")
    with node.connect("bob") as bob, client(node, "bob") as db:
        assert permitted(db, storage_of(node.db, "argosy", "emptied"), ["read rows"])
        assert not permitted(db, truncated, ["read rows"]) | permitted(db, hidden, ["read the past"])
        bob.execute(f"BEGIN; SET TRANSACTION SNAPSHOT '{hidden.timestamp}'")
        assert bob.execute("TABLE hidden").fetchall() == []


@pytest.mark.parametrize("privileges", ["INSERT", "INSERT, UPDATE", "UPDATE, DELETE"])
def test_certificate_writes_only_with_all_three_privileges(node, root, privileges):
    create(node, root, "journal")
    root.execute(f"GRANT SELECT, {privileges} ON journal TO bob")
    refresh_grants(node)
    with client(node, "bob") as db, closing(argosy.dbapi.connect(db, autocommit=True)) as bob:
        for each in ("UPDATE journal SET n = 0", "DELETE FROM journal", "INSERT INTO journal VALUES (2, 2)"):
            with pytest.raises(argosy.dbapi.ProgrammingError, match="the PostgreSQL port accepts each privilege"):
                bob.execute(each)
        assert bob.execute("SELECT * FROM journal").fetchall() == [(1, 7)]
    root.execute("DROP TABLE journal")
