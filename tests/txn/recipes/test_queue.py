"""Work queues: order, claims, transactions, and the client's copy of the front."""

import pytest
import trio

import argosy
from argosy.txn.recipes import backlog
from argosy.txn.recipes.queue import KvQueue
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
async def test_pop_does_not_read_the_items_that_its_transaction_has_popped(cluster, db, monkeypatch):
    queue, read_keys, read_unclaimed = db.queue("q"), [], KvQueue.read_unclaimed
    for _ in range(20):
        await queue.put("job")
    monkeypatch.setattr(KvQueue, "read_unclaimed", lambda *given: read_keys.append(given[2]) or read_unclaimed(*given))
    async with db.transaction() as tx:
        assert len({(await queue.pop(tx)).id for _ in range(20)}) == 20
        assert await queue.pop(tx) is None
    assert len(read_keys) == 20


@simulated
async def test_pops_of_a_transaction_pass_no_item_twice_and_follow_its_savepoints(cluster, db, monkeypatch):
    queue, values, offered = db.queue("q"), [b"%d" % number for number in range(60)], []
    async with db.transaction() as tx:
        for value in values:
            await queue.put(value, tx=tx)
    claimed = await queue.take()

    def search(wanted, *rest):
        return backlog.Search(lambda key, view: offered.append(key) or wanted(key, view), *rest)

    monkeypatch.setattr("argosy.txn.recipes.queue.Search", search)
    async with db.transaction() as tx:
        popped = [(await queue.pop(tx)).value for _ in range(40)]
        assert len(offered) <= 2 * len(popped)
        savepoint = tx._txn.open_savepoint()
        assert [(await queue.pop(tx)).value for _ in range(5)] == values[41:46]
        tx._txn.rollback_to_savepoint(savepoint)
        popped += [(await queue.pop(tx)).value for _ in range(19)]
        assert await queue.pop(tx) is None
    assert [claimed.value, *popped] == values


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


@simulated
async def test_delayed_items_come_when_due_and_hold_up_no_others(cluster, db):
    queue, begin = db.queue("q"), cluster.now
    await queue.put("late", delay=20.5)
    async with db.transaction() as tx:
        item_id = await queue.put("soon", tx=tx, delay=2.5)
    await queue.put("now")
    assert await queue.count() == 3
    assert (await db.run(queue.pop)).value == b"now"
    assert await db.run(queue.pop) is None
    item = await queue.take()
    assert (item.id, item.value) == (item_id, b"soon") and 2.5 < cluster.now - begin < 2.9
    await item.release()
    async with queue.take(timeout=0) as item:
        assert item.deliveries == 2
    await queue.put("waiting")
    await cluster.run_for(20)
    assert [(await db.run(queue.pop)).value for _ in range(2)] == [b"late", b"waiting"]
    assert await entries(db, "queue") == []


@simulated
async def test_consumer_loads_only_a_window_of_the_delayed_items(cluster, db, monkeypatch):
    monkeypatch.setattr(backlog, "WINDOW_ROWS", 4)
    queue = db.queue("q")
    async with db.transaction() as tx:
        for number in reversed(range(40)):
            await queue.put(str(number), tx=tx, delay=5 + number / 10 if number < 20 else 1000)
    assert await db.run(queue.pop) is None
    (copy,) = db._core.context.recipes.backlogs.values()
    assert sum(len(view.rows) for view in copy._views.values()) < 4
    assert [int((await queue.take(timeout=9)).value) for _ in range(20)] == list(range(20))
    with pytest.raises(TimeoutError):
        await queue.take(timeout=2)


@simulated
async def test_item_moves_to_the_dead_letter_queue_after_its_last_delivery(cluster, db):
    queue, dead = db.queue("q", max_deliveries=2, dead_letter="dead"), db.queue("dead")
    item_id = await queue.put("poison", delay=0.1)
    await (await queue.take()).release()
    assert (await queue.take(visibility=1)).deliveries == 2
    assert await db.run(queue.pop) is None and await dead.count() == 0, "the last consumer may still acknowledge it"
    with pytest.raises(TimeoutError):
        await queue.take(timeout=3)
    assert await queue.count() == 0
    assert await db.run(dead.pop) == argosy.QueueItem(item_id, b"poison", 3, earlier_deliveries=2)

    await queue.put("poison")
    await queue.put("good")
    for _ in range(2):
        await (await queue.take(timeout=0)).release()
    assert (await db.run(queue.pop)).value == b"good"
    assert (await queue.count(), await dead.count()) == (0, 1)


@simulated
async def test_bad_delays_and_delivery_limits_are_refused(cluster, db):
    for delay in (-1, float("nan"), float("inf"), "5", True):
        with pytest.raises(argosy.BadInput, match="delay must be"):
            await db.queue("q").put("job", delay=delay)
    for count, name in ((3, None), (None, "dead"), (0, "dead"), (1.5, "dead"), (3, "q"), (3, "")):
        with pytest.raises(argosy.BadInput):
            db.queue("q", max_deliveries=count, dead_letter=name)


@simulated
async def test_backoff_doubles_up_to_its_limit_and_spares_the_last_delivery(cluster, db):
    queue = db.queue("q", max_deliveries=4, dead_letter="dead", backoff=1, max_backoff=3)
    await queue.put("job")
    for number, pause in enumerate((0, 1, 2, 3), 1):
        begin = cluster.now
        with pytest.raises(ZeroDivisionError):
            async with queue.take() as item:
                raise ZeroDivisionError
        assert item.deliveries == number and pause <= cluster.now - begin < pause + 0.9
    with pytest.raises(TimeoutError):
        await queue.take(timeout=1)
    assert await db.queues() == {"dead": 1}


@simulated
async def test_delayed_release_needs_the_claim(cluster, db):
    queue = db.queue("q")
    await queue.put("job")
    stale = await queue.take(visibility=1)
    item = await queue.take()
    await stale.release(delay=5)
    with pytest.raises(argosy.BadInput):
        await item.release(delay=-1)
    await item.ack()
    await item.release(delay=5)
    assert await entries(db, "queue") == []


@simulated
async def test_items_are_listed_and_requeued_unless_taken(cluster, db):
    queue = db.queue("q")
    ids = [await queue.put(each) for each in "abc"]
    await (await queue.take()).release(delay=100)
    await queue.take()
    found = await queue.peek()
    assert [(each.value, each.state, each.deliveries) for each in found] == [
        (b"b", "taken", 1),
        (b"c", "ready", 0),
        (b"a", "delayed", 1),
    ]
    assert await queue.peek(1) == found[:1]
    assert await queue.requeue("other", ids=ids[:2]) == 1
    assert await queue.requeue("other") == 1
    assert await db.queues() == {"other": 2, "q": 1}
    assert await db.queues("o") == {"other": 2}
    item = await db.queue("other").take(timeout=0)
    assert (item.id, item.deliveries) == (ids[0], 1)
