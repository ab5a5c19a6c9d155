"""Tests of asyncio programs under the simulator: virtual time, the program's own clients, and what escapes."""

import asyncio
import os
import signal
import subprocess
import sys
import threading
from asyncio import as_completed
from contextlib import asynccontextmanager, suppress
from functools import partial

import anyio.to_thread
import httpx
import pytest
from fastapi import Depends, FastAPI
from sqlalchemy.ext.asyncio import create_async_engine

import argosy
import argosy.testing
from argosy import dbapi

run = partial(argosy.testing.run, library="asyncio")


def test_sleeps_and_timeouts_take_simulated_time():
    async def main(c):
        begin, old = c.now, c.leader("k")
        c.crash(old)
        await asyncio.sleep(30)
        assert asyncio.get_running_loop().time() == c.now == pytest.approx(begin + 30)
        assert c.leader("k") not in (None, old)
        c.crash(c.leader("k"))
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(2):
                await c.database.put("k", "lost")
        assert c.now == pytest.approx(begin + 32)
        c.restart(old)
        await c.run_for(5)
        await c.split("m")
        await c.database.put("z", "v")
        return await c.database.get("z")

    assert run(main, seed=7) == b"v"


def test_polling_with_sleep_zero_lets_time_pass():
    async def main(c):
        task = asyncio.create_task(c.database.put("k", "v"))
        while not task.done():  # noqa: ASYNC110 - the subject of the test
            await asyncio.sleep(0)
        return await c.database.get("k")

    assert run(main) == b"v"


def test_tasks_that_outlive_main_are_cancelled_while_the_cluster_runs():
    seen = []

    async def background(db):
        try:
            await db.queue("empty").take()
        finally:
            seen.append(await db.get("k"))

    async def main(c):
        await c.database.put("k", "v")
        seen.append(asyncio.create_task(background(c.database)))
        await asyncio.sleep(1)

    run(main)
    assert seen[0].cancelled() and seen[1] == b"v"


def test_open_and_connect_give_separate_clients_of_the_simulated_cluster(tmp_path):
    async def main(c):
        async with argosy.open(tmp_path / "data") as first, argosy.connect("127.0.0.1:1", timeout=2) as second:
            await first.put("k", "v", lease=await first.lease(3))
            await asyncio.sleep(10)
            assert await second.get("k") == b"v"
            c.partition({"client"}, c.nodes)
            begin = c.now
            with pytest.raises(argosy.Unavailable):
                await second.get("k")
            assert 1.9 < c.now - begin < 5, "the default timeout of 10 seconds applied"
            c.heal()
            waiting = asyncio.create_task(second.queue("empty").take())
            await asyncio.sleep(1)
        for call in (waiting, first.get("k")):
            with pytest.raises(argosy.NodeError, match="closed"):
                await call
        await asyncio.sleep(10)
        assert await c.database.get("k") is None, "a closed client renewed its lease"
        with pytest.raises(RuntimeError, match="second database"):
            argosy.open(tmp_path / "other")
        with pytest.raises(RuntimeError, match="sync API cannot be used"):
            await asyncio.to_thread(argosy.connect, "127.0.0.1:1")

    run(main)
    assert list(tmp_path.iterdir()) == []
    with argosy.open(tmp_path / "data") as db:
        assert db.count() == 0


def test_async_sql_by_address_leads_to_the_simulated_cluster():
    async def main(c):
        engine = create_async_engine("argosy://127.0.0.1:1")
        async with engine.begin() as connection:
            await connection.exec_driver_sql("CREATE TABLE t AS SELECT 7 AS id")
        await engine.dispose()
        async with dbapi.connect_async("127.0.0.1:1") as connection:
            return await (await connection.execute("SELECT id FROM t")).fetchall()

    assert run(main) == [(7,)]


def test_fastapi_application_with_sync_dependencies(argosy_cluster):
    @asynccontextmanager
    async def lifespan(app):
        async with argosy.connect("127.0.0.1:1") as app.state.db:
            yield

    app = FastAPI(lifespan=lifespan)

    def database():
        yield app.state.db

    @app.post("/visits")
    async def visit(db=Depends(database)):  # noqa: B008 - FastAPI's convention
        return await db.add("visits")

    async def main(c):
        client = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://app")
        async with lifespan(app), client:
            c.crash(c.leader("visits"))
            return sorted(each.json() for each in await asyncio.gather(*(client.post("/visits") for _ in range(5))))

    original = anyio.to_thread.run_sync
    assert argosy_cluster.run(main, library="asyncio") == [1, 2, 3, 4, 5]
    assert anyio.to_thread.run_sync is original


# -- What escapes ----------------------------------------------------------------------------------------------------


def test_worker_thread_takes_no_simulated_time_and_cannot_use_the_loop(monkeypatch):
    release = threading.Event()

    async def main(c):
        begin, loop = c.now, asyncio.get_running_loop()
        assert await asyncio.to_thread(threading.get_ident) != threading.get_ident()
        with pytest.raises(ZeroDivisionError):
            await asyncio.to_thread(divmod, 1, 0)
        with pytest.raises(RuntimeError, match="another thread called"):
            await asyncio.to_thread(loop.call_soon_threadsafe, print)
        assert c.now == begin
        monkeypatch.setattr("argosy.testing.asyncio_loop.THREAD_SECONDS_MAX", 0.01)
        with pytest.raises(RuntimeError, match="must not wait for a task"):
            await asyncio.to_thread(release.wait)

    try:
        run(main)
    finally:
        release.set()


def test_call_from_the_programs_own_thread_fails_the_run():
    async def main(c):
        event, loop = asyncio.Event(), asyncio.get_running_loop()

        def notify():
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(event.set)

        thread = threading.Thread(target=notify)
        thread.start()
        thread.join()
        await event.wait()

    with pytest.raises(RuntimeError, match="another thread called"):
        run(main)


def test_sockets_and_subprocesses_are_refused():
    async def main(c):
        with pytest.raises(RuntimeError, match="has no create_server"):
            await asyncio.start_server(print, "127.0.0.1", 0)
        with pytest.raises(RuntimeError, match="has no subprocess_exec"):
            await asyncio.create_subprocess_exec("true")

    run(main)


def test_deadlock_names_the_waiting_tasks(monkeypatch):
    monkeypatch.setattr("argosy.testing.asyncio_loop.CALL_SECONDS_MAX", 20.0)

    async def main(c):
        idle_worker = asyncio.create_task(c.database.queue("empty").take())
        await asyncio.sleep(30)  # A long wait is no deadlock while a timer is pending.
        assert not idle_worker.done()
        await asyncio.Event().wait()

    with pytest.raises(RuntimeError, match=r"every task has been blocked.*\n.*main:\d+ > Event.wait"):
        run(main)


def test_violation_ends_the_run_after_the_cleanup_of_its_tasks():
    cleaned = []

    def violate():
        raise argosy.testing.Violation("broken")

    async def main(c):
        c._ready_cluster.world.call_later(1, violate)
        async with argosy.connect("127.0.0.1:1") as db, db.lock("held"):
            try:
                await asyncio.sleep(10)
            finally:
                await asyncio.sleep(1)
                cleaned.append(True)

    with pytest.raises(argosy.testing.Violation, match="broken"):
        run(main)
    assert cleaned


def test_sigint_ends_the_run():
    async def main(c):
        c._ready_cluster.world.call_later(0.5, lambda: signal.raise_signal(signal.SIGINT))
        await asyncio.sleep(1e6)

    with pytest.raises(KeyboardInterrupt):
        run(main)


def test_wrong_library_is_named():
    async def main(c):
        await asyncio.sleep(1)

    async def nested():
        run(main)

    with pytest.raises(RuntimeError, match='pass library="asyncio"'):
        argosy.testing.run(main)
    with pytest.raises(ValueError, match="'trio' or 'asyncio'"):
        argosy.testing.run(main, library="uvloop")
    with pytest.raises(RuntimeError, match="starts its own event loop"):
        asyncio.run(nested())


# -- Determinism -----------------------------------------------------------------------------------------------------

PROGRAM = """
import asyncio, sys
import argosy, argosy.testing

async def increment(tx):
    tx.put("k", b"%d" % (int(await tx.get("k") or 0) + 1))

async def main(c):
    async def work(number):
        try:
            async with argosy.connect("127.0.0.1:1") as db:
                while True:
                    await db.run(increment)
                    print(number, c.now)
                    await asyncio.sleep(0.3)
        finally:
            print("cancelled", number)

    try:
        async with asyncio.timeout(12), asyncio.TaskGroup() as group:  # It cancels its tasks in the order of a set.
            for number in range(10):
                group.create_task(work(number))
            await asyncio.sleep(1)
            c.crash(c.leader("k"))
    except TimeoutError:
        done, _ = await asyncio.wait([asyncio.create_task(asyncio.sleep(0, each)) for each in range(10)])
        print([each.result() for each in done])

argosy.testing.run(main, seed=int(sys.argv[1]), library="asyncio")
"""


def history(seed, hash_seed):
    environment = {**os.environ, "PYTHONHASHSEED": str(hash_seed)}
    command = [sys.executable, "-W", "error", "-c", PROGRAM, str(seed)]
    return subprocess.run(command, env=environment, check=True, capture_output=True, timeout=900).stdout


@pytest.mark.long
def test_seed_gives_the_same_history_in_every_process():
    first = history(5, 1)
    assert len(first.splitlines()) > 40
    assert history(5, 2) == first
    assert history(6, 1) != first


def test_as_completed_starts_coroutines_in_their_order():
    async def main(_):
        return [await each for each in as_completed([asyncio.sleep(0, number) for number in range(50)])]

    assert run(main) == list(range(50))


def test_nodes_are_added_together_and_removed():
    async def main(c):
        assert await asyncio.gather(c.add_node(), c.add_node(), c.add_node()) == [2, 3, 4]
        await c.remove_node(1)
        async with argosy.connect("anywhere:1") as db:
            await db.put("k", "v")
        assert c.nodes == (2, 3, 4)

    run(main, nodes=1)
