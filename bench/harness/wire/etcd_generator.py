"""A generator of puts or linearizable gets for etcd, with the keys, values and connections of `LoadGenerator`.

It shares the cores with etcd, so its own CPU time lowers etcd's rate. It therefore uses epoll directly, without the
tasks and queues of asyncio.
"""

import select
import socket
import time
from collections.abc import Sequence
from random import Random

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.wire.grpc_client import GrpcCall, GrpcConnection, encode_fields
from argosy.bench.harness.wire.load_generator import DRAIN_SECONDS_MAX, route_key
from argosy.bench.harness.wire.wire_client import RECEIVE_BYTES, LoadRoute
from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import expected_value

ETCD_PUT, ETCD_RANGE = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"


class _Call(GrpcCall):
    """A unary call, whose reply must contain `expected`."""

    def __init__(self, expected: bytes, load: ClosedLoop) -> None:
        self._received = b""
        self._expected = expected
        self._load = load
        self._started = time.perf_counter()

    def on_data(self, data: bytes) -> None:
        """Keep a part of the reply."""
        self._received += data

    def on_end(self) -> None:
        """Verify the reply, and record its latency. Raises BenchFailed."""
        if not self._received or self._expected not in self._received:
            raise BenchFailed(f"etcd refused a request, or returned a wrong value (reply: {self._received!r:.80})")
        self._load.record(self._started)


class _Connection(GrpcConnection):
    """A connection on a blocking socket, for the keys of some routes."""

    def __init__(self, address: str, routes: Sequence[LoadRoute]) -> None:
        super().__init__()
        host, _, port = address.rpartition(":")
        self.routes = routes
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._send_preface()

    @property
    def inflight(self) -> int:
        """The number of calls that have not ended."""
        return len(self._streams)

    def close(self) -> None:
        """Shut the connection down, which the next read reports."""
        self.socket.shutdown(socket.SHUT_RDWR)

    def flush(self) -> None:
        """Send the frames that were written."""
        if self._unsent:
            self.socket.sendall(self._unsent)
            self._unsent.clear()

    def _write(self, data: bytes) -> None:
        self._unsent += data


class EtcdGenerator(ClosedLoop):
    """One connection to `address` for each client, with an equal part of `inflight`. A route has `keys` keys."""

    def __init__(
        self,
        address: str,
        routes_by_client: Sequence[Sequence[LoadRoute]],
        keys: int,
        operation: str,
        inflight: int,
        rng: Random,
    ) -> None:
        super().__init__()
        self._keys = keys
        self._is_put = operation == "put"
        self._inflight = inflight // len(routes_by_client)
        self._rng = rng
        connections = [_Connection(address, routes) for routes in routes_by_client]
        self._connections = {each.socket.fileno(): each for each in connections}

    def run(self) -> None:
        """Send the load until `stopped` is set and the requests in flight have ended."""
        buffer = memoryview(bytearray(RECEIVE_BYTES))
        with select.epoll() as poller:
            for connection in self._connections.values():
                poller.register(connection.socket, select.EPOLLIN)
                self._refill(connection)
            while any(each.inflight for each in self._connections.values()):
                events = poller.poll(DRAIN_SECONDS_MAX)
                if not events:
                    raise BenchFailed(f"etcd has not replied for {DRAIN_SECONDS_MAX:.0f} s")
                for descriptor, _ in events:
                    connection = self._connections[descriptor]
                    count = connection.socket.recv_into(buffer)
                    if not count:
                        raise BenchFailed("etcd closed a connection")
                    connection.data_received(bytes(buffer[:count]))
                    self._refill(connection)

    def _refill(self, connection: _Connection) -> None:
        missing = 0 if self.stopped else self._inflight - connection.inflight
        for route in self._rng.choices(connection.routes, k=missing):
            key = route_key(route, self._keys, int(self._rng.random() * self._keys))
            value = expected_value(key)
            call = _Call(b"" if self._is_put else value, self)
            message = encode_fields((1, key), (2, value)) if self._is_put else encode_fields((1, key))
            connection.begin(call, ETCD_PUT if self._is_put else ETCD_RANGE)
            connection.send(call, message, last=True)
        connection.flush()
