"""Contended transactions on a simulated cluster. All times are simulated."""

from contextlib import suppress
from itertools import pairwise, permutations

import pytest
import trio

import argosy
import argosy.testing
from argosy.node.base.coroutine import Gather, Send
from argosy.ranges.placement.controller import controller
from argosy.txn.contention import service
from argosy.txn.contention.messages import TURN_SECONDS_MIN, GetContendedKeys

pytestmark = pytest.mark.usefixtures("calm_network")


class Load:
    """Tasks that increment counters, and what they observed."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.attempts = 0
        self.latencies, self.committed_at = [], []

    async def increment(self, tx, keys=("n",)):
        self.attempts += 1
        for key in keys:
            tx.put(key, str(int(await tx.get(key, b"0")) + 1))

    async def client(self, count, keys=("n",)):
        for _ in range(count):
            started = self.cluster.now
            await self.cluster.database.run(self.increment, keys)
            self.latencies.append(self.cluster.now - started)
            self.committed_at.append(self.cluster.now)

    async def run(self, clients, count, *others):
        async with trio.open_nursery() as nursery:
            for _ in range(clients):
                nursery.start_soon(self.client, count)
            for other in others:
                nursery.start_soon(other)

    async def wait_for_commits(self, count):
        while len(self.latencies) < count:
            await self.cluster.run_for(0.005)

    @property
    def longest_pause(self):
        return max(later - earlier for earlier, later in pairwise(self.committed_at))


def simulate(test):
    def run(monkeypatch):
        async def main(cluster):
            await cluster.database.put("n", "0")
            await test(cluster, Load(cluster), monkeypatch)

        argosy.testing.run(main)

    return run


@simulate
async def test_contended_counter_keeps_its_rate_without_wasted_attempts(cluster, load, _):
    alone = Load(cluster)
    await alone.client(30)
    started = cluster.now
    await load.run(16, 15)
    assert await cluster.database.get("n") == b"270"
    assert (cluster.now - started) / 240 < 1.2 * sum(alone.latencies) / 30
    assert max(load.latencies) < 3 * sum(load.latencies) / 240
    assert load.attempts < 1.2 * 240


@simulate
async def test_coroutine_transactions_queue_and_the_node_lists_the_key(cluster, _, __):
    core, attempts = cluster.database._core, []

    def increment(tx):
        attempts.append(tx)
        tx.put(b"n", b"%d" % (int((yield from tx.get(b"n"))) + 1))

    def client():
        for _ in range(8):
            yield from core.run(increment)

    def load_and_list():
        yield from Gather(tuple(client() for _ in range(16)))
        return (yield Send(cluster.leader("n"), 0, 0, GetContendedKeys(5), 1.0))

    (hottest,) = (await cluster.database._runner.run(load_and_list())).keys
    assert await cluster.database.get("n") == b"128" and len(attempts) < 2.2 * 128
    assert hottest.key == b"\x10n" and hottest.turns_per_second > 0 and hottest.mean_waiting > 0


@simulate
async def test_keys_in_several_ranges_and_any_order_do_not_deadlock(cluster, load, monkeypatch):
    await cluster.split("m")
    async with trio.open_nursery() as nursery:
        for keys in 2 * list(permutations("anz", 2)):
            nursery.start_soon(load.client, 6, keys)
    assert await cluster.database.get_many(list("anz")) == [b"48"] * 3
    assert load.longest_pause < TURN_SECONDS_MIN


@simulate
async def test_reader_does_not_queue(cluster, load, _):
    async def read():
        await load.wait_for_commits(40)
        started = cluster.now
        await cluster.database.run(lambda tx: tx.get("n"))
        assert cluster.now - started < load.latencies[-1] / 3

    await load.run(24, 4, read)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("ending", ["raises", "is cancelled", "writes nothing", "stalls"])
def test_holder_that_does_not_commit_delays_the_others_only_briefly(ending):
    async def main(cluster):
        load, calls = Load(cluster), []

        async def misbehave(tx, scope):
            calls.append(await tx.get("n"))
            if len(calls) == 1:
                tx.put("n", "-1000")
            elif ending == "raises":
                raise KeyError
            elif ending != "writes nothing":
                if ending == "is cancelled":
                    scope.cancel()
                await cluster.run_for(5)

        async def other():
            await load.wait_for_commits(20)
            with suppress(KeyError), trio.CancelScope() as scope:
                await cluster.database.run(misbehave, scope)

        await load.run(8, 10, other)
        assert len(calls) == 2 and await cluster.database.get("n") == b"80"
        assert load.longest_pause < TURN_SECONDS_MIN * (2 if ending == "stalls" else 0.5)

    argosy.testing.run(main)


@simulate
async def test_queue_forms_again_after_a_split_and_a_failover(cluster, load, _):
    async def disturb():
        await load.wait_for_commits(20)
        await cluster.split("m")
        await load.wait_for_commits(len(load.latencies) + 20)
        cluster.crash(cluster.leader("n"))

    await load.run(8, 30, disturb)
    assert await cluster.database.get("n") == b"240" and load.attempts < 1.5 * 240


@simulate
async def test_slow_transaction_is_not_starved_by_ones_that_never_queue(cluster, load, _):
    done = trio.Event()

    async def overtake():
        while not done.is_set():
            with suppress(argosy.Aborted):
                async with cluster.database.transaction() as tx:
                    await Load(cluster).increment(tx)

    async def slow(tx):
        await load.increment(tx)
        await cluster.run_for(0.1)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(overtake)
        await cluster.database.run(slow)
        done.set()
    assert load.attempts <= 4


@simulate
async def test_full_node_falls_back_to_backoff(cluster, load, monkeypatch):
    monkeypatch.setattr(service, "WAITERS_MAX", 2)
    await load.run(8, 4)
    assert await cluster.database.get("n") == b"32"


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("seed", range(2))
def test_blind_writers_abort_as_soon_as_one_prewrite_has_lost(seed, monkeypatch):
    durations = []

    async def write(cluster):
        for _ in range(20):
            started = cluster.now
            with suppress(argosy.Aborted):
                async with cluster.database.transaction() as tx:
                    tx.put("a", "")
                    tx.put("z", "")
            durations.append(cluster.now - started)

    async def main(cluster):
        monkeypatch.setattr(controller, "schedule", lambda view: {})  # The bound is for two leaders on one node.
        await cluster.split("m")
        await cluster.database.get_many(["a", "z"])
        async with trio.open_nursery() as nursery:
            for _ in range(6):
                nursery.start_soon(write, cluster)

    argosy.testing.run(main, seed=seed, network="random")
    assert max(durations) < 0.3
