"""The cluster version that an entry declares is enforced wherever the catalog can refer to the entry."""

from dataclasses import replace

import pytest

from argosy.node.protocol.versions import CLUSTER_VERSIONS
from argosy.sql.base.datatypes.builtin.uuid import Uuid
from argosy.sql.base.dialect import Dialect
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.statements.schema import requirements
from argosy.sql.storage.descriptors import Index

NEWEST = CLUSTER_VERSIONS.highest
SCHEMA = """
CREATE TABLE t (s text);
CREATE OR REPLACE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'
"""
WITH_TYPE = (
    "CREATE TABLE u (x {})",
    "CREATE TABLE u AS SELECT NULL::{} x",
    "ALTER TABLE t ADD x {}",
    "ALTER TABLE t ALTER s TYPE {} USING NULL",
    "CREATE TYPE c AS (x {})",
    "CREATE DOMAIN d AS {}",
    "CREATE FUNCTION f(x {}) RETURNS int RETURN 1",
    "CREATE FUNCTION f() RETURNS {} LANGUAGE plpgsql AS 'BEGIN END'",
)
WITH_EXPRESSION = (
    "ALTER TABLE t ALTER s SET DEFAULT {} || random()",
    "ALTER TABLE t ADD CHECK (s > {})",
    "ALTER TABLE t ADD g text GENERATED ALWAYS AS (s || {}) STORED",
    "CREATE INDEX ON t ((s || {}))",
    "CREATE INDEX ON t (s) WHERE s > {}",
    "CREATE VIEW v AS WITH w AS (SELECT 1 n FROM t WHERE s > {}) SELECT n FROM w",
    "CREATE DOMAIN d AS text CHECK (VALUE > {})",
    "CREATE DOMAIN d AS text DEFAULT {}",
    "CREATE FUNCTION f(x text DEFAULT {}) RETURNS int RETURN 1",
    "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW WHEN (NEW.s > {}) EXECUTE FUNCTION fire()",
)


@pytest.fixture(autouse=True)
def new_entries(monkeypatch):
    """Pretend that the newest cluster version has added `uuid` and `initcap`."""
    overloads = rules_of(Dialect.POSTGRES).functions.overloads
    later = [replace(each, function=replace(each.function, since=NEWEST)) for each in overloads["initcap"]]
    monkeypatch.setitem(overloads, "initcap", later)
    monkeypatch.setattr(Uuid, "since", NEWEST)
    yield
    requirements._stored_requirements.cache_clear()


def test_nothing_stores_a_new_type_or_function_before_its_version(pg, at_version):
    pg(SCHEMA)
    statements = [each.format(kind) for each in WITH_TYPE for kind in ("uuid", "uuid[]")]
    statements += [each.format(value) for each in WITH_EXPRESSION for value in ("initcap('a')", "NULL::uuid::text")]
    for each in statements:
        with at_version(NEWEST - 1):
            assert f"needs cluster version {NEWEST}, and it is {NEWEST - 1}" in pg.error(each).message, each
        pg(f"BEGIN; {each}; ROLLBACK")


def test_queries_and_a_users_function_of_the_same_name_need_no_version(pg, at_version):
    with at_version(NEWEST - 1):
        pg("CREATE TABLE t AS SELECT initcap('a'), NULL::uuid::text")
        pg("BEGIN; CREATE FUNCTION initcap(n int) RETURNS int RETURN n; CREATE VIEW v AS SELECT initcap(1); ROLLBACK")


def test_nothing_stores_a_new_field_before_its_version(pg, at_version, monkeypatch):
    monkeypatch.setattr(Index.__dataclass_fields__["bucket_count"], "metadata", {"since": NEWEST})
    pg("CREATE TABLE t (n int)")
    with at_version(NEWEST - 1):
        pg("CREATE INDEX ON t (n)")
        assert "bucket_count needs" in pg.error("CREATE INDEX ON t (n) WITH (bucket_count = 2)").message
