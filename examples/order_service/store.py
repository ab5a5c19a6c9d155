"""The service's tables and queues, and the transaction that covers both."""

import os
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from sqlalchemy.exc import OperationalError
from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

import argosy
from argosy import dbapi

ATTEMPTS = 10
MAX_DELIVERIES = 3


class Base(DeclarativeBase):
    """The base of the tables."""


class Order(Base):
    """An order for one item. Its status is "placed" or "shipped"."""

    __tablename__ = "orders"
    id: Mapped[str] = mapped_column(primary_key=True)
    item: Mapped[str]
    quantity: Mapped[int]
    status: Mapped[str]


class Shipment(Base):
    """A parcel that has left. No constraint prevents a second one for an order; the queue alone does."""

    __tablename__ = "shipments"
    id: Mapped[int] = mapped_column(primary_key=True)
    order_id: Mapped[str]


class Store:
    """One process's access to the database."""

    def __init__(self, db: argosy.AsyncDatabase, engine: AsyncEngine) -> None:
        self.db, self.engine = db, engine
        self.jobs = db.queue("shipments", max_deliveries=MAX_DELIVERIES, dead_letter="failed shipments")
        self.failed_jobs = db.queue("failed shipments")

    async def transact[T](self, work: Callable[[AsyncSession], Awaitable[T]]) -> T:
        """Await `work` in a transaction, and again after a conflict."""
        remaining = ATTEMPTS
        while True:
            try:
                async with AsyncSession(self.engine, expire_on_commit=False) as session, session.begin():
                    return await work(session)
            except OperationalError as error:
                remaining -= 1
                if not remaining or not isinstance(error.orig, dbapi.Aborted):
                    raise


@asynccontextmanager
async def open_store() -> AsyncIterator[Store]:
    """Connect to the cluster at ORDERS_CLUSTER, or else open the directory ORDERS_DATA, and create the tables."""
    addresses, directory = os.environ.get("ORDERS_CLUSTER"), os.environ.get("ORDERS_DATA", "order-data")
    async with argosy.connect(addresses) if addresses else argosy.open(directory, shared=True) as db:
        engine = create_async_engine("argosy://", connect_args={"database": db})
        try:
            async with db.lock("schema"), engine.begin() as connection:  # Several processes may start at once.
                await connection.run_sync(Base.metadata.create_all)
            yield Store(db, engine)
        finally:
            await engine.dispose()
