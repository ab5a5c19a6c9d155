"""The errors for a write that is never awaited, and for a function that is not async."""

import asyncio
import inspect
from contextlib import contextmanager
from functools import partial
from unittest.mock import AsyncMock, create_autospec

import pytest
from sqlalchemy import event, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import argosy
import argosy.testing
from argosy import dbapi

simulate = partial(argosy.testing.run, nodes=1, library="asyncio")


@argosy.transactional
async def helper(tx):
    tx.put("helper", "v")


@contextmanager
def forgotten(name):
    """Expect a commit to fail. The block appends the call, which is closed so that Python does not warn of it too."""
    calls = []
    with pytest.raises(RuntimeError, match=f"a call of .*{name} in it was never awaited"):
        yield calls
    calls.pop().close()


def test_commit_raises_for_each_kind_of_write():
    async def main(cluster):
        db, queue = cluster.database, cluster.database.queue("q")
        await queue.put("job")
        item = await queue.take()
        writes = [
            ("put", lambda tx: tx.mapping("m").put(1, 2)),
            *[
                (name, lambda tx, name=name: getattr(tx.mapping("m"), name)(1))
                for name in ("delete", "pop", "setdefault")
            ],
            *[
                (name, lambda tx, name=name: getattr(tx.mapping("m"), name)())
                for name in ("popitem", "update", "clear")
            ],
            ("delete_range", lambda tx: tx.delete_range(prefix="")),
            ("Queue.put", lambda tx: queue.put("job", tx=tx)),
            ("Queue.pop", queue.pop),
            ("ack", item.ack),
            ("helper", helper),
        ]

        async def body(tx, calls, write):
            calls.append(write(tx))

        for name, write in writes:
            with forgotten(name) as calls:
                await db.run(body, calls, write)
            with forgotten(name) as calls:
                async with db.transaction() as tx:
                    tx.put("k", "v")
                    calls.append(write(tx))
        assert (await db.count(), await queue.count()) == (0, 1)

    simulate(main)


def test_calls_that_ended_in_any_way_do_not_prevent_the_commit():
    async def main(cluster):
        async with cluster.database.transaction() as tx:
            items = tx.mapping("m")
            await asyncio.gather(items.put(1, 1), items.put(2, 2), helper(tx))
            with pytest.raises(KeyError):
                await items.pop(3)
        return await cluster.database.count()

    assert simulate(main) == 3


@pytest.mark.parametrize("kind", ["dbapi", "connection", "session"])
def test_commit_of_sql_raises_too(kind):
    async def main(cluster):
        db, queue = cluster.database, cluster.database.queue("q")
        engine = create_async_engine("argosy://", connect_args={"database": db})
        connect = {"dbapi": partial(dbapi.connect_async, db), "connection": engine.connect}
        statement = str if kind == "dbapi" else text
        async with connect.get(kind, partial(AsyncSession, engine))() as sql:
            await sql.execute(statement("CREATE TABLE t (id INTEGER PRIMARY KEY)"))
            await sql.commit()
            for has_row in (False, True):
                with forgotten("Queue.put") as calls:
                    calls.append(queue.put("job", tx=sql))
                    if has_row:
                        await sql.execute(statement("INSERT INTO t VALUES (1)"))
                    await sql.commit()
                await sql.rollback()
            with forgotten("Mapping.put") as calls:
                calls.append((await db.join(sql)).mapping("m").put(1, 2))
                await sql.commit()
            await sql.rollback()
            await sql.execute(statement("INSERT INTO t VALUES (1)"))
            await queue.put("job", tx=sql)
            await sql.commit()
        await engine.dispose()
        return await queue.count()

    assert simulate(main) == 1


def test_call_in_an_event_hook_fails_the_commit():
    async def main(cluster):
        queue = cluster.database.queue("q")
        engine = create_async_engine("argosy://", connect_args={"database": cluster.database})
        async with AsyncSession(engine) as sql:
            event.listen(sql.sync_session, "before_commit", lambda own: queue.put("job", tx=own))
            with pytest.raises(TypeError, match="needs an async connection"):
                await sql.commit()
        async with AsyncSession(engine) as sql:
            await queue.put("awaited", tx=sql)
            with forgotten("Queue.put") as calls:
                event.listen(sql.sync_session, "before_commit", lambda _: calls.append(queue.put("job", tx=sql)))
                await sql.commit()
        await engine.dispose()
        return await queue.count()

    assert simulate(main) == 0


def test_sync_function_for_the_async_run_is_named():
    def write(tx):
        tx.put("k", "v")

    def assign(tx):
        tx["k"] = "v"

    async def main(cluster):
        for function in (write, assign):
            with pytest.raises(TypeError, match=rf"needs an async function, but .*{function.__name__} is not one"):
                await cluster.database.run(function)
        assert await cluster.database.run(lambda tx: tx.get("k")) is None

    simulate(main)


def test_checked_methods_still_look_async():
    assert isinstance(create_autospec(argosy.AsyncQueue, instance=True).put, AsyncMock)
    assert inspect.iscoroutinefunction(argosy.AsyncObjectMapping.put)
