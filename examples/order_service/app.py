"""The HTTP interface: placing orders, the scheduler's report, and a stream of the changes to orders."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Annotated
from uuid import UUID

from fastapi import APIRouter, Depends, FastAPI, Header, HTTPException, Query, Request
from fastapi.responses import JSONResponse, StreamingResponse
from pydantic import BaseModel, Field
from sqlalchemy.exc import OperationalError
from sqlalchemy.ext.asyncio import AsyncSession

import argosy
from argosy import dbapi

from .background import keep_running, schedule, ship_next
from .store import Order, Store, open_store

router = APIRouter()


class NewOrder(BaseModel):
    """The body of a request for a new order."""

    item: str = Field(max_length=200)
    quantity: int = Field(gt=0, le=1000)


class OrderState(NewOrder):
    """A stored order."""

    status: str


class Report(BaseModel):
    """The number of orders with each status, and the process that counted them."""

    scheduler: str
    orders: dict[str, int]


async def get_store(request: Request) -> Store:
    """Return the store that the lifespan has opened."""
    store: Store = request.app.state.store
    return store


StoreArgument = Annotated[Store, Depends(get_store)]


@router.put("/orders/{order_id}")
async def place_order(order_id: UUID, new: NewOrder, store: StoreArgument) -> OrderState:
    """Store an order together with its job. The client chooses the id, so it can safely repeat the request."""

    async def place(session: AsyncSession) -> Order:
        order = await session.get(Order, str(order_id))
        if order is None:
            order = Order(id=str(order_id), item=new.item, quantity=new.quantity, status="placed")
            session.add(order)
            await store.jobs.put(order.id, tx=session)
        elif (order.item, order.quantity) != (new.item, new.quantity):
            raise HTTPException(409, "another order has this id")
        return order

    return OrderState.model_validate(await store.transact(place), from_attributes=True)


@router.get("/orders/{order_id}")
async def get_order(order_id: UUID, store: StoreArgument) -> OrderState:
    """Return an order."""
    order = await store.transact(lambda session: session.get(Order, str(order_id)))
    if order is None:
        raise HTTPException(404, "no such order")
    return OrderState.model_validate(order, from_attributes=True)


@router.get("/report")
async def get_report(store: StoreArgument) -> Report:
    """Return the scheduler's latest report."""
    report = await store.db.mapping("reports").get("latest")
    if report is None:
        raise HTTPException(404, "no report yet")
    return Report(**report)


async def watch_orders(
    store: StoreArgument, last_event_id: Annotated[int | None, Header()] = None
) -> AsyncIterator[argosy.AsyncTableWatch]:
    """Continue behind the last event that the client has seen, or else begin with all present orders."""
    async with store.db.watch_table("orders", after=last_event_id, snapshot=last_event_id is None) as watch:
        yield watch


@router.get("/events")
async def stream_events(
    watch: Annotated[argosy.AsyncTableWatch, Depends(watch_orders)], limit: Annotated[int | None, Query(gt=0)] = None
) -> StreamingResponse:
    """Send the changes of each commit as a server-sent event. With `limit`, end after that many commits."""

    async def events() -> AsyncIterator[str]:
        sent = 0
        async for batch in watch:
            data = json.dumps([{"old": change.old, "new": change.new} for change in batch.changes])
            if batch.more:  # A client cannot resume in the middle of a large snapshot.
                yield f"data: {data}\n\n"
                continue
            yield f"id: {batch.timestamp}\ndata: {data}\n\n"
            sent += 1
            if sent == limit:
                return

    return StreamingResponse(events(), media_type="text/event-stream")


async def on_database_error(request: Request, error: Exception) -> JSONResponse:
    """Tell the client whether to repeat its request."""
    if isinstance(error, argosy.HistoryCollected):
        return JSONResponse({"detail": "that event is too old; connect without Last-Event-ID"}, 410)
    if isinstance(error, argosy.BadInput):
        return JSONResponse({"detail": str(error)}, 400)
    if isinstance(error, OperationalError) and isinstance(error.orig, dbapi.OutcomeUnknown):
        return JSONResponse({"detail": "the order may have been placed; repeat the same request"}, 504)
    return JSONResponse({"detail": "nothing was written; try again"}, 503, {"Retry-After": "1"})


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    """Keep the database open, and the worker and the scheduler running, while the service runs."""
    async with open_store() as store, asyncio.TaskGroup() as group:
        app.state.store, name = store, f"process {await store.db.next_id()}"
        steps = partial(ship_next, store), partial(schedule, store, name)
        tasks = [group.create_task(keep_running(step)) for step in steps]
        yield
        for task in tasks:
            task.cancel()


def create_app() -> FastAPI:
    """Return one instance of the service. Any number of them can share a database."""
    app = FastAPI(lifespan=lifespan)
    app.include_router(router)
    for kind in (OperationalError, argosy.Aborted, argosy.Unavailable, argosy.HistoryCollected, argosy.BadInput):
        app.add_exception_handler(kind, on_database_error)
    return app
