"""The recipes under threads, asyncio and trio, embedded and remote, and their argument checks."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import anyio
import pytest

import argosy
import argosy.testing
from tests.argosy.event_loops import on_each_loop
from tests.txn.recipes.support import entries, scan_entries


def test_threads_exclude_each_other_and_meet_at_a_barrier(opener):
    def work(_):
        index = db.barrier("start", 4).wait()
        for _ in range(3):
            with db.lock("counter"):
                db["n"] = str(int(db.get("n", b"0")) + 1)
        return index, db.next_id()

    with opener() as db, ThreadPoolExecutor(4) as pool:
        indexes, ids = zip(*pool.map(work, range(4)), strict=True)
        assert (db["n"], sorted(indexes), len(set(ids))) == (b"12", [0, 1, 2, 3], 4)
        assert db.next_id() > max(ids)


def test_interrupted_wait_leaves_no_entry(opener):
    def interrupt_the_waiter():
        while len(db.runner.run(scan_entries(db, "lock"))) < 2:
            pass
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    with opener() as db, db.lock("a"):
        thread = threading.Thread(target=interrupt_the_waiter)
        with pytest.raises(KeyboardInterrupt):
            thread.start()
            db.lock("a").acquire()
        thread.join()
        while len(db.runner.run(scan_entries(db, "lock"))) > 1:
            pass


@on_each_loop
async def test_cancelled_waiter_and_cancelled_holder_leave_no_entry(db):
    async def hold():
        async with db.lock("a"):
            await anyio.sleep_forever()

    async with anyio.create_task_group() as group:
        group.start_soon(hold)
        group.start_soon(hold)
        while len(await entries(db)) < 2:
            pass
        group.cancel_scope.cancel()
    async with db.lock("a") as lock, db.transaction() as tx:
        await tx.guard(lock)
        tx.put("k", "v")


def test_closing_a_connection_releases_what_it_holds(served_node):
    address, db = served_node
    with argosy.connect(address) as other:
        other.lock("left").acquire()
        other.register("left", "host:1")
        assert not db.lock("left").try_acquire()
    with db.lock("left", timeout=60):
        assert db.services("left") == []


def test_sync_api_of_the_simulated_cluster():
    with argosy.testing.cluster(nodes=1) as cluster:
        db, queue = cluster.database, cluster.database.queue("q")
        queue.put("job")
        with db.election("e").campaign("me") as term, queue.take() as item, db.transaction() as tx:
            tx.guard(term)
            item.ack(tx)
            cluster.run_for(15)
            assert db.election("e").leader() == argosy.Leader(b"me", term.token)
        assert (queue.count(), db.election("e").leader()) == (0, None)


BAD_CALLS = {
    "1 to 200 bytes, not 0": lambda db: db.lock(""),
    "1 to 200 bytes, not 202": lambda db: db.queue("é" * 101),
    "must be a str": lambda db: db.election(b"bytes"),
    "zero byte": lambda db: db.barrier("a\0b", 2),
    "valid Unicode": lambda db: db.services("\udc80"),
    "0 or more seconds": lambda db: db.lock("a", timeout=float("nan")),
    "from 1 to 1000": lambda db: db.semaphore("a", 0),
    "must be an integer": lambda db: db.barrier("a", True),
    "too large": lambda db: db.election("e").campaign(bytes(20_000)),
    "must be a lease": lambda db: db.lock("a", lease=7),
    "guard takes a lock": lambda db: db.run(lambda tx: tx.guard("a")),
    "has not been acquired": lambda db: db.run(lambda tx: tx.guard(db.lock("a"))),
    "tx must be a transaction": lambda db: db.queue("q").pop(db),
    "visibility must be": lambda db: db.queue("q").take(visibility=0.1),
    "from str to str": lambda db: db.register("s", "host:1", metadata={"port": 1}),
    "check must be": lambda db: db.register("s", "host:1", check="health"),
    "either `ttl` or `lease`": lambda db: db.register("s", "host:1", ttl=5, lease=db.lease(5)),
}


@pytest.mark.parametrize("message", BAD_CALLS)
def test_bad_argument_is_explained(served_node, message):
    with pytest.raises(argosy.BadInput, match=message):
        BAD_CALLS[message](served_node[1])
