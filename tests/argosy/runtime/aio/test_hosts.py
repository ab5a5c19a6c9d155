"""Tests of how the async API fits into its event loop: the choice of library, batching, failures and interrupts."""

import asyncio
import gc
import os
import signal
import subprocess
import sys
import threading

import anyio
import anyio.to_thread
import pytest
import trio

import argosy
import argosy.testing
from argosy.node.base.coroutine import Sleep
from argosy.node.protocol.events import FrameKind
from argosy.node.transport.transport import Transport
from argosy.runtime.aio import lifetime
from tests.argosy.event_loops import on_asyncio, on_each_loop, run_under, start_sleeping_call
from tests.argosy.runtime.fork_support import fork_child, with_each_fork


def test_asyncio_program_does_not_import_trio(tmp_path, served_node):
    code = f"""
import argosy, asyncio, sys
async def main():
    async with argosy.open({str(tmp_path)!r}) as db, argosy.connect({served_node[0]!r}) as client:
        await db.put("a", await client.get("none", "1"))
asyncio.run(main())
print("trio" in sys.modules)
"""
    result = subprocess.run([sys.executable, "-W", "error", "-c", code], capture_output=True, text=True, check=True)
    assert (result.stdout, result.stderr) == ("False\n", "")


def test_async_with_outside_an_event_loop_suggests_an_alternative(tmp_path):
    with pytest.raises(RuntimeError, match=r"needs a running asyncio or trio event loop.*using `with`"):
        argosy.open(tmp_path / "data").__aenter__().send(None)
    with argosy.open(tmp_path / "data") as db:  # The failed attempt has released the directory.
        assert db.count() == 0


def test_simulated_cluster_refuses_asyncio():
    with pytest.raises(RuntimeError, match=r'only under trio.*argosy\.testing\.run\(main, library="asyncio"\)'):
        asyncio.run(argosy.testing.cluster().__aenter__())


def test_trio_guest_and_its_asyncio_host_each_get_their_own_driver(served_node):
    async def guest(hosts_db):
        with pytest.raises(RuntimeError, match="another event loop"):
            await hosts_db.get("guest")
        async with argosy.connect(served_node[0]) as db:
            await db.put("guest", b"1")

    async def host():
        loop = asyncio.get_running_loop()
        done, opened = loop.create_future(), loop.create_future()

        async def run_guest():
            while not opened.done():
                await trio.lowlevel.checkpoint()
            await guest(opened.result())

        trio.lowlevel.start_guest_run(
            run_guest, run_sync_soon_threadsafe=loop.call_soon_threadsafe, done_callback=done.set_result
        )
        async with argosy.connect(served_node[0]) as db:
            opened.set_result(db)
            (await done).unwrap()
            assert await db.get("guest") == b"1"

    asyncio.run(host())


@on_each_loop
async def test_requests_of_one_pass_share_a_frame(served_node, monkeypatch):
    def record(transport, conn_id, kind, payload):
        if kind == FrameKind.REQUESTS and transport is db._runner._loop.transport:
            sizes.append(len(payload))
        send(transport, conn_id, kind, payload)

    sizes, send = [], Transport.send
    async with argosy.connect(served_node[0]) as db:
        await db.get("a")
        monkeypatch.setattr(Transport, "send", record)
        async with anyio.create_task_group() as group:
            for number in range(8):
                group.start_soon(db.get, str(number))
    assert sizes[0] >= 8


@on_each_loop
async def test_other_loops_can_neither_use_nor_close_the_database(opener):
    context = opener()
    async with context as db:
        for library in ("asyncio", "trio"):
            with pytest.raises(RuntimeError, match="opened in another event loop"):
                await anyio.to_thread.run_sync(run_under, library, lambda: db.put("a", b"1"))
        with pytest.raises(RuntimeError, match="close it in that loop"):
            await anyio.to_thread.run_sync(run_under, "asyncio", lambda: context.__aexit__(None, None, None))
        assert await db.get("a") is None


@pytest.mark.sampled(every=3)
@with_each_fork
@on_each_loop
async def test_forked_child_gets_an_error_and_does_not_disturb_its_parent(opener, fork):
    def use_and_close():
        with pytest.raises(argosy.NodeError, match="forked"):
            db.get("a").send(None)
        with pytest.raises(StopIteration):
            context.__aexit__(None, None, None).send(None)
        os._exit(0)

    context = opener()
    async with context as db:
        _, status = await anyio.to_thread.run_sync(os.waitpid, fork_child(use_and_close, fork=fork), 0)
        assert status == 0
        await db.put("a", b"1")


def break_node(db, monkeypatch):
    transport = db._runner._loop.transport
    poll = Transport.poll
    monkeypatch.setattr(Transport, "poll", lambda self, *rest: 1 / 0 if self is transport else poll(self, *rest))
    transport.wake()


@pytest.mark.parametrize("waiting_call", [False, True])
async def test_node_failure_cancels_the_block_under_trio(tmp_path, monkeypatch, waiting_call):
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            with pytest.raises(argosy.NodeError, match="ZeroDivisionError"):
                async with argosy.open(tmp_path) as db:
                    if waiting_call:
                        await start_sleeping_call(nursery, db, "ZeroDivisionError")
                    break_node(db, monkeypatch)
                    await trio.sleep_forever()
    with pytest.raises(argosy.NodeError, match="ZeroDivisionError"):
        await db.get("a")


@on_asyncio
async def test_failure_fails_pending_and_later_calls(db, monkeypatch):
    with anyio.fail_after(60):
        async with anyio.create_task_group() as group:
            await start_sleeping_call(group, db, "ZeroDivisionError")
            break_node(db, monkeypatch)
    with pytest.raises(argosy.NodeError, match="ZeroDivisionError") as raised:
        await db.get("a")
    assert type(raised.value.__cause__) is ZeroDivisionError


@on_each_loop
async def test_failure_that_no_call_saw_is_logged_and_raised_at_the_end(tmp_path, monkeypatch, caplog):
    with anyio.fail_after(60), pytest.raises(argosy.NodeError, match="ZeroDivisionError"):
        async with argosy.open(tmp_path) as db:
            break_node(db, monkeypatch)
            while not caplog.messages:
                await anyio.lowlevel.checkpoint()
    assert caplog.messages[0].startswith("the database has stopped: ")


@on_each_loop
async def test_cancellation_during_the_start_releases_the_directory(tmp_path, monkeypatch):
    class SlowNode(lifetime.LocalNode):
        def __init__(self, *arguments):
            starting.set()
            assert cancelled.wait(60)
            super().__init__(*arguments)
            started.append(self)

    starting, cancelled, started = threading.Event(), threading.Event(), []
    monkeypatch.setattr(lifetime, "LocalNode", SlowNode)
    async with anyio.create_task_group() as group:
        group.start_soon(argosy.open(tmp_path).__aenter__)
        await anyio.to_thread.run_sync(starting.wait)
        group.cancel_scope.cancel()
        cancelled.set()
    assert started
    async with argosy.open(tmp_path) as db:
        await db.put("a", b"1")


def test_database_that_is_never_exited_stays_open_until_its_loop_ends(opener):
    async def main():
        db = await opener().__aenter__()
        gc.collect()
        await db.put("a", b"1")
        await db.put("a", b"2")

    asyncio.run(main())
    with opener() as db:
        assert db["a"] == b"2"


def interrupted():
    signal.raise_signal(signal.SIGINT)
    yield Sleep(60.0)


@pytest.mark.parametrize("run", [lambda main: asyncio.run(main()), trio.run], ids=["asyncio", "trio"])
def test_database_is_usable_for_cleanup_after_ctrl_c(opener, run):
    async def main():
        async with opener() as db:
            try:
                await db._runner.run(interrupted())
            finally:
                with anyio.CancelScope(shield=True):
                    await db.put("clean", b"1")

    with pytest.raises(KeyboardInterrupt):
        run(main)
    with opener() as db:
        assert db["clean"] == b"1"


def test_ctrl_c_under_run_until_complete_does_not_stop_the_node(tmp_path):
    loop, context = asyncio.new_event_loop(), argosy.open(tmp_path)
    db = loop.run_until_complete(context.__aenter__())
    task = loop.create_task(db._runner.run(interrupted()))
    with pytest.raises(KeyboardInterrupt):
        loop.run_until_complete(task)
    task.cancel()
    loop.run_until_complete(asyncio.gather(task, return_exceptions=True))
    loop.run_until_complete(db.put("a", b"1"))
    loop.run_until_complete(context.__aexit__(None, None, None))
    loop.close()
