"""The table functions for keys and mappings need the rights of `db.scan`, by whatever path a statement reaches them."""

import pytest

import argosy
from argosy.ranges.placement.protocol.access import Grant
from argosy.txn.access import editing
from tests.live.postgres.logins_support import VERIFIER, access_control, client, fails, node, refresh_grants  # noqa: F401

GRANTS = {
    "app": (Grant("read", "prefix", b"app/"),),
    "items": (Grant("read", "prefix", b"\xfe\x20app/m\x00"),),
    "tables": (Grant("write", "sql"),),
    "guest": (),
}
SETUP = """
CREATE VIEW keys AS SELECT key FROM argosy_keys('app/');
CREATE FUNCTION count_keys() RETURNS bigint STABLE LANGUAGE sql AS $$SELECT count(*) FROM argosy_keys('app/')$$;
CREATE TABLE log (n bigint);
CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS
    $$BEGIN NEW.n := (SELECT count(*) FROM argosy_keys('app/')); RETURN NEW; END$$;
CREATE TRIGGER fill BEFORE INSERT ON log FOR EACH ROW EXECUTE FUNCTION fill();
GRANT ALL ON keys, log TO app, items, guest;
"""
READS = (
    "SELECT * FROM argosy_keys('app/')",
    "SELECT * FROM argosy_mapping('app/m')",
    "TABLE keys",
    "SELECT count_keys()",
    "INSERT INTO log VALUES (0)",
    "EXPLAIN ANALYZE TABLE keys",
)


def test_only_the_roles_of_the_session_open_keys(node):  # noqa: F811
    node.db.batch({"app/1": "1", "secret": "2"}.items())
    node.db.mapping("app/m")[1] = 2
    for name, grants in GRANTS.items():
        node.change(editing.add_user, name, grants, VERIFIER)
    with access_control(node), node.gateway():
        with node.connect() as root:
            root.execute(SETUP)
            assert [fails(root, each) for each in READS] == [None] * len(READS)
        refresh_grants(node)
        with node.connect("app") as app, client(node, "app") as db:
            assert [fails(app, each) for each in READS] == [None] * len(READS)
            for arguments in ("", "'app'", "'app/', NULL", "'secret'", "'absent'"):
                assert fails(app, f"SELECT * FROM argosy_keys({arguments}) LIMIT 1") == "42501", arguments
            assert fails(app, "SELECT * FROM argosy_mapping('absent')") == "42501"
            with pytest.raises(argosy.PermissionDenied):
                list(db.scan(prefix="app", limit=1))
        for name in ("tables", "guest"):
            with node.connect(name) as connection:
                assert fails(connection, "TABLE log") is None
                assert [fails(connection, each) for each in READS] == ["42501"] * len(READS), name
        with node.connect("items") as items:  # Its prefix covers only the items, so it may read their description.
            assert items.execute("SELECT key, value FROM argosy_mapping('app/m')").fetchall() == [("1", 2)]
            assert fails(items, "SELECT * FROM argosy_mapping('app/m', 'json')") == "22023"
            assert items.execute("SELECT key, value FROM argosy_mapping('app/m', 'cbor')").fetchall() == [("1", 2)]
