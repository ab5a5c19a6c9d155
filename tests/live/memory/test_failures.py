"""With Python's collector off, no failure leaves its payload behind, in a client, a node or a gateway."""

import asyncio
import gc
import os
import signal
import socket
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

import psycopg
import pytest
import trio

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import START_SECONDS_MAX, free_ports, wait_for
from argosy.node.base.child_process import PACKAGE_ROOT
from argosy.node.base.coroutine import CoroutineRunner, Gather, Sleep
from tests.live.etcd.cluster import EtcdCluster
from tests.live.etcd.grpc_client import GrpcClient, GrpcError, frame
from tests.live.memory.garbage import PAYLOAD, start_measuring, stop_measuring

SCHEMA = "CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, '')", "CREATE SEQUENCE s"
FAILING_STATEMENTS = (
    "INSERT INTO t VALUES (1, {})",
    "INSERT INTO t VALUES (1 + 0 * nextval('s'), {})",
    "INSERT INTO missing VALUES ({})",
    "SELECT missing({})",
    "SELECT FROM FROM {}",
    "SELECT {} LIMIT -1",
    "SELECT {} FROM t TABLESAMPLE missing (1)",
    "UPDATE t SET id = NULL, v = {}",
    "DELETE FROM t WHERE v = {} AND missing",
    "SELECT CAST(v || {} AS uuid) FROM t",
)


def payload():
    """Return a new copy, which the measurement traces."""
    return PAYLOAD.upper()


class Fails(suppress):
    """A context that expects an error. `pytest.raises` and a generator would both keep it in a cycle."""

    def __exit__(self, kind, error, traceback):
        assert error is not None, "no error was raised"
        return super().__exit__(kind, error, traceback)


@contextmanager
def no_garbage():
    start_measuring()
    try:
        yield
    finally:
        freed = stop_measuring()
        gc.enable()
    assert freed == 0


class Server(EtcdCluster):
    def __init__(self):
        super().__init__()
        self.sql_port, self.http_port = free_ports(2)
        path = os.pathsep.join(map(str, (Path(__file__).with_name("site"), PACKAGE_ROOT, Path(__file__).parents[3])))
        self._environment = {**os.environ, "PYTHONPATH": path, "GARBAGE_FOLDER": str(self.directory)}

    def _spawn(self, slot, extra_args):
        listeners = f"--pg-listen=127.0.0.1:{self.sql_port}", f"--http=127.0.0.1:{self.http_port}"
        return super()._spawn(slot, [*extra_args, *listeners])

    def sql(self):
        return psycopg.connect(f"postgresql://argosy@127.0.0.1:{self.sql_port}/argosy", autocommit=True)

    def _toggle(self, pid):
        answer = self.directory / str(pid)
        answer.write_text("")
        os.kill(pid, signal.SIGUSR2)
        return wait_for("the measurement", answer.read_text)

    @contextmanager
    def no_garbage(self):
        pids = self.processes[0].pid, *self.gateway_pids(1)
        for pid in pids:
            self._toggle(pid)
        try:
            yield
        finally:
            freed = [int(self._toggle(pid)) for pid in pids]
        assert freed == [0, 0, 0]


@pytest.fixture(scope="module")
def server():
    with Server() as started:
        started.start(1)
        with started.sql() as connection:
            for statement in SCHEMA:
                connection.execute(statement)
        yield started


def fail_calls(db):
    def conflict(transaction):
        if transaction.get("key") == b"old":
            db.put("key", "new")
        transaction.put("key", payload())

    db.put("key", "old")
    with Fails(argosy.VersionMismatch):
        db.put("key", payload(), if_version=1)
    with Fails(argosy.Aborted), db.transaction() as transaction:
        conflict(transaction)
    db.put("key", "old")
    db.run(conflict)
    with Fails(ValueError):
        db.run(lambda transaction: (transaction.put("key", payload()), int("")))
    with Fails(argosy.LeaseExpired):
        db.put("key", payload(), lease=7)
    with Fails(argosy.BadInput):
        db.put(payload(), "")


async def fail_async_calls(opening):
    async def conflict(transaction):
        if await transaction.get("key") == b"old":
            await db.put("key", "new")
        transaction.put("key", payload())

    async def fail():
        await db.put("key", "old")
        with Fails(argosy.VersionMismatch):
            await db.put("key", payload(), if_version=1)
        with Fails(argosy.Aborted):
            async with db.transaction() as transaction:
                await conflict(transaction)
        await db.put("key", "old")
        await db.run(conflict)

    async with opening as db:
        with no_garbage():
            await fail()


@pytest.mark.parametrize("waits", [False, True])
def test_failed_parts_of_a_gather(waits):
    def part(value):
        if waits:
            yield Sleep(1.0)
        raise ValueError(len(value))

    def whole():
        yield from Gather((part(payload()), part(payload())))

    runner = CoroutineRunner(send=None)
    with no_garbage():
        runner.start(whole(), lambda *_: None)
        runner.step(1.0)


def test_embedded_calls():
    with argosy.open(":memory:") as db, no_garbage():
        fail_calls(db)


@pytest.mark.long
def test_asyncio_calls():
    asyncio.run(fail_async_calls(argosy.open(":memory:")))


@pytest.mark.long
def test_trio_calls():
    trio.run(fail_async_calls, argosy.open(":memory:"))


@pytest.mark.long
def test_native_calls(server):
    with server.no_garbage(), argosy.connect(server.addresses[0], timeout=START_SECONDS_MAX) as db, no_garbage():
        fail_calls(db)


@pytest.mark.long
def test_dropped_native_connection(server, monkeypatch):
    def send_half(connection, data, *flags):
        if len(data) < len(PAYLOAD) // 2:
            return send(connection, data, *flags)
        monkeypatch.undo()
        connection.setblocking(True)
        connection.sendall(data[:-1])
        dropped.append(True)
        raise ConnectionResetError

    send, dropped = socket.socket.send, []
    with server.no_garbage(), argosy.connect(server.addresses[0], timeout=START_SECONDS_MAX) as db, no_garbage():
        monkeypatch.setattr(socket.socket, "send", send_half)
        db.put("key", payload())
    assert dropped


def fail_statements(connect, placeholder, error):
    with closing(connect()) as one, closing(connect()) as two:
        for statement in FAILING_STATEMENTS:
            with Fails(error):
                one.execute(statement.format(placeholder), [payload()])
            with Fails(error):
                one.execute(statement.format(f"'{payload()}'"))
        with Fails(error):
            one.execute(f"SELECT (SELECT CAST(v || {placeholder} AS uuid) FROM t)", [payload()])
        one.execute("BEGIN")
        one.execute(f"UPDATE t SET v = v || {placeholder}", [payload()])
        two.execute("UPDATE t SET v = v || 'y'")
        with Fails(error):
            one.execute("COMMIT")
        one.execute("BEGIN")
        one.execute(f"INSERT INTO t VALUES (2, {placeholder})", [payload()])


@pytest.mark.sampled(every=2, first=1)
@pytest.mark.parametrize("dialect", ["argosy", "postgres"])
def test_dbapi_statements(tmp_path, dialect):
    def connect():
        return dbapi.connect(tmp_path, autocommit=True, dialect=dialect)

    with closing(connect()) as first:
        for statement in SCHEMA:
            first.execute(statement)
        with no_garbage():
            fail_statements(connect, "?" if dialect == "argosy" else "$1", dbapi.DatabaseError)


def wait_for_closed_sessions(server):
    with server.sql() as last:
        wait_for("the sessions to end", lambda: last.execute("SELECT FROM pg_stat_activity").rowcount == 1)


def drop(connection, data):
    """Send the start of a message, and wait until the server has closed the connection."""
    with connection, suppress(ConnectionError):
        connection.settimeout(START_SECONDS_MAX)
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(1 << 16):
            pass


@pytest.mark.long
def test_postgres_statements(server):
    with server.no_garbage():
        fail_statements(server.sql, "%s::text", psycopg.DatabaseError)
        with server.sql() as connection:
            with Fails(psycopg.DatabaseError):
                connection.execute(f"DO $$ BEGIN RAISE 'no %', repeat('x', {len(PAYLOAD)}); END $$")
            with Fails(psycopg.DatabaseError), connection.cursor().copy("COPY t FROM STDIN") as copy:
                copy.write_row((1, PAYLOAD))
            connection.execute("SET statement_timeout = 200")
            with Fails(psycopg.DatabaseError):
                connection.execute("SELECT pg_sleep(600), %s::text", [PAYLOAD])
        wait_for_closed_sessions(server)


@pytest.mark.parametrize("missing_bytes", [0, 1])
def test_dropped_postgres_connections(server, missing_bytes):
    query = f"SELECT pg_sleep(600), '{PAYLOAD[:150_000]}'\0".encode()
    with server.no_garbage(), closing(server.sql()) as connection:
        connection.execute("BEGIN")
        connection.execute("INSERT INTO t VALUES (3, %s)", [PAYLOAD])
        connection.execute(f"PREPARE kept AS SELECT '{PAYLOAD}'")
        connection.execute("DECLARE open CURSOR FOR SELECT v FROM t ORDER BY id; FETCH open")
        header = b"Q" + (4 + len(query) + missing_bytes).to_bytes(4)
        drop(socket.socket(fileno=os.dup(connection.fileno())), header + query)
        wait_for_closed_sessions(server)


@pytest.mark.long
def test_postgres_client_that_leaves_its_answer_unread(server):
    with server.no_garbage():
        with closing(server.sql()) as connection:
            connection.pgconn.send_query(b"SELECT repeat('x', 400000) FROM generate_series(1, 50)")
        wait_for_closed_sessions(server)


def test_etcd_calls(server):
    value = PAYLOAD.encode()
    with server.no_garbage():
        with GrpcClient(server.ports[1]) as client:
            for fields in ({"key": b"key", "lease": 7}, {"key": b""}, {"key": b"missing", "ignore_lease": True}):
                with Fails(GrpcError):
                    client.call("Put", value=value, **fields)
            with Fails(GrpcError):
                client.call("Txn", success=[{"request_put": {"key": b"key", "value": value, "lease": 7}}])
            watch = client.open("Watch")
            watch.send(create_request={"key": b"key"})
            watch.receive()
            client.call("Put", key=b"key", value=value)
            client.start("Range", key=b"key")
            client.open("Put").send_bytes(frame(value)[:-1])
            client.call("Range", key=b"missing")
        assert server.post(1, "/v3/kv/put", {"key": "a2V5", "value": PAYLOAD, "lease": 7})[0] == 404
        assert server.post(1, "/v3/kv/put", value)[0] == 400


@pytest.mark.long
def test_http_requests(server):
    with server.no_garbage():
        with closing(HTTPConnection("127.0.0.1", server.http_port)) as connection, suppress(ConnectionError):
            connection.request("POST", "/missing", PAYLOAD)
            assert connection.getresponse().status >= 400
        for port in (server.http_port, server.ports[1]):
            request = f"POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 999999\r\n\r\n{PAYLOAD}"
            drop(socket.create_connection(("127.0.0.1", port)), request.encode())
