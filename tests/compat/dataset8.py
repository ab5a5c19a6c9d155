"""The additional data in archives of format 8 and later: etcd keys, and what PostgreSQL connections define."""

from contextlib import contextmanager

import pytest

import argosy
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage.databases import resolve_database
from argosy.txn.etcd.errors import Compacted
from argosy.txn.etcd.model import DeleteRangeRequest, PutRequest, RangeRequest
from argosy.txn.etcd.store import EtcdStore
from tests.sql.support.postgres_client import PostgresClient

FIRST_FORMAT = 8
LEASE_ID, YEAR_SECONDS = -8, 365 * 86_400
ALL_KEYS = b"\x00"
SCHEMA = """
CREATE EXTENSION pgcrypto;
CREATE TYPE mood AS ENUM ('sad', 'happy');
ALTER TYPE mood ADD VALUE 'calm' BEFORE 'happy';
CREATE TABLE diary (
    id serial PRIMARY KEY,
    mood mood DEFAULT 'calm',
    title varchar CHECK (title !~ '^x'),
    weight real,
    tags text[] UNIQUE NULLS NOT DISTINCT,
    grid int[],
    rank int UNIQUE DEFERRABLE INITIALLY DEFERRED,
    twice int GENERATED ALWAYS AS (greatest(rank, NULL) * 2) STORED
);
CREATE INDEX ON diary (weight);
CREATE UNIQUE INDEX ON diary (lower(title) text_pattern_ops) WHERE rank > 0;
CREATE INDEX diary_tags ON diary USING gin (tags);
CREATE VIEW best AS SELECT id FROM diary ORDER BY mood DESC LIMIT 1;
INSERT INTO diary (mood, title, weight, tags, grid, rank) VALUES
    ('happy', 'One', 'NaN', '{a,NULL,""}', '{{1,2},{3,4}}', 1),
    (DEFAULT, 'Two', 0.1, NULL, '[0:0]={7}', 2);
"""
ROWS = [
    ("1", "happy", "One", "NaN", '{a,NULL,""}', "{{1,2},{3,4}}", "1", "2"),
    ("2", "calm", "Two", "0.1", None, "[0:0]={7}", "2", "4"),
]


@contextmanager
def connect(db: argosy.Database, name: str):
    database_id = db.runner.run(resolve_database(db._core.with_keyspace(SQL_SPACE), name))
    client = PostgresClient(PostgresEngine(db.router, database_id), db.runner.run)
    yield client
    client.wait(client.session.close())


def write(db: argosy.Database) -> None:
    with connect(db, "argosy") as pg:
        for statement in ("CREATE DATABASE gone", "CREATE DATABASE journal", "DROP DATABASE gone"):
            pg(statement)
    with connect(db, "journal") as pg:
        pg(SCHEMA)
    run, store = db.runner.run, EtcdStore(db._core)
    run(store.leases.grant(YEAR_SECONDS, LEASE_ID))
    for key, value in ((b"old", b"1"), (b"deleted", b"1"), (b"new", b"1"), (b"old", b"2")):
        revision = run(store.put(PutRequest(key, value))).revision
    run(store.put(PutRequest(b"leased", b"1", LEASE_ID)))
    run(store.delete_range(DeleteRangeRequest(b"deleted")))
    run(store.compact(revision))


def verify(db: argosy.Database, lease_id: int = LEASE_ID) -> None:
    """Check and use everything that `write` stored, and revoke its lease. A restore changes `lease_id`."""
    run, store = db.runner.run, EtcdStore(db._core)
    assert [each.lease for each in run(store.range(RangeRequest(b"leased"))).kvs] == [lease_id]
    run(store.leases.revoke(lease_id))
    new, old = run(store.range(RangeRequest(ALL_KEYS, ALL_KEYS))).kvs
    assert [(each.key, each.value, each.version) for each in (new, old)] == [(b"new", b"1", 1), (b"old", b"2", 2)]
    assert old.create_revision < new.create_revision < old.mod_revision
    assert run(store.put(PutRequest(b"new", b"2"))).revision > old.mod_revision
    with pytest.raises(Compacted):
        run(store.range(RangeRequest(b"old", revision=old.create_revision)))

    with pytest.raises(argosy.ArgosyError, match="3D000"), connect(db, "gone"):
        pass
    with connect(db, "journal") as pg:
        assert pg.text("SELECT * FROM diary ORDER BY id") == ROWS
        assert pg("SELECT id FROM diary WHERE weight = 'NaN'") == pg("TABLE best") == [(1,)]
        assert (
            pg.value(
                "SELECT count(*) FROM pg_extension, pg_class WHERE extname = 'pgcrypto' AND relname = 'diary_tags'"
            )
            == 1
        )
        pg("UPDATE diary SET rank = 3 - rank")
        for values, state in (("'x', '{}', 3", "23514"), ("'ONE', '{}', 3", "23505"), ("'New', NULL, 3", "23505")):
            assert pg.error(f"INSERT INTO diary (title, tags, rank) VALUES ({values})").state == state
        assert pg("INSERT INTO diary (tags, rank) VALUES ('{}', 3) RETURNING id > 2, twice") == [(True, 6)]
