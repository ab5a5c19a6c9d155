"""Tests of the async simulated cluster: concurrent calls, simulated trio time under `run`, and determinism."""

import os
import signal
import subprocess
import sys

import pytest
import trio

import argosy
import argosy.testing
from argosy.node.base.coroutine import Sleep
from argosy.testing import AsyncSimulatedCluster


async def test_cluster_provides_an_async_database():
    async with argosy.testing.cluster(nodes=3, seed=7, network="random") as c:
        assert isinstance(c, AsyncSimulatedCluster)
        assert isinstance(c.database, argosy.AsyncDatabase)
        await c.database.put("k", "v")
        c.partition({1}, {2, 3})
        c.crash(2)
        await c.run_for(1.0)
        c.restart(2)
        c.drift(3, 1.0003)
        await c.run_for(5.0)
        c.heal()
        assert await c.database.get("k") == b"v"
        await c.split("m")
        assert [row async for row in c.database.scan()] == [(b"k", b"v")]


async def test_time_does_not_advance_while_no_task_waits():
    async with argosy.testing.cluster(seed=1, network="random") as c:
        start = c.now
        await trio.testing.wait_all_tasks_blocked(0.01)
        assert c.now == start
        await c.run_for(2.0)
        assert c.now == start + 2.0


async def test_calls_of_several_tasks_overlap():
    async with argosy.testing.cluster(seed=1, network="random") as c:
        await c.database.put("k", "v")
        single_call = c.now
        await c.database.put("k", "v")
        single_call = c.now - single_call
        before = c.now
        async with trio.open_nursery() as nursery:
            for number in range(10):
                nursery.start_soon(c.database.put, b"%d" % number, b"v")
        assert c.now - before < 5 * single_call


async def test_each_task_resumes_at_its_own_deadline():
    finish_times = []
    async with argosy.testing.cluster(seed=1, network="random") as c, trio.open_nursery() as nursery:
        begin = c.now

        async def wait_for(seconds):
            await c.run_for(seconds)
            finish_times.append(round(c.now - begin, 6))

        for seconds in (3.0, 1.0, 2.0):
            nursery.start_soon(wait_for, seconds)
    assert finish_times == [1.0, 2.0, 3.0]


async def test_cancelled_call_stops_advancing_time():
    async with argosy.testing.cluster(seed=1, network="random") as c:
        await c.database.put("k", "1")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(c.database.put, "k", "2")
            nursery.start_soon(c.run_for, 1000.0)
            await c.run_for(0.0001)
            nursery.cancel_scope.cancel()
        start = c.now
        await trio.testing.wait_all_tasks_blocked(0.01)
        assert c.now == start
        await c.run_for(1.0)
        assert await c.database.get("k") in (b"1", b"2")


async def test_exception_from_the_block_propagates_unwrapped():
    with pytest.raises(KeyError):
        async with argosy.testing.cluster(seed=1, network="random"):
            raise KeyError


async def test_violation_in_the_simulation_ends_the_block():
    def violate():
        raise argosy.testing.Violation("broken")

    with pytest.raises(argosy.testing.Violation, match="broken"):
        async with argosy.testing.cluster(seed=1, network="random") as c:
            c._ready_cluster.world.call_later(0.1, violate)
            await c.run_for(1.0)


async def test_call_that_never_finishes_is_a_violation(monkeypatch):
    monkeypatch.setattr("argosy.testing.trio_cluster.CALL_SECONDS_MAX", 30.0)

    def sleep_forever():
        while True:
            yield Sleep(1.0)

    with pytest.raises(argosy.testing.Violation, match="did not finish"):
        async with argosy.testing.cluster(seed=1, network="random") as c:
            await c._driver.run(sleep_forever())


async def test_task_that_outlives_the_block_gets_an_error():
    errors = []

    async def outlive_block(c):
        try:
            await c.run_for(1000.0)
        except RuntimeError as error:
            errors.append(str(error))

    async with trio.open_nursery() as nursery, argosy.testing.cluster(seed=1, network="random") as c:
        nursery.start_soon(outlive_block, c)
        await c.run_for(1.0)
    assert errors == ["this simulated cluster is closed: use it only inside its `with` block"]
    with pytest.raises(RuntimeError, match="is closed"):
        await c.run_for(1.0)
    with pytest.raises(RuntimeError, match="is closed"):
        await c.database.get("k")


@pytest.mark.parametrize("seconds", ["0", "-1"])
async def test_run_for_requires_a_positive_duration(seconds):
    async with argosy.testing.cluster(seed=1, network="random") as c:
        with pytest.raises(ValueError, match="above 0"):
            await c.run_for(float(seconds))


# -- Ctrl-C --------------------------------------------------------------------------------------------------------


async def test_interrupt_leaves_no_task_behind():
    tasks = trio.lowlevel.current_statistics().tasks_living
    with pytest.raises(KeyboardInterrupt):
        async with argosy.testing.cluster(seed=1, network="random"):
            raise KeyboardInterrupt
    assert trio.lowlevel.current_statistics().tasks_living == tasks


def test_sigint_ends_a_program_that_waits_for_the_cluster():
    clusters = []

    async def main():
        async with argosy.testing.cluster(seed=1, network="random") as c:
            c._ready_cluster.world.call_later(0.5, lambda: signal.raise_signal(signal.SIGINT))
            begin = c.now
            try:
                await c.run_for(1000.0)
            finally:
                clusters.append(c)
                assert c.now < begin + 10.0, "the signal did not cut the wait short"

    with pytest.raises(KeyboardInterrupt):
        trio.run(main)
    with pytest.raises(RuntimeError, match="is closed"):
        clusters[0].crash(1)


# -- simulated trio time ---------------------------------------------------------------------------------------------


def test_run_simulates_sleeps_and_timeouts():
    async def main(c):
        assert trio.current_time() == c.now
        begin = c.now
        await trio.sleep(30.0)
        assert c.now == pytest.approx(begin + 30.0)
        assert trio.current_time() == c.now
        c.crash(1), c.crash(2)
        with trio.move_on_after(2.0) as scope:
            await c.database.put("k", "v")
        assert scope.cancelled_caught
        assert c.now == pytest.approx(begin + 32.0)
        c.restart(1), c.restart(2)
        await c.database.put("k", "v")
        return await c.database.get("k")

    assert argosy.testing.run(main, nodes=3, seed=7, network="random") == b"v"


def test_run_advances_the_cluster_while_tasks_sleep():
    async def main(c):
        old = c.leader("k")
        c.crash(old)
        await trio.sleep(5.0)
        return c.leader("k") not in (None, old)

    assert argosy.testing.run(main)


def test_run_allows_a_sleep_after_waiting_for_a_thread():
    async def main(c):
        begin = c.now
        await trio.to_thread.run_sync(os.getpid)
        await trio.sleep(1.0)
        return c.now - begin

    assert argosy.testing.run(main) == pytest.approx(1.0)


def test_exception_from_main_propagates_out_of_run():
    async def main(c):
        raise KeyError

    with pytest.raises(KeyError):
        argosy.testing.run(main)


async def test_trio_scheduler_randomness_is_restored_afterwards(monkeypatch):
    trio_run = trio._core._run
    monkeypatch.setattr(trio_run, "_ALLOW_DETERMINISTIC_SCHEDULING", False)  # Hypothesis has set it
    before = trio_run._r.getstate(), trio_run._ALLOW_DETERMINISTIC_SCHEDULING
    async with argosy.testing.cluster(seed=1, network="random") as c:
        await c.run_for(1.0)
        assert trio_run._ALLOW_DETERMINISTIC_SCHEDULING
        assert trio_run._r.getstate() != before[0]
    assert (trio_run._r.getstate(), trio_run._ALLOW_DETERMINISTIC_SCHEDULING) == before


# -- determinism -----------------------------------------------------------------------------------------------------

PROGRAM = """
import sys
import argosy, argosy.testing, trio

history = []

async def program(c):
    @argosy.transactional
    async def add(tx, key):
        tx.put(key, b"%d" % (int(await tx.get(key) or 0) + 1))

    async def works(number):
        for turn in range(5):
            with trio.move_on_after(LIMIT) as scope:
                try:
                    await add(c.database, "k%d" % (turn % 2))
                    history.append((number, turn, repr(c.now)))
                except argosy.OutcomeUnknown:
                    history.append((number, turn, "unknown", repr(c.now)))
            if scope.cancelled_caught:
                history.append((number, turn, "late", repr(c.now)))
            WAIT

    ready = trio.Event()

    async def waits(number):
        await ready.wait()
        history.append((number, repr(c.now)))

    async with trio.open_nursery() as nursery:
        for number in range(8):
            nursery.start_soon(works, number)
            nursery.start_soon(waits, 100 + number)
        await c.run_for(0.05)
        ready.set()
        c.crash(c.leader("k0"))
        await c.run_for(1.0)
        c.partition({1}, {2, 3})
        await c.run_for(1.0)
        c.heal()
    history.append(sorted([row async for row in c.database.scan()]))

seed = int(sys.argv[1])
MAIN
print(*history, sep="\\n")
"""

RUN = "argosy.testing.run(program, seed=seed)"
BLOCK = """
async def main():
    async with argosy.testing.cluster(seed=seed) as c:
        await program(c)

trio.run(main)
"""


def history(seed, hash_seed, wait, limit, main):
    program = PROGRAM.replace("WAIT", wait).replace("LIMIT", limit).replace("MAIN", main)
    environment = {**os.environ, "PYTHONHASHSEED": str(hash_seed)}
    process = subprocess.run(
        [sys.executable, "-c", program, str(seed)], env=environment, check=True, capture_output=True, timeout=900
    )
    return process.stdout


@pytest.mark.long
@pytest.mark.parametrize(
    "variant",
    [
        ("await trio.sleep(0.01 * number)", "0.5 + number", RUN),
        ("await c.run_for(0.01 * number + 0.01)", "float('inf')", BLOCK),  # Here trio uses the real clock.
    ],
    ids=["run", "cluster"],
)
def test_seed_gives_the_same_history_in_every_process(variant):
    first = history(5, 1, *variant)
    assert len(first.splitlines()) > 40
    assert history(5, 2, *variant) == first
    assert history(6, 1, *variant) != first
