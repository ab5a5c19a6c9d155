"""A load is either published or reclaimed, at every isolation level."""

from functools import partial

import pytest

import argosy
from argosy.node.base.codec import decode_plain, encode_plain
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.key_encoding import dropped_key, lease_key
from argosy.sql.storage.login_settings import LoginSettings
from argosy.sql.storage.unpublished import storage
from argosy.sql.storage.unpublished.leases import end_leases, revoke_leases
from argosy.txn.gc.dropped_tables import DroppedTableCleaner, delete_page
from tests.compat.dataset8 import connect

ROWS = [(1,), (2,), (3,)]
LOADS = ("TRUNCATE t; INSERT INTO t VALUES (7)", "ALTER TABLE t ALTER a TYPE text", "CREATE INDEX ON t (a)")


@pytest.fixture(params=["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def pg(request):
    """Yield a client in a transaction, whose commit spills its unpublished storage."""
    with argosy.open(":memory:") as db, connect(db, "argosy") as client:
        client("CREATE TABLE t (a int); INSERT INTO t VALUES (1), (2), (3)")
        client.engine.load_limits = storage.LoadLimits(inline_bytes=0, inline_index_rows=1)
        client.session = PostgresSession(client.engine, "argosy", "argosy", 2, {}, None, LoginSettings(True))
        client(f"BEGIN ISOLATION LEVEL {request.param}")
        yield client


@pytest.mark.parametrize("is_old_client", [False, True])
def test_collection_leaves_the_lease_of_a_commit_alone(pg, monkeypatch, is_old_client):
    database = pg.engine.database
    safe_point = pg.wait(database.router.get_timestamps())

    def collect_first(prefixes, transaction):
        (prefix,) = prefixes
        stored_ts, *_ = decode_plain((yield from database.get(lease_key(prefix))))
        assert stored_ts > safe_point
        if is_old_client:
            yield from database.put(lease_key(prefix), encode_plain((0, prefix)))
        yield from DroppedTableCleaner(database).resume(safe_point)
        assert (yield from database.get(lease_key(prefix))) is not None
        yield from end_leases(prefixes, transaction)

    monkeypatch.setattr(storage, "end_leases", collect_first)
    pg("CREATE TABLE copy AS SELECT a FROM t")
    pg("COMMIT")
    assert pg("SELECT a FROM copy ORDER BY a") == ROWS


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("load", LOADS)
@pytest.mark.parametrize("moment", ["before", "before, and purged", "after"])
def test_revocation_around_the_end_of_the_leases_fails_the_commit(pg, monkeypatch, load, moment):
    database = pg.engine.database

    def revoke(prefixes, transaction):
        (prefix,) = prefixes
        if moment == "after":
            yield from end_leases(prefixes, transaction)
        yield from database.run(partial(revoke_leases, prefixes))
        if "purged" in moment:
            yield from database.run(partial(delete_page, dropped_key(prefix), prefix, prefix))
        if moment != "after":
            yield from end_leases(prefixes, transaction)

    monkeypatch.setattr(storage, "end_leases", revoke)
    pg(load)
    with pytest.raises(SqlError) as raised:
        pg("COMMIT")
    assert raised.value.state == "40001"
    assert pg("SELECT a FROM t ORDER BY a") == ROWS


def test_transaction_can_drop_the_storage_that_it_has_loaded(pg):
    pg("; ".join(LOADS))
    pg("COMMIT")
    assert pg("SELECT a FROM t") == [("7",)]
