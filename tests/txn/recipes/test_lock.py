"""Locks, semaphores, elections and guards: order, fencing, loss and cleanup."""

import pytest
import trio

import argosy
from tests.txn.recipes.support import cut_off, entries, simulated


@simulated
async def test_waiters_are_served_in_order_and_skip_one_that_left(cluster, db):
    served = []

    async def contend(number, seconds):
        lock = db.lock("a")
        if await lock.try_acquire(seconds):
            served.append((number, lock.token))
            await lock.release()

    async with trio.open_nursery() as nursery, db.lock("a"):
        for number, seconds in enumerate((None, 0.5, None, None)):
            nursery.start_soon(contend, number, seconds)
            await cluster.run_for(0.2)
        await cluster.run_for(1)
        assert not served
    assert [number for number, _ in served] == [0, 2, 3]
    assert served[0][1] < served[1][1] < served[2][1]
    assert await entries(db) == []


@simulated
async def test_timeout_leaves_no_entry_and_names_are_independent(cluster, db):
    async with db.lock("a"), db.lock("a/b"), db.semaphore("a", 1):
        assert not await db.lock("a").try_acquire()
        started = cluster.now
        with pytest.raises(TimeoutError, match="lock 'a'"):
            await db.lock("a", timeout=2).acquire()
        assert 1.99 < cluster.now - started < 2.3
        assert len(await entries(db)) == 2


@simulated
async def test_lock_object_is_reusable_but_not_reentrant(cluster, db):
    lock = db.lock("a")
    async with lock:
        first = lock.token
        with pytest.raises(argosy.BadInput, match="not reentrant"):
            await lock.acquire()
        assert lock.held
    assert not lock.held
    await lock.release()
    async with lock:
        assert lock.token > first


@simulated
async def test_semaphore_admits_its_permits_and_rejects_another_number(cluster, db):
    first, second = await db.semaphore("s", 2).acquire(), await db.semaphore("s", 2).acquire()
    assert not await db.semaphore("s", 2).try_acquire(0.3)
    for seconds in (0, 1):
        with pytest.raises(argosy.BadInput, match="in use with 2 permits"):
            await db.semaphore("s", 3).try_acquire(seconds)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(db.semaphore("s", 2).acquire)
        await cluster.run_for(0.3)
        await second.release()
    assert first.held
    assert len(await entries(db, "semaphore")) == 2


@pytest.mark.parametrize("writes", [True, False])
@simulated
async def test_commit_after_the_lease_expired_raises_lock_lost(cluster, db, writes):
    lock = await db.lock("a", lease=await db.lease(1, keep_alive=False)).acquire()
    attempts = []

    async def pause(tx):
        attempts.append(tx)
        await tx.guard(lock)
        if writes:
            tx.put("k", "late")
        await cluster.run_for(2)

    with pytest.raises(argosy.LockLost):
        await db.run(pause)
    assert len(attempts) == 1
    assert await db.get("k") is None


@simulated
async def test_guard_holds_although_it_was_cancelled_or_its_error_was_ignored(cluster, db):
    lock = await db.lock("a").acquire()
    await lock.release()

    async def cancel(tx):
        with trio.CancelScope(deadline=0):
            await tx.guard(lock)
        tx.put("k", "v")

    async def ignore(tx):
        with pytest.raises(argosy.LockLost):
            await tx.guard(lock)
        tx.put("k", "v")

    for function in (cancel, ignore):
        with pytest.raises(argosy.LockLost):
            await db.run(function)
    assert await db.get("k") is None


@simulated
async def test_conflict_and_early_snapshot_stay_retryable_under_a_held_lock(cluster, db):
    with pytest.raises(argosy.Aborted, match="began before"):
        async with db.transaction() as tx:
            await tx.get("k")
            lock = await db.lock("a").acquire()
            await tx.guard(lock)
    with pytest.raises(argosy.Aborted, match="was changed"):
        async with db.transaction() as tx:
            await tx.guard(lock)
            tx.put("other", await tx.get("k", b""))
            await db.put("k", "changed")


@simulated
async def test_holder_learns_of_a_revocation_and_of_an_outage(cluster, db):
    lease = await db.lease(60, keep_alive=False)
    lock = await db.lock("a", lease=lease).acquire()
    assert not await lock.wait_lost(0.5)
    await db.revoke_lease(lease.id)
    assert await lock.wait_lost(0.5)

    lock = await db.lock("a").acquire()
    cut_off(cluster)
    started = cluster.now
    assert await lock.wait_lost()
    assert 5 < cluster.now - started < 10
    assert not lock.held


@simulated
async def test_waiter_whose_lease_expires_is_told_and_the_shared_lease_is_replaced(cluster, db):
    async with db.lock("a"):
        with pytest.raises(argosy.LeaseExpired):
            await db.lock("a", lease=await db.lease(1, keep_alive=False)).acquire()
    cut_off(cluster)
    await cluster.run_for(12)
    cluster.heal()
    async with db.lock("a") as lock:
        assert lock.held


@simulated
async def test_cancellation_at_any_moment_leaves_no_entry(cluster, db):
    async def use():
        async with db.lock("a"):
            pass

    await use()
    started = cluster.now
    await use()
    duration = cluster.now - started
    for step in range(24):
        with trio.move_on_after(duration * step / 20):
            await use()
        await cluster.run_for(0.2)
        assert await entries(db) == []


@simulated
async def test_release_during_an_outage_finishes_in_the_background(cluster, db):
    lock = await db.lock("a", lease=await db.lease(600)).acquire()
    cut_off(cluster)
    await lock.release()
    await cluster.run_for(15)
    cluster.heal()
    assert await db.lock("a").try_acquire(15)


@simulated
async def test_observer_sees_every_leader_even_if_its_wait_is_cancelled(cluster, db):
    election = db.election("e")
    leaders = election.observe()
    assert await anext(leaders) is None
    with trio.move_on_after(0.5):
        await anext(leaders)
    async with election.campaign("first") as first:
        with pytest.raises(TimeoutError):
            await election.campaign("impatient", timeout=0.1)
        assert await election.leader() == argosy.Leader(b"first", first.token)
    second = await election.campaign("second")
    seen = [await anext(leaders) for _ in range(3)]
    assert seen == [argosy.Leader(b"first", first.token), None, argosy.Leader(b"second", second.token)]
