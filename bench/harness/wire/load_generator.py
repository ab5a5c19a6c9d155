"""A generator of puts or gets that speaks the wire protocol with pre-encoded requests, and verifies every reply.

The client library needs about as much CPU for a get as a node does. It would not fit beside nine nodes.
"""

import os
import random
import select
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache, partial
from itertools import cycle, islice

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.wire.wire_client import (
    OVERLOADED_BODY,
    LoadRoute,
    RequestRow,
    RequestTemplate,
    WireConnection,
    is_retryable_reply,
)
from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import VALUE_BYTES, expected_value, numeric_key
from argosy.node.base.codec import decode, encode

DRAIN_SECONDS_MAX = 15.0
CACHED_KEYS = 1 << 16


class LoadGenerator(ClosedLoop):
    """One connection for each of the `routes`, with `keys` keys each. `created_ts` is a recent timestamp.

    A request's id determines its key, as the remainder of a division by `keys`, and also its transaction id. `failed`
    counts the refusals, apart from those of admission control.
    """

    def __init__(self, routes: Sequence[LoadRoute], keys: int, operation: str, created_ts: int) -> None:
        super().__init__()
        self._keys, self._is_put = keys, operation == "put"
        self._template = RequestTemplate.put(VALUE_BYTES) if self._is_put else RequestTemplate.get(VALUE_BYTES)
        self._created_ts = encode(created_ts)  # The commit timestamp of each put replaces it.
        self._txn_id_prefix = os.urandom(8)
        self._sent = 0
        cached = lru_cache(CACHED_KEYS // len(set(routes)))
        self._suffixes: dict[LoadRoute, Callable[[int], bytes]] = {
            route: cached(partial(self._encode_suffix, route)) for route in routes
        }
        self._poller = select.epoll()
        self._connections = {each.socket.fileno(): each for each in map(WireConnection, routes)}
        for each in self._connections.values():
            each.socket.setblocking(False)
            self._poller.register(each.socket, select.EPOLLIN)

    def close(self) -> None:
        """Close the connections."""
        self._poller.close()
        for each in self._connections.values():
            each.socket.close()

    def run_closed(self, inflight: int, rng: random.Random) -> None:
        """Keep `inflight` requests for random keys in flight, until `stopped` is set.

        Each connection keeps an equal part of them. If there is no such part, the connections take turns.
        """
        takes_turns = inflight % len(self._connections) != 0
        turns = cycle(self._connections.values())
        sent_at: dict[int, float] = {}
        keys, draw = self._keys, rng.random

        def submit(connection: WireConnection, count: int, now: float) -> None:
            request_ids = [number * keys + int(draw() * keys) for number in range(self._sent, self._sent + count)]
            self._sent += count
            sent_at.update(dict.fromkeys(request_ids, now))
            self._send(connection, request_ids)

        def deal(total: int, now: float) -> None:
            # Requests that moved on together would merge into ever larger batches, which are cheaper.
            for connection, count in Counter(islice(turns, total)).items():
                submit(connection, count, now)

        running_at = time.perf_counter()
        deal(inflight, running_at)
        while sent_at:
            for connection in self._readable(1.0):
                replies, now = connection.read_replies(), time.perf_counter()
                for request_id, body in replies:
                    latency = now - sent_at.pop(request_id)
                    if self._succeeded(connection.route, request_id, body):
                        self.latencies.append(latency * 1e6)
                if replies and not self.stopped:
                    running_at = now
                    if takes_turns:
                        deal(len(replies), now)
                    else:
                        submit(connection, len(replies), now)
            if self.stopped and time.perf_counter() > running_at + DRAIN_SECONDS_MAX:
                raise BenchFailed(f"{len(sent_at)} requests received no reply")

    def _readable(self, timeout: float) -> Iterator[WireConnection]:
        """Wait for the connections, send what they have left, and yield those that are readable or broken."""
        for fd, mask in self._poller.poll(timeout):
            connection = self._connections[fd]
            if mask & select.EPOLLOUT:
                connection.flush()
                if not connection.unsent:
                    self._poller.modify(connection.socket, select.EPOLLIN)
            if mask & ~select.EPOLLOUT:
                yield connection

    def _send(self, connection: WireConnection, request_ids: Sequence[int]) -> None:
        """Send the requests with these ids in one frame."""
        self._send_rows(connection, self._encode(connection.route, request_ids))

    def _encode(self, route: LoadRoute, request_ids: Sequence[int]) -> list[RequestRow]:
        keys = self._keys
        group_id, version, suffix = route.group_id, route.range_version, self._suffixes[route]
        if self._is_put:
            before_id, before_ts = self._template.fragments[:2]
            head, middle, join = before_id + self._txn_id_prefix, before_ts + self._created_ts, b"".join
            return [(n, group_id, version, join((head, n.to_bytes(8), middle, suffix(n % keys)))) for n in request_ids]
        return [(n, group_id, version, suffix(n % keys)) for n in request_ids]

    def _send_rows(self, connection: WireConnection, rows: Sequence[RequestRow]) -> None:
        connection.send(rows)
        if connection.unsent:
            self._poller.modify(connection.socket, select.EPOLLIN | select.EPOLLOUT)

    def _encode_suffix(self, route: LoadRoute, index: int) -> bytes:
        """Return the end of a request, which depends only on its key. For a get, that is the whole request."""
        key = route_key(route, self._keys, index)
        if not self._is_put:
            return self._template.render(b"", b"", key, b"")
        _, _, before_key, before_value, end = self._template.fragments
        return b"".join((before_key, key, before_value, expected_value(key), end))

    def _succeeded(self, route: LoadRoute, request_id: int, body: bytes) -> bool:
        """Return whether this is the expected reply, and not a refusal. Raises BenchFailed for a wrong reply."""
        value = b"" if self._is_put else expected_value(route_key(route, self._keys, request_id))
        if self._template.is_expected_reply(body, value):
            if self._is_put:
                self._created_ts = self._template.commit_ts_bytes(body)
            return True
        if body != OVERLOADED_BODY:
            if not is_retryable_reply(body):
                key = route_key(route, self._keys, request_id)
                raise BenchFailed(f"unexpected reply to the request for key {key!r}: {decode(body)}")
            self.record_failure(decode(body))
        return False


def route_key(route: LoadRoute, keys: int, request_id: int) -> bytes:
    """Return a request's key, which is one of `keys` keys that are spread evenly over the route."""
    return numeric_key(route.first + request_id % keys * ((route.last - route.first) // keys or 1))
