"""Procrastinate's workers share a queue, which its functions and triggers manage. A notification wakes an idle one."""

import asyncio

import procrastinate
from workers import WORKERS, in_workers, url_of

JOBS = 40
WAKE_SECONDS_MAX = 60


def app_of(worker, on_job):
    app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=url_of(worker)))

    @app.task(name="handle")
    async def handle(number):
        on_job(number)

    return app, handle


async def fill_queue():
    app, task = app_of(0, None)
    async with app.open_async():
        await app.schema_manager.apply_schema_async()
        for number in range(JOBS):
            await task.defer_async(number=number)


async def empty_queue(worker):
    handled = []
    app, _ = app_of(worker, handled.append)
    async with app.open_async():
        await app.run_worker_async(wait=False)
    return handled


def work(worker):
    return asyncio.run(empty_queue(worker))


async def wake_idle_worker():
    """Defer jobs on another node, for a worker that would not poll for an hour."""
    handled = asyncio.Queue()
    (app, _), (other, task) = app_of(1, handled.put_nowait), app_of(2, None)
    async with app.open_async(), other.open_async(), asyncio.timeout(WAKE_SECONDS_MAX):
        statuses = [job.status for job in await other.job_manager.list_jobs_async()]
        assert statuses == ["succeeded"] * JOBS, statuses
        worker = asyncio.create_task(app.run_worker_async(fetch_job_polling_interval=3600))
        for _ in range(JOBS):
            arrival = asyncio.create_task(handled.get())
            while not arrival.done():  # A job that comes before the worker listens is found with the next one.
                await task.defer_async(number=0)
                await asyncio.wait([arrival], timeout=1)
        worker.cancel()
        await asyncio.wait([worker])


asyncio.run(fill_queue())
numbers = sorted(number for own in in_workers(work) for number in own)
assert numbers == list(range(JOBS)), numbers
asyncio.run(wake_idle_worker())
print(f"{WORKERS} workers ran each of {JOBS} jobs once, and notifications woke an idle one")
