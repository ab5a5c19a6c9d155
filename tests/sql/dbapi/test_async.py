"""Async connections, under asyncio and trio."""

import anyio
import pytest

import argosy
import argosy.testing
from argosy import dbapi
from argosy.bench.harness.processes import free_ports
from tests.argosy.event_loops import on_each_loop

CREATE = "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)"


async def rows_of(connection, query="SELECT id FROM t", parameters=()):
    return await (await connection.execute(query, parameters)).fetchall()


@on_each_loop
async def test_statements_cursors_and_transactions():
    async with dbapi.connect_async(":memory:") as connection:
        async with connection:
            await connection.execute(CREATE)
            assert (await connection.executemany("INSERT INTO t VALUES (?, 'x')", zip(range(5000)))).rowcount == 5000
        with pytest.raises(dbapi.IntegrityError):
            async with connection:
                assert (await connection.execute("INSERT INTO t (v) VALUES ('lost')")).lastrowid == 5000
                await connection.execute("INSERT INTO t VALUES (1, 'twice')")
        cursor = await connection.execute("SELECT id FROM t WHERE id >= :least", {"least": 0})
        assert cursor.description[0][0] == "id"
        assert (await cursor.fetchone(), await cursor.fetchmany(2)) == ((0,), [(1,), (2,)])
        assert [row async for row in cursor] == list(zip(range(3, 5000)))
        await cursor.execute("SELECT id FROM t")
        await connection.set_autocommit(True)
        with pytest.raises(dbapi.InternalError, match="transaction has ended"):
            await cursor.fetchall()
        results = {}

        async def insert(number):
            results[number] = await rows_of(connection, "INSERT INTO t VALUES (?, '') RETURNING id", (number,))

        async with anyio.create_task_group() as group:
            for number in range(-8, 0):
                group.start_soon(insert, number)
        assert results == {number: [(number,)] for number in range(-8, 0)}

        with anyio.move_on_after(0.05) as scope:  # Point queries that never wait still let a timeout fire.
            while True:
                assert await rows_of(connection, "SELECT v FROM t WHERE id = ?", (1,)) == [("x",)]
        assert scope.cancelled_caught
    with pytest.raises(dbapi.InterfaceError, match="closed"):
        await connection.execute("SELECT 1")


@pytest.mark.sampled(every=2)
@on_each_loop
async def test_connections_share_a_directory_and_close_in_any_order(tmp_path):
    opened = []

    async def connect(path):
        opened.append(await dbapi.connect_async(path, autocommit=True))

    async with anyio.create_task_group() as group:
        group.start_soon(connect, tmp_path)
        group.start_soon(connect, f"{tmp_path}/.")
    first, second = opened
    assert first.database is second.database
    await first.execute("CREATE TABLE t (id SERIAL PRIMARY KEY)")
    await first.close()
    await second.execute("INSERT INTO t DEFAULT VALUES")
    await second.close()
    async with argosy.open(tmp_path) as db:
        with pytest.raises(dbapi.OperationalError, match="in use"):
            await dbapi.connect_async(tmp_path)
        with pytest.raises(TypeError, match="connect_async"):
            dbapi.connect(db)
        async with dbapi.connect_async(db) as connection:
            assert await rows_of(connection, "INSERT INTO t DEFAULT VALUES RETURNING id") == [(2,)]
        assert await db.get("still open") is None


@on_each_loop
async def test_a_cancelled_statement_fails_its_transaction_and_a_cancelled_block_closes(tmp_path):
    with anyio.CancelScope() as block:
        async with dbapi.connect_async(tmp_path) as connection:
            async with connection:
                await connection.execute(CREATE)
            await connection.execute("INSERT INTO t VALUES (1, 'first half')")
            with anyio.CancelScope() as scope:
                scope.cancel()
                await connection.execute("INSERT INTO t VALUES (2, 'cancelled')")
            with pytest.raises(dbapi.InternalError, match="aborted"):
                await connection.execute("INSERT INTO t VALUES (3, 'second half')")
            await connection.rollback()
            await connection.execute("INSERT INTO t VALUES (4, 'in a cancelled block')")
            block.cancel()
            await anyio.sleep_forever()
    async with argosy.open(tmp_path) as db, dbapi.connect_async(db) as connection:
        assert await rows_of(connection) == []


@pytest.mark.sampled(every=2)
@on_each_loop
async def test_a_remote_connection_shares_its_transaction_with_another_client(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    async with argosy.open(tmp_path, listen=address) as db, dbapi.connect_async(address) as connection:
        jobs = db.queue("jobs")
        async with db.lock("l") as lock, connection:
            await connection.execute(CREATE)
            await connection.execute("INSERT INTO t VALUES (1, 'a')")
            await jobs.put("one", tx=connection)
            await jobs.put("two", tx=connection)
            tx = await db.join(connection)
            await tx.mapping("m").put("k", 1)
            await tx.guard(lock)
            assert await jobs.count() == 0
        async with jobs.take() as job, connection:
            await job.ack(tx=connection)
        async with connection:
            assert (await jobs.pop(connection)).value == b"two"
        assert (await jobs.count(), await db.mapping("m").get("k"), await rows_of(connection)) == (0, 1, [(1,)])


def test_the_simulator_repeats_the_time_and_random_numbers_of_sql():
    async def main(cluster):
        async with dbapi.connect_async(cluster.database) as connection:
            return await rows_of(connection, "SELECT now(), random()")

    assert argosy.testing.run(main, seed=3) == argosy.testing.run(main, seed=3)
