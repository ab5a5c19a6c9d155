"""Tests of `db.watch` in the sync and async APIs, embedded, remote and on a shared directory."""

import gc
import signal
from concurrent.futures import ThreadPoolExecutor
from threading import main_thread

import anyio
import pytest

import argosy
from argosy.node.base.coroutine import Sleep
from tests.argosy.event_loops import on_each_loop

LONG = 60.0  # a timeout that only a broken watch reaches


@pytest.fixture
def db(opener):
    with opener() as database:
        yield database


def drain(watch):
    """Return the changes of all writes so far, as a list of (key, value) for each batch."""
    now, batches = watch.sync(), []
    while watch.timestamp < now:
        batches.append([change[:2] for change in watch.next_batch(LONG).changes])
    return [batch for batch in batches if batch]


def wait_for_consumer(db, watch):
    def until_waiting():
        while not watch._core._signal.waits:
            yield Sleep(0.001)

    return db._runner.run(until_waiting())


def test_key_prefix_and_span_select_their_changes(db):
    db.put("a", "before")
    watches = [db.watch("a"), db.watch(prefix="a"), db.watch(start="ab", end="c"), db.watch(prefix="")]
    for key in ("a", "ab", "b", "c"):
        db.put(key, "")
    keys = [[key for batch in drain(watch) for key, _ in batch] for watch in watches]
    assert keys == [[b"a"], [b"a", b"ab"], [b"ab", b"b"], [b"a", b"ab", b"b", b"c"]]


def test_batch_holds_a_transaction_with_previous_values_and_resumes(db):
    start = db.put("b", "0")
    with db.transaction() as tx:
        tx.delete("b")
        tx.put("a", "1")
    last = db.put("a", "2")
    with db.watch(prefix="", after=start, previous=True) as watch:
        timestamp, (first, second) = next(watch)
    assert timestamp == tx.timestamp == watch.timestamp
    assert (first[:3], second[:3]) == ((b"a", b"1", None), (b"b", None, b"0"))
    assert first.transaction == second.transaction
    assert watch.closed and list(watch) == [] and watch.next_batch(LONG) is None
    with db.watch(prefix="", after=watch.timestamp) as watch:
        batch = next(watch)
        assert (batch.timestamp, batch.changes[0][:3]) == (last, (b"a", b"2", None))
        assert batch.changes[0].transaction != first.transaction
        assert watch.next_batch(0) is None and watch.next_batch(0.01) is None


def test_longest_key_and_largest_values(db):
    key, values = b"k" * 4096, [bytes([number]) * (1 << 20) for number in range(3)]
    with db.watch(key, previous=True) as watch:
        for value in values:
            db.put(key, value)
        assert [next(watch).changes[0][1:3] for _ in values] == list(zip(values, [None, *values], strict=False))


@pytest.mark.parametrize(
    "arguments",
    [
        {},
        {"key": "a", "prefix": "a"},
        {"key": 5},
        {"key": b"k" * 4096 + b"\x00"},
        {"start": "b", "end": "a"},
        {"key": "a", "after": -1},
        {"key": "a", "after": 1 << 62},
        {"key": "a", "after": 1 << 70},
        {"key": "a", "after": 1.5},
    ],
)
def test_bad_arguments_are_rejected(served_node, arguments):
    with pytest.raises(argosy.BadInput):
        served_node[1].watch(**arguments)


def test_bad_timeout_and_sync_after_close_are_rejected(served_node):
    with served_node[1].watch("a") as watch:
        for timeout in (-1, float("nan"), "1"):
            with pytest.raises(argosy.BadInput, match="timeout"):
                watch.next_batch(timeout)
    with pytest.raises(argosy.BadInput, match="closed"):
        watch.sync()


def test_threads_get_every_change_and_are_ended_by_close(db):
    watches = [db.watch(prefix="n") for _ in range(4)]
    with ThreadPoolExecutor(4) as pool:
        results = [pool.submit(lambda watch: [batch.timestamp for batch in watch], watch) for watch in watches]
        versions = [db.put("n", "x") for _ in range(20)]
        for watch in watches:
            while watch.timestamp < versions[-1]:
                db._runner.run(sleep_briefly())
            watch.close()
        assert [result.result(LONG) for result in results] == [versions] * 4


def sleep_briefly():
    yield Sleep(0.001)


def test_interrupt_leaves_watch_and_database_usable(db):
    def interrupt_when_waiting():
        wait_for_consumer(db, watch)
        signal.pthread_kill(main_thread().ident, signal.SIGINT)

    with db.watch("a") as watch, ThreadPoolExecutor(1) as pool:
        with pytest.raises(KeyboardInterrupt):
            pool.submit(interrupt_when_waiting)
            next(watch)
        db.put("a", "1")
        assert drain(watch) == [[(b"a", b"1")]]


def test_closing_the_database_ends_a_wait(opener):
    with ThreadPoolExecutor(1) as pool:
        with opener() as db:
            watch = db.watch("a")
            result = pool.submit(next, watch)
            wait_for_consumer(db, watch)
        with pytest.raises(argosy.NodeError, match="closed"):
            result.result(LONG)
    watch.close()


def test_forgotten_watch_is_closed(db):
    core = db.watch("a")._core
    gc.collect()
    while not core.closed:
        db.put("a", "1")


def test_watch_on_a_shared_directory_outlives_its_owner(tmp_path):
    with argosy.open(tmp_path, shared=True) as owner, argosy.open(tmp_path, shared=True) as other:
        watch = other.watch("a")
        owner.put("a", "1")
        assert drain(watch) == [[(b"a", b"1")]]
        owner.put("a", "2")
        owner.close()
        other.put("a", "3")
        assert drain(watch) == [[(b"a", b"2")], [(b"a", b"3")]]


@on_each_loop
async def test_async_watch_survives_cancellation_and_is_closed_by_another_task(db):
    async def close_when_waiting():
        await wait_for_consumer(db, watch)
        await watch.close()

    async with db.watch(prefix="a") as watch:
        with anyio.move_on_after(0.01):
            await anext(watch)
        assert await watch.next_batch(0) is None
        version = await db.put("a", "1")
        assert (await anext(watch)).timestamp == version
        now = await watch.sync()
        mark = await watch.next_batch(LONG)
        assert mark.timestamp >= now and not mark.changes
        async with anyio.create_task_group() as group:
            group.start_soon(close_when_waiting)
            assert [batch async for batch in watch] == []


@on_each_loop
async def test_cancelled_block_closes_its_watch(db):
    with anyio.CancelScope() as scope:
        async with db.watch("a") as watch:
            scope.cancel()
            await anext(watch)
    assert watch._core.closed
    assert await db.get("a") is None
