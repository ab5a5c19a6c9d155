"""Tests of the lease objects of the sync and async APIs, on real nodes."""

import pickle
import threading

import anyio
import pytest

import argosy
import argosy.testing
from argosy.txn.leases.client import lease_client
from tests.argosy.event_loops import on_each_loop


def test_a_lease_block_deletes_its_keys(opener):
    with opener() as db:
        with db.lease(60) as lease:
            db.put("a", "1", lease=lease)
            db.run(lambda tx: tx.put("b", "2", lease=lease))
            lease.keep_alive()
            assert (lease.ttl, lease.keys(), lease.expired) == (60, [b"a", b"b"], False)
            assert 0 < lease.remaining < 60
            assert lease.id in [each.id for each in db.leases()]
            with pytest.raises(TypeError, match="pass its id"):
                pickle.dumps(lease)
        assert (db.count(), lease.remaining, lease.expired) == (0, 0, True)
        lease.revoke()


@on_each_loop
async def test_an_async_lease_is_entered_or_awaited(db):
    async with db.lease(60) as lease:
        async with db.transaction() as tx:
            tx.put("a", "1", lease=lease)
        await lease.keep_alive()
        assert await lease.keys() == [b"a"]
    assert await db.count() == 0
    with pytest.raises(argosy.LeaseExpired):
        async with db.transaction() as tx:
            tx.put("a", "1", lease=lease)
    with pytest.raises(argosy.BadType, match="await"):
        await db.put("a", "1", lease=db.lease(60))
    other = await db.lease(60)
    await db.put("b", "2", lease=other)
    assert other.id in [each.id for each in await db.leases()]
    assert await db.revoke_lease(other.id)
    assert other.expired


@on_each_loop
async def test_a_cancelled_block_still_revokes(db):
    with anyio.CancelScope() as scope:
        async with db.lease(3600) as lease:
            await db.put("a", "1", lease=lease)
            scope.cancel()
            await anyio.sleep_forever()
    with anyio.fail_after(60):
        while await db.get("a") is not None:
            pass


def test_an_async_lease_lives_through_virtual_time():
    async def main(cluster):
        async with cluster.database.lease(2) as lease:
            await cluster.database.put("kept", "", lease=lease)
            await cluster.database.put("brief", "", ttl=2)
            await anyio.sleep(20)
            return await cluster.database.get_many(["kept", "brief"]), lease.remaining > 1

    assert argosy.testing.run(main) == ([b"", None], True)


def test_closing_revokes_only_the_shared_lease(served_node):
    address, served = served_node
    with argosy.connect(address) as db:
        own, shared = db.lease(60), db.runner.run(lease_client(db._core).shared())
    assert (served.revoke_lease(own.id), served.revoke_lease(shared.id)) == (True, False)
    with own:  # The end of the block does not mind that the database is closed.
        pass


@on_each_loop
async def test_closing_an_async_database_revokes_the_shared_lease(opener):
    async with opener() as db:
        shared = await db._runner.run(lease_client(db._core).shared())
    async with opener() as db:
        assert not await db.revoke_lease(shared.id)


@pytest.mark.parametrize(
    "arguments",
    [
        *[{"ttl": ttl} for ttl in (0, float("nan"), 1e12, "5", True)],
        *[{"lease": lease} for lease in (0, "x", 1 << 64)],
        {"lease": 1, "ttl": 5},
        {"ttl": 5, "if_version": -1},
    ],
)
def test_bad_arguments_write_nothing(served_node, arguments):
    _, db = served_node
    with pytest.raises(argosy.BadInput):
        db.put("bad", "", **arguments)
    assert "bad" not in db


def test_a_connection_gets_a_thread_only_for_keep_alives(served_node):
    before = set(threading.enumerate())
    with argosy.connect(served_node[0]) as db:
        db.put("a", "1", ttl=60)
        assert set(threading.enumerate()) <= before
        with db.lease(60), db.lease(30):
            assert len(set(threading.enumerate()) - before) == 1
    assert set(threading.enumerate()) <= before
