"""The clients of TPC-C and of the inserts, on PostgreSQL's protocol.

They use libpq through psycopg's low-level interface. Its cursors would cost more CPU than PostgreSQL needs for a
statement, and the load shares the machine with the servers.
"""

import selectors
from collections.abc import Callable, Generator
from functools import partial
from random import Random

from psycopg import pq

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads import events
from argosy.bench.workloads.tpcc.rules import DISTRICTS, Size
from argosy.bench.workloads.tpcc.transactions import STATEMENTS, Call, Mix, Rows, Transaction

RETRYABLE = (b"40001", b"40P01")  # a serialization failure and a deadlock
STALL_SECONDS_MAX = 60.0
Client = Generator[Call, Rows]


class _Conflict(Exception):
    """The server has aborted a transaction, and it can be retried."""


class SqlClients(ClosedLoop):
    """Clients with one connection each, which send prepared statements."""

    def __init__(self) -> None:
        super().__init__()
        self._clients: dict[pq.abc.PGconn, Callable[[], Client]] = {}

    def run(self) -> None:
        """Run transactions until `stopped` is set and those in progress have ended."""
        with selectors.DefaultSelector() as selector:
            for connection, start in self._clients.items():
                client = start()
                if call := next(client, None):
                    _send(connection, call)
                    selector.register(connection.socket, selectors.EVENT_READ, (connection, client, []))
            while selector.get_map():
                if not (events := selector.select(STALL_SECONDS_MAX)):
                    raise BenchFailed(f"no statement was answered for {STALL_SECONDS_MAX:.0f} s")
                for key, _ in events:
                    try:
                        _receive(*key.data)
                    except StopIteration:
                        selector.unregister(key.fd)


class InsertClients(SqlClients):
    """Clients that insert single events, spread evenly over `urls`. `counts` has the "inserts" and the "retries"."""

    def __init__(self, urls: list[str], numbers: range) -> None:
        super().__init__()
        for number in numbers:
            connection = _connect(urls[number % len(urls)], {"insert": events.INSERT})
            self._clients[connection] = self._client

    def _client(self) -> Client:
        for _ in self.steps():
            while True:
                try:
                    yield ("insert", events.BODY)
                    break
                except _Conflict:
                    self.counts["retries"] += 1
            self.counts["inserts"] += 1


class TpccClients(SqlClients):
    """TPC-C's clients. The warehouses are divided evenly among the servers at `urls`, in order.

    `counts` has the commits by transaction, the "rollbacks" that the workload asks for, and the "retries".
    """

    def __init__(self, urls: list[str], numbers: range, size: Size, isolation: str, seed: int) -> None:
        super().__init__()
        self._mix = Mix(size, Random(seed))
        control = {"begin": f"BEGIN ISOLATION LEVEL {isolation}", "commit": "COMMIT", "rollback": "ROLLBACK"}
        for number in numbers:
            turn, index = divmod(number, size.warehouses)
            connection = _connect(urls[index * len(urls) // size.warehouses], STATEMENTS | control)
            self._clients[connection] = partial(self._client, warehouse=index + 1, district=turn % DISTRICTS + 1)

    def _client(self, warehouse: int, district: int) -> Client:
        for _ in self.steps():
            name, begin_attempt = self._mix.draw(warehouse, district)
            while not (yield from self._attempt(name, begin_attempt())):
                self.counts["retries"] += 1

    def _attempt(self, name: str, transaction: Transaction) -> Generator[Call, Rows, bool]:
        """Run one attempt. Returns False if it must be repeated."""
        yield ("begin",)
        try:
            commits = yield from transaction
        except _Conflict:
            yield ("rollback",)
            return False
        except (ValueError, IndexError) as error:
            raise BenchFailed(f"a statement of {name} returned the wrong number of rows: {error}") from error
        try:
            yield ("commit" if commits else "rollback",)
        except _Conflict:
            return False
        self.counts[name if commits else "rollbacks"] += 1
        return True


def _connect(url: str, statements: dict[str, str]) -> pq.abc.PGconn:
    connection = pq.PGconn.connect(url.encode())
    if connection.status != pq.ConnStatus.OK:
        raise BenchFailed(f"cannot connect: {connection.get_error_message()}")
    for name, text in statements.items():
        result = connection.prepare(name.encode(), text.encode())
        if result.status != pq.ExecStatus.COMMAND_OK:
            raise BenchFailed(f"cannot prepare the statement {name}: {result.get_error_message()}")
    return connection


def _send(connection: pq.abc.PGconn, call: Call) -> None:
    connection.send_query_prepared(call[0].encode(), [str(each).encode() for each in call[1:]])


def _receive(connection: pq.abc.PGconn, client: Client, results: list[pq.abc.PGresult]) -> None:
    """Read from a connection. Once the server is ready again, resume the client and send its next statement."""
    connection.consume_input()
    while not connection.is_busy():
        if (result := connection.get_result()) is not None:
            results.append(result)
            continue
        result = results.pop()
        if result.status != pq.ExecStatus.FATAL_ERROR:
            columns = range(result.nfields)
            rows = [
                [(result.get_value(row, each) or b"").decode() for each in columns] for row in range(result.ntuples)
            ]
            _send(connection, client.send(rows))
        elif result.error_field(pq.DiagnosticField.SQLSTATE) in RETRYABLE:
            _send(connection, client.throw(_Conflict()))
        else:
            raise BenchFailed(f"a statement failed: {result.get_error_message()}")
        return
