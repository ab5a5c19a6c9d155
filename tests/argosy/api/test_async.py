"""Tests of the async API, on a real embedded node and as a client of one."""

import signal

import pytest
import trio
import trio.testing

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.node.base.coroutine import Sleep
from argosy.node.base.errors import AddressError, DirectoryError, NodeError


@pytest.fixture
async def db(tmp_path):
    async with argosy.open(tmp_path / "data") as opened:
        yield opened


async def test_put_get_and_delete(db):
    assert await db.get("fruit") is None
    await db.put("fruit", "apple")
    assert await db.get(b"fruit") == await db.get("fruit", 7) == b"apple"
    assert await db.get("nut", 7) == 7
    await db.delete("fruit")
    assert await db.get("fruit") is None


async def test_batch_scan_and_get_many(db):
    rows = [(b"%05d" % number, b"x" * 300) for number in range(6000)]
    assert await db.batch(rows) == 6000
    assert [row async for row in db.scan()] == rows
    assert [row async for row in db.scan(reverse=True, limit=2)] == rows[:-3:-1]
    assert [row async for row in db.scan("00003", "00005")] == rows[3:5]
    assert [row async for row in db.scan(prefix="0001")] == rows[10:20]
    assert await db.get_many(["00001", "none"]) == [b"x" * 300, None]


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


async def test_concurrent_tasks_share_a_database(db):
    async def work():
        for _ in range(5):
            await add(db, "n", 1)

    async with trio.open_nursery() as nursery:
        for _ in range(8):
            nursery.start_soon(work)
    assert await db.get("n") == b"40"


@pytest.mark.parametrize(
    "error", [ZeroDivisionError(), ExceptionGroup("one", [KeyError()]), ExceptionGroup("two", [KeyError(), KeyError()])]
)
async def test_exception_from_the_block_propagates_unchanged(tmp_path, error):
    with pytest.raises(type(error)) as raised:
        async with argosy.open(tmp_path / "data"):
            try:
                raise LookupError("why")
            except LookupError as cause:
                raise error from cause
    assert repr(raised.value) == repr(error)
    assert repr(raised.value.__cause__) == repr(raised.value.__context__) == "LookupError('why')"


async def test_cancelled_operation_leaves_the_database_usable(db):
    with trio.CancelScope() as scope:
        scope.cancel()
        await db.put("a", b"1")
    assert scope.cancelled_caught
    await db.put("b", b"2")
    assert await db.get("b") == b"2"


@pytest.mark.parametrize("embedded", [True, False])
async def test_cancellation_closes_the_running_coroutine(tmp_path, embedded):
    closed = []

    def cancel_then_sleep():
        scope.cancel()
        try:
            yield Sleep(60.0)
        finally:
            closed.append(True)

    address = f"127.0.0.1:{free_ports(1)[0]}"
    async with argosy.open(tmp_path / "data", listen=address) as node, argosy.connect(address) as client:
        with trio.CancelScope() as scope:
            await (node if embedded else client)._runner.run(cancel_then_sleep())
        assert scope.cancelled_caught and closed


async def test_cancelled_block_closes_the_data_directory(tmp_path):
    with trio.CancelScope() as scope:
        async with argosy.open(tmp_path / "data") as db:
            await db.put("a", b"1")
            scope.cancel()
            await trio.lowlevel.checkpoint()
    async with argosy.open(tmp_path / "data") as db:
        assert await db.get("a") == b"1"


async def test_data_directory_cannot_be_opened_twice(tmp_path):
    async with argosy.open(tmp_path / "data"):
        with pytest.raises(DirectoryError, match="in use"):
            async with argosy.open(tmp_path / "data"):
                pass


async def test_connect_fails_if_no_node_answers():
    with pytest.raises(AddressError, match="no node answers"):
        async with argosy.connect(f"127.0.0.1:{free_ports(1)[0]}"):
            pass


async def test_client_and_embedded_node_see_the_same_data(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    async with argosy.open(tmp_path / "data", listen=address) as db, argosy.connect(address) as client:
        await client.put("a", b"1")
        assert await db.get("a") == b"1"

        async with trio.open_nursery() as nursery:
            for _ in range(8):
                nursery.start_soon(add, client, "n", 1)
        assert [row async for row in client.scan()] == [(b"a", b"1"), (b"n", b"8")]
        with pytest.raises(ZeroDivisionError):
            async with client.transaction() as tx:
                tx.put("a", b"2")
                raise ZeroDivisionError
        assert await client.get("a") == b"1"


async def test_close_fails_pending_and_later_calls(tmp_path):
    def sleep_an_hour():
        yield Sleep(3600.0)

    async def wait(db):
        with pytest.raises(NodeError, match="the database was closed"):
            await db._runner.run(sleep_an_hour())

    address = f"127.0.0.1:{free_ports(1)[0]}"
    async with argosy.open(tmp_path / "served", listen=address):
        for context in (argosy.open(tmp_path / "data"), argosy.connect(address)):
            with trio.fail_after(60):
                async with trio.open_nursery() as nursery, context as db:
                    nursery.start_soon(wait, db)
                    await trio.testing.wait_all_tasks_blocked()
                with pytest.raises(NodeError, match="the database was closed"):
                    await db.get("a")


async def test_snapshot_reads_past_values_and_is_read_only(tmp_path):
    async with argosy.open(tmp_path / "data") as db:
        async with db.transaction() as tx:
            tx.put("a", b"1")
        await db.put("a", b"2")
        async with db.snapshot(tx.timestamp) as past, db.snapshot(staleness=1.0) as stale:
            assert await past.get("a") == b"1"
            assert [row async for row in past.scan()] == [(b"a", b"1")]
            with pytest.raises(argosy.BadInput, match="snapshot is read-only"):
                stale.put("a", b"3")


async def test_call_in_a_cancelled_scope_does_not_start(db):
    """Otherwise a loop of calls that all complete immediately could never be cancelled."""
    await db.put("a", b"1")
    for call in (lambda: db.get("a"), lambda: db.put("b", b"1")):
        with trio.CancelScope() as scope:
            scope.cancel()
            await call()
        assert scope.cancelled_caught
    assert await db.get("b") is None


def test_database_is_usable_for_cleanup_after_ctrl_c(tmp_path):
    def interrupted():
        signal.raise_signal(signal.SIGINT)
        yield Sleep(60.0)

    async def main():
        async with argosy.open(tmp_path / "data") as db:
            try:
                await db._runner.run(interrupted())
            finally:
                with trio.CancelScope(shield=True):
                    await db.put("clean", b"1")

    with pytest.raises(KeyboardInterrupt):
        trio.run(main)
    with argosy.open(tmp_path / "data") as db:
        assert db["clean"] == b"1"


def test_async_with_outside_trio_suggests_an_alternative(tmp_path):
    with pytest.raises(RuntimeError, match=r"requires trio.*asyncio.to_thread"):
        argosy.open(tmp_path / "data").__aenter__().send(None)
