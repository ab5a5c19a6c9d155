"""Barriers: groups, timeouts and parties that go away."""

import pytest
import trio

import argosy
from tests.txn.recipes.support import entries, simulated


@simulated
async def test_parties_pass_in_full_groups(cluster, db):
    barrier, indexes = db.barrier("b", 3), []

    async def wait():
        indexes.append(await barrier.wait())

    async with trio.open_nursery() as nursery:
        for _ in range(8):
            nursery.start_soon(wait)
        await cluster.run_for(3)
        assert sorted(indexes) == [0, 0, 1, 1, 2, 2]
        await wait()
    assert sorted(indexes) == [0, 0, 0, 1, 1, 1, 2, 2, 2]
    assert await entries(db, "barrier") == []


@simulated
async def test_party_that_timed_out_was_cancelled_or_expired_is_not_counted(cluster, db):
    barrier = db.barrier("b", 2)
    with trio.move_on_after(0.5):
        await barrier.wait()
    await cluster.run_for(0.2)
    with pytest.raises(argosy.LeaseExpired):
        await db.barrier("b", 2, lease=await db.lease(1, keep_alive=False)).wait()
    for seconds in (0, 0.5):
        with pytest.raises(TimeoutError):
            await barrier.wait(seconds)
    assert await entries(db, "barrier") == []


@simulated
async def test_another_number_of_parties_is_rejected(cluster, db):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(db.barrier("b", 2).wait)
        await cluster.run_for(0.5)
        with pytest.raises(argosy.BadInput, match="in use with 2 parties"):
            await db.barrier("b", 1).wait()
        assert await db.barrier("b", 2).wait(0) == 1
