"""psycopg and asyncpg against a real node."""

import asyncio
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from ipaddress import ip_interface
from uuid import UUID

import asyncpg
import psycopg
import pytest
from psycopg import errors

from argosy import dbapi
from argosy.bench.harness.cluster import wait_for
from argosy.gateway.postgres.backend import LONG_TEXT_CHARS
from tests.argosy.gateway.postgres import wire

ENDLESS = "SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b WHERE a + b < 0"
VALUES = {
    "bool": True,
    "int2": -7,
    "int4": 1 << 30,
    "int8": -(1 << 62),
    "oid": 4_000_000_000,
    "float4": 1.5,
    "float8": float("-inf"),
    "numeric": Decimal("-12345.000060"),
    "text": 'it\'s \\ "ünï", 🙂',
    "varchar": "",
    "bytea": b"\0\xff",
    "date": date(1999, 12, 31),
    "time": time(23, 59, 59, 1),
    "timestamp": datetime(1, 1, 1, 0, 0, 0, 5),
    "timestamptz": datetime(2030, 1, 2, 3, 4, 5, tzinfo=UTC),
    "interval": timedelta(days=-3, microseconds=5),
    "uuid": UUID(int=5),
    "inet": ip_interface("2001:db8::1/64"),
}


@pytest.mark.parametrize("placeholder", ["%t", "%b"])
@pytest.mark.parametrize("binary", [False, True])
def test_values_and_arrays_make_the_round_trip(connection, placeholder, binary):
    for name, value in VALUES.items():
        query = f"SELECT {placeholder}::{name}, {placeholder}::{name}[]"
        row = value, [[value, None], [None, value]]
        assert connection.execute(query, row, binary=binary).fetchone() == row, name


def test_asyncpg_infers_types_suspends_portals_and_copies_in_binary(server):
    async def run():
        connection = await asyncpg.connect(server.url())
        try:
            for name, value in VALUES.items():
                assert await connection.fetchval(f"SELECT $1::{name}", value) == value, name
            await connection.execute("CREATE TABLE asyncpg_rows (id integer PRIMARY KEY, data jsonb)")
            records = [(each, None if each % 2 else '{"a": 1}') for each in range(30)]
            assert await connection.copy_records_to_table("asyncpg_rows", records=records) == "COPY 30"
            with pytest.raises(asyncpg.UniqueViolationError):
                await connection.executemany("INSERT INTO asyncpg_rows VALUES ($1)", [(30,), (0,)])
            async with connection.transaction():
                cursor = connection.cursor("SELECT * FROM asyncpg_rows ORDER BY id", prefetch=7)
                assert [tuple(row) async for row in cursor] == records
            assert await connection.fetchval("SELECT sum(id) FROM asyncpg_rows WHERE id = ANY($1)", [3, 4, 99]) == 7
        finally:
            await connection.close()

    asyncio.run(run())


def test_error_has_its_fields(connection):
    connection.execute("CREATE TABLE error_fields (id integer PRIMARY KEY); INSERT INTO error_fields VALUES (1)")
    with pytest.raises(errors.UniqueViolation) as caught:
        connection.execute("INSERT INTO error_fields VALUES (%s)", [1])
    assert (caught.value.diag.table_name, caught.value.diag.constraint_name) == ("error_fields", "error_fields_pkey")
    with pytest.raises(errors.UndefinedColumn) as caught:
        connection.execute("SELECT 'é'; SELECT nope FROM error_fields")
    assert caught.value.diag.statement_position == "20"


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("form", ["text", "csv", "binary"])
def test_copy_out_gives_what_copy_in_takes(connection, form):
    connection.execute(f"CREATE TABLE copy_{form} (id integer PRIMARY KEY, note text)")
    source = "SELECT n, nullif(repeat(E'é\\n\"', n % 50), '') FROM generate_series(1, 2000) n"
    with connection.cursor() as cursor:
        with cursor.copy(f"COPY ({source}) TO STDOUT (FORMAT {form})") as copy:
            data = b"".join(copy)
        with cursor.copy(f"COPY copy_{form} FROM STDIN (FORMAT {form})") as copy:
            for start in range(0, len(data), 1001):
                copy.write(data[start : start + 1001])
        assert cursor.rowcount == 2000
        assert cursor.execute(f"SELECT * FROM copy_{form} ORDER BY id").fetchall() == cursor.execute(source).fetchall()


def test_binary_copy_can_be_read_row_by_row(connection):
    for count in (0, 2):
        with connection.cursor().copy(f"COPY (SELECT generate_series(1, {count})) TO STDOUT (FORMAT binary)") as copy:
            copy.set_types(["int4"])
            assert list(copy.rows()) == [(1,), (2,)][:count]


def test_contended_statements_are_retried_by_the_gateway(server, connection):
    connection.execute(
        "CREATE TABLE contended (id integer PRIMARY KEY, n integer); INSERT INTO contended VALUES (1, 0)"
    )
    add = "UPDATE contended SET n = n + 1 WHERE id = 1"

    def work(_):
        with server.connect() as own:
            for _ in range(5):
                own.execute(add)
                own.execute(f"BEGIN; {add}; {add}; COMMIT")
                with own.pipeline():
                    own.execute(add)
                    own.execute(add)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
    assert connection.execute("SELECT n FROM contended").fetchone() == (4 * 5 * 5,)


def test_long_query_lets_others_run_and_can_be_cancelled(server, connection):
    with server.connect() as busy, ThreadPoolExecutor(1) as pool:
        result = pool.submit(busy.execute, ENDLESS)
        wait_for("the query to be sent", lambda: busy.info.transaction_status.name == "ACTIVE")
        with socket.create_connection(("127.0.0.1", server.port)) as forged:
            forged.sendall(wire.packet(80877102, busy.info.backend_pid.to_bytes(4) + bytes(4)))
            assert forged.recv(1) == b""
        assert [connection.execute("SELECT %s::int", [n]).fetchone() for n in range(3)] == [(0,), (1,), (2,)]
        assert not result.done()
        wait_for("the cancellation", lambda: busy.cancel_safe() or result.done())
        assert isinstance(result.exception(), errors.QueryCanceled)
        assert busy.execute("SELECT 1").fetchone() == (1,)


def test_long_text_is_parsed_in_a_thread(connection):
    padding = f"/* {'x' * LONG_TEXT_CHARS} */ "
    assert connection.execute(padding + "SELECT 1").fetchone() == (1,)
    assert connection.execute(padding + "SELECT %s", [2]).fetchone() == (2,)
    with pytest.raises(errors.SyntaxError) as caught:
        connection.execute(padding + "SELEC")
    assert caught.value.diag.statement_position == str(len(padding) + 1)


def test_timeouts_cancel_a_statement_and_end_an_idle_transaction(connection):
    connection.execute("BEGIN; SET LOCAL statement_timeout = 20")
    with pytest.raises(errors.QueryCanceled, match="statement timeout"):
        connection.execute(ENDLESS)
    connection.execute("ROLLBACK; SET idle_in_transaction_session_timeout = 20; BEGIN")
    with socket.socket(fileno=socket.dup(connection.fileno())) as same:
        same.settimeout(60)
        assert b"C25P03" in same.recv(1000)
    connection.close()


@pytest.mark.parametrize("padding", [0, pytest.param(300_000, marks=pytest.mark.linux)])
def test_disconnection_ends_the_statement_and_its_session(server, connection, padding):
    with wire.Client(server.port) as leaving:
        leaving.send(wire.query("SELECT pg_advisory_lock(45)"))
        assert leaving.read_until("Z") == "TDCZ"
        assert connection.execute("SELECT pg_try_advisory_lock(45)").fetchone() == (False,)
        leaving.send(wire.query(ENDLESS + " " * padding))
    wait_for("the lock to be released", lambda: connection.execute("SELECT pg_try_advisory_lock(45)").fetchone()[0])
    connection.execute("SELECT pg_advisory_unlock(45)")


def test_client_that_does_not_read_stalls_only_itself(server, connection):
    with wire.Client(server.port) as slow:
        slow.send(wire.query("SELECT repeat('x', 10000) FROM generate_series(1, 3000)") + wire.query("SELECT 1"))
        slow.socket.recv(1, socket.MSG_PEEK)
        assert connection.execute("SELECT 1").fetchone() == (1,)
        assert slow.read_until("Z") == "T" + "D" * 3000 + "CZ"
        assert slow.read_until("Z") == "TDCZ"


def test_pipeline_longer_than_the_read_ahead_is_answered(server):
    count, step = 300, wire.bind(values=[b"x" * 5000]) + wire.execute()
    with wire.Client(server.port) as client:
        messages = wire.parse("SELECT length($1)") + step * count + wire.SYNC
        sender = threading.Thread(target=client.send, args=[messages])
        sender.start()
        assert client.read_until("Z") == "1" + "2DC" * count + "Z"
        sender.join()


def test_other_encodings_are_converted_or_refused(server):
    with server.connect(client_encoding="latin1") as latin:
        for binary in (False, True):
            assert latin.execute("SELECT %s, ascii('é')", ["ü"], binary=binary).fetchone() == ("ü", 233)
        with latin.cursor().copy("COPY (SELECT chr(233)) TO STDOUT") as copy:
            assert b"".join(copy) == b"\xe9\n"
        with pytest.raises(errors.UntranslatableCharacter):
            latin.execute("SELECT chr(8364)")
    with pytest.raises(psycopg.OperationalError, match="use UTF8"):
        server.connect(client_encoding="SJIS")


def test_nul_from_the_other_dialect_leaves_messages_intact(server, connection):
    with closing(dbapi.connect(f"argosy://{server.address}", autocommit=True)) as native:
        native.execute("CREATE TABLE with_nul (note TEXT PRIMARY KEY)")
        native.execute("INSERT INTO with_nul VALUES (?)", ["a\0b"])
    assert connection.execute("SELECT note FROM with_nul").fetchone() == ("a\0b",)
    with pytest.raises(errors.InvalidTextRepresentation, match="a\ufffdb"):
        connection.execute("SELECT note::integer FROM with_nul")


def test_dropping_a_database_ends_its_connections(server, connection):
    connection.execute("CREATE DATABASE doomed")
    with server.connect(dbname="doomed") as other:
        connection.execute("DROP DATABASE doomed")
        with pytest.raises(psycopg.errors.AdminShutdown):
            other.execute("CREATE TABLE leftovers (id integer)")
        assert other.broken
