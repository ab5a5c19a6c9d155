"""Tests of the documented rules N2, N3, Q4 and Q7 for locks and contended keys. Times are simulated."""

import asyncio
import io
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from random import Random

import pytest

import argosy
import argosy.testing
from argosy.ranges.base.keys import LOCK_MARKS
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import Router
from argosy.txn.client.context import MemoryLimits
from argosy.txn.contention.lock_messages import LockKeys

pytestmark = pytest.mark.usefixtures("calm_network")


def simulate(main, nodes=3):
    return argosy.testing.run(main, nodes=nodes, seed=2, library="asyncio")


async def transfer(tx):
    tx.add("account", 1)
    tx.add("zero", -1)


@asynccontextmanager
async def updating(cluster, keys, seconds):
    """Keep updating each key in a task of another client, and yield the list of the keys that were committed."""
    commits, rng = [], Random(0)

    async def update(tx, key):
        value = await tx.get(key, b"0")
        await cluster.run_for(seconds * rng.uniform(0.7, 1.0))
        tx.put(key, value)

    async def keep_updating(db, key):
        while True:
            with suppress(argosy.Aborted):
                await db.run(update, key)
                commits.append(key)

    async with argosy.connect("any:1") as db, asyncio.TaskGroup() as group:
        tasks = [group.create_task(keep_updating(db, key)) for key in keys]
        yield commits
        for each in tasks:
            each.cancel()


async def longest_of(cluster, call, times, pause):
    longest = 0.0
    for _ in range(times):
        await cluster.run_for(pause)
        began = cluster.now
        await call()
        longest = max(longest, cluster.now - began)
    return longest


def test_priorities_without_a_snapshot_are_unique_and_rise():
    one, other = (Router(RangeCache(), Random(0).random, float) for _ in range(2))
    one.own_ts, other.own_ts = 1 << 16, 2 << 16
    one.latest_ts = other.latest_ts = 2 << 16
    first, second = ([router.new_priority() for _ in range(20_000)] for router in (one, other))
    ordered = [one.own_ts, *first, other.own_ts, *second, 3 << 16]
    assert ordered == sorted(set(ordered))


def test_transaction_that_only_adds_waits_for_a_lock_of_its_own_client():
    async def main(cluster):
        db = cluster.database
        await cluster.split("y")
        async with db.transaction() as tx:  # The connection learns that the key is contended.
            await tx.get("account", for_update=True)
            transfers = asyncio.gather(*[db.run(transfer) for _ in range(4)])
            await cluster.run_for(0.3)
        await transfers
        async with db.transaction() as tx:
            await tx.get("unrelated")
            transferring = asyncio.create_task(db.run(transfer))
            tx.put("account", await tx.get("account", for_update=True))
            await cluster.run_for(1)
            assert not transferring.done()
        await transferring
        assert await db.get("account") == b"5"

    simulate(main)


@pytest.mark.parametrize(("seconds", "expected"), [(1.0, [b"3", b"1"]), (11.0, [b"2", None])])
def test_block_that_writes_to_several_ranges_waits_for_a_lock_until_its_timeout(seconds, expected):
    async def write(cluster):
        began = cluster.now
        with suppress(argosy.Aborted):
            async with cluster.database.transaction() as tx:
                tx.add("account", 1)
                tx.put("zero", "1")
        return cluster.now - began

    async def main(cluster):
        db = cluster.database
        await cluster.split("y")
        async with db.transaction() as holder:
            await holder.get("account", for_update=True)
            writing = asyncio.create_task(write(cluster))
            await cluster.run_for(seconds)
            assert await holder.get("zero") is None
            holder.put("account", "2")
        assert await writing == pytest.approx(min(seconds, 10.0), abs=0.4)
        assert await db.get_many(["account", "zero"]) == expected

    simulate(main, nodes=1)


def test_lock_returns_the_value_of_a_commit_that_another_range_has_pushed():
    async def lock(db):
        async with db.transaction() as tx:
            value = await tx.get("account", b"0", for_update=True)
            assert value == await db.get("account", b"0")
            tx.put("account", value)

    async def main(cluster):
        db = cluster.database
        await cluster.split("y")
        await cluster.run_for(2)
        for pause in (0.005, 0.01, 0.015, 0.02):
            async with db.transaction() as other:
                await other.get("zero", for_update=True)
                transferring = asyncio.create_task(db.run(transfer))
                await cluster.run_for(pause)
                locking = asyncio.create_task(lock(db))
                await cluster.run_for(pause)
                await db.get_many(["b", "zero"])
            await asyncio.gather(transferring, locking)
            await cluster.run_for(3)

    simulate(main)


@pytest.mark.parametrize("clients", [1, 6])
@pytest.mark.parametrize("kind", ["lock", "add"])
def test_waiters_are_served_in_the_order_of_their_arrival(kind, clients):
    """The later a client arrives, the older is the newest timestamp that it has seen."""

    async def wait(db):
        if kind == "add":
            return await db.add("k")
        async with db.transaction() as tx:
            count = int(await tx.get("k", b"0", for_update=True)) + 1
            tx.put("k", str(count))
        return count

    async def main(cluster):
        async with AsyncExitStack() as stack:
            databases = [await stack.enter_async_context(argosy.connect("any:1")) for _ in range(clients)]
            for db in reversed(databases):
                await db.add("other")
            await cluster.database.put("k", "0")
            tasks = []
            async with cluster.database.transaction() as tx:
                await tx.get("k", for_update=True)
                for number in range(6):
                    tasks.append(asyncio.create_task(wait(databases[number % clients])))
                    await cluster.run_for(0.3)
                await cluster.run_for(0.45)
            assert await asyncio.gather(*tasks) == [1, 2, 3, 4, 5, 6]

    simulate(main, nodes=1)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("layout", ["one_range", "two_ranges", "large"])
def test_wide_write_and_the_updates_of_its_keys_both_progress(layout):
    keys = [f"{side}{number:02}" for side in "az" for number in range(12)]

    async def reset(tx):
        for key in keys:
            tx.put(key, "0")

    async def main(cluster):
        db = cluster.database
        if layout == "two_ranges":
            await cluster.split("m")
        if layout == "large":
            db._core.limits = MemoryLimits(4, open_file=io.BytesIO)
        async with updating(cluster, 3 * keys, 0.9) as commits:
            await cluster.run_for(4)
            commits.clear()
            assert await longest_of(cluster, lambda: db.run(reset), 6, 0.4) < 2
            assert set(commits) == set(keys)

    simulate(main, nodes=1)


def test_add_waits_for_one_protected_turn_at_most():
    async def main(cluster):
        async with updating(cluster, 12 * ["hot"], 1.0) as commits:
            assert 0.3 < await longest_of(cluster, lambda: cluster.database.add("hot"), 20, 0.2) < 1.1
            assert len(commits) > 5

    simulate(main, nodes=1)


def test_attempt_that_outlasts_any_turn_holds_up_no_write():
    async def main(cluster):
        async with updating(cluster, 4 * ["hot"], 3.0):
            assert await longest_of(cluster, lambda: cluster.database.add("hot"), 70, 0.2) < 0.2

    simulate(main, nodes=1)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("exists", [False, True])
def test_sums_that_the_client_computes_are_read_in_batches(exists, monkeypatch):
    monkeypatch.setattr("argosy.txn.client.commit.plan.SENT_ADDS_MAX", 10)
    keys = [f"counter/{number}" for number in range(1_000)]

    async def add_all(tx):
        for key in keys:
            tx.add(key, 1, maximum=5)

    async def main(cluster):
        db = cluster.database
        await db.batch([(key, "0") for key in keys if exists])
        assert await longest_of(cluster, lambda: db.run(add_all), 1, 0.1) < 0.25
        assert await db.get_many(keys) == 1_000 * [b"1"]

    simulate(main)


def test_lock_timeout_names_the_users_key_and_leaves_the_transaction_open():
    async def main(cluster):
        db = cluster.database
        async with db.transaction() as holder, db.transaction() as waiter:
            await holder.get("k", for_update=True)
            table = cluster._ready_cluster.cluster.nodes[0].store.hooks.services[LockKeys].service.table
            (owner,) = table.owners.values()
            table.release(owner, [b"\x10k"], 0, 0.0)  # Only the mark stays locked, and the holder does not notice.
            assert [key for key in owner.held if key.startswith(LOCK_MARKS)]
            with pytest.raises(argosy.LockTimeout, match=r"^key b'k' is locked by another transaction") as caught:
                await waiter.get("k", for_update=True)
            assert caught.value.key == b"k"
            waiter.put("free", "written")
        assert await db.get("free") == b"written"

    simulate(main, nodes=1)
