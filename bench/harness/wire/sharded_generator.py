"""A closed loop of puts or gets in which every client draws each key from all ranges."""

import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import islice
from random import Random

from argosy.bench.harness.wire.load_generator import DRAIN_SECONDS_MAX, LoadGenerator
from argosy.bench.harness.wire.wire_client import LoadRoute, RequestRow, WireConnection
from argosy.bench.results.errors import BenchFailed

Client = Mapping[str, WireConnection]  # by the address of a node


class ShardedGenerator(LoadGenerator):
    """`clients` clients with an equal part of `inflight` each. Each connects to the nodes of all leaders."""

    def __init__(
        self, routes: Sequence[LoadRoute], keys: int, operation: str, created_ts: int, clients: int, inflight: int,
        rng: Random,
    ) -> None:  # fmt: skip
        by_node = {route.address: route for route in routes}
        super().__init__([*by_node.values()] * clients, keys, operation, created_ts)
        self._routes = routes
        self._inflight = inflight // clients
        self._rng = rng
        self._suffixes = {route: partial(self._encode_suffix, route) for route in routes}
        self._pending: dict[int, tuple[LoadRoute, float]] = {}  # Each request's route, and the time when it was sent.
        connections = iter(self._connections.values())
        self._clients = [
            {each.route.address: each for each in islice(connections, len(by_node))} for _ in range(clients)
        ]

    def run(self) -> None:
        """Send the load until `stopped` is set and the requests in flight have ended."""
        owners = {connection: client for client in self._clients for connection in client.values()}
        running_at = time.perf_counter()
        for client in self._clients:
            self._submit(client, self._inflight, running_at)
        while self._pending:
            for connection in self._readable(1.0):
                replies = connection.read_replies()
                now = time.perf_counter()
                for request_id, body in replies:
                    route, sent_at = self._pending.pop(request_id)
                    if self._succeeded(route, request_id, body):
                        self.latencies.append((now - sent_at) * 1e6)
                if replies and not self.stopped:
                    running_at = now
                    self._submit(owners[connection], len(replies), now)
            if self.stopped and time.perf_counter() > running_at + DRAIN_SECONDS_MAX:
                raise BenchFailed(f"{len(self._pending)} requests received no reply")

    def _submit(self, client: Client, count: int, now: float) -> None:
        frames: dict[str, list[RequestRow]] = defaultdict(list)
        for route in self._rng.choices(self._routes, k=count):
            request_id = self._sent * self._keys + int(self._rng.random() * self._keys)
            self._sent += 1
            self._pending[request_id] = route, now
            frames[route.address] += self._encode(route, (request_id,))
        for address, rows in frames.items():
            self._send_rows(client[address], rows)
