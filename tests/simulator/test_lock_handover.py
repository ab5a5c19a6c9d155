"""Orderly moves and stops of leaders lose no lock, also after restarts (rule N5). All times are simulated."""

from collections import Counter
from contextlib import suppress
from random import Random

import pytest
import trio

import argosy
import argosy.testing
from argosy.node.protocol.messages import TransferLeader
from argosy.node.raftstore.dispatcher import Dispatcher
from argosy.node.replica.leader_drain import drain_leaders_for_shutdown
from argosy.txn.contention.lock_messages import ListLocks, LockKeys, TakeOverLocks

pytestmark = pytest.mark.usefixtures("calm_network")


async def leader_of(cluster, key):
    while (leader := cluster.leader(key)) is None:
        await cluster.run_for(0.05)
    return leader


async def move_leader(cluster, key, target):
    db = cluster.database
    while cluster.leader(key) != target:
        await db._runner.run(db._core.router.call(b"\x10" + key.encode(), TransferLeader(target), 5.0))
        await cluster.run_for(0.05)


async def restart_in_order(cluster, number):
    """Stop a node as SIGTERM does, start it again, and wait until it may lead."""
    node, left_behind = cluster._get_node(number), []

    def on_drained(*_):
        service = node.store.hooks.services[LockKeys].service
        left_behind.append(0 if service is None else service.table.weight)

    node.store.start_task(drain_leaders_for_shutdown(node.store, node.store.outbox), on_drained)
    node.request_step()
    while not left_behind:
        await cluster.run_for(0.002)
    assert left_behind == [0], f"node {number} stops before it has handed over its locks"
    cluster.crash(number)
    await cluster.run_for(0.3)
    cluster.restart(number)
    await cluster.run_for(5)


async def overwrite(db, key, written):
    while key not in written:
        # If a write passed the lock without a reply, the holder would abort.
        with suppress(argosy.Aborted, argosy.Unavailable, argosy.OutcomeUnknown):
            await db.put(key, "rival")
            written.add(key)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("keys", "is_locked_first"), [("az", True), ("a", False)])
@pytest.mark.parametrize("seed", [1, 2, *[pytest.param(each, marks=pytest.mark.long) for each in range(3, 40)]])
def test_orderly_moves_and_stops_lose_no_lock(seed, keys, is_locked_first):
    rng, written = Random(seed), set()

    async def main(cluster):
        db = cluster.database
        for key in keys[1:]:
            await cluster.split(key)
            await move_leader(cluster, key, await leader_of(cluster, "a"))
        for node in cluster.nodes:  # A handover then outlasts the transfer of its leadership.
            cluster.slow_link(node, rng.uniform(0.02, 0.06))
        async with db.transaction() as tx:  # The leader now has nothing to ask the others at its next lock.
            for key in keys:
                await tx.get(key, for_update=True)
        restarted = await leader_of(cluster, "a") % 3 + 1
        if not is_locked_first:
            await restart_in_order(cluster, restarted)
        async with trio.open_nursery() as nursery, db.transaction() as tx:
            for key in keys:
                await tx.get(key, for_update=True)
                nursery.start_soon(overwrite, db, key, written)
            if is_locked_first:
                await restart_in_order(cluster, restarted)
            await move_leader(cluster, "a", restarted)
            for _ in range(4):
                await cluster.run_for(rng.uniform(0, 1))
                if rng.random() < 0.6:
                    await restart_in_order(cluster, await leader_of(cluster, rng.choice(keys)))
                else:
                    await move_leader(cluster, rng.choice(keys), rng.choice(cluster.nodes))
                assert not written, "a writer has passed a lock"
            for key in keys:
                tx.put(key, "holder")
        assert await db.get_many(list(keys)) == [b"rival"] * len(keys)

    argosy.testing.run(main, seed=seed, network="random")


def test_a_cluster_without_locks_takes_none_over(monkeypatch):
    requests, dispatch = Counter(), Dispatcher.dispatch

    def counting(dispatcher, request):
        requests[type(request.message)] += 1
        dispatch(dispatcher, request)

    async def main(cluster):
        for node in cluster.nodes:
            await restart_in_order(cluster, node)
            await move_leader(cluster, "a", node)
            await cluster.database.put("a", "value")

    monkeypatch.setattr(Dispatcher, "dispatch", counting)
    argosy.testing.run(main, seed=1, network="random")
    assert requests and not requests[TakeOverLocks] and not requests[ListLocks]
