"""Every kind of operation gets its turn on a key beside every kind of steady writer (rule Q7). Times are simulated."""

import asyncio
from contextlib import nullcontext

import pytest

import argosy
import argosy.testing
from argosy.ranges.placement.controller import controller
from tests.txn.contention.support import move_leader

pytestmark = pytest.mark.usefixtures("calm_network")


async def put(db, keys, pause):
    for key in keys:
        await db.put(key, "0")


async def add(db, keys, pause):
    for key in keys:
        await db.add(key)


def transaction(function):
    async def run(db, keys, pause):
        await db.run(function, keys, pause)

    run.__name__ = function.__name__
    return run


@transaction
async def blind_write(tx, keys, pause):
    for key in keys:
        tx.put(key, "0")


@transaction
async def add_in_transaction(tx, keys, pause):
    for key in keys:
        tx.add(key)


@transaction
async def update(tx, keys, pause):
    values = [await tx.get(key) for key in keys]
    await pause()
    for key, value in zip(keys, values, strict=True):
        tx.put(key, str(int(value) + 1))


@transaction
async def locked_update(tx, keys, pause):
    values = [await tx.get(key, for_update=True) for key in keys]
    await pause()
    for key, value in zip(keys, values, strict=True):
        tx.put(key, str(int(value) + 1))


@transaction
async def copy(tx, keys, pause):
    values = await tx.get_many(keys)
    await pause()
    tx.put("copy", await tx.get("copy", b"") + values[0][:1])


@transaction
async def copy_span(tx, keys, pause):
    rows = [row async for row in tx.scan(prefix="hot/")]
    await pause()
    tx.put("copy", await tx.get("copy", b"") + rows[0][1][:1])


WRITERS = [put, add, blind_write, add_in_transaction, update, locked_update]
KEYS = ("hot/a", "hot/z")


@pytest.mark.sampled(every=12)
@pytest.mark.extended
@pytest.mark.parametrize("layout", ["one_key", "one_range", "two_ranges"])
@pytest.mark.parametrize("writer", WRITERS, ids=lambda each: each.__name__)
def test_no_operation_starves(writer, layout):
    keys = KEYS[:1] if layout == "one_key" else KEYS
    seconds, commits = {}, []

    async def main(cluster):
        async def keep_writing(own_keys):
            async with argosy.connect("any:1") as db:
                while True:
                    await db.get("copy")  # A later commit of that key must then validate its reads.
                    await writer(db, own_keys, lambda: cluster.run_for(0.02))
                    commits.append(own_keys)

        await cluster.database.batch([(key, "0") for key in keys])
        if layout == "two_ranges":
            await cluster.split("hot/m")
        cluster.slow_disk(1, 0.02)
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(keep_writing(each)) for each in [keys, *2 * [(key,) for key in keys]]]
            for victim in (*WRITERS, copy, copy_span):
                await cluster.run_for(0.1)
                started = cluster.now
                await victim(cluster.database, keys, lambda: cluster.run_for(0.15))
                seconds[victim.__name__] = cluster.now - started
            for each in tasks:
                each.cancel()

    argosy.testing.run(main, nodes=1, library="asyncio")
    assert max(seconds.values()) < 3 and commits.count(keys) > 3, seconds


def test_update_is_not_locked_out_by_a_series_of_two_phase_commits():
    """Each of their prewrites passes the decided intent of the last one, and so is in flight before the update's."""

    async def main(cluster):
        async def keep_writing():
            async with argosy.connect("any:1") as db:
                while True:
                    await blind_write(db, KEYS, None)

        await cluster.database.batch([(key, "0") for key in KEYS])
        await cluster.split("hot/m")
        for node in cluster.nodes:
            cluster.slow_disk(node, 0.02)
        writer = asyncio.create_task(keep_writing())
        for _ in range(8):
            await cluster.run_for(0.1)
            started = cluster.now
            await update(cluster.database, KEYS, lambda: cluster.run_for(0.05))
            assert cluster.now - started < 1.5
        writer.cancel()

    argosy.testing.run(main, library="asyncio")


def test_retry_that_waits_for_a_lock_lets_its_holder_pass():
    """The retry protects the first key and waits for the second, whose holder then wants the first."""

    async def main(cluster):
        db, attempts, is_locked = cluster.database, [], asyncio.Event()

        async def lose_three_times(tx):
            attempts.append(await tx.get_many(KEYS))
            if len(attempts) <= 3:
                await db.put(KEYS[len(attempts) == 2], "0")
            if len(attempts) == 3:
                await locker.get(KEYS[1], for_update=True)
                is_locked.set()
            await db.get(KEYS[0])  # The commit must then validate its reads.
            tx.put(KEYS[0], "retried")

        async with db.transaction() as locker:
            retry = asyncio.create_task(db.run(lose_three_times))
            await is_locked.wait()
            await cluster.run_for(0.7)
            started = cluster.now
            await locker.get(KEYS[0], for_update=True)
            assert 0.1 < cluster.now - started < 0.6
        await retry
        assert len(attempts) == 4

    argosy.testing.run(main, nodes=1, library="asyncio")


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize(("written", "position"), [("job/4", -1), ("job/5", 0), ("job/6", 1)])
def test_scan_with_a_limit_conflicts_only_up_to_its_last_row(written, position, reverse):
    with argosy.open(":memory:") as db:
        db.batch([("job/5", ""), ("job/2" if reverse else "job/8", "")])
        is_covered = position >= 0 if reverse else position <= 0
        with pytest.raises(argosy.Aborted) if is_covered else nullcontext(), db.transaction() as tx:
            assert list(tx.scan(prefix="job/", limit=1, reverse=reverse)) == [(b"job/5", b"")]
            db.run(lambda other: (other.get("done"), other.put(written, "x")))
            tx["done"] = ""


@pytest.mark.parametrize(("how", "nodes", "seconds"), [("lock", 1, 0.1), ("write", 1, 0.1), ("lock", 3, 0.4)])
def test_protected_retry_that_waits_for_a_lock_does_not_stall_its_holder(how, nodes, seconds, monkeypatch):
    """The retry has read the first key and wants the second, whose holder then wants the first."""

    async def main(cluster):
        db, attempts, is_waiting = cluster.database, [], asyncio.Event()
        if nodes > 1:
            monkeypatch.setattr(controller, "schedule", lambda view: {})  # The two leaders must stay apart.
            await cluster.split("hot/m")
            await move_leader(cluster, KEYS[1], away_from=KEYS[0])

        async def lose_twice(tx):
            attempts.append(await tx.get(KEYS[0]))
            if len(attempts) == 3:
                await locker.get(KEYS[1], for_update=True)
                is_waiting.set()
            if how == "lock":
                await tx.get(KEYS[1], for_update=True)
            if len(attempts) < 3:
                await cluster.run_for(0.2)
                await db.put(KEYS[0], "0")
                await db.get(KEYS[0])  # The commit must then validate its reads.
            for key in KEYS[: 1 if len(attempts) < 3 else 2]:
                tx.put(key, "retried")

        async with db.transaction() as locker:
            retry = asyncio.create_task(db.run(lose_twice))
            await is_waiting.wait()
            started = cluster.now
            await locker.get(KEYS[0], for_update=True)
            assert cluster.now - started < seconds
        await retry

    argosy.testing.run(main, nodes=nodes, library="asyncio")
