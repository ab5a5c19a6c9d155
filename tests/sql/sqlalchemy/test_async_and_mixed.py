"""Async engines, and queues and mappings in the transaction of a session."""

import asyncio

import pytest
from sqlalchemy import create_engine, func, insert, select, text
from sqlalchemy.exc import IntegrityError, OperationalError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, scoped_session, sessionmaker
from sqlalchemy.pool import NullPool

import argosy
from argosy import dbapi
from tests.argosy.event_loops import on_asyncio


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(primary_key=True)
    item: Mapped[str]


async def create_tables(engine):
    async with engine.begin() as connection:
        await connection.run_sync(Base.metadata.create_all)
    return engine


@pytest.mark.parametrize("in_memory", [False, True])
@on_asyncio
async def test_an_async_engine(tmp_path, in_memory):
    engine = await create_tables(
        create_async_engine("argosy://" + ("" if in_memory else f"/{tmp_path}"), pool_pre_ping=True)
    )

    async def add(number):
        async with engine.connect() as connection:
            await connection.execution_options(isolation_level="AUTOCOMMIT")
            statement = insert(Order).values(id=number, item="x").returning(Order.id)
            return (await connection.execute(statement)).scalar_one()

    assert await asyncio.gather(*map(add, range(20))) == list(range(20))
    async with AsyncSession(engine) as session:
        session.add_all(Order(item="y") for _ in range(200))
        await session.execute(insert(Order), [{"id": number, "item": "z"} for number in range(220, 5000)])
        await session.commit()
        assert [each async for each in await session.stream_scalars(select(Order.id))] == list(range(5000))
        with pytest.raises(IntegrityError):
            await session.execute(insert(Order).values(id=1, item="twice"))
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await session.execute(text("DELETE FROM orders"))
    async with engine.connect() as connection:
        assert await connection.scalar(select(func.count(Order.id))) == 5000
    await engine.dispose()
    async with argosy.open(tmp_path) as db:  # The engine has released the directory.
        engine = create_async_engine("argosy://", async_creator=lambda: dbapi.connect_async(db))
        async with engine.connect() as connection:
            assert await connection.scalar(text("SELECT 1")) == 1
        await engine.dispose()


@on_asyncio
async def test_an_async_session_shares_its_transaction():
    async with argosy.open(":memory:") as db:
        engine = await create_tables(create_async_engine("argosy://", connect_args={"database": db}))
        jobs = db.queue("jobs")
        async with db.lock("l") as lock, AsyncSession(engine) as session, session.begin():
            session.add(Order(id=1, item="fig"))
            await jobs.put("1", tx=session)
            tx = await db.join(session)
            await tx.guard(lock)
            nested = await session.begin_nested()
            await tx.mapping("m").put("undone", 1)
            await nested.rollback()
            await tx.mapping("m").put("kept", 1)
            assert await jobs.count() == 0
        assert [key async for key in db.mapping("m")] == ["kept"]
        async with jobs.take() as job, engine.connect() as connection:
            await job.ack(tx=connection)
            await connection.commit()
            assert await connection.scalar(select(Order.item)) == "fig"
        assert await jobs.count() == 0
        await engine.dispose()


def test_a_session_shares_its_transaction():
    with argosy.open(":memory:") as db:
        engine, jobs = create_engine("argosy://", connect_args={"database": db}), db.queue("jobs")
        Base.metadata.create_all(engine)
        with Session(engine) as session:
            jobs.put("rolled back", tx=session)
            with db.lock("l") as lock, pytest.raises(OperationalError) as raised:
                db.join(session).guard(lock)
            assert isinstance(raised.value.orig, dbapi.Aborted)
        session = scoped_session(sessionmaker(engine))
        session.add(Order(id=1, item="fig"))
        jobs.put("1", tx=session)
        with pytest.raises(IntegrityError), session.begin_nested():
            jobs.put("twice", tx=session)
            session.execute(insert(Order).values(id=1, item="twice"))
        session.commit()
        with engine.connect() as connection:
            assert jobs.pop(connection).value == b"1"
            connection.commit()
        assert jobs.count() == 0
        sqlite = create_engine("sqlite://", poolclass=NullPool)  # A pool would leave the connection open.
        with sqlite.connect() as foreign, pytest.raises(argosy.BadType, match="not sqlite"):
            jobs.put("x", tx=foreign)
        engine.dispose()
