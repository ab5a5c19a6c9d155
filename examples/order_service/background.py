"""The tasks that run in every process: a worker that ships orders, and a candidate for the one scheduler."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from sqlalchemy import func, select, update
from sqlalchemy.exc import OperationalError
from sqlalchemy.ext.asyncio import AsyncSession

import argosy

from .store import Order, Shipment, Store

VISIBILITY_SECONDS = 5.0  # Another worker gets the job if this one has not finished by then.
SCHEDULE_SECONDS = 2.0
RETRY_DELAY_SECONDS = 10.0  # for a job that has used up its deliveries
PAUSE_SECONDS = 0.5
# An outage or a lost claim causes these. The next attempt starts from whatever was committed.
TRANSIENT_ERRORS = (
    *(argosy.Aborted, argosy.Unavailable, argosy.OutcomeUnknown, argosy.LockLost, argosy.LeaseExpired),
    OperationalError,
)

log = logging.getLogger("orders")


async def keep_running(step: Callable[[], Awaitable[None]]) -> None:
    """Await `step` again and again, through any outage."""
    while True:
        try:
            await step()
        except TRANSIENT_ERRORS as error:
            log.warning("retrying after %s", error)
            await asyncio.sleep(PAUSE_SECONDS)


async def pack(order_id: str) -> None:
    """Stand in for work outside the database. It may run more than once for an order."""
    await asyncio.sleep(0.05)


async def ship_next(store: Store) -> None:
    """Wait for a job, and ship its order. The shipment commits together with the job's deletion, or not at all."""
    async with store.jobs.take(visibility=VISIBILITY_SECONDS) as job:
        order_id = job.value.decode()
        await pack(order_id)

        async def ship(session: AsyncSession) -> None:
            await job.ack(tx=session)
            await session.execute(update(Order).where(Order.id == order_id).values(status="shipped"))
            session.add(Shipment(order_id=order_id))

        await store.transact(ship)


async def schedule(store: Store, name: str) -> None:
    """Wait to be elected, and then retry failed jobs and publish a report. Raises `LockLost` when the term ends."""

    async def count_orders(session: AsyncSession) -> dict[str, int]:
        rows = await session.execute(select(Order.status, func.count()).group_by(Order.status))
        return {status: count for status, count in rows}  # noqa: C416 - `dict` would take the result for a mapping

    async def tick(term: argosy.AsyncTerm, counts: dict[str, int], tx: argosy.AsyncTransaction) -> None:
        await tx.guard(term)  # A scheduler that was cut off cannot overwrite its successor's report.
        await tx.mapping("reports").put("latest", {"scheduler": name, "orders": counts})
        while (job := await store.failed_jobs.pop(tx)) is not None:
            await store.jobs.put(job.value, tx=tx, delay=RETRY_DELAY_SECONDS)

    async with store.db.election("scheduler").campaign(name) as term:
        while True:
            counts = await store.transact(count_orders)  # It only reads, so new orders cannot abort it.
            await store.db.run(partial(tick, term, counts))
            await asyncio.sleep(SCHEDULE_SECONDS)
