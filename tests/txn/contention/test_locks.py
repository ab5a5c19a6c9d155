"""Locking reads of the key-value API on a simulated cluster. All times are simulated."""

from contextlib import nullcontext
from functools import wraps

import pytest
import trio

import argosy
import argosy.testing
from argosy.txn.client.commit.committer import TxnCommitter
from argosy.txn.client.locks import locker
from argosy.txn.contention.handover import list_locks
from argosy.txn.contention.lock_messages import LOCK_SECONDS, ListLocks, LockKeys
from tests.txn.contention.support import move_leader

pytestmark = pytest.mark.usefixtures("calm_network")


def simulated(test):
    @wraps(test)
    def run(**fixtures):
        async def main(cluster):
            await test(cluster, cluster.database, **fixtures)

        argosy.testing.run(main, seed=1, network="random")

    del run.__wrapped__
    return run


async def increment(cluster, keys, pause=0.001):
    """Increment some keys in one attempt, so that any conflict is an error."""
    async with cluster.database.transaction() as tx:
        for key in keys:
            tx.put(key, str(int(await tx.get(key, b"0", for_update=True)) + 1))
            await cluster.run_for(pause)


def lose_all_locks(cluster):
    for node in cluster._ready_cluster.cluster.nodes:
        if (service := node.store.hooks.services[LockKeys].service) is not None:
            for owner in list(service.table.owners.values()):
                service.table.remove(owner, 0.0)


@simulated
async def test_lockers_wait_for_each_other_and_never_abort(cluster, db):
    async with trio.open_nursery() as nursery:
        for _ in range(12):
            nursery.start_soon(increment, cluster, "az", 0.3)
    assert await db.get_many(["a", "z"]) == [b"12", b"12"]


@simulated
async def test_locks_outlast_splits_and_transfers_of_the_leadership(cluster, db):
    started = cluster.now
    async with trio.open_nursery() as nursery:
        for _ in range(8):
            nursery.start_soon(increment, cluster, "n", 1.0)
        for key in "mopq":
            await cluster.split(key)
            await move_leader(cluster, "n")
            await cluster.run_for(1.3)
    assert await db.get("n") == b"8" and cluster.now - started < 10


@simulated
async def test_deadlock_across_nodes_aborts_one_member(cluster, db):
    await cluster.split("m")
    await move_leader(cluster, "z", away_from="a")
    errors = []

    async def run(keys):
        try:
            await increment(cluster, keys, 1.0)
        except argosy.Deadlock as error:
            errors.append(error)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(run, "az")
        nursery.start_soon(run, "za")
    assert [each.key for each in errors] in ([b"a"], [b"z"]) and await db.get_many(["a", "z"]) == [b"1", b"1"]


@simulated
async def test_lock_delays_other_writers_until_their_timeout_but_never_a_reader(cluster, db):
    async with trio.open_nursery() as nursery, db.transaction() as tx:
        await tx.get("k", for_update=True)
        assert await db.get("k") is None
        with pytest.raises(argosy.LockTimeout, match="b'k'"):
            await increment(cluster, "k")
        with pytest.raises(argosy.Aborted, match="b'k'"):
            await db.put("k", "too early")
        nursery.start_soon(db.put, "k", "after")
        await cluster.run_for(3)
        tx.put("k", "before")
    assert await db.get("k") == b"after"


@simulated
async def test_waiter_is_listed_between_its_long_polls_and_not_after_its_wait(cluster, db):
    def listed():
        store = cluster._ready_cluster.cluster.nodes[cluster.leader("k") - 1].store
        table = store.hooks.services[LockKeys].service.table
        return [each.is_granted for each in list_locks(table, ListLocks(b"\x10k", b"\x10l")).locks]

    async def give_up():
        with pytest.raises(argosy.LockTimeout):
            await increment(cluster, "k")

    async with db.transaction() as tx:
        await tx.get("k", for_update=True)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(give_up)
            await cluster.run_for(0.25)
            for _ in range(1500):
                await cluster.run_for(0.001)
                assert listed() == [True, False]
        assert listed() == [True]


@simulated
async def test_lock_without_a_write_changes_no_version_and_wakes_no_watcher(cluster, db):
    version = await db.put("k", "v")
    async with db.watch("k") as watch:
        async with db.transaction() as tx:
            assert await tx.get("k", for_update=True) == b"v"
        assert await db.get_versioned("k") == (b"v", version)
        later = await db.put("k", "w")
        assert (await anext(aiter(watch))).timestamp == later


@simulated
async def test_two_holders_of_a_lost_lock_do_not_both_commit_although_neither_writes(cluster, db):
    with pytest.raises(argosy.Aborted):
        async with db.transaction() as first:
            await first.get("k", for_update=True)
            lose_all_locks(cluster)
            async with db.transaction() as second:
                await second.get("k", for_update=True)


@simulated
async def test_lock_that_a_failover_has_lost_is_taken_again(cluster, db):
    async with trio.open_nursery() as nursery, db.transaction() as tx:
        await tx.get("k", for_update=True)
        cluster.crash(cluster.leader("k"))
        await db.get("k")
        await cluster.run_for(LOCK_SECONDS)
        nursery.start_soon(increment, cluster, "k")
        await cluster.run_for(3)
        tx.put("k", "10")
    assert await db.get("k") == b"11"


def test_holder_that_stops_renewing_blocks_others_for_a_few_seconds(monkeypatch):
    monkeypatch.setattr(locker, "RENEW_SECONDS", 3_600.0)

    async def main(cluster):
        with pytest.raises(argosy.Aborted):
            async with cluster.database.transaction() as tx:
                await tx.get("k", for_update=True)
                started = cluster.now
                await increment(cluster, "k")
                waited.append(cluster.now - started)

    waited = []
    argosy.testing.run(main, seed=1, network="random")
    assert LOCK_SECONDS - 1 < waited[0] < LOCK_SECONDS + 2


@simulated
async def test_locking_read_aborts_if_an_earlier_read_has_changed(cluster, db):
    async with db.transaction() as tx:
        await tx.get("other")
        await db.put("k", "new")
        assert await tx.get("k", for_update=True) == b"new"
    with pytest.raises(argosy.Aborted, match="b'k'"):
        async with db.transaction() as tx:
            await tx.get("k")
            await db.put("k", "newer")
            await tx.get("k", for_update=True)


@pytest.mark.parametrize("is_lost", [False, True])
def test_many_locked_keys_are_validated_once_and_a_lost_lock_is_noticed(is_lost, monkeypatch):
    validated, validate_reads = [], TxnCommitter.validate_reads

    def counted(committer, commit_set, timeout):
        validated.append(len(commit_set.reads))
        return validate_reads(committer, commit_set, timeout)

    monkeypatch.setattr(TxnCommitter, "validate_reads", counted)
    monkeypatch.setattr(locker, "RENEW_SECONDS", 3_600.0)

    async def main(cluster):
        db = cluster.database
        with pytest.raises(argosy.Aborted, match="key b'0' was changed") if is_lost else nullcontext():
            async with db.transaction() as tx:
                for number in range(60):
                    await db.put(str(number), "changed")
                    assert await tx.get(str(number), for_update=True) == b"changed"
                    if is_lost and number == 30:
                        lose_all_locks(cluster)
                        await db.put("0", "changed again")
                tx.put("result", "")
                await tx.get_many([f"unlocked/{number}" for number in range(1_100)])  # too many for rule N13

    argosy.testing.run(main, nodes=1)
    assert len(validated) > 50 and max(validated) < 40
