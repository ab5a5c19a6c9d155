"""A lightweight closed-loop load generator that runs as its own process and verifies every reply.

It keeps a fixed number of requests in flight on each connection, and speaks the wire protocol with pre-encoded request
templates. Standard input carries the configuration as one JSON line, and then one line per run with its duration in
seconds. The generator answers each line with one JSON line.
"""

import json
import os
import random
import select
import sys
import time
from dataclasses import dataclass
from typing import Any

from argosy.bench.harness.wire.wire_client import (
    OVERLOADED_BODY,
    LoadRoute,
    RequestTemplate,
    WireConnection,
    is_retryable_reply,
)
from argosy.bench.workloads.keys import VALUE_BYTES, expected_value, numeric_key
from argosy.node.base.codec import decode, encode

DRAIN_SECONDS_MAX = 15.0
WRITES_PER_FRAME = 256


@dataclass(slots=True)
class GeneratorConfig:
    """The operation and concurrency of a load. `keys` is the number of keys per route."""

    operation: str
    connections: int
    inflight: int
    keys: int
    seed: int
    created_ts: int
    routes: list[LoadRoute]


class LoadGenerator:
    """A set of connections that runs the load. `latencies` holds those of the current run, in microseconds."""

    def __init__(self, config: GeneratorConfig) -> None:
        self._config = config
        self._rng = random.Random(config.seed)
        self._txn_id_prefix = os.urandom(8)
        self._request_id = self._txn_counter = 0
        self._stopping = False
        self._is_put = config.operation == "put"
        self._template = RequestTemplate.put(VALUE_BYTES) if self._is_put else RequestTemplate.get(VALUE_BYTES)
        # The latest commit timestamp received, which becomes the `created_ts` of the next put.
        self._last_commit_ts = encode(config.created_ts)
        self.latencies: list[float] = []
        self.refused = 0
        self._poller = select.epoll()
        self._connections = [
            WireConnection(config.routes[index % len(config.routes)]) for index in range(config.connections)
        ]
        for each in self._connections:
            each.socket.setblocking(False)
            self._poller.register(each.socket, select.EPOLLIN)
        self._by_fd = {each.socket.fileno(): each for each in self._connections}

    def run(self, seconds: float) -> dict[str, Any]:
        """Send load for `seconds`, wait for the outstanding replies, and return the results of the run."""
        self.latencies, self.refused, self._stopping = [], 0, False
        cpu = time.process_time()
        started = time.perf_counter()
        stop = started + seconds
        for each in self._connections:
            self._submit(each, self._config.inflight, started)
        running = True
        while running:
            self._poll()
            now = time.perf_counter()
            self._stopping = now >= stop
            running = not self._stopping or any(each.in_flight for each in self._connections)
            if now > stop + DRAIN_SECONDS_MAX:
                raise SystemExit(f"{sum(len(each.in_flight) for each in self._connections)} requests received no reply")
        elapsed = time.perf_counter() - started
        return {
            "requests": len(self.latencies),
            "seconds": elapsed,
            "latencies": sorted(round(each) for each in self.latencies),
            "cpu_seconds": time.process_time() - cpu,
            "refused": self.refused,
        }

    def preload(self) -> None:
        """Write every key of every route once, so that gets find a value."""
        put = RequestTemplate.put(VALUE_BYTES)
        for route in self._config.routes:
            connection = WireConnection(route)
            numbers = key_numbers(route, self._config.keys)
            for index in range(0, len(numbers), WRITES_PER_FRAME):
                bodies = [
                    self._encode_request(put, number, write=True)
                    for number in numbers[index : index + WRITES_PER_FRAME]
                ]
                for _, body in connection.exchange(list(enumerate(bodies))):
                    if not put.is_expected_reply(body, b""):
                        raise SystemExit(f"unexpected reply while loading the keys: {decode(body)}")
            connection.socket.close()

    def _poll(self) -> None:
        for fd, mask in self._poller.poll(1.0):
            connection = self._by_fd[fd]
            if mask & select.EPOLLOUT:
                connection.flush()
                if not connection.unsent:
                    self._poller.modify(connection.socket, select.EPOLLIN)
            if mask & ~select.EPOLLOUT:  # Readable, or in an error state.
                self._receive(connection)

    def _receive(self, connection: WireConnection) -> None:
        replies = connection.read_replies()
        now = time.perf_counter()
        for request_id, body in replies:
            sent_at, number = connection.in_flight.pop(request_id)
            if self._check_reply(body, number):
                self.latencies.append((now - sent_at) * 1e6)
                if self._is_put:
                    self._last_commit_ts = self._template.commit_ts_bytes(body)
        if replies and not self._stopping:
            self._submit(connection, len(replies), now)

    def _check_reply(self, body: bytes, number: int) -> bool:
        """Return whether this is the expected reply. Counts a retryable refusal, and exits on a wrong reply."""
        if self._template.is_expected_reply(body, b"" if self._is_put else expected_value(numeric_key(number))):
            return True
        if body == OVERLOADED_BODY:  # The node's admission limit is exceeded; the next request replaces this one.
            return False
        self.refused += 1
        if not is_retryable_reply(body):
            raise SystemExit(f"unexpected reply to the request for key {number}: {decode(body)}")
        return False

    def _submit(self, connection: WireConnection, count: int, now: float) -> None:
        """Send `count` new requests in one frame."""
        route, rng, keys = connection.route, self._rng.random, self._config.keys
        step = _key_stride(route, keys)
        rows = []
        for _ in range(count):
            number = route.first + int(rng() * keys) * step
            self._request_id += 1
            connection.in_flight[self._request_id] = (now, number)
            rows.append(
                (
                    self._request_id,
                    route.group_id,
                    route.range_version,
                    self._encode_request(self._template, number, self._is_put),
                )
            )
        connection.send(rows)
        if connection.unsent:
            self._poller.modify(connection.socket, select.EPOLLIN | select.EPOLLOUT)

    def _encode_request(self, template: RequestTemplate, number: int, write: bool) -> bytes:
        key = numeric_key(number)
        if not write:
            return template.render(b"", b"", key, b"")
        self._txn_counter += 1
        return template.render(
            self._txn_id_prefix + self._txn_counter.to_bytes(8, "big"), self._last_commit_ts, key, expected_value(key)
        )


def _key_stride(route: LoadRoute, keys: int) -> int:
    """Return the distance between the numbers of two consecutive keys."""
    return (route.last - route.first) // keys or 1


def key_numbers(route: LoadRoute, keys: int) -> list[int]:
    """Return the numbers of `keys` keys that are spread evenly over a route."""
    return [route.first + index * _key_stride(route, keys) for index in range(keys)]


def main() -> None:
    """Read the configuration, then do one run per input line."""
    options = json.loads(sys.stdin.readline())
    routes = [LoadRoute(**each) for each in options.pop("routes")]
    generator = LoadGenerator(GeneratorConfig(routes=routes, **options))
    if options["operation"] == "get":
        generator.preload()
    print("{}", flush=True)
    for line in sys.stdin:
        print(json.dumps(generator.run(float(line))), flush=True)


if __name__ == "__main__":
    main()
