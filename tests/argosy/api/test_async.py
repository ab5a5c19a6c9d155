"""Tests of the async API under asyncio and trio, on a real embedded node and as a client of one."""

import asyncio
from contextlib import AsyncExitStack

import anyio
import anyio.lowlevel
import pytest

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.node.base.coroutine import Sleep
from argosy.node.base.errors import AddressError, DirectoryError, NodeError
from tests.argosy.event_loops import on_asyncio, on_each_loop, on_given_loop, start_sleeping_call


@on_each_loop
async def test_put_get_and_delete(db):
    assert await db.get("fruit") is None
    await db.put("fruit", "apple")
    assert await db.get(b"fruit") == await db.get("fruit", 7) == b"apple"
    assert await db.get("nut", 7) == 7
    await db.delete("fruit")
    assert await db.get("fruit") is None


@pytest.mark.sampled(every=3)
@on_each_loop
async def test_batch_scan_and_get_many(db):
    rows = [(b"%05d" % number, b"x" * 300) for number in range(6000)]
    assert await db.batch(rows) == 6000
    assert [row async for row in db.scan()] == rows
    assert [row async for row in db.scan(reverse=True, limit=2)] == rows[:-3:-1]
    assert [row async for row in db.scan("00003", "00005")] == rows[3:5]
    assert [row async for row in db.scan(prefix="0001")] == rows[10:20]
    assert await db.get_many(["00001", "none"]) == [b"x" * 300, None]


@on_each_loop
async def test_transaction_commits_aborts_and_rolls_back(db):
    async with db.transaction() as tx:
        tx.put("a", b"1")
        assert await tx.get("a") == b"1"
        assert await db.get("a") is None
    assert await db.get("a") == b"1"
    with pytest.raises(argosy.Aborted):
        async with db.transaction() as tx:
            tx.put("a", await tx.get("a") + b"0")
            await db.put("a", b"2")
    with pytest.raises(ZeroDivisionError):
        async with db.transaction() as tx:
            tx.delete("a")
            raise ZeroDivisionError
    assert await db.get("a") == b"2"


@argosy.transactional
async def add(tx, key, amount):
    tx.put(key, b"%d" % (int(await tx.get(key) or 0) + amount))


@on_each_loop
async def test_concurrent_tasks_share_a_database(db):
    async def work():
        for _ in range(5):
            await add(db, "n", 1)

    async with anyio.create_task_group() as group:
        for _ in range(8):
            group.start_soon(work)
    assert await db.get("n") == b"40"


@pytest.mark.parametrize(
    "error", [ZeroDivisionError(), ExceptionGroup("one", [KeyError()]), ExceptionGroup("two", [KeyError(), KeyError()])]
)
@on_each_loop
async def test_exception_from_the_block_propagates_unchanged(opener, error):
    with pytest.raises(type(error)) as raised:
        async with opener():
            try:
                raise LookupError("why")
            except LookupError as cause:
                raise error from cause
    assert repr(raised.value) == repr(error)
    assert repr(raised.value.__cause__) == repr(raised.value.__context__) == "LookupError('why')"


@on_each_loop
async def test_cancelled_operation_leaves_the_database_usable(db):
    with anyio.CancelScope() as scope:
        scope.cancel()
        await db.put("a", b"1")
    assert scope.cancelled_caught
    await db.put("b", b"2")
    assert await db.get("b") == b"2"


@on_each_loop
async def test_cancellation_closes_the_running_coroutine(db):
    closed = []

    def cancel_then_sleep():
        scope.cancel()
        try:
            yield Sleep(60.0)
        finally:
            closed.append(True)

    with anyio.CancelScope() as scope:
        await db._runner.run(cancel_then_sleep())
    assert scope.cancelled_caught and closed


@on_each_loop
async def test_cancelled_block_closes_the_database(opener):
    with anyio.CancelScope() as scope:
        async with opener() as db:
            await db.put("a", b"1")
            scope.cancel()
            await anyio.lowlevel.checkpoint()
    with pytest.raises(NodeError, match="the database was closed"):
        await db.get("a")
    async with opener() as db:
        assert await db.get("a") == b"1"


@on_each_loop
async def test_data_directory_cannot_be_opened_twice(tmp_path):
    async with argosy.open(tmp_path / "data"):
        with pytest.raises(DirectoryError, match="in use"):
            async with argosy.open(tmp_path / "data"):
                pass


@on_each_loop
async def test_connect_fails_if_no_node_answers():
    with pytest.raises(AddressError, match="no node answers"):
        async with argosy.connect(f"127.0.0.1:{free_ports(1)[0]}", timeout=0.3):
            pass


@pytest.mark.sampled(every=2)
@on_each_loop
async def test_client_and_embedded_node_see_the_same_data(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    async with argosy.open(tmp_path / "data", listen=address) as db, argosy.connect(address) as client:
        await client.put("a", b"1")
        assert await db.get("a") == b"1"

        async with anyio.create_task_group() as group:
            for _ in range(8):
                group.start_soon(add, client, "n", 1)
        assert [row async for row in client.scan()] == [(b"a", b"1"), (b"n", b"8")]
        with pytest.raises(ZeroDivisionError):
            async with client.transaction() as tx:
                tx.put("a", b"2")
                raise ZeroDivisionError
        assert await client.get("a") == b"1"


@on_each_loop
async def test_close_fails_pending_and_later_calls(opener):
    with anyio.fail_after(60):
        async with anyio.create_task_group() as group, opener() as db:
            await start_sleeping_call(group, db, "the database was closed")
        with pytest.raises(NodeError, match="the database was closed"):
            await db.get("a")


@on_each_loop
async def test_snapshot_reads_past_values_and_is_read_only(db):
    async with db.transaction() as tx:
        tx.put("a", b"1")
    await db.put("a", b"2")
    async with db.snapshot(tx.timestamp) as past, db.snapshot(staleness=1.0) as stale:
        assert await past.get("a") == b"1"
        assert [row async for row in past.scan()] == [(b"a", b"1")]
        with pytest.raises(argosy.BadInput, match="snapshot is read-only"):
            stale.put("a", b"3")


@on_each_loop
async def test_call_in_a_cancelled_scope_does_not_start(db):
    """Otherwise a loop of calls that all complete immediately could never be cancelled."""
    await db.put("a", b"1")
    for call in (lambda: db.get_many(["a"]), lambda: db.put("b", b"1")):
        with anyio.CancelScope() as scope:
            scope.cancel()
            await call()
        assert scope.cancelled_caught
    assert await db.get("b") is None


@on_each_loop
async def test_shielded_cleanup_can_use_the_database_of_a_cancelled_block(opener):
    with anyio.CancelScope() as scope:
        async with opener() as db:
            scope.cancel()
            with anyio.fail_after(60, shield=True):
                await db.put("clean", b"1")
                assert await db.get("clean") == b"1"


@on_asyncio
async def test_database_is_entered_used_and_exited_in_different_tasks(opener):
    async def enter():
        opened.append(await stack.enter_async_context(opener()))

    async def in_new_task(function, *arguments):
        async with anyio.create_task_group() as group:
            group.start_soon(function, *arguments)

    stack, opened = AsyncExitStack(), []
    await in_new_task(enter)
    await in_new_task(opened[0].put, "a", b"1")
    await in_new_task(stack.aclose)
    with pytest.raises(NodeError, match="the database was closed"):
        await opened[0].get("a")
    async with opener() as db:
        assert await db.get("a") == b"1"


@on_each_loop
async def test_calls_that_finish_at_once_let_other_tasks_run(db):
    async with anyio.create_task_group() as group:
        await db.get("a")
        ran = anyio.Event()
        group.start_soon(set_event, ran)
        for _ in range(3):
            await db.get_many(["a"])
        assert ran.is_set()


@on_each_loop
async def test_a_series_of_direct_reads_lets_other_tasks_run_and_can_be_cancelled(db):
    await db.put("a", "1")
    async with anyio.create_task_group() as group:
        ran = anyio.Event()
        group.start_soon(set_event, ran)
        for _ in range(100_000):
            if await db.get("a") == b"1" and ran.is_set():
                group.cancel_scope.cancel()
        pytest.fail("no read has yielded")


async def set_event(event):
    event.set()


@on_each_loop
async def test_cancellation_at_any_point_keeps_transactions_atomic(db):
    async def move(tx):
        amount = int(await tx.get("a", b"0")) + 1
        tx.put("a", b"%d" % amount)
        tx.put("b", b"%d" % amount)

    async def work():
        await db.run(move)
        async with db.transaction() as tx:
            [row async for row in tx.scan()]
            tx.put("c", b"1")
        finished.append(True)

    finished, passes = [], 0
    while not finished:
        passes += 1 + passes // 4
        async with anyio.create_task_group() as group:
            group.start_soon(work)
            for _ in range(passes):
                await anyio.lowlevel.checkpoint()
            group.cancel_scope.cancel()
        first, second = await db.get_many(["a", "b"])
        assert first == second


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
@on_given_loop
async def test_asyncio_timeouts_roll_back_and_leave_the_database_usable(db):
    async def write_then_hang(tx):
        tx.put("a", b"lost")
        await db._runner.run(Sleep(3600.0) for _ in range(1))

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(db.run(write_then_hang), 0.01)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01), db.transaction() as tx:
            await write_then_hang(tx)
    await db.put("b", b"1")
    assert [row async for row in db.scan()] == [(b"b", b"1")]
