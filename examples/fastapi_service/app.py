"""A FastAPI service on one Argosy directory: async key-value profiles, and SQL orders in the thread pool."""

import os
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from typing import Annotated, Any
from uuid import UUID

from fastapi import Depends, FastAPI, HTTPException, Path, Request
from fastapi.concurrency import run_in_threadpool
from fastapi.responses import JSONResponse
from pydantic import BaseModel, Field

import argosy
from argosy import dbapi

DATA = os.environ.get("ARGOSY_DATA", "service-data")
SCHEMA = "CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, item TEXT NOT NULL, quantity INTEGER NOT NULL)"


class Profile(BaseModel):
    """The details of a user."""

    email: str = Field(max_length=200)


class Order(BaseModel):
    """An order for one item."""

    item: str = Field(max_length=200)
    quantity: int = Field(gt=0, le=1000)


def connect() -> dbapi.Connection:
    """Open a SQL connection. With autocommit, Argosy retries a statement that conflicts with another one."""
    return dbapi.connect(DATA, shared=True, autocommit=True)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    """Keep the database open while the service runs."""
    async with argosy.open(DATA, shared=True) as db:
        app.state.profiles = db.mapping("profiles")
        # DB-API calls block, so they must stay off the event loop. This connection keeps the others cheap to open.
        with closing(await run_in_threadpool(connect)) as connection:
            await run_in_threadpool(connection.execute, SCHEMA)
            yield


def request_connection() -> Iterator[dbapi.Connection]:
    """Give a request its own connection. FastAPI may open, use and close it in three different threads."""
    with closing(connect()) as connection:
        yield connection


Sql = Annotated[dbapi.Connection, Depends(request_connection)]
UserId = Annotated[int, Path(ge=0, lt=2**63)]
app = FastAPI(lifespan=lifespan)


@app.exception_handler(argosy.Aborted)
@app.exception_handler(argosy.Unavailable)
@app.exception_handler(dbapi.Aborted)
@app.exception_handler(dbapi.Unavailable)
async def not_written(request: Request, error: Exception) -> JSONResponse:
    """Report a request that had no effect."""
    return JSONResponse({"detail": "nothing was written; try again"}, 503, {"Retry-After": "1"})


@app.exception_handler(argosy.OutcomeUnknown)
@app.exception_handler(dbapi.OutcomeUnknown)
async def maybe_written(request: Request, error: Exception) -> JSONResponse:
    """Report a write that may have been applied. Every write here is a PUT, which the client can safely repeat."""
    return JSONResponse({"detail": "the write may have been applied; repeat the same request"}, 504)


@app.put("/profiles/{user_id}")
async def put_profile(user_id: UserId, profile: Profile) -> Profile:
    """Store a profile."""
    await app.state.profiles.put(user_id, profile.model_dump())
    return profile


@app.get("/profiles/{user_id}")
async def get_profile(user_id: UserId) -> Profile:
    """Return a profile."""
    stored = await app.state.profiles.get(user_id)
    if stored is None:
        raise HTTPException(404, "no such profile")
    return Profile(**stored)


@app.put("/orders/{order_id}")
def put_order(order_id: UUID, order: Order, sql: Sql) -> Order:
    """Store an order. The client chooses its id, so a repeated request does not order twice."""
    sql.execute(
        "INSERT INTO orders VALUES (?, ?, ?) "
        "ON CONFLICT (id) DO UPDATE SET item = excluded.item, quantity = excluded.quantity",
        (str(order_id), order.item, order.quantity),
    )
    return order


@app.get("/totals")
def get_totals(sql: Sql) -> dict[str, Any]:
    """Return the ordered quantity of each item."""
    return dict(sql.execute("SELECT item, sum(quantity) FROM orders GROUP BY item").fetchall())
