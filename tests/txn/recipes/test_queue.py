"""Work queues: order, claims, transactions, and the client's copy of the front."""

import pytest
import trio

import argosy
from argosy.txn.recipes import backlog
from tests.txn.recipes.support import entries, simulated


@simulated
async def test_unacknowledged_item_is_delivered_again_and_its_old_claim_is_fenced(cluster, db):
    queue = db.queue("q")
    item_id = await queue.put("job")
    first = await queue.take(visibility=1)
    await cluster.run_for(0.7)
    await first.extend()
    with pytest.raises(TimeoutError):
        await queue.take(timeout=0.7)
    second = await queue.take()
    assert (second.id, second.value, first.deliveries, second.deliveries) == (item_id, b"job", 1, 2)
    for stale in (first.ack, first.extend):
        with pytest.raises(argosy.LockLost):
            await stale()
    assert await queue.count() == 1
    await second.ack()
    with pytest.raises(argosy.LockLost):
        await second.ack()
    assert await entries(db, "queue") == []


@simulated
async def test_block_acknowledges_or_releases(cluster, db):
    queue = db.queue("q")
    await queue.put("job")
    with pytest.raises(ZeroDivisionError):
        async with queue.take():
            raise ZeroDivisionError
    async with queue.take(timeout=1) as item:
        await item.release()
    async with queue.take(timeout=0) as item:
        assert item.deliveries == 3
    assert await queue.count() == 0


@simulated
async def test_put_and_pop_take_effect_only_with_their_transaction(cluster, db):
    queue = db.queue("q")
    await queue.put("kept")
    with pytest.raises(ZeroDivisionError):
        async with db.transaction() as tx:
            await queue.put("dropped", tx=tx)
            assert (await queue.pop(tx)).value == b"kept"
            raise ZeroDivisionError
    assert (await db.run(queue.pop)).value == b"kept"
    assert await db.run(queue.pop) is None


@simulated
async def test_item_of_a_slow_transaction_is_delivered_after_later_ones(cluster, db):
    queue = db.queue("q")
    async with db.transaction() as tx:
        await queue.put("slow", tx=tx)
        await queue.put("fast")
        assert (await db.run(queue.pop)).value == b"fast"
    assert (await queue.take(timeout=0)).value == b"slow"


@simulated
async def test_order_holds_beyond_the_window_and_past_claimed_items(cluster, db, monkeypatch):
    monkeypatch.setattr(backlog, "WINDOW_ROWS", 4)
    queue, values = db.queue("q"), [b"%d" % number for number in range(30)]
    assert await db.run(queue.pop) is None
    async with db.transaction() as tx:
        for value in values:
            await queue.put(value, tx=tx)
    taken = [(await queue.take()).value for _ in range(10)]
    async with db.transaction() as tx:
        popped = [(await queue.pop(tx)).value for _ in range(20)]
        assert await queue.pop(tx) is None
    assert taken + popped == values


@simulated
async def test_idle_client_drops_its_copy_and_a_cancelled_take_hides_nothing(cluster, db):
    queue = db.queue("q")
    await queue.put("job")
    started = cluster.now
    item = await queue.take()
    duration = cluster.now - started
    for step in range(12):
        await item.release()
        with trio.move_on_after(duration * step / 10):
            await (await queue.take()).release()
        item = await queue.take(timeout=1)
    await cluster.run_for(backlog.IDLE_SECONDS + 2)
    assert not db._core.context.recipes.backlogs
