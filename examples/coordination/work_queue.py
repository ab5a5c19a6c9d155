"""A work queue with three workers, and a fourth that dies with an item in its hands.

An order and its job are written in one transaction, so neither exists without the other. A worker acknowledges a job in
the transaction that stores its result. A job may therefore be started twice, but it is finished exactly once.
"""

import asyncio
import sys

import argosy

ORDERS = 10
WORKERS = 3


async def place_order(tx: argosy.AsyncTransaction, jobs: argosy.AsyncQueue, number: int) -> None:
    """Store an order, and queue the job that ships it."""
    tx.put(f"order/{number}", "placed")
    await jobs.put(str(number), tx=tx)


async def finish(tx: argosy.AsyncTransaction, job: argosy.AsyncClaimedItem) -> None:
    """Store the result of a job. This raises LockLost if the job has gone to another worker."""
    await job.ack(tx)
    tx.put(b"order/" + job.value, "shipped")


async def work(db: argosy.AsyncDatabase, jobs: argosy.AsyncQueue, finished: asyncio.Queue[int]) -> None:
    """Do jobs until the task is cancelled."""
    while True:
        job = await jobs.take(visibility=30)
        if job.deliveries > 1:
            print(f"order {job.value.decode()} is delivered again")
        await db.run(finish, job)
        finished.put_nowait(int(job.value))


async def main() -> None:
    """Place the orders, and wait until all of them are shipped."""
    async with argosy.connect(sys.argv[1]) if sys.argv[1:] else argosy.open(":memory:") as db:
        jobs, finished = db.queue("shipping"), asyncio.Queue[int]()
        for number in range(ORDERS):
            await db.run(place_order, jobs, number)
        lost = await jobs.take(visibility=1)
        print(f"a worker takes order {lost.value.decode()} and dies")

        async with asyncio.TaskGroup() as group:
            workers = [group.create_task(work(db, jobs, finished)) for _ in range(WORKERS)]
            shipped = [await finished.get() for _ in range(ORDERS)]
            for worker in workers:
                worker.cancel()
        assert sorted(shipped) == list(range(ORDERS)) and await jobs.count() == 0
        print(f"{len(shipped)} orders shipped, each once")


if __name__ == "__main__":
    asyncio.run(main())
